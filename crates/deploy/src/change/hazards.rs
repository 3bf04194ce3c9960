//! Settings that must not be changed without a check: depending on the data and the clients, this could lose data, drop
//! connections or allow unauthorized access.

use cachewright_model::Service;

use super::types::Risk;

/// Settings that need a check before certain changes.
pub(crate) struct Hazard {
    settings: &'static [&'static str],
    /// Whether a change from the live value to the wanted one is always safe. Both are as in `CONFIG GET`.
    is_safe: fn(&str, &str) -> bool,
    pub(crate) kind: Option<Risk>,
    /// What can happen, and what to check.
    pub(crate) warning: &'static str,
}

/// Why a setting must not be changed from its live value to the wanted one without a check.
pub(crate) fn hazard(setting: &str, live: &str, wanted: &str) -> Option<&'static Hazard> {
    HAZARDS.iter().find(|hazard| hazard.settings.contains(&setting) && !(hazard.is_safe)(live, wanted))
}

/// The settings that decide which data a server loads at startup.
pub(crate) const DATA_SETTINGS: [&str; 6] =
    ["appendonly", "appenddirname", "appendfilename", "databases", "dbfilename", "dir"];

/// With `appendonly yes`, a server ignores its RDB file at startup.
pub(crate) const ENABLE_AOF_FIRST: &str = "run `CONFIG SET appendonly yes` before the restart, and wait until `aof_rewrite_in_progress` in INFO \
                         persistence is 0: a server that restarts without that file starts without data";

/// Like [`hazard`], for a change that takes effect through a restart.
pub(crate) fn restart_hazard(setting: &str, old: &str, new: &str) -> Option<&'static str> {
    if (setting, new) == ("appendonly", "yes") {
        Some(ENABLE_AOF_FIRST)
    } else {
        hazard(setting, old, new).map(|hazard| hazard.warning)
    }
}

fn never_safe(_: &str, _: &str) -> bool {
    false
}

fn changes_to_yes(_: &str, wanted: &str) -> bool {
    wanted == "yes"
}

fn changes_to_no(_: &str, wanted: &str) -> bool {
    wanted == "no"
}

fn changes_to_non_empty(_: &str, wanted: &str) -> bool {
    !wanted.is_empty()
}

/// Whether the wanted limit is at least the live one, where 0 means unlimited. If either is not a plain number, such as
/// `5%`, this is only true if the limit is removed.
pub(crate) fn limit_not_lowered(live: &str, wanted: &str) -> bool {
    let limit = |text: &str| text.parse().ok().map(|limit: u64| if limit == 0 { u64::MAX } else { limit });
    match (limit(live), limit(wanted)) {
        (Some(live), Some(wanted)) => wanted >= live,
        (_, wanted) => wanted == Some(u64::MAX),
    }
}

/// Whether this many clients fit into the lowest open file limit that a rendered unit sets. Servers do not report their
/// actual limit.
fn fits_min_file_limit(clients: &str) -> bool {
    clients.parse().is_ok_and(|clients: u64| clients + Service::RESERVED_FDS <= Service::MIN_OPEN_FILES)
}

/// Whether as many writes survive a crash as before.
fn is_as_durable(live: &str, wanted: &str) -> bool {
    let rank = |policy: &str| ["no", "everysec", "always"].iter().position(|known| *known == policy);
    rank(wanted) >= rank(live)
}

/// Whether the same kind of keys is evicted.
fn evicts_same_keys(live: &str, wanted: &str) -> bool {
    let kind = |policy: &str| policy.split('-').next().map(str::to_owned);
    kind(live) == kind(wanted)
}

const HAZARDS: &[Hazard] = &[
    Hazard {
        settings: &["maxmemory"],
        is_safe: limit_not_lowered,
        kind: Some(Risk::Eviction),
        warning: "if more memory is in use, the server evicts keys or refuses writes at once; compare `used_memory` in \
                  INFO memory",
    },
    Hazard {
        settings: &["maxmemory"],
        is_safe: |_, wanted| wanted != "0",
        kind: Some(Risk::Downtime),
        warning: "without a limit, the server grows until the host has no memory left; check how much is free",
    },
    Hazard {
        settings: &["maxmemory-policy"],
        is_safe: evicts_same_keys,
        kind: Some(Risk::Eviction),
        warning: "at its memory limit, the server would evict other keys than before, or refuse writes; compare \
                  `used_memory` and `maxmemory` in INFO memory",
    },
    Hazard {
        settings: &["replica-ignore-maxmemory"],
        is_safe: changes_to_yes,
        kind: Some(Risk::Eviction),
        warning: "a replica above its memory limit evicts keys that its primary has; compare `used_memory` and \
                  `maxmemory` in INFO memory",
    },
    Hazard {
        settings: &["maxclients"],
        is_safe: limit_not_lowered,
        kind: Some(Risk::Lockout),
        warning: "if more clients are connected, new ones are refused; compare `connected_clients` in INFO clients",
    },
    Hazard {
        settings: &["maxclients"],
        is_safe: |live, wanted| !limit_not_lowered(live, wanted) || fits_min_file_limit(wanted),
        kind: None,
        warning: "the server refuses this if its limit of open files is too low: `Max open files` in /proc/PID/limits must \
                  be 32 more. If it is lower, roll out the rendered unit, which raises it, and restart the server instead",
    },
    Hazard {
        settings: &["timeout"],
        is_safe: limit_not_lowered,
        kind: Some(Risk::Lockout),
        warning: "clients that are idle for longer are disconnected; see `idle` in CLIENT LIST",
    },
    Hazard {
        settings: &["maxmemory-clients", "client-query-buffer-limit", "proto-max-bulk-len"],
        is_safe: limit_not_lowered,
        kind: Some(Risk::Lockout),
        warning: "clients that need more are disconnected; see `tot-mem` in CLIENT LIST",
    },
    Hazard {
        settings: &["client-output-buffer-limit"],
        is_safe: never_safe,
        kind: Some(Risk::Lockout),
        warning: "clients and replicas with more waiting output are disconnected; see `omem` in CLIENT LIST",
    },
    Hazard {
        settings: &["busy-reply-threshold"],
        is_safe: limit_not_lowered,
        kind: None,
        warning: "clients get BUSY errors sooner while a script runs; see how long scripts take",
    },
    Hazard {
        settings: &[
            "repl-timeout",
            "cluster-node-timeout",
            "cluster-link-sendbuf-limit",
            "replica-full-sync-buffer-limit",
        ],
        is_safe: limit_not_lowered,
        kind: Some(Risk::Downtime),
        warning: "a lower limit can break links between the servers, or start failovers; make sure that all links are up and \
                  no sync is under way",
    },
    Hazard {
        settings: &["appendonly"],
        is_safe: changes_to_yes,
        kind: Some(Risk::DataLoss),
        warning: "writes are no longer logged, so a crash loses all since the last RDB file; make sure that `save` is set, and \
                  run BGSAVE",
    },
    Hazard {
        settings: &["appendfsync"],
        is_safe: is_as_durable,
        kind: Some(Risk::DataLoss),
        warning: "a crash loses more of the last writes; make sure that the application can do without them",
    },
    Hazard {
        settings: &["no-appendfsync-on-rewrite"],
        is_safe: changes_to_no,
        kind: Some(Risk::DataLoss),
        warning: "a crash while the append-only file is rewritten loses more of the last writes; make sure that the \
                  application can do without them",
    },
    Hazard {
        settings: &["save"],
        is_safe: changes_to_non_empty,
        kind: Some(Risk::DataLoss),
        warning: "no RDB file is written any more, not even when the server stops; make sure that `aof_enabled` is 1 in INFO \
                  persistence, or that the data may be lost",
    },
    Hazard {
        settings: &["shutdown-on-sigint", "shutdown-on-sigterm", "shutdown-timeout"],
        is_safe: never_safe,
        kind: Some(Risk::DataLoss),
        warning: "this decides whether the next stop saves the data and waits for the replicas; make sure that no one is \
                  about to stop the server",
    },
    Hazard {
        settings: &["rdb-del-sync-files"],
        is_safe: changes_to_no,
        kind: Some(Risk::DataLoss),
        warning: "a server that saves nothing deletes its RDB file after the next sync; make sure that the file is not needed",
    },
    Hazard {
        settings: &["dir", "dbfilename", "appendfilename", "appenddirname"],
        is_safe: never_safe,
        kind: Some(Risk::DataLoss),
        warning: "the next start looks for the data in the new place, and begins empty if there are none; see \
                  `cachewright explain rollout#data-files`",
    },
    Hazard {
        settings: &["databases"],
        is_safe: limit_not_lowered,
        kind: Some(Risk::DataLoss),
        warning: "a server with keys in a database above the limit does not start; see INFO keyspace",
    },
    Hazard {
        settings: &["min-replicas-to-write", "min-replicas-max-lag"],
        is_safe: never_safe,
        kind: Some(Risk::Downtime),
        warning: "a stricter check refuses writes while too few replicas are in step, a weaker one lets a failover lose \
                  more; see the replicas' `lag` in INFO replication",
    },
    Hazard {
        settings: &["replica-read-only"],
        is_safe: never_safe,
        kind: Some(Risk::Lockout),
        warning: "clients that write to a replica get errors, or lose what they write at the next sync; see who connects \
                  to it",
    },
    Hazard {
        settings: &[
            "cluster-allow-pubsubshard-when-down",
            "cluster-allow-reads-when-down",
            "replica-ignore-disk-write-errors",
            "replica-serve-stale-data",
        ],
        is_safe: changes_to_yes,
        kind: Some(Risk::Downtime),
        warning: "clients get errors while a link, the cluster or the disk has a problem; make sure that all of them work",
    },
    Hazard {
        settings: &["cluster-require-full-coverage", "stop-writes-on-bgsave-error"],
        is_safe: changes_to_no,
        kind: Some(Risk::Downtime),
        warning: "clients get errors while slots are not served or the last save failed; see `cluster_state` in CLUSTER \
                  INFO and `rdb_last_bgsave_status` in INFO persistence",
    },
    Hazard {
        settings: &["propagation-error-behavior"],
        is_safe: |_, wanted| wanted == "ignore",
        kind: Some(Risk::Downtime),
        warning: "the server stops when a command from its primary fails; make sure that none does",
    },
    Hazard {
        settings: &["bind", "bind-source-addr", "port", "rdma-bind", "rdma-port", "tls-port"],
        // A port that was closed has no clients.
        is_safe: |live, _| live == "0",
        kind: Some(Risk::Lockout),
        warning: "clients and servers that use the current address can no longer connect; check CLIENT LIST",
    },
    Hazard {
        settings: &[
            "cluster-announce-bus-port",
            "cluster-announce-client-ipv4",
            "cluster-announce-client-ipv6",
            "cluster-announce-client-port",
            "cluster-announce-client-tls-port",
            "cluster-announce-hostname",
            "cluster-announce-ip",
            "cluster-announce-port",
            "cluster-announce-tls-port",
            "cluster-preferred-endpoint-type",
            "replica-announce-ip",
            "replica-announce-port",
            "replica-announced",
        ],
        is_safe: never_safe,
        kind: Some(Risk::Lockout),
        warning: "clients and servers are sent to another address; make sure that they reach it",
    },
    Hazard {
        settings: &["protected-mode"],
        is_safe: changes_to_no,
        kind: Some(Risk::Lockout),
        warning: "without passwords, other hosts are then refused; check ACL LIST",
    },
    Hazard {
        settings: &["protected-mode"],
        is_safe: changes_to_yes,
        kind: Some(Risk::Exposure),
        warning: "without passwords, anyone who reaches the port then gets in; check ACL LIST",
    },
    Hazard {
        settings: &["cluster-bus-port-protected-mode"],
        is_safe: changes_to_yes,
        kind: Some(Risk::Exposure),
        warning: "without TLS on the bus, anyone who reaches its port can join the cluster and change all data; make sure \
                  that a firewall lets only the nodes in",
    },
    Hazard {
        settings: &["requirepass"],
        is_safe: changes_to_non_empty,
        kind: Some(Risk::Exposure),
        warning: "anyone who reaches the port then gets in without a password; check who can",
    },
    Hazard {
        settings: &["requirepass"],
        is_safe: never_safe,
        kind: Some(Risk::Lockout),
        warning: "clients that log in with the current password can no longer connect; make sure that all clients have \
                  the new one",
    },
    Hazard {
        settings: &super::REPLICATION_LOGIN,
        is_safe: changes_to_non_empty,
        kind: Some(Risk::Downtime),
        warning: "a primary that asks for a login then refuses this server; see its ACL LIST",
    },
    Hazard {
        settings: &[
            "tls-auth-clients",
            "tls-auth-clients-user",
            "tls-ca-cert-dir",
            "tls-ca-cert-file",
            "tls-ciphers",
            "tls-ciphersuites",
            "tls-cluster",
            "tls-protocols",
            "tls-replication",
        ],
        is_safe: never_safe,
        kind: Some(Risk::Lockout),
        warning: "clients and servers that connect now may be refused, or others let in; see what they support",
    },
    Hazard {
        settings: &["notify-keyspace-events"],
        is_safe: |live, wanted| {
            let all = |letter| wanted.contains('A') && !"KEm".contains(letter);
            live.chars().all(|letter| wanted.contains(letter) || all(letter))
        },
        kind: None,
        warning: "clients that subscribe to events may no longer get them; see `psub` in CLIENT LIST",
    },
    Hazard {
        settings: &["import-mode", "lua-enable-insecure-api"],
        is_safe: never_safe,
        kind: None,
        warning: "an import or scripts may depend on the current value; make sure that none does",
    },
];

#[cfg(test)]
mod tests {
    use cachewright_servers::catalog::{Engine, directives};

    use super::*;

    #[test]
    fn all_hazardous_settings_exist() {
        let known = |name: &str| {
            [Engine::Redis, Engine::Valkey]
                .into_iter()
                .any(|engine| directives(engine).iter().any(|directive| directive.name == name))
        };
        for name in HAZARDS.iter().flat_map(|hazard| hazard.settings) {
            assert!(known(name), "{name}");
        }
    }

    #[test]
    fn the_direction_of_a_change_decides_whether_it_is_safe() {
        for (setting, live, wanted, is_safe) in [
            ("maxmemory", "419430400", "100663296", false),
            ("maxmemory", "100663296", "419430400", true),
            ("maxmemory", "0", "419430400", false),
            ("maxmemory", "419430400", "0", false),
            ("maxmemory-clients", "5%", "1048576", false),
            ("maxmemory-clients", "5%", "0", true),
            ("maxmemory-policy", "noeviction", "allkeys-lru", false),
            ("maxmemory-policy", "allkeys-lru", "allkeys-lfu", true),
            ("appendonly", "no", "yes", true),
            ("appendonly", "yes", "no", false),
            ("appendfsync", "everysec", "always", true),
            ("appendfsync", "always", "everysec", false),
            ("save", "900 1", "", false),
            ("maxclients", "100", "50", false),
            ("maxclients", "100", "992", true),
            ("maxclients", "100", "993", false),
            ("timeout", "0", "300", false),
            ("timeout", "300", "0", true),
            ("requirepass", "", "x", false),
            ("hz", "100", "10", true),
            ("notify-keyspace-events", "g$KE", "AKE", true),
            ("notify-keyspace-events", "AKE", "AE", false),
        ] {
            assert_eq!(hazard(setting, live, wanted).is_none(), is_safe, "{setting} {live} -> {wanted}");
        }
    }
}
