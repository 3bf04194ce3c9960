//! The observer is the read-only ACL user that `drift` logs in with. Its permissions must be sufficient, and each of them
//! must be needed.
//!
//! In these tests, the password `{ env = "NAME" }` has the value `secret-of-env:NAME`.

use cachewright_servers::catalog::sentinel::behaviour;
use cachewright_servers::text::acl::write_rule;
use cachewright_test_fleets::local_fleet::{LocalFleet, link_replicas, start_all};
use cachewright_test_servers::fleet::wait_for_sentinel;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::wait;

use super::fixes;
use super::fixture::{DriftOptions, differences, render, version_and_build};
use super::sent_commands::{parse_commands, recording_proxy};
use crate::support::cli::{cachewright, capture};

const OBSERVER: &str = "observer = { user = \"cachewright\", password = { env = \"OBSERVER\" } }\n";

/// The observer's ACL rules that grant a command, such as `+info`.
fn observer_permissions(users: &[cachewright_model::User]) -> Vec<String> {
    let observer = users.iter().find(|user| user.name.value == "cachewright").unwrap();
    let rules = observer.rules.iter().filter_map(|rule| write_rule(&rule.value).ok());
    let rules = rules.map(String::from_utf8_lossy_owned);
    rules.filter(|rule| rule.starts_with('+')).collect()
}

/// Replaces the commands that the observer may run.
fn set_observer_permissions(instance: &RunningServer, rules: &[&str]) {
    let mut command = vec!["ACL", "SETUSER", "cachewright", "-@all"];
    command.extend(rules);
    instance.command(&command);
}

/// Revokes each permission in turn, and checks that drift then fails to read something.
fn assert_each_is_required(fleet: &LocalFleet, instance: &RunningServer, node: &str, permissions: &[String]) {
    let server = instance.server();
    let all: Vec<&str> = permissions.iter().map(String::as_str).collect();
    for permission in &all {
        let others: Vec<&str> = all.iter().filter(|other| *other != permission).copied().collect();
        set_observer_permissions(instance, &others);
        let reported = differences(fleet, &DriftOptions::default());
        let is_unreadable = |line: &String| {
            line.starts_with(node)
                && (line.contains(": unreadable ") || line.contains("the user lacks a permission"))
        };
        assert!(reported.iter().any(is_unreadable), "{server}: without {permission}: {reported:?}");
    }
    set_observer_permissions(instance, &all);
    assert_eq!(differences(fleet, &DriftOptions::default()), [""; 0], "{server}");
}

/// Starts the one server of a deployment that has an observer. `extra_toml` continues the table of the deployment.
fn start_with_observer(
    server: &'static Server,
    engine: &str,
    extra_toml: &str,
) -> (LocalFleet, RunningServer, Port) {
    let port = Port::reserve();
    let fleet = render(&format!(
        "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
         [{engine}.one]\nhosts = [\"a\"]\nport = {}\n{}{OBSERVER}{extra_toml}",
        port.number(),
        version_and_build(server)
    ));
    let deployment = &fleet.model.deployments[0];
    let launch = fleet.launch(server, deployment, &deployment.nodes[0]);
    let instance = launch.login(None, "secret-of-env:P").start();
    (fleet, instance, port)
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_observer_can_compare_a_server() {
    for server in Servers::redis_and_valkey() {
        let engine = server.engine.name();
        let extra_toml =
            format!("topology = \"standalone\"\n[{engine}.one.config]\nrequirepass = {{ env = \"P\" }}\n");
        let (fleet, instance, _port) = start_with_observer(server, engine, &extra_toml);
        assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}");

        // The observer cannot change settings, so the suggested commands must log in as another user.
        instance.command(&["CONFIG", "SET", "hz", "20"]);
        fixes::run(server, &fixes::suggested(&fleet, &[]).join("\n"));
        assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}");

        let permissions = observer_permissions(&fleet.model.deployments[0].users);
        assert_each_is_required(&fleet, &instance, "one/a", &permissions);
        println!("{server}: {} permissions, each needed", permissions.len());
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_hourly_job_only_needs_the_password_of_the_observer() {
    let toml = "topology = \"standalone\"\nconfig.requirepass.env = \"P\"\n";
    let (fleet, instance, _port) = start_with_observer(Servers::get(Engine::Redis, "7.4"), "redis", toml);
    let drift = || {
        let mut command = cachewright();
        command.args(["drift", fixes::SPEC_FILE_NAME, "--all"]).current_dir(fleet.root());
        capture(command.env("OBSERVER", "secret-of-env:OBSERVER"))
    };
    let clean = drift();
    assert_eq!(clean.code, Some(0), "{clean:?}");
    assert!(
        clean.out.starts_with("not compared: ") && clean.out.contains("variable P is not set"),
        "{clean:?}"
    );

    // Even without the value of `P`, `drift` notices an added password, and a user without any.
    instance.command(&["ACL", "SETUSER", "default", ">backdoor"]);
    assert!(drift().out.contains("2 passwords → 1 password"), "{:?}", drift());
    instance.command(&["ACL", "SETUSER", "default", "nopass"]);
    assert_eq!(drift().code, Some(1));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_open_server_stays_open_with_an_observer() {
    for server in Servers::redis_and_valkey() {
        let (fleet, instance, _port) =
            start_with_observer(server, server.engine.name(), "topology = \"standalone\"\n");
        assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}");
        let open = redis::Client::open(format!("redis://{}/", instance.socket_addr())).unwrap();
        redis::cmd("SET").arg("k").arg("v").query::<()>(&mut open.get_connection().unwrap()).unwrap();
    }
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_the_observer_can_compare_a_cluster() {
    for server in Servers::redis_and_valkey() {
        let ports = Port::reserve_range(3, true);
        let engine = server.engine.name();
        let fleet = render(&format!(
            "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
             [{engine}.one]\nhosts = [\"a\", \"a\", \"a\"]\nport = {}\ntopology = \"cluster\"\nshards = 3\n{}{OBSERVER}\
             survives = \"nothing\"\n[{engine}.one.config]\nrequirepass = {{ env = \"P\" }}\n",
            ports[0].number(),
            version_and_build(server)
        ));
        let deployment = &fleet.model.deployments[0];
        let nodes: Vec<RunningServer> = deployment
            .nodes
            .iter()
            .map(|node| fleet.launch(server, deployment, node).login(None, "secret-of-env:P").start())
            .collect();
        let (code, output) = fleet.bootstrap(server, "one", Some(("default", "secret-of-env:P")));
        assert_eq!(code, Some(0), "{server}: {output}");
        wait::until("nothing differs", || differences(&fleet, &DriftOptions::default()).is_empty());
        let name = format!("one/{}", deployment.nodes[0].id);

        let permissions = observer_permissions(&deployment.users);
        assert_each_is_required(&fleet, &nodes[0], &name, &permissions);
        println!("{server}: {} permissions in a cluster, each needed", permissions.len());
    }
}

fn sentinel_supports_acl_users(server: &Server) -> bool {
    behaviour(server.catalog_engine(), server.catalog_version()).is_some_and(|behaviour| behaviour.users)
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_observer_can_compare_sentinels() {
    for server in Servers::redis_and_valkey().filter(|server| sentinel_supports_acl_users(server)) {
        let ports = Port::reserve_range(2, false);
        let sentinel_port = Port::reserve();
        let engine = server.engine.name();
        let version_keys = version_and_build(server);
        let fleet = render(&format!(
            "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
             [sentinels.main]\nengine = \"{engine}\"\n{version_keys}hosts = [\"a\"]\nport = {}\n{OBSERVER}\
             [sentinels.main.config]\nrequirepass = {{ env = \"WATCH\" }}\n\
             [{engine}.one]\n{version_keys}topology = \"sentinel\"\ninitial-primary = \"a\"\nreplicas = [\"a\"]\n\
             port = {}\nsurvives = \"nothing\"\n{OBSERVER}\
             [{engine}.one.sentinel]\nset = \"main\"\nquorum = 1\n\
             [{engine}.one.config]\nrepl-diskless-sync-delay = 0\n",
            sentinel_port.number(),
            ports[0].number()
        ));
        let deployment = &fleet.model.deployments[0];
        let instances = start_all(&fleet, server, deployment);
        link_replicas(&fleet, deployment, &instances);
        let set = fleet.model.sentinel_sets().next().unwrap();
        let launch = fleet.launch_sentinel(server, set, &set.nodes[0]);
        let sentinel = launch.login(None, "secret-of-env:WATCH").start();
        // It must know one replica, and no other sentinels.
        wait_for_sentinel(&sentinel, "one", 1, 0);
        wait::until("nothing differs", || differences(&fleet, &DriftOptions::default()).is_empty());

        sentinel.command(&["SENTINEL", "SET", "one", "parallel-syncs", "3"]);
        fixes::run(server, &fixes::suggested(&fleet, &[]).join("\n"));
        assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}");

        let permissions = observer_permissions(&set.users);
        assert_each_is_required(
            &fleet,
            &sentinel,
            &format!("sentinels-main/{}", set.nodes[0].id),
            &permissions,
        );
        println!("{server}: {} permissions at a sentinel, each needed", permissions.len());

        // The sentinel rejects a client that does not authenticate.
        let plain = redis::Client::open(format!("redis://127.0.0.1:{}/", sentinel_port.number())).unwrap();
        let refused = plain
            .get_connection()
            .and_then(|mut connection| redis::cmd("INFO").query::<String>(&mut connection));
        assert!(refused.is_err(), "{server}");
    }
}

/// A server that rejects the observer gets no other password, because it may be the wrong server.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_rejected_observer_is_not_replaced_by_the_admin() {
    for server in Servers::redis_and_valkey() {
        let engine = server.engine.name();
        let port = Port::reserve();
        let number = port.number();
        let fleet = render(&format!(
            "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
             [{engine}.one]\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = {number}\n{}{OBSERVER}\
             [{engine}.one.config]\nrequirepass = {{ env = \"P\" }}\n",
            version_and_build(server)
        ));
        // The server has the password of the default user, but no observer.
        let login = "secret-of-env:P";
        let launch = server.launch().port(port).line(format!("requirepass {login}")).login(None, login);
        let _instance = launch.start();

        let (proxy_port, recorded) = recording_proxy(number);
        let via = [(format!("127.0.0.1:{number}"), format!("127.0.0.1:{proxy_port}").parse().unwrap())];
        let reported = differences(&fleet, &DriftOptions { via: via.into(), ..DriftOptions::default() });
        assert!(
            reported.len() == 1 && reported[0].contains("it refuses the login: WRONGPASS"),
            "{server}: {reported:?}"
        );
        let commands = parse_commands(&recorded.lock().unwrap());
        let logins: Vec<&Vec<String>> = commands.iter().filter(|words| words[0] == "AUTH").collect();
        assert_eq!(logins, [&["AUTH", "cachewright", "secret-of-env:OBSERVER"]], "{server}");
    }
}
