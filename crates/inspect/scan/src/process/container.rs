//! A container as Compose, Kubernetes or a Dockerfile declares it, and the servers that it starts.
//!
//! `Container::servers` is the entry point. `start` follows the command through the scripts of the user and of the
//! image. `server` then reads each server that is called. If no call is found, `unread_server` decides whether the
//! container still runs a server, with unknown settings.
//!
//! An image's *facts* are its entry in schemas/images.toml. A *stock* image is one of those, unmodified. A server's
//! `Runtime` describes what is around it, such as mounts, ports and probes.

use std::path::PathBuf;

use cachewright_diagnostic::{MappedText, Provenance, Span, Spanned, Syntax};
use cachewright_model::runtime::{Mount, NetworkMode, ProbeKind, Runtime, Storage, Workload};
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog::Engine;
use cachewright_servers::catalog::image::{Product, is_tool_name};
use cachewright_servers::names::LOADMODULE;

use super::container_image::ContainerImage;
use super::shell::Invocation;
use super::{Environment, FileSystem, Process, image_script, inspect, shell};
use crate::glance::{extension, mentions_server};
use crate::server::{exits_immediately, server_binary};
use crate::unknown_values::without_numbers;
use crate::{ConfigKind, ExistingServer, FileKind, Loader};

/// An image's scripts and the user's may call each other without end.
const MAX_SCRIPT_CALLS: usize = 16;
/// These variables can make any program run other code.
const LOADER_VARIABLES: [&str; 4] = ["BASH_ENV", "LD_LIBRARY_PATH", "LD_PRELOAD", "PATH"];
/// Parts of the commands that start services, whose own configuration we do not read.
const SERVICE_MANAGERS: [&str; 7] =
    ["supervisord", "s6-svscan", "runsvdir", "my_init", "/init", "service ", "systemd"];

/// A container in the form that all readers produce.
#[derive(Debug, Clone, Default)]
pub(crate) struct Container {
    /// The name of the service, or of the workload and container, located at its declaration. All pods of a template
    /// have the same name.
    pub name: MappedText,
    /// For a Dockerfile, the base image.
    pub image: MappedText,
    /// Whether a Dockerfile adds to `image`.
    pub is_built: bool,
    /// The server whose package the Dockerfile installs.
    pub installed_engine: Option<Engine>,
    /// Whether it looks like a sidecar or a web application, so that only a command can show it to be a server.
    pub is_likely_client: bool,
    /// `None` keeps the image's. Setting it also discards the image's command.
    pub entrypoint: Option<Vec<MappedText>>,
    pub command: Option<Vec<MappedText>>,
    pub env: Environment,
    pub files: FileSystem,
    pub working_dir: Option<PathBuf>,
    /// Every DNS name and IP address of this container or pod, the most specific first.
    pub addresses: Vec<String>,
    pub exec_probes: Vec<ExecProbe>,
    pub runtime: Runtime,
    pub unknowns: Vec<Unknown>,
}

/// A health check that runs a command in the container.
#[derive(Debug, Clone)]
pub(crate) struct ExecProbe {
    pub kind: ProbeKind,
    pub args: Vec<MappedText>,
    pub span: Span,
}

/// Where a container's command leads.
#[derive(Default)]
struct Startup {
    server_calls: Vec<Invocation>,
    /// The scripts and programs that could not be read.
    unfollowed: Vec<Unknown>,
    /// What `redis-cli` changes on a local server.
    remote_changes: Vec<Unknown>,
    /// The paths of the image's own scripts that ran.
    image_scripts: Vec<MappedText>,
    /// Whether a script of the image starts the server without a shell in between. Only then does it add modules.
    is_started_by_image: bool,
    /// Whether cachewright's container.sh starts the server.
    runs_own_script: bool,
}

impl Container {
    /// The servers that the container starts. Empty for applications, sidecars and clients.
    ///
    /// Follows the command, and reads a server for each call of one. Without such a call, and for a fork such as
    /// `KeyDB`, the result is at most one server with unknown settings.
    pub(crate) fn servers(self, loader: &mut Loader<'_>) -> Vec<ExistingServer> {
        let image = ContainerImage::new(&self);
        if image.product.is_none() && !self.is_built && !self.mentions_server() {
            loader.other_containers.insert(self.name.as_str().into());
            return Vec::new();
        }
        let mut startup = self.start(&image, loader);
        let names_server =
            self.command.iter().flatten().next().is_some_and(|program| server_binary(program).is_some());
        if startup.server_calls.is_empty() && names_server && !startup.unfollowed.is_empty() {
            // An entrypoint that cannot be read most likely ends by running the command, so start again with the
            // command alone. The entrypoint may have edited any line before that.
            let reasons = startup
                .unfollowed
                .into_iter()
                .map(|unknown| Unknown { scope: UnknownScope::AnyLine, ..unknown });
            let unknowns = self.unknowns.iter().cloned().chain(reasons).collect();
            return Container { entrypoint: self.command.clone(), command: None, unknowns, ..self }
                .servers(loader);
        }
        if startup.server_calls.is_empty() || matches!(image.product, Some(Product::Fork(_))) {
            // The container may be a client that reconfigures a server on `localhost`. In a pod, that is the server at
            // the pod's address. Outside a pod, a client has no local server, so its host is one that we could not
            // read.
            let is_sidecar = self.runtime.platform.has_pods() && self.runtime.network.mode.is_some();
            let host = if is_sidecar { self.addresses.first() } else { None };
            loader.client_changes.add(host.map(String::as_str), startup.remote_changes.drain(..));
            let server = self.unread_server(&image, startup, loader);
            loader.other_containers.extend(server.is_none().then(|| self.name.as_str().into()));
            return server.into_iter().collect();
        }
        startup.server_calls.iter().map(|call| self.server(&image, &startup, call, loader)).collect()
    }

    /// Notes what a command that runs after the start changes on the server.
    pub(crate) fn run_hook(&mut self, args: Vec<MappedText>, loader: &mut Loader<'_>) {
        if !args.is_empty() {
            // No program is a target, because only the side effects matter.
            let hook = Process { args, ..self.process(&ContainerImage::new(self)) };
            self.unknowns.extend(shell::trace(hook, &|_| false, loader).remote_changes);
        }
    }

    /// Follows an init container or a `RUN` instruction, and returns the state in which it exits.
    pub(crate) fn run_to_completion(&self, loader: &mut Loader<'_>) -> Process {
        let process = self.process(&ContainerImage::new(self));
        shell::trace(Process { args: self.own_args().cloned().collect(), ..process }, &|_| false, loader).end
    }

    /// The entrypoint and the command that the user has set, without the image's defaults.
    pub(super) fn own_args(&self) -> impl Iterator<Item = &MappedText> {
        self.entrypoint.iter().chain(&self.command).flatten()
    }

    /// Whether its name or command has the name of an engine. This saves following the scripts of every application.
    fn mentions_server(&self) -> bool {
        let mut texts = self.own_args().chain([&self.name]);
        texts.any(|text| Engine::ALL.iter().any(|engine| text.contains(engine.name())))
    }

    /// The process that the container starts with.
    fn process(&self, image: &ContainerImage<'_>) -> Process {
        let image_dir = image.facts.and_then(|facts| facts.working_dir.clone()).unwrap_or_else(|| "/".into());
        let mut files = self.files.clone();
        files.is_stock_image = image.stock().is_some();
        let fixed =
            self.runtime.files.mounts.iter().filter(|mount| mount.is_read_only || mount.is_single_file);
        files.fixed_paths = fixed.map(|mount| mount.path.clone()).collect();
        Process {
            args: image.args(),
            env: self.env.clone(),
            files,
            working_dir: self.working_dir.clone().unwrap_or(image_dir),
            unknowns: self.unknowns.clone(),
        }
    }

    /// Alternates between the user's scripts and the image's until only servers are left.
    fn start(&self, image: &ContainerImage<'_>, loader: &mut Loader<'_>) -> Startup {
        let is_target = |path: &str| server_binary(path).is_some() || image.script_at(path).is_some();
        let mut startup = Startup::default();
        let mut pending =
            vec![Invocation { process: self.process(image), is_last_command: true, shell_parent: None }];
        while let Some(parent) = pending.pop() {
            let trace = shell::trace(parent.process, &is_target, loader);
            startup.unfollowed.extend(trace.unfollowed);
            startup.remote_changes.extend(trace.remote_changes);
            startup.runs_own_script |= trace.runs_own_script;
            for mut call in trace.invocations {
                // A server is only the last command if every script on the way to it was.
                call.is_last_command &= parent.is_last_command;
                call.shell_parent = parent.shell_parent.or(call.shell_parent);
                let program = call.process.args.first().cloned().unwrap_or_default();
                match image.script_at(&program).zip(image.spanned_facts()) {
                    Some(_) if startup.image_scripts.len() == MAX_SCRIPT_CALLS => {
                        let reason = format!(
                            "its scripts call the image's entrypoint more often than cachewright's limit of {MAX_SCRIPT_CALLS} times"
                        );
                        startup.unfollowed.push(Unknown::new(
                            UnknownScope::AnySetting,
                            program.span(),
                            reason,
                        ));
                    }
                    Some((steps, facts)) => {
                        image_script::run(steps, facts, image.release, &mut call.process, loader);
                        startup.image_scripts.push(program);
                        let next = call.process.args.first();
                        startup.is_started_by_image |= next.is_some_and(|next| server_binary(next).is_some());
                        pending.push(call);
                    }
                    None if exits_immediately(&call.process.args) => {}
                    None => startup.server_calls.push(call),
                }
            }
        }
        startup
    }

    /// The span of the user's command, if it replaces the one with which the image would load its modules. Only for
    /// images that are chosen for their modules: with Redis 8, a server without them may well be intended.
    fn command_without_modules(&self, image: &ContainerImage<'_>, server: &ExistingServer) -> Option<Span> {
        let is_for_modules = image.facts?.is_for_modules();
        let loads_modules = server.module_image.is_some() || server.last_line(&[LOADMODULE]).is_some();
        let is_dropped = is_for_modules && server.kind == ConfigKind::Server && !loads_modules;
        if is_dropped { self.own_args().next().map(MappedText::span) } else { None }
    }

    /// Reads the server that one call starts, and fills in its `Runtime` with what the rules need to know about the
    /// container.
    fn server(
        &self,
        image: &ContainerImage<'_>,
        startup: &Startup,
        call: &Invocation,
        loader: &mut Loader<'_>,
    ) -> ExistingServer {
        let mut server = ExistingServer::for_program(&self.name, &call.process.args);
        self.attach(&mut server, image);
        if startup.is_started_by_image && server.kind == ConfigKind::Server {
            server.module_image = image.facts;
        }
        let unread_files = server.load(&call.process, loader);

        // A file is only certainly missing if nothing that we could not follow may have created it.
        if let Some(facts) = image.stock()
            && call.process.files.is_stock_image
            && call.process.unknowns.is_empty()
        {
            loader
                .diagnostics
                .extend(unread_files.iter().find_map(|file| self.diagnose_missing(file, facts)));
        }
        image.complete(&mut server, loader);

        let mut runtime = server.runtime.take().unwrap_or_default();
        // An automatic restart is harmless with our own scripts, which refuse to start a primary that has lost its
        // data.
        if startup.runs_own_script {
            runtime.start.auto_restart = None;
        }
        // The entrypoints only leave root for the plain name of their own command.
        let program = call.process.args.first().map(MappedText::as_str);
        if !startup.is_started_by_image || image.facts.map(|facts| facts.command.as_str()) != program {
            runtime.image.root_without_setuid = None;
        }
        runtime.start.is_last_command = call.is_last_command;
        runtime.start.shell_parent = call.shell_parent.filter(|command| !self.execs_implicitly(*command));
        runtime.files.placed_files = inspect::placed_files(&server, &call.process);
        runtime.start.declares_default_user = server.declares_default_user();
        runtime.image.directives = inspect::image_directives(&server, image.span, &loader.sources);
        for probe in &self.exec_probes {
            runtime.probes.extend(probe.analyze(self.process(image), &self.addresses, loader));
        }
        // The servers of one container share its network.
        if startup.server_calls.len() > 1 {
            runtime.network.mode.get_or_insert(Spanned::new(NetworkMode::Shared, self.name.span()));
        }
        // A custom image has its own working directory.
        if image.facts.is_none() && self.working_dir.is_none() {
            runtime.files.working_dir = None;
        }

        // An image's variables only have an effect if the script that reads them has run.
        let facts_if_script_ran = image
            .facts
            .filter(|facts| startup.image_scripts.iter().any(|path| facts.command.ends_with(path.as_str())));
        runtime.image.flags_variable = facts_if_script_ran.and_then(|facts| facts.flags_variable.as_deref());
        runtime.image.primary_password_variable = facts_if_script_ran
            .and_then(|facts| facts.primary_variables.as_ref())
            .and_then(|(host, password)| call.process.env.contains(host).then_some(password.as_str()));

        // A second server, or a part that we could not read, might use what looks unused, or provide what looks missing.
        let is_fully_read = server.unknowns.iter().all(|unknown| unknown.scope == UnknownScope::Version);
        if startup.server_calls.len() == 1 && is_fully_read {
            self.record_unused_and_missing(&mut runtime, &server, image, &call.process, loader);
        }
        server.runtime = Some(runtime);
        server
    }

    /// Records what the container has that its only server does not use, and what that server needs but does not get.
    fn record_unused_and_missing(
        &self,
        runtime: &mut Runtime,
        server: &ExistingServer,
        image: &ContainerImage<'_>,
        process: &Process,
        loader: &mut Loader<'_>,
    ) {
        runtime.start.unused_variables = unused_variables(&process.env);
        // Whoever runs an image may give it another command.
        let unused = self.unused_config_files(server, loader);
        runtime.files.unused_config_files = if runtime.is_image_only { Vec::new() } else { unused };
        runtime.image.command_without_modules = self.command_without_modules(image, server);
        runtime.start.unexpanded_passwords = inspect::unexpanded_passwords(server, &loader.sources);
        if image.facts.is_some() && runtime.has_known_mounts() {
            let unset = self.diagnose_unset_password(process, &loader.sources);
            runtime.start.has_unset_password = unset.is_some();
            loader.diagnostics.extend(unset);
        }
        // Only for an image without configuration files of its own do we know which directories it lacks.
        let is_official = image.stock().is_some_and(|facts| facts.own_files.is_empty());
        if is_official && runtime.has_known_mounts() && self.starts_server_directly() {
            runtime.files.missing_dirs = inspect::missing_dirs(server, &process.files);
        }
    }

    fn is_job_or_tool(&self) -> bool {
        let is_job = self
            .runtime
            .placement
            .workload
            .is_some_and(|kind| matches!(*kind, Workload::Job | Workload::CronJob));
        is_job || self.name.rsplit('/').next().is_some_and(is_tool_name)
    }

    /// For a container in which no call of a server was found: the server that the image is for, with unknown settings.
    /// `None` if the container evidently does something else.
    fn unread_server(
        &self,
        image: &ContainerImage<'_>,
        startup: Startup,
        loader: &mut Loader<'_>,
    ) -> Option<ExistingServer> {
        // A service manager probably starts the server whose package the Dockerfile installs.
        let runs_services =
            startup.unfollowed.iter().any(|unknown| may_start_services(loader.sources.slice(unknown.span)));
        let supervised_engine = if runs_services { self.installed_engine } else { None };
        let (engine, may_start_server) = match image.product.or(supervised_engine.map(Product::Engine))? {
            // No server was called, so only something that we could not follow may start one.
            Product::Engine(engine) => (Some(engine), !startup.unfollowed.is_empty()),
            // We do not know the programs of a fork, so any command but its client may be its server.
            Product::Fork(_) => (None, !self.own_args().any(|arg| arg.contains("-cli "))),
        };
        let is_client = self.is_likely_client && supervised_engine.is_none();
        let runs_other_command =
            self.own_args().next().is_some() && (self.is_job_or_tool() || !may_start_server);
        if is_client || runs_other_command {
            return None;
        }

        if image.facts.is_some() {
            loader.diagnostics.extend(self.diagnose_program());
        }
        let is_sentinel =
            self.own_args().chain([&self.name, &self.image]).any(|text| text.contains("sentinel"));
        let mut server = ExistingServer::unread(&self.name, engine, is_sentinel, loader);
        self.attach(&mut server, image);
        server.unknowns = [self.unknowns.clone(), startup.unfollowed].concat();

        let mut may_edit_lines = false;
        // Whatever starts the server probably gives it the one file that is there for it, perhaps after editing it.
        if let [file] = &self.unused_config_files(&server, loader)[..]
            && let Ok(text) = self.files.read(file, FileKind::ServerConfig, loader)
            && engine.is_some_and(|engine| engine != Engine::Memcached)
        {
            server.add_config(&text, Syntax::RedisConf, &self.process(image), loader);
            may_edit_lines = true;
        }
        image.complete(&mut server, loader);
        if may_edit_lines {
            for unknown in &mut server.unknowns {
                if unknown.scope == UnknownScope::AnySetting {
                    unknown.scope = UnknownScope::AnyLine;
                }
            }
        }
        // If nothing unknown could hide the call of a server, the container does not run one.
        let hides_settings = server
            .unknowns
            .iter()
            .any(|unknown| matches!(unknown.scope, UnknownScope::AnySetting | UnknownScope::AnyLine));
        hides_settings.then_some(server)
    }

    /// Gives a server its release, addresses and runtime, which follow from the container alone.
    fn attach(&self, server: &mut ExistingServer, image: &ContainerImage<'_>) {
        // Valkey also installs itself as `redis-server`, so the image shows the engine better than the program does.
        // That does not hold for memcached in an image of Redis, or the other way around.
        if let Some(Product::Engine(engine)) = image.product
            && (engine == Engine::Memcached) == (server.kind == ConfigKind::Memcached)
        {
            server.engine = Some(engine);
            server.release = image.release.map(|release| Spanned::new(release, image.span));
        }
        let mut runtime = self.runtime.clone();
        runtime.image.known = image.spanned_facts();
        runtime.image.name = Some(self.image.clone());
        runtime.image.retirement = image.retirement();
        // Docker creates an anonymous volume for the `VOLUME` of an image, unless something else is mounted there.
        if let Some(path) = runtime.image_volume()
            && runtime.platform.capabilities().creates_image_volumes
            && !runtime.is_image_only
            && runtime.files.mounts.iter().all(|mount| mount.path != path)
        {
            runtime.files.mounts.push(Mount::new(path.to_owned(), Storage::Ephemeral, image.span));
        }
        self.record_command(&mut runtime);
        self.record_environment(&mut runtime);
        server.addresses.clone_from(&self.addresses);
        server.runtime = Some(runtime);
    }

    /// Records the command, so that `diff` notices edits to the parts that are not server settings.
    fn record_command(&self, runtime: &mut Runtime) {
        let args: Vec<&str> = self.own_args().map(MappedText::as_str).collect();
        let span = self.own_args().next().unwrap_or(&self.name).span();
        // `PROGRAM` only changes if the command does something else besides starting the server. `COMMAND` changes with
        // any edit.
        let program = without_server_calls(&args);
        if !program.is_empty() {
            runtime.other_keys.add(Runtime::PROGRAM, program, span);
        }
        let command: Vec<_> = self.own_args().map(without_numbers).collect();
        runtime.other_keys.add(Runtime::COMMAND, command, span);
    }

    /// Records the variables, so that `diff` notices edits to them.
    fn record_environment(&self, runtime: &mut Runtime) {
        for (name, variable) in &self.env.variables {
            let span = variable.declared_at.unwrap_or(self.name.span());
            let value = without_numbers(&variable.value);
            // A line of an env file may be a secret as a whole, so such variables are recorded together, without their
            // names. Those that can load other code are always named.
            let is_hidden = variable.declared_at.is_none() || variable.value.has(Provenance::Confidential);
            if is_hidden && !LOADER_VARIABLES.contains(&name.as_str()) {
                runtime.other_keys.add(Runtime::ENVIRONMENT, (name, value), span);
            } else {
                let path = format!("{}.{name}", Runtime::ENVIRONMENT);
                runtime.other_keys.add(&path, value, span);
            }
        }
    }
}

fn may_start_services(command: &str) -> bool {
    mentions_server(command) || SERVICE_MANAGERS.iter().any(|name| command.contains(name))
}

/// Whether a word runs a server from a directory that packages and images do not use, or with a prefix of systemd.
pub(crate) fn is_unusual_binary(word: &str) -> bool {
    let Some((dir, _)) = word.rsplit_once('/') else { return false };
    let is_usual_dir =
        ["/bin", "/usr/bin", "/usr/local/bin"].contains(&dir) || dir.starts_with("/opt/bitnami/");
    server_binary(word).is_some() && !is_usual_dir
}

/// The words of a command line or script that are not a server, its options, or the shell around them.
fn without_server_calls<'a>(args: &[&'a str]) -> Vec<&'a str> {
    const WRAPPERS: [&str; 8] =
        ["sh", "bash", "/bin/sh", "/bin/bash", "-c", "exec", "docker-entrypoint.sh", "\\"];
    // An image adds its server to a command that starts with an option or a file.
    let mut is_in_call =
        args.first().is_some_and(|first| first.starts_with('-') || extension(first.as_ref()) == "conf");
    let mut is_in_substitution = false;
    let mut others = Vec::new();
    for line in args.iter().flat_map(|arg| arg.split_inclusive('\n')) {
        for word in line.split_whitespace().take_while(|word| *word != "#") {
            is_in_call |= server_binary(word).is_some();
            is_in_substitution |= word.contains("$(");
            let starts_program = word.contains([';', '|', '`']) || word.contains("&&") || word == "&";
            // These count even inside the call of a server, because its settings do not show what they do.
            let has_other_effect =
                starts_program || is_in_substitution || edits_variable(word) || is_unusual_binary(word);
            let is_other_command = !is_in_call && !WRAPPERS.contains(&word);
            if has_other_effect || is_other_command {
                others.push(word);
            }

            if word.contains(')') {
                is_in_substitution = false;
            }
            if word.ends_with([';', '|', '&']) {
                is_in_call = false;
            }
        }
        let ends_command = line.ends_with('\n') && !line.trim_end().ends_with('\\');
        if ends_command {
            is_in_call = false;
        }
    }
    others
}

/// Whether a word takes only a part of a variable, as `${PASSWORD%%*}` does.
fn edits_variable(word: &str) -> bool {
    word.split("${").skip(1).any(|expansion| {
        let operator = expansion.trim_start_matches(|c: char| c.is_alphanumeric() || c == '_');
        !["}", "-", ":-", "?", ":?"].iter().any(|plain| operator.starts_with(plain))
    })
}

fn unused_variables(env: &Environment) -> Vec<Spanned<String>> {
    let unused =
        env.variables.iter().filter(|(_, variable)| !variable.is_used && !variable.value.trim().is_empty());
    unused.filter_map(|(name, variable)| Some(Spanned::new(name.clone(), variable.declared_at?))).collect()
}
