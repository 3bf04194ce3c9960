//! The files of a stopped server, and the commands with which an operator decides about them.

use cachewright_servers::text::shell::quote;

const CONFIG_ENDING: &str = ".conf";
const SNAPSHOT_ENDING: &str = ".rdb";

/// The data files of one node. Their directory may also have the files of other servers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DataFiles {
    /// The system user who owns the files. `None` if that is the operator, as after `up`.
    pub user: Option<String>,
    pub dir: String,
    /// Relative to `dir`. The working file is among them if it exists.
    pub names: Vec<String>,
    /// Where the working file belongs, relative to `dir`.
    pub working_file: String,
}

impl DataFiles {
    /// Whether some of the files must belong to another server, given that this one is not in a cluster. Moving them
    /// would harm that server.
    pub(super) fn include_other_servers(&self) -> bool {
        let top_level = self.names.iter().filter(|name| !name.contains('/'));
        let has_other_config =
            top_level.clone().any(|name| name.ends_with(CONFIG_ENDING) && *name != self.working_file);
        // A crash in a snapshot or a sync leaves `temp-*.rdb` behind.
        let snapshots =
            top_level.filter(|name| name.ends_with(SNAPSHOT_ENDING) && !name.starts_with("temp-"));
        has_other_config || snapshots.count() > 1
    }

    /// A shell command that moves the files into a new directory, so that nothing is overwritten.
    pub(super) fn set_aside_command(&self) -> Option<String> {
        self.command(&self.set_aside_script()?)
    }

    /// A script that moves the files into a new directory, to be run as their owner. `None` if there are no files, or a
    /// name cannot be quoted.
    pub fn set_aside_script(&self) -> Option<String> {
        if self.names.is_empty() {
            return None;
        }
        let names = self.names.iter().map(|name| quote(name).ok()).collect::<Option<Vec<_>>>()?;
        let dir = quote(&self.dir).ok()?;
        Some(format!("cd {dir} && old=$(mktemp -d old.XXXXXX) && mv -- {} \"$old\"", names.join(" ")))
    }

    /// A shell command that writes a working file with the role of a primary, unless one exists by then. Nothing proves
    /// that the data is complete, so the command also creates the crash marker `.unsaved`. The server then cannot
    /// overwrite a replica without confirmation.
    pub(super) fn mark_as_primary_command(&self) -> Option<String> {
        let dir = self.working_file.rsplit_once('/').map_or(".", |(dir, _)| dir);
        let dir = quote(dir).ok()?;
        let file = quote(&self.working_file).ok()?;
        let data_dir = quote(&self.dir).ok()?;
        self.command(&format!(
            "cd {data_dir} && mkdir -p {dir} && ! grep -qs \"[a-z]\" {file} && touch {dir}/.unsaved && echo replicaof no one >{file}"
        ))
    }

    /// Wraps a script in a command that runs it as the owner of the files. `None` if it cannot be quoted.
    fn command(&self, script: &str) -> Option<String> {
        let shell = format!("sh -c {}", quote(script).ok()?);
        match &self.user {
            Some(user) => Some(format!("sudo -u {} {shell}", quote(user).ok()?)),
            None => Some(shell),
        }
    }
}
