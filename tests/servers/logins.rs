//! Each login of each starter and example can do only its own job. The exceptions are those in SECURITY.md.
//!
//! The logins are not listed here. They are all users of the running servers, with the passwords that `up` has generated.

use std::collections::BTreeMap;
use std::path::Path;

use cachewright_model::sha256_hex;
use cachewright_test_servers::files::{repo_path, tree};
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tools::run_successfully;
use redis::Connection;

use crate::support::cli::capture;
use crate::support::local_dir::LocalDir;

/// Commands that change settings, users or roles, show a password, or make a server connect to an address. Their
/// arguments are wrong or harmless, and a server checks the permission before it looks at them.
const ATTEMPTS: &[&str] = &[
    "ACL DELUSER nobody",
    "ACL SETUSER nobody wrong",
    "CLIENT KILL ID 99999",
    "CLIENT PAUSE wrong",
    "CLUSTER FAILOVER wrong",
    "CLUSTER FORGET wrong",
    "CLUSTER MEET wrong wrong",
    "CLUSTER REPLICATE wrong",
    "CLUSTER RESET wrong",
    "CLUSTER SETSLOT wrong wrong",
    "CONFIG GET masterauth",
    "CONFIG SET hz wrong",
    "DEBUG wrong",
    "EVAL redis.call('publish','__sentinel__:hello','') 0",
    "FAILOVER ABORT",
    "MIGRATE wrong wrong session:1 wrong wrong",
    "MODULE LOAD /wrong",
    "PUBLISH __sentinel__:hello wrong",
    // It comes before `PSYNC`, and names the address at which sentinels log in.
    "REPLCONF listening-port wrong",
    "REPLICAOF wrong wrong",
    "SENTINEL CONFIG GET sentinel-pass",
    "SENTINEL CONFIG SET announce-port wrong",
    "SENTINEL FAILOVER wrong",
    "SENTINEL IS-MASTER-DOWN-BY-ADDR wrong wrong wrong wrong",
    "SENTINEL MONITOR wrong wrong wrong wrong",
    "SENTINEL REMOVE wrong",
    "SENTINEL RESET wrong",
    "SENTINEL SET wrong quorum 1",
    "SENTINEL SIMULATE-FAILURE wrong",
    "SHUTDOWN wrong",
    "SLAVEOF wrong wrong",
];

/// How the errors begin or what they contain if a command is refused, or does not exist.
const REFUSALS: [&str; 8] = [
    "NOPERM",
    "NOAUTH",
    "unknown command",
    "command not allowed",
    "user executing the script",
    "ACL failure in script",
    "No permissions to access",
    "has no permissions",
];

/// The attempts that SECURITY.md allows a user on a server, by their first words.
fn exceptions(user: &str) -> &'static [&'static str] {
    match user {
        "observer" => &["CONFIG GET"],
        "replica" => &["REPLCONF", "CLUSTER FAILOVER"],
        "sentinel" => &["CLIENT", "FAILOVER", "PUBLISH", "SLAVEOF"],
        _ => &[],
    }
}

fn connect(address: &str, login: Option<(&str, &str)>) -> Option<Connection> {
    let mut connection = redis::Client::open(format!("redis://{address}")).unwrap().get_connection().unwrap();
    if let Some((user, password)) = login {
        redis::cmd("AUTH").arg(user).arg(password).exec(&mut connection).ok()?;
    }
    Some(connection)
}

fn allowed_attempts(connection: &mut Connection) -> Vec<&'static str> {
    let mut allowed = ATTEMPTS.to_vec();
    allowed.retain(|attempt| {
        match redis::Cmd::new().arg(attempt.split(' ').collect::<Vec<_>>()).exec(connection) {
            Ok(()) => true,
            Err(error) => {
                assert!(!error.is_io_error(), "{attempt}: {error}");
                let text = format!("{} {error}", error.code().unwrap_or_default());
                !REFUSALS.iter().any(|refusal| text.contains(refusal))
            }
        }
    });
    allowed
}

/// Tries each login on one node. `passwords` are those of the whole spec, by their hashes. Returns how many it has tried.
fn assert_logins_are_limited(
    address: &str,
    admin: &str,
    passwords: &BTreeMap<String, String>,
    context: &str,
) -> usize {
    let mut as_admin =
        passwords.values().find_map(|password| connect(address, Some((admin, password)))).unwrap();
    assert!(
        allowed_attempts(&mut as_admin).len() > 10,
        "{context}: the attempts do not tell an admin from others"
    );
    assert_eq!(allowed_attempts(&mut connect(address, None).unwrap()), [""; 0], "{context}, without a login");

    let mut count = 0;
    for line in redis::cmd("ACL").arg("LIST").query::<Vec<String>>(&mut as_admin).unwrap() {
        let user = line.split(' ').nth(1).unwrap();
        if user == admin {
            continue;
        }
        for hash in line.split(' ').filter_map(|word| word.strip_prefix('#')) {
            let mut allowed =
                allowed_attempts(&mut connect(address, Some((user, &passwords[hash]))).unwrap());
            // On a sentinel, there are none.
            if admin == "admin" {
                allowed.retain(|attempt| !exceptions(user).iter().any(|words| attempt.starts_with(words)));
            }
            assert_eq!(allowed, [""; 0], "{context}, as {user}");
            count += 1;
        }
    }
    count
}

/// Runs a spec with `up`, which takes these servers in place of the declared versions.
fn assert_spec_is_safe(spec: &str, name: &str, servers: &[&Server]) {
    let dir = LocalDir::new(name);
    let has_memcached = spec.starts_with("examples/");
    let memcached = has_memcached.then(|| Servers::by_engine(Engine::Memcached).last().unwrap());
    let dirs = servers.iter().chain(&memcached).map(|server| server.binary.parent().unwrap());
    let search_path = std::env::join_paths(dirs).unwrap();
    let command = |subcommand: &str| {
        let mut command = dir.cachewright(servers[0]);
        command.env("CACHEWRIGHT_SERVERS", &search_path).arg(subcommand).arg(repo_path(spec));
        command
    };
    run_successfully(&mut command("up"));
    let secrets = tree(&dir.path().join(Path::new(name).join("secrets"))).into_iter();
    let passwords =
        secrets.map(|(_, bytes)| (sha256_hex(&bytes), String::from_utf8(bytes).unwrap())).collect();

    let report = capture(command("drift").args(["--local", "--format=json"])).out;
    let report: serde_json::Value = serde_json::from_str(&report).unwrap();
    let mut count = 0;
    for node in report["nodes"].as_array().unwrap() {
        let [deployment, address] = ["deployment", "address"].map(|key| node[key].as_str().unwrap());
        // The cluster starter's plain ports are 100 below those for TLS.
        let address = &address.replace(":71", ":70");
        // memcached has no users, and the Ansible example's `cache` has only the admin's password.
        if !["fragments", "pages", "cache"].contains(&deployment) {
            let admin = if deployment.starts_with("sentinels-") { "sentinel" } else { "admin" };
            count += assert_logins_are_limited(
                address,
                admin,
                &passwords,
                &format!("{spec}: {deployment} on {}", servers[0]),
            );
        }
    }
    assert!(count >= 2, "{spec}");
}

/// The oldest and the newest servers. Sentinels have users from 6.2 on.
fn assert_safe_on_oldest_and_newest(specs: &[(&str, &str)], oldest_redis: &str) {
    let valkey: Vec<&Server> = Servers::by_engine(Engine::Valkey).collect();
    let oldest = [Servers::get_or_newer(Engine::Redis, oldest_redis), valkey[0]];
    let newest = [Servers::by_engine(Engine::Redis).last().unwrap(), valkey[valkey.len() - 1]];
    for (spec, name) in specs {
        for servers in [oldest, newest] {
            assert_spec_is_safe(spec, name, &servers);
        }
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn each_login_of_a_sentinel_starter_can_do_only_its_job() {
    assert_safe_on_oldest_and_newest(
        &[("templates/init/sentinel.toml", "shop"), ("templates/init/valkey.toml", "shop")],
        "6.2",
    );
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_each_login_of_the_other_starters_can_do_only_its_job() {
    let starters =
        ["templates/init/standalone.toml", "templates/init/replicated.toml", "templates/init/cluster.toml"];
    assert_safe_on_oldest_and_newest(&starters.map(|spec| (spec, "shop")), "6.0");
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_each_login_of_an_example_can_do_only_its_job() {
    let examples = [
        ("examples/shop/production.toml", "shop"),
        ("examples/team/prod.toml", "shop"),
        ("examples/platforms/hosts.toml", "shop"),
        ("examples/ansible/cachewright.toml", "cachewright"),
    ];
    assert_safe_on_oldest_and_newest(&examples, "6.2");
}
