//! Here-documents in `RUN`. The Dockerfile parser rejects those that follow a command, as in `RUN cat <<EOF`, so they
//! are taken out of the text first.

use std::collections::BTreeMap;
use std::ops::Range;

/// The lines of each here-document, with its closing delimiter, by the offset of its `<<`.
pub(super) type Heredocs = BTreeMap<usize, Range<usize>>;

/// Returns the text with its here-documents blanked out, and where they were. All offsets stay the same. If one is not
/// closed, the text is returned unchanged.
pub(super) fn extract(text: &str) -> (String, Heredocs) {
    let mut masked = String::new();
    let mut heredocs = Heredocs::new();
    let mut lines = text.split_inclusive('\n');
    let mut is_run = false;
    // The offset of each `<<` in the current instruction, with its delimiter.
    let mut pending = Vec::new();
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

        // The instruction is complete, and its here-documents follow.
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

/// The column of the `<<` in a line, and the word after it.
fn find_delimiter(line: &str) -> Option<(usize, &str)> {
    let (before, after) = line.split_once("<<")?;
    let word = after.trim_start_matches('-').split_whitespace().next()?.trim_matches(['"', '\'']);
    word.starts_with(|c: char| c.is_alphabetic() || c == '_').then_some((before.len(), word))
}
