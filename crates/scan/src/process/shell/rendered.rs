//! Follows our own container.sh by what it does, because it is far too dynamic to interpret.

use std::path::Path;

use cachewright_diagnostic::MappedText;

use super::state::{Interpreter, Status};
use crate::process::FileEntry;
use crate::server::StartVars;

/// Whether a script is templates/scripts/container.sh.
pub(super) fn is_container_script(script: &str) -> bool {
    script.lines().nth(1).is_some_and(|line| line.contains("This script is part of cachewright"))
        && script.contains("container.sh run DIRECTORY")
}

impl Interpreter<'_, '_> {
    /// Adds the secrets and the initial role to the node's files, as start.sh does, and starts the server.
    pub(super) fn run_container_script(&mut self, args: &[MappedText]) -> Status {
        let [command, dir] = args else { return Some(true) };
        if command.as_str() != "run" {
            return Some(true);
        }
        self.run_node(dir)
            .unwrap_or_else(|| self.unknown_script("cannot read the rendered files of this node"))
    }

    fn run_node(&mut self, dir: &MappedText) -> Option<Status> {
        let mut read =
            |name: &str| Some(self.read_file(&dir.with_text(format!("{}/{name}", dir.as_str())))?.text);
        let variables =
            StartVars(format!("{}\n{}", read("start.vars")?.as_str(), read("container.vars")?.as_str()));
        let variable = |name: &str| variables.get(name);
        let conf = variables.complete_conf(&read(variable("file"))?, dir.span());
        let users = if variable("users").is_empty() { MappedText::default() } else { read("users.acl")? };
        let acl = variables.complete_users(&users, dir.span());
        // The pods of a StatefulSet share their variables, so one that this node does not use is for another.
        self.notes.used_variables.extend(self.initial_env.variables.keys().cloned());
        self.notes.runs_own_script = true;
        let working = format!("{}/{}", variable("data"), variable("file"));
        self.store(Path::new(&working), FileEntry::File(conf));
        if !acl.is_empty() {
            self.store(Path::new(variable("users")), FileEntry::File(acl));
        }
        let mut args = vec![dir.with_text(variable("program")), dir.with_text(working)];
        if variable("kind") == "sentinel" {
            args.push(dir.with_text("--sentinel"));
        }
        Some(self.start_target(&args))
    }
}
