//! Sorts the lines that are about a server by whether a reader has followed them.
//!
//! A *reader* is the code that builds servers from one format, such as Terraform. A *unit* is a set of files that can refer to
//! each other, such as a chart or a module. A line is *overlooked* if it can harm a server, but its reader skips it.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_model::spec::secrets::mentions_secret;

use super::outline::{API_VERSION, Line, Outline, SECURITY_GROUP};
use crate::unsupported::names_server;

/// The starts of the keys that keep a systemd service from starting, or run other services with it.
const SYSTEMD_DEPENDENCIES: [&str; 8] =
    ["Assert", "BindsTo", "Condition", "Conflicts", "OnFailure", "PartOf", "Requires", "Wants"];
/// With these, Argo CD, Flux, Kustomize or an operator deletes a resource, or leaves it out.
const LIFECYCLE_ANNOTATIONS: [&str; 6] = ["force", "hook", "local-config", "prune", "recreate", "replace"];

/// `(file, line)`: the index of a file in its unit, and the index of a line in that file's outline.
type LineId = (usize, usize);

/// Whether a line is about a server, and whether a reader has followed it.
pub(super) enum State {
    /// The line is about a server, and no reader has followed it.
    Unread,
    /// The line is in the block with this path. A reader knows that block as a server, but could not resolve all its values.
    PartlyRead(String),
    Read,
    /// The line is not about a server.
    Other,
}

/// The lines of a unit that are about a server.
#[derive(Default)]
pub(super) struct LineStates {
    pub(super) read: BTreeSet<LineId>,
    pub(super) partly_read: BTreeSet<LineId>,
    pub(super) unread: BTreeSet<LineId>,
}

impl LineStates {
    /// Extends each set with the definitions that its lines refer to, such as variables and chart values. A reader resolves
    /// the variables of the lines that it reads, so those are read too.
    pub(super) fn with_references(self, outlines: &[Outline<'_>]) -> Self {
        let LineStates { read, mut partly_read, mut unread } = self;

        // A line that readers skip is unread even inside a block that they read, and so is whatever it refers to.
        let (overlooked, read): (BTreeSet<_>, BTreeSet<_>) = follow_references(outlines, &read)
            .into_iter()
            .partition(|(file, line)| is_overlooked(&outlines[*file].lines[*line]));
        let read = &read - &follow_references(outlines, &overlooked);
        // In a Kubernetes resource, such a line is only partly read: it is not reported if the whole resource is new or removed.
        partly_read.extend(overlooked.iter().filter(|(file, line)| outlines[*file].kind_of(*line).is_some()));
        unread.extend(overlooked);

        // Follow the references of all lines that are not fully read. A definition that a reader has also used stays read.
        unread.retain(|line| !read.contains(line));
        unread.extend(&partly_read);
        let mut unread = follow_references(outlines, &unread);

        // In Terraform, rules and outputs refer to the server's lines, rather than the other way round.
        unread.extend(follow_references(outlines, &group_rules(outlines, &unread)));
        unread.extend(password_outputs(outlines, &(&read | &unread)));
        LineStates { unread: &unread - &read, read, partly_read }
    }

    /// The state of a line, given the outline of its file. For a line in several sets, `partly_read` wins, then `unread`.
    pub(super) fn state(&self, line: LineId, outline: &Outline<'_>) -> State {
        let (_, index) = line;
        if self.partly_read.contains(&line) {
            State::PartlyRead(outline.lines[outline.root(index)].path.clone())
        } else if self.unread.contains(&line) {
            State::Unread
        } else if self.read.contains(&line) && outline.lines[index].text.contains("${") {
            // The reader has used the default of the variable, but whoever deploys the file may set it.
            State::PartlyRead(outline.lines[index].path.clone())
        } else if self.read.contains(&line) {
            State::Read
        } else {
            State::Other
        }
    }
}

/// Whether a line can harm a server although its reader, which follows the lines around it, skips it.
pub(super) fn is_overlooked(line: &Line<'_>) -> bool {
    let path = line.path.to_ascii_lowercase();
    // Terraform: who can reach the server, and generated passwords.
    let is_group_or_random_value = [SECURITY_GROUP, "random_"].iter().any(|start| path.starts_with(start));
    let is_systemd_dependency =
        SYSTEMD_DEPENDENCIES.iter().any(|start| line.key.starts_with(start)) && line.text.contains('=');
    let is_lifecycle_annotation = path.contains(".metadata.annotations")
        && !path.contains(".spec.")
        && LIFECYCLE_ANNOTATIONS.iter().any(|word| line.text.to_ascii_lowercase().contains(word));
    // What Sentinel writes into its own file.
    let is_sentinel_state = line.text.starts_with("sentinel known-")
        || (line.text.starts_with("sentinel ") && line.text.contains("-epoch "));
    // The paths in a Kubernetes resource start with `KIND/NAME`.
    let is_skipped_in_service = path.starts_with("service/") && !is_read_in_service(line);

    is_group_or_random_value
        || is_systemd_dependency
        || is_lifecycle_annotation
        || is_sentinel_state
        || is_skipped_in_service
        || line.key == API_VERSION
        || path.contains(".spec.kubeconfig")
}

/// Whether the Kubernetes reader interprets this line of a Service.
fn is_read_in_service(line: &Line<'_>) -> bool {
    let is_read_block = [".metadata.labels", ".spec.selector"].iter().any(|block| line.path.contains(block));
    // A whole block in flow style, such as `ports: [{port: 6379}]`.
    let is_on_one_line =
        line.value.is_some_and(|value| value.starts_with(['{', '['])) || line.text.starts_with('{');
    let keys = ["clusterIP", "namespace", "nodePort", "port", "protocol", "targetPort", "type"];
    is_read_block
        || keys.contains(&line.key)
        || is_on_one_line && ["", "metadata", "ports"].contains(&line.key)
}

/// The lines of the resources that add a rule to one of the security groups among `known`.
fn group_rules(outlines: &[Outline<'_>], known: &BTreeSet<LineId>) -> BTreeSet<LineId> {
    let paths = known.iter().map(|(file, line)| &*outlines[*file].lines[*line].path);
    let groups: BTreeSet<&str> = paths.filter(|path| path.starts_with(SECURITY_GROUP)).collect();
    let mut rules = BTreeSet::new();
    for (file, outline) in outlines.iter().enumerate() {
        for (index, line) in outline.lines.iter().enumerate() {
            let is_rule = line.path.contains("_rule.") && line.key == "security_group_id";
            if is_rule && line.value.is_some_and(|id| groups.contains(id.trim_end_matches(".id"))) {
                rules.extend(outline.block(outline.root(index)).map(|line| (file, line)));
            }
        }
    }
    rules
}

/// The lines of the Terraform outputs that hand out the password of one of the servers among `known`.
fn password_outputs(outlines: &[Outline<'_>], known: &BTreeSet<LineId>) -> BTreeSet<LineId> {
    let known_passwords =
        known.iter().filter(|(file, line)| is_password_key(outlines[*file].lines[*line].key));
    let variables: BTreeSet<&str> =
        known_passwords.flat_map(|(file, line)| outlines[*file].references(*line)).collect();

    let mut outputs = BTreeSet::new();
    for (file, outline) in outlines.iter().enumerate() {
        for index in (0..outline.lines.len()).filter(|line| outline.lines[*line].path.starts_with("output."))
        {
            if outline.references(index).any(|name| variables.contains(name))
                || outline.own_words(index).any(is_password_attribute)
            {
                outputs.extend(outline.block(outline.root(index)).map(|line| (file, line)));
            }
        }
    }
    outputs
}

fn is_password_key(key: &str) -> bool {
    mentions_secret(key) || key.ends_with("token") || key.ends_with("key")
}

/// Whether a word is a Terraform expression such as `aws_elasticache_replication_group.redis.auth_token`.
fn is_password_attribute(word: &str) -> bool {
    word.rsplit_once('.').is_some_and(|(resource, key)| names_server(resource) && is_password_key(key))
}

/// The lines in `start`, and those of all blocks that they refer to, directly or indirectly.
fn follow_references(outlines: &[Outline<'_>], start: &BTreeSet<LineId>) -> BTreeSet<LineId> {
    let mut definitions: BTreeMap<&str, Vec<LineId>> = BTreeMap::new();
    for (file, outline) in outlines.iter().enumerate() {
        for line in 0..outline.lines.len() {
            definitions.entry(outline.defined_name(line)).or_default().push((file, line));
        }
    }
    let mut all = BTreeSet::new();
    let mut pending: Vec<LineId> = start.iter().copied().collect();
    while let Some((file, line)) = pending.pop() {
        if !all.insert((file, line)) {
            continue;
        }
        // Removing a definition ensures that it is only expanded once.
        let referenced = outlines[file].references(line).filter_map(|name| definitions.remove(name));
        for (file, block) in referenced.flatten() {
            pending.extend(outlines[file].block(block).map(|line| (file, line)));
        }
    }
    all
}
