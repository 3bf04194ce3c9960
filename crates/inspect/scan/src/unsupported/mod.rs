//! Formats that can define a server, but that we cannot read. They are reported, never guessed at.

mod evidence;

use std::path::Path;

use cachewright_model::spec::secrets::mentions_secret;
use cachewright_servers::text::{code_lines, shell};

pub(crate) use self::evidence::{is_server_at, names_server};
use crate::config_kind::is_directive;
use crate::glance::{extension, file_name, first_word, head_lines, indentation, yaml_key};

/// A format that has no reader. It is displayed so that it fits after "cannot read".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
pub enum UnsupportedFormat {
    #[strum(to_string = "Terraform other than ElastiCache resources")]
    Terraform,
    #[strum(to_string = "Helm charts")]
    Chart,
    #[strum(to_string = "Jinja templates")]
    Jinja,
    #[strum(to_string = "templates")]
    Template,
    #[strum(to_string = "scripts that no container or unit runs")]
    Shell,
    #[strum(to_string = "Helmfile releases")]
    Helmfile,
    #[strum(to_string = "Ansible tasks")]
    Ansible,
    #[strum(to_string = "Nomad jobs")]
    Nomad,
    #[strum(to_string = "Quadlet units")]
    Quadlet,
    #[strum(to_string = "CloudFormation templates and ECS tasks")]
    Aws,
    #[strum(to_string = "Jsonnet and CUE")]
    Generator,
}

const TEMPLATE_TAGS: [&str; 3] = ["{{", "{%", "<%"];

impl UnsupportedFormat {
    pub(crate) fn from_name(path: &Path) -> Option<Self> {
        Some(match extension(path) {
            "tf" | "tfvars" | "tofu" => Self::Terraform,
            "json" if file_name(path).ends_with(".tf.json") => Self::Terraform,
            "yaml" if is_chart_metadata(path) => Self::Chart,
            "yaml" | "yml" | "gotmpl" if is_helmfile(path) => Self::Helmfile,
            "nomad" => Self::Nomad,
            "hcl" if file_name(path).ends_with(".nomad.hcl") => Self::Nomad,
            "container" => Self::Quadlet,
            "jsonnet" | "libsonnet" | "cue" => Self::Generator,
            "j2" | "jinja" | "jinja2" => Self::Jinja,
            "tpl" if templates_dir(path).is_some() && file_name(path).starts_with('_') => Self::Chart,
            "erb" | "epp" | "tpl" | "tmpl" | "template" | "gotmpl" | "ctmpl" | "tftpl" => Self::Template,
            "sh" | "bash" | "mk" => Self::Shell,
            "" if ["makefile", "gnumakefile", "justfile"].contains(&&*file_name(path)) => Self::Shell,
            _ => return None,
        })
    }

    /// The format of a file, by its name or else by its content. `None` if a reader may be able to read it.
    pub(crate) fn detect(path: &Path, text: &str) -> Option<Self> {
        Self::from_name(path).or_else(|| match extension(path) {
            "json" | "yaml" | "yml" if is_aws_template(text) => Some(Self::Aws),
            "toml" | "json" => None,
            "yaml" | "yml" if is_chart_template(path, text) => Some(Self::Chart),
            "yaml" | "yml" if is_yaml_list(text) && evidence::ansible_server(text).is_some() => {
                Some(Self::Ansible)
            }
            "yaml" | "yml" => (is_yaml_template(text) || is_compose_template(text)).then_some(Self::Template),
            _ if text.starts_with("#!") && text.lines().next()?.contains("sh") => Some(Self::Shell),
            _ => is_conf_template(text).then_some(Self::Template),
        })
    }

    /// What a file in this format is a part of: its chart, its Terraform module, or only itself.
    pub(crate) fn unit(self, path: &Path) -> &Path {
        let unit = match self {
            Self::Chart if !is_chart_metadata(path) => templates_dir(path).unwrap_or(path).parent(),
            Self::Chart | Self::Terraform => path.parent(),
            _ => Some(path),
        };
        unit.filter(|unit| !unit.is_empty()).unwrap_or(Path::new("."))
    }

    /// How to get its servers checked.
    pub(crate) fn help(self, path: &Path) -> String {
        match self {
            Self::Chart => {
                // Without `./`, Helm could take the directory for an option or a remote chart.
                let dir: std::path::PathBuf = Path::new(".").join(self.unit(path)).components().collect();
                let dir = dir.to_string_lossy();
                let dir = shell::quote(&dir).unwrap_or("DIR".into());
                format!(
                    "run `helm template {dir} | cachewright check -`, after `helm dependency build {dir}` if it has dependencies"
                )
            }
            Self::Helmfile => "pipe the output of `helmfile template` to `cachewright check -`".to_owned(),
            Self::Terraform | Self::Ansible | Self::Nomad | Self::Quadlet | Self::Aws => {
                "check the running server with `cachewright analyze --url URL`".to_owned()
            }
            Self::Jinja | Self::Template => {
                "render the template and check the result, or read the running server with `cachewright import --url URL`".to_owned()
            }
            Self::Generator => "pipe the manifests that it generates to `cachewright check -`".to_owned(),
            Self::Shell => {
                "check the container or unit that runs it, or pass the server's command line with `--argv`"
                    .to_owned()
            }
        }
    }
}

/// Helm 2 lists dependencies in a file of their own.
fn is_chart_metadata(path: &Path) -> bool {
    path.ends_with("Chart.yaml") || path.ends_with("requirements.yaml")
}

fn is_helmfile(path: &Path) -> bool {
    file_name(path).starts_with("helmfile") || path.parent().is_some_and(|dir| dir.ends_with("helmfile.d"))
}

/// Ansible's playbooks and task files are lists.
fn is_yaml_list(text: &str) -> bool {
    code_lines(text)
        .find(|line| !line.starts_with("---"))
        .is_some_and(|line| line.trim_start().starts_with("- "))
}

fn is_aws_template(text: &str) -> bool {
    ["AWS::ElastiCache::", "AWS::ECS::", "\"containerDefinitions\""]
        .iter()
        .any(|marker| text.contains(marker))
        && !text.contains("apiVersion")
}

fn templates_dir(path: &Path) -> Option<&Path> {
    path.ancestors().find(|dir| dir.ends_with("templates"))
}

fn is_chart_template(path: &Path, text: &str) -> bool {
    templates_dir(path).is_some() && code_lines(text).any(uses_helm)
}

fn uses_helm(line: &str) -> bool {
    line.contains("{{")
        && [".Values", ".Release", ".Chart", " include \""].iter().any(|word| line.contains(word))
}

fn starts_with_tag(text: &str) -> bool {
    TEMPLATE_TAGS.iter().any(|tag| text.trim_start().starts_with(tag))
}

/// Whether YAML has template tags. Tags inside scalars are data: a `ConfigMap` can hold another program's template.
pub(crate) fn is_yaml_template(text: &str) -> bool {
    if !TEMPLATE_TAGS.iter().any(|tag| text.contains(tag)) {
        return false;
    }
    // A line that is indented further than `scalar_margin` continues the scalar above it. `usize::MAX` means that no scalar
    // is open. `is_block` is whether that scalar starts with `|` or `>`.
    let mut scalar_margin = usize::MAX;
    let mut is_block = false;
    code_lines(text).any(|line| {
        if indentation(line) > scalar_margin {
            // Inside a scalar, tags are data. The exception is a Jinja condition on a line of its own, below a plain scalar.
            return !is_block && line.trim_start().starts_with("{% if") && line.ends_with("%}");
        }

        // The line is `key: value` or a bare value, perhaps as an item of a list. A tag at the start of the value counts.
        let entry = line.trim_start_matches([' ', '-']);
        let (margin, value) = match yaml_key(line).and(entry.split_once(':')) {
            Some((_, value)) => (line.len() - entry.len(), value.trim()),
            None => (indentation(line), entry),
        };
        scalar_margin = if value.is_empty() || value.starts_with('#') { usize::MAX } else { margin };
        is_block = value.contains(['|', '>']);
        starts_with_tag(value)
    })
}

/// Whether a Compose file is valid YAML, but has a tag as the value of a server's option.
fn is_compose_template(text: &str) -> bool {
    let words = code_lines(text)
        .flat_map(|line| line.split([' ', '"', '\'', ',']))
        .filter(|word| !matches!(*word, "" | "-"));
    // `-m` is memcached's memory limit.
    let is_option = |word: &str| word == "-m" || word.strip_prefix("--").is_some_and(is_directive);
    TEMPLATE_TAGS.iter().any(|tag| text.contains(tag))
        && text.lines().any(|line| line.starts_with("services:"))
        && words.clone().zip(words.skip(1)).any(|(name, value)| starts_with_tag(value) && is_option(name))
}

/// Whether a configuration file has a tag at the start of a line, or as the value of a setting.
fn is_conf_template(text: &str) -> bool {
    head_lines(text).filter(|line| indentation(line) == 0).any(|line| {
        // A password can contain anything.
        let has_tag = line.split([' ', '"']).any(starts_with_tag) && !mentions_secret(line);
        starts_with_tag(line) || (has_tag && starts_with_setting(line))
    })
}

/// Whether a line starts with a directive, or with a short option of memcached.
fn starts_with_setting(line: &str) -> bool {
    let name = first_word(line);
    is_directive(name) || (name.len() == 2 && line.starts_with('-'))
}
