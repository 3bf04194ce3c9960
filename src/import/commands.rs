//! Command lines of servers in systemd units and Ansible tasks.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use super::manifests::{ManifestServer, build_server, command_words, server_in_service};
use crate::servers::catalog::Engine;
use crate::servers::text::conf::split_args;
use crate::servers::text::env_file::EnvFile;
use crate::spec::FileReader;

/// Whether `text` is a systemd service unit.
pub(super) fn is_systemd_unit(text: &str) -> bool {
    text.lines().any(|line| line.starts_with("ExecStart="))
}

/// The servers in the `ExecStart` lines, with environment variables expanded.
pub(super) fn servers_in_unit(path: &Path, text: &str, reader: &dyn FileReader) -> Vec<ManifestServer> {
    let text = text.replace("\\\n", " ");
    let mut variables: BTreeMap<String, String> = BTreeMap::new();
    let mut add_variables = |text: String| {
        let file = EnvFile::parse(text);
        variables.extend(file.entries().iter().map(|entry| {
            let (name, value) = (entry.name.to_string_lossy(), entry.value.to_string_lossy());
            (name.into_owned(), value.into_owned())
        }));
    };
    let (mut commands, mut working_dir) = (Vec::new(), None);
    for (key, value) in text.lines().filter_map(|line| line.split_once('=')) {
        match key {
            "Environment" => {
                let words = split_args(value.as_bytes(), 0).unwrap_or_default();
                words.iter().map(|word| word.to_string_lossy().into_owned()).for_each(&mut add_variables);
            }
            "EnvironmentFile" => {
                reader
                    .read(Path::new(value.trim_start_matches('-')))
                    .into_iter()
                    .for_each(&mut add_variables);
            }
            "WorkingDirectory" => working_dir = Some(value.trim_start_matches('-')),
            "ExecStart" => commands.push(value.trim_start_matches(['@', '-', ':', '+', '!'])),
            _ => {}
        }
    }
    let name = path.file_stem().unwrap_or_default().to_string_lossy();
    let servers = commands.iter().filter_map(|command| {
        let words =
            command_words(&Value::from(*command)).into_iter().flat_map(|word| match word.strip_prefix('$') {
                Some(name) if !name.starts_with('{') => variables
                    .get(name)
                    .map_or(vec![word.clone()], |value| command_words(&Value::from(value.as_str()))),
                _ => {
                    let known = variables.iter();
                    vec![known.fold(word, |word, (name, value)| word.replace(&format!("${{{name}}}"), value))]
                }
            });
        server_in_command(&name, &words.collect::<Vec<_>>())
    });
    servers.map(|server| server.with_working_dir(working_dir)).collect()
}

/// The servers that an Ansible playbook or task list starts, as containers or as plain commands.
pub(super) fn servers_in_tasks(tasks: &Value, path: &Path, reader: &dyn FileReader) -> Vec<ManifestServer> {
    let children: Vec<&Value> = match tasks {
        Value::Array(items) => items.iter().collect(),
        Value::Object(task) => {
            let name = task.get("name").and_then(Value::as_str).unwrap_or("server");
            let container = server_in_service(name, tasks, path, reader);
            let is_command = |key: &&str| task.contains_key(*key);
            let keys =
                ["command", "shell", "cmd", "argv", "ansible.builtin.command", "ansible.builtin.shell"];
            let command = keys
                .iter()
                .find(|key| is_command(key))
                .and_then(|key| server_in_command(name, &command_words(&task[*key])));
            if let Some(found) = container.or(command) {
                return vec![found];
            }
            task.values().collect()
        }
        _ => Vec::new(),
    };
    children.into_iter().flat_map(|child| servers_in_tasks(child, path, reader)).collect()
}

fn server_in_command(name: &str, words: &[String]) -> Option<ManifestServer> {
    let engine_of_binary = |word: &String| {
        let binary = word.rsplit('/').next().unwrap_or_default();
        let is_server = ["-server", "-sentinel", "memcached"].iter().any(|suffix| binary.ends_with(suffix));
        Engine::ALL.into_iter().find(|engine| is_server && binary.starts_with(engine.name()))
    };
    let engine = engine_of_binary(words.first()?)?;
    Some(build_server(name, engine, &Value::Null, String::new(), words, None))
}
