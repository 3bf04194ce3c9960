//! A whole repository, for the commands besides `check`: its specs, their output directories, and its history.

mod environment;
mod not_compared;
mod outputs;
mod pairing;
mod revisions;

use std::path::{Path, PathBuf};

use cachewright_compile::compile;
use cachewright_diagnostic::Sources;
use cachewright_files::{ConfinedReader, Excludes};
use cachewright_model::spec::{Date, FileReader};

pub use self::environment::{Content, Environment};
pub use self::outputs::{EditedOutput, OutputError, RenderedOutput, find_outputs};
pub use self::pairing::EnvironmentPair;
pub use self::revisions::Revisions;
use crate::discover::discover;
use crate::discover::layers::{SplitInputs, is_spec, split_layers};
use crate::input::Input;

/// Compiles the candidates of a search. Those in `known` count as specs even if they no longer look like one.
fn compile_specs(
    candidates: Vec<PathBuf>,
    known: &[PathBuf],
    reader: &ConfinedReader,
    today: Date,
) -> SplitInputs {
    let mut specs = Vec::new();
    for path in candidates {
        let compiled = compile(&path, reader, today);
        if is_spec(&path, &compiled, reader) || known.contains(&path) {
            specs.push((path, compiled));
        }
    }
    split_layers(specs, reader)
}

/// Whether one of `sources` is at or below `path`, which must be canonical.
fn reads(sources: &Sources, path: &Path, reader: &ConfinedReader) -> bool {
    sources.iter().any(|source| reader.canonical_path(source.name.as_ref()).starts_with(path))
}

impl Input {
    /// The other specs in this input's repository that read `file`, which is a canonical path. The returned paths are
    /// relative to the top of the repository.
    pub fn other_specs_reading(&self, file: &Path, today: Date) -> Vec<PathBuf> {
        let reader = &self.file.reader;
        let own_path = reader.canonical_path(&self.file.name);
        let found = discover(reader, reader.roots(), &Excludes::default());
        let SplitInputs { specs, compiled, .. } = compile_specs(found.found_specs, &[], reader, today);

        let mut others = Vec::new();
        for (path, spec) in specs.iter().zip(compiled) {
            if *path != own_path && path != file && reads(&spec.sources, file, reader) {
                others.push(path.trim_prefix(&reader.roots()[0]).to_owned());
            }
        }
        others
    }
}
