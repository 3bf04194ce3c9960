//! The command `import`: generates a spec from existing servers, and verifies the spec against them.
//! `cachewright-scan` reads the servers.
//!
//! Each server is compared with a compiled spec twice:
//!
//! 1. With the *skeleton*, a spec that has hosts and topology but no `config`. The differences are written into the spec.
//! 2. With the finished spec. The remaining differences are reported to the user as [`Note`]s.
//!
//! The input is a [`Stack`]: all servers that `cachewright-scan` has found. An *instance* is one of them, or one copy of a
//! scaled one. A setting is *withheld* if it must not be copied into the spec.
//!
//! # Where to change what
//!
//! | to change | edit |
//! |---|---|
//! | hosts, topology, and the form of values | `to_spec/` |
//! | the platform; the settings and users | `platform.rs`; `settings.rs` |
//! | the spec for a managed service | `managed.rs` |
//! | what the user has to review | `notes.rs` |
//! | the old and new addresses of clients | `clients.rs` |
//! | the comparison with the finished spec | `verify.rs` |

mod addresses;
mod clients;
mod format;
mod implied;
mod lines;
mod managed;
mod notes;
mod platform;
mod rendered;
mod repair;
mod scale;
mod settings;
mod to_spec;
mod verify;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cachewright_compile::{Compiled, compile, compile_layers};
use cachewright_diagnostic::{Diagnostics, Sources, Span};
use cachewright_model::peers::Resolver;
use cachewright_model::spec::raw::RawTable;
use cachewright_model::spec::{Date, Layers, MemoryFiles};
use cachewright_scan::existing::{ImportedSecrets, STOCK_LINES, check_stack, target_for_import};
use cachewright_scan::{ConfigKind, ExistingServer, Stack};
use cachewright_servers::catalog::{Modules, Release, Target};
use cachewright_servers::names::LOADMODULE;

pub use self::clients::{AddressChange, NewAddress, OldAddress};
pub(crate) use self::lines::{LineOutcome, LineReport};
pub use self::managed::import_caches;
pub use self::notes::{Note, Severity};
use self::platform::Obstacles;
use self::rendered::rendered_nodes;
use crate::to_spec::{ImportedInstance, build_skeleton};

const PLAIN_FILES_STEP: &str = "The spec renders plain files, for your own tool to install.\n\
    To let `apply` install and restart the servers, change its `platform` line to `platform = \"hosts\"`.\n";

const MOVE_IN_STEP: &str = "The new servers start empty. To move your data and your clients to them, see `cachewright explain import#move-the-data-to-new-servers`.\n";

/// Why no spec can be generated for the server in a file.
#[derive(Debug, thiserror::Error)]
pub enum ImportError {
    #[error("cannot import {0}: this server is not Redis, Valkey or memcached")]
    UnsupportedEngine(PathBuf),
    #[error("cannot import {path}: {release} is not supported")]
    UnsupportedRelease { path: PathBuf, release: Release },
}

/// A spec for existing servers.
#[derive(Debug)]
pub struct ImportedSpec {
    pub text: String,
    /// The passwords of the input, by the variables that the spec refers to.
    pub secrets: ImportedSecrets,
    /// How each input line was handled.
    pub lines: Vec<LineReport>,
    /// What was guessed, changed, lost or unreadable, the most severe last. The spec begins with the same notes.
    pub notes: Vec<Note>,
    /// Each address that clients of the old servers can use, and what replaces it.
    pub addresses: Vec<AddressChange>,
    /// What to do with the spec, as text to print. `None` if `apply` can take the servers over.
    pub next_step: Option<&'static str>,
    /// The result of compiling and checking the spec.
    pub compiled: Compiled,
    /// The index of each server in the stack, by the name of its node.
    pub nodes: BTreeMap<String, usize>,
}

impl ImportedSpec {
    /// The severity of the worst note.
    pub fn severity(&self) -> Severity {
        self.notes.last().map_or(Severity::Warning, |note| note.severity)
    }

    /// Sorts the notes, removes repeated ones, and puts them above the spec as comments.
    fn with_notes_on_top(mut self) -> Self {
        let mut seen = BTreeSet::new();
        self.notes.retain(|note| seen.insert(note.clone()));
        self.notes.sort_by_key(|note| note.severity);
        self.text = self.notes.iter().map(|note| format!("# {note}\n")).chain([self.text]).collect();
        self
    }
}

/// Generates the spec called `name`, even if it cannot match the input: see [`ImportedSpec::notes`]. Containers keep their platform,
/// unless a spec cannot describe them there.
///
/// # Errors
/// Fails if a server's version is not supported, or if no server is Redis, Valkey or memcached.
pub fn import(
    name: &str,
    stack: &Stack,
    release: Option<Release>,
    today: Date,
) -> Result<ImportedSpec, ImportError> {
    // Only checking a finished spec shows which servers their platform cannot run. Each round moves those to hosts, and
    // generates the spec again.
    let mut obstacles = Obstacles::new();
    let input = check_stack(stack, release, today);
    loop {
        let mut imported = generate(name, stack, &input.diagnostics, &obstacles, release, today)?;
        if !platform::add_unsupported(&imported, &mut obstacles) {
            let lost_findings = notes::only_in_input(&input, &imported);
            imported.notes.extend(lost_findings);
            return Ok(imported.with_notes_on_top());
        }
    }
}

/// One round of [`import`]. The text of the result has no notes yet.
///
/// `findings` are those of `check` for the input. The keys of `obstacles` are indexes in `stack.servers`.
fn generate(
    name: &str,
    stack: &Stack,
    findings: &Diagnostics,
    obstacles: &Obstacles,
    release: Option<Release>,
    today: Date,
) -> Result<ImportedSpec, ImportError> {
    let sources = &stack.sources;
    let mut notes = Vec::new();

    // A scaled service becomes several servers, so `stack_indexes` maps each back to `stack.servers`. Forks, which are
    // other products than Redis, Valkey or memcached, are left out.
    let (servers, stack_indexes) = scale::expand(stack, &mut notes);
    let (forks, supported): (Vec<_>, Vec<_>) =
        servers.into_iter().zip(stack_indexes).partition(|(server, _)| server.is_fork());
    for (fork, _) in forks {
        let error = ImportError::UnsupportedEngine(fork.path().to_owned());
        if supported.is_empty() {
            return Err(error);
        }
        notes.push(Note::at(Severity::Unknown, sources, fork.declaration.span, &error.to_string()));
    }
    let (servers, stack_indexes): (Vec<_>, Vec<_>) = supported.into_iter().unzip();

    // Parse each server, and find out which ones connect to each other.
    let mut secrets = ImportedSecrets::default().for_sources(sources);
    let mut instances = Vec::new();
    for server in &servers {
        instances.push(ImportedInstance::read(
            server,
            target(sources, server, release)?,
            sources,
            &mut secrets,
        ));
    }
    let resolver = link(&mut instances, sources, &mut notes);

    // Choose each server's platform. That decides which of its settings the spec leaves out, or has to state.
    let mut obstacles_by_instance = Obstacles::new();
    for (index, stack_index) in stack_indexes.iter().enumerate() {
        if let Some(reason) = obstacles.get(stack_index) {
            obstacles_by_instance.insert(index, reason.clone());
        }
    }
    for (index, message) in platform::choose(&mut instances, &resolver, obstacles_by_instance) {
        notes.push(Note::at(Severity::Warning, sources, servers[index].declaration.span, &message));
    }
    for instance in &mut instances {
        platform::withhold_provided(instance);
        withhold_stock_lines(instance, sources);
        implied::make_explicit(instance);
    }

    notes.extend(notes::from_readers(stack));
    notes.extend(notes::left_out_managed_caches(stack));
    notes.extend(notes::guessed_version(&instances, release, sources));
    notes.extend(notes::left_out_services(stack));

    // The compiled skeleton shows what a spec derives by itself. Only the differences have to be written.
    let mut draft = build_skeleton(name, &instances, &stack.unreachable, &resolver);
    if let Some(model) = compile_table(&draft.root, sources, today).model {
        let skeleton = rendered_nodes(&model, &draft, &secrets);
        settings::add_settings(&mut draft, &instances, &skeleton);
    }
    clients::add_proxies(&mut draft, &instances, &mut secrets);
    notes.extend(platform::notes(&instances, &draft, sources));
    notes.extend(draft.assumptions.iter().map(Note::warning));
    notes.extend(draft.deviations.iter().map(Note::error));
    let disabled_rules: Vec<&str> =
        repair::repair(&mut draft, findings, sources, today).into_iter().collect();
    if !disabled_rules.is_empty() {
        notes.push(Note::warning(format!(
            "the spec turns these warnings off under `lints`: {}. To see a warning again, remove its entry",
            disabled_rules.join(", ")
        )));
    }

    // The comparison starts from the text, so that it also catches mistakes in the formatting.
    let body = format::to_toml(&draft.root);
    let compiled = compile(Path::new("spec.toml"), &MemoryFiles::new(&[("spec.toml", &body)]), today);
    let nodes = compiled.model.as_ref().map_or_default(|model| rendered_nodes(model, &draft, &secrets));
    let lines = verify::compare(&mut instances, &resolver, &nodes, sources);
    for (index, instance) in instances.iter().enumerate() {
        notes.extend(notes::about_server(instance, &instances, &resolver, nodes.get(&index), sources));
    }
    notes.extend(notes::shared_variables(&instances, &nodes, &secrets));
    notes.extend(notes::differences(&lines).chain(notes::from_check(&compiled)));

    notes.extend(clients::notes(stack));
    let declared: Vec<_> = stack_indexes.iter().map(|index| &stack.servers[*index]).collect();
    let addresses = clients::address_changes(&instances, &declared, &nodes, compiled.model.as_ref());
    let next_step = next_step(&instances);
    let nodes =
        nodes.into_iter().map(|(index, rendered)| (rendered.node.name(), stack_indexes[index])).collect();
    Ok(ImportedSpec { text: body, secrets, lines, notes, addresses, next_step, compiled, nodes })
}

fn next_step(instances: &[ImportedInstance<'_>]) -> Option<&'static str> {
    if instances.iter().all(|instance| instance.platform.has_plain_files()) {
        Some(PLAIN_FILES_STEP)
    } else if instances.iter().any(|instance| instance.server.is_named_container()) {
        Some(MOVE_IN_STEP)
    } else {
        None
    }
}

/// Resolves the links between servers, and gives each primary the address that it is assumed to have.
fn link(instances: &mut [ImportedInstance<'_>], sources: &Sources, notes: &mut Vec<Note>) -> Resolver {
    let endpoints = instances.iter().map(|instance| instance.endpoint.clone()).collect();
    let resolver = Resolver::new(endpoints).with_assumptions();
    for (index, address) in resolver.assumed_addresses() {
        instances[index].address = Some(address.host.clone());
        let message = "the spec assumes that this is the primary whose address the replicas or sentinels name: \
                       check the address of its host in the spec";
        notes.push(Note::at(Severity::Warning, sources, instances[index].server.declaration.span, message));
    }
    addresses::add_from_sentinels(instances);
    resolver
}

/// Keeps obsolete lines of the stock redis.conf out of the spec. They have no effect, and `check` ignores them in a
/// server's own file, but would warn about them in a spec.
fn withhold_stock_lines(instance: &mut ImportedInstance<'_>, sources: &Sources) {
    for (key, lines) in &instance.lines.deciding {
        if lines.spans.iter().all(|span| STOCK_LINES.contains(&sources.line(*span))) {
            instance.withheld.insert(key.clone(), LineOutcome::Redundant);
        }
    }
}

/// The engine, version and build of a server: what it reports if it runs, and otherwise what is stated or guessed.
fn target(
    sources: &Sources,
    server: &ExistingServer,
    release: Option<Release>,
) -> Result<Target, ImportError> {
    if let Some(running) = &server.live {
        return Ok(running.target());
    }
    let mut target = target_for_import(sources, server, release)
        .map_err(|release| ImportError::UnsupportedRelease { path: server.path().to_owned(), release })?;
    // `check` assumes every module that the server might have. The spec should only have modules if the server loads any.
    let loads_module = server.has_modules() || server.lines().any(|(_, line)| line.has_name(LOADMODULE));
    if server.kind != ConfigKind::Memcached && !loads_module {
        target.build.modules = Modules::NONE;
    }
    Ok(target)
}

/// Compiles a spec that has no text yet.
fn compile_table(root: &RawTable, sources: &Sources, today: Date) -> Compiled {
    let main = Some(Span::default());
    let layers =
        Layers { sources: sources.clone(), root: root.clone(), main_file_span: main, ..Layers::default() };
    compile_layers(layers, Diagnostics::default(), None, today, |_| ())
}

#[cfg(test)]
mod tests;
