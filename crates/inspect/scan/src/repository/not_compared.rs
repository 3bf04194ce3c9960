//! Finds the changed files that a review names as not compared: configuration files whose path or changed lines name an
//! engine, or that run one, unless the comparison of the servers covers those lines.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Sources, Tag};
use cachewright_files::ConfinedReader;
use cachewright_servers::text::code_lines;
use similar::{DiffTag, TextDiff};

use super::{Content, Environment};
use crate::discover::{UnreadFile, UnreadReason};
use crate::glance::{extension, file_name, indentation};
use crate::loader::strays;
use crate::readers::is_compared_kind;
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

/// One side of the comparison.
pub(super) struct Revision<'a> {
    pub(super) reader: &'a ConfinedReader,
    pub(super) environments: &'a [Environment],
    pub(super) unread: &'a [UnreadFile],
}

/// Whether a changed file has an edit that seems to be about a server, and that the comparison does not show.
pub(super) fn has_uncompared_edit(file: &Path, old: &Revision<'_>, new: &Revision<'_>) -> bool {
    let has_failed = old.has_failed_to_read(file) || new.has_failed_to_read(file);
    let defines_server = [old, new].iter().any(|side| side.unread.iter().any(|unread| unread.path == file));
    let is_relevant = has_failed
        || defines_server
        || is_configuration(file)
        || is_unread_env_file(file, new)
        || [old, new].iter().any(|side| side.runs_script(file));
    if !is_relevant {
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
    if edits_unfollowed_line(file, old, new) {
        return true;
    }
    // Any variable of a Terraform module with a cache may be for that cache.
    let has_variables = new.environments.iter().any(|environment| environment.has_variable_file(file));
    let is_about_server = has_variables || names_server(&file.to_string_lossy());
    let [before, after] = [old, new].map(|revision| revision.uncompared_lines(file, is_about_server));
    before != after
}

/// Whether the edit touches a line that no reader has followed, such as one in a branch that a template does not take.
fn edits_unfollowed_line(file: &Path, old: &Revision<'_>, new: &Revision<'_>) -> bool {
    let [old_lines, new_lines] = [old, new].map(|revision| revision.unfollowed_lines(file));
    if old_lines.is_empty() && new_lines.is_empty() {
        return false;
    }
    let [before, after] = [old, new].map(|revision| revision.reader.peek(file));
    let diff = TextDiff::from_lines(&before, &after);
    diff.ops().iter().filter(|edit| edit.tag() != DiffTag::Equal).any(|edit| {
        old_lines.range(edit.old_range()).chain(new_lines.range(edit.new_range())).next().is_some()
    })
}

fn is_configuration(file: &Path) -> bool {
    let name = file_name(file);
    // The servers in the jobs of CI only run for a test. Hidden files, such as `.gitlab-ci.yml`, configure such tools.
    let is_for_tools = file.starts_with(".github") || file.starts_with(".circleci") || name.starts_with('.');
    let builds_image = name.contains("dockerfile") || name.contains("containerfile");
    (builds_image || EXTENSIONS.contains(&extension(file))) && !is_for_tools && !name.ends_with("-lock.yaml")
}

/// Whether it is a file such as `defaults.env` or `.env.example`. Compose only reads `.env` by itself.
fn is_unread_env_file(file: &Path, revision: &Revision<'_>) -> bool {
    file_name(file).split('.').skip(1).any(|part| part == "env")
        && matches!(extension(file), "" | "env" | "example" | "sample" | "dist" | "template")
        && !revision.environments.iter().any(|environment| environment.has_variable_file(file))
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

    /// Whether it is the start script of a server, which may have any name.
    fn runs_script(&self, file: &Path) -> bool {
        self.environments.iter().any(|environment| environment.has_file(file))
            && self.reader.peek(file).starts_with("#!")
    }

    /// The lines of a file, counted from 0, that are unfollowed in every environment that reads the file.
    fn unfollowed_lines(&self, file: &Path) -> BTreeSet<usize> {
        let readers = self.environments.iter().filter(|environment| environment.has_file(file));
        let lines = readers.map(|environment| {
            let Content::Files(stack) = &environment.content else { return BTreeSet::new() };
            let mut lines = BTreeSet::new();
            for span in &stack.unfollowed {
                let source = stack.sources.get(span.source);
                if file == &source.name {
                    lines.extend(source.line_column(span.start).line - 1..source.line_column(span.end).line);
                }
            }
            lines
        });
        lines.reduce(|all, own| &all & &own).unwrap_or_default()
    }

    /// The lines of a file that no comparison covers, without comments. Unless the file `is_about_server`, only its
    /// [`server_blocks`], and the YAML documents that run one. Empty if the file does not exist.
    fn uncompared_lines(&self, file: &Path, is_about_server: bool) -> Vec<String> {
        let text = self.reader.peek(file);
        // The readers of Terraform, scripts and kustomizations skip much of what they see.
        let is_read = extension(file) != "sh"
            && !text.starts_with("#!")
            && !file_name(file).starts_with("kustomization.")
            && self.environments.iter().any(|environment| {
                environment.format != Some(InputFormat::Managed)
                    && environment.has_file(file)
                    && !may_load_unseen(environment, file)
            });
        let has_server = self.environments.iter().any(|environment| environment.declares_server_in(file));
        let documents = text.split("\n---").filter(|document| !is_read || !is_compared(document, has_server));
        let relevant_lines = |document| {
            let lines: Vec<&str> = code_lines(document).collect();
            if is_about_server || lines.iter().any(|line| is_server_at(line, "image")) {
                lines
            } else {
                server_blocks(&lines)
            }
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
        _ if environment.format == Some(InputFormat::Template) => !stack.is_rendered,
        "epp" | "erb" | "gotmpl" | "j2" | "tmpl" | "tpl" => servers.any(ExistingServer::hides_settings),
        "conf" => {
            let mut loaded = servers.clone().flat_map(|server| &server.docs);
            servers.any(|server| server.runtime.as_ref().is_some_and(|runtime| runtime.is_image_only))
                && !loaded.any(|(id, _)| file == stack.sources.locate(Sources::span(*id, 0..0)).file)
        }
        _ => false,
    }
}

/// False for a Kubernetes resource that the readers skip, and for the release of a chart in which they have found no server.
/// `has_server` says whether the file of the document declares one.
fn is_compared(document: &str, has_server: bool) -> bool {
    let Some(kind) = code_lines(document).find_map(|line| line.strip_prefix("kind:")) else { return true };
    let kind = kind.trim().trim_matches(['"', '\'']);
    is_compared_kind(kind) && (has_server || !["Application", "HelmChart", "HelmRelease"].contains(&kind))
}

/// The lines that name a server, with all that is indented below them. So `redis:` counts with its values, and an item of a list
/// counts as a whole if its `name` is that of a server.
fn server_blocks<'t>(lines: &[&'t str]) -> Vec<&'t str> {
    let mut is_selected = vec![false; lines.len()];
    // The lines that the current one is indented below, the innermost last.
    let mut parents: Vec<usize> = Vec::new();
    let mut parent_of = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        // The items of a list may be at the margin of its key.
        let margin = |line: &str| 2 * indentation(line) + usize::from(line.trim_start().starts_with("- "));
        while parents.pop_if(|parent| margin(lines[*parent]) >= margin(line)).is_some() {}
        is_selected[index] = names_server(line);
        if let Some(&item) = parents.last()
            && lines[item].trim_start().starts_with("- ")
            && ["name", "chart"].iter().any(|key| is_server_at(line, key))
        {
            is_selected[item] = true;
        }
        parent_of.push(parents.last().copied());
        parents.push(index);
    }
    for (index, parent) in parent_of.into_iter().enumerate() {
        is_selected[index] |= parent.is_some_and(|parent| is_selected[parent]);
    }
    lines.iter().zip(is_selected).filter_map(|(line, is_selected)| is_selected.then_some(*line)).collect()
}
