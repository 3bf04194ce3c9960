//! For a terminal: the findings and differences of each deployment, then the steps and the totals.

use std::collections::BTreeMap;

use anstyle::Style;
use cachewright_change::report::human::{Block, Row, node_names, write_blocks, write_warning};
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_diagnostic::first_of;
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::terminal::{BOLD, GREEN, RED, TerminalText};
use cachewright_model::AnyNode;

use super::{DeploymentSection, DiffReport, EnvironmentReport, describe_access, sections, with_worst_risk};
use crate::NewServers;

/// So many deployments with the same changes share a paragraph. Fewer are easier to read with the names of their nodes.
const MIN_SHARED: usize = 3;
const MAX_LISTED_DEPLOYMENTS: usize = 30;

pub(super) fn render(report: &DiffReport<'_>, options: HumanOptions) -> String {
    let mut page = details(report, "", options);
    let style = if report.diff.is_empty() { GREEN } else { RED };
    let totals = page.paint(style, &report.totals());
    // It is never wrapped, so that scripts can take the last line.
    page.line(&totals);
    page.text
}

pub(super) fn render_all(environments: &[EnvironmentReport<'_>], options: HumanOptions) -> String {
    let mut page = TerminalText::new(options);
    for environment in environments {
        if let Some(report) = &environment.changes {
            page.text +=
                &details(report, &format!("{}: ", escape_controls_inline(&environment.name)), options).text;
        }
    }
    for environment in environments {
        let name = page.paint(BOLD, &escape_controls_inline(&environment.name));
        let totals = with_worst_risk(environment.summary(), environment.changes.as_ref());
        page.line(&format!("{name}: {}", escape_controls_inline(&totals)));
    }
    page.text
}

/// Everything but the totals. `prefix` goes before each heading.
fn details(report: &DiffReport<'_>, prefix: &str, options: HumanOptions) -> TerminalText {
    let mut page = TerminalText::new(options);
    let sections = sections(report);
    let mut new_servers: BTreeMap<&str, Vec<&NewServers>> = BTreeMap::new();
    for servers in &report.diff.new_servers {
        new_servers.entry(&servers.deployment).or_default().push(servers);
    }
    // The deployments in which all nodes have the same change, by the text of that change.
    let mut by_change: BTreeMap<String, Vec<&String>> = BTreeMap::new();
    for (name, section) in &sections {
        if report.is_spec && changes_as_a_whole(section) && !new_servers.contains_key(name.as_str()) {
            by_change.entry(body(section, options, |_| None)).or_default().push(name);
        }
    }
    by_change.retain(|_, names| names.len() >= MIN_SHARED);
    let shared: BTreeMap<&String, &Vec<&String>> =
        by_change.values().flat_map(|names| names.iter().map(move |name| (*name, names))).collect();

    for (name, section) in &sections {
        match shared.get(name) {
            Some(names) if names[0] != name => continue,
            Some(names) => {
                let listed =
                    first_of(&names.iter().copied().cloned().collect::<Vec<_>>(), MAX_LISTED_DEPLOYMENTS);
                page.paragraph("", &format!("{prefix}{listed}"), BOLD);
                let nodes: usize = names
                    .iter()
                    .filter_map(|name| sections[*name].groups.last())
                    .map(|group| group.nodes.len())
                    .sum();
                page.text += &body(section, options, |_| {
                    Some(format!("all {nodes} nodes of {} deployments", names.len()))
                });
            }
            None => {
                page.paragraph("", &format!("{prefix}{name}"), BOLD);
                page.text += &body(section, options, |nodes| Some(node_names(nodes)));
            }
        }
        for servers in new_servers.get(name.as_str()).into_iter().flatten() {
            page.paragraph("    new: ", &escape_controls_inline(&describe_access(servers)), Style::new());
        }
        page.blank_line();
    }
    if !report.diff.new_secrets.is_empty() {
        let secrets: Vec<String> = report.diff.new_secrets.iter().map(ToString::to_string).collect();
        page.paragraph("", &format!("{prefix}New secrets:"), BOLD);
        page.paragraph("  ", &secrets.join(", "), Style::new());
        page.blank_line();
    }
    page.text +=
        &cachewright_plan::report::human(&format!("{prefix}Steps of `apply`"), &report.steps, options);
    page
}

/// Whether each change of a deployment is one of all its nodes.
fn changes_as_a_whole(section: &DeploymentSection<'_>) -> bool {
    let is_all = |nodes: &[AnyNode<'_>]| nodes.iter().all(|node| node.deployment.nodes.len() == nodes.len());
    section.groups.iter().all(|group| is_all(&group.nodes))
}

/// The findings and differences of a deployment. `label` names the nodes that have some of them.
fn body(
    section: &DeploymentSection<'_>,
    options: HumanOptions,
    label: impl Fn(&[AnyNode<'_>]) -> Option<String>,
) -> String {
    let mut page = TerminalText::new(options);
    for finding in &section.messages {
        let text = format!("{}[{}]: {}", finding.label(), finding.message.rule.name, finding.text());
        write_warning(&mut page, "    ", &text);
    }
    let mut blocks = Vec::new();
    for group in &section.groups {
        let nodes = if group.nodes.is_empty() { None } else { label(&group.nodes) };
        blocks.push(Block { nodes, rows: group.changes.iter().copied().map(Row::new).collect() });
    }
    write_blocks(&mut page, &blocks);
    page.text
}
