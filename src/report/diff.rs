//! Reports of `diff`: what an edit of the spec changes on the servers. One file per format.

mod github;
mod human;
mod json;
mod junit;
mod markdown;
#[cfg(test)]
mod tests;

use crate::change::{Action, Change, Diff, Side, Subject, Summary};
use crate::diagnostic::{Sources, counted};
use crate::model::Model;

use super::drift::same::{blocks, groups};

/// The formats of a report.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// For people
    Human,
    /// For a comment on a pull request
    Markdown,
    /// For programs: see docs/diff.md
    Json,
    /// JUnit XML: a node is a case
    Junit,
    /// Annotations for GitHub workflows, at the lines of the new spec
    Github,
}

/// What a report is about.
#[derive(Debug, Clone, Copy)]
pub struct Report<'a> {
    /// What changes.
    pub diff: &'a Diff<'a>,
    /// The new spec.
    pub model: &'a Model,
    /// Its texts.
    pub sources: &'a Sources,
}

/// Writes a report.
pub fn emit(report: &Report<'_>, format: Format, color: bool) -> String {
    match format {
        Format::Human => human::render(report, color),
        Format::Markdown => markdown::render(report),
        Format::Json => json::render(report),
        Format::Junit => junit::render(report),
        Format::Github => github::render(report),
    }
}

/// The changes that some nodes of a deployment have in common.
struct Part<'a> {
    /// The nodes; empty for the deployment as a whole.
    nodes: Vec<String>,
    changes: Vec<&'a Change>,
}

/// The changes of each deployment, with nodes that have the same ones together.
fn parts<'a>(diff: &'a Diff<'_>) -> Vec<(String, Vec<Part<'a>>)> {
    let mut all: Vec<(String, Vec<Part<'a>>)> = Vec::new();
    for (name, places) in groups(diff.nodes.iter().map(|one| one.node.group())) {
        let blocks = blocks(|at| diff.nodes[at].changes.as_slice(), &places, |_| true).into_iter();
        let part = blocks.map(|block| Part {
            nodes: block.nodes.iter().map(|at| diff.nodes[*at].node.id().to_string()).collect(),
            changes: block.differences,
        });
        all.push((name, part.collect()));
    }
    for (name, change) in &diff.deployments {
        let at = all.iter().position(|(other, _)| other == name).unwrap_or_else(|| {
            all.push((name.clone(), Vec::new()));
            all.len() - 1
        });
        let parts = &mut all[at].1;
        match parts.first_mut().filter(|part| part.nodes.is_empty()) {
            Some(part) => part.changes.push(change),
            None => parts.insert(0, Part { nodes: Vec::new(), changes: vec![change] }),
        }
    }
    all.sort_by(|a, b| a.0.cmp(&b.0));
    all
}

/// What it takes to make a change, in a word or two.
fn cost(change: &Change) -> String {
    match (&change.subject, &change.action) {
        (Subject::Server, Some(Action::AfterCheck { .. })) => "check first".to_owned(),
        (Subject::File(_), None) => "next start".to_owned(),
        (Subject::Rule(_), Some(Action::AfterCheck { .. })) => "fix it first".to_owned(),
        (_, None) => String::new(),
        (_, Some(Action::Commands(_))) => "live".to_owned(),
        (_, Some(Action::AfterCheck { commands, .. })) if !commands.is_empty() => {
            "live, check first".to_owned()
        }
        (_, Some(Action::AfterCheck { .. })) => "restart, check first".to_owned(),
        (_, Some(Action::Restart)) => "restart".to_owned(),
        (_, Some(Action::ByHand(text))) => text.clone(),
    }
}

/// What can go wrong with a change.
fn risk(change: &Change) -> Option<&str> {
    match &change.action {
        Some(Action::AfterCheck { risk, .. }) => Some(risk),
        _ => None,
    }
}

/// The old and the new value; of long ones, only what differs.
fn values(change: &Change) -> String {
    let (old, new) = (&change.live, &change.wanted);
    match (&change.subject, old, new) {
        (Subject::Server, Side::Absent, _) => "new".to_owned(),
        (Subject::Server, _, Side::Absent) => "removed".to_owned(),
        (Subject::Server, ..) => format!("renamed from {old}"),
        (Subject::Data | Subject::Rule(_), ..)
        | (Subject::File(_) | Subject::User(_), Side::Unknown, _)
        | (Subject::Files, Side::Absent, _) => new.to_string(),
        (Subject::Files, _, Side::Absent) => format!("{old} no longer rendered"),
        (Subject::Files, ..) => format!("{new}; {old} no longer rendered"),
        (Subject::Slots(_), ..) => format!("{old} → {new} shards"),
        (_, Side::Secret, Side::Secret) => "new secret".to_owned(),
        (Subject::User(_), Side::Text(old), Side::Text(new)) => rules(old, new),
        (_, Side::Text(old), Side::Text(new)) if old.len() + new.len() > LONG => difference(old, new),
        _ => format!("{old} → {new}"),
    }
}

/// Longer values are reduced to what differs.
const LONG: usize = 60;

/// Two texts without the words that they start and end with.
fn difference(old: &str, new: &str) -> String {
    let (old, new): (Vec<&str>, Vec<&str>) = (old.split(' ').collect(), new.split(' ').collect());
    let start = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    let (old, new) = (&old[start..], &new[start..]);
    let end = old.iter().rev().zip(new.iter().rev()).take_while(|(old, new)| old == new).count();
    let part = |words: &[&str]| {
        let (before, behind) = (if start > 0 { "… " } else { "" }, if end > 0 { " …" } else { "" });
        format!("{before}{}{behind}", words[..words.len() - end].join(" "))
    };
    format!("{} → {}", part(old), part(new))
}

/// The rules of a user that differ.
fn rules(old: &str, new: &str) -> String {
    let differing = |words: &str, others: &str| -> Vec<String> {
        let others: Vec<&str> = others.split(' ').collect();
        words.split(' ').filter(|word| !others.contains(word)).map(str::to_owned).collect()
    };
    let (removed, added) = (differing(old, new), differing(new, old));
    match (removed.concat().as_str(), added.concat().as_str()) {
        ("on", "off") => return "disabled".to_owned(),
        // The default of the new version is another one.
        ("allchannels" | "&*", "") => return "loses all channels".to_owned(),
        ("resetchannels", "") => return "gets all channels".to_owned(),
        _ => {}
    }
    let part =
        |word: &str, rules: Vec<String>| (!rules.is_empty()).then(|| format!("{word} {}", rules.join(" ")));
    let parts: Vec<String> = part("without", removed).into_iter().chain(part("with", added)).collect();
    if parts.is_empty() { "rules in another order".to_owned() } else { parts.join(", ") }
}

/// How much there is to do, in one line.
fn summary(summary: Summary) -> String {
    let Summary { errors, live, files, restarted, migrated, added, removed, slots } = summary;
    let parts = [
        (errors, format!("{} to fix first", counted(errors, "error"))),
        (migrated, format!("the data of {} must be migrated", counted(migrated, "node"))),
        (restarted, format!("rolling restart of {}", counted(restarted, "node"))),
        (live, format!("live changes on {}", counted(live, "node"))),
        (files, format!("only new files for {}", counted(files, "node"))),
        (added, counted(added, "new node")),
        (removed, format!("{} removed", counted(removed, "node"))),
        (slots, format!("{} move", counted(slots, "slot"))),
    ];
    let parts: Vec<String> =
        parts.into_iter().filter(|(count, _)| *count > 0).map(|(_, text)| text).collect();
    if parts.is_empty() { "no server changes".to_owned() } else { parts.join(", ") }
}
