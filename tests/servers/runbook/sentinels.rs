//! Changes of sentinel sets as described in docs/rollout.md.

use std::sync::Arc;

use super::ground::{Ground, HOSTS, Login, SENTINELS, SERVERS};
use super::links::{self, field};
use crate::support::fleet::{sentinel_field, wait_for_sentinel};
use crate::support::running::Running;
use crate::support::servers::{Engine, Server, Servers, in_parallel};
use crate::support::tls::Certificates;
use crate::support::wait;

/// A primary, two replicas and three sentinels; `KEYS` are additional lines in both tables.
const SET: &str = "[sentinels.main]\nengine = \"ENGINE\"\nversion = \"VERSION\"\nhosts = [\"a\", \"b\", \"c\"]\n\
    port = SENTINEL_PORT\nauth = { user = \"sentinel\", password = { env = \"SENTINEL_PASSWORD\" } }\nKEYS\n\
    [ENGINE.cache]\nversion = \"VERSION\"\nbuild = { defrag = false }\ntopology = \"sentinel\"\n\
    initial-primary = \"a\"\nreplicas = [\"b\", \"c\"]\nport = PORT\nsurvives = \"host\"\n\
    replication = { user = \"replica\", password = { env = \"REPLICA_PASSWORD\" } }\n\
    sentinel = { set = \"main\", quorum = 2, down-after-milliseconds = 3000, failover-timeout = 10000 }\nKEYS\n\
    [ENGINE.cache.config]\nrepl-diskless-sync-delay = 0\nsave = []\n\
    [ENGINE.cache.users.admin]\npasswords = [{ env = \"ADMIN_PASSWORD\" }]\nrules = \"~* +@all\"\n";

pub(crate) const SECRETS: [(&str, &str); 3] =
    [("ADMIN_PASSWORD", "hunter2"), ("REPLICA_PASSWORD", "r-pw"), ("SENTINEL_PASSWORD", "s-pw")];

/// Servers whose sentinels work differently.
fn servers() -> Vec<&'static Server> {
    Servers::wanted(&[(Engine::Redis, "7.0"), (Engine::Redis, "8.0"), (Engine::Valkey, "9.1")])
}

/// A running set whose members know each other.
struct Set {
    ground: Ground,
}

impl Set {
    #[track_caller]
    fn start(server: &'static Server, spec: &str) -> Self {
        Self::start_on(server, spec, &HOSTS)
    }

    /// The same, with servers on only some of the hosts.
    #[track_caller]
    fn start_on(server: &'static Server, spec: &str, hosts: &[&'static str]) -> Self {
        let mut ground = Ground::new(server);
        ground.login = Some(Login { user: Some("admin"), password: "hunter2".to_owned() });
        ground.roll_out(spec);
        ground.give_secrets(&SECRETS);
        let mut set = Set { ground };
        set.ground.start_all(SERVERS, hosts);
        links::wait_for(set.ground.on(SERVERS, "a"), hosts.len() - 1);
        set.ground.start_all(SENTINELS, &HOSTS);
        assert_eq!(set.settle(), "a");
        set
    }

    /// Restarts one server after the other, and waits for replication each time.
    #[track_caller]
    fn restart_each(&mut self, leader: &'static str) {
        let replicas = HOSTS.into_iter().filter(|host| *host != leader);
        for host in replicas.chain([leader]) {
            self.ground.start(SERVERS, host);
            links::reconnect(&self.ground, leader);
        }
    }

    fn sentinels(&self) -> impl Iterator<Item = &Running> {
        self.ground.all(SENTINELS).map(|(_, sentinel)| sentinel)
    }

    /// Whether every sentinel knows this server as the primary, all others as its replicas, and all other sentinels.
    fn is_complete_with_primary(&self, leader: &'static str) -> bool {
        let (servers, sentinels) = (self.ground.servers().count(), self.sentinels().count());
        let (replicas, others) = ((servers - 1).to_string(), (sentinels - 1).to_string());
        let address = Ground::address(leader).to_string();
        let knows = |sentinel: &Running| {
            let expected = [("ip", &address), ("num-slaves", &replicas), ("num-other-sentinels", &others)];
            let quorum = sentinel.try_command(&["SENTINEL", "CKQUORUM", SERVERS]);
            expected
                .iter()
                .all(|(name, value)| sentinel_field(sentinel, SERVERS, name).as_ref() == Some(value))
                && quorum.is_ok_and(|said| format!("{said:?}").contains(&format!("OK {sentinels} usable")))
        };
        links::fed(self.ground.on(SERVERS, leader)) == servers - 1 && self.sentinels().all(knows)
    }

    /// Waits until all servers follow one primary and all sentinels know everything, and returns the primary. On a
    /// busy machine, sentinels may consider a slow server dead, so the primary can change once more.
    #[track_caller]
    fn settle(&self) -> &'static str {
        let mut found = None;
        wait::until("one leads, and all know it", || {
            let leads = |host: &&'static str| {
                field(self.ground.on(SERVERS, host), "role").as_deref() == Some("master")
            };
            let mut leaders = self.ground.servers().map(|(host, _)| host).filter(leads);
            found =
                leaders.next().filter(|host| leaders.next().is_none() && self.is_complete_with_primary(host));
            found.is_some()
        });
        found.unwrap()
    }

    /// Kills the primary, waits until another server takes over, and restarts the old one. Returns the new primary.
    #[track_caller]
    fn fail_over(&mut self) -> &'static str {
        let old = self.settle();
        self.ground.crash(SERVERS, old);
        wait::until("another one leads", || {
            self.ground.servers().any(|(_, running)| field(running, "role").as_deref() == Some("master"))
        });
        self.ground.start(SERVERS, old);
        let new = self.settle();
        assert_ne!(new, old, "{}", self.ground.server);
        new
    }

    /// Waits until a sentinel knows the replicas, and only those other sentinels that run.
    #[track_caller]
    fn wait_until_forgotten(&self, host: &'static str) {
        let (servers, sentinels) = (self.ground.servers().count(), self.sentinels().count());
        wait_for_sentinel(self.ground.on(SENTINELS, host), SERVERS, servers - 1, sentinels - 1);
    }
}

/// A set with these lines for sentinels and servers in place of `KEYS`.
pub(crate) fn with(sentinels: &str, servers: &str) -> String {
    let (head, rest) = SET.split_once("KEYS").unwrap();
    format!("{head}{sentinels}{}", rest.replace("KEYS", servers))
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_set_moves_to_tls_and_back() {
    let certificates = Arc::new(Certificates::make());
    in_parallel(servers(), |server| {
        let tls = |more: &str| {
            let files = (certificates.cert(), certificates.key(), certificates.authority());
            let (cert, key, authority) = files;
            format!(
                "tls = {{ cert-file = {cert:?}, key-file = {key:?}, ca-cert-file = {authority:?}{more} }}"
            )
        };
        let plain = with("", "");
        let mut set = Set::start(server, &plain);
        // The primary is not the initial one.
        let leader = set.fail_over();
        set.ground.stop_all(SENTINELS);
        // First a second port that is not used yet, then replication uses it. No one is disconnected for longer than
        // a restart.
        set.ground.roll_out(&with("", &tls(", port = TLS_PORT, replication = false")));
        set.restart_each(leader);
        set.ground.roll_out(&with(&tls(""), &tls(", port = TLS_PORT")));
        set.restart_each(leader);
        set.ground.tls = Some(certificates.client());
        set.ground.start_all(SENTINELS, &HOSTS);
        set.ground.tls = None;
        assert_eq!(set.settle(), leader, "{server}");
        for sentinel in set.sentinels() {
            let port = sentinel_field(sentinel, SERVERS, "port");
            assert_eq!(port, Some(set.ground.tls_port().to_string()), "{server}");
        }
        let leader = set.fail_over();
        println!("{server}: moved to TLS, and failed over to {leader}");

        set.ground.stop_all(SENTINELS);
        set.ground.roll_out(&with("", &tls(", port = TLS_PORT, replication = false")));
        set.restart_each(leader);
        set.ground.start_all(SENTINELS, &HOSTS);
        assert_eq!(set.settle(), leader, "{server}");
        set.ground.roll_out(&plain);
        set.ground.stop_all(SENTINELS);
        set.restart_each(leader);
        set.ground.start_all(SENTINELS, &HOSTS);
        assert_eq!(set.settle(), leader, "{server}");
        println!("{server}: moved back");
    });
}

/// A new node follows the current primary and not the initial one.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_node_is_added_after_a_failover() {
    in_parallel(servers(), |server| {
        let two = with("", "").replace("replicas = [\"b\", \"c\"]", "replicas = [\"b\"]");
        let mut set = Set::start_on(server, &two, &HOSTS[..2]);
        assert_eq!(set.fail_over(), "b", "{server}");
        set.ground.roll_out(&with("", ""));
        set.ground.start(SERVERS, "c");
        assert_eq!(set.settle(), "b", "{server}");
        // So does the new host of the initial primary.
        set.ground.stop(SERVERS, "a");
        std::fs::remove_dir_all(set.ground.data(SERVERS, "a")).unwrap();
        set.ground.start(SERVERS, "a");
        assert_eq!(set.settle(), "b", "{server}");
        let said = set.ground.bootstrap("admin", "hunter2");
        assert!(said.contains("nothing was changed"), "{server}: {said}");
        // Sentinels learn about it from the primary, and it can take over. It keeps its role after a restart.
        set.ground.start(SERVERS, "c");
        assert_eq!(set.settle(), "b", "{server}");
        set.ground.on(SERVERS, "a").command(&["CONFIG", "SET", "replica-priority", "0"]);
        for sentinel in set.sentinels() {
            wait::until("the sentinel knows which replicas cannot take over", || {
                let answer = sentinel.try_command(&["SENTINEL", "SLAVES", SERVERS]);
                answer.is_ok_and(|said| priorities(said).contains(&"0".to_owned()))
            });
        }
        assert_eq!(set.fail_over(), "c", "{server}");
        println!("{server}: a node added after a failover leads after the next");
    });
}

/// The priorities of replicas in SENTINEL SLAVES.
fn priorities(said: redis::Value) -> Vec<String> {
    let replicas: Vec<Vec<(String, String)>> = redis::from_redis_value(said).unwrap();
    replicas
        .into_iter()
        .flatten()
        .filter_map(|(name, value)| (name == "slave-priority").then_some(value))
        .collect()
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_sentinel_is_removed_from_a_set() {
    in_parallel(servers(), |server| {
        let mut set = Set::start(server, &with("", ""));
        // A failover needs both of two sentinels, so no host may fail.
        let two = with("", "").replacen("hosts = [\"a\", \"b\", \"c\"]", "hosts = [\"a\", \"b\"]", 1);
        set.ground.roll_out(&two.replace("survives = \"host\"", "survives = \"nothing\""));
        set.ground.stop(SENTINELS, "c");
        for host in ["a", "b"] {
            assert_eq!(
                sentinel_field(set.ground.on(SENTINELS, host), SERVERS, "num-other-sentinels").as_deref(),
                Some("2")
            );
        }
        for host in ["a", "b"] {
            set.ground.on(SENTINELS, host).command(&["SENTINEL", "RESET", "*"]);
            set.wait_until_forgotten(host);
        }
        set.settle();
        // It stays like this after a restart.
        for host in ["a", "b"] {
            set.ground.start(SENTINELS, host);
        }
        set.settle();
        set.fail_over();
        println!("{server}: two of three sentinels failed over");
    });
}

/// New sentinels only ask the server in the spec.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn new_sentinels_find_the_set_through_the_primary() {
    in_parallel(servers(), |server| {
        let mut set = Set::start(server, &with("", ""));
        let leader = set.fail_over();
        let others: Vec<String> =
            HOSTS.iter().filter(|host| **host != leader).map(|host| format!("{host:?}")).collect();
        let now = format!("initial-primary = {leader:?}\nreplicas = [{}]", others.join(", "));
        set.ground
            .roll_out(&with("", "").replace("initial-primary = \"a\"\nreplicas = [\"b\", \"c\"]", &now));
        set.ground.stop_all(SENTINELS);
        for host in HOSTS {
            std::fs::remove_file(set.ground.data(SENTINELS, host).join("sentinel.conf")).unwrap();
            set.ground.start(SENTINELS, host);
        }
        assert_eq!(set.settle(), leader, "{server}");
        set.fail_over();
        println!("{server}: fresh sentinels failed over");
    });
}

/// Disconnects all sentinels from every server, and waits until each has both of its connections again.
#[track_caller]
fn sentinels_log_in_again(set: &Set) {
    let expected = 2 * set.sentinels().count();
    let connections = |server: &Running| server.text(&["CLIENT", "LIST"]).matches(" user=sentinel ").count();
    for (_, server) in set.ground.servers() {
        wait::until("all sentinels are logged in", || connections(server) == expected);
        server.command(&["CLIENT", "KILL", "USER", "sentinel"]);
        wait::until("all sentinels are logged in again", || connections(server) == expected);
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn sentinels_can_always_log_in_while_their_password_is_rotated() {
    in_parallel(servers(), |server| {
        // There must be no failover while servers are restarted.
        let spec = |password: &str, users: &str| {
            let spec = with("", "").replace("= 3000", "= 60000") + users;
            spec.replace("env = \"SENTINEL_PASSWORD\" } }\n", &format!("env = \"{password}\" }} }}\n"))
        };
        let two = "[ENGINE.cache.users.sentinel]\n\
                   passwords = [{ env = \"SENTINEL_PASSWORD\" }, { env = \"SENTINEL_PASSWORD_NEXT\" }]\n";
        let mut set = Set::start(server, &spec("SENTINEL_PASSWORD", ""));
        sentinels_log_in_again(&set);
        let [admin, replica, (name, _)] = SECRETS;
        let all = |set: &mut Set, folder: &'static str| {
            for host in ["b", "c", "a"] {
                set.ground.start(folder, host);
                sentinels_log_in_again(set);
            }
        };
        set.ground.roll_out(&spec(name, two));
        set.ground.give_secrets(&[admin, replica, SECRETS[2], ("SENTINEL_PASSWORD_NEXT", "new")]);
        all(&mut set, SERVERS);
        set.ground.roll_out(&spec("SENTINEL_PASSWORD_NEXT", two));
        all(&mut set, SENTINELS);
        set.ground.roll_out(&spec(name, ""));
        set.ground.give_secrets(&[admin, replica, (name, "new")]);
        all(&mut set, SERVERS);
        // The sentinels' own files stay the same, but get the value from another variable.
        all(&mut set, SENTINELS);
        for (_, running) in set.ground.servers() {
            let works = |password: &str| running.try_command(&["AUTH", "sentinel", password]).is_ok();
            assert_eq!([SECRETS[2].1, "new"].map(works), [false, true], "{server}");
        }
        assert_eq!(set.settle(), "a", "{server}");
        println!("{server}: sentinels logged in after each of twelve restarts");
    });
}
