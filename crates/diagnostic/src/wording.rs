//! Helpers for the text of messages: plurals, lists and "did you mean".

/// A lower bound for the edit distance of two words. It is cheap, and rules out most candidates.
fn edit_distance_lower_bound(a: &str, b: &str) -> usize {
    let characters = |word: &str| word.chars().fold(0u128, |set, c| set | 1 << (u32::from(c) & 127));
    let (a, b) = (characters(a), characters(b));
    (a & !b).count_ones().max((b & !a).count_ones()) as usize
}

/// The known word closest to a misspelled one.
pub fn closest_match<'w>(word: &str, known: impl Iterator<Item = &'w str>) -> Option<&'w str> {
    let lower = word.to_ascii_lowercase().replace('_', "-");
    // A word of one letter would match any other letter.
    let max_distance = |candidate: &str| {
        let shorter = lower.len().min(candidate.len());
        if shorter < 2 { 0 } else { 1.max(shorter / 3) }
    };
    // Skip words that are much longer or shorter: users can write words of any length.
    known
        .filter(|candidate| lower.len().abs_diff(candidate.len()) <= max_distance(candidate))
        .filter(|candidate| edit_distance_lower_bound(&lower, candidate) <= max_distance(candidate))
        .map(|candidate| (strsim::damerau_levenshtein(&lower, candidate), candidate))
        .filter(|(distance, candidate)| *distance <= max_distance(candidate))
        .min()
        .map(|(_, candidate)| candidate)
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

/// The message of an I/O error, without Rust's `(os error 2)`.
pub fn io_error_message(error: &std::io::Error) -> String {
    error.to_string().split(" (os error").next().unwrap_or_default().to_owned()
}
