//! For people: what is wrong now, the numbers, recommendations, and what more memory would buy.

use anstyle::{AnsiColor, Style};

use super::{Report, failure, not_measured};
use crate::analyze::{Analysis, Estimate, Metrics, NodeAnalysis, is_problem, size};
use crate::diagnostic::{Level, counted};
use crate::report::drift::HumanOptions;
use crate::report::drift::rows::{ALARM, BOLD, GREEN, Page};
use crate::report::messages::list_nodes;
use crate::report::table::Table;

const PLAIN: Style = Style::new();
const WARNING: Style = AnsiColor::Yellow.on_default().bold();

pub(super) fn render(report: &Report<'_>, options: HumanOptions) -> String {
    let mut page = Page::new(options);
    let problems = diagnostics(report, &mut page, true);
    for ((error, next), nodes) in
        grouped(report, |one| failure(one.node).filter(|_| one.diagnostics.is_empty()))
    {
        entry(&mut page, ALARM, &format!("could not check {}", list_nodes(&nodes)), &error, &next);
    }
    numbers(report, &mut page);
    let recommendations = diagnostics(report, &mut page, false);
    if options.verbose && problems == 0 {
        predictions(report, &mut page);
    }
    page.space();
    for (why, nodes) in grouped(report, |one| not_measured(one.node)) {
        page.words("not measured: ", &format!("{why} ({})", list_nodes(&nodes)), PLAIN);
    }
    let all = counted(report.nodes().count(), "node");
    let (style, verdict) = match (problems, report.nodes().filter(|one| !one.node.is_checked()).count()) {
        (0, 0) => (GREEN, format!("nothing is wrong on {all}")),
        (_, 0) => (ALARM, format!("{}, {all} checked", counted(problems, "problem"))),
        (0, unchecked) => (ALARM, format!("could not fully check {unchecked} of {all}")),
        (_, unchecked) => {
            (ALARM, format!("{}, could not fully check {unchecked} of {all}", counted(problems, "problem")))
        }
    };
    let more = (recommendations > 0).then(|| format!("; {}", counted(recommendations, "recommendation")));
    page.words("", &(verdict + &more.unwrap_or_default()), style);
    page.text
}

/// Each item once, with the nodes that have it.
fn grouped<T: PartialEq, I: IntoIterator<Item = T>>(
    report: &Report<'_>,
    items: impl Fn(&NodeAnalysis<'_>) -> I,
) -> Vec<(T, Vec<String>)> {
    let mut groups: Vec<(T, Vec<String>)> = Vec::new();
    for one in report.nodes() {
        for item in items(one) {
            match groups.iter_mut().find(|(other, _)| *other == item) {
                Some((_, nodes)) => nodes.push(one.node.full_name()),
                None => groups.push((item, vec![one.node.full_name()])),
            }
        }
    }
    groups
}

/// Writes the problems or the recommendations, worst first. Returns their number.
fn diagnostics(report: &Report<'_>, page: &mut Page, problems: bool) -> usize {
    let mut groups = grouped(report, |one| {
        let selected = one
            .diagnostics
            .iter()
            .filter(|diagnostic| is_problem(diagnostic.rule, diagnostic.level) == problems);
        selected
            .map(|diagnostic| {
                (
                    diagnostic.level,
                    diagnostic.rule,
                    diagnostic.title.clone(),
                    report.action(one.node, diagnostic),
                )
            })
            .collect::<Vec<_>>()
    });
    groups.sort_by_key(|((level, rule, ..), _)| (*level, *rule));
    for ((level, rule, title, action), nodes) in &groups {
        let (style, label) = match level {
            Level::Error => (ALARM, level.name()),
            _ if problems => (WARNING, level.name()),
            _ => (BOLD, "recommendation"),
        };
        entry(page, style, &format!("{label}[{}]: {}", rule.name, list_nodes(nodes)), title, action);
    }
    groups.len()
}

fn entry(page: &mut Page, style: Style, title: &str, issue: &str, action: &str) {
    page.space();
    page.words("", title, style);
    page.words("  ", issue, PLAIN);
    page.words("  next: ", action, PLAIN);
}

fn numbers(report: &Report<'_>, page: &mut Page) {
    let mut table = Table::with_header([
        "NODE", "ROLE", "MEMORY", "HITS", "OPS/S", "EVICT/S", "EXPIRE/S", "CLIENTS", "LAG",
    ]);
    let number = |number: Option<f64>| {
        number.map(|n| if n > 0.0 && n < 1.0 { format!("{n:.2}") } else { format!("{n:.0}") })
    };
    for NodeAnalysis { node, metrics, .. } in report.nodes() {
        let limit = metrics.limit.map(|limit| format!("/{}", size(limit))).unwrap_or_default();
        let star = if metrics.is_since_start() { "*" } else { "" };
        let cells = [
            Some(node.full_name()),
            Some(node.role().to_string()),
            metrics.used.map(|used| size(used) + &limit),
            metrics.hit_rate().map(|rate| format!("{rate:.1}%{star}")),
            number(metrics.operations),
            number(metrics.evictions),
            number(metrics.expirations),
            number(metrics.clients),
            metrics.lag.map(|lag| format!("{lag}s")),
        ];
        table.row(cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())));
    }
    if report.nodes().any(|one| one.node.error().is_none()) {
        page.space();
        page.text.push_str(&table.render(None));
    }
    let has_star = |metrics: &Metrics| metrics.is_since_start() && metrics.hit_rate().is_some();
    if report.nodes().any(|one| has_star(&one.metrics)) {
        page.line("* since the server's start: there were fewer than 1,000 reads while measuring");
    }
}

fn predictions(report: &Report<'_>, page: &mut Page) {
    let mut unknown = Vec::new();
    for Analysis { name, prediction, metrics, .. } in report.deployments {
        let prediction = match prediction {
            Some(Ok(prediction)) => prediction,
            Some(Err(why)) if metrics.hit_rate().is_some() => {
                unknown.push(format!("{name}: cannot tell what more or less memory would do: {why}"));
                continue;
            }
            _ => continue,
        };
        let (rate, memory, survival) = (prediction.hit_rate, size(prediction.memory), prediction.survival);
        page.space();
        page.words(
            "",
            &format!("{name}: hit rate {rate:.1}% with {memory}; an unread key survives about {survival}s"),
            BOLD,
        );
        let list = |wanted: fn(&&Estimate) -> bool| {
            let text = |one: &Estimate| {
                format!("{} → {:.0}% (±{:.0})", size(one.factor * prediction.memory), one.hit_rate, one.error)
            };
            prediction.estimates.iter().filter(wanted).map(text).collect::<Vec<_>>().join("    ")
        };
        page.line(&format!("  less memory:  {}", list(|one| one.factor < 1.0)));
        page.line(&format!("  more memory:  {}", list(|one| one.factor > 1.0)));
        if prediction.watched {
            page.line(&format!("  LFU instead:  {}", list(|one| one.lfu)));
        } else {
            page.line(&format!(
                "  the numbers for more memory are a guess; `--for {}m` measures them",
                prediction.minutes_needed()
            ));
        }
    }
    if !unknown.is_empty() {
        page.space();
    }
    for line in unknown {
        page.words("", &line, PLAIN);
    }
}
