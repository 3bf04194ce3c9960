//! Detects a replication timeout that is not longer than the ping period, so idle links keep breaking.

use cachewright_diagnostic::{Diagnostic, Level};
use cachewright_model::failover::replication_groups;
use cachewright_model::{Node, ServerSet};
use cachewright_servers::names::{REPL_PING_REPLICA_PERIOD, REPL_TIMEOUT};

use crate::{Context, checks, rule};

rule!("flapping-replication", group: Topology, level: Error, enabled: ByDefault, needs: Roles);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    let replicates = replication_groups(set).iter().any(|(_, replicas)| !replicas.is_empty());
    if replicates && !set.is_unknown(&[REPL_PING_REPLICA_PERIOD, REPL_TIMEOUT]) {
        cx.report_all(check_servers(cx, set));
    }
}

/// Any node may become the primary of any other, so this compares the longest ping period with the shortest timeout.
fn check_servers(cx: &Context<'_>, servers: &ServerSet) -> Option<Diagnostic> {
    // With equal numbers, `max_by_key` returns the last node, and `min_by_key` the first.
    let (ping, primary) =
        values_by_node(servers, REPL_PING_REPLICA_PERIOD).max_by_key(|(number, _)| *number)?;
    let (timeout, replica) = values_by_node(servers, REPL_TIMEOUT).min_by_key(|(number, _)| *number)?;
    if ping < timeout {
        return None;
    }
    let title = if ping > timeout {
        format!(
            "replication of {servers} breaks after {timeout} seconds without writes: pings only come every {ping}"
        )
    } else {
        format!(
            "one late ping breaks replication of {servers}: `{REPL_TIMEOUT}` and `{REPL_PING_REPLICA_PERIOD}` are both {ping} seconds"
        )
    };

    // Point at the ping period if it is set, and otherwise at the timeout.
    let mut culprit = (primary, REPL_PING_REPLICA_PERIOD);
    let mut counterpart = (replica, REPL_TIMEOUT);
    if primary.config.setting(REPL_PING_REPLICA_PERIOD).is_none() {
        std::mem::swap(&mut culprit, &mut counterpart);
    }
    let (node, name) = culprit;
    let mut diagnostic = cx.finding(node.setting_or_node_span(name), title);

    let (other_node, other_name) = counterpart;
    let other = servers.server(other_node);
    diagnostic = if other_node.config.setting(other_name).is_some() {
        diagnostic.related(other.setting_or_node_span(other_name), format!("`{other_name}` is set here"))
    } else {
        diagnostic.note(format!("`{other_name}` is {} by default", other.config.number(other_name)?))
    };
    if ping == timeout {
        diagnostic.level = Level::Warning;
    }
    Some(
        diagnostic
            .help(format!(
                "keep `{REPL_PING_REPLICA_PERIOD}` well below `{REPL_TIMEOUT}`; the defaults are 10 and 60"
            ))
            .note(
                "the replica disconnects (\"MASTER timeout: no data nor PING received...\") and syncs again",
            ),
    )
}

/// The value of the numeric setting `name` on each node.
fn values_by_node<'m>(servers: &'m ServerSet, name: &str) -> impl Iterator<Item = (i128, &'m Node)> {
    servers.servers().filter_map(move |server| Some((server.config.number(name)?, server.node)))
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::Level;

    use crate::example::Example;
    use crate::testing::diagnose;

    fn level(config: &str) -> Option<Level> {
        let spec = Example::failing(super::RULE).spec.replace("repl-ping-replica-period = 120", config);
        let found = diagnose(&spec);
        assert!(found.len() < 2, "{found:?}");
        found.first().map(|diagnostic| diagnostic.level)
    }

    #[test]
    fn defaults_count_too() {
        assert_eq!(level("repl-ping-replica-period = 59"), None);
        assert_eq!(level("repl-ping-replica-period = 60"), Some(Level::Warning));
        assert_eq!(level("repl-ping-replica-period = 61"), Some(Level::Error));
        assert_eq!(level("repl-timeout = 9"), Some(Level::Error));
        assert_eq!(level("repl-timeout = 11"), None);
        assert_eq!(level("repl-timeout = 100\nrepl-ping-replica-period = 90"), None);
    }

    #[test]
    fn servers_without_replicas_are_not_affected() {
        let standalone = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"127.0.0.1\" }\n[redis.s]\nversion = \"7.2\"\n\
            topology = \"standalone\"\nhosts = [\"a\"]\nconfig.repl-timeout = 5\n";
        assert_eq!(diagnose(standalone), []);
    }
}
