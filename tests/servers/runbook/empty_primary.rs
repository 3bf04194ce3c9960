//! A primary that starts without data must not make its replicas drop theirs.

use cachewright_test_servers::servers::{Engine, Servers, in_parallel};
use cachewright_test_servers::wait;

use super::replication::wait_for_replicas;
use super::testbed::{HOSTS, SERVERS, Testbed};

const SPEC: &str = "[ENGINE.cache]\nversion = \"VERSION\"\nbuild = { tls = false, defrag = false }\nport = PORT\n\
    topology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\", \"c\"]\nsurvives = \"nothing\"\n\
    [ENGINE.cache.config]\nrepl-diskless-sync-delay = 0\n";

#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_empty_primary_waits_for_its_successor() {
    in_parallel(Servers::get_each(&[(Engine::Redis, "6.0"), (Engine::Valkey, "9.1")]), |server| {
        let mut testbed = Testbed::new(server);
        // Redis 6.0 saves nothing by default, so a snapshot that it has is old.
        testbed.roll_out(&format!(
            "{SPEC}{}",
            if server.engine == Engine::Redis { "appendonly = false\n" } else { "save = []\n" }
        ));
        testbed.write_secrets(&[]);
        testbed.start_all(SERVERS, &HOSTS);
        let primary = testbed.node(SERVERS, "a");
        wait_for_replicas(primary, 2);
        primary.command(&["SAVE"]);
        primary.command(&["SET", "key", "1"]);
        for host in ["b", "c"] {
            let replica = testbed.node(SERVERS, host);
            wait::until("the replica has the key", || replica.info_field("db0").is_some());
        }
        let printed = testbed.run_start_check(SERVERS, "a");
        assert!(printed.contains("after a restart this server would have no data"), "{server}: {printed}");

        // The crashed primary may only start once a replica has been promoted, and then follows that one.
        testbed.crash(SERVERS, "a");
        let refused = testbed.try_start(SERVERS, "a", &[]).unwrap_err();
        assert!(refused.contains("would delete their keys to copy it"), "{server}: {refused}");
        testbed.node(SERVERS, "b").command(&["REPLICAOF", "NO", "ONE"]);
        testbed.start(SERVERS, "a");
        wait_for_replicas(testbed.node(SERVERS, "b"), 1);
        assert_eq!(testbed.node(SERVERS, "a").info_field("role").as_deref(), Some("slave"), "{server}");
    });
}
