//! The target of a slot move freezes at a moment that the enumerated scenarios miss, or only hit by chance.

use std::collections::BTreeMap;

use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::wait::until;
use redis::Commands;

use super::gate::{GatedRun, Point};
use super::scenario::Job;
use super::slot_moves;
use super::testbed::Testbed;
use crate::apply::changes::newest;
use crate::apply::slots::{node_id, tag_on};
use crate::support::site::{Site, Spec, Topology};

/// One of the slots that a [`Testbed`] moves.
const SLOT_OF_F: u16 = 3168;

/// A frozen target can restore keys after their `MIGRATE` has timed out, which must not bring back a deleted key.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_key_that_is_deleted_after_its_migrate_has_timed_out_stays_deleted() {
    let mut spec = Spec { replicas: 0, ..Spec::new(Servers::get(Engine::Redis, "7.4"), Topology::Cluster) };
    spec.set("cluster-node-timeout", 6000);
    let site = Site::local(spec);
    let [source, target] = ["h1-7000", "h2-7000"];
    let (key, slot) = tag_on(&site, source);
    let () = site.query(source, &format!("SET {key} 1"));
    // `apply` finishes the move of an open slot.
    let () = site.query(target, &format!("CLUSTER SETSLOT {slot} IMPORTING {}", node_id(&site, source)));

    // Freeze the target just before the `MIGRATE`.
    let operation = "MIGRATE+CLIENT PAUSE".to_owned();
    let point = Point { step: "move".to_owned(), operation, receiver: None, is_after: false };
    let mut run = GatedRun::start(site.command(&["apply", "--yes"]), BTreeMap::new(), Some(point));
    assert!(run.wait_until_held(), "{}", run.output());
    site.signal(target, "STOP");
    run.release();
    until("MIGRATE has timed out", || site.query::<String>(source, "INFO errorstats").contains("IOERR"));

    // Delete the key on the source, and let the target go on.
    std::thread::scope(|scope| {
        let mut client = site.connect(source);
        let deletion = scope.spawn(move || client.del::<_, u64>(key));
        until("the client has its reply, or waits for it", || {
            site.query::<String>(source, "CLIENT LIST").contains("cmd=del") || deletion.is_finished()
        });
        site.signal(target, "CONT");
        assert_eq!(deletion.join().unwrap().unwrap(), 1);
    });
    assert_eq!(run.wait(), Some(0), "{}", run.output());
    assert_eq!(site.key_count(), 0, "{}", run.output());
}

/// At the end of an atomic migration, the target takes the slots with a new epoch, saves that, and only then tells the
/// others. If it freezes in between, the source goes on serving the slots.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --gate"]
fn gate_a_target_that_froze_with_an_unannounced_epoch_gets_no_slots_when_it_thaws() {
    // Both mostly wait.
    std::thread::scope(|scope| {
        scope.spawn(|| freeze_with_unannounced_epoch(Engine::Redis, "CLUSTER MIGRATION IMPORT", "target"));
        scope.spawn(|| freeze_with_unannounced_epoch(Engine::Valkey, "CLUSTER MIGRATESLOTS", "primary"));
    });
}

/// `operation` is the command that starts a migration, and `receiver` the role of the server that gets it.
fn freeze_with_unannounced_epoch(engine: Engine, operation: &str, receiver: &'static str) {
    let mut testbed = Testbed::new(slot_moves(newest(engine)));
    let task = testbed.prepare(Job::SlotMove);
    let site = &testbed.site;
    let [source, target, successor] = [task.from.as_str(), task.to.as_str(), "h3-7001"];
    let () = site.query(source, "SET f kept");
    let point = Point {
        step: "move".to_owned(),
        operation: operation.to_owned(),
        receiver: Some(receiver),
        is_after: false,
    };
    let mut run = testbed.start(&task, testbed.down_after(), Some(point));
    assert!(run.wait_until_held(), "{}", run.output());

    // Imitate the end of the migration. The script keeps the target from sending anything until it is frozen.
    let highest_epoch = epoch(site, target, "cluster_current_epoch") + 1;
    let mut take_over = redis::pipe();
    // Valkey would tell its replica about the slot at once.
    if engine == Engine::Redis {
        take_over.cmd("CLUSTER").arg("SETSLOT").arg(SLOT_OF_F).arg("NODE").arg(node_id(site, target));
    }
    take_over.cmd("CLUSTER").arg("BUMPEPOCH");
    take_over.cmd("EVAL").arg("redis.log(redis.LOG_WARNING, 'about to freeze') for i = 1, 2e8 do end").arg(0);
    let mut connection = site.connect(target);
    connection.send_packed_command(&take_over.get_packed_pipeline()).unwrap();
    until("the script runs", || site.log("cache", target).contains("about to freeze"));
    site.signal(target, "STOP");
    run.release();
    run.wait();
    until("a replica has replaced the target", || testbed.is_primary(successor));
    let epochs = [source, successor].map(|node| epoch(site, node, "cluster_my_epoch"));

    site.signal(target, "CONT");
    site.apply("");
    assert_eq!(site.key_count(), 1, "{}", run.output());
    // With equal epochs, the IDs of the nodes decide, so a loss would only show in some runs.
    assert!(epochs.iter().all(|epoch| *epoch > highest_epoch), "{epochs:?}, {highest_epoch}");
}

/// A number from a node's reply to `CLUSTER INFO`.
fn epoch(site: &Site, node: &str, field: &str) -> u64 {
    let reply: String = site.query(node, "CLUSTER INFO");
    reply.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':')?.parse().ok()).unwrap()
}
