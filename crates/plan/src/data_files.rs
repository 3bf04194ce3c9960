//! The files of a stopped server, and the commands with which an operator decides about them.

use cachewright_servers::text::shell::quote;

/// What belongs to one node. Its directory may also have the files of other servers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DataFiles {
    /// Who owns them. `None` for the operator, as after `up`.
    pub user: Option<String>,
    pub dir: String,
    /// Relative to `dir`. The working file is among them if it exists.
    pub names: Vec<String>,
    /// Where the working file belongs, relative to `dir`.
    pub working_file: String,
}

impl DataFiles {
    /// Whether they cannot all be those of one server outside a cluster. Moving them would then harm another.
    pub(super) fn include_other_servers(&self) -> bool {
        let with_ending = |ending: &'static str| {
            self.names.iter().filter(move |name| name.ends_with(ending) && !name.contains('/'))
        };
        // A crash in a snapshot or a sync leaves `temp-*.rdb` behind.
        with_ending(".conf").any(|name| *name != self.working_file)
            || with_ending(".rdb").filter(|name| !name.starts_with("temp-")).count() > 1
    }

    /// Moves them into a new directory, so that nothing is overwritten.
    pub(super) fn set_aside(&self) -> Option<String> {
        self.command(&self.set_aside_script()?)
    }

    /// The same as a script, for their owner. `None` also if there are no files.
    pub fn set_aside_script(&self) -> Option<String> {
        if self.names.is_empty() {
            return None;
        }
        let names = self.names.iter().map(|name| quote(name).ok()).collect::<Option<Vec<_>>>()?;
        let dir = quote(&self.dir).ok()?;
        Some(format!("cd {dir} && old=$(mktemp -d old.XXXXXX) && mv -- {} \"$old\"", names.join(" ")))
    }

    /// Writes a working file with the role of a primary, unless there is one by now. Nothing shows that the data is
    /// complete, so it also gets the note of a crash, and cannot overwrite a replica unasked.
    pub(super) fn mark_as_primary(&self) -> Option<String> {
        let dir = self.working_file.rsplit_once('/').map_or(".", |(dir, _)| dir);
        let (dir, file) = (quote(dir).ok()?, quote(&self.working_file).ok()?);
        let data_dir = quote(&self.dir).ok()?;
        self.command(&format!(
            "cd {data_dir} && mkdir -p {dir} && ! grep -qs \"[a-z]\" {file} && touch {dir}/.unsaved && echo replicaof no one >{file}"
        ))
    }

    /// `None` if a shell cannot take one of the names.
    fn command(&self, script: &str) -> Option<String> {
        let shell = format!("sh -c {}", quote(script).ok()?);
        match &self.user {
            Some(user) => Some(format!("sudo -u {} {shell}", quote(user).ok()?)),
            None => Some(shell),
        }
    }
}
