//! Rotates passwords as described in docs/secrets.md. Clients and replicas that follow the steps are never locked
//! out.
//!
//! `Testbed::roll_out` installs the files of a spec without restarting anything, and fills in `ENGINE`, `VERSION` and
//! `PORT`. `Testbed::start` restarts a server that already runs. Host `a` is always the primary.

use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Server, Servers, in_parallel};
use cachewright_test_servers::wait;

use super::replication;
use super::testbed::{HOSTS, Login, SERVERS, Testbed};

/// A primary and two replicas.
const DEPLOYMENT: &str = "[ENGINE.cache]\nversion = \"VERSION\"\nbuild = { tls = false, defrag = false }\n\
    topology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\", \"c\"]\nport = PORT\nsurvives = \"nothing\"\n";

const CONFIG: &str = "[ENGINE.cache.config]\nrepl-diskless-sync-delay = 0\nsave = []\n";

/// The ACL user that the test authenticates as, in deployments that have users.
const ADMIN: &str =
    "[ENGINE.cache.users.admin]\npassword = [{ env = \"ADMIN_PASSWORD\" }]\nrules = \"~* +@all\"\n";

/// The order in which servers are restarted: replicas first.
const REPLICAS_FIRST: [&str; 3] = ["b", "c", "a"];

const OLD: &str = "the-old-password";
const NEW: &str = "the-new-password";

fn with_admin(server: &'static Server) -> Testbed {
    let mut testbed = Testbed::new(server);
    testbed.login = Some(Login { user: Some("admin"), password: "hunter2".to_owned() });
    testbed
}

fn can_log_in(instance: &RunningServer, user: &str, password: &str) -> bool {
    instance.try_command(&["AUTH", user, password]).is_ok()
}

/// The passwords that a user accepts.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Accepts {
    Neither,
    Old,
    New,
    Both,
}

#[track_caller]
fn assert_accepts(instance: &RunningServer, user: &str, expected: Accepts) {
    let found = match [OLD, NEW].map(|password| can_log_in(instance, user, password)) {
        [false, false] => Accepts::Neither,
        [true, false] => Accepts::Old,
        [false, true] => Accepts::New,
        [true, true] => Accepts::Both,
    };
    assert_eq!(found, expected, "{} on {}", instance.server(), instance.port());
}

/// Installs secrets on the hosts, together with the password of the test's admin user.
fn install_secrets(testbed: &Testbed, secrets: &[(&str, &str)]) {
    testbed.write_secrets(&[&[("ADMIN_PASSWORD", "hunter2")], secrets].concat());
}

/// Restarts one server after the other. After each restart, the replicas must log in again, and
/// `verify(restarted, server)` checks each of the three servers.
#[track_caller]
fn restart_each(testbed: &mut Testbed, verify: impl Fn(bool, &RunningServer)) {
    for (index, host) in REPLICAS_FIRST.into_iter().enumerate() {
        testbed.start(SERVERS, host);
        replication::reconnect_replicas(testbed, "a");
        for (other_host, instance) in testbed.servers() {
            verify(REPLICAS_FIRST[..=index].contains(&other_host), instance);
        }
    }
}

/// Restarts each server. `user` must accept `before` on the servers that have not restarted yet, and `after` on the
/// others.
#[track_caller]
fn restart_and_expect(testbed: &mut Testbed, user: &str, before: Accepts, after: Accepts) {
    restart_each(testbed, |restarted, instance| {
        assert_accepts(instance, user, if restarted { after } else { before });
    });
}

/// A deployment with a user `app` that has these passwords.
fn app_spec(passwords: &str) -> String {
    format!(
        "{DEPLOYMENT}replication = {{ user = \"replica\", password = {{ env = \"REPLICA_PASSWORD\" }} }}\n{CONFIG}\
         {ADMIN}[ENGINE.cache.users.app]\npassword = [{passwords}]\nrules = \"~app:* +@read\"\n"
    )
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_user_has_two_passwords_while_one_is_rotated() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let one_password = app_spec("{ env = \"APP_PASSWORD\" }");
        let two_passwords = app_spec("{ env = \"APP_PASSWORD\" }, { env = \"APP_PASSWORD_NEXT\" }");
        let mut testbed = with_admin(server);
        let replica = ("REPLICA_PASSWORD", "its own");

        testbed.roll_out(&one_password);
        install_secrets(&testbed, &[replica, ("APP_PASSWORD", OLD)]);
        testbed.start_all(SERVERS, &HOSTS);
        testbed.servers().for_each(|(_, instance)| assert_accepts(instance, "app", Accepts::Old));

        // Steps 1 and 2. The old password always works on every server.
        testbed.roll_out(&two_passwords);
        install_secrets(&testbed, &[replica, ("APP_PASSWORD", OLD), ("APP_PASSWORD_NEXT", NEW)]);
        testbed.servers().for_each(|(_, instance)| assert_accepts(instance, "app", Accepts::Old));
        restart_and_expect(&mut testbed, "app", Accepts::Old, Accepts::Both);
        // Another restart must change nothing.
        restart_and_expect(&mut testbed, "app", Accepts::Both, Accepts::Both);

        // Step 3 is for clients. Step 4: the new password always works on every server.
        testbed.roll_out(&one_password);
        install_secrets(&testbed, &[replica, ("APP_PASSWORD", NEW)]);
        restart_and_expect(&mut testbed, "app", Accepts::Both, Accepts::New);
        restart_and_expect(&mut testbed, "app", Accepts::New, Accepts::New);
        println!("{server}: a user's password rotated, each server restarted four times");
    });
}

/// A deployment whose replicas take their password from the environment variable `password`. `users` is extra TOML.
fn replication_spec(password: &str, users: &str) -> String {
    format!(
        "{DEPLOYMENT}replication = {{ user = \"replica\", password = {{ env = \"{password}\" }} }}\n{CONFIG}{ADMIN}{users}"
    )
}

/// The replicas' user with two passwords.
const USER_WITH_TWO_PASSWORDS: &str = "[ENGINE.cache.users.replica]\n\
    password = [{ env = \"REPLICA_PASSWORD\" }, { env = \"REPLICA_PASSWORD_NEXT\" }]\n";

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_replicas_can_always_log_in_while_their_password_is_rotated() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let mut testbed = start_with_old_password(server);

        // All servers accept both passwords.
        testbed.roll_out(&replication_spec("REPLICA_PASSWORD", USER_WITH_TWO_PASSWORDS));
        install_secrets(&testbed, &BOTH_PASSWORDS);
        restart_each(&mut testbed, |_, instance| assert_masterauth(instance, OLD));

        // The replicas switch to the new password.
        testbed.roll_out(&replication_spec("REPLICA_PASSWORD_NEXT", USER_WITH_TWO_PASSWORDS));
        restart_each(&mut testbed, |restarted, instance| {
            assert_masterauth(instance, if restarted { NEW } else { OLD });
        });

        // The old password is removed.
        testbed.roll_out(&replication_spec("REPLICA_PASSWORD", ""));
        install_secrets(&testbed, &[("REPLICA_PASSWORD", NEW)]);
        restart_each(&mut testbed, |restarted, instance| {
            assert_masterauth(instance, NEW);
            assert_eq!(can_log_in(instance, "replica", OLD), !restarted, "{server}");
        });
        println!("{server}: replicas logged in after each of nine restarts");
    });
}

/// Why the order matters: a replica with the new password is locked out until its primary has it too.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_replica_is_locked_out_by_a_password_that_its_primary_does_not_know() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let mut testbed = with_admin(server);
        // A primary that saves nothing does not start while a replica refuses to report its data.
        let saving = replication_spec("REPLICA_PASSWORD", "").replace("save = []", "save = [\"3600 1\"]");
        testbed.roll_out(&saving);
        install_secrets(&testbed, &[("REPLICA_PASSWORD", OLD)]);
        testbed.start_all(SERVERS, &HOSTS);
        replication::wait_for_replicas(testbed.node(SERVERS, "a"), 2);
        install_secrets(&testbed, &[("REPLICA_PASSWORD", NEW)]);
        testbed.start(SERVERS, "b");
        wait::until("its login is refused", || testbed.node(SERVERS, "b").log().contains("WRONGPASS"));
        assert_eq!(link_status(&testbed, "b"), "down", "{server}");
        testbed.start(SERVERS, "a");
        wait::until("it is let in", || link_status(&testbed, "b") == "up");
    });
}

/// Like [`replication_spec`], but replicas and clients share the password of the default user.
fn shared_password_spec(password: &str, users: &str) -> String {
    format!("{DEPLOYMENT}replication = {{ password = {{ env = \"{password}\" }} }}\n{CONFIG}{users}")
}

fn default_login(password: &str) -> Login {
    Login { user: None, password: password.to_owned() }
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_one_password_for_all_is_rotated_through_the_default_user() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let two_passwords = "[ENGINE.cache.users.default]\npassword = [{ env = \"SHARED\" }, { env = \"SHARED_NEXT\" }]\n\
                   rules = \"~* CHANNELS+@all\"\n";
        // Redis 6.0 has no rules for channels.
        let channels = if server.version.0 == 6 && server.version.1 == 0 { "" } else { "&* " };
        let two_passwords = two_passwords.replace("CHANNELS", channels);
        let mut testbed = Testbed::new(server);
        testbed.login = Some(default_login(OLD));
        testbed.roll_out(&shared_password_spec("SHARED", ""));
        testbed.write_secrets(&[("SHARED", OLD)]);
        testbed.start_all(SERVERS, &HOSTS);
        replication::reconnect_replicas(&testbed, "a");

        // The spec declares the default user, with both passwords.
        testbed.roll_out(&shared_password_spec("SHARED", &two_passwords));
        testbed.write_secrets(&[("SHARED", OLD), ("SHARED_NEXT", NEW)]);
        restart_and_expect(&mut testbed, "default", Accepts::Old, Accepts::Both);

        // Clients and replicas switch to the new password.
        testbed.login = Some(default_login(NEW));
        testbed.roll_out(&shared_password_spec("SHARED_NEXT", &two_passwords));
        restart_and_expect(&mut testbed, "default", Accepts::Both, Accepts::Both);

        // The user is removed, and `requirepass` sets the password again.
        testbed.roll_out(&shared_password_spec("SHARED", ""));
        testbed.write_secrets(&[("SHARED", NEW)]);
        restart_and_expect(&mut testbed, "default", Accepts::Both, Accepts::New);

        println!("{server}: one password for all rotated in nine restarts");
    });
}

/// Checks the password with which a server logs in to its primary.
#[track_caller]
fn assert_masterauth(instance: &RunningServer, password: &str) {
    let reply: Vec<String> =
        redis::from_redis_value(instance.command(&["CONFIG", "GET", "masterauth"])).unwrap();
    assert_eq!(reply[1], password, "{}", instance.server());
}

/// The `master_link_status` of a replica.
fn link_status(testbed: &Testbed, host: &'static str) -> String {
    replication::replication_field(testbed.node(SERVERS, host), "master_link_status").unwrap()
}

const BOTH_PASSWORDS: [(&str, &str); 2] = [("REPLICA_PASSWORD", OLD), ("REPLICA_PASSWORD_NEXT", NEW)];

fn start_with_old_password(server: &'static Server) -> Testbed {
    let mut testbed = with_admin(server);
    testbed.roll_out(&replication_spec("REPLICA_PASSWORD", ""));
    install_secrets(&testbed, &BOTH_PASSWORDS[..1]);
    testbed.start_all(SERVERS, &HOSTS);
    replication::reconnect_replicas(&testbed, "a");
    testbed
}
