//! Terminal output: the topology, problems, metrics, recommendations, hit rate predictions, and what was established.

use anstyle::{AnsiColor, Style};
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::messages::list_nodes;
use cachewright_diagnostic::output::table::{TextTable, truncate_middle};
use cachewright_diagnostic::output::terminal::{BOLD, ERROR_STYLE, GREEN, TerminalText};
use cachewright_diagnostic::{Diagnostic, Level, Rule, pluralize};
use cachewright_servers::value::format_bytes;

use super::{AnalyzeReport, commands, error_and_advice, missing_measurements, topology};
use crate::established::Established;
use crate::{Analysis, HitRateEstimate, KeyUsage, NodeAnalysis, Prediction, is_problem};

/// A nearly empty deployment gets no table of its keys.
const MIN_BYTES_FOR_TABLE: f64 = 1e6;
const MIN_KEYS_FOR_TABLE: f64 = 100.0;
const PLAIN: Style = Style::new();
const WARNING: Style = AnsiColor::Yellow.on_default().bold();

/// The two lists of findings in a report.
#[derive(Clone, Copy, PartialEq)]
enum Section {
    Problems,
    Recommendations,
}

impl Section {
    fn for_diagnostic(diagnostic: &Diagnostic) -> Self {
        if is_problem(diagnostic.rule, diagnostic.level) {
            Section::Problems
        } else {
            Section::Recommendations
        }
    }
}

pub(super) fn render(report: &AnalyzeReport<'_>, options: HumanOptions) -> String {
    let mut page = TerminalText::new(options);
    if report.nodes().any(|analysis| analysis.node.error().is_none()) {
        page.text.push_str(&topology::render(report));
    }
    let problems = write_diagnostics(report, &mut page, Section::Problems);
    write_unchecked_nodes(report, &mut page);
    write_metrics(report, &mut page);
    for analysis in report.deployments {
        if let Some(usage) = &analysis.usage
            && is_worth_a_table(usage)
        {
            super::usage::write(analysis, usage, &mut page);
        }
    }
    let recommendations = write_diagnostics(report, &mut page, Section::Recommendations);
    if options.verbose && problems == 0 {
        write_predictions(report, &mut page);
    }
    write_gaps(report, &mut page);
    for analysis in topology::in_order(report) {
        write_established(analysis, &mut page);
    }
    write_summary(report, &mut page, problems, recommendations);
    page.text
}

fn is_worth_a_table(usage: &KeyUsage<'_>) -> bool {
    usage.used_memory - usage.overhead >= MIN_BYTES_FOR_TABLE || usage.total_keys >= MIN_KEYS_FOR_TABLE
}

/// Writes why nodes could not be checked, except for nodes that have a finding, such as `still-loading`.
fn write_unchecked_nodes(report: &AnalyzeReport<'_>, page: &mut TerminalText) {
    let errors = group_nodes_by(report, |analysis| {
        if analysis.diagnostics.is_empty() { error_and_advice(analysis.node) } else { None }
    });
    for ((error, help), nodes) in errors {
        write_finding(page, ERROR_STYLE, &format!("could not check {}", list_nodes(&nodes)), &error, &help);
    }
}

/// Writes what could not be measured, and what the discovery may have missed.
fn write_gaps(report: &AnalyzeReport<'_>, page: &mut TerminalText) {
    let not_measured = group_nodes_by(report, missing_measurements);
    if !not_measured.is_empty() || !report.gaps.is_empty() {
        page.blank_line();
    }
    for (reason, nodes) in not_measured {
        page.paragraph("not measured: ", &format!("{reason} ({})", list_nodes(&nodes)), PLAIN);
    }
    for gap in report.gaps {
        page.paragraph("not looked at: ", gap, PLAIN);
    }
}

/// Writes the last line, such as `1 problem, 6 nodes checked; 2 recommendations`.
fn write_summary(
    report: &AnalyzeReport<'_>,
    page: &mut TerminalText,
    problems: usize,
    recommendations: usize,
) {
    let nodes = pluralize(report.nodes().count(), "node");
    let unchecked = report.nodes().filter(|analysis| !analysis.is_fully_checked()).count();
    let mut summary = match (problems, unchecked) {
        (0, 0) => format!("no problems found, {nodes} checked"),
        (_, 0) => format!("{}, {nodes} checked", pluralize(problems, "problem")),
        (0, _) => format!("could not fully check {unchecked} of {nodes}"),
        _ => format!("{}, could not fully check {unchecked} of {nodes}", pluralize(problems, "problem")),
    };
    if recommendations > 0 {
        summary = format!("{summary}; {}", pluralize(recommendations, "recommendation"));
    }
    let style = if problems == 0 && unchecked == 0 { GREEN } else { ERROR_STYLE };
    page.blank_line();
    page.paragraph("", &summary, style);
}

/// Writes whether a set takes writes, would fail over, and so on.
fn write_established(analysis: &Analysis<'_>, page: &mut TerminalText) {
    if analysis.nodes.iter().all(|analysis| analysis.node.error().is_some()) {
        return;
    }
    let Established { data, access, unseen } = &analysis.established;
    page.blank_line();
    page.paragraph("", &analysis.label, BOLD);
    let mut line = |question: &str, answer: &str, reason: &str| {
        let text = if reason.is_empty() { answer.to_owned() } else { format!("{answer}: {reason}") };
        page.paragraph(&format!("  {question:<15}"), &text, PLAIN);
    };
    if let Some(data) = data {
        line("takes writes", data.takes_writes.answer.into(), &data.takes_writes.reason);
        line("fails over", data.fails_over.answer.into(), &data.fails_over.reason);
        line("restart keeps", data.restart_keeps.kept.into(), &data.restart_keeps.reason);
    }
    line("who gets in", access.entry.into(), &access.reason);
    if data.is_some() {
        line("not seen", &unseen.join("; "), "");
    }
}

/// Collects the distinct values that `items` returns, each with the names of the nodes it was returned for.
fn group_nodes_by<T: PartialEq, I: IntoIterator<Item = T>>(
    report: &AnalyzeReport<'_>,
    items: impl Fn(&NodeAnalysis<'_>) -> I,
) -> Vec<(T, Vec<String>)> {
    let mut groups: Vec<(T, Vec<String>)> = Vec::new();
    for analysis in report.nodes() {
        for item in items(analysis) {
            match groups.iter_mut().find(|(other, _)| *other == item) {
                Some((_, nodes)) => nodes.push(analysis.node.full_name()),
                None => groups.push((item, vec![analysis.node.full_name()])),
            }
        }
    }
    groups
}

/// Writes the findings of a section, worst first, each once for all nodes that have it. Returns their number.
fn write_diagnostics(report: &AnalyzeReport<'_>, page: &mut TerminalText, section: Section) -> usize {
    let mut groups: Vec<FindingGroup<'_>> = Vec::new();
    for NodeAnalysis { node, diagnostics, .. } in report.nodes() {
        for diagnostic in diagnostics.iter().filter(|found| Section::for_diagnostic(found) == section) {
            let finding = Finding {
                level: diagnostic.level,
                rule: diagnostic.rule,
                // The rules of `check` name the server, which would give each node a paragraph of its own.
                title: diagnostic.title.replace(&format!("`{}`", node.name), "this server"),
                action: report.help_with_location(node, diagnostic),
            };
            match groups.iter_mut().find(|group| group.finding == finding) {
                Some(group) => {
                    group.nodes.push(node.full_name());
                    group.commands.extend(commands(diagnostic));
                }
                None => groups.push(FindingGroup {
                    finding,
                    nodes: vec![node.full_name()],
                    commands: commands(diagnostic),
                }),
            }
        }
    }
    groups.sort_by_key(|group| (group.finding.level, group.finding.rule));

    for group in &groups {
        let Finding { level, rule, title, action } = &group.finding;
        let (style, label) = match (level, section) {
            (Level::Error, _) => (ERROR_STYLE, level.name()),
            (_, Section::Problems) => (WARNING, level.name()),
            (_, Section::Recommendations) => (BOLD, "recommendation"),
        };
        write_finding(
            page,
            style,
            &format!("{label}[{}]: {}", rule.name, list_nodes(&group.nodes)),
            title,
            action,
        );
        for command in &group.commands {
            page.line(&format!("    {command}"));
        }
    }
    groups.len()
}

/// A finding with the nodes that have it, and the commands that fix it on those nodes.
struct FindingGroup<'a> {
    finding: Finding,
    nodes: Vec<String>,
    commands: Vec<&'a String>,
}

/// The parts of a diagnostic that must be equal for nodes to share a paragraph.
#[derive(PartialEq)]
struct Finding {
    level: Level,
    rule: &'static Rule,
    title: String,
    action: String,
}

fn write_finding(page: &mut TerminalText, style: Style, title: &str, issue: &str, action: &str) {
    page.blank_line();
    page.paragraph("", title, style);
    page.paragraph("  ", issue, PLAIN);
    page.paragraph("  next: ", action, PLAIN);
}

fn write_metrics(report: &AnalyzeReport<'_>, page: &mut TerminalText) {
    let mut table = TextTable::with_header(["NODE", "HITS", "OPS/S", "EVICT/S", "EXPIRE/S", "CLIENTS"]);
    for NodeAnalysis { node, metrics, .. } in
        report.nodes().filter(|analysis| analysis.node.error().is_none())
    {
        let star = if metrics.hit_rate_covers_uptime() { "*" } else { "" };
        let cells = [
            Some(truncate_middle(&node.full_name(), topology::MAX_NAME_WIDTH)),
            metrics.hit_rate().map(|rate| format!("{rate:.1}%{star}")),
            metrics.ops_per_second.map(format_number),
            metrics.evictions_per_second.map(format_number),
            metrics.expirations_per_second.map(format_number),
            metrics.clients.map(format_number),
        ];
        table.row(cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())));
    }
    if report.nodes().any(|analysis| analysis.node.error().is_none()) {
        page.blank_line();
        page.text.push_str(&table.render(None));
    }

    let has_star = report
        .nodes()
        .any(|analysis| analysis.metrics.hit_rate_covers_uptime() && analysis.metrics.hit_rate().is_some());
    if has_star {
        page.line(
            "* hit rate since the server started, because there were fewer than 1,000 reads while measuring",
        );
    }
    if report
        .nodes()
        .any(|analysis| analysis.node.has_rendered_client() && analysis.metrics.hit_rate().is_some())
    {
        page.paragraph("", "HITS also counts the version keys that the generated client library reads; for the application's hit rate, use that library's `stats`", PLAIN);
    }
}

/// A whole number, or two decimals if it is between 0 and 1.
fn format_number(number: f64) -> String {
    if number > 0.0 && number < 1.0 { format!("{number:.2}") } else { format!("{number:.0}") }
}

fn write_predictions(report: &AnalyzeReport<'_>, page: &mut TerminalText) {
    let mut unknown = Vec::new();
    for Analysis { name, prediction, metrics, .. } in report.deployments {
        match prediction {
            Some(Ok(prediction)) => write_prediction(name, prediction, page),
            Some(Err(reason)) if metrics.hit_rate().is_some() => {
                unknown.push(format!("{name}: cannot tell what more or less memory would do: {reason}"));
            }
            _ => {}
        }
    }
    if !unknown.is_empty() {
        page.blank_line();
    }
    for line in unknown {
        page.paragraph("", &line, PLAIN);
    }
}

fn write_prediction(name: &str, prediction: &Prediction, page: &mut TerminalText) {
    let heading = format!(
        "{name}: hit rate {:.1}% with {}; an unread key survives about {}s",
        prediction.hit_rate,
        format_bytes(prediction.total_maxmemory),
        prediction.eviction_age_seconds
    );
    page.blank_line();
    page.paragraph("", &heading, BOLD);
    page.line(&format!(
        "  less memory:  {}",
        list_estimates(prediction, |estimate| estimate.memory_factor < 1.0)
    ));
    page.line(&format!(
        "  more memory:  {}",
        list_estimates(prediction, |estimate| estimate.memory_factor > 1.0)
    ));
    if prediction.observed_long_enough {
        page.line(&format!("  LFU instead:  {}", list_estimates(prediction, |estimate| estimate.lfu)));
    } else {
        page.line(&format!(
            "  the numbers for more memory are a guess; run again with `--for {}m` to measure them",
            prediction.minutes_needed()
        ));
    }
}

/// The wanted estimates on one line, each like `2GB → 94% (±2)`.
fn list_estimates(prediction: &Prediction, is_wanted: fn(&HitRateEstimate) -> bool) -> String {
    let mut texts = Vec::new();
    for estimate in prediction.estimates.iter().filter(|estimate| is_wanted(estimate)) {
        let memory = format_bytes(estimate.memory_factor * prediction.total_maxmemory);
        // The rate is printed without decimals, so the uncertainty must also cover its rounding.
        let rounding_error = (estimate.hit_rate - estimate.hit_rate.round()).abs();
        let uncertainty = (estimate.uncertainty + rounding_error).ceil();
        texts.push(format!("{memory} → {:.0}% (±{uncertainty:.0})", estimate.hit_rate));
    }
    texts.join("    ")
}
