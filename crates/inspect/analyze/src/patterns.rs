//! Groups key names into patterns such as `user:*:profile`, in bounded memory.
//!
//! A key is split at separators such as `:`, and its parts form a path in a tree. A part becomes a parameter (`*`) if
//! it looks like an ID, or if its position has too many different values.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use super::usage::{MIN_KEYS_OF_PATTERN, Tally};

const SEPARATORS: [char; 9] = [':', '/', '|', '=', '@', ',', '#', '{', '}'];
const WORD_SEPARATORS: [char; 3] = ['_', '-', '.'];
/// With more different words at one position, the rare ones are parameters.
const MAX_BRANCHES: usize = 48;
/// A word that was seen this often when its position reaches [`MAX_BRANCHES`] stays fixed text.
const MIN_FIXED_COUNT: u64 = 8;
/// The rest of a longer key counts as one parameter.
const MAX_DEPTH: usize = 10;
/// Bounds the memory, whatever the names are.
const MAX_NODES: usize = 20_000;

/// A tree with a level for each part of a key.
#[derive(Debug, Default)]
pub(super) struct Patterns {
    root: Node,
    nodes: usize,
}

#[derive(Debug, Default)]
struct Node {
    /// The keys that end here.
    tally: Tally,
    /// The number of keys that end here or below.
    count: u64,
    /// By the next part, with its separator.
    children: BTreeMap<String, Node>,
    /// Whether a part that is not among `children` is a parameter.
    is_closed: bool,
}

impl Patterns {
    /// The tally of the pattern that a key belongs to. Walks down the tree by the parts of the key, and adds the nodes
    /// that are missing.
    pub(super) fn tally_for(&mut self, key: &str) -> &mut Tally {
        let mut node = &mut self.root;
        let mut part = String::new();
        // Whether any parameter of this key is not a number.
        let mut has_text = false;
        for (depth, text) in key.split_inclusive(SEPARATORS).take(MAX_DEPTH).enumerate() {
            let (word, separator) = split_separator(text);
            // The name of the child: the text itself, or `session_*:` for `session_42:`.
            part.clear();
            match fixed_prefix(word) {
                _ if depth + 1 == MAX_DEPTH => part.push('*'),
                Some(prefix) => part.extend([prefix, "*", separator]),
                None => part.push_str(text),
            }
            // A new part gets its own child while there is room, and otherwise shares that of the parameter.
            if !node.children.contains_key(&part) {
                if node.children.len() >= MAX_BRANCHES && !node.is_closed {
                    node.close();
                }
                if node.is_closed || self.nodes >= MAX_NODES {
                    part = format!("*{separator}");
                }
                if let Entry::Vacant(entry) = node.children.entry(part.clone()) {
                    entry.insert(Node::default());
                    self.nodes += 1;
                }
            }
            if let Some((prefix, _)) = part.split_once('*') {
                let parameter = word.get(prefix.len()..);
                let is_number = parameter.is_some_and(|text| text.bytes().all(|byte| byte.is_ascii_digit()));
                has_text |= !is_number;
            }
            node = node.children.get_mut(&part).expect("it was just inserted");
            node.count += 1;
            // Beyond `MAX_NODES`, parameters still add nodes. This limit stops those from adding depth too.
            if self.nodes >= 2 * MAX_NODES {
                break;
            }
        }
        node.tally.has_text_parameters |= has_text;
        &mut node.tally
    }

    /// Every pattern that has keys, with its tally.
    pub(super) fn all(&self) -> Vec<(String, &Tally)> {
        let mut all = Vec::new();
        let mut stack = vec![(String::new(), &self.root)];
        while let Some((pattern, node)) = stack.pop() {
            stack.extend(node.children.iter().map(|(part, child)| (format!("{pattern}{part}"), child)));
            if node.tally.keys > 0.0 {
                all.push((with_constants(&pattern, &node.tally), &node.tally));
            }
        }
        all
    }
}

impl Node {
    /// Merges the children of rare parts into that of a parameter. New parts will go there too.
    fn close(&mut self) {
        self.is_closed = true;
        for (part, mut child) in std::mem::take(&mut self.children) {
            let is_fixed = child.count >= MIN_FIXED_COUNT;
            if !is_fixed && !part.contains('*') {
                child.mark_as_text();
            }
            let part = if is_fixed { part } else { format!("*{}", split_separator(&part).1) };
            self.children.entry(part).or_default().merge(child);
        }
    }

    /// Records that all patterns from here on have a parameter that is not a number.
    fn mark_as_text(&mut self) {
        self.tally.has_text_parameters = true;
        for child in self.children.values_mut() {
            child.mark_as_text();
        }
    }

    fn merge(&mut self, other: Node) {
        self.tally.merge(&other.tally);
        self.count += other.count;
        self.is_closed |= other.is_closed;
        for (part, child) in other.children {
            self.children.entry(part).or_default().merge(child);
        }
    }
}

/// Restores the first parts of a pattern if they are the same in all its keys, such as the version in Django's `:1:`.
fn with_constants(pattern: &str, tally: &Tally) -> String {
    // A few keys can share a prefix by chance.
    if tally.keys < MIN_KEYS_OF_PATTERN {
        return pattern.to_owned();
    }
    let prefix = tally.common_prefix.as_deref().unwrap_or_default();
    // Only a part that ends with a separator is complete, in the prefix as in the pattern.
    let mut constants = prefix.split_inclusive(SEPARATORS).filter(|part| part.ends_with(SEPARATORS));
    let mut restored = String::new();
    for part in pattern.split_inclusive(SEPARATORS) {
        match constants.next() {
            Some(constant) if part.ends_with(SEPARATORS) => restored.push_str(constant),
            _ => restored.push_str(part),
        }
    }
    restored
}

/// Splits `user:` into `user` and `:`. The last part of a key has an empty separator.
fn split_separator(part: &str) -> (&str, &str) {
    part.split_at(part.trim_suffix(SEPARATORS).len())
}

/// The text before the first word that looks like an ID, if there is such a word.
fn fixed_prefix(part: &str) -> Option<&str> {
    let mut start = 0;
    for word in part.split(WORD_SEPARATORS) {
        if looks_like_id(word) {
            return Some(&part[..start]);
        }
        start += word.len() + 1;
    }
    None
}

fn looks_like_id(word: &str) -> bool {
    let digits = word.bytes().filter(u8::is_ascii_digit).count();
    // Short words with a number are names: `v2`, `s3`, `utf8`, `i18n`.
    let is_name = (word.len() <= 4 && word.starts_with(char::is_alphabetic) && digits <= 1) || word == "i18n";
    let is_hex = word.len() >= 8 && word.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_long = word.chars().count() > 20;
    (digits > 0 && !is_name) || is_hex || is_long
}

#[cfg(test)]
mod tests {
    use super::*;

    fn patterns(keys: impl IntoIterator<Item = String>) -> Vec<(String, f64)> {
        let mut patterns = Patterns::default();
        for key in keys {
            let tally = patterns.tally_for(&key);
            tally.keys += 1.0;
            tally.narrow_prefix(&key);
        }
        let mut all: Vec<_> = patterns.all().into_iter().map(|(name, tally)| (name, tally.keys)).collect();
        all.sort_by(|a, b| a.0.cmp(&b.0));
        all
    }

    #[test]
    fn ids_become_parameters() {
        for (key, pattern) in [
            ("user:42:profile", "user:*:profile"),
            ("celery-task-meta-7c9e6679-7425-40de-944b-e07fc1f90ae7", "celery-task-meta-*"),
            (":1:django.contrib.sessions.cache0b1x9zq", ":*:django.contrib.sessions.*"),
            ("api:v2:{17}:cart", "api:v2:{*}:cart"),
            ("queue:default", "queue:default"),
            ("", ""),
        ] {
            assert_eq!(patterns([key.to_owned()]), [(pattern.to_owned(), 1.0)]);
        }
    }

    #[test]
    fn a_number_that_all_keys_share_is_fixed_text() {
        assert_eq!(patterns((0..20).map(|id| format!(":1:用户:{id}"))), [(":1:用户:*".to_owned(), 20.0)]);
    }

    #[test]
    fn many_rare_words_become_a_parameter() {
        let mut random = fastrand::Rng::with_seed(1);
        let keys = (0..1000).flat_map(|_| {
            let name: String = (0..7).map(|_| random.lowercase()).collect();
            [format!("user:{name}:cart"), "user:top:list".to_owned()]
        });
        assert_eq!(
            patterns(keys),
            [("user:*:cart".to_owned(), 1000.0), ("user:top:list".to_owned(), 1000.0)]
        );
    }

    #[test]
    fn the_tree_stays_small() {
        let mut random = fastrand::Rng::with_seed(1);
        let keys = (0..60_000).map(|_| (0..8).flat_map(|_| [random.lowercase(), ':']).collect());
        let all = patterns(keys);
        assert!(all.len() < MAX_NODES, "{}", all.len());
        assert_eq!(all.iter().map(|(_, keys)| keys).sum::<f64>().to_string(), "60000");
    }
}
