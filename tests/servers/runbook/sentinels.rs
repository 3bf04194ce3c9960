//! Changes of sentinel sets as described in docs/rollout.md.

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
    [ENGINE.cache.users.admin]\npasswords = [{ env = \"ADMIN_PASSWORD\" }]\nrules = \"~* +@all\"\n";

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
        let (servers, sentinels) = (self.testbed.servers().count(), self.sentinels().count());
        let (replicas, others) = ((servers - 1).to_string(), (sentinels - 1).to_string());
        let address = Testbed::address(primary).to_string();
        let knows = |sentinel: &RunningServer| {
            let expected = [("ip", &address), ("num-slaves", &replicas), ("num-other-sentinels", &others)];
            let quorum = sentinel.try_command(&["SENTINEL", "CKQUORUM", SERVERS]);
            expected
                .iter()
                .all(|(name, value)| sentinel_master_field(sentinel, SERVERS, name).as_ref() == Some(value))
                && quorum
                    .is_ok_and(|printed| format!("{printed:?}").contains(&format!("OK {sentinels} usable")))
        };
        replication::online_replicas(self.testbed.node(SERVERS, primary)) == servers - 1
            && self.sentinels().all(knows)
    }

    /// Waits until there is one primary and the sentinels have discovered all nodes, and returns the primary. On a busy
    /// machine, sentinels may consider a slow server dead, so the primary can change once more.
    #[track_caller]
    fn wait_until_stable(&self) -> &'static str {
        let mut found = None;
        wait::until("one is primary, and all know it", || {
            let is_primary = |host: &&'static str| {
                replication_field(self.testbed.node(SERVERS, host), "role").as_deref() == Some("master")
            };
            let mut primaries = self.testbed.servers().map(|(host, _)| host).filter(is_primary);
            found = primaries
                .next()
                .filter(|host| primaries.next().is_none() && self.is_complete_with_primary(host));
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
            self.testbed
                .servers()
                .any(|(_, instance)| replication_field(instance, "role").as_deref() == Some("master"))
        });
        self.testbed.start(SERVERS, old);
        let new = self.wait_until_stable();
        assert_ne!(new, old, "{}", self.testbed.server);
        new
    }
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
        let tls = |extra: &str| {
            let files = (certificates.cert(), certificates.key(), certificates.ca_cert());
            let (cert, key, ca_cert) = files;
            format!("tls = {{ cert-file = {cert:?}, key-file = {key:?}, ca-cert-file = {ca_cert:?}{extra} }}")
        };
        let plain = sentinel_spec("", "");
        let mut fleet = SentinelFleet::start(server, &plain);
        // The primary is not the initial one.
        let primary = fleet.fail_over();
        fleet.testbed.stop_all(SENTINELS);
        // First a second port that is not used yet, then replication uses it. No one is disconnected for longer than
        // a restart.
        fleet.testbed.roll_out(&sentinel_spec("", &tls(", port = TLS_PORT, replication = false")));
        fleet.restart_each(primary);
        fleet.testbed.roll_out(&sentinel_spec(&tls(""), &tls(", port = TLS_PORT")));
        fleet.restart_each(primary);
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

        fleet.testbed.stop_all(SENTINELS);
        fleet.testbed.roll_out(&sentinel_spec("", &tls(", port = TLS_PORT, replication = false")));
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
        // Sentinels learn about it from the primary, and it can take over. It keeps its role after a restart.
        fleet.testbed.start(SERVERS, "c");
        assert_eq!(fleet.wait_until_stable(), "b", "{server}");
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
    let expected = 2 * fleet.sentinels().count();
    let connections =
        |server: &RunningServer| server.command_text(&["CLIENT", "LIST"]).matches(" user=sentinel ").count();
    for (_, server) in fleet.testbed.servers() {
        wait::until("all sentinels are logged in", || connections(server) == expected);
        server.command(&["CLIENT", "KILL", "USER", "sentinel"]);
        wait::until("all sentinels are logged in again", || connections(server) == expected);
    }
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_sentinels_can_always_log_in_while_their_password_is_rotated() {
    in_parallel(servers(), |server| {
        // There must be no failover while servers are restarted.
        let spec = |password: &str, users: &str| {
            let spec = sentinel_spec("", "").replace("= 3000", "= 60000") + users;
            spec.replace("env = \"SENTINEL_PASSWORD\" } }\n", &format!("env = \"{password}\" }} }}\n"))
        };
        let two = "[ENGINE.cache.users.sentinel]\n\
                   passwords = [{ env = \"SENTINEL_PASSWORD\" }, { env = \"SENTINEL_PASSWORD_NEXT\" }]\n";
        let mut fleet = SentinelFleet::start(server, &spec("SENTINEL_PASSWORD", ""));
        reconnect_sentinels(&fleet);
        let [admin, replica, (name, _)] = SECRETS;
        let restart_all = |fleet: &mut SentinelFleet, dir: &'static str| {
            for host in ["b", "c", "a"] {
                fleet.testbed.start(dir, host);
                reconnect_sentinels(fleet);
            }
        };
        fleet.testbed.roll_out(&spec(name, two));
        fleet.testbed.write_secrets(&[admin, replica, SECRETS[2], ("SENTINEL_PASSWORD_NEXT", "new")]);
        restart_all(&mut fleet, SERVERS);
        fleet.testbed.roll_out(&spec("SENTINEL_PASSWORD_NEXT", two));
        restart_all(&mut fleet, SENTINELS);
        fleet.testbed.roll_out(&spec(name, ""));
        fleet.testbed.write_secrets(&[admin, replica, (name, "new")]);
        restart_all(&mut fleet, SERVERS);
        // The sentinels' own files stay the same, but get the value from another variable.
        restart_all(&mut fleet, SENTINELS);
        for (_, instance) in fleet.testbed.servers() {
            let works = |password: &str| instance.try_command(&["AUTH", "sentinel", password]).is_ok();
            assert_eq!([SECRETS[2].1, "new"].map(works), [false, true], "{server}");
        }
        assert_eq!(fleet.wait_until_stable(), "a", "{server}");
        println!("{server}: sentinels logged in after each of twelve restarts");
    });
}
