//! Slot moves in a cluster whose data is uneven, does not fit on the target, or was only partly moved. Moves during
//! which a server fails are tested in `faults`.
//!
//! A `Site` runs the deployment `cache` on the hosts `h1`, `h2` and so on. `site.apply("a,b")` applies `site.spec`,
//! accepts the risks `a` and `b`, and checks that no drift is left.
//!
//! A slot is *open* while it is marked as `MIGRATING` on its owner and `IMPORTING` on the target. Nodes are named by
//! host and port, such as `h1-7000`. `site.pin()` fixes where nodes and slots are, so that an edit moves no others.

use std::process::Stdio;

use cachewright_test_servers::servers::{Engine, Server, Servers, in_parallel};
use cachewright_test_servers::wait::until;

use super::changes::newest;
use crate::support::site::{Site, Spec, Topology};

/// A hash tag in a slot of this primary, and that slot.
pub(super) fn tag_on(site: &Site, node: &str) -> (String, u16) {
    let mut server = site.connect(node);
    let mut tags = (0..).map(|number| format!("{{{number}}}"));
    let tag = tags.find(|tag| redis::cmd("EXISTS").arg(tag).exec(&mut server).is_ok()).unwrap();
    let slot = site.query(node, &format!("CLUSTER KEYSLOT {tag}"));
    (tag, slot)
}

pub(super) fn node_id(site: &Site, node: &str) -> String {
    site.query(node, "CLUSTER MYID")
}

/// Marks a slot as moving, as an interrupted migration leaves it.
fn open_slot(site: &Site, slot: u16, source: &str, target: &str) {
    for (node, state, peer) in [(target, "IMPORTING", source), (source, "MIGRATING", target)] {
        let mut command = redis::cmd("CLUSTER");
        command.arg("SETSLOT").arg(slot).arg(state).arg(node_id(site, peer));
        // From Valkey 8.0, the command fails unless the replicas confirm it in time. They may still be catching up.
        until("the slot is open", || command.exec(&mut site.connect(node)).is_ok());
    }
}

/// Adds keys of 1000 bytes with a TTL, named `PREFIX1` and so on.
fn fill(site: &Site, node: &str, prefix: &str, count: usize) {
    let script =
        "for i = 1, ARGV[1] do redis.call('SET', KEYS[1] .. i, string.rep('x', 1000), 'EX', 86400) end";
    redis::cmd("EVAL").arg(script).arg(1).arg(prefix).arg(count).exec(&mut site.connect(node)).unwrap();
}

/// One server for each way to move slots: key by key with `MIGRATE`, and the atomic migrations of Redis and of Valkey.
fn one_server_per_method() -> [&'static Server; 3] {
    [Servers::get(Engine::Redis, "7.4"), newest(Engine::Redis), newest(Engine::Valkey)]
}

/// A cluster whose servers each have room for about 25 MB of keys.
fn cluster(server: &'static Server) -> Spec {
    let mut spec = Spec::new(server, Topology::Cluster);
    spec.set("repl-backlog-size", "\"1mb\"");
    spec
}

/// Four shards without replicas, each on its own host.
fn four_shards(server: &'static Server) -> Spec {
    Spec { hosts: vec![1, 2, 3, 4], shards: 4, replicas: 0, ..cluster(server) }
}

/// Changes the number of shards. The fourth host stays in the spec, so that `apply` finds its unit.
fn set_shards(site: &mut Site, shards: usize) {
    site.spec.shards = shards;
    site.pin();
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_shard_only_leaves_if_its_keys_fit_and_can_come_back_at_once() {
    in_parallel(one_server_per_method(), |server| {
        let mut site = Site::local(four_shards(server));
        site.pin();
        // One tenant is most of the shard that leaves, so its average slot is small.
        let primaries = site.primaries();
        for node in &primaries {
            fill(&site, node, &tag_on(&site, node).0, if *node == primaries[3] { 20_000 } else { 13_000 });
        }
        set_shards(&mut site, 3);
        // The keys do not fit. Without eviction that is an error, and with it a risk that is not accepted here.
        for (policy, refusal) in [("noeviction", "cannot evict enough"), ("volatile-lru", "eviction: about")]
        {
            site.spec.set("maxmemory-policy", format!("\"{policy}\""));
            let run = site.run(&["apply", "--yes", "--accept=removal"]);
            let output = run.combined_output();
            assert!(output.contains(refusal) && output.contains("nothing was changed"), "{server}: {output}");
        }

        // Once the other shards are empty, the keys fit.
        site.spec.set("maxmemory-policy", "\"noeviction\"");
        for node in &primaries[..3] {
            let () = site.query(node, "FLUSHALL");
        }
        site.apply("removal");
        assert_eq!(site.key_count(), 20_000, "{server}");
        set_shards(&mut site, 4);
        site.apply("unchecked");
        assert_eq!(site.key_count(), 20_000, "{server}");

        // Only the server without atomic migrations moves slots key by key.
        let moves_by_keys =
            site.query::<String>(&primaries[0], "INFO commandstats").contains("cluster|setslot");
        assert_eq!(moves_by_keys, server == one_server_per_method()[0], "{server}");
    });
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_an_open_slot_moves_back_from_a_full_target() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let mut spec = cluster(server);
        let has_databases = server.engine == Engine::Valkey && server.version.0 >= 9;
        if has_databases {
            spec.set("cluster-databases", 4);
        }
        let site = Site::local(spec);
        let [source, target] = ["h1-7000", "h2-7000"];
        let (tag, slot) = tag_on(&site, source);
        fill(&site, source, &tag, 12_000);
        fill(&site, target, &tag_on(&site, target).0, 20_000);
        open_slot(&site, slot, source, target);

        // Keys that are only on the target, and the outdated copy of one that is still on the source.
        let mut importer = site.connect(target);
        for name in ["moved", "1"] {
            // The target may have lost its replica while it was filled, and refuses writes without one.
            until("the target takes writes", || {
                redis::pipe().cmd("ASKING").set(format!("{tag}{name}"), "copy").exec(&mut importer).is_ok()
            });
        }
        if has_databases {
            let mut pipeline = redis::pipe();
            pipeline.cmd("SELECT").arg(3).cmd("ASKING").set(&tag, "copy").exec(&mut importer).unwrap();
        }

        let printed = site.apply("downtime");
        assert!(printed.contains("move the keys of 1 open slot back"), "{server}: {printed}");
        // The source has gained `moved`, and has kept its own value of key 1.
        assert_eq!(site.query::<usize>(source, "DBSIZE"), 12_001, "{server}");
        assert_eq!(site.query::<usize>(source, &format!("STRLEN {tag}1")), 1000, "{server}");
        assert_eq!(site.query::<usize>(target, &format!("CLUSTER COUNTKEYSINSLOT {slot}")), 0, "{server}");
        assert_eq!(
            site.query::<String>(source, "INFO keyspace").contains("db3:keys=1"),
            has_databases,
            "{server}"
        );
    });
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_the_old_spec_cancels_a_migration_that_the_servers_continue() {
    in_parallel([newest(Engine::Redis), newest(Engine::Valkey)], |server| {
        let mut spec = Spec { shards: 3, ..four_shards(server) };
        // The snapshot of the first migration then takes minutes.
        spec.set("rdb-key-save-delay", 100_000);
        let mut site = Site::local(spec);
        site.pin();
        site.fill(2, 100);
        let keys = site.key_count();
        set_shards(&mut site, 4);
        let mut run = site.command(&["apply", "--yes"]).stdout(Stdio::null()).spawn().unwrap();
        until("the source has forked", || site.info("h1-7000", "total_forks") != "0");
        run.kill().unwrap();
        run.wait().unwrap();

        set_shards(&mut site, 3);
        let printed = site.apply("removal");
        assert!(printed.contains("cancel the unfinished slot migration"), "{printed}");
        assert_eq!(site.key_count(), keys, "{server}");
    });
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_the_old_spec_takes_an_open_slot_back_from_a_full_new_shard() {
    let mut site = Site::local(four_shards(Servers::get(Engine::Redis, "7.4")));
    site.pin();
    let [source, target] = ["h1-7000", "h4-7000"];
    let (tag, slot) = tag_on(&site, source);
    fill(&site, source, &tag, 12_000);
    fill(&site, target, &tag_on(&site, target).0, 20_000);
    open_slot(&site, slot, source, target);
    set_shards(&mut site, 3);
    site.spec.set("maxmemory", "\"4gb\"");
    site.apply("downtime,removal");
    assert_eq!(site.key_count(), 32_000);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_slots_move_by_keys_if_the_servers_fail_to_migrate_them() {
    let mut site = Site::local(four_shards(newest(Engine::Valkey)));
    site.pin();
    site.fill(2, 100);
    let keys = site.key_count();
    // `apply` changes no setting of a server that leaves, so the snapshot of its migration takes minutes.
    let () = site.query("h4-7000", "CONFIG SET rdb-key-save-delay 10000000");
    let mut source = site.connect("h4-7000");
    set_shards(&mut site, 3);
    let run = std::thread::scope(|scope| {
        scope.spawn(|| {
            let cancel = || redis::cmd("CLUSTER").arg("CANCELSLOTMIGRATIONS").exec(&mut source).is_ok();
            until("the source has given up its migration", cancel);
        });
        site.run(&["apply", "--yes", "--accept=removal"])
    });
    let output = run.combined_output();
    assert!(output.contains("moving the slots of h4-7000 key by key"), "{output}");
    assert_eq!((run.code, site.key_count()), (Some(0), keys), "{output}");
}
