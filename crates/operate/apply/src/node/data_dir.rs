//! Finds out which files in a data directory belong to a node. Other servers may use it too, or have directories in it.
//!
//! It also moves those files aside, and reads the header of a snapshot (an RDB file).
//!
//! The *working file* is the copy of the configuration that a server runs on. It is in the data directory itself, or
//! with `data-dir-shared` in a *work directory* inside it, which is named after the port.

use cachewright_model::spec::DeploymentSpec;
use cachewright_model::{AnyNode, ServerConfig};
use cachewright_plan::DataFiles;
use cachewright_render::required_files;
use cachewright_servers::catalog::minor;
use cachewright_servers::names::{
    APPENDDIRNAME, APPENDFILENAME, APPENDONLY, CLUSTER_CONFIG_FILE, DBFILENAME, DIR, RDB_VERSION_CHECK,
};
use cachewright_servers::text::conf::ConfDoc;

use super::DeclaredNode;
use super::inspect::WORKING_FILE_MARKER;
use super::secrets::{install_dir_of, service_of_old_unit, working_file_of};
use super::secrets_file::SECRETS_FILE;
use super::working_file::{WORKING_FILES, is_working_file};
use crate::host::{Host, HostError};

/// Prints the files in a directory and in its subdirectories. `ls` fails if it cannot be read.
const LIST_FILES: &str = r#"ls "$1" >/dev/null &&
cd "$1" && for path in * */*; do [ ! -f "$path" ] || printf '%s\n' "$path"; done"#;
/// Fails if a process works in a directory, as a server does in that of its data.
const CHECK_IDLE: &str = r#"for cwd in /proc/[0-9]*/cwd; do ! [ "$cwd" -ef "$1" ] || exit 1; done"#;
/// Renames a file, unless it is missing or the server has already saved under the new name.
const RENAME_IF_NEWER: &str = r#"[ ! -e "$1" ] || [ "$2" -nt "$1" ] || mv -f "$1" "$2""#;
/// More than the header of any snapshot.
const HEADER_BYTES: &str = "512";
pub(crate) const RESTORE_FILE: &str = "restore.sh";

/// Which files of a node to set aside.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Aside {
    Everything,
    /// Keeps the working file and the cluster file, so that the node keeps its identity.
    OnlyData,
}

impl DeclaredNode<'_> {
    /// Lists the node's own files in its data directory. Empty for memcached.
    pub(super) fn data_files(&self, host: &dyn Host) -> Result<DataFiles, HostError> {
        let Some(dir) = self.layout.data_dir.clone() else { return Ok(DataFiles::default()) };
        let Some(working_file) = self.layout.working_file() else { return Ok(DataFiles::default()) };
        let working_file = working_file[dir.len()..].trim_start_matches('/').to_owned();
        let listing = match host.run(self.service(), &["sh", "-c", LIST_FILES, "sh", &dir]) {
            // Programs run without a locale. `test -e` would not tell this from a parent that cannot be searched.
            Err(HostError::Failed(error)) if error.ends_with("No such file or directory") => String::new(),
            listing => listing?,
        };
        let names = listing.lines().filter(|name| owns(&self.node, name)).map(str::to_owned).collect();
        let user = host.switches_user().then(|| self.service().user.clone());
        Ok(DataFiles { user, dir, names, working_file })
    }

    /// Where an earlier spec may have had its working file: with another engine, or another `data-dir-shared`.
    pub(super) fn possible_working_files(&self) -> Vec<String> {
        let Some(dir) = &self.layout.data_dir else { return Vec::new() };
        let work_dirs =
            [dir.clone(), format!("{dir}/{}{}", DeploymentSpec::WORK_DIR_PREFIX, self.node.node.port)];
        work_dirs.iter().flat_map(|dir| WORKING_FILES.map(|name| format!("{dir}/{name}"))).collect()
    }

    /// The data directory in which one of our units has run, if this node has another one.
    pub(crate) fn other_data_dir(
        &self,
        host: &dyn Host,
        unit_text: &str,
    ) -> Result<Option<String>, HostError> {
        let Some(working_file) = working_file_of(unit_text) else { return Ok(None) };
        let Some((mut dir, _)) = working_file.rsplit_once('/') else { return Ok(None) };
        if let Some((shared, name)) = dir.rsplit_once('/')
            && name
                .strip_prefix(DeploymentSpec::WORK_DIR_PREFIX)
                .is_some_and(|port| port.parse::<u16>().is_ok())
        {
            dir = shared;
        }
        if self.layout.data_dir.as_deref() == Some(dir) {
            return Ok(None);
        }
        // Until the first start, a mistake in the path can be corrected.
        let text = host.read(&service_of_old_unit(unit_text, self), &[&working_file])?.pop().flatten();
        Ok(text.is_some_and(|text| text.starts_with(WORKING_FILE_MARKER)).then(|| dir.to_owned()))
    }

    /// Whether no process has the node's data directory as its working directory.
    pub(super) fn has_idle_data_dir(&self, host: &dyn Host) -> bool {
        let Some(dir) = &self.layout.data_dir else { return false };
        host.run(self.service(), &["sh", "-c", CHECK_IDLE, "sh", dir]).is_ok()
    }

    /// Moves its files into a new directory. A certificate or module beside them stays.
    pub(crate) fn set_files_aside(&self, host: &dyn Host, which: Aside) -> Result<(), HostError> {
        let mut files = self.data_files(host)?;
        let dir = files.dir.clone();
        let cluster_file = self.node.directives().and_then(|config| config.text(CLUSTER_CONFIG_FILE));
        let required = required_files(&self.node);
        files.names.retain(|name| {
            let is_identity = name.contains(".conf") || Some(name.as_str()) == cluster_file;
            let is_required = required.contains(&format!("{dir}/{name}"));
            !is_required && (which == Aside::Everything || !is_identity)
        });
        match files.set_aside_script() {
            Some(script) => host.run(self.service(), &["sh", "-c", &script]).map(drop),
            None if files.names.is_empty() => Ok(()),
            None => Err(HostError::Failed(format!("cannot quote the names of the files in {dir}"))),
        }
    }

    /// Gives its snapshot the name in the spec, after `CONFIG SET dbfilename`. Otherwise a crash before the next save would
    /// find no data, and the old file would be in the way of a return to its name. `before` has the earlier settings.
    pub(crate) fn rename_snapshot(&self, host: &dyn Host, before: &ServerConfig) -> Result<(), HostError> {
        // Another server may have used the same name.
        if self.node.deployment.spec.shares_data_dir() {
            return Ok(());
        }
        let wanted = self.node.directives().and_then(|config| config.text(DBFILENAME));
        let Some(dir) = before.text(DIR) else { return Ok(()) };
        let Some(old) = before.text(DBFILENAME) else { return Ok(()) };
        let Some(new) = wanted else { return Ok(()) };
        let [old, new] = [old, new].map(|name| format!("{dir}/{name}"));
        host.run(self.service(), &["sh", "-c", RENAME_IF_NEWER, "sh", &old, &new]).map(drop)
    }

    /// Whether this node would write the same data files as the server of another of our units on its host. The path of
    /// the working file in that unit's `ExecStart=` shows where its data is.
    pub(crate) fn would_overwrite(&self, unit_text: &str) -> bool {
        let Some(dir) = &self.layout.data_dir else { return false };
        let command = unit_text.lines().find_map(|line| line.strip_prefix("ExecStart="));
        let Some((_, rest)) = command.and_then(|command| command.split_once(&format!("{dir}/"))) else {
            return false;
        };
        let working_file = rest.split([' ', '"']).next().unwrap_or(rest);
        match working_file.split_once('/') {
            // The other server has this directory to itself.
            None => true,
            // It shares the directory, so the name of its snapshot decides.
            Some((work_dir, _)) if work_dir.starts_with(DeploymentSpec::WORK_DIR_PREFIX) => {
                let Some(text) = self.read(&format!("{dir}/{working_file}")) else { return true };
                let settings = ConfDoc::parse(text);
                let line = settings.directives().filter(|(_, line)| line.has_name(DBFILENAME)).last();
                let snapshot = line.and_then(|(_, line)| line.args.first());
                owns(&self.node, &snapshot.map_or("dump.rdb".into(), |name| name.to_string_lossy()))
            }
            // The other server has its own data directory inside ours.
            Some(_) => false,
        }
    }

    /// Whether installing or starting this node would replace a unit on its host, or any file of that unit.
    pub(crate) fn shares_files_with(&self, unit: &str, unit_text: &str) -> bool {
        unit == self.layout.unit
            || install_dir_of(unit_text).as_ref() == Some(&self.layout.install_dir)
            || self.would_overwrite(unit_text)
    }

    /// The node's data directory, if the directory's Unix group can enter it now. `start.sh` will remove that
    /// permission.
    pub(super) fn dir_that_group_loses(&self, host: &dyn Host) -> Option<String> {
        if self.node.deployment.spec.shares_data_dir() {
            return None;
        }
        let dir = self.layout.data_dir.as_ref()?;
        let found = host.run(self.service(), &["find", "-H", dir, "-prune", "-perm", "-010"]).ok()?;
        (!found.is_empty()).then_some(found)
    }

    /// Whether the node's only file is a snapshot without keys, such as a distribution's default server writes when
    /// it stops.
    pub(super) fn has_only_empty_snapshot(&self, host: &dyn Host, files: &DataFiles) -> bool {
        let [name] = &files.names[..] else { return false };
        self.header(host, files, name).is_some_and(|bytes| is_empty_snapshot(&bytes))
    }

    /// The replication offset in the snapshot that the server will load. `None` with an AOF, which has no offset.
    pub(super) fn snapshot_offset(&self, host: &dyn Host, files: &DataFiles) -> Option<u64> {
        replication_offset(&self.snapshot_header(host, files)?)
    }

    /// Whether the server would exit at its start, because its snapshot is from a newer version or from the other
    /// engine.
    pub(crate) fn has_unreadable_snapshot(&self, host: &dyn Host, files: &DataFiles) -> bool {
        let release = self.node.target().release();
        let found = self.snapshot_header(host, files).and_then(|header| format_version(&header));
        let versions = found.zip(minor(release.engine, release.versions.last));
        versions.is_some_and(|(found, own)| {
            !own.can_load_rdb(found)
                && !self.migrates_with_foreign_files()
                && !self.node.directives().is_some_and(|config| config.has_flag(RDB_VERSION_CHECK, "relaxed"))
        })
    }

    /// The first bytes of the snapshot that the server will load. `None` with an AOF.
    fn snapshot_header(&self, host: &dyn Host, files: &DataFiles) -> Option<Vec<u8>> {
        let config = self.node.directives()?;
        if config.bool_equals(APPENDONLY, true) {
            return None;
        }
        self.header(host, files, config.text(DBFILENAME)?)
    }

    /// The first bytes of a file. `od` prints them as decimal numbers, because a host returns output as text.
    fn header(&self, host: &dyn Host, files: &DataFiles, name: &str) -> Option<Vec<u8>> {
        let path = format!("{}/{name}", files.dir);
        let dump = host.run(self.service(), &["od", "-An", "-v", "-tu1", "-N", HEADER_BYTES, &path]).ok()?;
        dump.split_whitespace().map(|byte| byte.parse().ok()).collect()
    }

    /// Where the snapshot from before the upgrade is kept, such as `DATA/before-redis-8.2`.
    pub(crate) fn snapshot_dir(&self) -> Option<String> {
        let working_file = self.layout.working_file()?;
        let release = self.node.target().release();
        let (dir, _) = working_file.rsplit_once('/')?;
        Some(format!("{dir}/before-{}-{}", release.engine.name(), release.versions))
    }

    /// The size of the snapshots and AOFs that are being written to its data directory. `None` if there are none, or if
    /// the host does not say. Servers name them `temp-PID.rdb` and `temp-rewriteaof-PID.aof` until they are complete.
    pub(crate) fn written_bytes(&self, host: &dyn Host) -> Option<u64> {
        let dir = format!("{}/", self.layout.data_dir.as_ref()?);
        let listing = host.run(self.service(), &["ls", "-ln", &dir]).ok()?;
        listing.lines().filter_map(temp_file_size).reduce(u64::saturating_add)
    }
}

/// Whether a file is one of the node's data files or working files. `name` is relative to the data directory.
fn owns(node: &AnyNode<'_>, name: &str) -> bool {
    let setting = |name| node.directives().and_then(|config| config.text(name));
    let spec = &node.deployment.spec;
    match name.split_once('/') {
        // In a shared directory, only the parts of its own append-only file, such as `appendonly.aof.1.base.rdb`.
        Some((dir, file)) if Some(dir) == setting(APPENDDIRNAME) => {
            let is_own = setting(APPENDFILENAME).and_then(|own| file.strip_prefix(own));
            !spec.shares_data_dir() || is_own.is_some_and(|rest| rest.starts_with('.'))
        }
        // In any other subdirectory, only the working file in its own work directory.
        Some((dir, file)) => spec.work_dir("", node.node.port) == format!("/{dir}") && is_working_file(file),
        None if spec.shares_data_dir() => {
            let is_cluster_file = node.deployment.in_cluster() && setting(CLUSTER_CONFIG_FILE) == Some(name);
            is_cluster_file || [setting(DBFILENAME), setting(APPENDFILENAME)].contains(&Some(name))
        }
        // With a directory to itself, it owns all but its secrets and users: the server that wrote the data may have
        // had other names for its files.
        None => name != SECRETS_FILE && !name.starts_with("users.acl"),
    }
}

/// Whether an RDB file has nothing but auxiliary fields (`rdbSaveRio` in rdb.c). False for anything unexpected.
fn is_empty_snapshot(bytes: &[u8]) -> bool {
    const AUXILIARY_FIELD: u8 = 0xFA;
    const END: u8 = 0xFF;
    // Nine bytes have the name of the format and its version.
    let mut rest =
        if bytes.starts_with(b"REDIS") || bytes.starts_with(b"VALKEY") { bytes.get(9..) } else { None };
    while let Some([AUXILIARY_FIELD, field @ ..]) = rest {
        rest = skip_string(field).and_then(skip_string);
    }
    matches!(rest, Some([END, ..]))
}

/// The number after the name of the format, as in `REDIS0012` and `VALKEY080`.
fn format_version(header: &[u8]) -> Option<u8> {
    let magic = str::from_utf8(header.get(..9)?).ok()?;
    magic.strip_prefix("REDIS").or(magic.strip_prefix("VALKEY"))?.parse().ok()
}

/// The auxiliary field `repl-offset` of an RDB file.
fn replication_offset(header: &[u8]) -> Option<u64> {
    const NAME: &[u8] = b"\xFA\x0Brepl-offset";
    let start = header.windows(NAME.len()).position(|window| window == NAME)? + NAME.len();
    let field = &header[start..];
    let value = &field[1..field.len() - skip_string(field)?.len()];
    // The offset is either decimal text or a little-endian integer.
    match field[0] {
        0..64 => str::from_utf8(value).ok()?.parse().ok(),
        _ => Some(value.iter().rev().fold(0, |number, byte| number << 8 | u64::from(*byte))),
    }
}

/// The bytes after one RDB-encoded string. Only supports strings of under 64 bytes, and integers of 1, 2 or 4 bytes.
fn skip_string(bytes: &[u8]) -> Option<&[u8]> {
    let (first, rest) = bytes.split_first()?;
    match first {
        0..64 => rest.get(usize::from(*first)..),
        0xC0 => rest.get(1..),
        0xC1 => rest.get(2..),
        0xC2 => rest.get(4..),
        _ => None,
    }
}

/// The size in a line of `ls -ln`, if the name of the file starts with `temp-`.
fn temp_file_size(line: &str) -> Option<u64> {
    let columns: Vec<&str> = line.split_whitespace().collect();
    if columns.last()?.starts_with("temp-") { columns.get(4)?.parse().ok() } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_snapshot_without_keys_and_functions_is_empty() {
        // As Redis 7.0.15 writes it.
        let header =
            b"REDIS0010\xfa\x09redis-ver\x067.0.15\xfa\x0aredis-bits\xc0@\xfa\x05ctime\xc2\xff\xf50k";
        let is_empty = |rest: &[u8]| is_empty_snapshot(&[&header[..], rest].concat());
        // After the header, 0xFF ends the file, 0xFE starts a database, and 0xF5 starts a function.
        assert!(is_empty(b"\xffchecksum"));
        assert!(!is_empty(b"\xfe\x00\xfb\x01\x00\x00\x01k\x01v\xffchecksum"));
        assert!(!is_empty(b"\xf5\x01f\xffchecksum"));
        assert!(!is_empty(b""));
        assert!(!is_empty_snapshot(b"REDIS"));
    }

    #[test]
    fn an_offset_is_an_integer_or_text() {
        let offset =
            |value: &[u8]| replication_offset(&[&b"REDIS0010\xfa\x0brepl-offset"[..], value].concat());
        // 0xC1 starts an integer of two bytes, and 0x0A a text of ten.
        assert_eq!(offset(b"\xc1\x01\x02\xff"), Some(513));
        assert_eq!(offset(b"\x0a5000000000\xff"), Some(5_000_000_000));
        assert_eq!([offset(b""), offset(b"\xc2\x01"), replication_offset(b"REDIS0010")], [None; 3]);
    }
}
