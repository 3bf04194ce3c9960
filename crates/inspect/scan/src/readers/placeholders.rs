//! Placeholders and variables in YAML values, which are only filled in at installation or at run time.

use std::sync::LazyLock;

use cachewright_diagnostic::{MappedText, Provenance};
use regex::bytes::Regex;

/// `${NAME}` and `${NAME:=default}` of envsubst, Flux and `OpenShift`, and `{{ .name | filter }}` of template engines.
pub(super) static PLACEHOLDER: LazyLock<Regex> =
    LazyLock::new(|| regex(r"\$\{(\w+)(?::?[-=][^{}\n]*)?\}|\$?\{\{[-. ]*([\w.]*)[^{}\n]*\}\}"));

/// `$(NAME)` of the kubelet, and `$NAME` of a shell.
static ANY_VARIABLE: LazyLock<Regex> = LazyLock::new(|| regex(r"\$\((\w+)\)|\$([A-Z_][A-Z0-9_]*)"));

/// Compiles a pattern without Unicode support, so `\w` only matches ASCII.
pub(super) fn regex(pattern: &str) -> Regex {
    Regex::new(&format!("(?-u){pattern}")).expect("the pattern is valid")
}

/// Makes the placeholders in a text unknown.
pub(in crate::readers) fn mark_placeholders(text: &MappedText) -> MappedText {
    replace_matches(text, &PLACEHOLDER, unknown_value)
}

/// Also makes `$(NAME)` and `$NAME` unknown, for a flag that a chart may pass to Kubernetes or to a shell.
pub(in crate::readers) fn mark_variables(flag: &MappedText) -> MappedText {
    mark_placeholders(&replace_matches(flag, &ANY_VARIABLE, unknown_value))
}

/// Replaces the matches of a pattern. `replacement` gets the name (the first group that matched) and the whole match, and returns
/// `None` to keep the match.
pub(super) fn replace_matches(
    text: &MappedText,
    pattern: &Regex,
    mut replacement: impl FnMut(&str, &MappedText) -> Option<MappedText>,
) -> MappedText {
    let mut replaced = MappedText::default();
    let mut position = 0;
    for captures in pattern.captures_iter(text.as_bytes()) {
        let range = captures.get_match().range();
        let name = captures.iter().skip(1).flatten().next().map_or("", |group| &text[group.range()]);
        if let Some(value) = replacement(name, &text.slice(range.clone())) {
            replaced.push(&text.slice(position..range.start));
            replaced.push(&value);
            position = range.end;
        }
    }
    if position == 0 {
        return text.clone();
    }
    replaced.push(&text.slice(position..text.len()));
    replaced
}

/// The unknown value for a placeholder. Inside a Secret, even the name of a placeholder must not be printed.
#[expect(clippy::unnecessary_wraps, reason = "it is an argument of `replace_matches`")]
fn unknown_value(name: &str, written: &MappedText) -> Option<MappedText> {
    let name = if written.has(Provenance::Confidential) { "SECRET" } else { name };
    Some(MappedText::unknown(name, written.span()))
}
