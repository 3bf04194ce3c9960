//! Finds the line that shows that a file defines a server, without parsing the file.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_servers::catalog::image::{ImageReference, Product};
use cachewright_servers::text::code_lines;

use super::{UnsupportedFormat, is_chart_metadata};
use crate::config_kind::{has_server_name, is_distinctive_line};
use crate::format::{file_name, first_word, indentation, mentions_server, yaml_key};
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
    /// The lines besides [`Self::server_line`] that name the image or chart of a server.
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

    /// The first server in a Terraform file that is declared on a line which no reader takes.
    pub(crate) fn other_terraform_server(text: &str, is_read: impl Fn(&str) -> bool) -> Option<&str> {
        code_lines(text)
            .filter(|line| first_word(line) == "resource" && !is_read(line))
            .find(|line| line.split('"').any(|word| TERRAFORM_RESOURCES.contains(&word)))
            .or_else(|| {
                code_lines(text).find(|line| first_word(line) == "source" && line.contains("elasticache"))
            })
    }

    /// A line of `text`, or a part of one.
    pub(crate) fn server_line<'t>(self, path: &Path, text: &'t str) -> Option<&'t str> {
        let mut lines = code_lines(text);
        match self {
            Self::Shell if mentions_server(text) => docker_run(text),
            Self::Shell => None,
            Self::Terraform => lines.find(|line| match first_word(line) {
                "source" => line.contains("elasticache"),
                "data" => false,
                _ => line.split('"').any(|word| TERRAFORM_RESOURCES.contains(&word)) || assigns_server(line),
            }),
            Self::Helmfile | Self::Nomad | Self::Quadlet | Self::Aws | Self::Generator => {
                lines.find(|line| {
                    names_image_or_chart(line)
                        || CLOUDFORMATION_RESOURCES.iter().any(|name| line.contains(name))
                })
            }
            Self::Chart if is_chart_metadata(path) => {
                lines.find(|line| indentation(line) == 0 && is_server_at(line, "name")).or_else(|| {
                    code_lines(text.split_once("dependencies:")?.1).find(|line| {
                        is_server_at(line, "name")
                            || is_server_at(line, "repository") && line.contains("dragonflydb")
                    })
                })
            }
            Self::Chart => templated_image(path, text),
            Self::Jinja | Self::Template => templated_image(path, text).or_else(|| {
                let (is_named, is_memcached) = (has_server_name(path), file_name(path).contains("memcached"));
                lines.find(|line| {
                    is_distinctive_line(line)
                        || is_named && line.starts_with("port ") && !line.contains('=')
                        || is_memcached && (line.starts_with("-m ") || line.starts_with("CACHESIZE="))
                })
            }),
        }
    }
}

/// Whether text names a server or one of the managed services, and not a tool for them.
pub(crate) fn names_server(text: &str) -> bool {
    // The second word of a resource, as in `aws_memorydb_cluster`.
    let mut services =
        TERRAFORM_RESOURCES.iter().filter_map(|resource| resource.split('_').nth(1)).chain(["dragonfly"]);
    let lowercase = text.to_ascii_lowercase();
    (mentions_server(text) || services.any(|name| lowercase.contains(name))) && !is_tool(text)
}

fn is_tool(text: &str) -> bool {
    TOOL_WORDS.iter().any(|word| text.to_ascii_lowercase().contains(word))
}

fn is_server_at(line: &str, key: &str) -> bool {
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

/// If a variable hides the image, the name of the file or service, or the command, may still show what it is.
fn templated_image<'t>(path: &Path, text: &'t str) -> Option<&'t str> {
    let lines = code_lines(text);
    let name = file_name(path);
    let is_named = mentions_server(&name) && !is_tool(&name);
    let is_server_key = |line: &str| line.ends_with(':') && yaml_key(line).is_some_and(is_server_image);
    let found =
        lines.clone().zip(std::iter::once("").chain(lines)).filter(|(line, above)| match yaml_key(line) {
            Some("image") if !line.ends_with(':') => {
                !is_tool(line) && (mentions_server(line) || is_named || is_server_key(above))
            }
            Some("command") => line.split([' ', '"']).any(|word| server_binary(word).is_some()),
            _ => false,
        });
    // An init container may come first.
    found.map(|(line, _)| line).min_by_key(|line| !mentions_server(line))
}

/// The first line of the command, above which an ignore comment does no harm.
fn docker_run(script: &str) -> Option<&str> {
    let lines: Vec<&str> = code_lines(script).collect();
    let mut commands = lines.split_inclusive(|line| !line.ends_with('\\'));
    let assignments = lines.iter().filter_map(|line| line.split_once('='));
    let image_variables =
        assignments.filter(|(_, value)| is_server_image(value.rsplit(":-").next().unwrap_or(value)));
    let image_variables = image_variables.filter_map(|(name, _)| name.split_whitespace().last()).collect();
    let names_binary =
        script.split_whitespace().any(|word| server_binary(word.trim_matches(['"', '\''])).is_some());
    commands.find(|lines| runs_server(lines, &image_variables, names_binary)).map(|lines| lines[0])
}

/// A shell in the container counts if the script also has the name of a server binary.
fn runs_server(command: &[&str], image_variables: &BTreeSet<&str>, names_binary: bool) -> bool {
    let mut words = command.iter().flat_map(|line| line.trim_end_matches('\\').split_whitespace());
    // Make has prefixes for silent and optional commands.
    let program = words.find_map(|word| {
        ["docker", "podman", "echo", "printf"]
            .into_iter()
            .find(|name| *name == word.trim_start_matches(['@', '-']))
    });
    if !matches!(program, Some("docker" | "podman")) || words.next() != Some("run") {
        return false;
    }
    while let Some(word) = words.next() {
        match word.strip_prefix('-') {
            Some(letters) if letters.chars().all(|letter| "ditP".contains(letter)) => {}
            Some(_) if word.contains(['=', ':']) || DOCKER_SWITCHES.contains(&word) => {}
            Some(_) => _ = words.next(),
            None => {
                let is_other_program = |word: &str| {
                    word.starts_with(char::is_alphabetic)
                        && server_binary(word).is_none()
                        && !(names_binary && matches!(word, "sh" | "bash"))
                };
                let is_server = is_server_image(word)
                    || image_variables.contains(word.trim_matches(['"', '$', '{', '}']));
                return is_server && !words.next().is_some_and(is_other_program);
            }
        }
    }
    false
}
