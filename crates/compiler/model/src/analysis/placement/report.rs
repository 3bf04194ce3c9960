//! The output of `cachewright place`: a table of cluster nodes, or a spec layer that pins them.

use cachewright_diagnostic::output::json::to_pretty_json;
use cachewright_diagnostic::output::table::TextTable;
use serde_json::json;
use toml_edit::{InlineTable, Key};

use crate::spec::PinRole;
use crate::{Deployment, Host, Model, ShardMember};

/// Marks a file as generated. `place -o` overwrites no other file.
pub const PINS_MARKER: &str = "# Pins of cluster nodes, written by `cachewright place";
const PINS_ADVICE: &str = "`. Commit this file and name it in the\n\
                           # spec's `extends`: then later changes move as few nodes as they can.\n";

pub fn table(model: &Model) -> TextTable {
    let mut table = TextTable::with_header([
        "CLUSTER",
        "SHARD",
        "INITIAL ROLE",
        "NODE",
        "ZONE",
        "PINNED",
        "INITIAL SLOTS",
    ]);
    for cluster in model.clusters() {
        for ShardMember { node, shard, role, is_pinned } in cluster.cluster_members() {
            table.row([
                cluster.name.value.as_str(),
                &shard.id.0.to_string(),
                role.name(),
                &node.id.0,
                model.host(node.host).zone().unwrap_or("-"),
                if is_pinned { "yes" } else { "no" },
                &if role == PinRole::Primary { shard.slots.to_string() } else { String::new() },
            ]);
        }
    }
    table
}

/// docs/json.md describes the fields.
pub fn json(model: &Model) -> String {
    let mut nodes = Vec::new();
    for cluster in model.clusters() {
        for ShardMember { node, shard, role, is_pinned } in cluster.cluster_members() {
            let host = model.host(node.host);
            nodes.push(json!({
                "deployment": cluster.name.value, "node": node.id.0, "host": host.name.value, "zone": host.zone(),
                "port": node.port, "shard": shard.id.0, "role": role.name(), "pinned": is_pinned,
                "slots": shard.slots.to_string(),
            }));
        }
    }
    to_pretty_json(&json!({ "format": "cachewright.placement", "version": 1, "nodes": nodes }))
}

/// The file that `place -o` writes: a spec layer that pins every cluster node.
pub fn pins_layer(model: &Model) -> String {
    let tables: Vec<String> = model.clusters().map(|cluster| pins_table(&model.hosts, cluster)).collect();
    format!("{PINS_MARKER}{PINS_ADVICE}\n{}", tables.join("\n"))
}

/// A TOML table with one pin per node.
pub(crate) fn pins_table(hosts: &[Host], cluster: &Deployment) -> String {
    let mut members = cluster.cluster_members();
    // Pins are read back in name order. Sorting replicas the same way keeps a second `place -o` from changing the file.
    members.sort_by_key(|member| (member.shard.id, member.role == PinRole::Replica, &member.node.id));
    let mut lines = vec![format!("[{}.{}.pins]\n", cluster.target.engine, Key::new(cluster.name.as_str()))];
    for ShardMember { node, shard, role, .. } in members {
        let mut pin = InlineTable::new();
        pin.insert("host", hosts[node.host.0].name.as_str().into());
        pin.insert("port", i64::from(node.port).into());
        pin.insert("shard", i64::from(shard.id.0).into());
        pin.insert("role", role.name().into());
        // A running cluster may have other ranges than a new one, and a pin would move its slots there.
        if role == PinRole::Primary && shard.has_pinned_slots {
            pin.insert("slots", shard.slots.to_string().into());
        }
        lines.push(format!("{} = {pin}\n", Key::new(node.id.0.as_str())));
    }
    lines.concat()
}
