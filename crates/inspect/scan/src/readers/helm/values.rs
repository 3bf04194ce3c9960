//! Helm's rules for combining values.

use std::collections::BTreeMap;

use cachewright_diagnostic::MappedText;

use crate::readers::kubernetes::mark_placeholders;
use crate::yaml::{Yaml, YamlValue};

/// The value at a dotted path such as `master.persistence.enabled`. Null if it is not set.
pub(super) fn value_at<'y>(values: &'y Yaml, path: &str) -> &'y Yaml {
    path.split('.').fold(values, |yaml, key| &yaml[key])
}

/// Mappings are merged, and anything else replaces the base. A null stays, because it also removes a chart's default.
pub(super) fn merge(base: &Yaml, over: &Yaml) -> Yaml {
    let (YamlValue::Mapping(old), YamlValue::Mapping(new)) = (&base.value, &over.value) else {
        return over.clone();
    };
    let mut merged: BTreeMap<&str, (MappedText, Yaml)> =
        old.iter().map(|entry| (entry.0.as_str(), entry.clone())).collect();
    for (key, value) in new.iter() {
        let value = merged.get(key.as_str()).map_or_else(|| value.clone(), |(_, old)| merge(old, value));
        merged.insert(key, (key.clone(), value));
    }
    over.with_value(YamlValue::Mapping(merged.into_values().collect()))
}

/// The values after `--set PATH=VALUE`, with a path such as `master.extraFlags[0]`. `None` if we cannot read the path.
pub(super) fn with_path(base: &Yaml, path: &MappedText, value: &Yaml) -> Option<Yaml> {
    /// These bound the work for hostile input.
    const MAX_STEPS: usize = 12;
    const MAX_INDEX: usize = 100;
    if path.is_empty() {
        return Some(value.clone());
    }
    if path.matches(['.', '[']).count() > MAX_STEPS {
        return None;
    }

    // Each call handles the first step of the path, which is either `[INDEX]` or a key.
    let set_below =
        |old: &Yaml, rest: &str| with_path(old, &path.slice_ref(rest.trim_start_matches('.')), value);
    if let Some(rest) = path.strip_prefix('[') {
        let (index, rest) = rest.split_once(']')?;
        let index = index.parse::<usize>().ok().filter(|index| *index < MAX_INDEX)?;
        let mut items = base.items().to_vec();
        items.resize(items.len().max(index + 1), Yaml::default());
        items[index] = set_below(&items[index], rest)?;
        return Some(value.with_value(YamlValue::Sequence(items.into())));
    }
    // The dots in the name of an annotation are escaped.
    let mut ends = path.match_indices(['.', '[']).map(|(end, _)| end);
    let (key, rest) = path.split_at(ends.find(|end| !path[..*end].ends_with('\\')).unwrap_or(path.len()));
    let key = path.slice_ref(key).with_text(key.replace('\\', ""));
    let entry = (key.clone(), set_below(&base[key.as_str()], rest)?);
    Some(merge(base, &value.with_value(YamlValue::Mapping([entry].into()))))
}

/// Drops the lines that start with a template action, and makes other actions unknown. Charts run text through `tpl`, and
/// Helmfile runs whole files as templates. Also returns whether every line was kept.
pub(super) fn without_template_lines(text: &MappedText) -> (MappedText, bool) {
    let is_action = |line: &&str| line.trim_start().starts_with("{{");
    let lines = text.split_inclusive('\n').filter(|line| !is_action(line));
    let kept = lines.map(|line| mark_placeholders(&text.slice_ref(line))).collect();
    (kept, !text.lines().any(|line| is_action(&line)))
}
