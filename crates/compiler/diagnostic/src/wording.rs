//! Helpers for the text of messages: plurals, lists and "did you mean".

use std::borrow::Borrow;

/// The known word closest to a misspelled one. `None` if no word is close enough.
pub fn closest_match<'w>(word: &str, known: impl Iterator<Item = &'w str>) -> Option<&'w str> {
    let normalized = word.to_ascii_lowercase().replace('_', "-");
    known
        .filter_map(|candidate| Some((typo_distance(&normalized, candidate)?, candidate)))
        .min()
        .map(|(_, candidate)| candidate)
}

/// The edit distance of two words, if it is small enough for a typo.
fn typo_distance(word: &str, candidate: &str) -> Option<usize> {
    // A word of one letter would match any other letter.
    let shorter = word.len().min(candidate.len());
    let max_distance = if shorter < 2 { 0 } else { 1.max(shorter / 3) };
    edit_distance(word, candidate, max_distance)
}

/// The edit distance of two words, if it is at most `max_distance`.
pub(crate) fn edit_distance(word: &str, candidate: &str, max_distance: usize) -> Option<usize> {
    // The cheap checks come first, because users can write words of any length.
    if word.len().abs_diff(candidate.len()) > max_distance
        || edit_distance_lower_bound(word, candidate) > max_distance
    {
        return None;
    }
    let distance = strsim::damerau_levenshtein(word, candidate);
    (distance <= max_distance).then_some(distance)
}

/// Each character that only one of two words has takes at least one edit. This is cheap, and rules out most candidates.
fn edit_distance_lower_bound(left: &str, right: &str) -> usize {
    let left = character_set(left);
    let right = character_set(right);
    (left & !right).count_ones().max((right & !left).count_ones()) as usize
}

/// The characters of a word, as one bit for each ASCII code.
fn character_set(word: &str) -> u128 {
    word.chars().fold(0, |set, c| set | (1 << (u32::from(c) & 127)))
}

/// `a`, `b` and `c`, each in backquotes.
pub fn quoted_list(words: &[&str]) -> String {
    let quoted: Vec<_> = words.iter().map(|word| format!("`{word}`")).collect();
    match quoted.as_slice() {
        [] => String::new(),
        [only] => only.clone(),
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// A count with its noun: `1 file`, `2 files`.
pub fn pluralize(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// The first few of a list, and how many more there are: `a, b and 3 more`.
pub fn first_of(items: &[impl Borrow<str>], limit: usize) -> String {
    match items.split_at_checked(limit) {
        Some((first, rest)) if !rest.is_empty() => format!("{} and {} more", first.join(", "), rest.len()),
        _ => items.join(", "),
    }
}

/// The message of an I/O error, without Rust's `(os error 2)`.
pub fn io_error_message(error: &std::io::Error) -> String {
    error.to_string().split(" (os error").next().unwrap_or_default().to_owned()
}
