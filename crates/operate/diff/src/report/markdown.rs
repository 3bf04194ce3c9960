//! The diff as Markdown, for a pull request comment.
//!
//! An *environment* is one spec or other input of the repository. A *concern* is something that a reviewer must not
//! miss. All text from the input goes through `code` or `text`, which escape it for Markdown.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;

use cachewright_change::risks::Harm;
use cachewright_change::{Action, Change, Risk, Subject};
use cachewright_diagnostic::escape::markdown::{code, html_text, text};
use cachewright_diagnostic::output::messages::Message;
use cachewright_diagnostic::{Level, Tag, first_of};
use cachewright_plan::report::describe;
use cachewright_plan::{Operation, Step};

use super::markdown_table::{Edits, Row, rows, rows_by_environments, table};
use super::{ChangeGroup, DiffReport, EnvironmentReport, describe_access, finding_messages, sections};
use crate::repository::Obstacle;
use crate::{FindingState, NewServers, NodeDiff};

/// GitHub refuses a comment of more than 65,536 characters. This leaves room for a workflow's own lines.
const MAX_BYTES: usize = 60_000;
/// A comment that fits on a screen shows its details at once.
const MAX_UNFOLDED_BYTES: usize = 1500;
const TOO_LONG: &str = "\nThe rest is too long for a comment. Run `cachewright diff` to see it.\n";
/// How many environments, settings or users a line names.
pub(super) const MAX_NAMES: usize = 8;
/// How many lines say why one environment is only partly compared.
const MAX_REASONS: usize = 3;
/// How many files the line "Not compared" names.
const MAX_FILES: usize = 50;
/// The room for each kind of concern, so that a flood of one kind cannot push the others out of the comment.
const MAX_BYTES_OF_KIND: usize = 6000;

/// An item in the list at the top of the comment. The worst concerns sort first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Concern {
    kind: ConcernKind,
    /// As Markdown.
    reason: String,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum ConcernKind {
    /// The rank of the worst risk, for sorting, and all risks.
    Risks(u8, Vec<Risk>),
    Error,
    /// A hazard that needs no `--accept`.
    CheckFirst,
    Manual,
    /// Any other finding of `check`, with the label `warning` or `silenced`.
    Finding(&'static str),
}

impl ConcernKind {
    /// `risks` has the worst risk first.
    fn from_risks(risks: &[Risk]) -> Self {
        risks
            .first()
            .map_or(ConcernKind::CheckFirst, |worst| ConcernKind::Risks(worst.rank(), risks.to_vec()))
    }

    /// Whether a reviewer should stop for it. Most edits restart something, or have a part that is not assessed.
    fn is_serious(&self) -> bool {
        match self {
            ConcernKind::Risks(_, risks) => {
                risks.iter().any(|risk| !matches!(risk, Risk::Downtime | Risk::Unchecked))
            }
            ConcernKind::Error => true,
            ConcernKind::CheckFirst | ConcernKind::Manual | ConcernKind::Finding(_) => false,
        }
    }

    fn label(&self) -> String {
        match self {
            ConcernKind::Risks(_, risks) => {
                risks.iter().map(|risk| format!("**{risk}**")).collect::<Vec<_>>().join(", ")
            }
            ConcernKind::Error => "**error**".to_owned(),
            ConcernKind::CheckFirst => "**check first**".to_owned(),
            ConcernKind::Manual => "**manual**".to_owned(),
            ConcernKind::Finding(label) => format!("**{label}**"),
        }
    }
}

/// The concerns, the new servers and secrets, what is not compared, and then the changes of each environment. Empty if no
/// server changes, so that an edit of another program gets no comment.
pub(super) fn render(environments: &[EnvironmentReport<'_>]) -> String {
    if !environments.iter().any(EnvironmentReport::needs_review) {
        return String::new();
    }
    let concerns = concern_lines(environments);
    let is_serious = concerns.keys().any(ConcernKind::is_serious);
    let mut out = if is_serious { "### Risks\n" } else { "### Cache changes\n" }.to_owned();
    out += &concern_list(concerns);
    out += &list("New servers", environments, |report| {
        let line = |servers: &NewServers| (new_servers_line(servers), report.declaring_files(&servers.name));
        report.diff.new_servers.iter().map(line).collect()
    });
    out += &list("Secrets to create first", environments, new_secrets_lines);
    out += &list("Partly compared", environments, partly_compared_lines);
    out += &not_compared_line(environments);
    if out.len() > MAX_BYTES {
        // Cut after the last whole line that fits.
        out.truncate(out[..out.floor_char_boundary(MAX_BYTES)].rfind('\n').map_or(0, |end| end + 1));
        return out + TOO_LONG;
    }

    for (indexes, rows) in rows_by_environments(environments) {
        let sharing: Vec<&EnvironmentReport<'_>> =
            indexes.iter().map(|index| &environments[*index]).collect();
        let mut details = table(&rows);
        // Steps name their nodes, so environments never share them.
        if let [EnvironmentReport { changes: Some(report), .. }] = sharing[..] {
            details += &cachewright_plan::report::markdown(&report.steps);
        }
        let title = title(environments, &indexes, &rows);
        let open = if out.len() + details.len() <= MAX_UNFOLDED_BYTES { " open" } else { "" };
        let section = format!("\n<details{open}><summary>{title}</summary>\n{details}\n</details>\n");
        if out.len() + section.len() > MAX_BYTES {
            return out + TOO_LONG;
        }
        out += &section;
    }
    out
}

/// The title of a table that these environments share. Markdown is not rendered inside `<summary>`, and `<code>` keeps
/// GitHub from turning `@name` into a mention.
fn title(environments: &[EnvironmentReport<'_>], sharing: &[usize], rows: &[(Row, Edits)]) -> String {
    let code = |name: &str| format!("<code>{}</code>", html_text(name));
    // Other files do not say enough about how their servers are replaced.
    let has_downtime =
        |report: &DiffReport<'_>| report.is_spec && report.diff.nodes.iter().any(NodeDiff::has_downtime);
    let mut plain = Vec::new();
    let mut titles = Vec::new();
    for &index in sharing {
        let environment = &environments[index];
        let fate = environment.fate().map_or_default(|fate| format!(" ({})", html_text(&fate)));
        let downtime =
            if environment.changes.as_ref().is_some_and(has_downtime) { " with downtime" } else { "" };
        if environment.edited_files.is_empty() || !fate.is_empty() {
            titles.push(format!("{}{fate}{downtime}", code(&environment.name)));
        } else {
            plain.push(index);
        }
    }
    let files: BTreeSet<&String> = rows.iter().flat_map(|(_, edits)| edits).map(|(file, _)| file).collect();
    let edits: Vec<_> = plain
        .into_iter()
        .map(|index| {
            let own = environments[index].edited_files.iter().filter(|file| files.contains(file));
            (index, own.cloned().collect())
        })
        .collect();
    titles.extend(files_of(environments, &edits, code));
    first_of(&titles, MAX_FILES)
}

/// The index of an environment, with the edited files that a statement is from. If there are none, it may be from any.
type Source = (usize, Vec<String>);

/// A line of Markdown, and the files that it is about, if those are known.
type Line = (String, Vec<String>);

/// Where a statement is from: edited files, or else the names of environments. An environment is only named besides its
/// files if the same edit has another effect on another one. `code` marks up a name.
fn files_of(
    environments: &[EnvironmentReport<'_>],
    sources: &[Source],
    code: impl Fn(&str) -> String,
) -> Vec<String> {
    let mut names = Vec::new();
    let mut by_edit: BTreeMap<&[String], Vec<&str>> = BTreeMap::new();
    for (index, files) in sources {
        let environment = &environments[*index];
        match &environment.edited_files[..] {
            [] => names.push(code(&environment.name)),
            all => {
                by_edit
                    .entry(if files.is_empty() { all } else { files })
                    .or_default()
                    .push(&environment.name);
            }
        }
    }
    for (files, mut affected) in by_edit {
        affected.dedup();
        let list = |names: Vec<&str>| first_of(&names.into_iter().map(&code).collect::<Vec<_>>(), MAX_NAMES);
        let mut name = list(files.iter().map(String::as_str).collect());
        let has_files =
            |other: &&EnvironmentReport<'_>| files.iter().all(|file| other.edited_files.contains(file));
        if environments.iter().filter(has_files).count() > affected.len() && affected != files {
            let _ = write!(name, " (as used by {})", list(affected));
        }
        names.push(name);
    }
    names.dedup();
    names
}

/// The first reasons why the rest of the comment may be incomplete for an environment. If there is no rest, the environment
/// is listed as not compared instead.
fn partly_compared_lines(report: &DiffReport<'_>) -> Vec<Line> {
    if rows(report).is_empty() && report.diff.new_servers.is_empty() {
        return Vec::new();
    }
    let messages = finding_messages(&report.diff).into_iter().map(|(_, finding)| finding.message);
    let gaps = messages
        .filter(|message| message.rule.has_tag(Tag::Unchecked))
        .map(|gap| (gap.fields.message, vec![gap.fields.file]));
    let unread = report.diff.deployments.iter().filter(|(_, change)| !change.class.is_compared());
    let reasons = unread
        .filter_map(|(name, change)| Some((format!("`{name}`: {}", change.note.as_ref()?), Vec::new())));
    reasons.chain(gaps).take(MAX_REASONS).map(|(reason, files)| (text(&reason), files)).collect()
}

/// The names of the files whose edits were not compared. Git shows their lines.
fn not_compared_line(environments: &[EnvironmentReport<'_>]) -> String {
    let is_unread = |report: &DiffReport<'_>| report.diff.is_partial() && rows(report).is_empty();
    let mut names = Vec::new();
    for environment in environments {
        if environment.obstacle.is_some() || environment.changes.as_ref().is_some_and(is_unread) {
            let files = if environment.edited_files.is_empty() {
                std::slice::from_ref(&environment.name)
            } else {
                &environment.edited_files
            };
            names.extend(files.iter().map(|file| code(file)));
        }
    }
    names.sort();
    names.dedup();
    if names.is_empty() {
        String::new()
    } else {
        format!("\n**Not compared:** {}\n", first_of(&names, MAX_FILES))
    }
}

fn new_servers_line(servers: &NewServers) -> String {
    format!("{} {}", code(&servers.name), text(&describe_access(servers)))
}

/// One line with all new secrets, or no line if there are none.
fn new_secrets_lines(report: &DiffReport<'_>) -> Vec<Line> {
    let secrets: Vec<String> =
        report.diff.new_secrets.iter().map(|secret| code(&secret.to_string())).collect();
    if secrets.is_empty() { Vec::new() } else { vec![(secrets.join(", "), Vec::new())] }
}

/// One Markdown line for each concern, by kind. A concern that several environments share is listed once.
fn concern_lines(environments: &[EnvironmentReport<'_>]) -> BTreeMap<ConcernKind, Vec<String>> {
    // For each concern, the deployments that have it, each with where it is from. The deployment is
    // `None` if the concern is about a whole environment.
    let mut places: BTreeMap<Concern, BTreeMap<Option<String>, Vec<Source>>> = BTreeMap::new();
    for (index, environment) in environments.iter().enumerate() {
        for ((deployment, concern), mut files) in environment.changes.iter().flat_map(concerns) {
            files.retain(|file| environment.edited_files.contains(file));
            places
                .entry(concern)
                .or_default()
                .entry(Some(deployment))
                .or_default()
                .push((index, Vec::from_iter(files)));
        }
        if let Some(concern) = obstacle(environment) {
            places.entry(concern).or_default().entry(None).or_default().push((index, Vec::new()));
        }
    }

    let mut lines: BTreeMap<ConcernKind, Vec<String>> = BTreeMap::new();
    for (Concern { kind, reason }, deployments) in places {
        let places: Vec<String> = deployments
            .iter()
            .map(|(deployment, sources)| place(deployment.as_deref(), &files_of(environments, sources, code)))
            .collect();
        let line = format!("- {} in {}: {reason}\n", kind.label(), first_of(&places, MAX_NAMES));
        lines.entry(kind).or_default().push(line);
    }
    lines
}

/// Each kind gets the lines that fit into its room, and a count of the others.
fn concern_list(lines: BTreeMap<ConcernKind, Vec<String>>) -> String {
    let mut out = if lines.is_empty() { String::new() } else { "\n".to_owned() };
    for (kind, lines) in lines {
        let start = out.len();
        let mut lines = lines.into_iter();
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

/// Such as "`sessions` of `prod.toml`, `staging.toml`". `environments` is already Markdown.
fn place(deployment: Option<&str>, environments: &[String]) -> String {
    let names = first_of(environments, MAX_NAMES);
    match deployment.map(code) {
        // A finding is listed under its file, which may be that of an environment too.
        Some(file) if environments.iter().any(|name| name.starts_with(&file)) => file,
        Some(deployment) => format!("{deployment} of {names}"),
        None => names,
    }
}

/// Why an environment could not be compared, if the author of the commit must do something about it.
fn obstacle(environment: &EnvironmentReport<'_>) -> Option<Concern> {
    let obstacle = environment.obstacle.as_ref()?;
    let kind = match obstacle {
        Obstacle::Invalid(_) => ConcernKind::Error,
        Obstacle::EditedOutput | Obstacle::LostOutput => ConcernKind::CheckFirst,
        Obstacle::WasInvalid | Obstacle::Unread => return None,
    };
    Some(Concern { kind, reason: text(&obstacle.to_string()) })
}

/// What a change is about, such as `maxmemory`. An added or removed server is named by its node.
fn subject_names(group: &ChangeGroup<'_>, change: &Change) -> Vec<String> {
    if change.subject == Subject::Server && !group.nodes.is_empty() {
        group.nodes.iter().map(|node| format!("server {}", node.id())).collect()
    } else {
        vec![change.subject.to_string()]
    }
}

/// The kind and the plain text of each warning about a change.
fn change_warnings(change: &Change, is_spec: bool) -> Vec<(ConcernKind, String)> {
    let mut warnings = Vec::new();
    // Without a spec, most edits have a part that is not assessed. Its row says so, unless there is something to check.
    if let Some(hazard) = &change.hazard
        && (is_spec || ![Harm::NotAssessed, Harm::UnknownValue].iter().any(|harm| *hazard == harm.hazard()))
    {
        warnings.push((ConcernKind::from_risks(&hazard.risks), hazard.warning.clone()));
    }
    // Whoever deploys a manifest applies its Service anyway.
    if let Some(Action::Manual(instructions)) = &change.action
        && (is_spec || change.note.is_some())
    {
        let note = change.note.as_ref().map_or_default(|note| format!("; {note}"));
        warnings.push((ConcernKind::Manual, format!("{instructions}{note}")));
    }
    warnings
}

/// The concerns of one environment, each with the name of its deployment, and the edited files that it is known to be
/// from. They come from its changes, the findings of
/// `check`, and the steps of `apply`.
fn concerns(report: &DiffReport<'_>) -> BTreeMap<(String, Concern), BTreeSet<String>> {
    let mut all: BTreeMap<_, BTreeSet<String>> = BTreeMap::new();
    let mut add = |deployment: &str, kind: ConcernKind, reason: &str, files: &[String]| {
        all.entry((deployment.to_owned(), Concern { kind, reason: text(reason) }))
            .or_default()
            .extend(files.iter().cloned());
    };
    // The risks that each deployment already has a line for.
    let mut listed_risks = BTreeSet::new();

    for (deployment, section) in sections(report) {
        // Subjects that have the same warning share a line.
        let mut subjects_by_warning: BTreeMap<_, (BTreeSet<String>, Vec<String>)> = BTreeMap::new();
        for group in &section.groups {
            for server in report.subjects(&deployment, group) {
                for change in &group.changes {
                    for (kind, warning) in change_warnings(change, report.is_spec) {
                        // The workload already names a server that is no longer declared.
                        if change.subject == Subject::Server && !report.is_spec && !group.nodes.is_empty() {
                            add(
                                &server,
                                kind,
                                &format!("no longer declared: {warning}"),
                                &report.former_files(&server),
                            );
                        } else {
                            let (subjects, files) =
                                subjects_by_warning.entry((server.clone(), kind, warning)).or_default();
                            subjects.extend(subject_names(group, change));
                            files.extend(
                                report
                                    .edit_of(change)
                                    .map_or_else(|| report.declaring_files(&server), |(file, _)| vec![file]),
                            );
                        }
                    }
                }
            }
        }
        for ((server, kind, warning), (subjects, files)) in subjects_by_warning {
            if let ConcernKind::Risks(_, risks) = &kind {
                listed_risks.extend(risks.iter().map(|risk| (deployment.clone(), *risk)));
            }
            add(
                &server,
                kind,
                &format!("{}: {warning}", first_of(&Vec::from_iter(subjects), MAX_NAMES)),
                &files,
            );
        }
        for finding in &section.messages {
            let Message { rule, level, fields, .. } = &finding.message;
            let kind = match level {
                _ if matches!(finding.state, FindingState::Fixed | FindingState::Remaining) => continue,
                _ if rule.has_tag(Tag::Unchecked) => continue,
                Level::Error => ConcernKind::Error,
                Level::Warning => ConcernKind::Finding(finding.label()),
                _ => continue,
            };
            add(
                &deployment,
                kind,
                &format!("{} [{}]", fields.message, rule.name),
                std::slice::from_ref(&fields.file),
            );
        }
    }

    // Steps repeat the risks of their changes, and add their own.
    for step in &report.steps {
        for warning in &step.risks {
            if warning.risk == Risk::DataLoss && only_empties_cache(step, report) {
                continue;
            }
            if listed_risks.insert((step.group.clone(), warning.risk)) {
                add(&step.group, ConcernKind::from_risks(&[warning.risk]), &warning.reason, &[]);
            }
        }
        if matches!(step.operation, Operation::Manual(_)) {
            add(&step.group, ConcernKind::Manual, &describe(step), &[]);
        }
    }
    all
}

/// Whether a step restarts servers that save nothing, and are neither a store nor a queue. `apply` asks before it does
/// that, but for a reviewer, the row "restarts empty" says enough.
fn only_empties_cache(step: &Step, report: &DiffReport<'_>) -> bool {
    let restarts_empty =
        |change: &Change| change.subject == Subject::Data && !change.has_risk(Risk::DataLoss);
    matches!(step.operation, Operation::Restart(_))
        && report.diff.nodes.iter().any(|NodeDiff { node, changes, .. }| {
            // An empty replica can be promoted, which only a cache can afford.
            let is_harmless = node.deployment.is_cache() || !node.deployment.has_replicas();
            node.group_dir() == step.group && is_harmless && changes.iter().any(restarts_empty)
        })
}

/// A section with the `lines` of all environments. Equal lines are merged. Empty if there are no lines.
fn list(
    title: &str,
    environments: &[EnvironmentReport<'_>],
    lines: impl Fn(&DiffReport<'_>) -> Vec<Line>,
) -> String {
    let mut names: BTreeMap<String, Vec<Source>> = BTreeMap::new();
    for (index, environment) in environments.iter().enumerate() {
        for (line, mut files) in environment.changes.iter().flat_map(&lines) {
            if files.iter().any(|file| environment.edited_files.contains(file)) {
                files.retain(|file| environment.edited_files.contains(file));
            }
            names.entry(line).or_default().push((index, files));
        }
    }
    let mut out = if names.is_empty() { String::new() } else { format!("\n**{title}**\n\n") };
    for (line, sources) in names {
        let _ = writeln!(out, "- {}: {line}", first_of(&files_of(environments, &sources, code), MAX_NAMES));
    }
    out
}
