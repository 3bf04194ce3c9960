//! Detects a node without persistence that can become the primary of nodes that persist, or that is a primary and is
//! restarted automatically. If it restarts empty, its replicas lose their data.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Diagnostic, Fact, Span};
use cachewright_model::links::{Link, LinkKind};
use cachewright_model::runtime::{Runtime, Storage};
use cachewright_model::{Server, ServerSet, Topology};
use cachewright_servers::names::{APPENDONLY, CLUSTER_REPLICA_NO_FAILOVER, REPLICA_PRIORITY, SAVE};

use crate::nodes::{describe_nodes, group_by_span, replica_sets};
use crate::{Context, checks, rule};

rule!("unsaved-primary", group: Durability, level: Warning, enabled: ByDefault, needs: Roles);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    for set in cx.fleet.servers() {
        if !set.is_cache() && set.has_replicas() {
            check_deployment(cx, set);
            if cx.fleet.knowledge.known.has(Fact::Rendered) {
                cx.report_all(check_plain_files(cx, set));
            }
        }
    }
    check_restarts(cx);
}

/// Reports nodes that save nothing, but can become the primary of nodes that do.
fn check_deployment(cx: &Context<'_>, set: &ServerSet) {
    let mut unsaved_nodes = BTreeSet::new();
    for group in replica_sets(set) {
        if !group.iter().any(|server| server.config.persists() == Some(true)) {
            continue;
        }
        for (index, server) in group.iter().enumerate() {
            let is_initial_primary = index == 0;
            if server.config.persists() == Some(false) && (is_initial_primary || is_promotable(server)) {
                unsaved_nodes.insert(&server.node.id);
            }
        }
    }

    let violations = group_by_span(set, |server| {
        unsaved_nodes.contains(&server.node.id).then(|| persistence_span(server))
    });
    for (span, nodes) in violations {
        let title =
            format!("{} can be primary but saves nothing, while other nodes do", describe_nodes(&nodes));
        let alternative = match set.topology {
            Topology::Sentinel { .. } => "; or keep it from being promoted with a `replica-priority` of 0",
            Topology::Cluster { .. } => "; or keep it from being promoted with `cluster-replica-no-failover`",
            _ => "",
        };
        let diagnostic = cx
            .finding(span, title)
            .help(format!("let it save too, with `appendonly` or `save` points{alternative}"))
            .note("if it restarts empty, its replicas copy that and overwrite what they saved")
            .owned_by(&set.name);
        cx.report(diagnostic);
    }
}

/// Reports a set in which no node saves, and no script of ours keeps a primary from starting empty.
fn check_plain_files(cx: &Context<'_>, set: &ServerSet) -> Option<Diagnostic> {
    // With a `purpose`, `data-not-saved` reports it.
    let is_unguarded = set.platform.has_plain_files() && set.intent.purpose.is_none();
    if !is_unguarded || set.servers().any(|server| server.config.persists() != Some(false)) {
        return None;
    }
    let title = format!("{set} saves nothing, so a restart of its primary empties the replicas too");
    Some(
        cx.finding(persistence_span(&set.servers().next()?), title)
            .help("let it save, with `appendonly = true`; or declare `purpose = \"cache\"` if it may lose its keys")
            .owned_by(&set.name),
    )
}

fn persistence_span(server: &Server<'_>) -> Span {
    server.config.span(SAVE).or_else(|| server.config.span(APPENDONLY)).unwrap_or(server.node.span)
}

/// Reports an existing primary that its container or unit restarts automatically, and that then comes back empty:
/// either nothing in its set is saved, or it saves to a volume that does not last while its replicas have one that does.
///
/// Servers from a spec have no known restarts: see [`check_plain_files`].
fn check_restarts(cx: &Context<'_>) {
    // The links from replicas, grouped by where their primary is declared.
    let mut by_primary: BTreeMap<Span, Vec<Link<'_>>> = BTreeMap::new();
    for link in cx.fleet.links_where(|kind| matches!(kind, LinkKind::Replication)) {
        if link.server.runtime().is_some() {
            by_primary.entry(link.server.declaration().span).or_default().push(link);
        }
    }
    for links in by_primary.values() {
        let primary = links[0].server;
        let Some(restart) = primary.runtime().and_then(|runtime| runtime.start.auto_restart) else {
            continue;
        };
        let config = primary.config;
        let is_replica = primary.peer().is_some_and(|peer| peer.replicaof().is_some());
        // `check_deployment` reports it if a replica saves.
        let has_saving_replica = links.iter().any(|link| link.client.config.persists() == Some(true));
        // A server that may evict any key is a cache, which may start empty.
        let is_cache = primary.set.find_eviction_policy("allkeys").is_some();
        let has_replica_with_disk = links.iter().any(|link| link.client.runtime().is_some_and(has_disk));
        if is_replica || is_cache {
            continue;
        }
        let problem = match config.persists() {
            Some(false) if !has_saving_replica => "saves nothing",
            Some(true) if has_replica_with_disk && primary.runtime().is_some_and(loses_its_files) => {
                "has no persistent volume"
            }
            _ => continue,
        };
        let title = format!("{primary} {problem}, so a restart empties its replicas too");
        cx.report(
            cx.finding(primary.setting_or_node_span(SAVE), title)
                .related(restart, "this starts it again after a crash")
                .help("let it save to a disk that outlives it, with `appendonly` or `save` points")
                .note("it comes back empty and still primary, and its replicas copy that"),
        );
    }
}

fn has_disk(runtime: &Runtime) -> bool {
    runtime.files.mounts.iter().any(|mount| mount.storage == Storage::Persistent)
}

/// A pod that moves to another node starts without the files of its `emptyDir`.
fn loses_its_files(runtime: &Runtime) -> bool {
    let may_last = |storage| matches!(storage, Storage::Persistent | Storage::Unknown);
    runtime.platform.has_pods()
        && runtime.has_known_mounts()
        && !runtime.files.mounts.iter().any(|mount| may_last(mount.storage))
}

/// Whether a replica can be promoted automatically.
fn is_promotable(server: &Server<'_>) -> bool {
    match server.set.topology {
        Topology::Sentinel { .. } => {
            server.config.number(REPLICA_PRIORITY).is_some_and(|priority| priority != 0)
        }
        Topology::Cluster { .. } => server.config.bool_equals(CLUSTER_REPLICA_NO_FAILOVER, false),
        Topology::Standalone | Topology::Replicated { .. } => false,
    }
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn replicas_that_stay_replicas_need_not_save() {
        let replica = |priority| {
            // Moves the settings that turn off saving from the primary, `cache-a`, to the replica `cache-b`.
            let spec =
                Example::passing(super::RULE).spec.replace("nodes.cache-a.config", "nodes.cache-b.config");
            let config = format!("appendonly = false\nsave = []\nreplica-priority = {priority}");
            rule_names(&spec.replace("save = []", &config))
        };
        assert_eq!(replica(100), ["unsaved-primary"]);
        assert_eq!(replica(0), [""; 0]);
    }

    #[test]
    fn only_our_start_script_protects_a_set_that_saves_nothing() {
        let is_reported = |keys: &str| {
            let spec = format!(
                "name = 'x'\n[redis.s]\nversion = '8.0'\ntopology = 'replicated'\ninitial-primary = '10.0.0.1'\n\
                 replicas = ['10.0.0.2']\nconfig.save = []\n{keys}"
            );
            crate::testing::is_reported(super::RULE, &spec)
        };
        assert!(is_reported(""));
        for keys in ["platform = 'hosts'", "purpose = 'cache'", "config.maxmemory-policy = 'allkeys-lru'"] {
            assert!(!is_reported(keys), "{keys}");
        }
    }

    #[test]
    fn invalid_values_are_reported_once() {
        assert_eq!(
            rule_names(&Example::passing(super::RULE).spec.replace("save = []", "appendonly = 3\nsave = []")),
            ["invalid-value"]
        );
    }
}
