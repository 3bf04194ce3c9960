//! The diff as Markdown, for a pull request comment.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use cachewright_change::report::human::node_names;
use cachewright_change::risks::ONLY_SERVER_RESTARTS;
use cachewright_change::{Action, Change, Risk, Subject, wording};
use cachewright_diagnostic::Tag;
use cachewright_diagnostic::escape::markdown::{code, html_text, text};
use cachewright_plan::Operation;
use cachewright_plan::report::describe;

use super::{DiffReport, EnvironmentReport, entrance, first_of, overview, sections};
use crate::FindingState;

/// GitHub refuses a comment of more than 65,536 characters. This leaves room for a workflow's own lines.
const MAX_BYTES: usize = 60_000;
/// A comment that fits on a screen shows its details at once.
const MAX_UNFOLDED_BYTES: usize = 1500;
const TOO_LONG: &str = "\nThe rest is too long for a comment. Run `cachewright diff` to see it.\n";
/// How many environments, settings or users a line names.
const MAX_NAMES: usize = 8;
/// For each kind of concern, so that a flood of one cannot push the others out of the comment.
const MAX_BYTES_OF_KIND: usize = 6000;

/// A line at the top of the comment, without its place. The worst come first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Concern {
    kind: ConcernKind,
    /// As Markdown.
    reason: String,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum ConcernKind {
    /// With the rank of the first.
    Risks(u8, Vec<Risk>),
    /// A hazard that needs no `--accept`.
    CheckFirst,
    NotCompared,
    Manual,
    /// With its label.
    Finding(&'static str),
}

impl ConcernKind {
    fn of(risks: &[Risk]) -> Self {
        risks
            .first()
            .map_or(ConcernKind::CheckFirst, |worst| ConcernKind::Risks(worst.rank(), risks.to_vec()))
    }

    fn label(&self) -> String {
        let words = match self {
            ConcernKind::Risks(_, risks) => risks.iter().map(ToString::to_string).collect(),
            ConcernKind::NotCompared => vec!["not compared".to_owned()],
            ConcernKind::CheckFirst => vec!["check first".to_owned()],
            ConcernKind::Manual => vec!["manual".to_owned()],
            ConcernKind::Finding(label) => vec![(*label).to_owned()],
        };
        words.iter().map(|word| format!("**{word}**")).collect::<Vec<_>>().join(", ")
    }
}

/// The risks, the new servers and secrets, the overview, and then the details, folded. Empty if no server changes, so that
/// an edit of another program gets no comment.
pub(super) fn render(environments: &[EnvironmentReport<'_>]) -> String {
    if !environments.iter().any(EnvironmentReport::needs_review) {
        return String::new();
    }
    let concerns = concern_list(environments);
    let mut out = if concerns.is_empty() {
        "### No risks found\n".to_owned()
    } else {
        format!("### Risks\n\n{concerns}")
    };
    out += &list("New servers", environments, |report| {
        let line = |servers: &crate::NewServers| {
            format!("{} {}", code(&servers.deployment), text(&entrance(servers)))
        };
        report.diff.new_servers.iter().map(line).collect()
    });
    out += &list("Secrets to create first", environments, |report| {
        let secrets: Vec<String> =
            report.diff.new_secrets.iter().map(|secret| code(&secret.to_string())).collect();
        Vec::from_iter((!secrets.is_empty()).then(|| secrets.join(", ")))
    });
    out += "\n| environment | changes |\n|---|---|\n";
    let (shown, rest) = overview(environments);
    let rows = with_same_changes(&shown);
    for row in &rows {
        let names: Vec<String> = row.iter().map(|one| code(&one.name)).collect();
        let _ = writeln!(out, "| {} | {} |", first_of(&names, MAX_NAMES), text(&row[0].summary()));
    }
    if let Some([name, summary]) = rest {
        let _ = writeln!(out, "| {} | {} |", code(&name), text(&summary));
    }
    if out.len() > MAX_BYTES {
        out.truncate(out[..out.floor_char_boundary(MAX_BYTES)].rfind('\n').map_or(0, |end| end + 1));
        return out + TOO_LONG;
    }
    for row in rows {
        let details = details(row[0]);
        if details.is_empty() {
            continue;
        }
        if out.len() + details.len() > MAX_BYTES {
            return out + TOO_LONG;
        }
        // Markdown does not apply in the summary, and in `<code>` GitHub links no mention.
        let title = html_text(&row[0].name);
        let others = if row.len() > 1 {
            format!(", and {} more with the same changes", row.len() - 1)
        } else {
            String::new()
        };
        let open = if out.len() + details.len() <= MAX_UNFOLDED_BYTES { " open" } else { "" };
        let _ = write!(
            out,
            "\n<details{open}><summary>Details of <code>{title}</code>{others}</summary>\n{details}\n</details>\n"
        );
    }
    out
}

/// Groups the environments that only differ in their names, and in those of their servers.
fn with_same_changes<'a, 'r>(
    environments: &[&'a EnvironmentReport<'r>],
) -> Vec<Vec<&'a EnvironmentReport<'r>>> {
    let (mut rows, mut positions) = (Vec::<Vec<_>>::new(), BTreeMap::new());
    for one in environments {
        let (mut tables, mut rules) = (vec![table(one.edits.iter())], Vec::new());
        for section in one.changes.iter().flat_map(|report| sections(report).into_values()) {
            rules.extend(section.messages.iter().map(|finding| finding.message.rule.name));
            tables.extend(section.groups.iter().map(|group| table(group.changes.iter().copied())));
        }
        // The steps name hosts, so they are never the same.
        let steps = one.changes.as_ref().filter(|report| !report.steps.is_empty()).map(|_| &one.name);
        let position = *positions.entry((one.summary(), tables, rules, steps)).or_insert(rows.len());
        rows.resize_with(rows.len().max(position + 1), Vec::new);
        rows[position].push(*one);
    }
    rows
}

/// A concern that several environments share is listed once.
fn concern_list(environments: &[EnvironmentReport<'_>]) -> String {
    let mut places: BTreeMap<Concern, BTreeMap<Option<String>, Vec<String>>> = BTreeMap::new();
    for one in environments {
        let of_changes =
            one.changes.iter().flat_map(concerns).map(|(deployment, concern)| (Some(deployment), concern));
        for (deployment, concern) in of_changes.chain(obstacle(one).map(|concern| (None, concern))) {
            places.entry(concern).or_default().entry(deployment).or_default().push(code(&one.name));
        }
    }
    let mut lines: BTreeMap<ConcernKind, Vec<String>> = BTreeMap::new();
    for (Concern { kind, reason }, deployments) in places {
        let place =
            |(deployment, names): (Option<String>, Vec<String>)| match deployment.map(|name| code(&name)) {
                Some(deployment) if names != [deployment.as_str()] => {
                    format!("{deployment} of {}", first_of(&names, MAX_NAMES))
                }
                _ => first_of(&names, MAX_NAMES),
            };
        let places: Vec<String> = deployments.into_iter().map(place).collect();
        let line = format!("- {} in {}: {reason}\n", kind.label(), first_of(&places, MAX_NAMES));
        lines.entry(kind).or_default().push(line);
    }
    let mut out = String::new();
    for (kind, lines) in lines {
        let (start, mut lines) = (out.len(), lines.into_iter());
        while out.len() - start < MAX_BYTES_OF_KIND
            && let Some(line) = lines.next()
        {
            out += &line;
        }
        if lines.len() > 0 {
            // Writing to a String cannot fail.
            let _ = writeln!(
                out,
                "- {} {} more times: run `cachewright diff` to see them",
                kind.label(),
                lines.len()
            );
        }
    }
    out
}

fn obstacle(environment: &EnvironmentReport<'_>) -> Option<Concern> {
    let edit = |change: &Change| code(&format!("{}: {}", change.subject, wording::values(change)));
    let edits: Vec<String> = environment.edits.iter().map(edit).collect();
    let reason = text(&environment.obstacle.as_ref()?.to_string());
    let reason = if edits.is_empty() { reason } else { format!("{reason}: {}", first_of(&edits, MAX_NAMES)) };
    Some(Concern { kind: ConcernKind::NotCompared, reason })
}

/// What a reviewer must not miss, each with its deployment.
fn concerns(report: &DiffReport<'_>) -> BTreeSet<(String, Concern)> {
    // The subjects that have the same warning share a line.
    let mut subjects: BTreeMap<(String, ConcernKind, String), Vec<String>> = BTreeMap::new();
    let mut others = Vec::new();
    for (deployment, section) in sections(report) {
        let changes =
            section.groups.iter().flat_map(|group| group.changes.iter().map(move |change| (group, change)));
        for (group, change) in changes {
            let names = match change.subject {
                Subject::Server if !group.nodes.is_empty() => {
                    group.nodes.iter().map(|node| format!("server {}", node.id())).collect()
                }
                _ => vec![change.subject.to_string()],
            };
            let mut add = |kind, warning| {
                subjects
                    .entry((deployment.clone(), kind, warning))
                    .or_default()
                    .extend(names.iter().cloned());
            };
            let note = change.note.as_ref().map_or(String::new(), |note| format!("; {note}"));
            if let Some(hazard) = &change.hazard {
                add(ConcernKind::of(&hazard.risks), hazard.warning.clone());
            }
            if !change.class.is_compared() {
                add(ConcernKind::NotCompared, note.trim_start_matches("; ").to_owned());
            } else if let Some(Action::Manual(instructions)) = &change.action {
                add(ConcernKind::Manual, format!("{instructions}{note}"));
            }
        }
        for finding in section.messages.iter().filter(|finding| finding.state != FindingState::Fixed) {
            let is_gap = finding.message.rule.has_tag(Tag::Unchecked);
            let kind = if is_gap { ConcernKind::NotCompared } else { ConcernKind::Finding(finding.label()) };
            others.push((deployment.clone(), kind, finding.message.fields.message.clone()));
        }
    }
    // Steps repeat the risks of their changes, and add their own. Containers and existing files have no steps.
    let mut named = BTreeSet::new();
    for (deployment, kind, _) in subjects.keys() {
        if let ConcernKind::Risks(_, risks) = kind {
            named.extend(risks.iter().map(|risk| (deployment.clone(), *risk)));
        }
    }
    for entry in report.diff.nodes.iter().filter(|entry| entry.has_downtime()) {
        named.insert((entry.node.group_dir(), Risk::Downtime));
        others.push((
            entry.node.group_dir(),
            ConcernKind::of(&[Risk::Downtime]),
            ONLY_SERVER_RESTARTS.to_owned(),
        ));
    }
    for step in &report.steps {
        for warning in step.risks.iter().filter(|warning| named.insert((step.group.clone(), warning.risk))) {
            others.push((step.group.clone(), ConcernKind::of(&[warning.risk]), warning.reason.clone()));
        }
        if matches!(step.operation, Operation::Manual(_)) {
            others.push((step.group.clone(), ConcernKind::Manual, describe(step)));
        }
    }
    let of_subjects = subjects.into_iter().map(|((deployment, kind, warning), mut subjects)| {
        subjects.sort();
        subjects.dedup();
        (deployment, kind, format!("{}: {warning}", first_of(&subjects, MAX_NAMES)))
    });
    let concern = |(deployment, kind, reason): (String, ConcernKind, String)| {
        (deployment, Concern { kind, reason: text(&reason) })
    };
    of_subjects.chain(others).map(concern).collect()
}

/// A heading with the lines of each environment, if any has some.
fn list(
    title: &str,
    environments: &[EnvironmentReport<'_>],
    lines: impl Fn(&DiffReport<'_>) -> Vec<String>,
) -> String {
    let mut names: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for one in environments {
        for line in one.changes.iter().flat_map(&lines) {
            names.entry(line).or_default().push(code(&one.name));
        }
    }
    let mut out = if names.is_empty() { String::new() } else { format!("\n### {title}\n\n") };
    for (line, names) in names {
        let _ = writeln!(out, "- {}: {line}", first_of(&names, MAX_NAMES));
    }
    out
}

fn details(environment: &EnvironmentReport<'_>) -> String {
    let Some(report) = &environment.changes else {
        return if environment.edits.len() > MAX_NAMES {
            table(environment.edits.iter())
        } else {
            String::new()
        };
    };
    let mut out = String::new();
    for (name, section) in sections(report) {
        let place =
            if name == environment.name { String::new() } else { format!(" of {}", code(&environment.name)) };
        let _ = write!(out, "\n#### {}{place}\n", code(&name));
        for finding in &section.messages {
            let (label, rule) = (finding.label(), finding.message.rule.name);
            let _ = write!(out, "\n> **{label}** `{rule}`: {}\n", text(&finding.text()));
        }
        for group in section.groups {
            if !group.nodes.is_empty() {
                let _ = write!(out, "\nOn {}\n", text(&node_names(&group.nodes)));
            }
            out += &table(group.changes.iter().copied());
            // The top of the comment has the warnings.
            for change in &group.changes {
                if let Some(note) = &change.note {
                    let _ = write!(out, "\n> {}\n", text(&format!("{}: {note}", change.subject)));
                }
            }
        }
    }
    out + &cachewright_plan::report::markdown(&report.steps)
}

fn table<'c>(changes: impl Iterator<Item = &'c Change>) -> String {
    let mut out = "\n| | change | cost |\n|---|---|---|\n".to_owned();
    for change in changes {
        let cells = [
            code(&change.subject.to_string()),
            code(&wording::values(change).to_string()),
            text(&wording::cost(change)),
        ];
        let _ = writeln!(out, "| {} |", cells.join(" | "));
    }
    out
}
