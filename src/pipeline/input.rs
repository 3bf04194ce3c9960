//! Turns a path from the command line into a spec or into the configuration of existing servers.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::existing::check_config_files;
use super::fix::{self, EditedFile};
use super::import::import;
use super::{Compiled, compile, compile_modified};
use crate::diagnostic::Edit;
use crate::files::{self, AccessPolicy, ConfinedReader, FileError};
use crate::import::{ConfigKind, ServerFiles, is_manifest, servers_in_manifest};
use crate::model::placement::repin;
use crate::servers::catalog::Release;
use crate::spec::Date;

pub(crate) struct Input {
    name: PathBuf,
    pub(crate) reader: ConfinedReader,
    /// The servers that the input configures. Empty for a spec.
    pub(crate) servers: Vec<ServerFiles>,
    /// A message for each file that the input refers to and that could not be read.
    pub(crate) unread_files: Vec<String>,
    /// Whether one of them exists, but was skipped because it may hold secrets.
    has_skipped_files: bool,
}

impl Input {
    /// An input that must be a spec. Read errors become diagnostics when it is compiled.
    pub(crate) fn spec(path: &Path, policy: AccessPolicy<'_>) -> Self {
        Input {
            name: ConfinedReader::input_name(path).to_owned(),
            reader: ConfinedReader::for_inputs(&[path], policy),
            servers: Vec::new(),
            unread_files: Vec::new(),
            has_skipped_files: false,
        }
    }

    /// Reads an input of any kind.
    pub(crate) fn detect(path: &Path, policy: AccessPolicy<'_>) -> Result<Self, String> {
        let mut input = Input::spec(path, policy);
        let has_spec_extension =
            path.extension().is_some_and(|extension| extension == "toml" || extension == "json");
        match input.reader.read_config_input(&input.name) {
            Ok(text) => input.parse_servers(text, 0)?,
            Err(error @ FileError::UnexpectedContent(_)) if !has_spec_extension => {
                return Err(input.read_error(error));
            }
            // Compiling it as a spec either succeeds or reports the error as a diagnostic.
            Err(_) => {}
        }
        Ok(input)
    }

    /// Source IDs start at `first_source_id`, so that spans from several inputs do not collide.
    fn parse_servers(&mut self, text: String, first_source_id: usize) -> Result<(), String> {
        let (name, reader) = (&self.name, self.reader.server_config_reader());
        if !is_manifest(name, &text) {
            let kind = ConfigKind::detect(name, &text);
            self.servers.extend(
                kind.map(|kind| {
                    ServerFiles::read_with_first_source(first_source_id, kind, name, text, &reader)
                }),
            );
            self.has_skipped_files = reader.has_skipped_files();
            // An include that is merely missing is reported by the `unseen-include` rule instead.
            if self.has_skipped_files {
                self.unread_files = reader.take_failures();
            }
            return Ok(());
        }
        let containers = servers_in_manifest(name, &text, &reader).map_err(|error| self.read_error(error))?;
        if containers.is_empty() {
            return Err(format!("{} starts no Redis, Valkey or memcached", name.display()));
        }
        for container in containers {
            let source_id = next_source_id(&self.servers).max(first_source_id);
            let mut server = ServerFiles::read_with_first_source(
                source_id,
                container.kind,
                Path::new(&container.name),
                container.text,
                &reader,
            );
            (server.address, server.release) = (container.address, container.release);
            self.servers.push(server);
        }
        (self.unread_files, self.has_skipped_files) = (reader.take_failures(), reader.has_skipped_files());
        Ok(())
    }

    /// Fails if a file was skipped, because a spec imported without it could lack its password or listen address.
    fn require_all_files(&self) -> Result<(), String> {
        if self.has_skipped_files { Err(self.unread_files.join("\n")) } else { Ok(()) }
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
        if self.servers.is_empty() {
            let mut compiled = self.compile(today);
            compiled.check_custom_templates();
            return vec![(self.name.clone(), compiled)];
        }
        let check_server = |server: &ServerFiles| {
            let name = match server.path() {
                path if path == self.name => path.to_owned(),
                container => format!("{}, as {}", self.name.display(), container.display()).into(),
            };
            (
                name,
                Compiled {
                    has_skipped_files: self.has_skipped_files,
                    ..check_config_files(server, release, today)
                },
            )
        };
        self.servers.iter().map(check_server).collect()
    }

    /// Imports a spec from the servers, for [`Self::compile`] and [`Self::edit`] to use.
    pub(super) fn import_servers(&mut self, release: Option<Release>, today: Date) -> Result<(), String> {
        self.require_all_files()?;
        let name = self.name.file_stem().unwrap_or_default().to_string_lossy();
        let imported = import(&name, &self.servers, release, today)?;
        self.name = self.reader.replace_input(imported.text);
        Ok(())
    }

    /// Edits the compiled spec in memory.
    pub(crate) fn edit(&self, compiled: Compiled, edits: &[Edit], today: Date) -> Option<fix::EditedSpec> {
        fix::edit_and_fix(&self.name, compiled, edits, &self.reader, today)
    }
}

/// Reads inputs that must all configure servers. Returns the servers and [`Input::unread_files`].
pub(crate) fn read_servers(
    paths: &[PathBuf],
    policy: AccessPolicy<'_>,
) -> Result<(Vec<ServerFiles>, Vec<String>), String> {
    let (mut servers, mut unread_files) = (Vec::new(), Vec::new());
    for path in paths {
        let mut input = Input::spec(path, policy);
        let text = input.reader.read_config_input(&input.name).map_err(|error| input.read_error(error))?;
        input.parse_servers(text, next_source_id(&servers))?;
        input.require_all_files()?;
        if input.servers.is_empty() {
            return Err(format!("{} is not the configuration of a server", input.name.display()));
        }
        servers.extend(input.servers);
        unread_files.extend(input.unread_files);
    }
    // An ACL file that one of the servers refers to is not a server of its own.
    let acl_file =
        |server: &ServerFiles| Some(PathBuf::from(&server.sources.get(server.acl_file.as_ref()?.0).name));
    let acl_files: Vec<_> =
        servers.iter().filter(|server| server.kind != ConfigKind::Acl).filter_map(acl_file).collect();
    servers.retain(|server| {
        server.kind != ConfigKind::Acl
            || acl_files.iter().all(|path| path.file_name() != server.path().file_name())
    });
    Ok((servers, unread_files))
}

/// The first source ID that none of the servers uses.
pub(super) fn next_source_id(servers: &[ServerFiles]) -> usize {
    servers.last().map_or(0, |server| server.sources.iter().len())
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
    let compiled = check_config_files(&ServerFiles::from_command_line(command, &reader), release, today);
    Compiled { has_skipped_files: reader.has_skipped_files(), ..compiled }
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
