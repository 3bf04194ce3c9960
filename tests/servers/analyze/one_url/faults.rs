//! The table of faults: how to cause each one, what must be reported, and how to repair it. The faults with a link come
//! from that public bug report, and were chosen without knowing our rules.
//!
//! A *site* is a healthy set of six nodes, and numbers are their indexes. In a Sentinel set, 0 is the primary, 1 and 2
//! are its replicas, and 3 to 5 the sentinels. In a cluster, 0 to 2 are the primaries, and 3 to 5 their replicas.
//!
//! In a command for `site.run`, `@N` is the cluster ID of node N, and `:N` its port. Keys with the hash tag `{b}` are
//! in slot 3300, on node 0.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use cachewright_test_servers::fleet::{wait_for_replica, wait_for_sentinel};
use cachewright_test_servers::wait;

use super::site::{Kind, PASSWORD, Site};

pub(super) struct Fault {
    pub(super) name: &'static str,
    pub(super) kind: Kind,
    /// The command that must report the fault: `analyze` or `drift`.
    pub(super) command: &'static str,
    /// Causes the fault on a healthy site.
    pub(super) make: fn(&mut Site),
    /// What a client repeats while the fault lasts.
    pub(super) load: Option<fn(&Site)>,
    /// The finding that names the cause, as a rule and a part of its text. If there are several, one is enough, because
    /// what can be seen depends on the node whose URL is given. An empty text matches any finding of the rule.
    pub(super) named: &'static [(&'static str, &'static str)],
    /// The other rules that may fire, as consequences of the fault.
    pub(super) effects: &'static [&'static str],
    /// Set if the fault keeps the nodes from knowing each other.
    pub(super) needs_all_urls: bool,
    pub(super) repair: Repair,
}

#[derive(Clone, Copy)]
pub(super) enum Repair {
    /// Run the commands that the finding prints.
    AsPrinted,
    /// Like `AsPrinted`, but keep running what the same rule prints next. For a finding that says to run `analyze` again.
    InRounds,
    /// Do what the text of the finding says, because it prints no commands for that.
    ByHand(fn(&mut Site)),
}

/// The defaults for the entries of [`FAULTS`].
const ON_SENTINEL: Fault = Fault {
    name: "",
    kind: Kind::Sentinel,
    command: "analyze",
    make: |_| (),
    load: None,
    named: &[],
    effects: &[],
    needs_all_urls: false,
    repair: Repair::AsPrinted,
};
const ON_CLUSTER: Fault = Fault { kind: Kind::Cluster, ..ON_SENTINEL };

pub(super) const FAULTS: &[Fault] = &[
    Fault {
        name: "a dead replica",
        make: |site| site.stop(2),
        named: &[("peer-down", "the replica")],
        repair: Repair::ByHand(Site::start_stopped),
        ..ON_SENTINEL
    },
    Fault {
        name: "a dead sentinel",
        make: |site| site.stop(4),
        named: &[("peer-down", "the sentinel")],
        repair: Repair::ByHand(Site::start_stopped),
        ..ON_SENTINEL
    },
    Fault {
        name: "a dead replica in a cluster",
        make: |site| site.stop(4),
        named: &[("peer-down", "the replica")],
        effects: &["no-replica"],
        repair: Repair::ByHand(Site::start_stopped),
        ..ON_CLUSTER
    },
    Fault {
        name: "a dead shard",
        make: |site| [1, 4].into_iter().for_each(|index| site.stop(index)),
        named: &[("cluster-down", "bring back")],
        effects: &["peer-down"],
        repair: Repair::ByHand(Site::start_stopped),
        ..ON_CLUSTER
    },
    Fault {
        name: "no replica may be promoted",
        make: |site| site.run(1..3, "CONFIG SET replica-priority 0"),
        named: &[("no-promotable-replica", "")],
        repair: Repair::ByHand(|site| site.run(1..3, "CONFIG SET replica-priority 100")),
        ..ON_SENTINEL
    },
    Fault {
        name: "no replica of a shard may be promoted",
        make: |site| site.run([3], "CONFIG SET cluster-replica-no-failover yes"),
        named: &[("no-promotable-replica", "cluster-replica-no-failover")],
        ..ON_CLUSTER
    },
    Fault {
        name: "a command keeps failing",
        make: |site| site.run([0], "SET queue text"),
        // `LPUSH` fails on the string. The other two fail as well, but the finding must name `LPUSH`.
        load: Some(|site| send(site, 0, "LPUSH queue job\r\nEVALSHA 00 0\r\nCLIENT SETINFO no such")),
        named: &[("commands-failing", "LPUSH keeps failing")],
        repair: Repair::ByHand(|site| site.run([0], "DEL queue")),
        ..ON_SENTINEL
    },
    Fault {
        name: "the primary lacks masterauth",
        kind: Kind::LockedSentinel,
        // The trailing space sends an empty value.
        make: |site| site.run([0], "CONFIG SET masterauth "),
        named: &[("peers-locked-out", "masterauth"), ("peers-locked-out", "primaryauth")],
        repair: Repair::ByHand(|site| site.run([0], &format!("CONFIG SET masterauth {PASSWORD}"))),
        ..ON_SENTINEL
    },
    Fault {
        name: "full memory beside a probe without a password",
        kind: Kind::LockedSentinel,
        make: |site| {
            site.run([0], "SETRANGE big 9000000 x");
            site.run([0], "CONFIG SET maxmemory 8mb");
        },
        load: Some(|site| send(site, 0, &format!("PING\r\nAUTH {PASSWORD}\r\nSET a 1"))),
        named: &[("writes-refused", "OOM")],
        effects: &["cannot-evict", "maxmemory-too-small", "big-keys"],
        repair: Repair::ByHand(|site| {
            site.run([0], "CONFIG SET maxmemory 200mb");
            site.run([0], "DEL big");
        }),
        ..ON_SENTINEL
    },
    Fault {
        name: "a replica drops writes",
        make: |site| {
            site.restart_with([2], |_, text| text + "\nrename-command INCR \"\"\n");
            wait_for_replica(&site.nodes[2]);
            site.run([0], "INCR visits");
        },
        named: &[("writes-dropped", "1 command")],
        repair: Repair::ByHand(|site| {
            let _ = std::fs::remove_file(site.nodes[2].dir().join("dump.rdb"));
            site.restart_with([2], |_, text| text.replace("rename-command", "#"));
        }),
        ..ON_SENTINEL
    },
    Fault {
        name: "no memory limit",
        make: |site| site.run([1], "CONFIG SET maxmemory 0"),
        named: &[("no-memory-limit", "")],
        ..ON_CLUSTER
    },
    Fault {
        name: "a replica with another eviction policy",
        command: "drift",
        make: |site| site.run([1], "CONFIG SET maxmemory-policy allkeys-lru"),
        named: &[("drift", "maxmemory-policy")],
        repair: Repair::ByHand(|site| site.run([1], "CONFIG SET maxmemory-policy noeviction")),
        ..ON_SENTINEL
    },
    Fault {
        name: "a primary with another setting",
        command: "drift",
        make: |site| site.run([0], "CONFIG SET hz 20"),
        named: &[("drift", "hz")],
        ..ON_CLUSTER
    },
    // https://github.com/redis/redis/issues/1616
    Fault {
        name: "an interrupted resharding",
        make: |site| {
            site.run([0], "MSET {b}1 x {b}2 y");
            site.run([1], "CLUSTER SETSLOT 3300 IMPORTING @0");
            site.run([0], "CLUSTER SETSLOT 3300 MIGRATING @1");
            site.run([0], "MIGRATE 127.0.0.1 :1 {b}1 0 5000");
        },
        named: &[("open-slot", "slot 3300")],
        effects: &["broken-failover"],
        ..ON_CLUSTER
    },
    Fault {
        name: "all nodes return at new addresses",
        make: |site| {
            (0..6).for_each(|index| site.stop(index));
            // The same as moving the nodes: what they remember of each other leads nowhere.
            for node in &site.nodes {
                let path = node.dir().join("nodes.conf");
                std::fs::write(
                    &path,
                    std::fs::read_to_string(&path).unwrap().replace("127.0.0.1:", "127.0.0.3:"),
                )
                .unwrap();
            }
            site.start_stopped();
        },
        named: &[("stale-address", "reconnect the nodes")],
        effects: &["cluster-down", "no-replica", "replication-broken"],
        needs_all_urls: true,
        repair: Repair::InRounds,
        ..ON_CLUSTER
    },
    // https://github.com/redis/redis/issues/5784
    Fault {
        name: "retired sentinels block the majority",
        make: |site| {
            let monitor = format!("sentinel monitor shop 127.0.0.1 {} 2", site.nodes[0].port());
            // Three more sentinels join, and are stopped at the end of this closure.
            let _retired = [(); 3].map(|()| site.nodes[0].server().launch_sentinel().line(&monitor).start());
            site.nodes[3..].iter().for_each(|sentinel| wait_for_sentinel(sentinel, "shop", 2, 5));
        },
        named: &[("no-quorum", "gone for good")],
        effects: &["peer-down", "not-checked"],
        repair: Repair::ByHand(|site| site.reset_sentinels()),
        ..ON_SENTINEL
    },
    // https://github.com/redis/redis/issues/5742
    Fault {
        name: "sentinels share an ID",
        make: |site| site.restart_with(3..6, |_, text| with_sentinel_id(&text, 7)),
        named: &[("incomplete-sentinel-set", "the same `sentinel myid`")],
        effects: &["no-quorum"],
        repair: Repair::ByHand(|site| site.restart_with(3..6, |index, text| with_sentinel_id(&text, index))),
        ..ON_SENTINEL
    },
    // https://github.com/redis/redis/issues/12271
    Fault {
        name: "a sentinel has a primary of its own",
        make: |site| {
            site.run([5], "SENTINEL REMOVE shop");
            site.run([2], "REPLICAOF NO ONE");
            site.run(3..5, "SENTINEL RESET shop");
            site.run([5], "SENTINEL MONITOR shop 127.0.0.1 :2 2");
        },
        named: &[("no-quorum", "a different primary")],
        effects: &["no-replica", "no-promotable-replica", "impossible-quorum"],
        needs_all_urls: true,
        repair: Repair::ByHand(|site| {
            site.run([5], "SENTINEL REMOVE shop");
            site.run([2], "REPLICAOF 127.0.0.1 :0");
            site.run([5], "SENTINEL MONITOR shop 127.0.0.1 :0 2");
        }),
        ..ON_SENTINEL
    },
    // https://github.com/redis/redis/issues/10328
    Fault {
        name: "CONFIG is renamed on the replicas",
        make: |site| site.restart_with(1..3, |_, text| text + "\nrename-command CONFIG HIDDENCONFIG\n"),
        named: &[("required-command-renamed", "`CONFIG`")],
        repair: Repair::ByHand(|site| site.restart_with(1..3, |_, text| text.replace("rename-command", "#"))),
        ..ON_SENTINEL
    },
    // https://github.com/redis/redis/issues/3031
    Fault {
        name: "writes need more replicas than there are",
        make: |site| site.run([0], "CONFIG SET min-replicas-to-write 3"),
        named: &[("writes-refused", "NOREPLICAS")],
        effects: &["impossible-writes"],
        repair: Repair::ByHand(|site| site.run([0], "CONFIG SET min-replicas-to-write 0")),
        ..ON_SENTINEL
    },
    // https://github.com/redis/redis/issues/11534
    Fault {
        name: "replicas overflow their output buffers",
        make: |site| {
            site.run([0], "CONFIG SET repl-backlog-size 16kb");
            site.nodes[0].command(&["CONFIG", "SET", "client-output-buffer-limit", "replica 64kb 0 0"]);
        },
        load: Some(|site| _ = site.nodes[0].command(&["SET", "big", &"x".repeat(1_000_000)])),
        named: &[("resync-loop", "output-buffer-limits")],
        effects: &[
            "no-replica",
            "replication-broken",
            "work-dropped",
            "connection-churn",
            "big-keys",
            "unexplained-memory",
            "not-checked",
            "still-loading",
        ],
        repair: Repair::ByHand(|site| {
            site.nodes[0].command(&["CONFIG", "SET", "client-output-buffer-limit", "replica 256mb 64mb 60"]);
            site.run([0], "DEL big");
        }),
        ..ON_SENTINEL
    },
    // https://github.com/bitnami/bitnami-docker-redis-sentinel/issues/15
    Fault {
        name: "replicas announce closed ports",
        make: |site| announce_replica_ports(site, |site, index| site.closed_ports[index].number()),
        named: &[("peer-down", "announce")],
        effects: &["not-checked", "no-replica"],
        repair: Repair::ByHand(|site| announce_replica_ports(site, |_, _| 0)),
        ..ON_SENTINEL
    },
    // https://github.com/redis/redis/issues/3375
    Fault {
        name: "sentinels announce closed ports",
        make: |site| {
            for (index, port) in (3..6).zip(&site.closed_ports) {
                site.run([index], &format!("SENTINEL CONFIG SET announce-port {}", port.number()));
            }
        },
        named: &[("peer-down", "announce-port"), ("not-checked", "announces")],
        effects: &["no-quorum"],
        repair: Repair::ByHand(|site| site.run(3..6, "SENTINEL CONFIG SET announce-port 0")),
        ..ON_SENTINEL
    },
    // https://github.com/sobotklp/kubernetes-redis-cluster/issues/9
    Fault {
        name: "slots without an owner",
        make: |site| site.run(0..6, "CLUSTER DELSLOTSRANGE 100 199"),
        named: &[("cluster-down", "100-199")],
        repair: Repair::ByHand(|site| site.run([0], "CLUSTER ADDSLOTSRANGE 100 199")),
        ..ON_CLUSTER
    },
    // https://github.com/redis/redis/issues/3776
    Fault {
        name: "nodes disagree on the owner of a slot",
        make: |site| site.run([0], "CLUSTER SETSLOT 200 NODE @1"),
        named: &[("slot-conflict", "slots 200")],
        repair: Repair::ByHand(|site| site.run(0..3, "CLUSTER SETSLOT 200 NODE @0")),
        ..ON_CLUSTER
    },
    // https://github.com/bitnami/charts/issues/3933
    Fault {
        name: "a node has lost its nodes.conf",
        make: |site| {
            site.stop(3);
            std::fs::remove_file(site.nodes[3].dir().join("nodes.conf")).unwrap();
            site.start_stopped();
        },
        named: &[
            ("peer-down", "has taken the lost node's address"),
            ("cluster-down", "not part of a cluster"),
        ],
        effects: &["no-replica"],
        repair: Repair::ByHand(|site| {
            let view = site.nodes[0].command_text(&["CLUSTER", "NODES"]);
            // The line starts with the node ID, which has 40 characters.
            let old = &view.lines().find(|line| line.contains("noaddr")).unwrap()[..40];
            site.run([0, 1, 2, 4, 5], &format!("CLUSTER FORGET {old}"));
            site.run([3], "CLUSTER MEET 127.0.0.1 :0");
            let id = site.nodes[0].command_text(&["CLUSTER", "MYID"]);
            wait::until("it knows its primary", || {
                site.nodes[3].try_command(&["CLUSTER", "REPLICATE", &id]).is_ok()
            });
        }),
        ..ON_CLUSTER
    },
    // https://github.com/redis/redis/issues/2600
    Fault {
        name: "one primary has two replicas, and another none",
        make: |site| {
            site.run(0..6, "CONFIG SET cluster-allow-replica-migration no");
            site.run([3], "CLUSTER REPLICATE @1");
        },
        named: &[("no-replica", "no working replica")],
        repair: Repair::ByHand(|site| site.run([3], "CLUSTER REPLICATE @0")),
        ..ON_CLUSTER
    },
    // https://github.com/microsoftarchive/redis/issues/492
    Fault {
        name: "a shard cannot save",
        make: |site| {
            site.nodes[1].command(&["CONFIG", "SET", "save", "3600 1"]);
            let snapshot = site.nodes[1].dir().join("dump.rdb");
            let _ = std::fs::remove_file(&snapshot);
            std::fs::create_dir(snapshot).unwrap();
            site.run([1], "BGSAVE");
        },
        named: &[("writes-refused", "MISCONF")],
        effects: &["save-failed"],
        repair: Repair::ByHand(|site| {
            std::fs::remove_dir(site.nodes[1].dir().join("dump.rdb")).unwrap();
            site.run([1], "BGSAVE");
        }),
        ..ON_CLUSTER
    },
    // https://github.com/apache/druid/issues/7251
    Fault {
        name: "one hash tag has all keys",
        make: |site| for_tagged_keys(site, "'set', '{b}:' .. i, string.rep('x', 200)"),
        named: &[("uneven-shards", "{b}")],
        effects: &["keys-without-ttl"],
        repair: Repair::ByHand(|site| for_tagged_keys(site, "'del', '{b}:' .. i")),
        ..ON_CLUSTER
    },
];

/// Sends lines on a new connection, and reads all replies.
fn send(site: &Site, index: usize, lines: &str) {
    let mut stream = TcpStream::connect(site.nodes[index].socket_addr()).unwrap();
    stream.write_all(format!("{lines}\r\nQUIT\r\n").as_bytes()).unwrap();
    stream.read_to_end(&mut Vec::new()).unwrap();
}

/// Edits a sentinel.conf, so that the sentinel forgets its peers, and has an ID that repeats this digit.
fn with_sentinel_id(text: &str, digit: usize) -> String {
    let kept = text.lines().filter(|line| !line.contains("myid") && !line.contains("known-sentinel"));
    format!("{}\nsentinel myid {}\n", kept.collect::<Vec<_>>().join("\n"), digit.to_string().repeat(40))
}

/// Makes both replicas reconnect and announce the port that `port` returns for their index. 0 means the real port.
fn announce_replica_ports(site: &Site, port: fn(&Site, usize) -> u16) {
    for index in 1..3 {
        site.run([index], &format!("CONFIG SET replica-announce-port {}", port(site, index)));
        site.run([index], "CLIENT KILL TYPE master");
    }
    wait::until("both are back", || {
        let info = site.nodes[0].command_text(&["INFO", "replication"]);
        (1..3).all(|index| {
            let announced = match port(site, index) {
                0 => site.nodes[index].port(),
                other => other,
            };
            info.contains(&format!("port={announced},state=online"))
        })
    });
    site.reset_sentinels();
}

/// Runs `redis.call(ARGUMENTS)` on node 0 for `i` from 1 to 100,000. The keys must have the hash tag `{b}`.
fn for_tagged_keys(site: &Site, arguments: &str) {
    site.nodes[0].command(&[
        "EVAL",
        &format!("for i = 1, 100000 do redis.call({arguments}) end"),
        "1",
        "{b}",
    ]);
}
