//! What plain files do by default, in the faults that once lost data or showed it to the wrong login.

use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Server, Servers, in_parallel};
use cachewright_test_servers::tools::tool_path;

use super::files::{Project, host_list};

/// A Sentinel set on the first three of these ports, with its sentinels on the others. `keys` continue both tables.
fn watched<'s>(server: &'s Server, ports: &[Port], [servers, sentinels]: [&str; 2]) -> Project<'s> {
    let keys = format!(
        "topology = 'sentinel'\ninitial-primary = '127.0.0.1:{}'\nreplicas = {}\n\
         sentinel = {{ set = 'main', quorum = 2, down-after-milliseconds = 5000, failover-timeout = 10000 }}\n\
         config = {{ appendonly = true, repl-diskless-sync-delay = 0 }}\n{servers}\n\
         [sentinels.main]\nversion = '{}'\nhosts = {}\n{sentinels}",
        ports[0].number(),
        host_list(&ports[1..3]),
        server.minor(),
        host_list(&ports[3..]),
    );
    Project::new(server, &keys)
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_cache_serves_no_old_value_after_a_crash() {
    in_parallel(Servers::far_apart(), |server| {
        let reserved = Port::reserve();
        let cli = format!("cli -p {}", reserved.number());
        let keys =
            format!("port = {}\nconfig.maxmemory = '64mb'\nconfig.save = ['3600 1']", reserved.number());
        let mut project = Project::new(server, &format!("{keys}\nconfig.maxmemory-policy = 'allkeys-lru'"));
        project.start();
        project.run(
            &format!(
                "{cli} SET price 10; {cli} SHUTDOWN; test -s dump.rdb; sed -i /config.save/d cachewright.toml"
            ),
            0,
        );

        // The snapshot from before the default is still there.
        project.start();
        project.run(&format!("{cli} SET price 12; {cli} SHUTDOWN"), 0);
        project.start();
        project.run(&format!("{cli} SET price 14"), 0);
        project.crash();
        project.start();
        assert_eq!(project.run(&format!("{cli} GET price"), 0), "\n");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_cache_that_already_saves_nothing_gets_its_defaults_without_a_risk() {
    let reserved = Port::reserve();
    let cli = format!("cli -p {}", reserved.number());
    let keys = format!("port = {}\nconfig.save = []", reserved.number());
    let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), &keys);
    project.start();
    project.run(&format!("{cli} SET price 10; {cli} SAVE; echo \"purpose = 'cache'\" >>cachewright.toml"), 0);
    let report = project.run("cachewright drift", 1);
    assert!(report.contains("outdated snapshot") && !report.contains("data-loss"), "{report}");
    project.crash();
    project.start();
    assert_eq!(project.run(&format!("{cli} GET price"), 0), "\n");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn sentinels_that_start_before_their_primary_do_not_replace_it() {
    let ports = Port::reserve_range(6, false);
    let mut project = watched(Servers::get(Engine::Redis, "7.4"), &ports, ["", ""]);
    let [first, second, _, sentinel, ..] = [0, 1, 2, 3].map(|index| ports[index].number());
    project.run("cachewright render -o out", 0);
    let start_primary = format!("redis-server out/cache/127.0.0.1-{first}/redis.conf");
    project.spawn(&format!("{start_primary} --min-replicas-to-write 0"));
    project.wait_for(&format!("cli -p {first} SET kept 1 | grep OK && cli -p {first} SHUTDOWN"));

    for port in &ports[1..3] {
        project.spawn(&format!("redis-server out/cache/127.0.0.1-{}/redis.conf", port.number()));
    }
    for port in &ports[3..] {
        project.spawn(&format!(
            "redis-server out/sentinels-main/127.0.0.1-{}/sentinel.conf --sentinel",
            port.number()
        ));
    }
    project.wait_for(&format!("cli -p {sentinel} SENTINEL MASTER cache | grep s_down"));
    assert_eq!(project.run(&format!("cli -p {sentinel} SENTINEL REPLICAS cache"), 0), "\n");
    assert!(project.run(&format!("cli -p {second} SET lost 1"), 0).starts_with("NOREPLICAS"));

    project.spawn(&start_primary);
    project.run("out/cache/bootstrap.sh", 0);
    assert_eq!(project.run(&format!("cli -p {first} SET more 1; cli -p {second} GET kept"), 0), "OK\n1\n");
    assert!(project.run("out/cache/bootstrap.sh", 0).contains("nothing was changed"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn bootstrap_never_drops_the_keys_of_an_unknown_server() {
    let ports = Port::reserve_range(6, false);
    let mut project = watched(Servers::get(Engine::Redis, "7.4"), &ports, ["", ""]);
    project.run("cachewright render -o out", 0);
    for port in ports[..3].iter().map(Port::number) {
        project
            .spawn(&format!("redis-server out/cache/127.0.0.1-{port}/redis.conf --min-replicas-to-write 0"));
    }
    let [first, second, third] = [0, 1, 2].map(|index| ports[index].number());
    project.wait_for(&format!("cli -p {third} SET own 1 | grep OK"));
    assert!(project.run("out/cache/bootstrap.sh", 1).contains("has keys"));

    // Also if the others are a set already.
    project.run(&format!("cli -p {second} REPLICAOF 127.0.0.1 {first}"), 0);
    project.wait_for(&format!("cli -p {first} INFO | grep state=online"));
    assert!(project.run("out/cache/bootstrap.sh", 1).contains("has keys"));
    assert_eq!(project.run(&format!("cli -p {third} GET own"), 0), "1\n");
}

/// The old primary and a replica were down during a failover, and come back as a set of their own.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn bootstrap_never_demotes_the_primary_that_the_sentinels_name() {
    let ports = Port::reserve_range(6, false);
    let mut project = watched(Servers::get(Engine::Redis, "7.4"), &ports, ["", ""]);
    let [first, second, third, sentinel] = [0, 1, 2, 3].map(|index| ports[index].number());
    project.run("cachewright render -o out", 0);
    for port in [first, second, third] {
        project
            .spawn(&format!("redis-server out/cache/127.0.0.1-{port}/redis.conf --min-replicas-to-write 0"));
    }
    project.wait_for(&format!("cli -p {second} SET newer 1 | grep OK"));
    project.wait_for(&format!(
        "cli -p {third} REPLICAOF 127.0.0.1 {first}; cli -p {first} INFO | grep state=online"
    ));
    let file = format!("out/sentinels-main/127.0.0.1-{sentinel}/sentinel.conf");
    project.spawn(&format!(
        "sed -i '/^sentinel monitor/s/{first}/{second}/' {file} && redis-server {file} --sentinel"
    ));

    assert!(project.run("out/cache/bootstrap.sh", 1).contains("may be the real primary"));
    assert_eq!(project.run(&format!("cli -p {second} GET newer"), 0), "1\n");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn bootstrap_joins_a_replica_that_has_restarted_without_its_role() {
    let ports = Port::reserve_range(6, false);
    let mut project = watched(Servers::get(Engine::Redis, "7.4"), &ports, ["", ""]);
    let [first, second] = [0, 1].map(|index| ports[index].number());
    project.start();
    project.run(&format!("cli -p {first} SET kept 1; cachewright render -o new"), 0);
    project.wait_for(&format!("cli -p {second} GET kept | grep 1 && cli -p {second} SHUTDOWN"));
    project.wait_for(&format!("! cli -p {second} PING"));
    project.spawn(&format!("redis-server new/cache/127.0.0.1-{second}/redis.conf"));
    project.run("out/cache/bootstrap.sh", 0);
    assert!(project.run(&format!("cli -p {second} ROLE"), 0).starts_with("slave"));
}

/// All files are installed again after a failover, while every server and sentinel is down.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn installing_with_keep_roles_keeps_a_failover() {
    let server = Servers::get(Engine::Redis, "7.4");
    let ports = Port::reserve_range(6, false);
    let [first, second] = [0, 1].map(|index| ports[index].number());
    let replicated = format!(
        "topology = 'replicated'\ninitial-primary = '127.0.0.1:{first}'\nreplicas = ['127.0.0.1:{second}']\n\
         config = {{ appendonly = true, repl-diskless-sync-delay = 0 }}"
    );
    for mut project in [watched(server, &ports, ["", ""]), Project::new(server, &replicated)] {
        project.start();
        project.run(&format!("cachewright failover cache --to 127.0.0.1-{second} --yes"), 0);
        project.wait_for(&format!("cli -p {second} SET after 1 | grep OK"));
        project.wait_for(&format!(
            "! grep -L '^sentinel monitor cache 127.0.0.1 {second}' out/sentinels-*/*/* | grep ^out"
        ));
        project.crash();

        project
            .run("sed -i 's/appendonly = true/&, hz = 20/' cachewright.toml; cachewright render -o new", 0);
        let files = project.run("cd new; ls */*/*.conf", 0);
        for file in files.lines() {
            project.run(&format!("new/scripts/keep-roles.sh new/{file} out/{file}"), 0);
            project.spawn(&format!(
                "redis-server out/{file} {}",
                if file.contains("sentinel") { "--sentinel" } else { "" }
            ));
        }
        project.wait_for(&format!(
            "cli -p {first} INFO | grep -e master_link_status:up && cli -p {first} ROLE | grep {second}"
        ));
        assert_eq!(
            project.run(&format!("cli -p {first} GET after; cli -p {second} CONFIG GET hz"), 0),
            "1\nhz\n20\n"
        );
        assert_eq!(project.run(&format!("grep -rh '^sentinel monitor' out | grep -v {second} || :"), 0), "");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_file_of_a_package_gives_keep_roles_no_role() {
    let ports = Port::reserve_range(6, false);
    let project = watched(Servers::get(Engine::Redis, "7.4"), &ports, ["", ""]);
    project
        .team
        .write("sentinel.conf", "sentinel monitor cache 127.0.0.1 6379 2\n# Generated by CONFIG REWRITE\n");
    project.team.write("redis.conf", "bind 127.0.0.1\n# replicaof <masterip> <masterport>\n");
    project.team.write("replica.conf", "# Generated by cachewright\nreplicaof 127.0.0.1 1\n");
    let sentinel = format!("out/sentinels-main/127.0.0.1-{}/sentinel.conf", ports[3].number());
    project.run("cachewright render -o out", 0);
    for (rendered, installed) in
        [(&sentinel[..], "sentinel.conf"), ("replica.conf", "redis.conf"), ("replica.conf", "new.conf")]
    {
        project
            .run(&format!("out/scripts/keep-roles.sh {rendered} {installed}; cmp {rendered} {installed}"), 0);
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_application_cannot_list_or_overwrite_the_keys_of_another() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let reserved = Port::reserve();
        let keys = format!(
            "port = {}\nobserver = {{ user = 'drift', password.env = 'PW' }}\n\
             users.web = {{ password.env = 'PW', library = 'client', rules = '~session:*' }}\n\
             users.shop = {{ password.env = 'OTHER', library = 'client', rules = '~catalog:*' }}",
            reserved.number()
        );
        let mut project = Project::new(server, &keys);
        project.start();
        let shop = format!("REDISCLI_AUTH=$OTHER cli -p {} --user shop", reserved.number());
        assert_eq!(project.run(&format!("{shop} GEOADD catalog:a 13 52 a"), 0), "1\n");
        for command in [
            "SCAN 0",
            "RANDOMKEY",
            "CLIENT TRACKING on BCAST",
            "GEORADIUS catalog:a 13 52 1 km STORE catalog:b STORE session:a",
            "GEORADIUSBYMEMBER catalog:a a 1 km STORE catalog:b STORE session:a",
        ] {
            let reply = project.run(&format!("{shop} {command}"), 0);
            assert!(reply.starts_with("NOPERM"), "{server}: {command}: {reply}");
        }
    });
}

/// A shell function that makes a certificate: `issue FILE COMMON_NAME OPTION...`.
fn issue_function() -> String {
    format!(
        "issue() {{ file=$1 name=$2; shift 2; {} req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc \
         -subj /CN=$name -keyout $file.key -out $file.pem \"$@\" 2>/dev/null; }}
         leaf() {{ issue $1 $2 -days 90 -CA ${{3:-ca}}.pem -CAkey ${{3:-ca}}.key -addext basicConstraints=CA:false \
         -addext subjectAltName=IP:127.0.0.1,DNS:localhost; }}",
        tool_path("openssl/bin/openssl").display()
    )
}

fn tls_table(name: &str) -> String {
    format!("tls = {{ cert-file = '@/{name}.pem', key-file = '@/{name}.key', ca-cert-file = '@/ca.pem' }}")
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn with_certificate_logins_no_setting_has_a_password() {
    in_parallel(Servers::get_each(&[(Engine::Redis, "8.6"), (Engine::Valkey, "9.0")]), |server| {
        let ports = Port::reserve_range(6, false);
        let servers = format!(
            "replication.user = 'replica'\nobserver = {{ user = 'drift', password.env = 'PW' }}\n\
             users.admin = {{ password.env = 'PW', rules = '~* +@all' }}\n{}",
            tls_table("server")
        );
        let sentinels = format!(
            "auth = {{ user = 'sentinel', password.env = 'OTHER' }}\nconfig.requirepass.env = 'PW'\n{}",
            tls_table("sentinel")
        );
        let mut project = watched(server, &ports, [&servers, &sentinels]);
        let issue = issue_function();
        project.run(&format!("{issue}; issue ca ca -days 90; leaf server replica; leaf sentinel sentinel; leaf client client"), 0);
        project.run("sed -i \"s|@/|$PWD/|g\" cachewright.toml", 0);
        project.start();

        let cli = |index: usize, user: &str| {
            let tls = "--tls --cacert ca.pem --cert client.pem --key client.key";
            format!("REDISCLI_AUTH=$PW cli -p {} {tls} --user {user}", ports[index].number())
        };
        assert!(!project.run(&format!("{} CONFIG GET '*'", cli(1, "drift")), 0).contains("-secret"));
        project.run("! grep -r auth-pass out/sentinels-main", 0);
        project.run(&format!("{} SHUTDOWN", cli(0, "admin")), 0);
        project.wait_for(&format!(
            "{{ {} SET a 1; {} SET a 1; }} | grep OK",
            cli(1, "admin"),
            cli(2, "admin")
        ));
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_authority_that_expires_is_drift_while_the_server_depends_on_it() {
    let reserved = Port::reserve();
    let keys = format!("port = {}\n{}", reserved.number(), tls_table("server"));
    let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), &keys);
    let issue = issue_function();
    // Both authorities have the same name.
    let script = format!(
        "{issue}; issue old ca -not_before 20200101000000Z -days 2; issue new ca -days 90; cat old.pem new.pem >ca.pem
         leaf server server new; sed -i \"s|@/|$PWD/|g\" cachewright.toml"
    );
    project.run(&script, 0);
    project.start();

    project.crash();
    project.run(&format!("{issue}; leaf server server old"), 0);
    project.spawn("redis-server out/cache/localhost/redis.conf");
    project.wait_for("cachewright drift | grep 'its authority `CN=ca` expires'");
    project.run("cachewright drift", 1);
    assert!(project.run("cachewright analyze --for 100ms || :", 0).contains("the authority `CN=ca`"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn drift_finds_a_replaced_password_without_its_secret() {
    let ports = Port::reserve_range(3, false);
    let keys = format!(
        "hosts = {}\npurpose = 'cache'\nobserver = {{ user = 'drift', password.env = 'PW' }}\n\
         users.admin = {{ password.env = 'OTHER', rules = '~* +@all' }}",
        host_list(&ports)
    );
    let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), &keys);
    project.start();
    assert!(project.run("unset OTHER; cachewright drift", 0).contains("some passwords not compared"));
    let port = ports[1].number();
    project.run(
        &format!("REDISCLI_AUTH=$OTHER cli -p {port} --user admin ACL SETUSER admin resetpass '>new'"),
        0,
    );
    let report = project.run("unset OTHER; cachewright drift", 1);
    assert!(report.contains("another password") && report.contains("1 difference on 1 node"), "{report}");
    assert!(report.contains(&format!("127.0.0.1-{port}")), "{report}");
}
