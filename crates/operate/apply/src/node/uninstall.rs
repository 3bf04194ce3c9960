//! Removes a unit, and deletes the passwords in the directories that no unit uses any more.
//!
//! Data files stay. So does the working file, without its passwords: if the server returns to the spec, only that file
//! has its role and the names of its data files.

use std::time::Duration;

use cachewright_model::Service;
use cachewright_model::spec::secrets::{is_secret_directive, mentions_secret};
use cachewright_servers::names::{LOADMODULE, RENAME_COMMAND, USER};

use super::inspect::WORKING_FILE_MARKER;
use super::secrets::{install_dir_of, working_file_of};
use super::{DeclaredNode, PRIVATE_MODE};
use crate::host::{Deadline, Host, HostError, HostFile, command_line};

/// In a node's install directory, the texts of its units from before and after a move of its working file.
const MOVES_FILE: &str = ".moves";
/// Nothing depends on when a stopped unit is removed, so this only has to outlast a slow connection.
const REMOVAL_TERM: Duration = Duration::from_mins(1);
/// Without its password, a server on this file would be open to everyone.
const REFUSE_START: &[u8] = b"\ninclude \"/dev/null/cachewright has deleted the passwords in this file\"\n";

/// Deletes the files that only hold secrets, and prints the names of the configuration files. Arguments: a working file,
/// and those of the units that stay. `old.*` has files that were set aside, and `.start.*` and `.new.*` unfinished ones.
const DELETE_SECRETS: &str = r#"dir=${1%/*} && shift
[ -e "$dir" ] || exit 0
cd "$dir" || exit
for used; do [ ! "${used%/*}" -ef . ] || exit 0; done
rm -rf secrets.env .retired-secrets users.acl users.acl.stamp users.acl.before .start.?????? .new.?????? || exit
case ${dir##*/} in cachewright-[0-9]*) data=.. ;; *) data=. ;; esac
for place in . "$data"/old.??????; do
    for name in redis.conf valkey.conf sentinel.conf; do
        for file in "$place/$name" "$place/$name.before"; do [ ! -f "$file" ] || printf '%s\n' "$dir/$file"; done
    done
done"#;

/// A directory that may still have passwords. That is no reason to fail a run: its user may be gone with its package.
#[derive(Debug, thiserror::Error)]
#[error("could not delete the passwords in and beside {working_file}, so delete them by hand: {error}")]
pub(crate) struct KeptSecrets {
    working_file: String,
    error: String,
}

/// Stops a unit, deletes its secrets, and removes it. The unit goes last, because the next run finds the rest through it.
pub(crate) fn uninstall(
    host: &dyn Host,
    unit: &str,
    deadline: Deadline,
) -> Result<Vec<KeptSecrets>, HostError> {
    let (own, others): (Vec<_>, Vec<_>) =
        host.rendered_units()?.into_iter().partition(|(name, _)| name == unit);
    let Some((_, text)) = own.first() else { return Ok(Vec::new()) };
    host.stop(unit, deadline)?;
    let mut moves = String::new();
    if let Some(service) = service_of(text)
        && let Some(dir) = install_dir_of(text)
    {
        moves = read_text(host, &service, &format!("{dir}/{MOVES_FILE}"))?;
    }
    let kept = delete_secrets(host, &(moves + text), &others)?;
    host.remove(unit, host.deadline(REMOVAL_TERM)?)?;
    Ok(kept)
}

impl DeclaredNode<'_> {
    fn moves_file(&self, text: String) -> HostFile {
        HostFile {
            path: format!("{}/{MOVES_FILE}", self.layout.install_dir),
            mode: 0o644,
            bytes: text.into(),
        }
    }

    fn moves(&self, host: &dyn Host) -> Result<String, HostError> {
        read_text(host, self.service(), &self.moves_file(String::new()).path)
    }

    /// Notes both directories if the new unit has another one than the `installed` unit. The old one needs its secrets
    /// until the server has started in the new one, and a rollback abandons the new one.
    pub(super) fn note_move(&self, host: &dyn Host, installed: &[u8]) -> Result<(), HostError> {
        let Some(new) = self.files.get(&self.layout.unit) else { return Ok(()) };
        let new = String::from_utf8_lossy(&new.bytes);
        let old = String::from_utf8_lossy(installed);
        if working_file_of(&old) == working_file_of(&new) {
            return Ok(());
        }
        host.install(self.service(), &[self.moves_file(format!("{}{old}{new}", self.moves(host)?))])
    }

    /// After a start, deletes the secrets in the directories that the node has left.
    pub(crate) fn finish_move(&self, host: &dyn Host) -> Result<Vec<KeptSecrets>, HostError> {
        let moves = self.moves(host)?;
        if moves.is_empty() {
            return Ok(Vec::new());
        }
        let kept = delete_secrets(host, &moves, &host.rendered_units()?)?;
        host.install(self.service(), &[self.moves_file(String::new())])?;
        Ok(kept)
    }
}

/// Empty if there is no such file.
fn read_text(host: &dyn Host, service: &Service, path: &str) -> Result<String, HostError> {
    let bytes = host.read(service, &[path])?.pop().flatten().unwrap_or_default();
    Ok(String::from_utf8_lossy_owned(bytes))
}

/// `None` for memcached, for which `apply` installs no secrets.
fn service_of(unit_text: &str) -> Option<Service> {
    Some(Service {
        user: command_line(unit_text, "User").pop()?,
        group: command_line(unit_text, "Group").pop(),
        binary: command_line(unit_text, "ExecStart").into_iter().next()?,
        install_dir: install_dir_of(unit_text)?.rsplit_once('/')?.0.to_owned(),
    })
}

/// `old_units` has the texts of some units, one after the other. A directory that one of the `staying` units uses too, as
/// after a change of the name or the engine, is left alone.
fn delete_secrets(
    host: &dyn Host,
    old_units: &str,
    staying: &[(String, String)],
) -> Result<Vec<KeptSecrets>, HostError> {
    let used: Vec<String> = staying.iter().filter_map(|(_, text)| working_file_of(text)).collect();
    let mut kept = Vec::new();
    for text in old_units.split("\n[Unit]\n") {
        let Some(service) = service_of(text) else { continue };
        let Some(working_file) = working_file_of(text) else { continue };
        match clean_dir(host, &service, &working_file, &used) {
            Err(HostError::Failed(error)) => kept.push(KeptSecrets { working_file, error }),
            result => result?,
        }
    }
    Ok(kept)
}

fn clean_dir(
    host: &dyn Host,
    service: &Service,
    working_file: &str,
    used: &[String],
) -> Result<(), HostError> {
    let mut command = vec!["sh", "-c", DELETE_SECRETS, "sh", working_file];
    command.extend(used.iter().map(String::as_str));
    for path in host.run(service, &command)?.lines() {
        let text = host.read(service, &[path])?.pop().flatten();
        let text = text.ok_or_else(|| HostError::Failed(format!("cannot read {path}")))?;
        if let Some(bytes) = without_secrets(&text) {
            host.write_private(service, &[HostFile { path: path.to_owned(), mode: PRIVATE_MODE, bytes }])?;
        }
    }
    Ok(())
}

/// A configuration file without the lines that can have a secret. `None` if it has no such line.
fn without_secrets(text: &[u8]) -> Option<Vec<u8>> {
    let lines = text.split_inclusive(|byte| *byte == b'\n');
    if !lines.clone().any(may_have_secret) {
        return None;
    }
    let mut kept = Vec::new();
    for line in lines {
        if line.starts_with(WORKING_FILE_MARKER) {
            // With its checksum, `start.sh` would take the file for complete.
            kept.extend([WORKING_FILE_MARKER, b" of the SHA-256 unknown\n"].concat());
        } else if !may_have_secret(line) {
            kept.extend(line);
        }
    }
    kept.extend(REFUSE_START);
    Some(kept)
}

fn may_have_secret(line: &[u8]) -> bool {
    let line = String::from_utf8_lossy(line).to_ascii_lowercase();
    let name = line.split_whitespace().find(|word| *word != "sentinel");
    name.is_some_and(|name| {
        is_secret_directive(name)
            || mentions_secret(name)
            || [USER, LOADMODULE, RENAME_COMMAND].contains(&name)
    })
}
