//! Pairs the environments of a git revision with those of the working tree.
//!
//! An *environment* is what `diff` compares as a unit: a spec, or a set of other files such as a Compose project or a
//! directory of manifests. Pairing finds out which old environment became which new one, even if its files have moved.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cachewright_compile::Compiled;
use cachewright_diagnostic::Sources;
use cachewright_files::{AccessPolicy, ConfinedReader, Excludes};
use cachewright_model::spec::{Date, FileReader};

use super::not_compared::{Revision, has_uncompared_edit};
use super::outputs::{EditedOutput, edited_outputs};
use super::{compile_specs, reads};
use crate::discover::{Discovery, FileSet, UnreadFile, discover};
use crate::glance::file_name;
use crate::input::InputError;
use crate::{InputFormat, Stack, normalize};

/// Servers whose files belong together, in one revision.
pub struct Environment {
    /// Its main file, from the top of the repository.
    pub path: PathBuf,
    pub content: Content,
    /// `None` for a spec.
    pub format: Option<InputFormat>,
    /// The `.env` or `.tfvars` files with their contents. They may hold secrets, so they are not among the sources.
    variable_files: Vec<(PathBuf, Option<Vec<u8>>)>,
}

/// What an environment is read from: a spec, or other files such as a Compose project.
pub enum Content {
    Spec(Box<Compiled>),
    Files(Box<Stack>),
}

/// An environment in the base revision (`old`) and in the working tree (`new`). Both sides have the same kind of [`Content`].
pub enum EnvironmentPair {
    New(Environment),
    Deleted(Environment),
    Kept { old: Environment, new: Environment },
}

/// The differences between a git revision and the working tree.
pub struct Revisions {
    pub environments: Vec<EnvironmentPair>,
    /// The files with edits that seem to be about a server, but that are not compared.
    pub unread: BTreeSet<PathBuf>,
    pub outputs: Vec<EditedOutput>,
}

impl Revisions {
    /// Reads the repository of the current directory. `only` keeps the environments that read this file, or one below it.
    ///
    /// Searches both revisions, sets the edits of rendered files aside, reads the environments, finds the edits that
    /// are not compared, and pairs the environments.
    ///
    /// # Errors
    /// If git does not know `base`, or nothing reads `only`.
    pub fn read(
        base: &str,
        only: Option<&Path>,
        policy: AccessPolicy<'_>,
        today: Date,
    ) -> Result<Self, InputError> {
        let readers = ConfinedReader::for_repository(base, policy).map_err(InputError::Revision)?;
        let [old_reader, reader] = &readers;
        let mut old = discover(old_reader, &[".".into()], &Excludes::default());
        let mut new = discover(reader, &[".".into()], &Excludes::default());
        let mut changed = old_reader.changed_files().map_err(InputError::Revision)?;
        changed.sort();

        // Edits of rendered files are reported by output directory, and not as edits of an environment.
        let old_outputs = std::mem::take(&mut old.output_dirs);
        let new_outputs = std::mem::take(&mut new.output_dirs);
        let output_dirs = old_outputs.iter().chain(&new_outputs).map(|dir| normalize(dir));
        let outputs = edited_outputs(output_dirs.clone().collect(), &changed, reader);
        changed.retain(|file| !output_dirs.clone().any(|dir| file.starts_with(dir)));

        let old_unread = std::mem::take(&mut old.unread);
        let new_unread = std::mem::take(&mut new.unread);
        let old = environments(old, &[], old_reader, today);
        // A spec that an edit has broken may no longer look like one, but must not count as deleted.
        let specs = old.iter().filter(|old| old.is_spec()).map(|old| old.path.clone());
        let former_specs: Vec<_> =
            specs.filter(|path| !reader.read_bytes(path).is_err_and(|error| error.is_not_found())).collect();
        new.found_specs.retain(|path| !former_specs.contains(path));
        new.found_specs.extend(former_specs.iter().cloned());
        let new = environments(new, &former_specs, reader, today);

        let before = Revision { reader: old_reader, environments: &old, unread: &old_unread };
        let after = Revision { reader, environments: &new, unread: &new_unread };
        let mut unread: BTreeSet<PathBuf> =
            changed.iter().filter(|file| has_uncompared_edit(file, &before, &after)).cloned().collect();
        let mut environments = pair(old, new);
        environments.retain(|pair| {
            let (environment, other_reader, other_unread) = match pair {
                EnvironmentPair::New(environment) => (environment, old_reader, &old_unread),
                EnvironmentPair::Deleted(environment) => (environment, reader, &new_unread),
                EnvironmentPair::Kept { .. } => return true,
            };
            if !environment.may_be_unseen_in(other_reader, other_unread, &changed) {
                return true;
            }
            let main_file = changed.iter().find(|file| **file == environment.path);
            unread.extend(main_file.or(changed.iter().find(|file| environment.has_file(file))).cloned());
            false
        });
        let mut revisions = Revisions { environments, unread, outputs };
        if let Some(path) = only {
            revisions.select(path, reader)?;
        }
        Ok(revisions)
    }

    /// Keeps only what concerns the file or directory at `path`.
    fn select(&mut self, path: &Path, reader: &ConfinedReader) -> Result<(), InputError> {
        let real_path = std::path::absolute(path).map_err(Into::into).and_then(|path| reader.resolve(&path));
        let real_path = real_path.map_err(|error| InputError::Read { path: path.to_owned(), error })?;
        self.environments.retain(|pair| match pair {
            EnvironmentPair::New(environment) | EnvironmentPair::Deleted(environment) => {
                environment.depends_on(&real_path, reader)
            }
            EnvironmentPair::Kept { old, new } => {
                old.depends_on(&real_path, reader) || new.depends_on(&real_path, reader)
            }
        });
        self.unread.retain(|file| reader.canonical_path(file).starts_with(&real_path));
        self.outputs.retain(|output| reader.canonical_path(&output.dir).starts_with(&real_path));
        if self.environments.is_empty() && self.unread.is_empty() && self.outputs.is_empty() {
            return Err(InputError::NotInRepository(path.to_owned()));
        }
        Ok(())
    }
}

impl Environment {
    fn is_spec(&self) -> bool {
        matches!(self.content, Content::Spec(_))
    }

    fn sources(&self) -> &Sources {
        match &self.content {
            Content::Spec(compiled) => &compiled.sources,
            Content::Files(stack) => &stack.sources,
        }
    }

    /// Whether the environment reads the file at a canonical path, or a file below it.
    fn depends_on(&self, real_path: &Path, reader: &ConfinedReader) -> bool {
        reads(self.sources(), real_path, reader)
            || self.variable_files.iter().any(|(path, _)| reader.canonical_path(path) == real_path)
    }

    /// Whether both were read from the same text.
    pub fn has_same_files(&self, other: &Environment) -> bool {
        let files = self.sources().iter().map(|source| (&source.name, &source.text));
        let other_files = other.sources().iter().map(|source| (&source.name, &source.text));
        files.eq(other_files) && self.variable_files == other.variable_files
    }

    /// The files that differ from those of an earlier state. If some of them name an engine, only those: a directory of
    /// manifests also has the files of other programs.
    pub fn files_edited_since(&self, old: &Environment) -> Vec<String> {
        let [old, new] = [old, self].map(|side| {
            let files = side.sources().iter().filter(|source| !source.is_mapped());
            let files = files.map(|source| (source.name.clone(), source.text.as_bytes()));
            let variables = side
                .variable_files
                .iter()
                .filter_map(|(path, bytes)| Some((path.display().to_string(), bytes.as_deref()?)));
            files.chain(variables).collect::<BTreeSet<_>>()
        });
        let mut edited: Vec<_> = old.symmetric_difference(&new).collect();
        let is_relevant = |(name, text): &&(String, &[u8])| {
            self.format != Some(InputFormat::Kubernetes)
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
    fn may_be_unseen_in(&self, reader: &ConfinedReader, unread: &[UnreadFile], changed: &[PathBuf]) -> bool {
        match self.format {
            // They may have moved into a template, or out of one.
            Some(_) if unread.iter().any(|file| changed.contains(&file.path)) => true,
            // A values file does not say whether anything installs it.
            Some(InputFormat::HelmValues) => true,
            // These files say what they run.
            None | Some(InputFormat::Compose | InputFormat::Kubernetes | InputFormat::Managed) => false,
            // Any other file is recognized by some of its lines, and only while no container uses it.
            Some(_) => reader.read_bytes(&self.path).is_ok(),
        }
    }

    /// Whether a path from the top of the repository is one of its files.
    pub fn has_file(&self, path: &Path) -> bool {
        self.sources().iter().any(|source| path == &source.name)
    }

    pub(super) fn has_variable_file(&self, path: &Path) -> bool {
        self.variable_files.iter().any(|(file, _)| file == path)
    }

    /// If this environment is one of `others` plus an override file, such as `compose.prod.yaml` on top of `compose.yaml`:
    /// a copy of that base under this environment's path, to compare this environment with.
    fn base_among<'e>(&self, mut others: impl Iterator<Item = &'e Environment>) -> Option<Environment> {
        if !matches!(self.format, Some(InputFormat::Compose | InputFormat::HelmValues)) {
            return None;
        }
        let base = others.find(|other| other.format == self.format && self.has_file(&other.path))?;
        let Content::Files(stack) = &base.content else { return None };
        let content = Content::Files(stack.clone());
        Some(Environment {
            path: self.path.clone(),
            content,
            format: self.format,
            variable_files: Vec::new(),
        })
    }

    /// The names of the environment's files. Empty for a spec, because different specs share their layers.
    fn file_names(&self) -> Vec<String> {
        match &self.content {
            Content::Spec(_) => Vec::new(),
            Content::Files(stack) => stack.sources.iter().map(|source| source.name.clone()).collect(),
        }
    }

    /// Names for the environment's servers that stay the same when its file is renamed or moved.
    fn servers(&self) -> Vec<String> {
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
                        .map_or_default(|identity| format!("{:?}", identity.without_namespace()));
                    Some(format!("{}/{} {identity}", project.display(), server.path().file_name()?.display()))
                });
                servers.chain(caches).collect()
            }
        }
    }
}

/// The environments that a search of one revision has found. The files in `former_specs` count as specs even if they no
/// longer look like one.
fn environments(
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
        });
    }
    for (file_set, stack) in found.stacks {
        all.push(Environment {
            path: file_set.main_file(&stack).to_owned(),
            content: Content::Files(Box::new(stack)),
            format: Some(file_set.format()),
            variable_files: variable_files(&file_set, reader),
        });
    }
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

/// The environments of one revision that have no partner yet, by their position in that revision.
type Unpaired = BTreeMap<usize, Environment>;

/// Pairs environments by their path, then by a file in common, and then by a server in common.
fn pair(old: Vec<Environment>, new: Vec<Environment>) -> Vec<EnvironmentPair> {
    let mut old: Unpaired = old.into_iter().enumerate().collect();
    let mut new: Unpaired = new.into_iter().enumerate().collect();
    let mut kept =
        take_pairs(&mut old, &mut new, |environment| vec![environment.path.to_string_lossy().into_owned()]);
    kept.extend(take_pairs(&mut old, &mut new, Environment::file_names));
    kept.extend(take_pairs(&mut old, &mut new, Environment::servers));

    // Adding or removing an override changes the servers of its base, rather than starting or stopping servers.
    let mut others = Vec::new();
    for new in new.into_values() {
        others.push(match new.base_among(kept.iter().map(|(old, _)| old)) {
            Some(old) => EnvironmentPair::Kept { old, new },
            None => EnvironmentPair::New(new),
        });
    }
    for old in old.into_values() {
        others.push(match old.base_among(kept.iter().map(|(_, new)| new)) {
            Some(new) => EnvironmentPair::Kept { old, new },
            None => EnvironmentPair::Deleted(old),
        });
    }
    kept.into_iter().map(|(old, new)| EnvironmentPair::Kept { old, new }).chain(others).collect()
}

/// Removes and returns each old and new environment that have a key in common, unless a third one has that key too.
fn take_pairs(
    old: &mut Unpaired,
    new: &mut Unpaired,
    keys: fn(&Environment) -> Vec<String>,
) -> Vec<(Environment, Environment)> {
    let new_owners = owners_by_key(new, keys);
    let mut pairs = Vec::new();
    for (key, old_owners) in owners_by_key(old, keys) {
        if let [old_index] = old_owners.as_slice()
            && let Some([new_index]) = new_owners.get(&key).map(Vec::as_slice)
            // An earlier key may have taken either one. Check `new` first, so that `old` is not removed in vain.
            && new.contains_key(new_index)
            && let Some(old) = old.remove(old_index)
            && let Some(new) = new.remove(new_index)
        {
            pairs.push((old, new));
        }
    }
    pairs
}

/// The positions of the environments, by `(is_spec, key)`. So a spec is never paired with other files.
fn owners_by_key(
    environments: &Unpaired,
    keys: fn(&Environment) -> Vec<String>,
) -> BTreeMap<(bool, String), Vec<usize>> {
    let mut owners: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, environment) in environments {
        for key in BTreeSet::from_iter(keys(environment)) {
            owners.entry((environment.is_spec(), key)).or_default().push(*index);
        }
    }
    owners
}
