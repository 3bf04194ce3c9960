//! [`Stack`]: the servers that the readers produce.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cachewright_diagnostic::{Diagnostics, Sources, Span};
use cachewright_model::ExistingCache;
use cachewright_model::peers::Address;
use cachewright_model::spec::MemoryFiles;

use super::ExistingServer;
use super::conceal::release_public_text;
use crate::loader::{Loader, Templates};

/// Servers whose files belong together, such as those of one Compose project.
#[derive(Debug, Clone, Default)]
pub struct Stack {
    pub sources: Sources,
    pub servers: Vec<ExistingServer>,
    pub caches: Vec<ExistingCache>,
    /// What the readers found wrong, such as invalid YAML.
    pub diagnostics: Diagnostics,
    /// Files that were left out, because they are used instead of a Compose project that was read.
    pub alternatives: Vec<PathBuf>,
    /// The names of the Compose services that were left out, because their profiles are not active.
    pub inactive_services: Vec<Span>,
    /// The servers that could not be read, because they are down, busy or out of reach.
    pub unreachable: Vec<Address>,
    /// Whether a reader has given up, as at one of its limits, so that any part of the files may not have been read.
    pub is_cut_short: bool,
    /// The containers in which no server was found, named as a server would be. Their images may still run one.
    pub other_containers: BTreeSet<PathBuf>,
    /// What is about a server in templates and their values, but has not gone into anything that is compared.
    pub unfollowed: Vec<Span>,
    /// Whether it is the output of templates in the repository, which we have run.
    pub is_rendered: bool,
}

impl Stack {
    /// Reads the first of these `(path, text)` pairs. It may refer to the others.
    pub fn from_memory(files: &[(&str, &str)]) -> Self {
        let memory = MemoryFiles::new(files);
        let mut loader = Loader::new(&memory);
        let servers = files.first().map(|(path, text)| loader.read_input(Path::new(path), text));
        loader.finish(servers.unwrap_or_default())
    }
}

impl Loader<'_> {
    pub fn finish(mut self, mut servers: Vec<ExistingServer>) -> Stack {
        release_public_text(&mut servers, &mut self.sources, self.has_confidential_input);
        Stack {
            sources: self.sources,
            servers,
            caches: self.caches,
            diagnostics: self.diagnostics,
            is_cut_short: self.is_cut_short,
            other_containers: self.other_containers,
            unfollowed: self.unfollowed,
            is_rendered: self.templates == Templates::Rendered,
            ..Stack::default()
        }
    }
}
