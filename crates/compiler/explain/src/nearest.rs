//! Suggests error pages for a message that none of them lists, such as one in the wording of a client library.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::errors::{PAGES, fragments};

const MAX_SUGGESTIONS: usize = 3;

/// A word on more pages than this, such as "server", does not help to choose one.
const MAX_PAGES_PER_WORD: usize = 8;

/// Leaves out "the" and "for", the month in a log prefix, and most runs of letters in a node ID.
const MIN_WORD_LENGTH: usize = 4;

/// Few pages have these words in their messages, but they say nothing about the subject.
const FILLER: &[&str] =
    &["after", "been", "from", "have", "redis", "that", "this", "valkey", "when", "while", "will", "with"];

/// The names of the pages that share the most rare words with a message, best first. Empty if none shares one.
pub(crate) fn find(message: &str) -> Vec<&'static str> {
    let keywords: Vec<BTreeSet<String>> = PAGES.iter().map(|(name, page)| keywords(name, page)).collect();
    let mut scores = vec![0; PAGES.len()];
    for word in words(message) {
        let pages: Vec<usize> = (0..PAGES.len()).filter(|&index| keywords[index].contains(&word)).collect();
        // The fewer pages have the word, the more it counts.
        let weight = (MAX_PAGES_PER_WORD + 1).saturating_sub(pages.len());
        for index in pages {
            scores[index] += weight;
        }
    }
    let mut ranked: Vec<usize> = (0..PAGES.len()).filter(|&index| scores[index] > 0).collect();
    ranked.sort_by_key(|&index| Reverse(scores[index]));
    ranked.into_iter().take(MAX_SUGGESTIONS).map(|index| PAGES[index].0).collect()
}

/// An indented line for each page, with its summary.
pub(crate) fn list(names: &[&str]) -> String {
    let mut lines = Vec::new();
    for name in names {
        if let Some((_, page)) = PAGES.iter().find(|(known, _)| known == name) {
            lines.push(format!("  {name}: {}\n", summary(page)));
        }
    }
    lines.concat()
}

/// The sentence below the heading.
fn summary(page: &str) -> &str {
    page.lines().nth(2).unwrap_or_default()
}

fn keywords(name: &str, page: &str) -> BTreeSet<String> {
    [name, summary(page)].into_iter().chain(fragments(page)).flat_map(words).collect()
}

fn words(text: &str) -> BTreeSet<String> {
    text.split(|c: char| !c.is_ascii_alphabetic())
        .filter(|word| word.len() >= MIN_WORD_LENGTH)
        .map(str::to_ascii_lowercase)
        .filter(|word| !FILLER.contains(&word.as_str()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::find;

    #[test]
    fn other_wordings_lead_to_the_right_page() {
        for (message, name) in [
            ("Failed opening .rdb for saving: Permission denied", "MISCONF"),
            ("ERR Client sent AUTH, but no password is set", "auth-without-password"),
            ("Error 111 connecting to localhost:6379. Connection refused.", "connection-refused"),
            ("currently unable to failover", "unable-to-failover"),
            ("Not all slots covered!", "slots-not-covered"),
        ] {
            let found = find(message);
            assert!(found.contains(&name), "{message}: {found:?}");
        }
    }

    #[test]
    fn common_words_and_log_prefixes_suggest_nothing() {
        assert_eq!(find("1:M 06 Sep 2025 11:18:28.548 * this is the Redis server"), [""; 0]);
    }
}
