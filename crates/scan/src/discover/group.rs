//! Decides which files belong together, and which are only a part of another input.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cachewright_diagnostic::{Span, Tag};
use cachewright_files::ConfinedReader;
use cachewright_model::spec::FileReader;

use super::{InputText, names_development, parent};
use crate::confined::ServerConfigReader;
use crate::format::{extension, file_name, mentions_server};
use crate::readers::unit_label;
use crate::{
    ExistingServer, InputFormat, Loader, RepositoryFiles, Stack, compose_projects, is_compose_override,
    is_default_compose_file,
};

/// With digits, these mark a directory as one node of a set, unlike `staging` and `production`.
const NODE_WORDS: [&str; 6] = ["node", "master", "primary", "slave", "replica", "sentinel"];

/// Files of one format that are read together. Never empty.
pub struct Group {
    inputs: Vec<InputText>,
    /// Configuration files that a unit may mean by a path on its host.
    nearby_configs: Vec<InputText>,
}

impl Group {
    fn new<'a>(inputs: impl IntoIterator<Item = &'a InputText>) -> Self {
        Group { inputs: inputs.into_iter().cloned().collect(), nearby_configs: Vec::new() }
    }

    pub fn name(&self) -> &Path {
        &self.inputs[0].path
    }

    /// The file that declares its first server. Compose projects can share that, so they go by their last file.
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

    /// Whether it is on the command line.
    pub fn is_named(&self) -> bool {
        self.inputs[0].is_named
    }

    pub(crate) fn read_into(&self, loader: &mut Loader<'_>) -> Vec<ExistingServer> {
        let files: Vec<_> = self.inputs.iter().map(|input| loader.add(&input.path, &input.text)).collect();
        for config in &self.nearby_configs {
            loader.add(&config.path, &config.text);
        }
        loader.read_group(self.format(), &files)
    }

    /// `None` if there is nothing to report. Mistakes in files that have nothing to do with caches are not ours.
    fn read(self, reader: &ConfinedReader) -> Option<(Group, Stack)> {
        let files = ServerConfigReader::new(reader);
        let mut loader = Loader::new(&files);
        let servers = self.read_into(&mut loader);
        let mut stack = loader.finish(servers);
        if matches!(self.format(), InputFormat::Conf | InputFormat::Systemd) && !self.is_named() {
            for server in &mut stack.servers {
                server.may_be_outdated = true;
            }
        }
        // The files of a service may have no cache, and still be complete: a parameter group, for example.
        let is_empty =
            stack.servers.is_empty() && stack.caches.is_empty() && self.format() != InputFormat::Managed;
        // No server was found, but a mistake may be what hides it. Keep the findings in files that suggest one.
        if is_empty && !self.is_named() {
            let is_relevant = self.inputs.iter().any(|input| mentions_server(&*input.text));
            let names_image =
                |line: &str| (line.contains("image") || line.starts_with("FROM ")) && mentions_server(line);
            let has_server = |span: Span| stack.sources.get(span.source).text.lines().any(names_image);
            stack.diagnostics.retain_mut(|diagnostic| {
                is_relevant && diagnostic.rule.has_tag(Tag::Unchecked)
                    || diagnostic.span().is_some_and(has_server)
            });
        }
        if is_empty && stack.diagnostics.is_empty() {
            return None;
        }
        Some((self, stack))
    }

    pub(super) fn real_paths(&self) -> impl Iterator<Item = PathBuf> {
        self.inputs.iter().map(|input| input.real_path.clone())
    }

    /// The other files that went into its stack.
    pub(super) fn referenced_files(&self, stack: &Stack, reader: &ConfinedReader) -> BTreeSet<PathBuf> {
        let is_in = |files: &[InputText], name: &str| files.iter().any(|file| file.path.as_os_str() == name);
        let used = stack.sources.iter().filter(|source| {
            !is_in(&self.inputs, &source.name)
                && (source.is_mapped() || !is_in(&self.nearby_configs, &source.name))
        });
        let names: BTreeSet<&Path> = used.map(|source| Path::new(&source.name)).collect();
        names.into_iter().map(|name| reader.canonical_path(name)).collect()
    }
}

/// Reads the inputs that have this format.
pub(super) fn read_groups(
    format: InputFormat,
    all: &[InputText],
    reader: &ConfinedReader,
) -> Vec<(Group, Stack)> {
    let read = |groups: Vec<Group>| groups.into_iter().filter_map(|group| group.read(reader)).collect();
    let inputs = all.iter().filter(|input| input.format == format);
    let groups = match format {
        InputFormat::Compose => {
            let defaults = inputs.clone().filter(|input| is_default_compose_file(&input.path));
            let defaults = defaults.map(|input| (parent(&input.path), input)).collect();
            let dirs = group_by(inputs, |input| parent(&input.path));
            dirs.iter().flat_map(projects).map(|project| with_base_above(project, &defaults)).collect()
        }
        InputFormat::Kubernetes | InputFormat::Managed => group_by(inputs, |input| parent(&input.path)),
        InputFormat::Systemd => units(inputs).into_iter().map(|group| with_configs(group, all)).collect(),
        _ => inputs.map(|input| Group::new([input])).collect(),
    };
    let stacks = without_included(read(groups), reader);
    if format != InputFormat::Conf || stacks.len() == 1 {
        return stacks;
    }
    // Only now is it known which files are servers, and which are included.
    read(group_by(stacks.iter().flat_map(|(group, _)| &group.inputs), set_dir))
}

/// Keeps one of the Compose projects of each directory, and returns the files that only the others have.
///
/// Compose runs one of them at a time. Those on the command line run together unless they declare the same service.
pub(crate) fn remove_alternatives(stacks: &mut Vec<(Group, Stack)>) -> Vec<PathBuf> {
    let mut projects: Vec<usize> = (0..stacks.len())
        .filter(|index| {
            stacks[*index].0.format() == InputFormat::Compose && !stacks[*index].1.servers.is_empty()
        })
        .collect();
    // First the project with the most files on the command line, and then the one that Compose runs by default.
    projects.sort_by_key(|index| {
        let group = &stacks[*index].0;
        let named = group.inputs.iter().filter(|input| input.is_named).count();
        let is_default = group
            .inputs
            .iter()
            .all(|input| is_default_compose_file(&input.path) || is_override_file(&input.path));
        (Reverse(named), !is_default, group.inputs.len())
    });
    let (mut kept, mut removed) = (Vec::<usize>::new(), BTreeSet::new());
    for index in projects {
        let (group, stack) = &stacks[index];
        let replaces = |other: &usize| {
            let (other_group, other_stack) = &stacks[*other];
            let is_shared =
                |server: &ExistingServer| other_stack.servers.iter().any(|own| own.path() == server.path());
            parent(other_group.name()) == parent(group.name())
                && (!group.is_named() || stack.servers.iter().any(is_shared))
        };
        if kept.iter().any(replaces) {
            removed.insert(index);
        } else {
            kept.push(index);
        }
    }
    // A configuration file beside a project that none of its services mounts is a leftover, or is for another setup.
    for (index, (group, stack)) in stacks.iter().enumerate() {
        let is_replaced_by = |project: &usize| {
            let (project, containers) = &stacks[*project];
            parent(project.name()) == parent(group.name())
                && stack
                    .servers
                    .iter()
                    .all(|file| containers.servers.iter().any(|other| other.kind == file.kind))
        };
        if group.format() == InputFormat::Conf && !group.is_named() && kept.iter().any(is_replaced_by) {
            removed.insert(index);
        }
    }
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

fn is_override_file(path: &Path) -> bool {
    file_name(path).contains("compose.override.")
}

fn group_by<'a, K: Ord>(
    inputs: impl Iterator<Item = &'a InputText>,
    key: impl Fn(&'a InputText) -> K,
) -> Vec<Group> {
    let mut groups: BTreeMap<K, Vec<&InputText>> = BTreeMap::new();
    for input in inputs {
        groups.entry(key(input)).or_default().push(input);
    }
    groups.into_values().map(Group::new).collect()
}

fn projects(dir: &Group) -> Vec<Group> {
    let files: Vec<(&Path, &str)> = dir.inputs.iter().map(|input| (&*input.path, &*input.text)).collect();
    let project = |indexes: &Vec<usize>| Group::new(indexes.iter().map(|index| &dir.inputs[*index]));
    compose_projects(&files).iter().map(project).collect()
}

/// Puts an override such as `ci/compose.yaml` on top of the nearest default file in a directory above it.
fn with_base_above(mut project: Group, defaults: &BTreeMap<&Path, &InputText>) -> Group {
    let base = project.name().ancestors().skip(2).find_map(|dir| defaults.get(dir).copied());
    let completes = |base: &InputText| {
        project.inputs.last().is_some_and(|top| is_compose_override(&top.text, &base.text))
    };
    if let Some(base) = base.filter(|base| completes(base) && !project.inputs.iter().any(completes)) {
        project.inputs.insert(0, base.clone());
    }
    project
}

/// Each unit by itself, apart from those that `render` wrote for one spec: they are known to run together.
fn units<'a>(inputs: impl Iterator<Item = &'a InputText>) -> Vec<Group> {
    let (rendered, others): (Vec<_>, Vec<_>) = inputs.partition(|unit| unit_label(&unit.text).is_some());
    let mut groups: Vec<Group> = others.into_iter().map(|unit| Group::new([unit])).collect();
    // A label begins with the name of the spec.
    for group in group_by(rendered.into_iter(), |unit| unit_label(&unit.text)?.split(' ').next()) {
        let labels: BTreeSet<_> = group.inputs.iter().map(|unit| unit_label(&unit.text)).collect();
        if labels.len() == group.inputs.len() {
            groups.push(group);
        } else {
            // A node is there twice, so these are from several runs of `render`.
            groups.extend(group.inputs.iter().map(|unit| Group::new([unit])));
        }
    }
    groups
}

/// In a directory tree, the reader finds the files near a unit by itself.
fn with_configs(units: Group, all: &[InputText]) -> Group {
    let configs = all.iter().filter(|input| input.format == InputFormat::Conf && input.is_named);
    Group { nearby_configs: configs.cloned().collect(), ..units }
}

/// The directory of the set that a configuration file may belong to. Named files are all one set.
fn set_dir(input: &InputText) -> Option<&Path> {
    if input.is_named {
        return None;
    }
    let is_node_dir = |dir: &&Path| {
        let name = file_name(dir);
        let role =
            name.trim_start_matches("redis").trim_start_matches("valkey").trim_start_matches(['-', '_']);
        let role = role.split(['-', '_']).next().filter(|first| role.len() <= first.len() + 2);
        name.ends_with(|c: char| c.is_ascii_digit()) || role.is_some_and(|role| NODE_WORDS.contains(&role))
    };
    let node_dir = input.path.ancestors().skip(1).take(2).find(is_node_dir);
    Some(parent(node_dir.unwrap_or(&input.path)))
}

/// Drops each group whose files another one has used. Of groups that include each other, the first is kept.
fn without_included(mut stacks: Vec<(Group, Stack)>, reader: &ConfinedReader) -> Vec<(Group, Stack)> {
    let mut referenced: Vec<_> =
        stacks.iter().map(|(group, stack)| group.referenced_files(stack, reader)).collect();
    for index in (0..stacks.len()).rev() {
        // Compose runs its default file by itself, even if the files beside it build on it.
        let is_used = |path: PathBuf| {
            let is_beside = |group: &Group| group.real_paths().any(|other| other.parent() == path.parent());
            stacks.iter().zip(&referenced).any(|((group, _), files)| {
                // And a chart's own values are what is installed if the others are only for development.
                let is_for_development = group.format() == InputFormat::HelmValues
                    && names_development(file_name(group.name()).as_ref())
                    && !names_development(file_name(&path).as_ref());
                files.contains(&path)
                    && !(is_default_compose_file(&path) && is_beside(group))
                    && !is_for_development
            })
        };
        if stacks[index].0.real_paths().all(is_used)
            && !is_installed_unchanged(&stacks[index].0, &stacks, reader)
        {
            stacks.remove(index);
            referenced.remove(index);
        }
    }
    stacks
}

/// Whether a chart's own values have a file beside them, such as `values-staging.yaml`, that leaves its servers as they are.
fn is_installed_unchanged(group: &Group, all: &[(Group, Stack)], reader: &ConfinedReader) -> bool {
    if group.format() != InputFormat::HelmValues || !group.name().ends_with("values.yaml") {
        return false;
    }
    let dir = parent(group.name());
    let names = ServerConfigReader::new(reader).list_dir(dir).unwrap_or_default();
    names.iter().map(|name| dir.join(name)).any(|path| {
        let name = file_name(&path);
        name.starts_with("values")
            && matches!(extension(&path), "yaml" | "yml")
            && !names_development(name.as_ref())
            && all.iter().all(|(other, _)| other.name() != path)
    })
}
