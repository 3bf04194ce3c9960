//! [`Environment`]: what `diff` compares as a unit. That is a spec, or a set of other files such as a Compose project or
//! a directory of manifests.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use cachewright_compile::Compiled;
use cachewright_diagnostic::Sources;
use cachewright_files::ConfinedReader;
use cachewright_model::spec::{Date, FileReader};

use super::{compile_specs, reads};
use crate::discover::{Discovery, FileSet, UnreadFile};
use crate::glance::file_name;
use crate::{InputFormat, Stack};

/// Servers whose files belong together, in one revision.
pub struct Environment {
    /// Its main file, from the top of the repository.
    pub path: PathBuf,
    pub content: Content,
    /// `None` for a spec.
    pub format: Option<InputFormat>,
    /// The `.env` or `.tfvars` files with their contents. They may hold secrets, so they are not among the sources.
    variable_files: Vec<(PathBuf, Option<Vec<u8>>)>,
    /// `None` for a spec.
    file_set: Option<FileSet>,
}

/// What an environment is read from: a spec, or other files such as a Compose project.
pub enum Content {
    Spec(Box<Compiled>),
    Files(Box<Stack>),
}

impl Environment {
    fn of_files(file_set: FileSet, stack: Stack, reader: &ConfinedReader) -> Self {
        Environment {
            path: file_set.main_file(&stack).to_owned(),
            content: Content::Files(Box::new(stack)),
            format: Some(file_set.format()),
            variable_files: variable_files(&file_set, reader),
            file_set: Some(file_set),
        }
    }

    pub(super) fn is_spec(&self) -> bool {
        matches!(self.content, Content::Spec(_))
    }

    fn sources(&self) -> &Sources {
        match &self.content {
            Content::Spec(compiled) => &compiled.sources,
            Content::Files(stack) => &stack.sources,
        }
    }

    /// Whether the environment reads the file at a canonical path, or a file below it.
    pub(super) fn depends_on(&self, real_path: &Path, reader: &ConfinedReader) -> bool {
        reads(self.sources(), real_path, reader)
            || self.variable_files.iter().any(|(path, _)| reader.canonical_path(path) == real_path)
    }

    /// Whether both were read from the same text.
    pub fn has_same_files(&self, other: &Environment) -> bool {
        let files = self.sources().iter().map(|source| (&source.name, &source.text));
        let other_files = other.sources().iter().map(|source| (&source.name, &source.text));
        files.eq(other_files) && self.variable_files == other.variable_files
    }

    /// Those of the `changed` files that it reads now, or did in an earlier state. If some of them name an engine, only those: a directory of
    /// manifests also has the files of other programs.
    pub fn files_edited_since<'e>(
        &'e self,
        old: Option<&'e Environment>,
        changed: &[PathBuf],
    ) -> Vec<String> {
        let files_of = |side: &'e Environment| {
            let files = side.sources().iter().filter(|source| !source.is_mapped());
            let files = files.map(|source| (source.name.clone(), source.text.as_bytes()));
            let variables = side
                .variable_files
                .iter()
                .filter_map(|(path, bytes)| Some((path.display().to_string(), bytes.as_deref()?)));
            files.chain(variables).collect::<BTreeSet<_>>()
        };
        let old = old.map_or_default(files_of);
        let new = files_of(self);
        let mut edited: Vec<_> = old.symmetric_difference(&new).collect();
        // An edit can make a server read a file, or stop reading it, without touching that file.
        edited.retain(|(name, _)| changed.binary_search(&name.into()).is_ok());
        let is_relevant = |(name, text): &&(String, &[u8])| {
            !matches!(self.format, Some(InputFormat::Kubernetes | InputFormat::HelmValues))
                || crate::mentions_server(name)
                || crate::mentions_server(text)
        };
        if edited.iter().any(is_relevant) {
            edited.retain(is_relevant);
        }
        let mut names: Vec<String> = edited.into_iter().map(|(name, _)| name.clone()).collect();
        names.dedup();
        names
    }

    /// What a report calls it: its main file, or the directory of manifests that have servers in several files.
    pub fn name(&self) -> PathBuf {
        let Content::Files(stack) = &self.content else { return self.path.clone() };
        let files: BTreeSet<_> =
            stack.servers.iter().map(|server| stack.sources.locate(server.declaration.span).file).collect();
        let is_spread_over_files = self.format == Some(InputFormat::Kubernetes) && files.len() > 1;
        match self.path.parent() {
            Some(dir) if is_spread_over_files && dir != Path::new("") => dir.to_owned(),
            _ => self.path.clone(),
        }
    }

    /// Whether its servers may also exist in a revision where none was found, so that they are neither new nor removed.
    /// `reader` and `unread` belong to that revision.
    pub(super) fn may_be_unseen_in(
        &self,
        reader: &ConfinedReader,
        unread: &[UnreadFile],
        changed: &[PathBuf],
    ) -> bool {
        let (Some(file_set), Content::Files(stack)) = (&self.file_set, &self.content) else { return false };
        // A chart that renders no server counts as unread, but `may_hide` tells that from a chart that cannot be rendered.
        let is_other = |file: &&UnreadFile| !(stack.is_rendered && self.has_file(&file.path));
        match file_set.format() {
            // They may have moved into a template, or out of one.
            _ if unread.iter().filter(is_other).any(|file| changed.contains(&file.path)) => true,
            // Nothing says whether a template is used.
            InputFormat::Template => true,
            // A values file does not say whether anything installs it.
            InputFormat::HelmValues if !stack.is_rendered => true,
            // These files say what they run.
            InputFormat::Compose | InputFormat::Kubernetes | InputFormat::HelmValues => {
                file_set.may_hide(&stack.servers, reader)
            }
            InputFormat::Managed => false,
            // Any other file is recognized by some of its lines, and only while no container uses it.
            _ => reader.read_bytes(&self.path).is_ok(),
        }
    }

    /// Whether a path from the top of the repository is one of its files.
    pub fn has_file(&self, path: &Path) -> bool {
        self.sources().iter().any(|source| path == &source.name)
    }

    pub(super) fn declares_server_in(&self, path: &Path) -> bool {
        let Content::Files(stack) = &self.content else { return false };
        let declarations = stack.servers.iter().map(|server| server.declaration.span);
        // A release of a chart in the repository only refers to the templates that declare its servers.
        (stack.is_rendered && self.has_file(path))
            || declarations.into_iter().any(|span| path == stack.sources.locate(span).file)
    }

    pub(super) fn has_variable_file(&self, path: &Path) -> bool {
        self.variable_files.iter().any(|(file, _)| file == path)
    }

    /// If this environment is a base with overrides, such as `compose.prod.yaml` on top of `compose.yaml`: what its
    /// files declare in another revision, where an override may be missing or say nothing about the servers.
    pub(super) fn in_revision(&self, reader: &ConfinedReader) -> Option<Environment> {
        let (file_set, stack) = self.file_set.as_ref()?.read_base_and_overrides(reader)?;
        Some(Environment { path: self.path.clone(), ..Environment::of_files(file_set, stack, reader) })
    }

    /// `None` for a spec.
    pub(super) fn copy(&self) -> Option<Environment> {
        let Content::Files(stack) = &self.content else { return None };
        Some(Environment {
            path: self.path.clone(),
            content: Content::Files(stack.clone()),
            format: self.format,
            variable_files: self.variable_files.clone(),
            file_set: self.file_set.clone(),
        })
    }

    /// The names of the environment's files. Empty for a spec, because different specs share their layers.
    pub(super) fn file_names(&self) -> Vec<String> {
        match &self.content {
            Content::Spec(_) => Vec::new(),
            Content::Files(stack) => stack.sources.iter().map(|source| source.name.clone()).collect(),
        }
    }

    /// Names for the environment's servers that stay the same when its file is renamed or moved.
    pub(super) fn servers(&self) -> Vec<String> {
        match &self.content {
            Content::Spec(compiled) => {
                let Some(model) = &compiled.model else { return Vec::new() };
                model.hosts.iter().map(|host| format!("{} {}", model.name, host.address.value)).collect()
            }
            Content::Files(stack) => {
                let caches = stack.caches.iter().map(|cache| cache.name.value.clone());
                // Compose names its volumes after the directory, so elsewhere these are other servers.
                let project = match self.path.parent() {
                    Some(dir) if self.format == Some(InputFormat::Compose) => {
                        dir.file_name().unwrap_or_default()
                    }
                    _ => "".as_ref(),
                };
                let servers = stack.servers.iter().filter_map(|server| {
                    // A file that moves to another namespace is still compared, and its servers are then told apart.
                    let identity = server
                        .platform_identity()
                        .map_or_default(|identity| format!("{:?}", identity.without_names()));
                    Some(format!("{}/{} {identity}", project.display(), server.path().file_name()?.display()))
                });
                servers.chain(caches).collect()
            }
        }
    }
}

/// The environments that a search of one revision has found. The files in `former_specs` count as specs even if they no
/// longer look like one.
pub(super) fn environments(
    found: Discovery,
    former_specs: &[PathBuf],
    reader: &ConfinedReader,
    today: Date,
) -> Vec<Environment> {
    let specs = compile_specs(found.found_specs, former_specs, reader, today);
    let mut all = Vec::new();
    for (path, compiled) in specs.specs.into_iter().zip(specs.compiled) {
        all.push(Environment {
            path,
            content: Content::Spec(Box::new(compiled)),
            format: None,
            variable_files: Vec::new(),
            file_set: None,
        });
    }
    all.extend(
        found.stacks.into_iter().map(|(file_set, stack)| Environment::of_files(file_set, stack, reader)),
    );
    all
}

/// The `.env` file of a Compose project, or the `.tfvars` files of a Terraform module, with their contents.
fn variable_files(file_set: &FileSet, reader: &ConfinedReader) -> Vec<(PathBuf, Option<Vec<u8>>)> {
    let Some(dir) = file_set.name().parent() else { return Vec::new() };
    let Some(listing) = &reader.listing else { return Vec::new() };
    let files = listing.iter().filter(|path| match file_set.format() {
        InputFormat::Compose => path.ends_with(".env") && path.parent() == Some(dir),
        InputFormat::Managed => path.starts_with(dir) && file_name(path).contains(".tfvars"),
        _ => false,
    });
    files.map(|path| (path.clone(), reader.read_bytes(path).ok())).collect()
}
