//! Imitates our own container.sh, which starts the nodes that `render` writes. It is far too dynamic to interpret.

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

    fn read_node_file(&mut self, dir: &MappedText, name: &str) -> Option<MappedText> {
        Some(self.read_file(&dir.with_text(format!("{}/{name}", dir.as_str())))?.text)
    }

    /// `None` if a file of the node is missing.
    fn run_node(&mut self, dir: &MappedText) -> Option<Status> {
        let start_vars = self.read_node_file(dir, "start.vars")?;
        let container_vars = self.read_node_file(dir, "container.vars")?;
        let variables = StartVars(format!("{}\n{}", start_vars.as_str(), container_vars.as_str()));
        let conf_name = variables.get("file");
        let acl_path = variables.get("users");

        let conf = variables.complete_conf(&self.read_node_file(dir, conf_name)?, dir.span());
        let users =
            if acl_path.is_empty() { MappedText::default() } else { self.read_node_file(dir, "users.acl")? };
        let acl = variables.complete_users(&users, dir.span());

        // The pods of a StatefulSet share their variables, so one that this node does not use is for another.
        self.notes.used_variables.extend(self.initial_env.variables.keys().cloned());
        self.notes.runs_own_script = true;

        let working_file = format!("{}/{conf_name}", variables.get("data"));
        self.store(Path::new(&working_file), FileEntry::File(conf));
        if !acl.is_empty() {
            self.store(Path::new(acl_path), FileEntry::File(acl));
        }
        let mut args = vec![dir.with_text(variables.get("program")), dir.with_text(working_file)];
        if variables.get("kind") == "sentinel" {
            args.push(dir.with_text("--sentinel"));
        }
        Some(self.start_target(&args))
    }
}
