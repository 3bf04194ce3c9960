//! Finds the changed files that a review names as not compared: configuration files whose path or changed lines name an
//! engine, or that run one, unless the comparison of the servers covers those lines.

use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Sources, Tag};
use cachewright_files::ConfinedReader;
use cachewright_servers::text::code_lines;

use super::{Content, Environment};
use crate::discover::{UnreadFile, UnreadReason};
use crate::glance::{extension, file_name};
use crate::loader::strays;
use crate::unsupported::{is_server_at, names_server};
use crate::{ExistingServer, InputFormat, Stack};

/// The formats in which infrastructure is described. Programs only name their client library.
const EXTENSIONS: [&str; 24] = [
    "bicep",
    "cfg",
    "conf",
    "container",
    "cue",
    "epp",
    "erb",
    "gotmpl",
    "hcl",
    "j2",
    "jsonnet",
    "nix",
    "nomad",
    "pp",
    "service",
    "sh",
    "sls",
    "tf",
    "tfvars",
    "tmpl",
    "tofu",
    "tpl",
    "yaml",
    "yml",
];
/// The Kubernetes resources that are compared. A volume claim, for example, is not.
const COMPARED_KINDS: [&str; 21] = [
    "Application",
    "ConfigMap",
    "DaemonSet",
    "Deployment",
    "DeploymentConfig",
    "HelmChart",
    "HelmRelease",
    "HelmRepository",
    "OCIRepository",
    "Pod",
    "Redis",
    "RedisCluster",
    "RedisEnterpriseDatabase",
    "RedisFailover",
    "RedisReplication",
    "RedisSentinel",
    "ReplicaSet",
    "ReplicationController",
    "Rollout",
    "Service",
    "StatefulSet",
];

/// One side of the comparison.
pub(super) struct Revision<'a> {
    pub(super) reader: &'a ConfinedReader,
    pub(super) environments: &'a [Environment],
    pub(super) unread: &'a [UnreadFile],
}

/// Whether a changed file has an edit that seems to be about a server, and that the comparison does not show.
pub(super) fn has_uncompared_edit(file: &Path, old: &Revision<'_>, new: &Revision<'_>) -> bool {
    let has_failed = old.has_failed_to_read(file) || new.has_failed_to_read(file);
    if !has_failed && !is_configuration(file) {
        return false;
    }
    // A file that cannot be read, such as one that is too large, may contain anything.
    if [old, new].iter().any(|side| side.reader.read_bytes(file).is_err_and(|error| !error.is_not_found())) {
        return true;
    }
    // The edit may be in the very part that was not read.
    if has_failed {
        return !code_lines(&old.reader.peek(file)).eq(code_lines(&new.reader.peek(file)));
    }
    // Any variable of a Terraform module with a cache may be for that cache.
    let has_variables = new.environments.iter().any(|environment| environment.has_variable_file(file));
    let is_about_server = has_variables || names_server(&file.to_string_lossy());
    let [before, after] = [old, new].map(|revision| revision.uncompared_lines(file, is_about_server));
    before != after
}

fn is_configuration(file: &Path) -> bool {
    let name = file_name(file);
    // The servers in the jobs of CI only run for a test. Hidden files, such as `.gitlab-ci.yml`, configure such tools.
    let is_for_tools = file.starts_with(".github") || file.starts_with(".circleci") || name.starts_with('.');
    EXTENSIONS.contains(&extension(file)) && !is_for_tools && !name.ends_with("-lock.yaml")
}

impl Revision<'_> {
    /// Whether a reader has given up on a file that it should understand, or on the files that belong with it.
    fn has_failed_to_read(&self, file: &Path) -> bool {
        self.unread
            .iter()
            .any(|unread| unread.path == file && matches!(unread.reason, UnreadReason::Error(_)))
            || self.environments.iter().any(|environment| match &environment.content {
                Content::Files(stack) => {
                    is_incomplete(stack, file)
                        && (environment.has_file(file) || environment.has_variable_file(file))
                }
                // Errors in unchanged files do not fail a review, and a file that was not read looks unchanged.
                Content::Spec(compiled) => {
                    let name = file.file_name().unwrap_or_default().to_string_lossy();
                    let mut places = compiled.diagnostics.iter().filter_map(Diagnostic::span);
                    compiled.checked_model().is_none()
                        && !environment.has_file(file)
                        && (environment.path == file
                            || places.any(|span| compiled.sources.slice(span).contains(&*name)))
                }
            })
    }

    /// The lines of a file that no comparison covers, without comments. Unless the file `is_about_server`, only those that
    /// name one, or whose YAML document runs one. Empty if the file does not exist.
    fn uncompared_lines(&self, file: &Path, is_about_server: bool) -> Vec<String> {
        let text = self.reader.peek(file);
        // The readers of Terraform, scripts and kustomizations skip much of what they see.
        let is_read = extension(file) != "sh"
            && !file_name(file).starts_with("kustomization.")
            && self.environments.iter().any(|environment| {
                environment.format != Some(InputFormat::Managed)
                    && environment.has_file(file)
                    && !may_load_unseen(environment, file)
            });
        let documents = text.split("\n---").filter(|document| !is_read || has_uncompared_kind(document));
        let relevant_lines = |document| {
            let is_relevant = is_about_server || code_lines(document).any(|line| is_server_at(line, "image"));
            code_lines(document).filter(move |line| is_relevant || names_server(line))
        };
        documents.flat_map(relevant_lines).map(str::to_owned).collect()
    }
}

/// Whether the readers stopped at a limit, may have misread `file` because of a stray character, or could read no
/// server from it and have a finding that says so.
fn is_incomplete(stack: &Stack, file: &Path) -> bool {
    let is_in_file = |span| file == stack.sources.locate(span).file;
    let has_gap = stack.diagnostics.iter().any(|finding| {
        (finding.rule.has_tag(Tag::Unchecked) || finding.rule.has_tag(Tag::Unparsed))
            && finding.span().is_some_and(is_in_file)
    });
    let servers = stack.servers.iter().map(|server| server.declaration.span);
    let mut declarations = servers.chain(stack.caches.iter().map(|cache| cache.name.span));
    let has_stray =
        stack.sources.iter().any(|source| file == &source.name && !strays(&source.text).is_empty());
    stack.is_cut_short || has_stray || (has_gap && !declarations.any(is_in_file))
}

/// Whether a server may get settings from `file` that were not compared. That is so for a template, and for a file that
/// an image contains but does not load: the command of a container may still name it.
fn may_load_unseen(environment: &Environment, file: &Path) -> bool {
    let Content::Files(stack) = &environment.content else { return false };
    let mut servers = stack.servers.iter();
    match extension(file) {
        "epp" | "erb" | "gotmpl" | "j2" | "tmpl" | "tpl" => servers.any(ExistingServer::hides_settings),
        "conf" => {
            let mut loaded = servers.clone().flat_map(|server| &server.docs);
            servers.any(|server| server.runtime.as_ref().is_some_and(|runtime| runtime.is_image_only))
                && !loaded.any(|(id, _)| file == stack.sources.locate(Sources::span(*id, 0..0)).file)
        }
        _ => false,
    }
}

/// Whether a YAML document is a Kubernetes resource that the readers skip.
fn has_uncompared_kind(document: &str) -> bool {
    let Some(kind) = code_lines(document).find_map(|line| line.strip_prefix("kind:")) else { return false };
    let kind = kind.trim().trim_matches(['"', '\'']);
    !COMPARED_KINDS.contains(&kind)
}
