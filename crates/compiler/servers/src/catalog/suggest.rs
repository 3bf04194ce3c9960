//! Suggestions for unknown names.

use super::directive::{ConfigGetVisibility, DirectiveFacts, ValueKind};
use super::directives::directives;
use super::handle::Catalog;
use super::version::VersionRange;

/// Keeps the hint short enough for one line.
const MAX_SUGGESTIONS: usize = 3;
/// Longer names may have more typos: one for this many letters, up to [`MAX_TYPOS`].
const LETTERS_PER_TYPO: usize = 4;
const MAX_TYPOS: usize = 4;
/// A shorter prefix or suffix matches too many names.
const MIN_PARTIAL_MATCH_LEN: usize = 6;

/// Directives of these versions with names similar to `name`, best match first.
///
/// Names are compared without case and separators, so that `maxmemory_policy` and `max-memory` are exact.
pub fn suggest(catalog: impl Into<Catalog>, versions: VersionRange, name: &str) -> Vec<&'static str> {
    let known = directives(catalog).iter().flat_map(|directive| {
        directive.revisions_in(versions).filter(|facts| is_suggestible(facts)).flat_map(DirectiveFacts::names)
    });
    closest_names(name, known)
}

/// The candidates similar to `name`, best match first, without duplicates.
pub fn closest_names(name: &str, candidates: impl Iterator<Item = &'static str>) -> Vec<&'static str> {
    let wanted = normalize(name);
    if wanted.is_empty() {
        return Vec::new();
    }
    let mut ranked: Vec<(usize, &'static str)> = candidates
        .filter_map(|candidate| Some((distance(&wanted, &normalize(candidate))?, candidate)))
        .collect();
    ranked.sort_unstable();
    ranked.dedup();
    // An exact match leaves no doubt, and others would only distract.
    if ranked.first().is_some_and(|(distance, _)| *distance == 0) {
        ranked.retain(|(distance, _)| *distance == 0);
    }
    ranked.into_iter().map(|(_, candidate)| candidate).take(MAX_SUGGESTIONS).collect()
}

/// Directives without effect and those of special builds are not suggested.
fn is_suggestible(facts: &DirectiveFacts) -> bool {
    facts.kind != ValueKind::Ignored && facts.shown != ConfigGetVisibility::SpecialBuilds
}

fn normalize(name: &str) -> String {
    name.chars().filter(char::is_ascii_alphanumeric).map(|c| c.to_ascii_lowercase()).collect()
}

/// The distance between two names without separators, if they are similar.
fn distance(wanted: &str, candidate: &str) -> Option<usize> {
    let max_edits = (wanted.len() / LETTERS_PER_TYPO).clamp(1, MAX_TYPOS);
    // Compare lengths first: edit distance is quadratic, and the input can have any length.
    if wanted.len().abs_diff(candidate.len()) <= max_edits {
        let edits = strsim::damerau_levenshtein(wanted, candidate);
        if edits <= max_edits {
            return Some(edits);
        }
    }
    // Names with a missing word at one end (`memory-policy`, `client-output-buffer`) rank after typos.
    let long_enough = wanted.len() >= MIN_PARTIAL_MATCH_LEN && wanted.len() * 2 >= candidate.len();
    let is_prefix_or_suffix = candidate.starts_with(wanted) || candidate.ends_with(wanted);
    (long_enough && is_prefix_or_suffix).then_some(MAX_TYPOS + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::Engine;

    const V7_0: VersionRange = VersionRange::minor(7, 0);

    #[test]
    fn separators_and_typos_do_not_matter() {
        let first = |name| suggest(Engine::Redis, V7_0, name).first().copied();
        assert_eq!(first("maxmemory_policy"), Some("maxmemory-policy"));
        assert_eq!(first("max-memory"), Some("maxmemory"));
        assert_eq!(first("MaxMemory"), Some("maxmemory"));
        assert_eq!(first("appendfync"), Some("appendfsync"));
        assert_eq!(first("append-only"), Some("appendonly"));
        assert_eq!(first("maxmemroy"), Some("maxmemory"));
        assert_eq!(first("memory-policy"), Some("maxmemory-policy"));
        assert_eq!(first("client-output-buffer"), Some("client-output-buffer-limit"));
    }

    #[test]
    fn dissimilar_names_are_not_suggested() {
        assert_eq!(suggest(Engine::Redis, V7_0, "frobnicate"), [""; 0]);
        assert_eq!(suggest(Engine::Redis, V7_0, ""), [""; 0]);
        assert_eq!(suggest(Engine::Redis, V7_0, "-_-"), [""; 0]);
    }

    #[test]
    fn only_names_of_the_given_versions_are_suggested() {
        let old = suggest(Engine::Redis, VersionRange::minor(6, 2), "hash-max-listpack-entires");
        assert!(!old.contains(&"hash-max-listpack-entries"), "{old:?}");
        let new = suggest(Engine::Redis, V7_0, "hash-max-listpack-entires");
        assert_eq!(new.first(), Some(&"hash-max-listpack-entries"));
    }
}
