//! Finds the placeholders in a file that some tool fills in before it is deployed.

use std::sync::LazyLock;

use cachewright_diagnostic::MappedText;
use cachewright_servers::text::shell::is_name_char;
use regex::Regex;

/// Matches placeholders such as `{{ port }}` in group 1, and such as `$PORT` or `__PORT__` in group 2. The second kind
/// could be part of a password, so it only counts at the start of a word.
static PLACEHOLDER: LazyLock<Regex> = LazyLock::new(|| {
    let bracketed = r"\{\{[^{}]*\}\}|\{%[^{}]*%\}|<%[^%]*%>|\$\{[^{}]+\}|\$\([A-Za-z0-9_]+\)";
    let bare =
        r"\$[A-Z][A-Z0-9_]+(?-u:\b)|%+[A-Za-z][A-Za-z0-9_.-]*%+|__[A-Z][A-Z0-9_]*__|@+[A-Z][A-Z0-9_]*@+";
    Regex::new(&format!(r#"({bracketed})|(?:^|[ \t"'/>=_-])({bare})"#)).expect("the pattern is valid")
});

/// Replaces placeholders with unknown values, except those that start with a character of `reserved`.
pub(crate) fn mark_placeholders(text: &MappedText, reserved: &[char]) -> MappedText {
    let mut marked = MappedText::default();
    // Both are byte offsets in `text`. Everything before `copied` is already in `marked`.
    let mut copied = 0;
    let mut line_start = 0;
    for line in text.split_inclusive('\n') {
        if !line.trim_start().starts_with('#') && line.contains(['{', '%', '$', '_', '@']) {
            let found = PLACEHOLDER.captures_iter(line).filter_map(|groups| groups.get(1).or(groups.get(2)));
            for placeholder in found.filter(|found| !found.as_str().starts_with(reserved)) {
                let span = text.slice_ref(placeholder.as_str()).span();
                marked.push(&text.slice(copied..line_start + placeholder.start()));
                marked.push(&MappedText::unknown(variable_name(placeholder.as_str()), span));
                copied = line_start + placeholder.end();
            }
        }
        line_start += line.len();
    }
    marked.push(&text.slice(copied..text.len()));
    marked
}

/// `port` in `{{ redis.port | default(6379) }}` or `${port:-6379}`.
fn variable_name(placeholder: &str) -> &str {
    let expression = placeholder.split(['|', ':']).next().unwrap_or_default();
    let mut names = expression.rsplit(|c| !is_name_char(c)).map(|name| name.trim_matches('_'));
    names.find(|name| name.starts_with(char::is_alphabetic)).unwrap_or("VALUE")
}
