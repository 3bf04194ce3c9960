//! The clusters of valkey-io/valkey-operator and hyperspike/valkey-operator.
//!
//! A [`PodSet`] builds its configuration from the operator's templates in `schemas/operators.toml`: `set` defines a variable
//! for the templates, and `add` appends the template of that name.

use cachewright_diagnostic::MappedText;

use super::pod_set::{PodSet, secret_reference, selected_password};
use super::{Manifests, Resource};
use crate::readers::kubernetes::mark_placeholders;
use crate::yaml::Yaml;

/// The lists in an entry of `users`, such as `keys.readOnly`, with the prefix that makes each item an ACL rule.
const ACL_LISTS: [(&str, &str, &str); 6] = [
    ("keys", "readWrite", " ~"),
    ("keys", "readOnly", " %R~"),
    ("keys", "writeOnly", " %W~"),
    ("channels", "patterns", " &"),
    ("commands", "allow", " +"),
    ("commands", "deny", " -"),
];

pub(super) fn valkey_io<'a>(resource: &'a Resource, manifests: &'a Manifests) -> Vec<PodSet<'a>> {
    let spec = resource.spec();
    let mut pods = cluster("valkey-io", &spec["shards"], resource, manifests);
    for (name, value) in spec["config"].entries() {
        pods.set("name", Some(name.clone()));
        pods.set("value", value.text().map(mark_placeholders));
        pods.add("option");
    }
    // The operator's own settings come last, and win.
    pods.add("server");
    if !spec["networking"]["tls"].is_null() || !spec["tls"].is_null() {
        pods.add("tls");
    }
    for line in spec["users"].items().iter().filter_map(user_line) {
        pods.add_lines(&line);
    }
    if !spec["users"].is_null() {
        pods.set("password", Some(MappedText::unknown("REPLICATION_PASSWORD", resource.name.span())));
        pods.add("replication-user");
    }
    for patch in spec["containers"].items().iter().filter(|patch| patch["name"].as_str() == Some("server")) {
        for field in ["command", "args"] {
            pods.unknown_if_set(&patch[field], "it replaces the operator's command");
        }
    }
    vec![pods]
}

pub(super) fn hyperspike<'a>(resource: &'a Resource, manifests: &'a Manifests) -> Vec<PodSet<'a>> {
    let spec = resource.spec();
    let mut pods = cluster("hyperspike", &spec["nodes"], resource, manifests);
    if !spec["anonymousAuth"].is_true() {
        let generated = secret_reference(&resource.yaml["metadata"]["name"], None);
        pods.set("password", selected_password(&spec["servicePassword"]).or(generated));
    }
    pods.add("server");
    if spec["tls"].is_true() {
        pods.add("tls");
    }
    vec![pods]
}

/// The pods of a cluster, without any configuration. Both operators default to three shards without replicas.
fn cluster<'a>(
    operator: &'static str,
    shards: &Yaml,
    resource: &'a Resource,
    manifests: &'a Manifests,
) -> PodSet<'a> {
    let mut pods = PodSet::new(operator, &resource.name, resource, manifests);
    let shards = pods.read_count(shards, 3);
    let replicas = pods.read_count(&resource.spec()["replicas"], 0);
    pods.binary = "valkey-server";
    pods.count = shards.saturating_mul(replicas.saturating_add(1));
    pods.set_runtime(&resource.spec()["resources"], &Yaml::default());
    pods.container.runtime.shards = Some(shards);
    pods
}

/// The `user` directive for an entry of `users`.
fn user_line(user: &Yaml) -> Option<MappedText> {
    let name = user["name"].text()?;
    let mut line: MappedText = [name.with_text("user "), name.clone()].into_iter().collect();
    let is_enabled = user["enabled"].is_null() || user["enabled"].is_true();
    add_rule(&mut line, " ", &name.with_text(if is_enabled { "on" } else { "off" }));
    add_passwords(&mut line, user);
    for (group, list, prefix) in ACL_LISTS {
        for rule in user[group][list].items().iter().filter_map(Yaml::text) {
            add_rule(&mut line, prefix, rule);
        }
    }
    if let Some(rules) = user["permissions"].text() {
        add_rule(&mut line, " ", &rules.align(rules.replace('\n', " ").trim_end()));
    }
    Some(line)
}

/// Appends `nopass`, or a placeholder for each password in the user's Secret.
fn add_passwords(line: &mut MappedText, user: &Yaml) {
    if user["resetpass"].is_true() {
        return;
    }
    if user["nopass"].is_true() {
        add_rule(line, " ", &MappedText::derived("nopass", user["nopass"].span));
        return;
    }
    let keys = user["passwordSecret"]["keys"].items();
    if keys.is_empty()
        && let Some(password) = secret_reference(&user["name"], None)
    {
        add_rule(line, " >", &password);
    }
    for password in keys.iter().filter_map(|key| secret_reference(&user["name"], key.as_str())) {
        add_rule(line, " >", &password);
    }
}

fn add_rule(line: &mut MappedText, prefix: &str, rule: &MappedText) {
    line.push(&MappedText::derived(prefix, rule.span()));
    line.push(&mark_placeholders(rule));
}
