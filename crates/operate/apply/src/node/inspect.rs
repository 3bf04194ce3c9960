//! Reads the state of a node on its host: its binary, its unit and its files.

use std::path::Path;
use std::sync::atomic::Ordering;

use cachewright_model::Service;
use cachewright_plan::{DataFiles, OnHost, UnitState};
use cachewright_render::NodeLayout;
use cachewright_servers::catalog::{Engine, Release, Version, VersionRange};
use cachewright_servers::text::conf::ConfDoc;

use super::DeclaredNode;
use super::previous_files::PREVIOUS_DIR;
use super::secrets::working_file_of;
use super::secrets_file::SECRETS_FILE;
use super::working_file::{argument_after, is_working_file, listeners_in, primary_in};
use crate::host::{Host, HostError, RESTART_REQUESTED};
use cachewright_model::SecretSource;
use cachewright_render::SecretLocation;

/// The start of the `marker` in templates/scripts/start.sh. `CONFIG REWRITE` keeps that comment.
pub(super) const WORKING_FILE_MARKER: &[u8] = b"# Working file, made by start.sh";

/// Prints the file behind the links to a program. For a script it prints nothing, because the process runs another file.
const RESOLVE_PROGRAM: &str = r#"[ "$(head -c 2 "$1")" = '#!' ] || readlink -f "$1""#;

impl DeclaredNode<'_> {
    /// Reads the facts that no step changes: the certificate files, and the version and path of the binary.
    pub(crate) fn read_constants(&mut self, host: &dyn Host) {
        let unit = host.unit(&self.layout.unit);
        self.may_be_foreign = unit.as_ref().is_ok_and(|unit| unit.state != UnitState::Active);
        self.owns_port = unit.is_ok_and(|unit| unit.is_enabled);
        self.read_certificates(host);
        let binary = &self.service().binary;
        // No plan is approved yet, and the spec chooses both the binary and the user, so never run the binary as
        // root.
        let unprivileged = Service { user: "nobody".to_owned(), group: None, ..self.service().clone() };
        let version = host
            .is_root(self.service())
            .and_then(|is_root| {
                host.run(if is_root { &unprivileged } else { self.service() }, &[binary, "--version"])
            })
            .map_err(|error| format!("cannot run {binary}: {error}"));
        self.binary = Some(version.and_then(|text| {
            parse_version(&text).ok_or_else(|| {
                format!(
                    "`{binary} --version` does not report Redis, \
                    Valkey or memcached"
                )
            })
        }));
        // If the program is missing, `binary` says so.
        self.program_file =
            host.run(self.service(), &["sh", "-c", RESOLVE_PROGRAM, "sh", binary]).unwrap_or_default();
    }

    /// Reads the state of the node on its host: its unit, its installed files and its data files.
    pub(crate) fn inspect(&self, host: &dyn Host) -> Result<OnHost, HostError> {
        let unit = host.unit(&self.layout.unit)?;
        let files = self.installed_files(host);

        // Read everything in one request. After the three pops, `found` matches `files`.
        let working_path = self.data_file(self.layout.conf_file).unwrap_or_default();
        let secrets_path = self.data_file(SECRETS_FILE).unwrap_or_default();
        let note_path = self.migration_note_path();
        let mut paths: Vec<&str> = files.iter().map(|file| file.path.as_str()).collect();
        paths.extend([working_path.as_str(), secrets_path.as_str(), note_path.as_str()]);
        let mut found = host.read(self.service(), &paths)?;
        let is_migrating = found.pop().flatten().is_some_and(|note| !note.is_empty());
        let secrets_file = found.pop().flatten();
        let working_file = found.pop().flatten();

        // The data files only matter for a node that is stopped, or has never run in our unit. An unreadable directory
        // is reported, and counts as one that may have data.
        let listing = if working_file.is_none() || unit.state == UnitState::Stopped {
            self.data_files(host)
        } else {
            Ok(DataFiles::default())
        };
        let (data_files, data_dir_error) = match listing {
            Ok(files) => (files, None),
            Err(HostError::Failed(error)) => (DataFiles::default(), Some(error)),
            Err(error) => return Err(error),
        };
        let has_empty_snapshot = working_file.is_none() && self.has_only_empty_snapshot(host, &data_files);
        let is_new = self.layout.data_dir.is_some()
            && working_file.is_none()
            && (data_files.names.is_empty() || has_empty_snapshot);
        // The working file and `nodes.conf` are not data.
        let has_data = !is_new && data_files.names.iter().any(|name| !name.contains(".conf"));
        // The role is in the working file, or in that of another engine. A power failure can leave the file empty, or
        // full of NUL bytes.
        let has_role = match &working_file {
            Some(bytes) => bytes.iter().any(u8::is_ascii_graphic),
            None => data_files.names.iter().any(|name| is_working_file(name)),
        };

        // The unit is the last of the files.
        let unit_text = found.last().and_then(Option::as_deref).map(String::from_utf8_lossy);
        let is_installed = unit_text.is_some();
        // The installed unit names another working file than the spec does.
        let has_moved = unit_text.as_ref().is_some_and(|text| !text.contains(&working_path));
        let other_data_dir = match &unit_text {
            Some(text) => self.other_data_dir(host, text)?,
            None => self.inherited_data_dir.clone(),
        };
        // A server of ours once ran in this directory, but neither the installed unit nor any process uses it now.
        let has_abandoned_files = (has_moved || !is_installed)
            && self.has_run_here(working_file.as_deref(), has_data)
            && self.has_idle_data_dir(host);
        let has_saved_data =
            unit.state == UnitState::Stopped && self.node.deployment.is_server() && (has_moved || has_data);

        let working = ConfDoc::parse(working_file.unwrap_or_default());
        let has_old_secrets = self.is_sentinel_with_old_secrets(&working);

        let listeners = match (unit.state, &self.inherited_transport) {
            (UnitState::Active, _) if has_moved => listeners_in(&self.current_working_file()),
            (UnitState::Stopped, Some(inherited)) => Some(inherited.listeners),
            _ => listeners_in(&working),
        };

        Ok(OnHost {
            listeners,
            loaded_certificates: self.loaded_certificates(host, unit.state)?,
            unit: unit.state,
            // A file or a secret differs, systemd has not loaded the unit, or the running unit would not start at boot.
            needs_install: files.iter().zip(&found).any(|(file, found)| found.as_ref() != Some(&file.bytes))
                || self.secrets.updated_file(secrets_file.as_deref()).is_some()
                || unit.needs_reload
                || (unit.state == UnitState::Active && !unit.is_enabled),
            // memcached has no data that shows whether it has run. Its unit is enabled with the first start.
            is_new: if self.node.deployment.is_memcached() {
                !unit.is_enabled
            } else {
                is_new && data_dir_error.is_none()
            },
            has_abandoned_files: has_abandoned_files && data_dir_error.is_none(),
            has_saved_data: has_saved_data || data_dir_error.is_some(),
            data_dir_error,
            other_data_dir,
            data_root: host.data_root(),
            has_unsaved_writes: has_saved_data && self.has_unsaved_note(),
            snapshot_offset: if has_saved_data { self.snapshot_offset(host, &data_files) } else { None },
            files: data_files,
            lacks_role: has_data && !has_role,
            has_empty_snapshot,
            dir_that_group_loses: if has_data && !has_role { self.dir_that_group_loses(host) } else { None },
            enabled_predecessors: unit.enabled_predecessors,
            saved_primary: primary_in(&working),
            has_old_stamp: unit.stamp.as_ref() != Some(&self.stamp),
            has_old_program: unit.program.is_some_and(|running| is_replaced(&running, &self.program_file)),
            is_restart_requested: self.has_unsaved_restart_request
                || unit.stamp.as_deref() == Some(RESTART_REQUESTED),
            has_snapshot: self.has_snapshot.load(Ordering::Relaxed),
            is_migrating,
            open_files_limit: unit.open_files_limit,
            binary: self.binary.clone().and_then(Result::ok),
            other_spec: self.other_spec.clone(),
            changed_secrets: self.secrets.pending_changes(secrets_file.as_deref()),
            has_old_secrets,
            backup_timer: self.inspect_backup_timer(host)?,
            ..OnHost::default()
        })
    }

    /// The working file that the server runs on. If the spec has it in another directory, only the installed unit names that
    /// file, or after an interrupted run the previous unit. Empty if there is none.
    pub(crate) fn current_working_file(&self) -> ConfDoc {
        let NodeLayout { install_dir, unit, .. } = &self.layout;
        let units = [format!("{install_dir}/{unit}"), format!("{install_dir}/{PREVIOUS_DIR}/{unit}")];
        let named =
            units.iter().filter_map(|path| working_file_of(&String::from_utf8_lossy(&self.read(path)?)));
        ConfDoc::parse(
            named.chain(self.layout.working_file()).find_map(|path| self.read(&path)).unwrap_or_default(),
        )
    }

    /// Whether `start.sh` has made a working file in the data directory, under the current name or an earlier one.
    fn has_run_here(&self, working_file: Option<&[u8]>, has_data: bool) -> bool {
        if let Some(bytes) = working_file {
            return bytes.starts_with(WORKING_FILE_MARKER);
        }
        if !has_data {
            return false;
        }
        let paths = self.possible_working_files();
        paths.iter().filter_map(|path| self.read(path)).any(|bytes| bytes.starts_with(WORKING_FILE_MARKER))
    }

    /// A sentinel does not report the passwords that it logs in with, so this looks for them in its working file.
    fn is_sentinel_with_old_secrets(&self, working: &ConfDoc) -> bool {
        if !self.node.deployment.is_sentinel() {
            return false;
        }
        let Some(conf) = self.files.get(self.layout.conf_file) else { return false };
        conf.secrets.iter().any(|slot| {
            let words = match &slot.location {
                SecretLocation::Directive(name) => vec![name.as_str()],
                SecretLocation::Sentinel(words) => ["sentinel"].into_iter().chain(words.split(' ')).collect(),
                SecretLocation::User(_) | SecretLocation::UserHash(_) => return false,
            };
            self.secrets
                .get(&slot.reference)
                .is_some_and(|secret| argument_after(working, &words) != Some(&secret.0))
        })
    }
}

/// Whether a process, for which `/proc/PID/exe` shows `running`, would get other code from `program_file`.
fn is_replaced(running: &str, program_file: &str) -> bool {
    // A link such as /opt/redis/current now leads to another installation. A file with another name is a launcher, as
    // with snap, and would differ after every restart.
    let is_relinked =
        running != program_file && Path::new(running).file_name() == Path::new(program_file).file_name();
    // A package manager replaces a file by renaming the new one over it. See proc_pid_exe(5).
    running.ends_with(" (deleted)") || is_relinked
}

/// Reads `Redis server v=7.2.11 sha=…`, `Valkey server v=8.1.1 …` or `memcached 1.6.38`. Valkey 7.2 starts with `Server`.
pub fn parse_version(text: &str) -> Option<Release> {
    let (engine, rest) = match text.split_once(' ')? {
        ("memcached", rest) => (Engine::Memcached, rest),
        ("Redis", rest) => (Engine::Redis, rest.split_once("v=")?.1),
        ("Valkey" | "Server", rest) => (Engine::Valkey, rest.split_once("v=")?.1),
        _ => return None,
    };
    let version: Version = rest.split_whitespace().next()?.parse().ok()?;
    Some(Release { engine, versions: VersionRange::exactly(version) })
}

#[cfg(test)]
mod tests {
    use super::is_replaced;

    #[test]
    fn a_program_is_replaced_if_its_file_is_gone_or_its_link_has_moved() {
        assert!(is_replaced("/usr/bin/redis-check-rdb (deleted)", "/usr/bin/redis-check-rdb"));
        assert!(is_replaced("/opt/build-1/redis-server", "/opt/build-2/redis-server"));
        for program_file in ["/opt/build-1/redis-server", "/usr/bin/snap", ""] {
            assert!(!is_replaced("/opt/build-1/redis-server", program_file), "{program_file}");
        }
    }
}
