//! Formats that can define a server, but that we cannot read. They are reported, never guessed at.

use std::path::Path;

use super::format::{code_lines, extension, file_name, first_word, indentation, mentions_server, yaml_key};
use super::kind::{has_server_name, is_directive, is_distinctive_line};
use crate::servers::text::shell;
use crate::spec::secrets::mentions_secret;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
pub(crate) enum UnsupportedFormat {
    #[strum(to_string = "Terraform")]
    Terraform,
    #[strum(to_string = "Helm charts")]
    Chart,
    #[strum(to_string = "Jinja templates")]
    Jinja,
    #[strum(to_string = "templates")]
    Template,
    #[strum(to_string = "shell scripts on their own")]
    Shell,
}

const TERRAFORM_RESOURCES: [&str; 10] = [
    "aws_elasticache_cluster",
    "aws_elasticache_replication_group",
    "aws_elasticache_serverless_cache",
    "aws_elasticache_parameter_group",
    "aws_memorydb_cluster",
    "azurerm_redis_cache",
    "google_redis_instance",
    "google_redis_cluster",
    "google_memorystore_instance",
    "google_memcache_instance",
];

const TEMPLATE_TAGS: [&str; 3] = ["{{", "{%", "<%"];

/// Charts and images that have a server's name in theirs, but are tools for it.
const TOOL_WORDS: [&str; 6] = ["exporter", "operator", "insight", "commander", "proxy", "-ui"];

impl UnsupportedFormat {
    pub(crate) fn from_name(path: &Path) -> Option<Self> {
        Some(match extension(path) {
            "tf" | "tfvars" | "tofu" => Self::Terraform,
            "json" if file_name(path).ends_with(".tf.json") => Self::Terraform,
            "yaml" if path.ends_with("Chart.yaml") => Self::Chart,
            "j2" | "jinja" | "jinja2" => Self::Jinja,
            "erb" | "epp" | "tpl" | "tmpl" | "template" | "gotmpl" | "ctmpl" | "tftpl" => Self::Template,
            "sh" | "bash" => Self::Shell,
            _ => return None,
        })
    }

    pub(crate) fn detect(path: &Path, text: &str) -> Option<Self> {
        Self::from_name(path).or_else(|| match extension(path) {
            "toml" | "json" => None,
            "yaml" | "yml" if is_chart_template(path, text) => Some(Self::Chart),
            "yaml" | "yml" => is_yaml_template(text).then_some(Self::Template),
            _ if text.starts_with("#!") && text.lines().next()?.contains("sh") => Some(Self::Shell),
            _ => is_conf_template(text).then_some(Self::Template),
        })
    }

    /// The line of a file in this format that shows that it defines a server.
    pub(crate) fn server_line<'t>(self, path: &Path, text: &'t str) -> Option<&'t str> {
        let mut lines = code_lines(text);
        let is_server_at = |line: &str, key: &str| {
            yaml_key(line) == Some(key)
                && mentions_server(line)
                && !TOOL_WORDS.iter().any(|word| line.to_ascii_lowercase().contains(word))
        };
        match self {
            Self::Shell => None,
            Self::Terraform => lines.find(|line| match first_word(line) {
                "source" => line.contains("elasticache"),
                "data" => false,
                _ => line.split('"').any(|word| TERRAFORM_RESOURCES.contains(&word)),
            }),
            Self::Chart if path.ends_with("Chart.yaml") => {
                lines.find(|line| indentation(line) == 0 && is_server_at(line, "name")).or_else(|| {
                    code_lines(text.split_once("\ndependencies:")?.1).find(|line| is_server_at(line, "name"))
                })
            }
            Self::Chart => lines.find(|line| is_server_at(line, "image")),
            Self::Jinja | Self::Template => {
                let is_memcached = file_name(path).contains("memcached");
                lines.find(|line| {
                    is_server_at(line, "image")
                        || is_distinctive_line(line)
                        || has_server_name(path) && line.starts_with("port ") && !line.contains('=')
                        || is_memcached && (line.starts_with("-m ") || line.starts_with("CACHESIZE="))
                })
            }
        }
    }

    /// What a file in this format is a part of: its chart, its Terraform module, or only itself.
    pub(crate) fn unit(self, path: &Path) -> &Path {
        let unit = match self {
            Self::Chart if !path.ends_with("Chart.yaml") => templates_dir(path).unwrap_or(path).parent(),
            Self::Chart | Self::Terraform => path.parent(),
            Self::Jinja | Self::Template | Self::Shell => Some(path),
        };
        unit.filter(|unit| !unit.as_os_str().is_empty()).unwrap_or(Path::new("."))
    }

    /// How to get its servers checked.
    pub(crate) fn help(self, path: &Path) -> String {
        match self {
            Self::Chart => {
                // Without `./`, Helm could take the directory for an option or a remote chart.
                let dir: std::path::PathBuf = Path::new(".").join(self.unit(path)).components().collect();
                let dir = dir.to_string_lossy();
                format!(
                    "run `helm template {} | cachewright check -`",
                    shell::quote(&dir).unwrap_or("DIR".into())
                )
            }
            Self::Terraform => "check the running server with `cachewright analyze --url URL`".to_owned(),
            Self::Jinja | Self::Template => "render the template, and check the result".to_owned(),
            Self::Shell => "check the Compose file, manifest, Dockerfile or unit that runs it".to_owned(),
        }
    }
}

fn templates_dir(path: &Path) -> Option<&Path> {
    path.ancestors().find(|dir| dir.ends_with("templates"))
}

fn is_chart_template(path: &Path, text: &str) -> bool {
    let uses_helm = |line: &str| {
        line.contains("{{")
            && [".Values", ".Release", ".Chart", " include \""].iter().any(|word| line.contains(word))
    };
    templates_dir(path).is_some() && code_lines(text).any(uses_helm)
}

fn starts_with_tag(text: &str) -> bool {
    TEMPLATE_TAGS.iter().any(|tag| text.trim_start().starts_with(tag))
}

/// Ignores tags inside scalars, which are data: a ConfigMap can hold another program's template.
fn is_yaml_template(text: &str) -> bool {
    if !TEMPLATE_TAGS.iter().any(|tag| text.contains(tag)) {
        return false;
    }
    let mut scalar_margin = usize::MAX;
    code_lines(text).any(|line| {
        if indentation(line) > scalar_margin {
            return false;
        }
        let entry = line.trim_start_matches([' ', '-']);
        let (margin, value) = match yaml_key(line).and(entry.split_once(':')) {
            Some((_, value)) => (line.len() - entry.len(), value.trim()),
            None => (indentation(line), entry),
        };
        scalar_margin = if value.is_empty() || value.starts_with('#') { usize::MAX } else { margin };
        starts_with_tag(value)
    })
}

fn is_conf_template(text: &str) -> bool {
    code_lines(text).filter(|line| indentation(line) == 0).any(|line| {
        let is_setting =
            || is_directive(first_word(line)) || first_word(line).len() == 2 && line.starts_with('-');
        // A password can contain anything.
        let has_tag = line.split([' ', '"']).any(starts_with_tag) && !mentions_secret(line);
        starts_with_tag(line) || has_tag && is_setting()
    })
}
