//! Turns a path from the command line into a spec or into the configuration of existing servers.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::existing::check_stack;
use super::fix::{self, EditedFile};
use super::import::import;
use super::{Compiled, compile, compile_modified};
use crate::diagnostic::Edit;
use crate::files::{self, AccessPolicy, ConfinedReader, FileError};
use crate::import::{ExistingServer, Loader, Stack};
use crate::model::placement::repin;
use crate::servers::catalog::Release;
use crate::spec::Date;

pub(crate) struct Input {
    name: PathBuf,
    pub(crate) reader: ConfinedReader,
    /// The servers that the input configures. Empty for a spec.
    pub(crate) stack: Stack,
}

impl Input {
    /// An input that must be a spec. Read errors become diagnostics when it is compiled.
    pub(crate) fn spec(path: &Path, policy: AccessPolicy<'_>) -> Self {
        Input {
            name: ConfinedReader::input_name(path).to_owned(),
            reader: ConfinedReader::for_inputs(&[path], policy),
            stack: Stack::default(),
        }
    }

    /// Reads an input of any kind.
    pub(crate) fn detect(path: &Path, policy: AccessPolicy<'_>) -> Result<Self, String> {
        let mut input = Input::spec(path, policy);
        let has_spec_extension =
            path.extension().is_some_and(|extension| extension == "toml" || extension == "json");
        match input.reader.read_config_input(&input.name) {
            Ok(text) => input.parse_servers(&text),
            Err(error @ FileError::UnexpectedContent(_)) if !has_spec_extension => {
                return Err(input.read_error(error));
            }
            // Compiling it as a spec either succeeds or reports the error as a diagnostic.
            Err(_) => {}
        }
        Ok(input)
    }

    fn parse_servers(&mut self, text: &str) {
        let files = self.reader.server_config_reader();
        let mut loader = Loader::new(&files);
        let servers = loader.read_input(&self.name, text);
        self.stack = loader.finish(servers);
    }

    fn read_error(&self, error: impl std::fmt::Display) -> String {
        format!("cannot read {}: {error}", self.name.display())
    }

    pub(crate) fn compile(&self, today: Date) -> Compiled {
        compile(&self.name, &self.reader, today)
    }

    /// Compiles the spec with its pins adapted to added and removed hosts and shards.
    pub(crate) fn compile_repinned(&self, today: Date) -> Compiled {
        compile_modified(&self.name, &self.reader, today, |spec| {
            for cluster in spec.redis.iter_mut().chain(spec.valkey.iter_mut()) {
                repin(&mut cluster.value);
            }
        })
    }

    /// Checks the spec or each of the servers, and returns the results with their display names.
    pub(crate) fn check(&self, release: Option<Release>, today: Date) -> Vec<(PathBuf, Compiled)> {
        if self.stack.servers.is_empty() {
            let mut compiled = self.compile(today);
            compiled.check_custom_templates();
            return vec![(self.name.clone(), compiled)];
        }
        vec![(self.name.clone(), check_stack(&self.stack, release, today))]
    }

    /// Imports a spec from the servers, for [`Self::compile`] and [`Self::edit`] to use.
    pub(super) fn import_servers(&mut self, release: Option<Release>, today: Date) -> Result<(), String> {
        let name = self.name.file_stem().unwrap_or_default().to_string_lossy();
        let imported = import(&name, &self.stack, release, today)?;
        self.name = self.reader.replace_input(imported.text);
        Ok(())
    }

    /// Edits the compiled spec in memory.
    pub(crate) fn edit(&self, compiled: Compiled, edits: &[Edit], today: Date) -> Option<fix::EditedSpec> {
        fix::edit_and_fix(&self.name, compiled, edits, &self.reader, today)
    }
}

/// Reads inputs that must all configure servers.
pub(crate) fn read_stack(paths: &[PathBuf], policy: AccessPolicy<'_>) -> Result<Stack, String> {
    let reader = ConfinedReader::for_inputs(paths, policy);
    let files = reader.server_config_reader();
    let (mut loader, mut servers) = (Loader::new(&files), Vec::new());
    for path in paths.iter().map(|path| ConfinedReader::input_name(path)) {
        let text = reader
            .read_config_input(path)
            .map_err(|error| format!("cannot read {}: {error}", path.display()))?;
        servers.extend(loader.read_input(path, &text));
    }
    Ok(loader.finish(servers))
}

/// Checks a server's command line. It may refer to the same files as an input in the current directory.
pub(crate) fn check_command(
    command: &str,
    policy: AccessPolicy<'_>,
    release: Option<Release>,
    today: Date,
) -> Compiled {
    let reader = ConfinedReader::for_inputs(&["."], policy);
    let reader = reader.server_config_reader();
    let mut loader = Loader::new(&reader);
    let server = ExistingServer::from_command_line(command, &mut loader);
    check_stack(&loader.finish(vec![server]), release, today)
}

/// Writes edited specs back to the files that they were read from.
pub(crate) fn save_edits(
    reader: &ConfinedReader,
    texts: &BTreeMap<PathBuf, EditedFile>,
) -> Result<(), String> {
    files::rewrite_files(reader, texts.values().map(|text| (&*text.name, &*text.old, &*text.new)))
}

impl fix::CanonicalReader for ConfinedReader {
    fn canonical_path(&self, path: &Path) -> PathBuf {
        self.resolve(path).unwrap_or_else(|_| path.to_owned())
    }
}
