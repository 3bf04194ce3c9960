//! How an override file or `extends` combines two definitions of a service (`override/merge.go` in compose-go).

use std::collections::BTreeMap;

use cachewright_diagnostic::MappedText;

use crate::yaml::{Yaml, YamlValue};

/// Gives the attributes that have several notations the one that [`merge`] can combine.
pub(super) fn normalize(key: &str, node: &Yaml) -> Yaml {
    node.with_value(match (key, &node.value) {
        _ if is_reset(node) => YamlValue::Null,
        ("environment" | "args" | "networks", YamlValue::Sequence(items)) => {
            let entries = items.iter().filter_map(split_assignment).map(|entry| (entry.0.to_string(), entry));
            YamlValue::Mapping(entries.collect::<BTreeMap<_, _>>().into_values().collect())
        }
        ("env_file" | "tmpfs", YamlValue::Scalar(_)) => YamlValue::Sequence([node.clone()].into()),
        ("build", YamlValue::Scalar(_)) => {
            YamlValue::Mapping([(MappedText::derived("context", node.span), node.clone())].into())
        }
        (_, YamlValue::Mapping(entries)) => YamlValue::Mapping(
            entries.iter().map(|(key, value)| (key.clone(), normalize(key, value))).collect(),
        ),
        (_, value) => value.clone(),
    })
}

/// Whether a value has the tag `!reset`, with which an override removes it.
pub(super) fn is_reset(node: &Yaml) -> bool {
    node.tag.as_deref() == Some("reset")
}

/// Splits `NAME=value`. A name alone has the value null.
fn split_assignment(item: &Yaml) -> Option<(MappedText, Yaml)> {
    let text = item.text()?;
    Some(match text.split_pair('=') {
        Some((name, value)) => (name, item.with_value(YamlValue::Scalar(value))),
        None => (text.clone(), item.with_value(YamlValue::Null)),
    })
}

/// Merges the values of the attribute `key`. Duplicate mounts and ports are removed later, once they are parsed.
pub(super) fn merge(key: &str, base: &Yaml, overlay: &Yaml) -> Yaml {
    let is_tagged = matches!(overlay.tag.as_deref(), Some("reset" | "override"));
    match (&base.value, &overlay.value) {
        // Commands are replaced as a whole, although they are lists.
        _ if is_tagged || matches!(key, "command" | "entrypoint" | "test") => overlay.clone(),
        (_, YamlValue::Null) => base.clone(),
        (YamlValue::Sequence(first), YamlValue::Sequence(second)) => {
            overlay.with_value(YamlValue::Sequence(first.iter().chain(second.iter()).cloned().collect()))
        }
        (YamlValue::Mapping(first), YamlValue::Mapping(second)) => {
            let mut entries: BTreeMap<_, _> =
                first.iter().map(|entry| (entry.0.as_str(), entry.clone())).collect();
            for (name, value) in second.iter() {
                let merged = match entries.get(name.as_str()) {
                    Some((_, old)) if !matches!(key, "environment" | "args") => merge(name, old, value),
                    _ => value.clone(),
                };
                entries.insert(name.as_str(), (name.clone(), merged));
            }
            overlay.with_value(YamlValue::Mapping(entries.into_values().collect()))
        }
        _ => overlay.clone(),
    }
}
