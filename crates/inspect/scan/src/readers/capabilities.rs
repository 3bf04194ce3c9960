//! The Linux capabilities of a container, which Compose and Kubernetes list in the same way.

use cachewright_diagnostic::Span;

use crate::yaml::Yaml;

/// The entry of `dropped` that keeps root from changing its user or group, unless `added` may undo that.
pub(super) fn dropped_setuid(dropped: &Yaml, added: &Yaml) -> Option<Span> {
    if added.items().iter().any(|entry| entry.text().is_none_or(|text| text.known().is_none())) {
        return None;
    }
    let mut not_added = ["SETUID", "SETGID"].into_iter().filter(|name| find(added, name).is_none());
    not_added.find_map(|name| find(dropped, name))
}

fn find(list: &Yaml, capability: &str) -> Option<Span> {
    let covers =
        |name: &str| ["ALL", capability].contains(&name.to_ascii_uppercase().trim_start_matches("CAP_"));
    list.items().iter().find(|entry| entry.as_str().is_some_and(covers)).map(|entry| entry.span)
}
