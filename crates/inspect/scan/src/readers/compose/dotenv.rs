//! Env files in the dialect of Compose (`dotenv/parser.go` in compose-go).

use cachewright_diagnostic::MappedText;

use crate::readers::interpolation::{Budget, LimitExceeded, Variables};

/// Names under which projects commit a template for `.env`.
pub(super) const EXAMPLE_FILES: [&str; 16] = [
    ".env.example",
    ".env.sample",
    ".env.template",
    ".env.dist",
    ".env.default",
    ".env.defaults",
    ".env.production",
    ".env.production.example",
    ".env-example",
    ".env-sample",
    "env-example",
    "env.example",
    "env.sample",
    "example.env",
    "sample.env",
    "template.env",
];

/// The assignments in order. A value can refer to `outer` and, with lower priority, to earlier lines.
pub(super) fn evaluate(
    text: &MappedText,
    outer: &Variables,
    budget: &Budget,
) -> Result<Vec<(String, MappedText)>, LimitExceeded> {
    budget.spend(text.len(), text.span())?;
    let mut scope = outer.try_clone(budget, text.span())?;
    let mut assignments = Vec::new();
    for (name, template) in parse(text) {
        let value = scope.interpolate(&text.with_text(template), budget)?;
        if !outer.values.contains_key(name) {
            scope.values.insert(name.to_owned(), value.clone());
        }
        assignments.push((name.to_owned(), value));
    }
    Ok(assignments)
}

/// Each name with its value, unquoted but not yet interpolated.
pub(super) fn parse(text: &str) -> Vec<(&str, String)> {
    // Compose skips a byte order mark here, but not in a secret, so confidential files are read with it.
    let mut rest = text.trim_start_matches('\u{feff}').trim_start();
    let mut entries = Vec::new();
    while !rest.is_empty() {
        rest = rest.trim_prefix("export ");
        let (name, tail) = rest.split_at(rest.find(['=', ':', '\n']).unwrap_or(rest.len()));
        if name.starts_with('#') {
            let (_, next_lines) = tail.split_once('\n').unwrap_or_default();
            rest = next_lines.trim_start();
            continue;
        }
        let (template, remaining) = match tail.strip_prefix(['=', ':']) {
            Some(value) => parse_value(value.trim_start_matches([' ', '\t'])),
            // A name alone takes its value from the environment.
            None => (format!("${}", name.trim()), tail),
        };
        entries.push((name.trim(), template));
        rest = remaining.trim_start();
    }
    entries
}

/// The value at the start of the text, and what follows it. A literal `$` becomes `$$`.
fn parse_value(text: &str) -> (String, &str) {
    let mut chars = text.chars();
    let Some(quote @ ('"' | '\'')) = chars.next() else {
        // Without quotes, a value ends with its line or at a comment.
        let (line, rest) = text.split_once('\n').unwrap_or((text, ""));
        return (line.split(" #").next().unwrap_or_default().trim_end().to_owned(), rest);
    };
    let mut value = String::new();
    while let Some(c) = chars.next().filter(|c| *c != quote) {
        let escaped = if c == '\\' { chars.next() } else { None };
        match (quote, escaped) {
            (_, None) => value.push(c),
            ('"', Some('n')) => value.push('\n'),
            ('"', Some('r')) => value.push('\r'),
            ('"', Some('t')) => value.push('\t'),
            ('"', Some('$')) => value.push_str("$$"),
            ('"', Some(literal @ ('"' | '\\'))) | ('\'', Some(literal @ '\'')) => value.push(literal),
            (_, Some(other)) => value.extend([c, other]),
        }
    }
    // Nothing is interpolated between single quotes.
    (if quote == '\'' { value.replace('$', "$$") } else { value }, chars.as_str())
}
