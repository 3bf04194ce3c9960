//! Here-documents in `RUN`. The parser rejects those that follow a command, as in `RUN cat <<EOF`.

use std::collections::BTreeMap;
use std::ops::Range;

/// The lines of each here-document, with its closing delimiter, by the offset of its `<<`.
pub(super) type Heredocs = BTreeMap<usize, Range<usize>>;

/// Blanks out the here-documents, and keeps all offsets.
pub(super) fn extract(text: &str) -> (String, Heredocs) {
    let (mut masked, mut heredocs) = (String::new(), Heredocs::new());
    let mut lines = text.split_inclusive('\n');
    let (mut is_run, mut pending) = (false, Vec::new());
    while let Some(line) = lines.next() {
        if line.trim_start().starts_with('#') {
            masked += line;
            continue;
        }
        is_run |= line.split_whitespace().next().is_some_and(|word| word.eq_ignore_ascii_case("RUN"));
        match find_delimiter(line) {
            Some((column, delimiter)) if is_run => {
                pending.push((masked.len() + column, delimiter));
                masked += &line.replace("<<", "__");
            }
            _ => masked += line,
        }
        if line.trim_end().ends_with('\\') {
            continue;
        }
        is_run = false;
        for (operator, delimiter) in pending.drain(..) {
            let start = masked.len();
            let is_closed = lines.any(|line| {
                masked.extend(line.bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' }));
                line.trim() == delimiter
            });
            if !is_closed {
                return (text.to_owned(), Heredocs::new());
            }
            heredocs.insert(operator, start..masked.len());
        }
    }
    (masked, heredocs)
}

fn find_delimiter(line: &str) -> Option<(usize, &str)> {
    let (before, after) = line.split_once("<<")?;
    let word = after.trim_start_matches('-').split_whitespace().next()?.trim_matches(['"', '\'']);
    word.starts_with(|c: char| c.is_alphabetic() || c == '_').then_some((before.len(), word))
}
