//! Fingerprints of the parts of a manifest that no reader interprets, so that `diff` still sees an edit.
//!
//! A fingerprint records the hash of a value under its dotted path, such as `resources.requests.cpu`.

use std::borrow::Cow;

use cachewright_diagnostic::{MappedText, Provenance, Span};
use cachewright_model::Fingerprints;
use cachewright_model::runtime::Values;

use crate::yaml::Yaml;

/// Far more than any real container or release has. Aliases let a small file repeat a huge tree for each of many containers.
const MAX_VALUES: usize = 4000;
const MAX_PATH_BYTES: usize = 200;
/// The path for whatever is beyond [`MAX_VALUES`], and for a top-level key that must not be shown.
const OMITTED: &str = "…";

/// A scalar with its dotted path, and its position if it is an item of a list.
struct Leaf<'y> {
    path: String,
    /// It is fingerprinted with the text, so that reordering a list counts as an edit.
    index: Option<usize>,
    text: Option<&'y MappedText>,
    span: Span,
}

impl Leaf<'_> {
    fn add_to(&self, keys: &mut Fingerprints) {
        keys.add(&self.path, (self.index, self.text.map(MappedText::identity)), self.span);
    }
}

/// Records every scalar of a mapping. `interpreted` has the dotted paths of those that are compared in another way.
pub(super) fn add_mapping(keys: &mut Fingerprints, mapping: &Yaml, interpreted: &[&str]) {
    for leaf in leaves(mapping, interpreted) {
        leaf.add_to(keys);
    }
}

/// Gives the text at a dotted path one form for all its spellings. `None` if it means the same as no such key.
pub(super) type Normalize = for<'t> fn(&str, Option<&'t str>) -> Option<Cow<'t, str>>;

/// Like [`add_mapping`], for a platform that gives its values a normal form.
pub(super) fn add_normalized(
    keys: &mut Fingerprints,
    mapping: &Yaml,
    interpreted: &[&str],
    normalize: Normalize,
) {
    for leaf in leaves(mapping, interpreted) {
        match normalize(&leaf.path, leaf.text.map(MappedText::as_str)) {
            Some(text) => keys.add(&leaf.path, (leaf.index, Some(text)), leaf.span),
            None if leaf.path == OMITTED => leaf.add_to(keys),
            None => {}
        }
    }
}

/// The keys of a mapping besides these.
pub(super) fn all_but<'y>(mapping: &'y Yaml, wanted: &[&str]) -> Vec<&'y str> {
    mapping.entries().iter().map(|(key, _)| key.as_str()).filter(|key| !wanted.contains(key)).collect()
}

/// Like [`add_mapping`], for only these keys of a mapping.
pub(super) fn add_keys(keys: &mut Fingerprints, mapping: &Yaml, wanted: &[&str]) {
    add_mapping(keys, mapping, &all_but(mapping, wanted));
}

/// Fingerprints the values of a chart or an operator. `is_read` says whether a reader interprets a dotted path.
pub(super) fn values(mapping: &Yaml, is_read: impl Fn(&str) -> bool) -> Values {
    let mut values = Values::default();
    for leaf in leaves(mapping, &[]) {
        leaf.add_to(if is_read(&leaf.path) { &mut values.read } else { &mut values.unread });
    }
    values
}

/// Records a name or a version, which reports may print unless it comes from a confidential file.
pub(super) fn add_public(keys: &mut Fingerprints, path: &str, text: &MappedText, span: Span) {
    if is_hidden(text) {
        keys.add(path, text.as_str(), span);
    } else {
        keys.add_public(path, text, span);
    }
}

fn is_hidden(text: &MappedText) -> bool {
    text.has(Provenance::Confidential) || text.is_secret()
}

/// A node of the tree that [`leaves`] has yet to visit. The other fields are those of a [`Leaf`].
struct Node<'y> {
    path: String,
    index: Option<usize>,
    value: &'y Yaml,
    span: Span,
}

impl<'y> Node<'y> {
    /// The entry `key: value` of the mapping at `parent`.
    fn entry(parent: &str, key: &MappedText, value: &'y Yaml) -> Self {
        Node { path: child_path(parent, key), index: None, value, span: key.span() }
    }

    /// One of the items of this list. Its path ends with its `name` if it has one, and with its index if it is any other
    /// mapping or list. Scalars share the path of the list.
    fn item(&self, index: usize, item: &'y Yaml) -> Self {
        if let Some(name) = item["name"].text() {
            return Node { path: child_path(&self.path, name), index: None, value: item, span: item.span };
        }
        let Some(text) = item.text() else {
            return Node {
                path: format!("{}.{index}", self.path),
                index: None,
                value: item,
                span: item.span,
            };
        };
        match text.split_pair('=') {
            // In a list of labels, the name in `name=value` is a key, as it is in a mapping. The fixed index makes the order
            // of the labels irrelevant.
            Some((name, _)) if self.path.ends_with("labels") => {
                Node { path: child_path(&self.path, &name), index: Some(0), value: item, span: item.span }
            }
            // A list of words is one value.
            _ => Node { path: self.path.clone(), index: Some(index), value: item, span: self.span },
        }
    }
}

/// The scalars of a mapping in the order of the file, without those at or below an `interpreted` path or an `x-` key,
/// which is an extension field of Compose.
fn leaves<'y>(mapping: &'y Yaml, interpreted: &[&str]) -> Vec<Leaf<'y>> {
    let entries = mapping.entries().iter().take(MAX_VALUES).filter(|(key, _)| !key.starts_with("x-"));
    let mut pending: Vec<_> = entries.map(|(key, value)| Node::entry("", key, value)).collect();
    let mut leaves = Vec::new();
    let mut budget = MAX_VALUES;
    while let Some(node) = pending.pop() {
        if budget == 0 {
            // A flood of keys could hide an edit, so record the size of the mapping in place of the remaining keys. `index`
            // carries the size, because it is fingerprinted but never printed.
            let size = mapping.span.range().len();
            leaves.push(Leaf { path: OMITTED.to_owned(), index: Some(size), text: None, span: node.span });
            break;
        }
        budget -= 1;
        if interpreted.contains(&node.path.as_str()) {
            continue;
        }

        let fields = node.value.entries().iter().map(|(name, field)| Node::entry(&node.path, name, field));
        let items = node.value.items().iter().enumerate().map(|(index, item)| node.item(index, item));
        // One more than the budget allows, so that the check above notices that something was left out.
        pending.extend(fields.chain(items).take(budget + 1));

        let Node { path, index, value, span } = node;
        // Below the top level, a key without a value counts too, such as `backend:` in the `networks` of a Compose service.
        if value.text().is_some() || (value.is_null() && path.contains('.')) {
            leaves.push(Leaf { path, index, text: value.text(), span });
        }
    }
    // The stack has visited the last key first.
    leaves.reverse();
    leaves
}

/// Appends a key to a dotted path, unless the key may be a secret or the path would get too long.
fn child_path(path: &str, key: &MappedText) -> String {
    let is_shown = !is_hidden(key) && path.len() + key.len() < MAX_PATH_BYTES;
    match (path, is_shown) {
        ("", true) => key.as_str().to_owned(),
        ("", false) => OMITTED.to_owned(),
        (_, true) => format!("{path}.{}", key.as_str()),
        (_, false) => path.to_owned(),
    }
}
