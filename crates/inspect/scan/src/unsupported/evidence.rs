//! Finds the line that shows that a file defines a server, without parsing the file.
//!
//! These are heuristics for the formats that have no reader. The finding that the file is not checked points at that line.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_servers::catalog::image::{ImageReference, Product};
use cachewright_servers::text::code_lines;

use super::{UnsupportedFormat, is_chart_metadata};
use crate::config_kind::{has_server_name, is_distinctive_line};
use crate::glance::{file_name, first_word, indentation, mentions_server, yaml_key};
use crate::server::server_binary;

const TERRAFORM_RESOURCES: [&str; 9] = [
    "aws_elasticache_cluster",
    "aws_elasticache_replication_group",
    "aws_elasticache_serverless_cache",
    "aws_memorydb_cluster",
    "azurerm_redis_cache",
    "google_redis_instance",
    "google_redis_cluster",
    "google_memorystore_instance",
    "google_memcache_instance",
];

const CLOUDFORMATION_RESOURCES: [&str; 3] = [
    "AWS::ElastiCache::CacheCluster",
    "AWS::ElastiCache::ReplicationGroup",
    "AWS::ElastiCache::ServerlessCache",
];

/// The long options of `docker run` that take no value.
const DOCKER_SWITCHES: [&str; 8] =
    ["--detach", "--init", "--interactive", "--privileged", "--read-only", "--replace", "--rm", "--tty"];

/// Charts and images that have a server's name in theirs, but are tools for it.
const TOOL_WORDS: [&str; 6] = ["exporter", "operator", "insight", "commander", "proxy", "-ui"];

impl UnsupportedFormat {
    /// The lines besides [`Self::server_line`] that name the image or chart of a server. Empty for a chart, and if that first
    /// line names neither.
    pub(crate) fn other_server_lines<'t>(self, path: &Path, text: &'t str) -> impl Iterator<Item = &'t str> {
        let first = if self == Self::Chart {
            None
        } else {
            self.server_line(path, text).filter(|line| names_image_or_chart(line))
        };
        code_lines(text).filter(move |line| {
            first.is_some_and(|first| !std::ptr::eq(first, *line)) && names_image_or_chart(line)
        })
    }

    /// The first server in a Terraform file that the Terraform reader does not handle: a `resource` line for which `is_read`
    /// is false, or else the `source` of an ElastiCache module.
    pub(crate) fn other_terraform_server(text: &str, is_read: impl Fn(&str) -> bool) -> Option<&str> {
        code_lines(text)
            .filter(|line| first_word(line) == "resource" && !is_read(line))
            .find(|line| line.split('"').any(|word| TERRAFORM_RESOURCES.contains(&word)))
            .or_else(|| {
                code_lines(text).find(|line| first_word(line) == "source" && line.contains("elasticache"))
            })
    }

    /// The line of `text`, or the part of one, that shows that a file in this format defines a server.
    pub(crate) fn server_line<'t>(self, path: &Path, text: &'t str) -> Option<&'t str> {
        match self {
            Self::Shell if mentions_server(text) => docker_run(text),
            Self::Shell => None,
            Self::Ansible => ansible_server(text),
            Self::Terraform => code_lines(text).find(|line| is_terraform_server(line)),
            Self::Helmfile | Self::Nomad | Self::Quadlet | Self::Aws | Self::Generator => code_lines(text)
                .find(|line| {
                    names_image_or_chart(line)
                        || CLOUDFORMATION_RESOURCES.iter().any(|name| line.contains(name))
                }),
            Self::Chart if is_chart_metadata(path) => chart_name_or_dependency(text),
            Self::Chart => templated_image(path, text),
            Self::Jinja | Self::Template => {
                templated_image(path, text).or_else(|| templated_setting(path, text))
            }
        }
    }
}

/// The line of Ansible tasks that starts a server: the image of a container, or a command with a server's binary.
pub(super) fn ansible_server(text: &str) -> Option<&str> {
    let runs_containers = text.contains("docker") || text.contains("podman");
    code_lines(text).find(|line| {
        let words: Vec<&str> = line.split([' ', '"', '\'']).filter(|word| !word.is_empty()).collect();
        // Without an option or a file after it, the word is more likely the name of a package or service.
        let runs_binary = words.windows(2).any(|pair| {
            server_binary(pair[0]).is_some() && pair[1].starts_with(['-', '/']) && pair[1] != "--version"
        });
        runs_binary || (runs_containers && line.split(['{', ',']).any(assigns_server))
    })
}

fn is_terraform_server(line: &str) -> bool {
    match first_word(line) {
        "source" => line.contains("elasticache"),
        // A data source only refers to a server that is defined elsewhere.
        "data" => false,
        _ => line.split('"').any(|word| TERRAFORM_RESOURCES.contains(&word)) || assigns_server(line),
    }
}

/// The line of a Chart.yaml that names a server as the chart itself, or else as one of its dependencies.
fn chart_name_or_dependency(text: &str) -> Option<&str> {
    if let Some(line) = code_lines(text).find(|line| indentation(line) == 0 && is_server_at(line, "name")) {
        return Some(line);
    }
    let (_, dependencies) = text.split_once("dependencies:")?;
    code_lines(dependencies).find(|line| {
        is_server_at(line, "name") || (is_server_at(line, "repository") && line.contains("dragonflydb"))
    })
}

/// The first line that shows that a template produces the configuration file of a server.
fn templated_setting<'t>(path: &Path, text: &'t str) -> Option<&'t str> {
    let is_named = has_server_name(path);
    let is_memcached = file_name(path).contains("memcached");
    code_lines(text).find(|line| {
        let sets_port = line.starts_with("port ") && !line.contains('=');
        let sets_cache_size = line.starts_with("-m ") || line.starts_with("CACHESIZE=");
        is_distinctive_line(line) || (is_named && sets_port) || (is_memcached && sets_cache_size)
    })
}

/// Whether text names a server or one of the managed services.
pub(crate) fn names_server(text: &str) -> bool {
    // The second word of a resource, as in `aws_memorydb_cluster`.
    let mut services =
        TERRAFORM_RESOURCES.iter().filter_map(|resource| resource.split('_').nth(1)).chain(["dragonfly"]);
    let lowercase = text.to_ascii_lowercase();
    mentions_server(text) || services.any(|name| lowercase.contains(name))
}

fn is_tool(text: &str) -> bool {
    TOOL_WORDS.iter().any(|word| text.to_ascii_lowercase().contains(word))
}

/// Whether a YAML line has this key, and names a server.
pub(crate) fn is_server_at(line: &str, key: &str) -> bool {
    yaml_key(line) == Some(key) && mentions_server(line) && !is_tool(line)
}

fn is_server_image(word: &str) -> bool {
    Product::from_name(ImageReference::parse(word.trim_matches([' ', '"', '\'', ',', '}'])).name).is_some()
}

fn names_image_or_chart(line: &str) -> bool {
    assigns_server(line) || is_server_at(line, "chart")
}

/// Matches `image = "redis:7"`, `"Image": "redis"` and `chart: bitnami/redis`.
fn assigns_server(line: &str) -> bool {
    line.split_once([':', '=']).is_some_and(|(key, value)| {
        let key = key.trim_matches([' ', '\t', '-', '"']);
        ["image", "chart"].iter().any(|name| key.eq_ignore_ascii_case(name)) && is_server_image(value)
    })
}

/// The `image` or `command` line of a server in a template. If a variable hides the image, the name of the file or
/// service, or the command, may still show what it is.
fn templated_image<'t>(path: &Path, text: &'t str) -> Option<&'t str> {
    let name = file_name(path);
    let is_named = mentions_server(&name) && !is_tool(&name);
    let mut candidates = Vec::new();
    let mut line_above = "";
    for line in code_lines(text) {
        let shows_server = match yaml_key(line) {
            Some("image") if !line.ends_with(':') => {
                !is_tool(line) && (mentions_server(line) || is_named || is_server_key(line_above))
            }
            Some("command") => line.split([' ', '"']).any(|word| server_binary(word).is_some()),
            _ => false,
        };
        if shows_server {
            candidates.push(line);
        }
        line_above = line;
    }
    // An init container may come first, so prefer a line that names a server.
    candidates.into_iter().min_by_key(|line| !mentions_server(line))
}

/// Matches a line such as `redis:`.
fn is_server_key(line: &str) -> bool {
    line.ends_with(':') && yaml_key(line).is_some_and(is_server_image)
}

/// The first line of a `docker run` command that starts a server. It is not the line with the image, because users silence a
/// finding with a comment above its line, and a comment between continued lines would break the command.
fn docker_run(script: &str) -> Option<&str> {
    let lines: Vec<&str> = code_lines(script).collect();
    let image_variables = lines.iter().filter_map(|line| assigned_image_variable(line)).collect();
    let names_binary =
        script.split_whitespace().any(|word| server_binary(word.trim_matches(['"', '\''])).is_some());
    // A command ends at the first line without a trailing backslash.
    let mut commands = lines.split_inclusive(|line| !line.ends_with('\\'));
    commands.find(|lines| runs_server(lines, &image_variables, names_binary)).map(|lines| lines[0])
}

/// `IMAGE` in `export IMAGE=redis:7` or `IMAGE=${IMAGE:-redis}`.
fn assigned_image_variable(line: &str) -> Option<&str> {
    let (name, value) = line.split_once('=')?;
    let default_value = value.rsplit(":-").next().unwrap_or(value);
    if is_server_image(default_value) { name.split_whitespace().last() } else { None }
}

/// Whether the lines of one command start a server with `docker run` or `podman run`. A shell in the container counts
/// if `names_binary`, which says that the script has the name of a server binary somewhere.
fn runs_server(command: &[&str], image_variables: &BTreeSet<&str>, names_binary: bool) -> bool {
    let mut words = command.iter().flat_map(|line| line.trim_end_matches('\\').split_whitespace());
    // Make has the prefixes `@` and `-` for silent and optional commands. After `echo`, a command is only text.
    let program = words
        .by_ref()
        .map(|word| word.trim_start_matches(['@', '-']))
        .find(|word| matches!(*word, "docker" | "podman" | "echo" | "printf"));
    if !matches!(program, Some("docker" | "podman")) || words.next() != Some("run") {
        return false;
    }

    let Some(image) = skip_docker_options(&mut words) else { return false };
    let is_server =
        is_server_image(image) || image_variables.contains(image.trim_matches(['"', '$', '{', '}']));
    // A word after the image is an option or a path, unless it starts with a letter, as `redis-cli` does.
    let runs_other_program = words.next().is_some_and(|program| {
        let is_server_shell = names_binary && matches!(program, "sh" | "bash");
        program.starts_with(char::is_alphabetic) && server_binary(program).is_none() && !is_server_shell
    });
    is_server && !runs_other_program
}

/// Skips the options of `docker run`, and returns the word after them, which is the image.
fn skip_docker_options<'t>(words: &mut impl Iterator<Item = &'t str>) -> Option<&'t str> {
    loop {
        let word = words.next()?;
        let Some(letters) = word.strip_prefix('-') else { return Some(word) };
        // Short switches can be combined, as in `-dit`. Any other option takes the next word as its value.
        let is_switch =
            letters.chars().all(|letter| "ditP".contains(letter)) || DOCKER_SWITCHES.contains(&word);
        let includes_value = word.contains(['=', ':']);
        if !is_switch && !includes_value {
            words.next();
        }
    }
}
