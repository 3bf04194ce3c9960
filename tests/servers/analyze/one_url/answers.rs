//! Whether `analyze` says that a primary would fail over, in states that the random trials of `judge` rarely reach. The
//! expected answers come from such trials, which killed the primary to see what happens. If a node that takes part in
//! the failover cannot be read, the answer must be "unknown".
//!
//! Numbers are the indexes of nodes. In a cluster, 0 to 2 are the primaries and 3 to 5 their replicas. In a Sentinel
//! set, 0 is the primary, 1 and 2 are replicas, and 3 to 5 sentinels. In a command, `@N` is the cluster ID of node N.

use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::wait::{self, try_until};
use serde_json::Value;

use super::site::{Kind, Site};
use super::{ROWS_AT_ONCE, TIMEOUT, list, run, url_arg};

/// A state, and what `analyze` must report for node 0 in it.
struct Row {
    kind: Kind,
    /// Brings a healthy site into the state.
    make: fn(&mut Site),
    /// `yes`, `no` or `unknown`.
    answer: &'static str,
    /// A part of the reason.
    reason: &'static str,
    /// 1 if `analyze` finds a problem, and 3 if it cannot check something.
    exit_code: i32,
}

const ROWS: &[Row] = &[
    Row {
        kind: Kind::Cluster,
        make: |site| site.run([1], "CLUSTER SETSLOT 3300 IMPORTING @0"),
        answer: "no",
        reason: "imports the slot 3300",
        exit_code: 1,
    },
    Row {
        kind: Kind::Cluster,
        make: |site| {
            let epoch = format!("vars currentEpoch {} lastVoteEpoch 0\n", u64::MAX);
            edit_node_table(site, 3, |text| format!("{}{epoch}", text.split("vars ").next().unwrap()));
        },
        answer: "no",
        reason: "is at its maximum",
        exit_code: 1,
    },
    Row {
        kind: Kind::Cluster,
        make: |site| {
            let copy = std::fs::read_to_string(site.nodes[0].dir().join("nodes.conf")).unwrap();
            edit_node_table(site, 3, |_| copy);
        },
        answer: "no",
        reason: "have the same node ID",
        exit_code: 1,
    },
    Row {
        kind: Kind::Cluster,
        make: |site| site.run([0, 1, 2, 4, 5], "CLUSTER FORGET @3"),
        answer: "no",
        reason: "does not know",
        exit_code: 1,
    },
    Row {
        kind: Kind::Cluster,
        make: |site| site.restart_with([3], |_, text| text + "\nrename-command PING \"\"\n"),
        answer: "no",
        reason: "`PING`, which replicas send",
        exit_code: 1,
    },
    Row {
        kind: Kind::Cluster,
        make: |site| {
            site.run(0..6, "CONFIG SET cluster-announce-hostname 127.0.0.2");
            site.run(0..6, "CONFIG SET cluster-preferred-endpoint-type hostname");
        },
        answer: "unknown",
        reason: "cannot be reached from this machine",
        exit_code: 3,
    },
    Row {
        kind: Kind::Cluster,
        make: |site| site.run([3], "ACL SETUSER default resetchannels"),
        answer: "yes",
        reason: "may use fewer channels",
        exit_code: 1,
    },
    // One replica is healthy, but the other may win the election, and it refuses new clients.
    Row {
        kind: Kind::Cluster,
        make: |site| {
            add_second_replica(site);
            site.run([3], "CONFIG SET maxclients 1");
        },
        answer: "unknown",
        reason: "could not be checked",
        exit_code: 3,
    },
    // One replica is gone, and something else answers at its address.
    Row {
        kind: Kind::Cluster,
        make: |site| {
            add_second_replica(site);
            site.restart_with([3], |_, text| text + "\ncluster-enabled no\n");
            site.run([3], "CONFIG SET requirepass another");
        },
        answer: "yes",
        reason: "after about",
        exit_code: 3,
    },
    // The other sentinels keep their connections to this one, so it can lead the failover.
    Row {
        kind: Kind::Sentinel,
        make: |site| site.run([5], "ACL SETUSER default >another"),
        answer: "unknown",
        reason: "may lead the failover",
        exit_code: 3,
    },
    Row {
        kind: Kind::Sentinel,
        make: |site| site.run([1], "CONFIG SET maxclients 1"),
        answer: "unknown",
        reason: "could not be",
        exit_code: 3,
    },
    Row {
        kind: Kind::Sentinel,
        make: |site| {
            let line = format!("\nsentinel config-epoch shop {}\n", u64::MAX);
            site.restart_with(3..6, |_, text| text + &line);
        },
        answer: "no",
        reason: "is at its maximum",
        exit_code: 1,
    },
    Row {
        kind: Kind::Sentinel,
        make: |site| {
            site.run([0], "SETRANGE big 9000000 x");
            site.run(1..3, "CONFIG SET maxmemory 8mb maxmemory-policy allkeys-lru");
        },
        answer: "unknown",
        reason: "evict keys",
        exit_code: 1,
    },
    Row {
        kind: Kind::Sentinel,
        make: |site| site.run([5], "SENTINEL CONFIG SET announce-ip no-such-name.invalid"),
        answer: "unknown",
        reason: "no other sentinel knows",
        exit_code: 1,
    },
];

/// Makes node 4 of a cluster a replica of node 0, beside node 3.
fn add_second_replica(site: &Site) {
    site.run(0..6, "CONFIG SET cluster-allow-replica-migration no");
    site.run([4], "CLUSTER REPLICATE @0");
    wait::until("either replica could take over", || {
        let (_, answer) = failover_answer(site);
        answer["answer"] == "yes" && list(&answer["successors"]).len() == 2
    });
}

/// Restarts a cluster node with another `nodes.conf`.
fn edit_node_table(site: &mut Site, index: usize, edit: impl FnOnce(String) -> String) {
    site.stop(index);
    let path = site.nodes[index].dir().join("nodes.conf");
    std::fs::write(&path, edit(std::fs::read_to_string(&path).unwrap())).unwrap();
    site.start_stopped();
}

/// Runs `analyze` on all running nodes. Returns the exit code, and the answer on whether node 0 would fail over.
fn failover_answer(site: &Site) -> (i32, Value) {
    let urls: Vec<String> = site.running().map(url_arg).collect();
    let mut arguments = vec!["analyze", "--format=json", "--for=200ms"];
    arguments.extend(urls.iter().map(String::as_str));
    let run = run(site, &arguments);
    let report: Value = serde_json::from_str(&run.out).unwrap_or_else(|_| panic!("{}", run.err));
    let sets = report["deployments"].as_array().unwrap().iter();
    let mut answers =
        sets.filter_map(|set| set["established"]["failsOver"]["primaries"].as_array()).flatten();
    let answer = answers.find(|answer| answer["node"] == site.nodes[0].socket_addr().to_string());
    (run.code.unwrap(), answer.cloned().unwrap_or_default())
}

fn check(row: &Row) {
    let mut site = Site::start(Servers::get(Engine::Redis, "7.4"), row.kind);
    wait::until("the healthy set would fail over", || failover_answer(&site).1["answer"] == "yes");
    (row.make)(&mut site);

    let mut last = None;
    let matched = try_until(TIMEOUT, || {
        let (exit_code, answer) = last.insert(failover_answer(&site));
        let has_reason = answer["reason"].as_str().is_some_and(|reason| reason.contains(row.reason));
        (*exit_code == row.exit_code && answer["answer"] == row.answer && has_reason).then_some(())
    });
    assert!(matched.is_some(), "expected `{}: …{}…`, but got {last:?}", row.answer, row.reason);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_rare_states_get_their_answer() {
    for rows in ROWS.chunks(ROWS_AT_ONCE) {
        std::thread::scope(|scope| {
            for row in rows {
                scope.spawn(|| check(row));
            }
        });
    }
}
