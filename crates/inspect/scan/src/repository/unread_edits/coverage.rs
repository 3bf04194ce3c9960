//! Which files of a revision can be about a server, and which of their lines the readers have followed.
//!
//! [`Coverage::new`] collects what the readers of Compose, Kubernetes and the other formats have done. [`Coverage::entries`]
//! then gives each line of a file its [`State`]. A file can be:
//!
//! - *complete*: a spec or a configuration file. The comparison of the servers covers all of it.
//! - *an input*: any other file that a reader has opened for an environment. Its *places* are the offsets that parts of a
//!   server came from. It may have none.
//! - *used*: a server mounts, runs or loads it. Any line of it may matter.
//!
//! A *unit* is a set of files that can refer to each other: a Helm chart, a Terraform module or an Ansible role. A *block* is a
//! line with the lines nested in it, and is identified by the index of that first line. A line is *overlooked* if it can harm a
//! server, but its reader skips it.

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
/// The directories of a Chef cookbook. Elsewhere, a Ruby file is application code.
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
/// The keys of a systemd unit that name further files on the host.
const SYSTEMD_FILE_KEYS: [&str; 5] =
    ["EnvironmentFile", "ExecStartPost", "ExecStartPre", "ExecStop", "ExecStopPost"];

/// What the readers have made of the files of one revision.
pub(in crate::repository) struct Coverage<'r> {
    pub(in crate::repository) reader: &'r ConfinedReader,
    /// The files that are compared as a whole.
    complete: BTreeSet<PathBuf>,
    /// The files in the syntax of a server's configuration, whether or not a server loads them.
    config_files: BTreeSet<PathBuf>,
    /// The other files of environments, each with the places that a server was read from.
    inputs: BTreeMap<PathBuf, Places>,
    /// The files that seem to define a server, but that no reader could read. Unrelated to the line state `Unread`.
    pub(in crate::repository) unread: BTreeSet<PathBuf>,
    /// The files and directories that servers see, and the scripts that they run. A path can have `*` in it.
    used: BTreeSet<PathBuf>,
    /// The names of files that servers use by a path on their host. Any file with such a name may be the one.
    installed: BTreeSet<String>,
    /// For each environment and output directory, the names by which other files can refer to its servers.
    names: Vec<Names>,
    /// For each Terraform module that was looked at, the variables that its servers use. `None` if it has no server.
    modules: RefCell<BTreeMap<PathBuf, Option<BTreeSet<String>>>>,
}

/// The places in one file that servers were read from.
#[derive(Default)]
struct Places {
    /// In bytes from the start of the file.
    offsets: BTreeSet<usize>,
    /// Whether the variables there could not all be resolved.
    has_unknowns: bool,
}

impl Places {
    fn any_within(&self, bytes: Range<usize>) -> bool {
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
        let mut coverage = Coverage {
            reader,
            complete: BTreeSet::new(),
            config_files: BTreeSet::new(),
            inputs: BTreeMap::new(),
            unread: unread.iter().map(|file| file.path.clone()).collect(),
            used: BTreeSet::new(),
            installed: BTreeSet::new(),
            names: output_dirs.iter().map(|dir| Names::of_output(dir)).collect(),
            modules: RefCell::default(),
        };
        for environment in environments {
            // A mapped source is text that was assembled from files, and not a file itself.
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
                        coverage.inputs.entry(path).or_default();
                    }
                    coverage.add_stack(stack, format);
                }
            }
        }
        coverage
    }

    /// Records the files that the servers of a stack use, and the places that they were read from.
    fn add_stack(&mut self, stack: &Stack, format: Option<InputFormat>) {
        self.config_files.extend(stack.config_files.iter().cloned());
        let main_file = stack.sources.iter().next().map(|source| Path::new(&source.name));
        for path in &stack.used_paths {
            // A container that gets the whole project directory mostly has it for an application, not for the server.
            let is_whole_project = main_file.is_some_and(|main_file| main_file.starts_with(path));
            if !is_whole_project {
                self.used.insert(path.clone());
            }
        }

        for span in stack.servers.iter().flat_map(spans) {
            // The Ansible reader resolves no variables.
            self.add_place(stack, span).has_unknowns |= format == Some(InputFormat::Ansible);
        }
        for cache in &stack.caches {
            let address = cache.resource.iter().map(|resource| resource.address.span);
            for span in address.chain(cache.parameter_spans()).chain([cache.name.span]) {
                self.add_place(stack, span).has_unknowns |= !cache.unknowns.is_empty();
            }
        }

        // A configuration file is complete once a server has loaded it.
        for path in &stack.config_files {
            if self.has_places(path) {
                self.complete.insert(path.clone());
            }
        }
    }

    /// Records that a server was read from `span`, and returns the places of that file.
    fn add_place(&mut self, stack: &Stack, span: Span) -> &mut Places {
        let span = stack.sources.resolve(span);
        let places = self.inputs.entry(normalize(stack.sources.get(span.source).name.as_ref())).or_default();
        places.offsets.insert(span.range().start);
        places
    }

    /// Whether some part of a server was read from the file.
    fn has_places(&self, file: &Path) -> bool {
        self.inputs.get(file).is_some_and(|places| !places.offsets.is_empty())
    }

    /// Whether a server runs, mounts or loads the file.
    pub(super) fn is_used(&self, file: &Path) -> bool {
        if extension(file) == "md" {
            return false;
        }
        let is_installed = self.installed.contains(&*file.file_name().unwrap_or_default().to_string_lossy());
        is_installed || self.used.iter().any(|used| file.starts_with(used) || matches_glob(used, file))
    }

    /// Whether the file is worth searching for lines that are about a server.
    pub(super) fn may_define_server(&self, file: &Path) -> bool {
        if self.unread.contains(file) || self.inputs.contains_key(file) {
            return true;
        }
        let name = file_name(file);
        let is_beside_server = self.has_environment_in(file.parent().unwrap_or(file));
        if is_beside_server && (is_env_file(file) || extension(file) == "json" || name == HELM_IGNORE) {
            return true;
        }
        let is_chef = extension(file) == "rb" && has_component(file, &CHEF_DIRS);
        let is_infrastructure = EXTENSIONS.contains(&extension(file)) || is_chef || is_inventory(file);
        let is_ignored = has_component(file, &IGNORED_DIRS) || name.starts_with('.') || name.contains("lock");
        is_infrastructure && !is_ignored
    }

    /// Whether the file is an input of an environment, even one without places.
    pub(super) fn is_read(&self, file: &Path) -> bool {
        self.inputs.contains_key(file)
    }

    fn has_environment_in(&self, dir: &Path) -> bool {
        self.inputs.keys().any(|path| path.parent() == Some(dir))
    }

    /// The text to make an outline of. JSON and similar YAML are rewritten with one key on each line, unless that would move
    /// the places that a server was read from.
    fn text(&self, file: &Path) -> Option<String> {
        let text = outline::decode(&self.reader.read_bytes(file).ok()?);
        let has_escapes =
            matches!(extension(file), "yaml" | "yml") && (text.contains("\\x") || text.contains("\\u"));
        let is_flow = extension(file) == "json" || has_escapes || text.starts_with('{');
        Some(if is_flow && !self.has_places(file) { outline::indented(&text).unwrap_or(text) } else { text })
    }

    /// The files to examine together with `file`: those of its module, chart or role. For an Ansible inventory, they are the
    /// role files that are named after a server, which need not include `file`. Any other file is a unit by itself.
    ///
    /// Only the path of `file` matters, so it need not exist.
    pub(super) fn unit(&self, file: &Path) -> Vec<PathBuf> {
        let listing = self.reader.listing.as_deref().unwrap_or_default();
        let dir = file.parent().unwrap_or(file);
        let chart = dir.ancestors().find(|dir| listing.binary_search(&dir.join("Chart.yaml")).is_ok());
        let role_dir = dir.ancestors().take(2).find(|dir| ROLE_DIRS.iter().any(|name| dir.ends_with(name)));
        let chart_or_role = chart.or(role_dir.and_then(Path::parent));

        let members = listing.iter().filter(|path| {
            if is_terraform(file) {
                is_terraform(path) && path.parent() == Some(dir)
            } else if is_merged(file) {
                // The attribute files of a Chef cookbook.
                is_merged(path) && path.parent() == Some(dir)
            } else if let Some(top) = chart_or_role {
                path.starts_with(top) && self.may_define_server(path)
            } else if is_inventory(file) {
                // The variables of an inventory override those of the roles.
                has_component(path, &["roles"]) && is_named_after_server(path)
            } else {
                *path == file
            }
        });
        members.cloned().collect()
    }

    /// The blocks that are about a server without naming its engine, each as the index of its first line.
    fn attached_blocks(&self, file: &Path, outline: &Outline<'_>) -> Vec<usize> {
        let lines = 0..outline.lines.len();
        let dir = file.parent().unwrap_or(file);
        match extension(file) {
            // A systemd drop-in in `service.d` applies to every service of the host.
            "conf"
                if dir.ends_with("service.d")
                    && self.inputs.keys().any(|path| extension(path) == "service") =>
            {
                lines.collect()
            }
            // All charts of a release share their helpers, and the last definition wins.
            "tpl" if self.names.iter().any(|names| names.has_chart_around(file)) => {
                lines.filter(|line| outline.lines[*line].key.starts_with("common.")).collect()
            }
            // The Terraform reader does not merge this override file.
            "json" if file_name(file).ends_with("override.tf.json") => lines.collect(),
            "json" | "yaml" | "yml" => {
                self.names.iter().flat_map(|names| names.blocks(file, outline, self.reader)).collect()
            }
            "tf" => {
                let roots = lines.filter(|line| outline.root(*line) == *line);
                roots.flat_map(|root| self.attached_terraform_lines(dir, outline, root)).collect()
            }
            _ if file.ends_with(HELM_IGNORE) => {
                lines.filter(|line| outline.lines[*line].text.contains("values")).collect()
            }
            _ if is_env_file(file) && self.has_environment_in(dir) => {
                lines.filter(|line| self.is_unread_variable(file, outline.lines[*line].key)).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Whether a variable in an env file affects a server, although no reader has followed it.
    fn is_unread_variable(&self, file: &Path, name: &str) -> bool {
        if file.ends_with(COMPOSE_VARIABLES) {
            // These choose the files and the volumes of a project. The Compose reader follows all other variables.
            return ["COMPOSE_FILE", "COMPOSE_PROJECT_NAME"].contains(&name);
        }
        let dir = file.parent().unwrap_or(file);
        self.names.iter().any(|names| names.uses_variable(dir, name))
    }

    /// The lines of a top-level Terraform block that affect a server: a firewall rule, a region, or arguments of a module.
    fn attached_terraform_lines(&self, dir: &Path, outline: &Outline<'_>, root: usize) -> Vec<usize> {
        if Names::opens_port(outline, root) {
            vec![root]
        } else if outline.lines[root].path.starts_with("provider.") && self.has_environment_in(dir) {
            outline.block(root).filter(|line| outline.lines[*line].key == "region").collect()
        } else {
            self.module_arguments(dir, outline, root)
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
        // `server_variables` calls `entries` for the module, which comes back here for each module that it calls in turn. So
        // the cache must not stay borrowed during that call.
        if !self.modules.borrow().contains_key(&module) {
            // Modules may call each other in a circle, which Terraform refuses. The placeholder ends the recursion.
            self.modules.borrow_mut().insert(module.clone(), None);
            let variables = self.server_variables(&module);
            self.modules.borrow_mut().insert(module.clone(), variables);
        }
        let modules = self.modules.borrow();
        let Some(Some(variables)) = modules.get(&module) else { return Vec::new() };
        // The arguments that reach the server, and those that decide whether the module is called, and which.
        let affects_server =
            |key: &str| variables.contains(key) || ["count", "for_each", "source"].contains(&key);
        outline.block(root).filter(|line| affects_server(outline.lines[*line].key)).collect()
    }

    /// The variables that the servers of a Terraform module use. `None` if the module has no server.
    fn server_variables(&self, module: &Path) -> Option<BTreeSet<String>> {
        // Any `.tf` name selects all Terraform files of the directory, whether or not there is a `main.tf`.
        let entries = self.entries(&self.unit(&module.join("main.tf")));
        let server_lines: Vec<&Entry> =
            entries.values().flatten().filter(|entry| !matches!(entry.state, State::Other)).collect();
        if server_lines.is_empty() {
            return None;
        }
        let words = server_lines
            .iter()
            .flat_map(|entry| entry.text.split(|c: char| !c.is_alphanumeric() && !"_-.".contains(c)));
        Some(
            words
                .filter_map(|word| word.strip_prefix("var.")?.split('.').next())
                .map(str::to_owned)
                .collect(),
        )
    }

    /// The lines of each file of a unit, with their states. Finds the blocks that are about a server, adds what they refer to,
    /// and leaves out the lines whose edits change nothing.
    pub(super) fn entries(&self, unit: &[PathBuf]) -> BTreeMap<PathBuf, Vec<Entry>> {
        let (paths, texts): (Vec<&PathBuf>, Vec<String>) =
            unit.iter().filter_map(|path| Some((path, self.text(path)?))).unzip();
        let outlines: Vec<Outline<'_>> = texts.iter().map(|text| Outline::new(text)).collect();
        let mut states = LineStates::default();
        for (file_index, path) in paths.iter().enumerate() {
            self.add_blocks(path, file_index, &outlines[file_index], &mut states);
        }
        let states = states.with_references(&outlines);

        let mut all = BTreeMap::new();
        for (file_index, (path, outline)) in paths.into_iter().zip(&outlines).enumerate() {
            // A file that a server mounts can be in any format, so its lines are compared as plain text.
            let is_opaque = self.is_used(path) && !self.config_files.contains(path) && !has_blocks(path);
            let mut entries = Vec::new();
            for (index, line) in outline.lines.iter().enumerate() {
                if line.text.is_empty() || (!is_opaque && outline.is_bookkeeping(index)) {
                    continue;
                }
                let key = if is_opaque { "" } else { &line.path };
                // Of an `apiVersion`, only the group is compared.
                let value = outline.api_group(index).or(line.value);
                let text = if is_opaque { line.text } else { value.unwrap_or(line.text) };
                let state = states.state((file_index, index), outline);
                entries.push(Entry { key: key.to_owned(), text: text.to_owned(), state });
            }
            all.insert(path.clone(), entries);
        }
        all
    }

    /// Adds the lines of one file that are about a server to `states`. `file_index` is the file's index in its unit.
    ///
    /// A line can land in several sets. [`LineStates::state`] then prefers partly read to unread, and unread to read. Before
    /// that, [`LineStates::with_references`] drops the lines that stay read from the unread set.
    fn add_blocks(&self, path: &Path, file_index: usize, outline: &Outline<'_>, states: &mut LineStates) {
        if self.is_covered_by_comparison(path) {
            states.unread.extend(overlooked_lines(file_index, outline, 0..outline.lines.len()));
            return;
        }

        let places = self.inputs.get(path);
        let places_in = |block: usize| places.filter(|places| places.any_within(outline.bytes(block)));
        // A Kubernetes resource that a server was read from can have overlooked lines too. They count as partly read, so that
        // they are not reported when the whole resource is new or removed.
        for resource in outline.resources().filter(|resource| places_in(*resource).is_some()) {
            states.partly_read.extend(overlooked_lines(file_index, outline, outline.block(resource)));
        }

        let is_used = self.is_used(path);
        for block in self.blocks_about_servers(path, outline) {
            let lines = match places_in(block) {
                // No server was read from this block.
                None => &mut states.unread,
                // A server mounts or runs the file, so any line may matter, whatever a reader took from it.
                Some(_) if is_used => &mut states.unread,
                Some(places) if places.has_unknowns => &mut states.partly_read,
                Some(_) => &mut states.read,
            };
            lines.extend(outline.block(block).map(|line| (file_index, line)));
        }
    }

    /// Whether the comparison of the servers shows every edit of the file, except those of overlooked lines.
    fn is_covered_by_comparison(&self, path: &Path) -> bool {
        // Such as a systemd unit or a Dockerfile, whose reader follows all lines.
        let defines_only_a_server = self.has_places(path) && !has_blocks(path) && !self.is_used(path);
        // A file that a server includes by a path on its host may look like a whole configuration. It was then compared as a
        // server of its own, and not as a part of the server that includes it.
        let is_fragment = self.installed.contains(&file_name(path));
        defines_only_a_server || (self.complete.contains(path) && !is_fragment)
    }

    /// The blocks of a file that are about a server: those that are attached to one, and those that name an engine.
    fn blocks_about_servers(&self, path: &Path, outline: &Outline<'_>) -> BTreeSet<usize> {
        let mut blocks = BTreeSet::from_iter(self.attached_blocks(path, outline));
        let is_used = self.is_used(path);
        // Env files and JSON files are mostly for an application, whose settings name its cache.
        let is_for_application = is_env_file(path) || extension(path) == "json";
        if is_used || !is_for_application {
            // A manifest says itself which of its parts are servers, so its file name does not count.
            let is_manifest = self.inputs.contains_key(path) && matches!(extension(path), "yaml" | "yml");
            let is_all_about_server = is_used || (!is_manifest && is_named_after_server(path));
            blocks.extend(outline.server_blocks(is_all_about_server));
        }
        blocks
    }
}

/// The overlooked lines in a range, each as `(file_index, line index)`.
fn overlooked_lines(file_index: usize, outline: &Outline<'_>, lines: Range<usize>) -> Vec<(usize, usize)> {
    lines.filter(|line| is_overlooked(&outline.lines[*line])).map(|line| (file_index, line)).collect()
}

fn matches_glob(pattern: &Path, file: &Path) -> bool {
    glob::Pattern::new(&pattern.to_string_lossy()).is_ok_and(|glob| glob.matches_path(file))
}

fn has_component(path: &Path, names: &[&str]) -> bool {
    path.iter().any(|component| names.iter().any(|name| component == *name))
}

fn is_terraform(file: &Path) -> bool {
    let name = file_name(file);
    matches!(extension(name.trim_end_matches(".json").as_ref()), "tf" | "tfvars" | "tofu")
}

/// As in `.env.production` and `example.env`.
fn is_env_file(file: &Path) -> bool {
    file_name(file).split(['.', '-']).any(|word| word == "env") && !EXTENSIONS.contains(&extension(file))
}

/// Whether a tool merges the file with its siblings, so that moving a line between them changes nothing. That is so in a
/// Terraform module and in a cookbook's attributes.
pub(super) fn is_merged(file: &Path) -> bool {
    extension(file) == "tf"
        || extension(file) == "rb" && file.parent().is_some_and(|dir| dir.ends_with("attributes"))
}

/// Whether it has variables for the roles of Ansible.
fn is_inventory(file: &Path) -> bool {
    let name = file_name(file);
    has_component(file, &["group_vars", "host_vars"]) || name.starts_with("inventory") || name == "hosts.ini"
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
        if has_file {
            let files = line.args.iter().filter(|arg| arg.value.contains(&b'.'));
            paths.extend(files.map(|arg| arg.to_string_lossy().into_owned()));
        }
    }
    if format == Some(InputFormat::Systemd) {
        let lines = stack.sources.iter().flat_map(|source| source.text.lines());
        let helpers =
            lines.filter_map(|line| line.split_once('=')).filter(|(key, _)| SYSTEMD_FILE_KEYS.contains(key));
        paths.extend(
            helpers
                .flat_map(|(_, value)| value.split(' '))
                .filter(|word| word.contains('/'))
                .map(str::to_owned),
        );
    }
    let was_found = |name: &String| stack.config_files.iter().any(|path| path.ends_with(name));
    paths
        .iter()
        .filter_map(|path| Some(path.rsplit('/').next()?.to_owned()))
        .filter(|name| !was_found(name))
        .collect()
}

/// Whether a file can have blocks for other programs beside those for a server. A systemd unit or a Dockerfile cannot: it has
/// one server, and its reader follows all of its lines.
fn has_blocks(file: &Path) -> bool {
    matches!(extension(file), "yaml" | "yml" | "tf" | "tfvars" | "gotmpl")
}

/// As in `redis.tf`, `redis/main.tf` and `redis/tasks/main.yml`.
fn is_named_after_server(file: &Path) -> bool {
    // The file's name, its directory, and the directory above that, which only counts as the name of a role or cookbook.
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
