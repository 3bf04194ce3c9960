//! Which files of a revision can be about a server, and which of their lines the readers have followed.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

use cachewright_diagnostic::{Sources, Span};
use cachewright_files::ConfinedReader;
use cachewright_model::runtime::Runtime;
use cachewright_servers::names::{ACLFILE, INCLUDE, LOADMODULE, TLS_CA_CERT_FILE};

use super::Entry;
use super::attachments::Names;
use super::outline::{self, Outline};
use super::states::{LineStates, State, is_overlooked};
use crate::discover::UnreadFile;
use crate::format::{extension, file_name};
use crate::repository::revisions::{Content, Environment};
use crate::unsupported::names_server;
use crate::{ExistingServer, InputFormat, Stack, normalize};

/// The formats in which infrastructure is described. Programs and their manifests only name their client library.
const EXTENSIONS: [&str; 24] = [
    "bicep",
    "cfg",
    "conf",
    "container",
    "cue",
    "epp",
    "erb",
    "gotmpl",
    "hcl",
    "j2",
    "jsonnet",
    "nix",
    "nomad",
    "pp",
    "service",
    "sh",
    "sls",
    "tf",
    "tfvars",
    "tmpl",
    "tofu",
    "tpl",
    "yaml",
    "yml",
];
/// Where Ruby is the language of Chef.
const CHEF_DIRS: [&str; 4] = ["attributes", "environments", "recipes", "roles"];
/// The servers in these only run for a test, if at all.
const IGNORED_DIRS: [&str; 7] =
    [".circleci", ".github", ".woodpecker", "molecule", "node_modules", "test", "tests"];
/// The directories of an Ansible role.
const ROLE_DIRS: [&str; 6] = ["defaults", "files", "handlers", "tasks", "templates", "vars"];
const COMPOSE_VARIABLES: &str = ".env";
const HELM_IGNORE: &str = ".helmignore";
/// The settings that name a file which decides what a server runs, or who gets in.
const FILE_SETTINGS: [&str; 4] = [ACLFILE, INCLUDE, LOADMODULE, TLS_CA_CERT_FILE];
const UNIT_HELPERS: [&str; 5] =
    ["EnvironmentFile", "ExecStartPost", "ExecStartPre", "ExecStop", "ExecStopPost"];

/// What the readers have made of the files of one revision.
pub(in crate::repository) struct Coverage<'r> {
    pub(super) reader: &'r ConfinedReader,
    /// The files that are compared as a whole.
    complete: BTreeSet<PathBuf>,
    /// Those that are in the syntax of a server, whether one reads them or not.
    config_files: BTreeSet<PathBuf>,
    /// The other files of environments, each with the places that a server was read from.
    read: BTreeMap<PathBuf, Places>,
    /// The files that a search has reported as unread.
    pub(super) unread: BTreeSet<PathBuf>,
    /// See [`Stack::used_paths`].
    used: BTreeSet<PathBuf>,
    /// The names of files that servers use by a path on their host. Any file with such a name may be the one.
    installed: BTreeSet<String>,
    names: Vec<Names>,
    /// For each Terraform module that was looked at, the variables of its servers if it has any.
    modules: RefCell<BTreeMap<PathBuf, Option<BTreeSet<String>>>>,
}

#[derive(Default)]
struct Places {
    offsets: BTreeSet<usize>,
    /// Whether the variables there could not all be resolved.
    has_unknowns: bool,
}

impl Places {
    fn has_one_in(&self, bytes: Range<usize>) -> bool {
        self.offsets.range(bytes.start..=bytes.end).next().is_some()
    }
}

impl<'r> Coverage<'r> {
    pub(in crate::repository) fn new(
        reader: &'r ConfinedReader,
        environments: &[Environment],
        unread: &[UnreadFile],
        output_dirs: &[PathBuf],
    ) -> Self {
        let unread = unread.iter().map(|file| file.path.clone()).collect();
        let names = output_dirs.iter().map(|dir| Names::of_output(dir)).collect();
        let (complete, config_files, read, used, installed, modules) = Default::default();
        let mut coverage =
            Coverage { reader, complete, config_files, read, unread, used, installed, names, modules };
        for environment in environments {
            let files = environment.sources().iter().filter(|source| !source.is_mapped());
            let files = files.map(|source| normalize(source.name.as_ref()));
            if let Content::Files(stack) = &environment.content {
                coverage.installed.extend(installed_files(stack, environment.format));
                coverage.names.push(Names::of_stack(stack));
            }
            match (&environment.content, environment.format) {
                (Content::Spec(_), _) | (_, Some(InputFormat::Conf)) => coverage.complete.extend(files),
                (Content::Files(stack), format) => {
                    for path in files {
                        coverage.read.entry(path).or_default();
                    }
                    coverage.add_stack(stack, format == Some(InputFormat::Ansible));
                }
            }
        }
        coverage
    }

    fn add_stack(&mut self, stack: &Stack, has_variables: bool) {
        self.config_files.extend(stack.config_files.iter().cloned());
        // An image that gets a whole project mostly has it for an application.
        let is_project = |path: &&PathBuf| {
            stack.sources.iter().take(1).any(|main| Path::new(&main.name).starts_with(path))
        };
        self.used.extend(stack.used_paths.iter().filter(|path| !is_project(path)).cloned());
        let of_servers = stack.servers.iter().flat_map(spans);
        let mut all: Vec<(Span, bool)> = of_servers.map(|span| (span, has_variables)).collect();
        for cache in &stack.caches {
            let address = cache.resource.iter().map(|resource| resource.address.span);
            let spans = address.chain(cache.parameter_spans()).chain([cache.name.span]);
            all.extend(spans.map(|span| (span, !cache.unknowns.is_empty())));
        }
        for (span, has_unknowns) in all {
            let span = stack.sources.resolve(span);
            let places =
                self.read.entry(normalize(stack.sources.get(span.source).name.as_ref())).or_default();
            places.offsets.insert(span.range().start);
            places.has_unknowns |= has_unknowns;
        }
        let is_read = |path: &&PathBuf| self.read.get(*path).is_some_and(|places| !places.offsets.is_empty());
        self.complete.extend(stack.config_files.iter().filter(is_read).cloned());
    }

    pub(super) fn is_used(&self, file: &Path) -> bool {
        let matches = |used: &PathBuf| {
            glob::Pattern::new(&used.to_string_lossy()).is_ok_and(|glob| glob.matches_path(file))
        };
        let is_installed = self.installed.contains(&*file.file_name().unwrap_or_default().to_string_lossy());
        (is_installed || self.used.iter().any(|used| file.starts_with(used) || matches(used)))
            && extension(file) != "md"
    }

    pub(super) fn may_define_server(&self, file: &Path) -> bool {
        let has_dir = |names: &[&str]| file.iter().any(|part| names.iter().any(|name| part == *name));
        let is_infrastructure =
            EXTENSIONS.contains(&extension(file)) || extension(file) == "rb" && has_dir(&CHEF_DIRS);
        let name = file_name(file);
        let is_bystander = has_dir(&IGNORED_DIRS) || name.starts_with('.') || name.contains("lock");
        let is_beside_server = self.has_environment_in(file.parent().unwrap_or(file));
        let is_named = self.unread.contains(file)
            || self.read.contains_key(file)
            || is_beside_server && (is_env_file(file) || extension(file) == "json" || name == HELM_IGNORE);
        is_named || (is_infrastructure || is_inventory(file)) && !is_bystander
    }

    /// Whether it is a file of an environment, and not compared as a whole.
    pub(super) fn is_read(&self, file: &Path) -> bool {
        self.read.contains_key(file)
    }

    fn has_environment_in(&self, dir: &Path) -> bool {
        self.read.keys().any(|path| path.parent() == Some(dir))
    }

    fn text(&self, file: &Path) -> Option<String> {
        let text = outline::decode(&self.reader.read_bytes(file).ok()?);
        let has_places = self.read.get(file).is_some_and(|places| !places.offsets.is_empty());
        let has_escapes =
            matches!(extension(file), "yaml" | "yml") && (text.contains("\\x") || text.contains("\\u"));
        let is_flow = extension(file) == "json" || has_escapes || text.starts_with('{');
        Some(if is_flow && !has_places { outline::indented(&text).unwrap_or(text) } else { text })
    }

    /// The files that can refer to each other: those of a chart, a module or a role.
    pub(super) fn unit(&self, file: &Path) -> Vec<PathBuf> {
        let (listing, dir) =
            (self.reader.listing.as_deref().unwrap_or_default(), file.parent().unwrap_or(file));
        let is_sibling = |path: &Path| path.parent() == Some(dir);
        let is_chart = |dir: &&Path| listing.binary_search(&dir.join("Chart.yaml")).is_ok();
        let is_role_dir = |dir: &&Path| ROLE_DIRS.iter().any(|name| dir.ends_with(name));
        let top =
            dir.ancestors().find(is_chart).or_else(|| dir.ancestors().take(2).find(is_role_dir)?.parent());
        let is_member = |path: &&PathBuf| match top {
            _ if is_terraform(file) => is_terraform(path) && is_sibling(path),
            _ if is_merged(file) => is_merged(path) && is_sibling(path),
            Some(top) => path.starts_with(top) && self.may_define_server(path),
            // Its variables override those of the roles.
            None if is_inventory(file) => {
                path.iter().any(|part| part == "roles") && is_named_after_server(path)
            }
            None => *path == file,
        };
        listing.iter().filter(is_member).cloned().collect()
    }

    /// The blocks that are about a server without naming its engine.
    fn attached_blocks(&self, file: &Path, outline: &Outline<'_>) -> Vec<usize> {
        let lines = 0..outline.lines.len();
        let dir = file.parent().unwrap_or(file);
        match extension(file) {
            // It applies to every service of the host.
            "conf"
                if dir.ends_with("service.d")
                    && self.read.keys().any(|path| extension(path) == "service") =>
            {
                lines.collect()
            }
            // All charts of a release share their helpers, and the last definition wins.
            "tpl" if self.names.iter().any(|names| names.has_chart_around(file)) => {
                lines.filter(|line| outline.lines[*line].key.starts_with("common.")).collect()
            }
            // The reader of a module does not merge it.
            "json" if file_name(file).ends_with("override.tf.json") => lines.collect(),
            "json" | "yaml" | "yml" => {
                self.names.iter().flat_map(|names| names.blocks(file, outline, self.reader)).collect()
            }
            "tf" => {
                let roots = lines.filter(|line| outline.root(*line) == *line);
                let of_root = |root| {
                    if Names::opens_port(outline, root) {
                        vec![root]
                    } else if outline.lines[root].path.starts_with("provider.")
                        && self.has_environment_in(dir)
                    {
                        outline.block(root).filter(|line| outline.lines[*line].key == "region").collect()
                    } else {
                        self.module_arguments(dir, outline, root)
                    }
                };
                roots.flat_map(of_root).collect()
            }
            _ if file.ends_with(HELM_IGNORE) => {
                lines.filter(|line| outline.lines[*line].text.contains("values")).collect()
            }
            _ if is_env_file(file) && self.has_environment_in(dir) => {
                let counts = |key: &str| {
                    if file.ends_with(COMPOSE_VARIABLES) {
                        // A reader takes the others. These choose the files and the volumes of a project.
                        ["COMPOSE_FILE", "COMPOSE_PROJECT_NAME"].contains(&key)
                    } else {
                        self.names.iter().any(|names| names.uses_variable(dir, key))
                    }
                };
                lines.filter(|line| counts(outline.lines[*line].key)).collect()
            }
            _ => Vec::new(),
        }
    }

    /// If a block calls a local module with a server: the lines that decide whether it does, and what that server gets.
    fn module_arguments(&self, dir: &Path, outline: &Outline<'_>, root: usize) -> Vec<usize> {
        let source = outline.lines[outline.block(root)]
            .iter()
            .find(|line| line.key == "source")
            .and_then(|line| line.value);
        let Some(module) =
            source.filter(|source| source.starts_with('.')).map(|source| normalize(&dir.join(source)))
        else {
            return Vec::new();
        };
        // Modules may call each other in a circle, which Terraform refuses.
        if !self.modules.borrow().contains_key(&module) {
            self.modules.borrow_mut().insert(module.clone(), None);
            let entries = self.entries(&self.unit(&module.join("main.tf")));
            let own: Vec<&Entry> =
                entries.values().flatten().filter(|entry| !matches!(entry.state, State::Other)).collect();
            let words = own
                .iter()
                .flat_map(|entry| entry.text.split(|c: char| !c.is_alphanumeric() && !"_-.".contains(c)));
            let variables =
                words.filter_map(|word| word.strip_prefix("var.")?.split('.').next()).map(str::to_owned);
            self.modules.borrow_mut().insert(module.clone(), (!own.is_empty()).then(|| variables.collect()));
        }
        let modules = self.modules.borrow();
        let Some(Some(variables)) = modules.get(&module) else { return Vec::new() };
        let counts = |key: &str| variables.contains(key) || ["count", "for_each", "source"].contains(&key);
        outline.block(root).filter(|line| counts(outline.lines[*line].key)).collect()
    }

    /// The lines of each file of a unit.
    pub(super) fn entries(&self, unit: &[PathBuf]) -> BTreeMap<PathBuf, Vec<Entry>> {
        let (paths, texts): (Vec<&PathBuf>, Vec<String>) =
            unit.iter().filter_map(|path| Some((path, self.text(path)?))).unzip();
        let outlines: Vec<Outline<'_>> = texts.iter().map(|text| Outline::new(text)).collect();
        let mut states = LineStates::default();
        for (file, path) in paths.iter().enumerate() {
            self.add_blocks(path, file, &outlines[file], &mut states);
        }
        let states = states.with_references(&outlines);

        let mut all = BTreeMap::new();
        for (file, (path, outline)) in paths.into_iter().zip(&outlines).enumerate() {
            // It can be any file, even a list of passwords.
            let is_opaque = self.is_used(path) && !self.config_files.contains(path) && !has_blocks(path);
            let mut entries = Vec::new();
            for (index, line) in outline.lines.iter().enumerate() {
                if line.text.is_empty() || !is_opaque && outline.is_bookkeeping(index) {
                    continue;
                }
                let key = if is_opaque || outline.is_wrapped_secret(index) { "" } else { &line.path };
                let value = outline.api_group(index).or(line.value);
                let text = if is_opaque { line.text } else { value.unwrap_or(line.text) };
                let state = states.of((file, index), outline);
                entries.push(Entry { key: key.to_owned(), text: text.to_owned(), state });
            }
            all.insert(path.clone(), entries);
        }
        all
    }

    /// Adds the blocks of one file that are about a server. `file` is its index in its unit.
    fn add_blocks(&self, path: &Path, file: usize, outline: &Outline<'_>, states: &mut LineStates) {
        let places = self.read.get(path);
        let is_used = self.is_used(path);
        let is_taken =
            places.is_some_and(|places| !places.offsets.is_empty()) && !has_blocks(path) && !is_used;
        // A fragment may look like a whole configuration.
        let is_fragment = self.installed.contains(&file_name(path));
        let overlooked_in = |lines: Range<usize>| {
            lines.filter(|line| is_overlooked(&outline.lines[*line])).map(move |line| (file, line))
        };
        if is_taken || self.complete.contains(path) && !is_fragment {
            states.unread.extend(overlooked_in(0..outline.lines.len()));
            return;
        }
        let places_in = |block: usize| places.filter(|places| places.has_one_in(outline.bytes(block)));
        for resource in outline.resources().filter(|resource| places_in(*resource).is_some()) {
            states.partly_read.extend(overlooked_in(outline.block(resource)));
        }

        let mut blocks = BTreeSet::from_iter(self.attached_blocks(path, outline));
        // These are mostly for an application, whose settings name its cache.
        let is_for_application = is_env_file(path) || extension(path) == "json";
        if is_used || !is_for_application {
            // A manifest says itself which of its parts are servers.
            let is_manifest = places.is_some() && matches!(extension(path), "yaml" | "yml");
            blocks.extend(outline.server_blocks(is_used || !is_manifest && is_named_after_server(path)));
        }
        for block in blocks {
            let lines = match places_in(block) {
                Some(places) if !is_used && places.has_unknowns => &mut states.partly_read,
                Some(_) if !is_used => &mut states.read,
                _ => &mut states.unread,
            };
            lines.extend(outline.block(block).map(|line| (file, line)));
        }
    }
}

fn is_terraform(file: &Path) -> bool {
    let name = file_name(file);
    matches!(extension(name.trim_end_matches(".json").as_ref()), "tf" | "tfvars" | "tofu")
}

/// As in `.env.production` and `example.env`.
fn is_env_file(file: &Path) -> bool {
    file_name(file).split(['.', '-']).any(|word| word == "env") && !EXTENSIONS.contains(&extension(file))
}

/// Whether it does not matter which file of its directory has a line, as in a Terraform module or a cookbook's attributes.
pub(super) fn is_merged(file: &Path) -> bool {
    extension(file) == "tf"
        || extension(file) == "rb" && file.parent().is_some_and(|dir| dir.ends_with("attributes"))
}

/// Whether it has variables for the roles of Ansible.
fn is_inventory(file: &Path) -> bool {
    let name = file_name(file);
    file.iter().any(|part| part == "group_vars" || part == "host_vars")
        || name.starts_with("inventory")
        || name == "hosts.ini"
}

/// The names of the files that the servers of a stack use on their host, and that were not found.
fn installed_files(stack: &Stack, format: Option<InputFormat>) -> BTreeSet<String> {
    let mut paths: Vec<String> = Vec::new();
    // A container only has the files that are mounted.
    let on_hosts =
        stack.servers.iter().filter(|server| !server.runtime.as_ref().is_some_and(Runtime::is_container));
    for (_, line) in on_hosts.flat_map(ExistingServer::lines) {
        let has_file =
            FILE_SETTINGS.iter().any(|name| line.has_name(name)) || line.setting_name().ends_with("-script");
        paths.extend(
            line.args
                .iter()
                .filter(|arg| has_file && arg.value.contains(&b'.'))
                .map(|arg| arg.to_string_lossy().into_owned()),
        );
    }
    if format == Some(InputFormat::Systemd) {
        let lines = stack.sources.iter().flat_map(|source| source.text.lines());
        let helpers =
            lines.filter_map(|line| line.split_once('=')).filter(|(key, _)| UNIT_HELPERS.contains(key));
        paths.extend(
            helpers
                .flat_map(|(_, value)| value.split(' '))
                .filter(|word| word.contains('/'))
                .map(str::to_owned),
        );
    }
    let is_read = |name: &String| stack.config_files.iter().any(|path| path.ends_with(name));
    paths
        .iter()
        .filter_map(|path| Some(path.rsplit('/').next()?.to_owned()))
        .filter(|name| !is_read(name))
        .collect()
}

/// A unit or a Dockerfile has one server, and its reader takes all of its lines.
fn has_blocks(file: &Path) -> bool {
    matches!(extension(file), "yaml" | "yml" | "tf" | "tfvars" | "gotmpl")
}

/// As in `redis.tf`, `redis/main.tf` and `redis/tasks/main.yml`.
fn is_named_after_server(file: &Path) -> bool {
    let parts = file.iter().rev().take(3).map(|part| part.to_string_lossy());
    let parts: Vec<_> = parts.collect();
    let is_in_role =
        parts.get(1).is_some_and(|dir| ROLE_DIRS.contains(&&**dir) || CHEF_DIRS.contains(&&**dir));
    let is_about_others = ["Chart.yaml", "kustomization.yaml", "outputs.tf", "versions.tf"]
        .iter()
        .any(|name| file.ends_with(name));
    !is_about_others && parts.iter().take(if is_in_role { 3 } else { 2 }).any(|part| names_server(part))
}

/// The places that a server was read from.
fn spans(server: &ExistingServer) -> Vec<Span> {
    let mut spans = vec![server.declaration.span];
    spans.extend(
        server
            .lines()
            .filter_map(|(source, line)| Some(Sources::span(source, line.args.first()?.span.range()))),
    );
    spans.extend(server.acl_file.iter().map(|(source, _)| Sources::span(*source, 0..0)));
    spans.extend(server.release.map(|release| release.span));
    if let Some(runtime) = &server.runtime {
        spans.extend(runtime.other_keys.spans().chain(runtime.ports.iter().map(|port| port.span)));
        spans.extend(runtime.image_name.iter().map(cachewright_diagnostic::MappedText::span));
        spans.extend(
            runtime.values.iter().flat_map(|values| values.read.spans().chain(values.unread.spans())),
        );
    }
    spans
}
