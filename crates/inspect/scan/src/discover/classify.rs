//! Decides what a file in a directory tree is: by its name, then by a cheap search, and only then by its structure.

use std::path::Path;

use cachewright_model::spec::looks_like_spec;
use cachewright_render::MANIFEST;
use cachewright_servers::names::MAXMEMORY;
use cachewright_servers::text::code_lines;

use crate::config_kind::{has_server_name, is_distinctive_line};
use crate::glance::{extension, file_name, mentions_server};
use crate::{InputFormat, UnsupportedFormat};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FileClass {
    /// A spec or one of its layers.
    Spec,
    Input(InputFormat),
    /// Names no server, but can complete the inputs in its directory, as a Secret or a Compose override does.
    Companion(InputFormat),
    /// Defines a server, in a format that no reader understands.
    Unsupported(UnsupportedFormat),
    /// A template that is named after a server, as in an Ansible role or a Puppet module, although no line of it shows one.
    NamedTemplate(UnsupportedFormat),
    /// Marks an output directory of `render`.
    RenderManifest,
}

/// Forks of Redis and similar servers. Their files look like a redis.conf, but have other directives.
const FORKS: [&str; 6] = ["keydb", "kvrocks", "dragonfly", "tendis", "disque", "redict"];
/// The Kubernetes resources that can complete a workload in another file.
const COMPANION_KINDS: [&str; 7] = [
    "Secret",
    "ConfigMap",
    "Service",
    "NetworkPolicy",
    "PersistentVolumeClaim",
    "Kustomization",
    "HelmRepository",
];
/// How much of a file is searched for the keys that the manifest of `render` starts with.
const HEADER_BYTES: usize = 512;

/// Whether a file is worth reading, judging by its name alone.
pub(super) fn is_candidate(path: &Path) -> bool {
    match extension(path) {
        "yaml" | "yml" | "toml" | "json" | "conf" | "acl" | "service" => true,
        "" | "cfg" | "cnf" | "config" | "sysconfig" if has_server_name(path) => true,
        "example" | "sample" | "dist" if file_name(path).contains("compose") => true,
        _ => {
            let name = file_name(path);
            name.contains("dockerfile")
                || name.contains("containerfile")
                || UnsupportedFormat::from_name(path).is_some()
        }
    }
}

/// What a file is, or `None` if it has nothing to do with a server.
///
/// First come the files that their name gives away: the manifest of `render`, those of managed services such as
/// Terraform, and the formats without a reader. Any other file is only parsed if a text search hints at a server.
pub(super) fn classify(path: &Path, text: &str) -> Option<FileClass> {
    let header = &text[..text.floor_char_boundary(HEADER_BYTES)];
    if path.ends_with(MANIFEST) && header.contains("\"spec\":") && header.contains("\"versions\":") {
        return Some(FileClass::RenderManifest);
    }
    if matches!(extension(path), "tf" | "tofu" | "json") && crate::managed::is_read(path, text) {
        return InputFormat::detect(path, text).map(FileClass::Input);
    }

    if let Some(format) = UnsupportedFormat::from_name(path) {
        // These formats are only unsupported in general: there is a reader for the charts that we know.
        let is_helm = matches!(format, UnsupportedFormat::Chart | UnsupportedFormat::Helmfile);
        if is_helm
            && mentions_server(text)
            && let Some(format) = InputFormat::detect(path, text)
        {
            return Some(FileClass::Input(format));
        }
        return classify_unsupported(format, path, text);
    }

    // An empty arm means that the file hints at a server, so it is worth parsing below.
    match extension(path) {
        "toml" | "json" if may_be_spec(path, text) => return Some(FileClass::Spec),
        "toml" => return None,
        "conf" | "acl" if has_server_name(path) || code_lines(text).any(is_distinctive_line) => {}
        _ if mentions_server(text) || has_server_name(path) => {}
        "yaml" | "yml" => return classify_unrelated_yaml(path, text),
        _ => return None,
    }
    match InputFormat::detect(path, text) {
        Some(InputFormat::Conf) if !is_standalone_config(path, text) => None,
        Some(format) => Some(FileClass::Input(format)),
        None => classify_unsupported(UnsupportedFormat::detect(path, text)?, path, text),
    }
}

/// A file in an unsupported format counts if one of its lines defines a server.
fn classify_unsupported(format: UnsupportedFormat, path: &Path, text: &str) -> Option<FileClass> {
    if format.server_line(path, text).is_some() {
        return Some(FileClass::Unsupported(format));
    }
    // As in `redis/templates/server.conf.j2`.
    let is_named = path.iter().rev().take(3).any(|part| mentions_server(part.as_encoded_bytes()));
    let is_template = matches!(
        UnsupportedFormat::from_name(path),
        Some(UnsupportedFormat::Jinja | UnsupportedFormat::Template)
    );
    (is_template && is_named).then_some(FileClass::NamedTemplate(format))
}

/// Classifies a YAML file that does not name a server. It may still configure one, or complete another file.
fn classify_unrelated_yaml(path: &Path, text: &str) -> Option<FileClass> {
    let has_server_settings = has_server_settings(text);
    let may_matter = has_server_settings
        || ["compose", "kustomization"].iter().any(|name| file_name(path).contains(name))
        || text.contains("services:")
        || COMPANION_KINDS.iter().any(|kind| text.contains(&format!("kind: {kind}")));
    if !may_matter {
        return None;
    }
    let format = InputFormat::detect(path, text)?;
    // A Compose service can get its image from another file or a variable, which may name a server.
    let is_indirect = format == InputFormat::Compose
        && ["include:", "extends:", "build:", "image: $", "image: \"$"].iter().any(|key| text.contains(key));
    Some(if is_indirect || has_server_settings {
        FileClass::Input(format)
    } else {
        FileClass::Companion(format)
    })
}

/// Whether YAML configures a server without naming it. `usePassword` and `nodes` are values of Bitnami's cluster charts.
pub(super) fn has_server_settings(text: &str) -> bool {
    text.contains(MAXMEMORY) || (text.contains("usePassword:") && text.contains("nodes:"))
}

/// Many programs have a `port` and a `timeout`, so a file needs a server's name or a directive that only servers have.
/// If most of its lines are wrong, it is refused when it is read, and so gets a finding.
fn is_standalone_config(path: &Path, text: &str) -> bool {
    code_lines(text).next().is_some()
        && (has_server_name(path) || code_lines(text).any(is_distinctive_line))
        && !FORKS.iter().any(|fork| file_name(path).contains(fork))
}

/// Whether a TOML or JSON file has `format = NUMBER`, has the keys of a spec, or `extends` another.
fn may_be_spec(path: &Path, text: &str) -> bool {
    if values_of("format", text).any(|value| value.starts_with(|c: char| c.is_ascii_digit())) {
        return true;
    }
    // Repositories have many large JSON files, so only parse those that can hold a deployment.
    let is_worth_parsing =
        extension(path) == "toml" || (mentions_server(text) && file_name(path) != "package-lock.json");
    if is_worth_parsing && looks_like_spec(&file_name(path), text) {
        return true;
    }
    // `extends` alone is not enough, or every tsconfig.json would be compiled.
    values_of("extends", text).next().is_some()
        && (extension(path) == "toml" || mentions_server(text) || text.contains("\"hosts\""))
}

/// The text after each `key =` or `"key":`.
fn values_of<'t>(key: &'t str, text: &'t str) -> impl Iterator<Item = &'t str> {
    memchr::memmem::find_iter(text.as_bytes(), key).filter_map(move |start| {
        let rest = text[start + key.len()..].trim_start_matches(['"', ' ']);
        Some(rest.strip_prefix(['=', ':'])?.trim_start())
    })
}
