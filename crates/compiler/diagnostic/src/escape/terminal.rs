//! Terminals and CI logs. Untrusted text must not move the cursor, hide output or issue commands to a CI runner.

use std::borrow::Cow;

/// Replaces control characters, and those that change the writing direction, with symbols. Keeps line breaks; a tab
/// becomes four spaces, as in excerpts of the source.
pub(crate) fn escape_controls(text: &str) -> Cow<'_, str> {
    if text.chars().all(|c| c == '\n' || control_symbol(c).is_none()) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 8);
    for c in text.chars() {
        match control_symbol(c) {
            _ if c == '\n' => out.push('\n'),
            _ if c == '\t' => out.push_str("    "),
            Some(symbol) => out.push(symbol),
            None => out.push(c),
        }
    }
    Cow::Owned(out)
}

/// The same as `escape_controls`, on one line.
pub fn escape_controls_inline(text: &str) -> Cow<'_, str> {
    match escape_controls(text) {
        text if !text.contains('\n') => text,
        text => Cow::Owned(text.replace('\n', " ")),
    }
}

/// Makes a complete output safe: control characters become symbols, and a space breaks up each CI command. Keeps line
/// breaks, tabs and, with `color`, foreground colours.
pub fn sanitize_output(text: &str, color: bool) -> Cow<'_, str> {
    if text.chars().all(|c| output_symbol(c).is_none()) && !has_ci_command(text) {
        return Cow::Borrowed(text);
    }
    let mut out = String::with_capacity(text.len() + 8);
    for line in text.split_inclusive('\n') {
        let mut line =
            if is_workflow_command(line) { line.replacen("::", ": :", 1) } else { line.to_owned() };
        for command in INLINE_COMMANDS {
            line = line.replace(command, &command.replace("##", "## "));
        }

        // A colour code begins with ESC, which is a control character. Copy the whole code, so that it stays intact.
        let mut rest = line.as_str();
        while let Some(c) = rest.chars().next() {
            let color_len = if color { color_code_len(rest) } else { 0 };
            let (piece, after) = rest.split_at(color_len.max(c.len_utf8()));
            match output_symbol(c) {
                Some(symbol) if color_len == 0 => out.push(symbol),
                _ => out.push_str(piece),
            }
            rest = after;
        }
    }
    Cow::Owned(out)
}

/// Like [`control_symbol`], but line breaks and tabs stay as they are.
fn output_symbol(c: char) -> Option<char> {
    if matches!(c, '\n' | '\t') { None } else { control_symbol(c) }
}

/// Command prefixes that are recognized anywhere in a line: by GitHub Actions, Azure Pipelines and `TeamCity`.
const INLINE_COMMANDS: [&str; 3] = ["##[", "##vso[", "##teamcity["];

pub(super) fn starts_with_inline_command(text: &str) -> bool {
    INLINE_COMMANDS.iter().any(|command| text.starts_with(command))
}

/// Whether a CI runner would execute part of this text if it appeared in the log.
pub fn has_ci_command(text: &str) -> bool {
    INLINE_COMMANDS.iter().any(|command| text.contains(command))
        || text.split(['\n', '\r']).any(is_workflow_command)
}

/// Whether a line is a GitHub workflow command, such as `::error file=…::text`, rather than an IPv6 address.
fn is_workflow_command(line: &str) -> bool {
    let Some((command, _)) = line.trim_start().strip_prefix("::").and_then(|rest| rest.split_once("::"))
    else {
        return false;
    };
    let name = command.split(' ').next().unwrap_or("");
    !name.is_empty() && name.chars().all(|c| c.is_ascii_alphabetic() || matches!(c, '-' | '_'))
}

/// The length of the colour code at the start of `text`, or 0. Backgrounds, black and hidden text are not accepted: they
/// could hide something.
fn color_code_len(text: &str) -> usize {
    let Some(rest) = text.strip_prefix("\u{1b}[") else { return 0 };
    let (codes, rest) =
        rest.split_at(rest.find(|c: char| !c.is_ascii_digit() && c != ';').unwrap_or(rest.len()));
    let is_harmless = |code: &str| matches!(code.parse(), Ok(0 | 1 | 31..=37 | 90..=97));
    if rest.starts_with('m') && codes.split(';').all(is_harmless) {
        "\u{1b}[m".len() + codes.len()
    } else {
        0
    }
}

/// The replacement for a character that could control a terminal. All of these are in the Basic Multilingual Plane.
pub(super) fn control_symbol(c: char) -> Option<char> {
    match c {
        // The block "Control Pictures" mirrors the first 32 characters.
        '\0'..='\u{1f}' => char::from_u32(0x2400 + u32::from(c)),
        '\u{7f}' => Some('\u{2421}'),
        // C1 controls, line separators, bidirectional overrides, and the noncharacters that XML and YAML forbid.
        '\u{80}'..='\u{9f}'
        | '\u{200e}'
        | '\u{200f}'
        | '\u{2028}'..='\u{202e}'
        | '\u{2066}'..='\u{2069}'
        | '\u{fffe}'
        | '\u{ffff}' => Some(char::REPLACEMENT_CHARACTER),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use super::*;

    #[test]
    fn sanitized_output_keeps_colors_but_no_commands() {
        let text = "\u{1b}[1m\u{1b}[91merror\u{1b}[0m\tx\u{1b}[2J\u{1b}[8mhidden\u{1b}[40m\u{9b}m\n";
        assert_eq!(
            sanitize_output(text, true),
            "\u{1b}[1m\u{1b}[91merror\u{1b}[0m\tx␛[2J␛[8mhidden␛[40m\u{fffd}m\n"
        );
        assert_eq!(sanitize_output("\u{1b}[31mx", false), "␛[31mx");
        assert_eq!(
            sanitize_output("a ::error::b\n  ::error file=x::b\n", false),
            "a ::error::b\n  : :error file=x::b\n"
        );
        assert_eq!(sanitize_output("x ##[add-mask]y", false), "x ## [add-mask]y");
        assert_eq!(sanitize_output("x ##vso[task.complete]", false), "x ## vso[task.complete]");
        assert_eq!(sanitize_output("::1 10.0.0.1 ::\n", false), "::1 10.0.0.1 ::\n");
    }

    #[test]
    fn control_characters_become_symbols() {
        assert_eq!(escape_controls("a\u{1b}[2J\r\tb\nc\u{7f}\u{202e}"), "a␛[2J␍    b\nc␡\u{fffd}");
        assert_eq!(escape_controls_inline("a\nb"), "a b");
        assert_matches!(escape_controls("größe\n"), Cow::Borrowed(_));
    }
}
