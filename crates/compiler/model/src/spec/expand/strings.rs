//! Fills in the variables that need no node, and reports those that nothing will fill in.

use cachewright_diagnostic::{Diagnostic, builtin, closest_match};

use super::shorthands::State;
use crate::spec::raw::{RawNode, RawTable, RawValue};
use crate::spec::variables::{
    self, ADDRESS, DEPLOYMENT, HOST, PORT, fill_in, node_variable, unknown_variable,
};

/// The paths that each node has for itself. Clients and scripts use the others for all nodes.
const NODE_PATHS: [&str; 3] = ["data-dir", "cert-file", "key-file"];
/// The other keys that go into a server's file.
const SHARED_PATHS: [&str; 2] = ["ca-cert-file", "ca-cert-dir"];

/// Fills in `${deployment}` in the table of a deployment or a set of sentinels.
pub(super) fn fill_deployment(name: &str, deployment: &mut RawTable, state: &mut State<'_>) {
    // The reason for a lint level may well be about a variable.
    for (key, entry) in deployment.entries.iter_mut().filter(|(key, _)| *key != "lints") {
        record(&entry.value, state);
        fill_in(&mut entry.value, DEPLOYMENT, name);
        check(key, &entry.value, state);
    }
}

/// Fills in `${host}` in the table of each host.
pub(super) fn fill_hosts(root: &mut RawTable, state: &mut State<'_>) {
    let Some(hosts) = root.table_mut("hosts") else { return };
    for (name, host) in &mut hosts.entries {
        fill_in(&mut host.value, HOST, name);
        // Any other string of a host has a syntax without `$`. Hosts with one literal zone would count as neighbors.
        let Some(zone) = host.value.value.as_table().and_then(|host| host.get("zone")) else { continue };
        if zone.has_text(|text| text.contains("${")) {
            let title = "the placeholder of `zone` is not filled in";
            let diagnostic = Diagnostic::new(builtin::UNEXPANDED_PLACEHOLDER, zone.span, title);
            state.diagnostics.push(diagnostic.help("write the zone; a host only fills in `${host}`"));
        }
    }
}

/// Records the settings of profiles that lowering will fill in.
pub(super) fn record_profile_settings(root: &RawTable, state: &mut State<'_>) {
    if let Some(profiles) = root.get("profiles") {
        record(profiles, state);
    }
}

/// Records the strings with a variable or a percentage, and the lists that have one.
fn record(value: &RawNode, state: &mut State<'_>) {
    let is_shorthand =
        |node: &RawNode| node.value.as_text().is_some_and(|text| text.contains("${") || text.ends_with('%'));
    value.walk(&mut |node| {
        if is_shorthand(node) || node.items().iter().any(is_shorthand) {
            state.shorthands.for_hosts.insert(node.span);
        }
    });
}

/// Reports the variables in the value of `key` that would stay as they are. Lowering does that for `config`.
fn check(key: &str, node: &RawNode, state: &mut State<'_>) {
    match &node.value {
        RawValue::Table(_) if key == "config" => {}
        RawValue::Table(table) => {
            for (key, entry) in &table.entries {
                check(key, &entry.value, state);
            }
        }
        RawValue::List(items) => items.iter().for_each(|item| check(key, item, state)),
        RawValue::Text(text) => {
            let Some((title, help)) = problem(key, text) else { return };
            let diagnostic = Diagnostic::new(builtin::UNEXPANDED_PLACEHOLDER, node.span, title);
            state.diagnostics.push(diagnostic.help(help));
        }
        _ => {}
    }
}

/// The title and the help of the error for a string.
fn problem(key: &str, text: &str) -> Option<(String, String)> {
    let is_node_path = NODE_PATHS.contains(&key);
    if !is_node_path && let Some(variable) = node_variable(text) {
        let key = key.escape_debug();
        return Some((
            format!("`{variable}` differs between nodes, but all nodes of a deployment share `{key}`"),
            "write one value for all; only `config`, `data-dir`, `tls.cert-file` and `tls.key-file` can differ"
                .to_owned(),
        ));
    }
    let placeholder = unknown_variable(text)?;
    // Other strings can be for another tool, such as the image of a Compose service.
    let is_typo = closest_match(placeholder, [HOST, ADDRESS, PORT, DEPLOYMENT].into_iter()).is_some();
    if !is_node_path && !SHARED_PATHS.contains(&key) && !is_typo {
        return None;
    }
    Some((
        format!(
            "the placeholder `{}` of `{}` is not filled in",
            placeholder.escape_debug(),
            key.escape_debug()
        ),
        format!("write the value; a spec only fills in {}", variables::ALL),
    ))
}
