//! Compiles a spec from the file system, and saves edits to it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cachewright_diagnostic::Edit;
use cachewright_files::{AccessPolicy, ConfinedReader, WriteError};
use cachewright_model::placement::repin;
use cachewright_model::spec::Date;

use crate::fix::{EditedFile, EditedSpec, edit_and_fix};
use crate::{Compiled, compile, compile_modified};

/// The file that a command starts from, with the reader that limits which other files it can refer to.
pub struct MainFile {
    pub name: PathBuf,
    pub reader: ConfinedReader,
}

impl MainFile {
    /// Reads nothing yet. Read errors become diagnostics when the file is compiled.
    pub fn new(path: &Path, policy: AccessPolicy<'_>) -> Self {
        MainFile {
            name: ConfinedReader::input_name(path).to_owned(),
            reader: ConfinedReader::for_inputs(&[path], policy),
        }
    }

    pub fn compile(&self, today: Date) -> Compiled {
        compile(&self.name, &self.reader, today)
    }

    /// Compiles the spec with its pins adapted to added and removed hosts and shards.
    pub fn compile_repinned(&self, today: Date) -> Compiled {
        compile_modified(&self.name, &self.reader, today, |spec| {
            for cluster in spec.redis.iter_mut().chain(spec.valkey.iter_mut()) {
                repin(&mut cluster.value);
            }
        })
    }

    /// Edits the compiled spec in memory.
    pub fn edit(&self, compiled: Compiled, edits: &[Edit], today: Date) -> Option<EditedSpec> {
        edit_and_fix(&self.name, compiled, edits, &self.reader, today)
    }
}

/// Writes edited specs back to the files that they were read from.
pub fn save_edits(reader: &ConfinedReader, texts: &BTreeMap<PathBuf, EditedFile>) -> Result<(), WriteError> {
    cachewright_files::rewrite_files(reader, texts.values().map(|text| (&*text.name, &*text.old, &*text.new)))
}
