//! The permissions derived for replication and Sentinel are sufficient on real servers: replicas sync, a sentinel does
//! a failover, and no server logs a rejected command.

use cachewright_model::{replication_rules, sentinel_rules};
use cachewright_servers::catalog;
use cachewright_servers::secret::Secret;
use cachewright_servers::text::acl::{AclRule, write_acl_line};
use cachewright_test_servers::fleet::{sentinel_master_field, wait_for_replica};
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers, in_parallel};
use cachewright_test_servers::wait;

fn acl_user_line(name: &str, rules: Vec<AclRule>) -> String {
    let password = AclRule::AddPassword(Secret(format!("{name}-pw").into_bytes()));
    let rules: Vec<AclRule> = [AclRule::On, password].into_iter().chain(rules).collect();
    String::from_utf8(write_acl_line(name, &rules).unwrap()).unwrap()
}

/// Whether INFO has this line; false while the server does not respond, because sentinels disconnect clients during a
/// failover (CLIENT KILL).
fn info_has_line(server: &RunningServer, line: &str) -> bool {
    let response = server.try_command(&["INFO", "replication"]).ok();
    let text: Option<String> = response.and_then(|response| redis::from_redis_value(response).ok());
    text.is_some_and(|text| text.lines().any(|other| other == line))
}

/// Sets up replication and a sentinel with only the derived permissions, and fails over.
fn assert_failover_works(server: &Server) {
    let engine = server.catalog_engine();
    let version = server.version.to_string().parse().unwrap();
    let channels = if version >= catalog::Version::new(6, 2, 0) { "&* " } else { "" };
    let in_cluster = false;
    let acl = format!(
        "user default on nopass ~* {channels}+@all\n{}\n{}\n",
        acl_user_line("replica", replication_rules(engine, version, in_cluster)),
        acl_user_line("watcher", sentinel_rules(engine, version)),
    );
    let start = |primary: Option<&RunningServer>| {
        let launch = server.launch();
        let path = launch.write("users.acl", &acl);
        let mut launch = launch
            .line(format!("aclfile {}", path.display()))
            .line("masteruser replica")
            .line("masterauth replica-pw")
            .line("repl-diskless-sync-delay 0");
        if engine == catalog::Engine::Valkey && version >= catalog::Version::new(8, 0, 0) {
            // The second connection of dual-channel replication needs an additional permission.
            launch = launch.line("dual-channel-replication-enabled yes").line("repl-diskless-sync yes");
        }
        if let Some(primary) = primary {
            launch = launch.line(format!("replicaof 127.0.0.1 {}", primary.port()));
        }
        launch.start()
    };
    let primary = start(None);
    let replica = start(Some(&primary));
    wait_for_replica(&replica);
    let sentinel = server
        .launch_sentinel()
        .line(format!("sentinel monitor m 127.0.0.1 {} 1", primary.port()))
        .line("sentinel auth-user m watcher")
        .line("sentinel auth-pass m watcher-pw")
        .start();
    wait::until("the sentinel sees the replica", || {
        sentinel_master_field(&sentinel, "m", "num-slaves") == Some("1".into())
    });
    let fails_over = || sentinel.try_command(&["SENTINEL", "FAILOVER", "m"]).is_ok();
    wait::until("the sentinel begins a failover", fails_over);
    wait::until("the replica is primary", || info_has_line(&replica, "role:master"));
    wait::until("the old primary is a replica", || info_has_line(&primary, "role:slave"));
    wait::until("it is in sync", || info_has_line(&primary, "master_link_status:up"));
    // A coordinated failover can crash the sentinel of 9.1.0.
    if engine == catalog::Engine::Valkey && version >= catalog::Version::new(9, 1, 1) {
        let fails_back = || sentinel.try_command(&["SENTINEL", "FAILOVER", "m", "COORDINATED"]).is_ok();
        wait::until("the sentinel begins a coordinated failover", fails_back);
        let is_primary =
            wait::try_until(wait::TIMEOUT, || info_has_line(&primary, "role:master").then_some(()));
        let logs = [&primary, &replica].map(|node| format!("{:?}", node.try_command(&["ACL", "LOG"])));
        assert!(
            is_primary.is_some(),
            "{server}: the first primary did not become primary again: {logs:?}\n{}",
            sentinel.log()
        );
        wait::until("the other server is a replica again", || info_has_line(&replica, "role:slave"));
        wait::until("the sentinel is done", || sentinel.log().matches("+switch-master").count() >= 2);
    }
    for node in [&primary, &replica] {
        let log = format!("{:?}", node.command(&["ACL", "LOG"]));
        assert!(!log.contains("watcher") && !log.contains("replica"), "{server} refused something: {log}");
    }
    eprintln!("{server}: replication and failover with derived permissions alone");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn derived_permissions_are_enough() {
    in_parallel(Servers::redis_and_valkey(), assert_failover_works);
}

/// Whether a server with this ACL line for `default` still has the keys of a transaction after it has reloaded its AOF.
fn transaction_survives(server: &Server, default_user: &str) -> bool {
    let lines = ["appendonly yes", default_user, "user app on >pw ~* +@all"];
    let mut instance = server.launch().lines(lines).login(Some("app"), "pw").start();
    redis::pipe().atomic().set("a", 1).set("b", 2).exec(&mut instance.connect().unwrap()).unwrap();
    instance.restart();
    wait::until("it has loaded", || instance.info_field("loading").as_deref() == Some("0"));

    let client = redis::Client::open(format!("redis://{}", instance.socket_addr())).unwrap();
    let anonymous_reply =
        client.get_connection().and_then(|mut anonymous| redis::cmd("DBSIZE").exec(&mut anonymous));
    assert!(anonymous_reply.is_err());
    instance.command(&["DBSIZE"]) == redis::Value::Int(2)
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn transactions_survive_a_restart_although_the_default_user_is_off() {
    // A plain `off` loses the transaction, which is what the rendered line must avoid.
    assert!(!transaction_survives(Servers::get(Engine::Redis, "7.4"), "user default off"));
    for server in Servers::supported().filter(|server| server.engine.is_redis_like()) {
        let spec = format!(
            "format = 1\nname = 't'\nhosts.a.address = '127.0.0.1'\n[{}.s]\nversion = '{}'\ntopology = 'standalone'\nhosts = ['a']\n\
             config.appendonly = true\nusers.app = {{ password.env = 'A', rules = '~* +@all' }}",
            server.engine.name(),
            server.minor()
        );
        let path = std::path::Path::new("spec.toml");
        let files =
            cachewright_test_fleets::spec_files::SpecFiles::default().with_file(path, spec).render(path);
        let acl = files.iter().find(|file| file.path.ends_with("users.acl")).unwrap();
        let default =
            std::str::from_utf8(&acl.bytes).unwrap().lines().find(|line| line.starts_with("user default"));
        assert!(transaction_survives(server, default.unwrap()), "{server}");
    }
}
