//! Decides which Compose files of a directory are used together.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use cachewright_diagnostic::{MappedText, Span};

use super::project::services;
use crate::glance::mentions_server;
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
    let names: Vec<ServiceNames> = files.iter().map(|(_, text)| ServiceNames::parse(text)).collect();
    let default = files.iter().position(|(path, _)| is_default_compose_file(path));
    let candidates = default.map_or_default(|default| override_files(files[default].0));
    let default_override = candidates.iter().find_map(|name| files.iter().position(|(path, _)| path == name));

    // Later entries replace earlier ones, so the default file wins, and after it the first that defines a service.
    let mut defined_in = BTreeMap::new();
    for index in (0..files.len()).rev().chain(default) {
        defined_in.extend(names[index].complete.iter().map(|service| (service, index)));
    }

    let mut projects = Vec::new();
    for index in (0..files.len()).filter(|index| Some(*index) != default_override) {
        if Some(index) == default {
            projects.push(default.into_iter().chain(default_override).collect());
            continue;
        }
        // Any other file is a project of its own, on top of the files that complete its partial services.
        let partial = names[index].partial.iter();
        let mut project: Vec<usize> =
            partial.filter_map(|name| defined_in.get(name).copied().or(default)).collect();
        // The default file comes first among the bases.
        project.sort_by_key(|base| (Some(*base) != default, *base));
        project.dedup();
        project.push(index);
        projects.push(project);
    }
    projects
}

/// Whether the file `text` has a server without an image, and the file `base` completes that service.
pub(crate) fn is_compose_override(text: &str, base: &str) -> bool {
    if !mentions_server(text) || text.contains("include:") {
        return false;
    }
    let server = ServiceNames::parse(text).partial.into_iter().find(|name| mentions_server(name));
    server.is_some_and(|name| ServiceNames::parse(base).complete.contains(&name))
}

/// The names of a file's services.
#[derive(Default)]
struct ServiceNames {
    /// The services with an `image`, a `build` or an `extends`.
    complete: Vec<String>,
    /// The services that need another file for their image.
    partial: Vec<String>,
}

impl ServiceNames {
    fn parse(text: &str) -> Self {
        let documents = Yaml::parse(&MappedText::derived(text, Span::default())).unwrap_or_default();
        let mut names = ServiceNames::default();
        for (name, service) in documents.iter().take(1).flat_map(services) {
            let is_partial = ["image", "build", "extends"].iter().all(|key| service[key].is_null());
            let list = if is_partial { &mut names.partial } else { &mut names.complete };
            list.push(name.to_string());
        }
        names
    }
}
