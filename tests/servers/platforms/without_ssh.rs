//! `apply --no-ssh` makes the live changes on servers of plain files, and leaves the files and the restarts to their owner.

use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Servers, in_parallel};
use serde_json::{Value, json};

use super::files::{Project, host_list};
use super::stock_writer::StockWriter;

const APPLY: &str = "cachewright apply --no-ssh --yes";

/// The keys of a primary with two replicas and three sentinels. `$OTHER` is the password of everything but the clients.
pub(super) fn sentinel_set(ports: &[Port], version: &str) -> String {
    format!(
        "topology = 'sentinel'\ninitial-primary = '127.0.0.1:{}'\nreplicas = {}\n\
         sentinel = {{ set = 'main', quorum = 2, down-after-milliseconds = 5000 }}\n\
         replication = {{ user = 'replica', password.env = 'OTHER' }}\n\
         observer = {{ user = 'observer', password.env = 'OTHER' }}\n\
         users.admin = {{ password.env = 'OTHER', rules = '~* &* +@all' }}\n\
         users.app = {{ password.env = 'PW', rules = '~* +@all -@admin' }}\n\
         config = {{ repl-diskless-sync-delay = 0, maxmemory = '64mb' }}\n\
         [sentinels.main]\nversion = '{version}'\nhosts = {}\nauth = {{ user = 'sentinel', password.env = 'OTHER' }}\n\
         config.requirepass.env = 'PW'",
        ports[0].number(),
        host_list(&ports[1..3]),
        host_list(&ports[3..6]),
    )
}

fn descriptions(document: &str, list: &str) -> Vec<String> {
    let document: Value = serde_json::from_str(document).unwrap();
    document[list]
        .as_array()
        .unwrap()
        .iter()
        .map(|step| step["description"].as_str().unwrap().to_owned())
        .collect()
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn live_changes_leave_the_file_alone_and_name_the_restart() {
    in_parallel(Servers::far_apart(), |server| {
        let reserved = Port::reserve();
        let port = reserved.number();
        let mut project = Project::new(server, &format!("port = {port}\nconfig.requirepass.env = 'PW'"));
        project.start();
        let cli = format!("REDISCLI_AUTH=$PW cli -p {port}");
        project.run(&format!("{cli} SET kept 1; cp out/cache/localhost/*.conf before.conf"), 0);

        project.run("sed -i 's/appendonly = false/appendonly = true, databases = 4/' cachewright.toml", 0);
        let plan = project.run("cachewright plan --no-ssh --format json 2>/dev/null", 1);
        let applied = project.run(&format!("{APPLY} --format json 2>/dev/null"), 1);
        for document in [plan, applied] {
            assert_eq!(descriptions(&document, "steps"), ["set appendonly to yes on localhost"]);
            assert_eq!(descriptions(&document, "restarts"), ["restart localhost for databases"]);
        }
        assert!(
            project.run(APPLY, 1).ends_with("no steps, but 1 difference is left, and 1 node must restart\n")
        );
        project.run("cmp out/cache/localhost/*.conf before.conf", 0);

        project.crash();
        project.start();
        assert_eq!(project.run(&format!("{cli} GET kept"), 0), "1\n");

        // A new password needs the old one, and locks clients out.
        let rotate = format!("PW_OLD=$PW PW=third-secret {APPLY}");
        assert!(project.run(&rotate, 1).contains("--accept lockout"));
        project.run(&format!("{rotate} --accept lockout && PW=third-secret cachewright drift"), 0);
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_new_memory_limit_keeps_the_items_of_memcached() {
    let reserved = Port::reserve();
    let keys = format!("port = {}\nconfig.memory-limit = 64\nconfig.user = 'nobody'", reserved.number());
    let mut project = Project::new(Servers::by_engine(Engine::Memcached).last().unwrap(), &keys);
    project.start();
    project.run("sed -i 's/= 64/= 128/' cachewright.toml; cachewright drift", 1);
    let applied = project.run(&format!("{APPLY} --format json 2>/dev/null"), 0);
    assert_eq!(descriptions(&applied, "steps"), ["set memory-limit to 128 on localhost"]);
    project.run("cachewright drift", 0);

    // A restart that is due does not hold the next limit up.
    project.run("sed -i 's/= 128/= 256\\nconfig.threads = 2/' cachewright.toml", 0);
    let applied = project.run(&format!("{APPLY} --format json 2>/dev/null"), 1);
    assert_eq!(descriptions(&applied, "steps"), ["set memory-limit to 256 on localhost"]);
    assert_eq!(descriptions(&applied, "restarts"), ["restart localhost for threads"]);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_old_password_ends_before_the_restart_that_is_due() {
    let reserved = Port::reserve();
    let port = reserved.number();
    let mut project = Project::new(
        Servers::get(Engine::Redis, "7.4"),
        &format!("port = {port}\nconfig.requirepass.env = 'PW'"),
    );
    project.start();
    project.run("sed -i '/requirepass/d' cachewright.toml", 0);
    project.run(
        "echo \"users.admin = { password.env = 'OTHER', rules = '~* &* +@all' }\" >>cachewright.toml",
        0,
    );
    project.run(&format!("REDISCLI_AUTH=$PW {APPLY} --user default --accept lockout,exposure"), 1);
    assert!(project.run(&format!("cli -p {port} AUTH $PW"), 0).contains("WRONGPASS"));
    project.run(&format!("REDISCLI_AUTH=$OTHER cli -e -p {port} --user admin PING"), 0);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_logins_of_a_sentinel_set_change_without_a_restart() {
    in_parallel([Servers::get(Engine::Redis, "6.2"), Servers::get(Engine::Valkey, "9.0")], |server| {
        let ports = Port::reserve_range(6, false);
        let mut project = Project::new(server, &sentinel_set(&ports, &server.minor()));
        project.start();
        let mut writer = StockWriter::start(&json!({
            "sentinels": ports[3..].iter().map(|port| ("127.0.0.1", port.number())).collect::<Vec<_>>(),
            "name": "cache",
            "sentinel": { "password": "first-secret" },
            "server": { "username": "app", "password": "first-secret" },
        }));

        project.run("sed -i 's/= 5000/= 4000/' cachewright.toml", 0);
        let rotated = "export OTHER_OLD=$OTHER OTHER=third-secret";
        project.run(&format!("{rotated}; {APPLY} --accept lockout"), 0);
        project.wait_for(&format!("{rotated}; cachewright drift"));
        writer.assert_nothing_lost();
        for (port, user) in [(0, "admin"), (0, "replica"), (0, "sentinel"), (3, "sentinel")] {
            let reply = project.run(&format!("cli -p {} AUTH {user} $OTHER", ports[port].number()), 0);
            assert!(reply.contains("WRONGPASS"), "{user}: {reply}");
        }

        // Only a failover shows that the sentinels can log in to the servers and to each other.
        project.running.remove(0);
        let primary =
            format!("REDISCLI_AUTH=$PW cli -p {} SENTINEL get-master-addr-by-name cache", ports[3].number());
        project.wait_for(&format!("{primary} | grep -x '{}\\|{}'", ports[1].number(), ports[2].number()));
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_cut_over_that_was_interrupted_after_the_promotion_is_finished() {
    let ports = Port::reserve_range(2, false);
    let [old, new] = [0, 1].map(|index| ports[index].number());
    let keys = format!("hosts = ['127.0.0.1:{new}']\nconfig.requirepass.env = 'PW'");
    let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), &keys);
    project.start();
    project
        .spawn(&format!("redis-server --port {old} --save '' --requirepass $PW --replicaof 127.0.0.1 {new}"));
    let link = format!("REDISCLI_AUTH=$PW cli -p {old} INFO replication | grep");
    project.wait_for(&format!("{link} master_link_status:down"));
    let applied = project.run(&format!("{APPLY} --trust 127.0.0.1:{old}"), 0);
    assert!(applied.contains("end the failed logins of the old primary"), "{applied}");
    project.wait_for(&format!("{link} 'master_link_status:up\\|master_port:0'"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_switchover_that_the_primary_cannot_finish_reports_no_loss() {
    let ports = Port::reserve_range(2, false);
    let [first, second] = [0, 1].map(|index| ports[index].number());
    let keys = format!(
        "topology = 'replicated'\ninitial-primary = '127.0.0.1:{first}'\nreplicas = ['127.0.0.1:{second}']\n\
         replication.password.env = 'PW'\nconfig.repl-diskless-sync-delay = 0"
    );
    let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), &keys);
    project.start();
    let cli = format!("REDISCLI_AUTH=$PW cli -p {first}");
    project.run(&format!("{cli} CONFIG SET masterauth wrong"), 0);
    project.spawn(&format!("env REDISCLI_AUTH=$PW redis-cli -p {first} -r -1 -i 0.01 INCR count >/dev/null"));
    let report = project.run("cachewright failover cache --yes | tr -s ' \\n' ' '", 0);
    assert!(report.contains("could not connect and log in") && !report.contains("lost"), "{report}");
    project.run(&format!("{cli} ROLE | grep -x master"), 0);
}
