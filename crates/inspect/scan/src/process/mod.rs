//! Follows a container or unit from its command, through entrypoints and shell scripts, to the servers that it starts.
//! Nothing is executed: what cannot be worked out from the text becomes an [`Unknown`].

pub(super) mod client_changes;
mod container;
mod container_command;
mod container_files;
mod container_image;
mod filesystem;
mod image_script;
mod inspect;
mod probe;
pub(super) mod shell;

use std::collections::BTreeMap;
use std::path::PathBuf;

use cachewright_diagnostic::{MappedText, Span};
use cachewright_model::Unknown;

pub(super) use self::client_changes::ClientChanges;
pub(super) use self::container::{Container, ExecProbe, is_unusual_binary};
pub(super) use self::filesystem::{FileEntry, FileSystem, LookupError};
use crate::conceal::passwords::mark_variable;

/// A command and everything that it can see.
#[derive(Debug, Clone, Default)]
pub(super) struct Process {
    pub args: Vec<MappedText>,
    pub env: Environment,
    pub files: FileSystem,
    pub working_dir: PathBuf,
    /// What could not be followed on the way here.
    pub unknowns: Vec<Unknown>,
}

/// The environment variables of a process.
#[derive(Debug, Clone, Default)]
pub struct Environment {
    variables: BTreeMap<String, Variable>,
    /// An `env_file` or `envFrom` that could not be read. Any variable that looks unset may be set there.
    pub unread_source: Option<Span>,
    /// Set for an image alone. Whoever runs it must provide the variables that its scripts use without a default.
    pub is_incomplete: bool,
}

#[derive(Debug, Clone)]
pub(super) struct Variable {
    pub value: MappedText,
    /// Its name in the container's own list. `None` if it comes from a script, the image or a shared file.
    pub declared_at: Option<Span>,
    pub is_used: bool,
}

impl Environment {
    pub(super) fn values(&self) -> impl Iterator<Item = (&String, &MappedText)> {
        self.variables.iter().map(|(name, variable)| (name, &variable.value))
    }

    pub(super) fn set(&mut self, name: &str, value: MappedText, declared_at: Option<Span>) {
        let value = mark_variable(name, value);
        self.variables.insert(name.to_owned(), Variable { value, declared_at, is_used: false });
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.variables.contains_key(name)
    }

    pub fn names_with_value(&self, value: &str) -> impl Iterator<Item = &str> {
        let matching = self.variables.iter().filter(move |(_, variable)| variable.value.as_str() == value);
        matching.map(|(name, _)| name.as_str())
    }

    /// Looks up a variable and marks it as used. `None` means that it is certainly unset.
    pub(super) fn read(&mut self, name: &str) -> Option<MappedText> {
        let Some(variable) = self.variables.get_mut(name) else {
            return self.unread_source.map(|span| MappedText::unknown(name, span));
        };
        variable.is_used = true;
        Some(variable.value.clone())
    }
}
