//! Decides which files belong together, and which are only a part of another input.
//!
//! - A [`FileSet`] is the files that are read together. For Compose, that is a *project*: a base file and its
//!   overrides.
//! - A [`Stack`] is the result of reading one file set: its servers and findings. The two travel as a pair.
//! - A *named* file was given on the command line, rather than found in a directory.
//!
//! [`read_file_sets`] is the entry point.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cachewright_diagnostic::{Tag, builtin, characters};
use cachewright_files::{ConfinedReader, FileText};
use cachewright_model::spec::FileReader;

use super::classify::has_server_settings;
use super::{InputText, names_development, parent};
use crate::config_kind::has_server_name;
use crate::confined::ServerConfigReader;
use crate::glance::{extension, file_name, mentions_server};
use crate::loader::Templates;
use crate::readers::unit_label;
use crate::{
    ExistingServer, InputFormat, Loader, RepositoryFiles, Stack, compose_projects, is_compose_override,
    is_default_compose_file,
};

/// A directory with one of these names holds one node of a set of servers. One such as `staging` holds a whole set.
const NODE_WORDS: [&str; 6] = ["node", "master", "primary", "slave", "replica", "sentinel"];

/// Files of one format that are read together. Never empty.
#[derive(Clone)]
pub struct FileSet {
    inputs: Vec<InputText>,
    /// For systemd units: configuration files that may be the ones that a unit names by a path on its host.
    nearby_configs: Vec<InputText>,
}

impl InputText {
    /// The same file in another revision.
    fn in_revision(&self, reader: &ConfinedReader) -> Option<InputText> {
        let file = FileText::decode(&reader.read_bytes(&self.path).ok()?);
        Some(InputText::new(&self.path, &file, self.format, reader))
    }
}

impl FileSet {
    fn new<'a>(inputs: impl IntoIterator<Item = &'a InputText>) -> Self {
        FileSet { inputs: inputs.into_iter().cloned().collect(), nearby_configs: Vec::new() }
    }

    /// The path of the first file.
    pub fn name(&self) -> &Path {
        &self.inputs[0].path
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &Path> {
        self.inputs.iter().map(|input| input.path.as_path())
    }

    /// The directory of the application. That of a node on a host is a part of the directory of its set.
    pub(crate) fn dir(&self) -> &Path {
        let is_on_host = matches!(self.format(), InputFormat::Conf | InputFormat::Systemd);
        match set_dir(&self.inputs[0]) {
            Some(dir) if is_on_host => dir,
            _ => parent(self.name()),
        }
    }

    /// The file that identifies the file set: the one that declares its first server. Several Compose projects can share
    /// that file, so a Compose project is identified by its last override instead.
    pub(crate) fn main_file(&self, stack: &Stack) -> &Path {
        if self.format() == InputFormat::Compose {
            return &self.inputs[self.inputs.len() - 1].path;
        }
        let servers = stack.servers.iter().map(|server| server.declaration.span);
        let first = servers.chain(stack.caches.iter().map(|cache| cache.name.span)).next();
        let file = first.map(|span| Path::new(stack.sources.locate(span).file));
        self.inputs.iter().find(|input| Some(&*input.path) == file).map_or(self.name(), |input| &input.path)
    }

    pub fn format(&self) -> InputFormat {
        self.inputs[0].format
    }

    /// Whether the first file was given on the command line, rather than found in a directory.
    pub fn is_named(&self) -> bool {
        self.inputs[0].is_named
    }

    /// Adds the files to `loader`, and returns the servers that they define.
    pub(crate) fn read_into(&self, loader: &mut Loader<'_>) -> Vec<ExistingServer> {
        let files: Vec<_> = self.inputs.iter().map(|input| loader.add(&input.path, &input.text)).collect();
        for config in &self.nearby_configs {
            loader.add(&config.path, &config.text);
        }
        loader.read_file_set(self.format(), &files)
    }

    /// `None` if there is nothing to report. Mistakes in files that have nothing to do with caches are not reported.
    fn read(self, reader: &ConfinedReader) -> Option<(FileSet, Stack)> {
        let files = ServerConfigReader::new(reader);
        let mut loader = Loader::new(&files);
        let servers = self.read_into(&mut loader);
        let mut stack = loader.finish(servers);
        // Such a file names no version, and one that was merely found may be meant for an old release.
        if matches!(self.format(), InputFormat::Conf | InputFormat::Systemd) && !self.is_named() {
            for server in &mut stack.servers {
                server.may_be_outdated = true;
            }
        }

        // The files of a managed service may declare no cache, and still be complete: a parameter group, for example.
        let is_empty =
            stack.servers.is_empty() && stack.caches.is_empty() && self.format() != InputFormat::Managed;
        if is_empty && !self.is_named() {
            self.keep_what_may_hide_a_server(&mut stack);
        }
        if is_empty && stack.diagnostics.is_empty() {
            return None;
        }
        Some((self, stack))
    }

    /// Reads those of its files that `reader` has. `None` unless they are a base with overrides, and `reader` has the
    /// base and a server in it.
    pub(crate) fn read_base_and_overrides(&self, reader: &ConfinedReader) -> Option<(FileSet, Stack)> {
        let (base, overrides @ [_, ..]) = self.inputs.split_first()? else { return None };
        if !matches!(base.format, InputFormat::Compose | InputFormat::HelmValues) {
            return None;
        }
        let read = |input: &InputText| input.in_revision(reader);

        let inputs: Vec<_> = std::iter::once(read(base)?).chain(overrides.iter().filter_map(read)).collect();
        FileSet::new(&inputs).read(reader).filter(|(_, stack)| !stack.servers.is_empty())
    }

    /// Reads its files from a revision in which the search found no server in them, and returns whether they may run one of
    /// `servers` all the same: in an image that we do not recognize, or from a chart that we cannot render.
    pub(crate) fn may_hide(&self, servers: &[ExistingServer], reader: &ConfinedReader) -> bool {
        let inputs: Vec<_> = self.inputs.iter().filter_map(|input| input.in_revision(reader)).collect();
        let files = ServerConfigReader::new(reader);
        let mut loader = Loader::new(&files);
        if inputs.is_empty() {
            return false;
        }
        let found = FileSet::new(&inputs).read_into(&mut loader);
        (self.format() == InputFormat::HelmValues && !found.is_empty())
            || loader.templates == Templates::Failed
            || servers.iter().any(|server| loader.other_containers.contains(server.path()))
    }

    /// Filters the findings of files in which no server was found. A mistake may be what hides it.
    fn keep_what_may_hide_a_server(&self, stack: &mut Stack) {
        let may_have_server = self.inputs.iter().any(|input| {
            let text = characters::as_seen(&input.text);
            input.format == InputFormat::Conf
                || mentions_server(&*text)
                || has_server_settings(&text)
                || has_server_name(&input.path)
        });
        stack.diagnostics.retain_mut(|diagnostic| {
            let file = diagnostic.span().map(|span| stack.sources.get(span.source));
            if file.is_some_and(|file| has_server_image(&characters::as_seen(&file.text))) {
                return true;
            }
            // The file may only name a server that it is a client of. So it is listed, but does not fail the run.
            if diagnostic.rule.has_tag(Tag::Unparsed) || diagnostic.rule.has_tag(Tag::Invisible) {
                diagnostic.rule = builtin::PARTLY_CHECKED;
                diagnostic.level = builtin::PARTLY_CHECKED.level;
            }
            may_have_server && diagnostic.rule.has_tag(Tag::Unchecked)
        });
    }

    pub(super) fn real_paths(&self) -> impl Iterator<Item = PathBuf> {
        self.inputs.iter().map(|input| input.real_path.clone())
    }

    /// The canonical paths of the files that `stack` was read from, apart from the file set's own inputs.
    pub(super) fn referenced_files(&self, stack: &Stack, reader: &ConfinedReader) -> BTreeSet<PathBuf> {
        let is_in = |files: &[InputText], name: &str| files.iter().any(|file| file.path.as_os_str() == name);
        // All `nearby_configs` are loaded, used or not. One counts only if a server's text was assembled from it.
        let used = stack.sources.iter().filter(|source| {
            !is_in(&self.inputs, &source.name)
                && (source.is_mapped() || !is_in(&self.nearby_configs, &source.name))
        });
        let names: BTreeSet<&Path> = used.map(|source| Path::new(&source.name)).collect();
        names.into_iter().map(|name| reader.canonical_path(name)).collect()
    }
}

/// Whether a line has a server as its `image`, or as the base image of a Dockerfile.
fn has_server_image(text: &str) -> bool {
    text.lines().any(|line| (line.contains("image") || line.starts_with("FROM ")) && mentions_server(line))
}

fn read_all(file_sets: Vec<FileSet>, reader: &ConfinedReader) -> Vec<(FileSet, Stack)> {
    file_sets.into_iter().filter_map(|file_set| file_set.read(reader)).collect()
}

/// Groups the inputs that have this format, reads each file set, and drops the file sets that are only a part of another.
pub(super) fn read_file_sets(
    format: InputFormat,
    all: &[InputText],
    reader: &ConfinedReader,
) -> Vec<(FileSet, Stack)> {
    let inputs = all.iter().filter(|input| input.format == format);
    let file_sets = match format {
        InputFormat::Compose => compose_file_sets(inputs),
        InputFormat::Kubernetes | InputFormat::Managed => group_by(inputs, |input| parent(&input.path)),
        InputFormat::Systemd => {
            units(inputs).into_iter().map(|file_set| with_configs(file_set, all)).collect()
        }
        _ => inputs.map(|input| FileSet::new([input])).collect(),
    };
    let stacks = without_included(read_all(file_sets, reader), reader);
    if format != InputFormat::Conf || stacks.len() == 1 {
        return stacks;
    }
    // Each configuration file was read alone, to learn which are servers and which are only included. Now read the
    // servers again in sets, such as a primary with its replicas.
    read_all(group_by(stacks.iter().flat_map(|(file_set, _)| &file_set.inputs), set_dir), reader)
}

/// Keeps one of the Compose projects of each directory, and returns the files that only the others have.
///
/// Compose runs one project at a time. Projects on the command line run together unless they declare the same service.
pub(crate) fn remove_alternatives(stacks: &mut Vec<(FileSet, Stack)>) -> Vec<PathBuf> {
    let mut kept: Vec<usize> = Vec::new();
    let mut removed = BTreeSet::new();
    for index in projects_by_priority(stacks) {
        if kept.iter().any(|other| is_alternative_to(&stacks[index], &stacks[*other])) {
            removed.insert(index);
        } else {
            kept.push(index);
        }
    }
    // Also remove the configuration files that a kept project leaves unused.
    for (index, candidate) in stacks.iter().enumerate() {
        if kept.iter().any(|project| is_unused_config(candidate, &stacks[*project])) {
            removed.insert(index);
        }
    }

    // A removed project can share its base file with a kept one.
    let files =
        |index: &usize| stacks[*index].0.inputs.iter().map(|input| input.path.clone()).collect::<Vec<_>>();
    let used: BTreeSet<PathBuf> = kept.iter().flat_map(files).collect();
    let unused: BTreeSet<PathBuf> =
        removed.iter().flat_map(files).filter(|path| !used.contains(path)).collect();
    for index in removed.into_iter().rev() {
        stacks.remove(index);
    }
    unused.into_iter().collect()
}

/// The indexes of the Compose projects that have servers. The project with the most files on the command line comes
/// first, and then the one that Compose runs by default.
fn projects_by_priority(stacks: &[(FileSet, Stack)]) -> Vec<usize> {
    let mut projects = Vec::new();
    for (index, (file_set, stack)) in stacks.iter().enumerate() {
        if file_set.format() == InputFormat::Compose && !stack.servers.is_empty() {
            projects.push(index);
        }
    }
    projects.sort_by_key(|index| {
        let inputs = &stacks[*index].0.inputs;
        let named = inputs.iter().filter(|input| input.is_named).count();
        let is_default =
            inputs.iter().all(|input| is_default_compose_file(&input.path) || is_override_file(&input.path));
        (Reverse(named), !is_default, inputs.len())
    });
    projects
}

/// Whether the first Compose project would run instead of the second one, rather than together with it.
fn is_alternative_to(
    (file_set, stack): &(FileSet, Stack),
    (other_file_set, other_stack): &(FileSet, Stack),
) -> bool {
    if parent(other_file_set.name()) != parent(file_set.name()) {
        return false;
    }
    !file_set.is_named()
        || stack
            .servers
            .iter()
            .any(|server| other_stack.servers.iter().any(|other| other.path() == server.path()))
}

/// Whether the first file set is a configuration file beside a Compose project that runs the same kind of server. No service
/// mounts the file, so it is a leftover, or is for another setup.
fn is_unused_config(
    (config, config_stack): &(FileSet, Stack),
    (project, project_stack): &(FileSet, Stack),
) -> bool {
    config.format() == InputFormat::Conf
        && !config.is_named()
        && parent(project.name()) == parent(config.name())
        && config_stack
            .servers
            .iter()
            .all(|server| project_stack.servers.iter().any(|other| other.kind == server.kind))
}

fn is_override_file(path: &Path) -> bool {
    file_name(path).contains("compose.override.")
}

fn group_by<'a, K: Ord>(
    inputs: impl Iterator<Item = &'a InputText>,
    key: impl Fn(&'a InputText) -> K,
) -> Vec<FileSet> {
    let mut file_sets: BTreeMap<K, Vec<&InputText>> = BTreeMap::new();
    for input in inputs {
        file_sets.entry(key(input)).or_default().push(input);
    }
    file_sets.into_values().map(FileSet::new).collect()
}

/// Makes a file set of each Compose project.
fn compose_file_sets<'a>(inputs: impl Iterator<Item = &'a InputText> + Clone) -> Vec<FileSet> {
    let default_files = inputs.clone().filter(|input| is_default_compose_file(&input.path));
    let default_by_dir: BTreeMap<&Path, &InputText> =
        default_files.map(|input| (parent(&input.path), input)).collect();
    let dirs = group_by(inputs, |input| parent(&input.path));
    dirs.iter().flat_map(projects).map(|project| with_base_above(project, &default_by_dir)).collect()
}

/// Splits the Compose files of one directory into projects.
fn projects(dir: &FileSet) -> Vec<FileSet> {
    let files: Vec<(&Path, &str)> = dir.inputs.iter().map(|input| (&*input.path, &*input.text)).collect();
    let projects = compose_projects(&files);
    projects.iter().map(|indexes| FileSet::new(indexes.iter().map(|index| &dir.inputs[*index]))).collect()
}

/// Puts an override such as `ci/compose.yaml` on top of the nearest default file in a directory above it.
fn with_base_above(mut project: FileSet, defaults: &BTreeMap<&Path, &InputText>) -> FileSet {
    // The first two ancestors are the file itself and its own directory.
    let base = project.name().ancestors().skip(2).find_map(|dir| defaults.get(dir).copied());
    // Only if that file completes the last one, and no file of the project already does.
    if let Some(base) = base
        && let Some(top) = project.inputs.last()
        && is_compose_override(&top.text, &base.text)
        && !project.inputs.iter().any(|input| is_compose_override(&top.text, &input.text))
    {
        project.inputs.insert(0, base.clone());
    }
    project
}

/// Makes a file set of each systemd unit. The units that `render` wrote for one spec run together, so they share a file set.
fn units<'a>(inputs: impl Iterator<Item = &'a InputText>) -> Vec<FileSet> {
    let (rendered, others): (Vec<_>, Vec<_>) = inputs.partition(|unit| unit_label(&unit.text).is_some());
    let mut file_sets: Vec<FileSet> = others.into_iter().map(|unit| FileSet::new([unit])).collect();
    // A label begins with the name of the spec.
    for file_set in group_by(rendered.into_iter(), |unit| unit_label(&unit.text)?.split(' ').next()) {
        let labels: BTreeSet<_> = file_set.inputs.iter().map(|unit| unit_label(&unit.text)).collect();
        if labels.len() == file_set.inputs.len() {
            file_sets.push(file_set);
        } else {
            // A node is there twice, so these are from several runs of `render`.
            file_sets.extend(file_set.inputs.iter().map(|unit| FileSet::new([unit])));
        }
    }
    file_sets
}

/// Gives units the configuration files from the command line. In a directory tree, the reader finds nearby ones itself.
fn with_configs(units: FileSet, all: &[InputText]) -> FileSet {
    let configs = all.iter().filter(|input| input.format == InputFormat::Conf && input.is_named);
    FileSet { nearby_configs: configs.cloned().collect(), ..units }
}

/// The directory of the set of servers that a configuration file may belong to. `None` for the files on the command line,
/// which all form one set.
fn set_dir(input: &InputText) -> Option<&Path> {
    if input.is_named {
        return None;
    }
    // The set is the directory above a node's, as for `SET/7001/redis.conf` and `SET/7001/conf/redis.conf`. Without a
    // node's directory, it is the file's own.
    let node_dir = input.path.ancestors().skip(1).take(2).find(|dir| is_node_dir(dir));
    Some(parent(node_dir.unwrap_or(&input.path)))
}

/// Whether a directory is named after one node, as `7001`, `redis-master` and `replica-a` are.
fn is_node_dir(dir: &Path) -> bool {
    let name = file_name(dir);
    if name.ends_with(|c: char| c.is_ascii_digit()) {
        return true;
    }
    let role = name.trim_start_matches("redis").trim_start_matches("valkey").trim_start_matches(['-', '_']);
    let first_word = role.split(['-', '_']).next().unwrap_or_default();
    // Only a suffix as short as `-a` may follow the word.
    NODE_WORDS.contains(&first_word) && role.len() <= first_word.len() + 2
}

/// Drops each file set whose files another one has used. Of file sets that include each other, the first is kept.
fn without_included(mut stacks: Vec<(FileSet, Stack)>, reader: &ConfinedReader) -> Vec<(FileSet, Stack)> {
    let mut referenced: Vec<_> =
        stacks.iter().map(|(file_set, stack)| file_set.referenced_files(stack, reader)).collect();
    // Backwards, so that a dropped file set no longer counts as a user of the file sets before it.
    for index in (0..stacks.len()).rev() {
        let (file_set, _) = &stacks[index];
        let is_included = file_set.real_paths().all(|path| {
            let mut users = stacks.iter().zip(&referenced).filter(|(_, files)| files.contains(&path));
            users.any(|((user, _), _)| !also_runs_alone(&path, user))
        });
        if is_included && !is_installed_unchanged(file_set, &stacks, reader) {
            stacks.remove(index);
            referenced.remove(index);
        }
    }
    stacks
}

/// Whether the file at `path` is deployed by itself, although `user` builds on it.
fn also_runs_alone(path: &Path, user: &FileSet) -> bool {
    // Compose runs its default file by itself, even if the files beside it build on it.
    let is_default_project =
        is_default_compose_file(path) && user.real_paths().any(|other| other.parent() == path.parent());
    // A chart's own values, or a redis.conf, are what is installed if the files on top are only for development.
    let is_base = match user.format() {
        InputFormat::HelmValues => true,
        InputFormat::Conf => mentions_server(file_name(path)),
        _ => false,
    };
    is_default_project || (is_base && user.real_paths().all(|top| is_development_variant(&top, path)))
}

/// Whether the part in which two paths differ says that only `top` is for development, as with `ci/full-values.yaml` or
/// `values-dev.yaml` on top of `values.yaml`.
fn is_development_variant(top: &Path, base: &Path) -> bool {
    let common = base.ancestors().find(|dir| top.starts_with(dir)).unwrap_or(base);
    let is_development = |path: &Path| names_development(path.trim_prefix(common));
    is_development(top) && !is_development(base)
}

/// Whether `file_set` is a chart's `values.yaml`, and a file beside it, such as `values-staging.yaml`, installs the chart without
/// changing its servers.
fn is_installed_unchanged(file_set: &FileSet, all: &[(FileSet, Stack)], reader: &ConfinedReader) -> bool {
    if file_set.format() != InputFormat::HelmValues || !file_set.name().ends_with("values.yaml") {
        return false;
    }
    let dir = parent(file_set.name());
    let names = ServerConfigReader::new(reader).list_dir(dir).unwrap_or_default();
    names.iter().map(|name| dir.join(name)).any(|path| {
        let name = file_name(&path);
        name.starts_with("values")
            && matches!(extension(&path), "yaml" | "yml")
            && !names_development(name.as_ref())
            && all.iter().all(|(other, _)| other.name() != path)
    })
}
