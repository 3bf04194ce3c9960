//! Ansible tasks that start a server, as a container or as a plain command. Jinja expressions are unknown values.

use cachewright_diagnostic::MappedText;

use super::compose;
use super::dockerfile::shell_command;
use crate::loader::InputFile;
use crate::process::{FileEntry, Process, shell};
use crate::readers::interpolation::{Budget, LimitExceeded, SERVER_BYTES, VALUE_OVERHEAD_BYTES};
use crate::server::{exits_immediately, server_binary};
use crate::yaml::{Yaml, YamlValue};
use crate::{ExistingServer, Loader};

/// The keys of a play or a block whose value is a list of tasks.
const TASK_LISTS: [&str; 7] = ["tasks", "pre_tasks", "post_tasks", "handlers", "block", "rescue", "always"];
/// Parameters of the container modules that have another name in Compose.
const COMPOSE_NAMES: [(&str, &str); 6] = [
    ("env", "environment"),
    ("memory", "mem_limit"),
    ("network", "network_mode"),
    ("publish", "ports"),
    ("published_ports", "ports"),
    ("volume", "volumes"),
];

pub(super) fn read(inputs: &[InputFile], loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    let mut servers = Vec::new();
    let budget = Budget::default();
    for file in inputs {
        let documents = Yaml::parse_or_report(&file.text, &mut loader.diagnostics);
        for document in &documents {
            match read_document(document, file, &budget, loader) {
                Ok(found) => servers.extend(found),
                Err(limit) => {
                    loader.diagnostics.push(limit.into());
                    break;
                }
            }
        }
    }
    servers
}

fn read_document(
    document: &Yaml,
    file: &InputFile,
    budget: &Budget,
    loader: &mut Loader<'_>,
) -> Result<Vec<ExistingServer>, LimitExceeded> {
    budget.spend(document.node_count() * VALUE_OVERHEAD_BYTES, document.span)?;
    let tasks =
        document.try_map_scalars(&|text| budget.spend(text.len(), text.span()).map(|()| mask_jinja(text)))?;
    read_tasks(&tasks, file, budget, loader)
}

/// The servers in a list of plays or tasks. Each key of a task may be a module, or a nested list of tasks.
fn read_tasks(
    tasks: &Yaml,
    file: &InputFile,
    budget: &Budget,
    loader: &mut Loader<'_>,
) -> Result<Vec<ExistingServer>, LimitExceeded> {
    let mut servers = Vec::new();
    for task in tasks.items() {
        for (key, parameters) in task.entries() {
            // A server is named after its container, or else its task, or else the module.
            let name = parameters["name"]
                .text()
                .filter(|name| name.known().is_some())
                .or(task["name"].text())
                .unwrap_or(key);
            let line = parameters.shorthand_for("cmd").text();
            let is_stopped = matches!(parameters["state"].as_str(), Some("absent" | "stopped"));
            // A module may be written with its collection, as in `community.docker.docker_container`.
            let found = match key.rsplit('.').next().unwrap_or_default() {
                list if TASK_LISTS.contains(&list) => read_tasks(parameters, file, budget, loader)?,
                "docker" | "docker_container" | "docker_swarm_service" | "podman_container"
                    if !is_stopped && !parameters["image"].is_null() =>
                {
                    let mut found =
                        compose::read_service(name.clone(), &to_service(parameters), file, loader)?;
                    // The inventory decides on which hosts a task runs, so two containers may never meet.
                    for runtime in found.iter_mut().filter_map(|server| server.runtime.as_mut()) {
                        runtime.may_run_apart = true;
                    }
                    found
                }
                "shell" => read_command(name, line.map(shell_command).unwrap_or_default(), loader),
                "command" => read_command_module(name, parameters, loader),
                _ => continue,
            };
            budget.spend(found.len() * SERVER_BYTES, key.span())?;
            servers.extend(found);
        }
    }
    Ok(servers)
}

/// Translates the parameters of a container module to a Compose service.
fn to_service(parameters: &Yaml) -> Yaml {
    let entries =
        parameters.entries().iter().map(|(key, value)| (compose_key(key), compose_value(key, value)));
    parameters.with_value(YamlValue::Mapping(entries.collect()))
}

fn compose_key(key: &MappedText) -> MappedText {
    match COMPOSE_NAMES.iter().find(|(name, _)| *name == key.as_str()) {
        Some((_, compose_name)) => key.with_text(*compose_name),
        None => key.clone(),
    }
}

fn compose_value(key: &str, value: &Yaml) -> Yaml {
    // Unlike Compose, Ansible keeps words such as `>password`, so the command is split here.
    if key == "command"
        && let Some(words) = value.text().and_then(shell::split_words)
    {
        let items = words.into_iter().map(|word| value.with_value(YamlValue::Scalar(word)));
        return value.with_value(YamlValue::Sequence(items.collect()));
    }
    value.clone()
}

/// The `command` module takes either a command line or a list in `argv`.
fn read_command_module(name: &MappedText, parameters: &Yaml, loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    let Some(line) = parameters.shorthand_for("cmd").text() else {
        let argv = parameters["argv"].items().iter().filter_map(Yaml::text).cloned();
        return read_command(name, argv.collect(), loader);
    };
    match shell::split_words(line) {
        Some(args) => read_command(name, args, loader),
        None => Vec::from_iter(ExistingServer::from_unsplit(name, line, loader)),
    }
}

/// The servers that a command starts on the managed host.
fn read_command(name: &MappedText, args: Vec<MappedText>, loader: &mut Loader<'_>) -> Vec<ExistingServer> {
    let mut process = Process { args, working_dir: "/".into(), ..Process::default() };
    // We cannot see the environment of the managed host, so any variable may be set.
    process.env.unread_source = Some(name.span());
    let trace = shell::trace(process, &|path| server_binary(path).is_some(), loader);

    let mut servers = Vec::new();
    for mut call in trace.invocations {
        if exits_immediately(&call.process.args) {
            continue;
        }
        let host_files = FileEntry::Unknown("it is on the managed host".to_owned());
        call.process.files.insert("/".as_ref(), host_files, name.span());
        servers.push(ExistingServer::from_process(name, &call.process, loader));
    }
    servers
}

/// Replaces each `{{ … }}`, and everything from the first statement to the last, with a placeholder.
fn mask_jinja(text: &MappedText) -> MappedText {
    let mut masked = MappedText::default();
    let mut rest = text.as_str();
    while let Some(start) = rest.as_bytes().windows(2).position(|pair| matches!(pair, b"{{" | b"{%")) {
        let (literal, tail) = rest.split_at(start);
        let end = if tail.starts_with("{{") { tail.find("}}") } else { tail.rfind("%}") };
        let (expression, after) = tail.split_at(end.map_or(tail.len(), |end| end + 2));
        // The placeholder is named after the first word, which is usually the variable.
        let name = expression.split([' ', '{', '}', '|', '(', '%', '-']).find(|word| !word.is_empty());
        let name = name.filter(|name| name.starts_with(char::is_alphabetic)).unwrap_or("value");
        masked.push(&text.slice_ref(literal));
        masked.push(&MappedText::unknown(name, text.slice_ref(expression).span()));
        rest = after;
    }
    masked.push(&text.slice_ref(rest));
    masked
}
