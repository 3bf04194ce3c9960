//! The table of memory by key pattern.

use anstyle::Style;
use cachewright_diagnostic::output::table::TextTable;
use cachewright_diagnostic::output::terminal::{BOLD, TerminalText};
use cachewright_diagnostic::pluralize;
use cachewright_servers::value::format_bytes;

use crate::{Analysis, KeyUsage, UsageRow};

/// Undeclared patterns beyond these share a row.
const MAX_PATTERNS: usize = 10;
const MAX_PATTERN_CHARS: usize = 44;
const BAR_WIDTH: f64 = 20.0;
/// The report says so if the estimates exceed the used memory by more than this fraction.
const MAX_SILENT_OVERESTIMATE: f64 = 0.1;

/// One row of the table.
#[derive(Default)]
struct Line {
    pattern: String,
    key_type: String,
    keys: String,
    /// The share of keys that expire.
    ttl: String,
    bytes: f64,
    /// The size that the spec declares.
    declared: String,
}

pub(super) fn write(analysis: &Analysis<'_>, usage: &KeyUsage<'_>, page: &mut TerminalText) {
    let heading =
        format!("{}: {} in use, from {}", analysis.name, format_bytes(usage.used_memory), keys_read(usage));
    page.blank_line();
    page.paragraph("", &heading, BOLD);
    page.text.push_str(&render_table(analysis, usage));

    if usage.keys_in_other_databases > 0.0 {
        let text = format!(
            "{} keys are outside database 0; only `--full` reads them",
            usage.keys_in_other_databases
        );
        page.paragraph("", &text, Style::new());
    }
    let overestimate = -usage.unexplained();
    if overestimate > MAX_SILENT_OVERESTIMATE * usage.used_memory {
        let text =
            format!("the estimates above add up to {} more than the server uses", format_bytes(overestimate));
        page.paragraph("", &text, Style::new());
    }
}

/// How many keys the table is based on.
fn keys_read(usage: &KeyUsage<'_>) -> String {
    let KeyUsage { counted_keys, total_keys, .. } = usage;
    if usage.is_sample {
        format!("a sample of {counted_keys} of {total_keys} keys")
    } else if counted_keys < total_keys {
        format!("{counted_keys} of {total_keys} keys")
    } else {
        format!("all {counted_keys} keys")
    }
}

fn render_table(analysis: &Analysis<'_>, usage: &KeyUsage<'_>) -> String {
    let has_keyspaces = usage.rows.iter().any(|row| row.keyspace.is_some());
    let mut table = TextTable::new();

    let mut header = vec!["PATTERN", "TYPE", "KEYS", "TTL", "MEMORY"];
    if has_keyspaces {
        header.push("DECLARED");
    }
    // The column of bars has no heading.
    header.push("");
    table.row(header);

    for line in lines(analysis, usage) {
        let mut cells = vec![line.pattern, line.key_type, line.keys, line.ttl, format_bytes(line.bytes)];
        if has_keyspaces {
            cells.push(line.declared);
        }
        cells.push(bar(line.bytes / usage.used_memory));
        table.row(cells);
    }
    table.render(None)
}

/// The keyspaces and the largest patterns, then the other patterns together, then the memory that belongs to no key.
fn lines(analysis: &Analysis<'_>, usage: &KeyUsage<'_>) -> Vec<Line> {
    let mut lines = Vec::new();
    let mut others = Vec::new();
    for (index, row) in usage.rows.iter().enumerate() {
        if index < MAX_PATTERNS || row.keyspace.is_some() {
            lines.push(pattern_line(analysis, usage, row));
        } else {
            others.push(&row.tally);
        }
    }
    if !others.is_empty() {
        lines.push(Line {
            pattern: format!("({} more)", others.len()),
            keys: format!("{:.0}", others.iter().map(|tally| tally.keys).sum::<f64>()),
            bytes: others.iter().map(|tally| tally.bytes).sum(),
            declared: "no".to_owned(),
            ..Line::default()
        });
    }
    lines.push(Line { pattern: "(overhead)".to_owned(), bytes: usage.overhead, ..Line::default() });
    if usage.unexplained() > 0.0 {
        lines.push(Line {
            pattern: "(unexplained)".to_owned(),
            bytes: usage.unexplained(),
            ..Line::default()
        });
    }
    lines
}

fn pattern_line(analysis: &Analysis<'_>, usage: &KeyUsage<'_>, row: &UsageRow<'_>) -> Line {
    let tally = &row.tally;
    let declared = match (row.keyspace, analysis.declared_bytes(row)) {
        (Some(keyspace), Some(bytes)) => {
            let entries = usize::try_from(keyspace.entries()).unwrap_or(usize::MAX);
            format!("{bytes} in {}", pluralize(entries, "key"))
        }
        (Some(_), None) => "without a size".to_owned(),
        (None, _) => "no".to_owned(),
    };
    let key_type = match tally.types.len() {
        0 if usage.is_sample => "not sampled".to_owned(),
        0 => "-".to_owned(),
        1 => tally.main_type().to_string(),
        _ => "mixed".to_owned(),
    };
    let ttl = if tally.types.is_empty() { "-".to_owned() } else { percent(tally.expiring, tally.keys) };
    Line {
        pattern: name(row),
        key_type,
        keys: format!("{:.0}", tally.keys),
        ttl,
        bytes: tally.bytes,
        declared,
    }
}

/// A pattern with one key is shown as that key.
fn name(row: &UsageRow<'_>) -> String {
    let text =
        if row.keyspace.is_none() && row.tally.keys <= 1.0 { &row.tally.largest.name } else { &row.pattern };
    let database = if row.database == 0 { String::new() } else { format!("db{} ", row.database) };
    let ellipsis = if text.chars().count() > MAX_PATTERN_CHARS { "…" } else { "" };
    format!("{database}{}{ellipsis}", text.chars().take(MAX_PATTERN_CHARS).collect::<String>())
}

/// Never 0% or 100% unless it is exactly that.
fn percent(part: f64, whole: f64) -> String {
    let percent = 100.0 * part / whole;
    format!("{:.0}%", if part > 0.0 && part < whole { percent.clamp(1.0, 99.0) } else { percent })
}

#[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it is between 0 and the width")]
fn bar(fraction: f64) -> String {
    "█".repeat((BAR_WIDTH * fraction.clamp(0.0, 1.0)).round() as usize)
}
