//! Turns a merged service into a container.

use cachewright_diagnostic::{MappedText, Provenance, Spanned};
use cachewright_model::runtime::ProbeKind;
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog::image::ImageReference;

use super::dotenv;
use super::merge::is_reset;
use super::mounts::Mounts;
use super::network::{self, Links};
use super::project::{Project, Service};
use crate::process::{Container, Environment, ExecProbe, shell};
use crate::readers::capabilities::dropped_setuid;
use crate::readers::dockerfile::Build;
use crate::readers::interpolation::{LimitExceeded, VALUE_OVERHEAD_BYTES};
use crate::readers::quantity::parse_binary_size;
use crate::readers::{dockerfile, other_keys};
use crate::yaml::Yaml;
use crate::{FileKind, Loader, ReadError};

/// The keys of a service that become a part of its server or its runtime, or that do not change its container.
const INTERPRETED: [&str; 21] = [
    "command",
    "configs",
    "depends_on",
    "deploy.replicas",
    "deploy.resources.limits.memory",
    "entrypoint",
    "environment",
    "extends",
    "image",
    "mem_limit",
    "network_mode",
    "ports",
    "pull_policy",
    "read_only",
    "scale",
    "secrets",
    "tmpfs",
    "ulimits.nofile",
    "volumes",
    "volumes_from",
    "working_dir",
];

impl Service {
    /// Whether this is an SQL database without a volume, which shows that the project's data is not meant to last.
    pub(super) fn is_disposable_database(&self) -> bool {
        const SQL_IMAGES: [&str; 5] = ["postgres", "postgis", "mysql", "mariadb", "pgvector"];
        let Some(image) = self.definition["image"].as_str() else { return false };
        let name = ImageReference::parse(image).name;
        SQL_IMAGES.iter().any(|sql| name.ends_with(sql)) && self.definition["volumes"].is_null()
    }

    /// False for a fragment that only adds networks, labels or the like to a service in another file.
    pub(super) fn can_affect_server(&self) -> bool {
        let keys = [
            "image",
            "build",
            "extends",
            "entrypoint",
            "command",
            "environment",
            "env_file",
            "volumes",
            "configs",
            "ports",
            "network_mode",
        ];
        keys.iter().any(|key| !self.definition[key].is_null())
    }

    /// Starts with the container of the image or Dockerfile, and applies the keys of the service to it.
    pub(super) fn to_container(
        &self,
        project: &Project,
        mounts: &Mounts<'_>,
        links: &Links<'_>,
        loader: &mut Loader<'_>,
    ) -> Result<Container, LimitExceeded> {
        let mut container = Container { name: self.name.clone(), ..self.image(project, loader)? };
        container.runtime.platform = cachewright_platforms::compose::platform();
        container.unknowns.extend_from_slice(&self.unknowns);
        self.add_environment(&mut container.env, project, loader)?;
        for line in ["entrypoint", "command"].iter().filter_map(|key| self.definition[key].text()) {
            project.budget.spend(line.split_whitespace().count() * VALUE_OVERHEAD_BYTES, line.span())?;
        }

        set_command(&self.definition, &mut container);
        set_health_check(&self.definition["healthcheck"], &mut container);
        set_limits(&self.definition, &mut container);
        // All other keys are only recorded, so that `diff` notices edits to them.
        other_keys::add_mapping(&mut container.runtime.other_keys, &self.definition, &INTERPRETED);
        network::configure(self, links, &mut container);
        mounts.add_to(&mut container, self, loader);

        for hook in self.definition["post_start"].items() {
            project.budget.spend(container.files.clone_size() + VALUE_OVERHEAD_BYTES, hook.span)?;
            let args = arguments(&hook["command"], &mut container.unknowns);
            container.run_hook(args.unwrap_or_default(), loader);
        }
        Ok(container)
    }

    /// The container as its image or Dockerfile defines it. If neither can be read, any of its settings may differ.
    fn image(&self, project: &Project, loader: &mut Loader<'_>) -> Result<Container, LimitExceeded> {
        let image = self.definition["image"].text().cloned();
        let build = &self.definition["build"];
        let (span, reason) = if !build.is_null() {
            match self.build(project, loader) {
                Ok(build) => return build.run(&project.budget, loader),
                Err(error) => (build.span, format!("cannot read its Dockerfile: {error}")),
            }
        } else if let Some(image) = image {
            return Ok(Container { image, ..Container::default() });
        } else {
            (self.name.span(), "its image is set in another file".to_owned())
        };
        Ok(Container {
            image: image.unwrap_or_else(|| MappedText::unknown(&self.name, span)),
            unknowns: vec![Unknown::new(UnknownScope::AnySetting, span, reason)],
            ..Container::default()
        })
    }

    /// The arguments with which Compose builds the image.
    fn build(&self, project: &Project, loader: &mut Loader<'_>) -> Result<Build, ReadError> {
        let build = &self.definition["build"];
        let context =
            project.resolve_path(build["context"].text().unwrap_or(&MappedText::derived(".", build.span)))?;
        // Version 1 has `dockerfile` next to `build`.
        let name =
            build["dockerfile"].as_str().or(self.definition["dockerfile"].as_str()).unwrap_or("Dockerfile");
        let dockerfile = match build["dockerfile_inline"].text() {
            Some(text) => text.clone(),
            None => {
                let mut load = |name| loader.load(&context.join(name), FileKind::Manifest, build.span);
                match load(name) {
                    // BuildKit also tries the default name in lower case.
                    Err(ReadError::NotFound) if name == "Dockerfile" => load("dockerfile")?.text,
                    file => file?.text,
                }
            }
        };
        // An argument without a value keeps the Dockerfile's default.
        let args = build["args"].entries().iter().filter_map(|(name, value)| {
            Some((name.to_string(), value.text().or(self.variables.values.get(name.as_str()))?.clone()))
        });
        Ok(Build {
            name: self.name.clone(),
            dockerfile,
            contexts: vec![context],
            args: args.collect(),
            target: build["target"].as_str().filter(|target| !target.is_empty()).map(str::to_lowercase),
        })
    }

    fn add_environment(
        &self,
        env: &mut Environment,
        project: &Project,
        loader: &mut Loader<'_>,
    ) -> Result<(), LimitExceeded> {
        if let Some(hostname) = self.definition["hostname"].text() {
            env.set("HOSTNAME", hostname.clone(), None);
        }
        if !self.definition["env_file"].is_null() {
            self.add_env_files(env, project, loader)?;
        }
        let environment = &self.definition["environment"];
        for (name, value) in environment.entries().iter().filter(|(_, value)| !is_reset(value)) {
            let value = value.text().cloned().unwrap_or_else(|| self.variables.get(name, name.span()));
            // A name that comes before the service is in a YAML anchor, which other services probably use too. So it gets no
            // span, and is never reported as unused.
            let declared_at = Some(name.span()).filter(|span| *span > self.name.span());
            env.set(name, value, declared_at);
        }
        // A name that is itself an unknown variable may set anything.
        let mut names = environment.entries().iter().map(|(name, _)| name).chain(environment.text());
        if let Some(unknown) = names.find(|name| name.known().is_none()) {
            env.unread_source = Some(unknown.span());
        }
        Ok(())
    }

    fn add_env_files(
        &self,
        env: &mut Environment,
        project: &Project,
        loader: &mut Loader<'_>,
    ) -> Result<(), LimitExceeded> {
        let mut scope = self.variables.try_clone(&project.budget, self.name.span())?;
        for entry in self.definition["env_file"].items() {
            let Some(path) = entry.shorthand_for("path").text() else { continue };
            // Even with `required: false`, the file probably exists where the project runs.
            let Ok(file) = project.read(path, FileKind::Confidential, loader) else {
                env.unread_source = Some(path.span());
                continue;
            };
            let assignments = if entry["format"].as_str() == Some("raw") {
                let lines = file.text.lines().filter_map(|line| line.split_once('='));
                lines.map(|(name, value)| (name.to_owned(), file.text.slice_ref(value))).collect()
            } else {
                dotenv::evaluate(&file.text, &scope, &project.budget)?
            };
            for (name, value) in assignments {
                env.set(&name, value.clone(), None);
                scope.values.entry(name).or_insert(value);
            }
        }
        Ok(())
    }
}

/// Applies `entrypoint`, `command` and `working_dir` on top of what a Dockerfile has set.
fn set_command(service: &Yaml, container: &mut Container) {
    let entrypoint = arguments(&service["entrypoint"], &mut container.unknowns);
    let command = arguments(&service["command"], &mut container.unknowns).filter(|args| !args.is_empty());
    let replaces_entrypoint = entrypoint.as_ref().is_some_and(|args| !args.is_empty());
    // A new entrypoint also discards the image's command. Docker keeps that command if the entrypoint is only cleared.
    if command.is_some() || replaces_entrypoint {
        container.command = command;
    }
    // An empty entrypoint is only applied if we know the command, because `Container` drops the image's command for any
    // entrypoint.
    if replaces_entrypoint || (entrypoint.is_some() && container.command.is_some()) {
        container.entrypoint = entrypoint;
    }
    if let Some(dir) = service["working_dir"].as_str() {
        container.working_dir = Some(dir.into());
    }
}

/// The words of a command that is either a list or a string. `None` if it is not set, or cannot be split.
fn arguments(command: &Yaml, unknowns: &mut Vec<Unknown>) -> Option<Vec<MappedText>> {
    if command.is_null() {
        return None;
    }
    let Some(line) = command.text() else {
        return Some(command.items().iter().filter_map(Yaml::text).cloned().collect());
    };
    let words = shell::split_compose_command(line);
    if words.is_none() {
        let span = command.span.shrink_to_start();
        unknowns.push(Unknown::new(UnknownScope::AnySetting, span, "its command has an unclosed quote"));
    }
    words
}

/// Replaces or disables the health check of the Dockerfile. Without `test`, that check stays.
fn set_health_check(check: &Yaml, container: &mut Container) {
    let test: Vec<MappedText> = check["test"].one_or_many().iter().filter_map(Yaml::text).cloned().collect();
    let args = match test.as_slice() {
        _ if check["disable"].is_true() => None,
        [] => return,
        [form, ..] if form.as_str() == "NONE" => None,
        [form, args @ ..] if form.as_str() == "CMD" => Some(args.to_vec()),
        // A plain string, or `CMD-SHELL` and a script.
        [script] | [_, script, ..] => Some(dockerfile::shell_command(script)),
    };
    let probe = args.map(|args| ExecProbe { kind: ProbeKind::Health, args, span: check["test"].span });
    container.exec_probes = probe.into_iter().collect();
}

/// Applies the keys on how the container runs: its limits, replicas, read-only root, restart policy and placement.
fn set_limits(service: &Yaml, container: &mut Container) {
    let runtime = &mut container.runtime;
    let limits = &service["deploy"]["resources"]["limits"];
    let memory = limits["memory"].text().or(service["mem_limit"].text());
    if let Some(memory) = memory.filter(|memory| memory.has(Provenance::Unknown)) {
        runtime.limits.unread_memory = Some(memory.span());
        let reason = "its memory limit depends on a variable";
        container.unknowns.push(Unknown::new(UnknownScope::Runtime, memory.span(), reason));
    }
    runtime.limits.memory = parse(memory, parse_binary_size);
    let open_files = service["ulimits"]["nofile"].shorthand_for("hard").text();
    runtime.limits.open_files = parse(open_files, |count| count.parse().ok());
    let replicas = service["deploy"]["replicas"].text().or(service["scale"].text());
    runtime.placement.replicas = parse(replicas, |count| count.parse().ok());
    runtime.files.read_only_root = service["read_only"].is_true().then_some(service["read_only"].span);
    // A Dockerfile may set a user too.
    let is_root =
        service["user"].as_str().is_none_or(|user| matches!(user.split(':').next(), Some("0" | "root")));
    if is_root && service["build"].is_null() && !service["privileged"].is_true() {
        runtime.image.root_without_setuid = dropped_setuid(&service["cap_drop"], &service["cap_add"]);
    }
    let policy = service["deploy"]["restart_policy"]["condition"].text().or(service["restart"].text());
    runtime.start.auto_restart = policy.filter(|policy| restarts(policy)).map(MappedText::span);
    runtime.placement.may_run_apart =
        !service["profiles"].is_null() || !service["deploy"]["placement"].is_null();
}

/// Whether a restart policy starts a container again after a crash.
fn restarts(policy: &str) -> bool {
    matches!(policy, "always" | "any" | "unless-stopped") || policy.starts_with("on-failure")
}

fn parse<T>(text: Option<&MappedText>, parser: impl Fn(&str) -> Option<T>) -> Option<Spanned<T>> {
    text.and_then(|text| Some(Spanned::new(parser(text)?, text.span())))
}
