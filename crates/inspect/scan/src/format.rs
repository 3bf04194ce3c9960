//! Decides which reader a file needs, from its name and its lines.

use std::path::Path;

use cachewright_servers::text::code_lines;

use super::readers::helm::has_known_dependency;
use super::{ConfigKind, UnsupportedFormat};
use crate::glance::{extension, file_name, first_word, head_lines, indentation, yaml_key};

/// The formats that have a reader, in the order in which they are read. A file can use files of later formats: a Compose
/// file builds a Dockerfile, for example.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::VariantArray)]
pub enum InputFormat {
    Compose,
    Kubernetes,
    /// Also a `Chart.yaml` that depends on a chart that we know, and a Helmfile.
    HelmValues,
    Dockerfile,
    Systemd,
    /// The files of a managed service, such as Terraform.
    Managed,
    /// A server's own file, of any [`ConfigKind`].
    Conf,
    /// A template of such a file, of a Compose file or of manifests. Only `diff` reads those.
    Template,
}

/// Top-level keys of CI pipelines, whose `services` and `include` are not those of Compose.
const CI_KEYS: [&str; 8] =
    ["jobs", "steps", "stages", "pipeline", "pipelines", "script", "before_script", "language"];

impl InputFormat {
    /// Returns `None` for a spec, and for every file that no reader understands.
    pub(crate) fn detect(path: &Path, text: &str) -> Option<Self> {
        if super::managed::is_read(path, text) {
            // The custom resource of a service may share its file with other manifests.
            let is_manifest = UnsupportedFormat::from_name(path).is_none()
                && Self::detect_yaml(path, text) == Some(Self::Kubernetes);
            return Some(if is_manifest { Self::Kubernetes } else { Self::Managed });
        }
        // In general we cannot read Helmfiles and charts, but the Helm reader gets the releases of known charts from
        // them.
        match UnsupportedFormat::detect(path, text) {
            Some(UnsupportedFormat::Helmfile) => return Some(Self::HelmValues),
            Some(UnsupportedFormat::Chart) if path.ends_with("Chart.yaml") && has_known_dependency(text) => {
                return Some(Self::HelmValues);
            }
            Some(_) => return None,
            None => {}
        }
        match extension(path) {
            "toml" | "md" | "rst" => None,
            "json" => is_json_manifest(text).then_some(Self::Kubernetes),
            "yaml" | "yml" => Self::detect_yaml(path, text),
            _ if is_dockerfile(text) => Some(Self::Dockerfile),
            _ if is_unit(text) => Some(Self::Systemd),
            _ => Self::detect_yaml(path, text).or_else(|| ConfigKind::detect(path, text).map(|_| Self::Conf)),
        }
    }

    /// Recognizes the YAML formats by their keys and file names, without parsing the text. The first test that matches
    /// wins.
    fn detect_yaml(path: &Path, text: &str) -> Option<Self> {
        let name = file_name(path);
        let is_yaml = matches!(extension(path), "yaml" | "yml");
        let first_line = yaml_lines(text).next()?;
        let margin = indentation(first_line);
        let top_keys: Vec<&str> =
            yaml_lines(text).filter(|line| indentation(line) <= margin).filter_map(yaml_key).collect();
        let has_top_key = |key: &str| top_keys.contains(&key);

        // No reader takes a list, such as an Ansible playbook.
        if first_line.trim_start().starts_with("- ") {
            return None;
        }
        if name.starts_with("kustomization.") || is_json_manifest(text) {
            return Some(Self::Kubernetes);
        }
        // A kubeconfig also has `kind` and `apiVersion`, but it holds credentials.
        if has_top_key("kind") && (has_top_key("apiVersion") || has_top_key("metadata")) {
            return (!has_top_key("clusters") && !has_top_key("users")).then_some(Self::Kubernetes);
        }
        if is_yaml && name.contains("values") {
            return Some(Self::HelmValues);
        }
        if name.contains("gitlab-ci") || CI_KEYS.into_iter().any(has_top_key) {
            return None;
        }

        let has_compose_name = is_yaml && name.contains("compose");
        let is_compose = if has_top_key("services") {
            has_compose_name || has_container(text) || has_any_key(text, &["ports", "environment", "volumes"])
        } else {
            // A file that only includes others, or version 1 of the format, which has its services at the top level.
            has_compose_name && (has_top_key("include") || has_container(text))
        };
        if is_compose {
            return Some(Self::Compose);
        }
        let has_chart_key =
            has_any_key(text, &["commonConfiguration", "valkeyConfig", "extraFlags", "pullPolicy"]);
        has_chart_key.then_some(Self::HelmValues)
    }
}

/// The lines of a YAML file without comments, blank lines and document separators.
fn yaml_lines(text: &str) -> impl Iterator<Item = &str> {
    code_lines(text).filter(|line| !line.starts_with("---"))
}

/// Whether YAML has one of these keys, at any depth.
fn has_any_key(text: &str, keys: &[&str]) -> bool {
    yaml_lines(text).filter_map(yaml_key).any(|key| keys.contains(&key))
}

fn has_container(text: &str) -> bool {
    text.contains("image:") || has_any_key(text, &["image", "build", "extends", "command"])
}

fn is_json_manifest(text: &str) -> bool {
    text.trim_start().starts_with('{')
        && ["\"apiVersion\"", "\"kind\"", "\"metadata\""].iter().all(|key| text.contains(key))
        && serde_json::from_str::<serde_json::Value>(text).is_ok_and(|object| object["kind"].is_string())
}

fn is_dockerfile(text: &str) -> bool {
    let has_instruction = |line: &str, name: &str| first_word(line).eq_ignore_ascii_case(name);
    let mut lines = code_lines(text).peekable();
    // Python has `from a import b`.
    lines.peek().is_some_and(|line| has_instruction(line, "FROM") || has_instruction(line, "ARG"))
        && lines.any(|line| has_instruction(line, "FROM") && !line.contains(" import "))
}

fn is_unit(text: &str) -> bool {
    head_lines(text).map(str::trim).any(|line| line == "[Service]" || line.starts_with("ExecStart="))
}

#[cfg(test)]
mod tests {
    use super::InputFormat::*;
    use super::*;

    #[test]
    fn each_reader_gets_its_files() {
        for (path, text, format) in [
            ("stack.yml", "services:\n  a: {image: redis}\n", Compose),
            ("docker-compose.yml", "a:\n  image: redis\n", Compose),
            ("<stdin>", "---\napiVersion: v1\nkind: Pod\n", Kubernetes),
            ("a.yaml", "apiVersion: v1\nkind: ConfigMap\ndata:\n  a: |\n    {{ .Alert }}\n", Kubernetes),
            ("values-prod.yaml", "services:\n  image: redis\n", HelmValues),
            ("Containerfile", "# a\nARG V\nFROM redis:$V\n", Dockerfile),
            ("override.conf", "[Service]\nUser=redis\n", Systemd),
            ("redis.conf", "requirepass a<%b{{c\n", Conf),
            ("redis.conf", "maxmemory=1gb\n", Conf),
        ] {
            assert_eq!(InputFormat::detect(Path::new(path), text), Some(format), "{text}");
        }
    }

    #[test]
    fn files_of_other_programs_get_no_reader() {
        for (path, text) in [
            ("nginx.conf", "user nginx;\ninclude a.conf;\n"),
            ("redis.conf", "[program:redis]\nuser=redis\n"),
            ("redis.conf", "<Plugin redis>\nPort 6379\nTimeout 2\nUser a\n</Plugin>\n"),
            ("redis", "/var/log/redis.log {\n  weekly\n}\n"),
            ("redis.conf", "start on runlevel [2]\nexec redis-server\n"),
            ("redis.conf", "vm.overcommit_memory = 1\n"),
            ("redis.conf", "host=a\nport=6379\ndb=0\n"),
            ("redis.conf", "port <%= @port %>\n"),
            ("redis.env", "REDIS_PORT=1\n"),
            ("redis", "#!/bin/sh\ntimeout 1\n"),
            (".travis.yml", "language: go\nservices:\n  a: {image: redis}\n"),
            ("templates/a.yaml", "apiVersion: v1\nkind: Pod\nmetadata:\n  name: {{ .Release.Name }}\n"),
            ("config", "apiVersion: v1\nkind: Config\nusers: []\n"),
        ] {
            assert_eq!(InputFormat::detect(Path::new(path), text), None, "{text}");
        }
    }
}
