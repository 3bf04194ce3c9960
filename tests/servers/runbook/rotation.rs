//! Rotates passwords as described in docs/secrets.md. Clients and replicas that follow the steps are never locked
//! out.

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
    "[ENGINE.cache.users.admin]\npasswords = [{ env = \"ADMIN_PASSWORD\" }]\nrules = \"~* +@all\"\n";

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

/// Installs secrets on the hosts, together with the password of the test's admin user.
fn install_secrets(testbed: &Testbed, secrets: &[(&str, &str)]) {
    testbed.write_secrets(&[&[("ADMIN_PASSWORD", "hunter2")], secrets].concat());
}

/// Restarts one server after the other. After each restart, replicas log in, and `verify` checks each server; it gets
/// whether the server was restarted, and the server.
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

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_user_has_two_passwords_while_one_is_rotated() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let spec = |passwords: &str| {
            format!(
                "{DEPLOYMENT}replication = {{ user = \"replica\", password = {{ env = \"REPLICA_PASSWORD\" }} }}\n{CONFIG}\
                 {ADMIN}[ENGINE.cache.users.app]\npasswords = [{passwords}]\nrules = \"~app:* +@read\"\n"
            )
        };
        let one_password = spec("{ env = \"APP_PASSWORD\" }");
        let two_passwords = spec("{ env = \"APP_PASSWORD\" }, { env = \"APP_PASSWORD_NEXT\" }");
        let mut testbed = with_admin(server);
        let replica = ("REPLICA_PASSWORD", "its own");
        let accepts = |expected: [bool; 2]| {
            move |instance: &RunningServer| {
                let found = [OLD, NEW].map(|password| can_log_in(instance, "app", password));
                assert_eq!(found, expected, "{server} on {}: the old one, the new one", instance.port());
            }
        };
        let (only_old, both, only_new) =
            (accepts([true, false]), accepts([true, true]), accepts([false, true]));

        testbed.roll_out(&one_password);
        install_secrets(&testbed, &[replica, ("APP_PASSWORD", OLD)]);
        testbed.start_all(SERVERS, &HOSTS);
        testbed.servers().for_each(|(_, instance)| only_old(instance));

        // Steps 1 and 2. The old one always works on every server.
        testbed.roll_out(&two_passwords);
        install_secrets(&testbed, &[replica, ("APP_PASSWORD", OLD), ("APP_PASSWORD_NEXT", NEW)]);
        testbed.servers().for_each(|(_, instance)| only_old(instance));
        restart_each(
            &mut testbed,
            |restarted, instance| if restarted { both(instance) } else { only_old(instance) },
        );
        restart_each(&mut testbed, |_, instance| both(instance));

        // Step 3 is for clients. Step 4: the new one always works on every server.
        testbed.roll_out(&one_password);
        install_secrets(&testbed, &[replica, ("APP_PASSWORD", NEW)]);
        restart_each(
            &mut testbed,
            |restarted, instance| if restarted { only_new(instance) } else { both(instance) },
        );
        restart_each(&mut testbed, |_, instance| only_new(instance));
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
    passwords = [{ env = \"REPLICA_PASSWORD\" }, { env = \"REPLICA_PASSWORD_NEXT\" }]\n";

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_replicas_can_always_log_in_while_their_password_is_rotated() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let mut testbed = start_with_old_password(server);

        let assert_masterauth = |instance: &RunningServer, password: &str| {
            assert_eq!(masterauth(instance), password, "{server}");
        };
        testbed.roll_out(&replication_spec("REPLICA_PASSWORD", USER_WITH_TWO_PASSWORDS));
        install_secrets(&testbed, &BOTH_PASSWORDS);
        restart_each(&mut testbed, |_, instance| assert_masterauth(instance, OLD));
        testbed.roll_out(&replication_spec("REPLICA_PASSWORD_NEXT", USER_WITH_TWO_PASSWORDS));
        restart_each(&mut testbed, |restarted, instance| {
            assert_masterauth(instance, if restarted { NEW } else { OLD });
        });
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
        let link = |testbed: &Testbed| {
            replication::replication_field(testbed.node(SERVERS, "b"), "master_link_status").unwrap()
        };
        wait::until("its login is refused", || testbed.node(SERVERS, "b").log().contains("WRONGPASS"));
        assert_eq!(link(&testbed), "down", "{server}");
        testbed.start(SERVERS, "a");
        wait::until("it is let in", || link(&testbed) == "up");
    });
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_one_password_for_all_is_rotated_through_the_default_user() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let spec = |password: &str, users: &str| {
            format!("{DEPLOYMENT}replication = {{ password = {{ env = \"{password}\" }} }}\n{CONFIG}{users}")
        };
        let two_passwords = "[ENGINE.cache.users.default]\npasswords = [{ env = \"SHARED\" }, { env = \"SHARED_NEXT\" }]\n\
                   rules = \"~* CHANNELS+@all\"\n";
        // Redis 6.0 has no rules for channels.
        let channels = if server.version.0 == 6 && server.version.1 == 0 { "" } else { "&* " };
        let two_passwords = two_passwords.replace("CHANNELS", channels);
        let mut testbed = Testbed::new(server);
        let as_default = |password: &str| Some(Login { user: None, password: password.to_owned() });
        testbed.login = as_default(OLD);
        testbed.roll_out(&spec("SHARED", ""));
        testbed.write_secrets(&[("SHARED", OLD)]);
        testbed.start_all(SERVERS, &HOSTS);
        replication::reconnect_replicas(&testbed, "a");
        let passwords = |instance: &RunningServer, expected: [bool; 2]| {
            assert_eq!(
                [OLD, NEW].map(|password| can_log_in(instance, "default", password)),
                expected,
                "{server}"
            );
        };

        testbed.roll_out(&spec("SHARED", &two_passwords));
        testbed.write_secrets(&[("SHARED", OLD), ("SHARED_NEXT", NEW)]);
        restart_each(&mut testbed, |restarted, instance| passwords(instance, [true, restarted]));
        // Clients and replicas switch to the new password.
        testbed.login = as_default(NEW);
        testbed.roll_out(&spec("SHARED_NEXT", &two_passwords));
        restart_each(&mut testbed, |_, instance| passwords(instance, [true, true]));
        // The user is removed, and `requirepass` sets the password again.
        testbed.roll_out(&spec("SHARED", ""));
        testbed.write_secrets(&[("SHARED", NEW)]);
        restart_each(&mut testbed, |restarted, instance| passwords(instance, [!restarted, true]));
        println!("{server}: one password for all rotated in nine restarts");
    });
}

/// The password that a server uses on its primary.
fn masterauth(instance: &RunningServer) -> String {
    let printed: Vec<String> =
        redis::from_redis_value(instance.command(&["CONFIG", "GET", "masterauth"])).unwrap();
    printed[1].clone()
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
