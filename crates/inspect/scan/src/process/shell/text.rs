//! Operations on text that need no shell state: helpers for arguments, and the simplest uses of `tr`, `cut`, `head` and
//! `sed`.
//!
//! They work on `MappedText`, which remembers where each part comes from, and whether it is secret or a *placeholder*
//! such as `${NAME}` for a value that is only known at run time.

use cachewright_diagnostic::{MappedText, Provenance};

use super::state::STEP;
use crate::Loader;

pub(super) fn strs(args: &[MappedText]) -> Vec<&str> {
    args.iter().map(MappedText::as_str).collect()
}

pub(super) fn words(text: &MappedText) -> Vec<MappedText> {
    text.split_whitespace().map(|word| text.slice_ref(word)).collect()
}

pub(crate) fn join_words(words: &[MappedText], separator: &str) -> MappedText {
    let mut joined = words.first().cloned().unwrap_or_default();
    for word in words.iter().skip(1) {
        joined.push_str(separator);
        joined.push(word);
    }
    joined
}

pub(super) fn operands(args: &[MappedText]) -> Vec<MappedText> {
    args.iter().filter(|arg| !arg.starts_with('-')).cloned().collect()
}

pub(super) fn has_flag(args: &[MappedText], letter: char) -> bool {
    args.iter().any(|arg| arg.starts_with('-') && !arg.starts_with("--") && arg.contains(letter))
}

pub(super) fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

pub(super) fn is_placeholder(text: &MappedText) -> bool {
    !text.is_empty() && text.parts().all(|part| part.known().is_none())
}

/// The text, if it is short, known and not secret.
pub(super) fn printable(text: &MappedText) -> Option<&str> {
    const MAX_BYTES: usize = 120;
    (text.len() <= MAX_BYTES && text.known().is_some() && !text.is_secret()).then_some(text.as_str())
}

/// Marks a path that the file system returned as confidential. The file system keeps no source maps, so any confidential
/// value may be in the path. Its public words are unmarked later, once the whole stack is read.
pub(super) fn from_file_system(path: MappedText, loader: &Loader<'_>) -> MappedText {
    if loader.has_confidential_input && path.known().is_some() {
        MappedText::new(path.as_str(), path.span(), Provenance::Confidential)
    } else {
        path
    }
}

/// A name in backticks for a message, or else `fallback`. Text with spaces may be a command line with a password.
pub(super) fn quoted(name: &MappedText, fallback: &str) -> String {
    printable(name)
        .filter(|name| !name.contains(char::is_whitespace))
        .map_or_else(|| fallback.to_owned(), |name| format!("`{name}`"))
}

/// Replaces the escape sequences of `printf`. Rare ones become unknown.
pub(super) fn unescape(text: &MappedText) -> MappedText {
    let mut output = MappedText::default();
    let mut rest = text.as_str();
    while let Some(start) = rest.find('\\') {
        let end = rest.ceil_char_boundary(start + 2);
        let escape = text.slice_ref(&rest[start..end]);
        output.push(&text.slice_ref(&rest[..start]));
        output.push(&match escape.chars().nth(1) {
            Some('n') => escape.with_text("\n"),
            Some('t') => escape.with_text("\t"),
            Some('r') => escape.with_text("\r"),
            Some('\\') => escape.with_text("\\"),
            Some('0'..='7' | 'a'..='c' | 'e' | 'f' | 'u' | 'v' | 'x') => {
                MappedText::unknown("character", escape.span())
            }
            _ => escape,
        });
        rest = &rest[end..];
    }
    output.push(&text.slice_ref(rest));
    output
}

/// The output of the simplest uses of `tr`, `cut` and `head`.
pub(super) fn filter(program: &str, args: &[&str], input: &MappedText) -> Option<MappedText> {
    match (program, args) {
        ("tr", ["-d", r"\n" | r"\r\n" | r"\n\r"]) => {
            Some(input.lines().map(|line| input.slice_ref(line)).collect())
        }
        ("tr", [from, to]) => {
            let from = single_character(from)?;
            let to = single_character(to)?;
            Some(input.with_text(input.known()?.replace(from, &to.to_string())))
        }
        ("head", ["-1" | "-n1"] | ["-n", "1"]) => Some(input.slice_ref(input.split_inclusive('\n').next()?)),
        ("cut", _) => {
            let options = args.concat();
            let (delimiter, field) = options.strip_prefix("-d")?.rsplit_once("-f")?;
            let line = input.known()?.strip_suffix('\n').filter(|line| !line.contains('\n'))?;
            let index = field.parse::<usize>().ok()?.checked_sub(1)?;
            let field = line.split(single_character(delimiter)?).nth(index)?;
            Some([input.slice_ref(field), input.with_text("\n")].into_iter().collect())
        }
        _ => None,
    }
}

/// The character in an argument of `tr` or `cut`, if it has exactly one.
fn single_character(set: &str) -> Option<char> {
    if set == r"\n" { Some('\n') } else { set.parse().ok() }
}

/// Translates a basic regular expression without groups to the syntax of the `regex` crate.
fn translate_pattern(pattern: &str) -> Option<String> {
    let mut regex = String::new();
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        match c {
            '\\' => {
                let escaped = chars.next()?;
                // Between brackets, a backslash is literal, so we do not translate a pattern that has both.
                if !"$.*^s".contains(escaped) || pattern.contains('[') {
                    return None;
                }
                regex.extend([c, escaped]);
            }
            '^' if regex.is_empty() || regex.ends_with('[') => regex.push(c),
            '$' if chars.as_str().is_empty() => regex.push(c),
            // In a basic expression, these are literal here.
            '^' | '$' | '(' | ')' | '{' | '}' | '+' | '?' | '|' => regex.extend(['\\', c]),
            _ => regex.push(c),
        }
    }
    (!regex.is_empty()).then_some(regex)
}

/// Applies one `s/PATTERN/REPLACEMENT/` command of sed, without groups. `None` if the script is anything else, or if
/// the result depends on a placeholder. `spend` counts work, and returns false once the limit is reached.
pub(super) fn substitute(
    input: &MappedText,
    script: &MappedText,
    spend: &mut dyn FnMut(usize) -> bool,
) -> Option<MappedText> {
    const COMPILE_WORK: usize = 100 * STEP;
    let delimiter = script.strip_prefix('s')?.chars().next()?;
    let ["s", pattern, replacement, flags @ ("" | "g")] = script.splitn(4, delimiter).collect::<Vec<_>>()[..]
    else {
        return None;
    };
    let replacement = script.slice_ref(replacement);
    let pattern = translate_pattern(printable(&script.slice_ref(pattern))?)?;
    if replacement.contains(['\\', '&', '\n']) || !spend(COMPILE_WORK + input.heap_size()) {
        return None;
    }
    let regex = regex::bytes::RegexBuilder::new(&pattern).unicode(false).build().ok()?;
    let limit = if flags == "g" { usize::MAX } else { 1 };

    let mut output = input.slice(0..0);
    // Both are byte offsets in `input`. The text before `copied` is already in `output`.
    let mut copied = 0;
    let mut line_start = 0;
    for line in input.split_inclusive('\n') {
        // A placeholder at the start of a line may be any lines, which the pattern may match. One further in is assumed
        // to be a value that was put into a line of a template.
        if line.starts_with('$') {
            let is_placeholder = input.slice(line_start..line_start + 1).known().is_none();
            if is_placeholder || !spend(STEP) {
                return None;
            }
        }
        for found in regex.find_iter(line.trim_end_matches('\n').as_bytes()).take(limit) {
            let matched = input.slice_ref(line.get(found.range())?);
            if matched.known().is_none() || !spend(STEP + line.len() + replacement.heap_size()) {
                return None;
            }
            output.push(&input.slice(copied..line_start + found.start()));
            output.push(&replacement);
            copied = line_start + found.end();
        }
        line_start += line.len();
    }
    output.push(&input.slice(copied..input.len()));
    Some(output)
}
