//! Pairs the environments of a git revision with those of the working tree.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cachewright_compile::Compiled;
use cachewright_diagnostic::Sources;
use cachewright_files::{AccessPolicy, ConfinedReader, Excludes};
use cachewright_model::KeyEdit;
use cachewright_model::spec::{Date, FileReader};

use super::outputs::{EditedOutput, edited_outputs};
use super::unread_edits::{self, Coverage};
use super::{compile_specs, reads};
use crate::discover::{Discovery, Group, discover};
use crate::format::file_name;
use crate::input::InputError;
use crate::{InputFormat, Stack, normalize};

/// Servers whose files belong together, in one revision.
pub struct Environment {
    /// Its main file, from the top of the repository.
    pub path: PathBuf,
    pub content: Content,
    /// `None` for a spec.
    pub(super) format: Option<InputFormat>,
    /// The files that its tool takes variables from. They may hold secrets, so they are not among its sources.
    variable_files: Vec<(PathBuf, Option<Vec<u8>>)>,
}

pub enum Content {
    Spec(Box<Compiled>),
    Files(Box<Stack>),
}

/// Both sides of a pair have the same kind of [`Content`].
pub enum EnvironmentPair {
    New(Environment),
    Deleted(Environment),
    Kept { old: Environment, new: Environment },
}

pub struct Revisions {
    pub environments: Vec<EnvironmentPair>,
    /// The files with edits that are about a server, but that no reader has understood.
    pub unread: BTreeMap<PathBuf, Vec<KeyEdit>>,
    pub outputs: Vec<EditedOutput>,
}

impl Revisions {
    /// Reads the repository of the current directory. `only` keeps the environments that read this file, or one below it.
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
        let [mut old, mut new] =
            readers.each_ref().map(|reader| discover(reader, &[".".into()], &Excludes::default()));
        let mut changed = old_reader.changed_files().map_err(InputError::Revision)?;
        changed.sort();
        let output_dirs = old.output_dirs.iter().chain(&new.output_dirs).map(|dir| normalize(dir));
        let outputs = edited_outputs(output_dirs.collect(), &changed, reader);
        changed.retain(|file| {
            !old.output_dirs.iter().chain(&new.output_dirs).any(|dir| file.starts_with(normalize(dir)))
        });
        let [old_outputs, new_outputs] =
            [&mut old, &mut new].map(|found| std::mem::take(&mut found.output_dirs));
        let [old_unread, new_unread] = [&mut old, &mut new].map(|found| std::mem::take(&mut found.unread));

        // A spec that an edit has broken is not deleted.
        let old = environments(old, &[], old_reader, today);
        let specs = old.iter().filter(|old| old.is_spec()).map(|old| old.path.clone());
        let known: Vec<_> =
            specs.filter(|path| !reader.read_bytes(path).is_err_and(|error| error.is_not_found())).collect();
        new.found_specs.retain(|path| !known.contains(path));
        new.found_specs.extend(known.iter().cloned());
        let new = environments(new, &known, reader, today);

        let coverage = [
            Coverage::new(old_reader, &old, &old_unread, &old_outputs),
            Coverage::new(reader, &new, &new_unread, &new_outputs),
        ];
        let unread = unread_edits::find(&changed, &coverage);
        let mut environments = pair(old, new);
        // A configuration file counts by itself while nothing mounts it. That starts or stops no server.
        environments.retain(|pair| match pair {
            EnvironmentPair::New(one) | EnvironmentPair::Deleted(one) => {
                one.format != Some(InputFormat::Conf) || changed.iter().any(|file| one.has_file(file))
            }
            EnvironmentPair::Kept { .. } => true,
        });
        let mut revisions = Revisions { environments, unread, outputs };
        if let Some(path) = only {
            revisions.select(path, reader)?;
        }
        Ok(revisions)
    }

    fn select(&mut self, path: &Path, reader: &ConfinedReader) -> Result<(), InputError> {
        let real_path = std::path::absolute(path).map_err(Into::into).and_then(|path| reader.resolve(&path));
        let real_path = real_path.map_err(|error| InputError::Read { path: path.to_owned(), error })?;
        let is_selected = |environment: &Environment| {
            reads(environment.sources(), &real_path, reader)
                || environment.variable_files.iter().any(|(path, _)| reader.canonical_path(path) == real_path)
        };
        self.environments.retain(|pair| match pair {
            EnvironmentPair::New(one) | EnvironmentPair::Deleted(one) => is_selected(one),
            EnvironmentPair::Kept { old, new } => is_selected(old) || is_selected(new),
        });
        self.unread.retain(|file, _| reader.canonical_path(file).starts_with(&real_path));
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

    pub(super) fn sources(&self) -> &Sources {
        match &self.content {
            Content::Spec(compiled) => &compiled.sources,
            Content::Files(stack) => &stack.sources,
        }
    }

    /// Whether both were read from the same text.
    pub fn has_same_files(&self, other: &Environment) -> bool {
        let [own, others] =
            [self, other].map(|one| one.sources().iter().map(|source| (&source.name, &source.text)));
        own.eq(others) && self.variable_files == other.variable_files
    }

    /// What a report calls it: its main file, or the directory of manifests that have servers in several files.
    pub fn name(&self) -> PathBuf {
        let Content::Files(stack) = &self.content else { return self.path.clone() };
        let files: BTreeSet<_> =
            stack.servers.iter().map(|server| stack.sources.locate(server.declaration.span).file).collect();
        match self.path.parent() {
            Some(dir)
                if self.format == Some(InputFormat::Kubernetes)
                    && files.len() > 1
                    && dir != Path::new("") =>
            {
                dir.to_owned()
            }
            _ => self.path.clone(),
        }
    }

    /// Whether it is a kustomization of resources in other directories. Their edits change it too.
    pub fn is_overlay(&self) -> bool {
        let is_kustomization = |name: &str| file_name(name.as_ref()).starts_with("kustomization.");
        self.sources().iter().any(|source| is_kustomization(&source.name) && source.text.contains("../"))
    }

    /// Whether a path from the top of the repository is one of its files.
    pub fn has_file(&self, path: &Path) -> bool {
        self.sources().iter().any(|source| path == &source.name)
    }

    /// A copy of the environment that this one adds an override to, under the path of this one.
    fn base_among<'e>(&self, others: impl Iterator<Item = &'e Environment>) -> Option<Environment> {
        let is_layered = matches!(self.format, Some(InputFormat::Compose | InputFormat::HelmValues));
        let mut bases =
            others.filter(|other| is_layered && other.format == self.format && self.has_file(&other.path));
        let Content::Files(stack) = &bases.next()?.content else { return None };
        let content = Content::Files(stack.clone());
        Some(Environment {
            path: self.path.clone(),
            content,
            format: self.format,
            variable_files: Vec::new(),
        })
    }

    /// What stays the same when its file is renamed or moved.
    fn servers(&self) -> Vec<String> {
        match &self.content {
            Content::Spec(compiled) => {
                let Some(model) = &compiled.model else { return Vec::new() };
                model.hosts.iter().map(|host| format!("{} {}", model.name, host.address.value)).collect()
            }
            Content::Files(stack) => {
                let servers = stack.servers.iter().filter_map(|server| server.path().file_name());
                let caches = stack.caches.iter().map(|cache| cache.name.value.clone());
                // Compose names its volumes after the directory, so elsewhere these are other servers.
                let project = match self.path.parent() {
                    Some(dir) if self.format == Some(InputFormat::Compose) => {
                        dir.file_name().unwrap_or_default()
                    }
                    _ => "".as_ref(),
                };
                servers
                    .map(|name| format!("{}/{}", project.display(), name.display()))
                    .chain(caches)
                    .collect()
            }
        }
    }
}

fn environments(
    found: Discovery,
    known: &[PathBuf],
    reader: &ConfinedReader,
    today: Date,
) -> Vec<Environment> {
    let (specs, mut all) = (compile_specs(found.found_specs, known, reader, today), Vec::new());
    for (path, compiled) in specs.specs.into_iter().zip(specs.compiled) {
        all.push(Environment {
            path,
            content: Content::Spec(Box::new(compiled)),
            format: None,
            variable_files: Vec::new(),
        });
    }
    for (group, stack) in found.stacks {
        all.push(Environment {
            path: group.main_file(&stack).to_owned(),
            content: Content::Files(Box::new(stack)),
            format: Some(group.format()),
            variable_files: variable_files(&group, reader),
        });
    }
    all
}

fn variable_files(group: &Group, reader: &ConfinedReader) -> Vec<(PathBuf, Option<Vec<u8>>)> {
    let (Some(dir), Some(listing)) = (group.name().parent(), &reader.listing) else { return Vec::new() };
    let files = listing.iter().filter(|path| match group.format() {
        InputFormat::Compose => path.ends_with(".env") && path.parent() == Some(dir),
        InputFormat::Managed => path.starts_with(dir) && file_name(path).contains(".tfvars"),
        _ => false,
    });
    files.map(|path| (path.clone(), reader.read_bytes(path).ok())).collect()
}

/// Pairs by path. Of the rest, it pairs two that have a file in common, and then two that have a server in common, if no
/// third one has it too.
fn pair(old: Vec<Environment>, new: Vec<Environment>) -> Vec<EnvironmentPair> {
    let identities: [fn(&Environment) -> Vec<String>; 3] = [
        |one| vec![one.path.to_string_lossy().into_owned()],
        |one| match &one.content {
            // Different environments share their layers.
            Content::Spec(_) => Vec::new(),
            Content::Files(stack) => stack.sources.iter().map(|source| source.name.clone()).collect(),
        },
        Environment::servers,
    ];
    let [mut old, mut new] = [old, new].map(|side| side.into_iter().enumerate().collect::<BTreeMap<_, _>>());
    let mut pairs = Vec::new();
    for identities_of in identities {
        let mut owners: BTreeMap<_, [Vec<usize>; 2]> = BTreeMap::new();
        for (side, unpaired) in [&old, &new].into_iter().enumerate() {
            for (index, one) in unpaired {
                for identity in BTreeSet::from_iter(identities_of(one)) {
                    owners.entry((one.is_spec(), identity)).or_default()[side].push(*index);
                }
            }
        }
        for [before, after] in owners.into_values() {
            if let ([before], [after]) = (&before[..], &after[..])
                && new.contains_key(after)
                && let Some(old) = old.remove(before)
                && let Some(new) = new.remove(after)
            {
                pairs.push(EnvironmentPair::Kept { old, new });
            }
        }
    }
    // An override that comes or goes changes the servers of the files below it.
    let kept = || {
        pairs.iter().filter_map(|pair| match pair {
            EnvironmentPair::Kept { old, new } => Some((old, new)),
            _ => None,
        })
    };
    let mut others = Vec::new();
    for new in new.into_values() {
        others.push(match new.base_among(kept().map(|(old, _)| old)) {
            Some(old) => EnvironmentPair::Kept { old, new },
            None => EnvironmentPair::New(new),
        });
    }
    for old in old.into_values() {
        others.push(match old.base_among(kept().map(|(_, new)| new)) {
            Some(new) => EnvironmentPair::Kept { old, new },
            None => EnvironmentPair::Deleted(old),
        });
    }
    pairs.extend(others);
    pairs
}
