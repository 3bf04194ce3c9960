//! Changes of sentinel sets as described in docs/files.md and docs/apply.md.
//!
//! `Testbed::roll_out` installs the files of a spec without restarting anything, and fills in the words in capitals,
//! such as `ENGINE` and `PORT`. `Testbed::start` restarts a node that already runs.

use std::sync::Arc;

use cachewright_test_servers::fleet::sentinel_master_field;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers, in_parallel};
use cachewright_test_servers::tls::Certificates;
use cachewright_test_servers::wait;

use super::replication::{self, replication_field};
use super::testbed::{HOSTS, Login, SENTINELS, SERVERS, Testbed};

/// A primary, two replicas and three sentinels; `KEYS` are additional lines in both tables.
const SPEC: &str = "[sentinels.main]\nengine = \"ENGINE\"\nversion = \"VERSION\"\nhosts = [\"a\", \"b\", \"c\"]\n\
    port = SENTINEL_PORT\nauth = { user = \"sentinel\", password = { env = \"SENTINEL_PASSWORD\" } }\nKEYS\n\
    [ENGINE.cache]\nversion = \"VERSION\"\nbuild = { defrag = false }\ntopology = \"sentinel\"\n\
    initial-primary = \"a\"\nreplicas = [\"b\", \"c\"]\nport = PORT\nsurvives = \"host\"\n\
    replication = { user = \"replica\", password = { env = \"REPLICA_PASSWORD\" } }\n\
    sentinel = { set = \"main\", quorum = 2, down-after-milliseconds = 3000, failover-timeout = 10000 }\nKEYS\n\
    [ENGINE.cache.config]\nrepl-diskless-sync-delay = 0\nsave = []\n\
    [ENGINE.cache.users.admin]\npassword = [{ env = \"ADMIN_PASSWORD\" }]\nrules = \"~* +@all\"\n";

pub(crate) const SECRETS: [(&str, &str); 3] =
    [("ADMIN_PASSWORD", "hunter2"), ("REPLICA_PASSWORD", "r-pw"), ("SENTINEL_PASSWORD", "s-pw")];

/// Versions that differ in Sentinel's behaviour.
fn servers() -> Vec<&'static Server> {
    Servers::get_each(&[(Engine::Redis, "7.0"), (Engine::Redis, "8.0"), (Engine::Valkey, "9.1")])
}

/// Running servers and sentinels that have discovered each other.
struct SentinelFleet {
    testbed: Testbed,
}

impl SentinelFleet {
    #[track_caller]
    fn start(server: &'static Server, spec: &str) -> Self {
        Self::start_on(server, spec, &HOSTS)
    }

    /// Like [`Self::start`], but with servers on only some of the hosts.
    #[track_caller]
    fn start_on(server: &'static Server, spec: &str, hosts: &[&'static str]) -> Self {
        let mut testbed = Testbed::new(server);
        testbed.login = Some(Login { user: Some("admin"), password: "hunter2".to_owned() });
        testbed.roll_out(spec);
        testbed.write_secrets(&SECRETS);
        let mut fleet = SentinelFleet { testbed };
        fleet.testbed.start_all(SERVERS, hosts);
        replication::wait_for_replicas(fleet.testbed.node(SERVERS, "a"), hosts.len() - 1);
        fleet.testbed.start_all(SENTINELS, &HOSTS);
        assert_eq!(fleet.wait_until_stable(), "a");
        fleet
    }

    /// Restarts one server after the other, and waits for replication each time.
    #[track_caller]
    fn restart_each(&mut self, primary: &'static str) {
        let replicas = HOSTS.into_iter().filter(|host| *host != primary);
        for host in replicas.chain([primary]) {
            self.testbed.start(SERVERS, host);
            replication::reconnect_replicas(&self.testbed, primary);
        }
    }

    fn sentinels(&self) -> impl Iterator<Item = &RunningServer> {
        self.testbed.running_nodes(SENTINELS).map(|(_, sentinel)| sentinel)
    }

    /// Whether every sentinel knows this server as the primary, all others as its replicas, and all other sentinels.
    fn is_complete_with_primary(&self, primary: &'static str) -> bool {
        let replicas = self.testbed.servers().count() - 1;
        replication::online_replicas(self.testbed.node(SERVERS, primary)) == replicas
            && self.sentinels().all(|sentinel| self.knows_all_nodes(sentinel, primary))
    }

    /// The part of [`Self::is_complete_with_primary`] for one sentinel.
    fn knows_all_nodes(&self, sentinel: &RunningServer, primary: &str) -> bool {
        let sentinels = self.sentinels().count();
        let expected = [
            ("ip", Testbed::address(primary).to_string()),
            ("num-slaves", (self.testbed.servers().count() - 1).to_string()),
            ("num-other-sentinels", (sentinels - 1).to_string()),
        ];
        let quorum = sentinel.try_command(&["SENTINEL", "CKQUORUM", SERVERS]);
        let are_all_usable =
            quorum.is_ok_and(|reply| format!("{reply:?}").contains(&format!("OK {sentinels} usable")));
        let has_expected_fields = expected
            .iter()
            .all(|(name, value)| sentinel_master_field(sentinel, SERVERS, name).as_ref() == Some(value));
        has_expected_fields && are_all_usable
    }

    /// The host of the primary, if there is exactly one and all sentinels know the whole set.
    fn stable_primary(&self) -> Option<&'static str> {
        let mut primaries = self.testbed.servers().filter(|(_, instance)| is_primary(instance));
        let (host, _) = primaries.next()?;
        let is_stable = primaries.next().is_none() && self.is_complete_with_primary(host);
        is_stable.then_some(host)
    }

    /// Waits until there is one primary and the sentinels have discovered all nodes, and returns the primary. On a busy
    /// machine, sentinels may consider a slow server dead, so the primary can change once more.
    #[track_caller]
    fn wait_until_stable(&self) -> &'static str {
        let mut found = None;
        wait::until("one is primary, and all know it", || {
            found = self.stable_primary();
            found.is_some()
        });
        found.unwrap()
    }

    /// Kills the primary, waits until another server takes over, and restarts the old one. Returns the new primary.
    #[track_caller]
    fn fail_over(&mut self) -> &'static str {
        let old = self.wait_until_stable();
        self.testbed.crash(SERVERS, old);
        wait::until("another one is primary", || {
            self.testbed.servers().any(|(_, instance)| is_primary(instance))
        });
        self.testbed.start(SERVERS, old);
        let new = self.wait_until_stable();
        assert_ne!(new, old, "{}", self.testbed.server);
        new
    }
}

fn is_primary(instance: &RunningServer) -> bool {
    replication_field(instance, "role").as_deref() == Some("master")
}

/// The `tls` key of a spec. `extra` has more keys, each after a comma.
fn tls_table(certificates: &Certificates, extra: &str) -> String {
    let cert = certificates.cert();
    let key = certificates.key();
    let ca_cert = certificates.ca_cert();
    format!("tls = {{ cert-file = {cert:?}, key-file = {key:?}, ca-cert-file = {ca_cert:?}{extra} }}")
}

/// The spec with these lines for sentinels and servers in place of `KEYS`.
pub(crate) fn sentinel_spec(sentinels: &str, servers: &str) -> String {
    let (head, rest) = SPEC.split_once("KEYS").unwrap();
    format!("{head}{sentinels}{}", rest.replace("KEYS", servers))
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_set_moves_to_tls_and_back() {
    let certificates = Arc::new(Certificates::generate());
    in_parallel(servers(), |server| {
        let plain = sentinel_spec("", "");
        // The three stages are `plain`, a TLS port on the servers that replication does not use yet, and TLS
        // everywhere.
        let with_unused_tls_port =
            sentinel_spec("", &tls_table(&certificates, ", port = TLS_PORT, replication = false"));
        let with_tls =
            sentinel_spec(&tls_table(&certificates, ""), &tls_table(&certificates, ", port = TLS_PORT"));

        let mut fleet = SentinelFleet::start(server, &plain);
        // The primary is not the initial one.
        let primary = fleet.fail_over();
        fleet.testbed.stop_all(SENTINELS);
        // First a second port that is not used yet, then replication uses it. No one is disconnected for longer than
        // a restart.
        fleet.testbed.roll_out(&with_unused_tls_port);
        fleet.restart_each(primary);
        fleet.testbed.roll_out(&with_tls);
        fleet.restart_each(primary);
        // The sentinels now only speak TLS, so the test needs a TLS client for them. The servers keep their plain
        // port.
        fleet.testbed.tls = Some(certificates.client());
        fleet.testbed.start_all(SENTINELS, &HOSTS);
        fleet.testbed.tls = None;
        assert_eq!(fleet.wait_until_stable(), primary, "{server}");
        for sentinel in fleet.sentinels() {
            let port = sentinel_master_field(sentinel, SERVERS, "port");
            assert_eq!(port, Some(fleet.testbed.tls_port().to_string()), "{server}");
        }
        let primary = fleet.fail_over();
        println!("{server}: moved to TLS, and failed over to {primary}");

        // Go back through the same steps.
        fleet.testbed.stop_all(SENTINELS);
        fleet.testbed.roll_out(&with_unused_tls_port);
        fleet.restart_each(primary);
        fleet.testbed.start_all(SENTINELS, &HOSTS);
        assert_eq!(fleet.wait_until_stable(), primary, "{server}");
        fleet.testbed.roll_out(&plain);
        fleet.testbed.stop_all(SENTINELS);
        fleet.restart_each(primary);
        fleet.testbed.start_all(SENTINELS, &HOSTS);
        assert_eq!(fleet.wait_until_stable(), primary, "{server}");
        println!("{server}: moved back");
    });
}

/// A new node replicates from the current primary and not the initial one.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_node_is_added_after_a_failover() {
    in_parallel(servers(), |server| {
        let two = sentinel_spec("", "").replace("replicas = [\"b\", \"c\"]", "replicas = [\"b\"]");
        let mut fleet = SentinelFleet::start_on(server, &two, &HOSTS[..2]);
        assert_eq!(fleet.fail_over(), "b", "{server}");
        fleet.testbed.roll_out(&sentinel_spec("", ""));
        fleet.testbed.start(SERVERS, "c");
        assert_eq!(fleet.wait_until_stable(), "b", "{server}");

        // The initial primary also becomes a replica of the current one when it starts with an empty directory.
        fleet.testbed.stop(SERVERS, "a");
        std::fs::remove_dir_all(fleet.testbed.data_dir(SERVERS, "a")).unwrap();
        fleet.testbed.start(SERVERS, "a");
        assert_eq!(fleet.wait_until_stable(), "b", "{server}");

        // The new node keeps its role after a restart. The sentinels learn about it from the primary, so it can take
        // over.
        fleet.testbed.start(SERVERS, "c");
        assert_eq!(fleet.wait_until_stable(), "b", "{server}");
        // A restarted replica has priority 0 until start.sh sees it in sync, and then gets that of the spec.
        for host in ["a", "c"] {
            wait::until("the replica is released", || {
                replication_field(fleet.testbed.node(SERVERS, host), "slave_priority").as_deref()
                    == Some("100")
            });
        }
        // With priority 0, `a` is never promoted, so `c` is the only candidate.
        fleet.testbed.node(SERVERS, "a").command(&["CONFIG", "SET", "replica-priority", "0"]);
        for sentinel in fleet.sentinels() {
            wait::until("the sentinel knows which replicas cannot take over", || {
                let reply = sentinel.try_command(&["SENTINEL", "SLAVES", SERVERS]);
                reply.is_ok_and(|printed| priorities(printed).contains(&"0".to_owned()))
            });
        }
        assert_eq!(fleet.fail_over(), "c", "{server}");
        println!("{server}: a node added after a failover leads after the next");
    });
}

/// The priorities of replicas in SENTINEL SLAVES.
fn priorities(printed: redis::Value) -> Vec<String> {
    let replicas: Vec<Vec<(String, String)>> = redis::from_redis_value(printed).unwrap();
    replicas
        .into_iter()
        .flatten()
        .filter_map(|(name, value)| (name == "slave-priority").then_some(value))
        .collect()
}

/// A sentinel without saved state only contacts the spec's `initial-primary`, so that must be the current primary.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_new_sentinels_find_the_set_through_the_primary() {
    in_parallel(servers(), |server| {
        let mut fleet = SentinelFleet::start(server, &sentinel_spec("", ""));
        let primary = fleet.fail_over();
        let others: Vec<String> =
            HOSTS.iter().filter(|host| **host != primary).map(|host| format!("{host:?}")).collect();
        let new_roles = format!("initial-primary = {primary:?}\nreplicas = [{}]", others.join(", "));
        fleet.testbed.roll_out(
            &sentinel_spec("", "").replace("initial-primary = \"a\"\nreplicas = [\"b\", \"c\"]", &new_roles),
        );
        fleet.testbed.stop_all(SENTINELS);
        for host in HOSTS {
            std::fs::remove_file(fleet.testbed.data_dir(SENTINELS, host).join("sentinel.conf")).unwrap();
            fleet.testbed.start(SENTINELS, host);
        }
        assert_eq!(fleet.wait_until_stable(), primary, "{server}");
        fleet.fail_over();
        println!("{server}: fresh sentinels failed over");
    });
}

/// Disconnects all sentinels from every server, and waits until each has both of its connections again.
#[track_caller]
fn reconnect_sentinels(fleet: &SentinelFleet) {
    // A sentinel has one connection for commands, and one for pub/sub.
    let expected = 2 * fleet.sentinels().count();
    let connections =
        |server: &RunningServer| server.command_text(&["CLIENT", "LIST"]).matches(" user=sentinel ").count();
    for (_, server) in fleet.testbed.servers() {
        wait::until("all sentinels are logged in", || connections(server) == expected);
        server.command(&["CLIENT", "KILL", "USER", "sentinel"]);
        wait::until("all sentinels are logged in again", || connections(server) == expected);
    }
}

/// Restarts each server or each sentinel. After each restart, all sentinels must be able to log in again.
fn restart_and_reconnect(fleet: &mut SentinelFleet, dir: &'static str) {
    for host in ["b", "c", "a"] {
        fleet.testbed.start(dir, host);
        reconnect_sentinels(fleet);
    }
}

/// A spec whose sentinels take their password from the environment variable `password`. `users` is extra TOML.
fn rotation_spec(password: &str, users: &str) -> String {
    // A longer `down-after-milliseconds`, because there must be no failover while servers are restarted.
    let spec = sentinel_spec("", "").replace("= 3000", "= 60000") + users;
    spec.replace("env = \"SENTINEL_PASSWORD\" } }\n", &format!("env = \"{password}\" }} }}\n"))
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_sentinels_can_always_log_in_while_their_password_is_rotated() {
    in_parallel(servers(), |server| {
        let both_passwords = "[ENGINE.cache.users.sentinel]\n\
                   password = [{ env = \"SENTINEL_PASSWORD\" }, { env = \"SENTINEL_PASSWORD_NEXT\" }]\n";
        let mut fleet = SentinelFleet::start(server, &rotation_spec("SENTINEL_PASSWORD", ""));
        reconnect_sentinels(&fleet);
        let [admin, replica, (name, old_password)] = SECRETS;

        // The servers accept both passwords.
        fleet.testbed.roll_out(&rotation_spec(name, both_passwords));
        fleet.testbed.write_secrets(&[
            admin,
            replica,
            (name, old_password),
            ("SENTINEL_PASSWORD_NEXT", "new"),
        ]);
        restart_and_reconnect(&mut fleet, SERVERS);

        // The sentinels switch to the new password.
        fleet.testbed.roll_out(&rotation_spec("SENTINEL_PASSWORD_NEXT", both_passwords));
        restart_and_reconnect(&mut fleet, SENTINELS);

        // The old password is removed.
        fleet.testbed.roll_out(&rotation_spec(name, ""));
        fleet.testbed.write_secrets(&[admin, replica, (name, "new")]);
        restart_and_reconnect(&mut fleet, SERVERS);
        // The sentinels' own files stay the same, but get the value from another variable.
        restart_and_reconnect(&mut fleet, SENTINELS);

        for (_, instance) in fleet.testbed.servers() {
            assert!(instance.try_command(&["AUTH", "sentinel", old_password]).is_err(), "{server}");
            assert!(instance.try_command(&["AUTH", "sentinel", "new"]).is_ok(), "{server}");
        }
        assert_eq!(fleet.wait_until_stable(), "a", "{server}");
        println!("{server}: sentinels logged in after each of twelve restarts");
    });
}
