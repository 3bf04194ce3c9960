//! Decides which Compose files of a directory are used together.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cachewright_diagnostic::{MappedText, Span};

use super::project::services;
use crate::format::mentions_server;
use crate::yaml::Yaml;

/// The override files that Compose looks for, by priority. Empty unless it reads `path` by default.
pub(super) fn override_files(path: &Path) -> Vec<PathBuf> {
    if !is_default_compose_file(path) {
        return Vec::new();
    }
    let names = [
        "compose.override.yml",
        "compose.override.yaml",
        "docker-compose.override.yml",
        "docker-compose.override.yaml",
    ];
    names.iter().map(|name| path.with_file_name(name)).collect()
}

pub(crate) fn is_default_compose_file(path: &Path) -> bool {
    path.file_stem().is_some_and(|stem| stem == "compose" || stem == "docker-compose")
}

/// Splits the `(path, text)` pairs of one directory into projects: lists of indices, with the base file first.
///
/// A file with a service that has no image is a fragment, and goes on top of the file that completes this service.
pub(crate) fn compose_projects(files: &[(&Path, &str)]) -> Vec<Vec<usize>> {
    if files.len() == 1 {
        return vec![vec![0]];
    }
    let outlines: Vec<Outline> = files.iter().map(|(_, text)| Outline::parse(text)).collect();
    let default = files.iter().position(|(path, _)| is_default_compose_file(path));
    let candidates = default.map(|default| override_files(files[default].0)).unwrap_or_default();
    let automatic = candidates.iter().find_map(|name| files.iter().position(|(path, _)| path == name));
    // Later entries replace earlier ones, so the default file wins, and after it the first that defines a service.
    let mut defined_in = BTreeMap::new();
    for index in (0..files.len()).rev().chain(default) {
        defined_in.extend(outlines[index].complete.iter().map(|service| (service, index)));
    }
    let project = |index: usize| {
        if Some(index) == default {
            return default.into_iter().chain(automatic).collect();
        }
        let partial = outlines[index].partial.iter();
        let mut bases: Vec<usize> =
            partial.filter_map(|name| defined_in.get(name).copied().or(default)).collect();
        bases.sort_by_key(|base| (Some(*base) != default, *base));
        bases.dedup();
        bases.push(index);
        bases
    };
    (0..files.len()).filter(|index| Some(*index) != automatic).map(project).collect()
}

/// Whether a file leaves the image of a server to `base`.
pub(crate) fn is_compose_override(text: &str, base: &str) -> bool {
    if !mentions_server(text) || text.contains("include:") {
        return false;
    }
    let server = Outline::parse(text).partial.into_iter().find(|name| mentions_server(name));
    server.is_some_and(|name| Outline::parse(base).complete.contains(&name))
}

/// The names of a file's services.
#[derive(Default)]
struct Outline {
    complete: Vec<String>,
    partial: Vec<String>,
}

impl Outline {
    fn parse(text: &str) -> Self {
        let documents = Yaml::parse(&MappedText::derived(text, Span::default())).unwrap_or_default();
        let mut outline = Outline::default();
        for (name, service) in documents.iter().take(1).flat_map(services) {
            let is_partial = ["image", "build", "extends"].iter().all(|key| service[key].is_null());
            let names = if is_partial { &mut outline.partial } else { &mut outline.complete };
            names.push(name.to_string());
        }
        outline
    }
}
