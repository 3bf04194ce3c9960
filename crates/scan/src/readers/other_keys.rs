//! Fingerprints of the parts of a manifest that no reader interprets, so that `diff` still sees an edit.

use cachewright_diagnostic::{MappedText, Provenance, Span};
use cachewright_model::Fingerprints;
use cachewright_model::runtime::Values;

use crate::conceal::shown_value;
use crate::yaml::Yaml;

/// Far more than any real container or release has. Aliases let a small file repeat a huge tree for each of many containers.
const MAX_VALUES: usize = 4000;
const MAX_PATH_BYTES: usize = 200;
/// Stands for what is beyond [`MAX_VALUES`].
const REST: &str = "…";

/// A scalar with its dotted path, and its position if it is an item of a list.
struct Leaf<'y> {
    path: String,
    index: Option<usize>,
    text: Option<&'y MappedText>,
    span: Span,
}

impl Leaf<'_> {
    fn add_to(&self, keys: &mut Fingerprints) {
        let shown = self.text.and_then(|text| shown_text(&self.path, text));
        keys.add(&self.path, (self.index, self.text.map(MappedText::as_str)), shown, self.span);
    }
}

/// Records every scalar of a mapping. `interpreted` has the dotted paths of those that are compared in another way.
pub(super) fn add_mapping(keys: &mut Fingerprints, mapping: &Yaml, interpreted: &[&str]) {
    for leaf in leaves(mapping, interpreted) {
        leaf.add_to(keys);
    }
}

/// Like [`add_mapping`], for only these keys of a mapping.
pub(super) fn add_keys(keys: &mut Fingerprints, mapping: &Yaml, wanted: &[&str]) {
    let all = mapping.entries().iter().map(|(key, _)| key.as_str());
    let ignored: Vec<&str> = all.filter(|key| !wanted.contains(key)).collect();
    add_mapping(keys, mapping, &ignored);
}

/// The values of a chart or an operator. `is_read` takes a dotted path.
pub(super) fn values(mapping: &Yaml, is_read: impl Fn(&str) -> bool) -> Values {
    let mut values = Values::default();
    for leaf in leaves(mapping, &[]) {
        leaf.add_to(if is_read(&leaf.path) { &mut values.read } else { &mut values.unread });
    }
    values
}

pub(crate) fn add_text(keys: &mut Fingerprints, path: &str, text: &MappedText, span: Span) {
    keys.add(path, text.as_str(), shown_text(path, text), span);
}

pub(crate) fn shown_text(path: &str, text: &MappedText) -> Option<String> {
    let is_open = !text.has(Provenance::Confidential) && !text.is_secret();
    is_open.then(|| shown_value(path, text)).flatten()
}

fn leaves<'y>(mapping: &'y Yaml, interpreted: &[&str]) -> Vec<Leaf<'y>> {
    let entries = mapping.entries().iter().take(MAX_VALUES).filter(|(key, _)| !key.starts_with("x-"));
    let mut pending: Vec<_> = entries.map(|(key, value)| (below("", key), None, value, key.span())).collect();
    let (mut leaves, mut budget) = (Vec::new(), MAX_VALUES);
    while let Some((path, index, value, span)) = pending.pop() {
        if budget == 0 {
            // Whatever is hidden behind a flood of keys, the flood itself shows.
            leaves.push(Leaf {
                path: REST.to_owned(),
                index: Some(mapping.span.range().len()),
                text: None,
                span,
            });
            break;
        }
        budget -= 1;
        if interpreted.contains(&path.as_str()) {
            continue;
        }
        let fields =
            value.entries().iter().map(|(name, field)| (below(&path, name), None, field, name.span()));
        let items = value.items().iter().enumerate().map(|(index, item)| match item["name"].text() {
            Some(name) => (below(&path, name), None, item, item.span),
            // A list of words is one value. A label is a key, whether it is in a list or in a mapping.
            None => match item.text().and_then(|text| text.split_pair('=')) {
                Some((name, _)) if path.ends_with("labels") => {
                    (below(&path, &name), Some(0), item, item.span)
                }
                _ if item.text().is_some() => (path.clone(), Some(index), item, span),
                _ => (format!("{path}.{index}"), None, item, item.span),
            },
        });
        pending.extend(fields.chain(items).take(budget + 1));
        // An entry without a value counts too: `networks` has one for each name.
        if value.text().is_some() || value.is_null() && path.contains('.') {
            leaves.push(Leaf { path, index, text: value.text(), span });
        }
    }
    // In the order of the file.
    leaves.reverse();
    leaves
}

fn below(path: &str, key: &MappedText) -> String {
    let is_shown =
        !key.has(Provenance::Confidential) && !key.is_secret() && path.len() + key.len() < MAX_PATH_BYTES;
    match (path, is_shown) {
        ("", true) => key.as_str().to_owned(),
        ("", false) => REST.to_owned(),
        (_, true) => format!("{path}.{}", key.as_str()),
        (_, false) => path.to_owned(),
    }
}
