//! Runs plain files with nothing but the servers' binaries, by pasting the commands that `render` prints.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use cachewright_model::{AnyNode, Topology};
use cachewright_render::NodeLayout;
use cachewright_test_fleets::local_fleet::{ADMIN, LocalFleet};
use cachewright_test_fleets::passwords::Passwords;
use cachewright_test_fleets::random_spec;
use cachewright_test_fleets::spec_files::SpecFiles;
use cachewright_test_servers::files::write;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Engine, Server, Servers, in_parallel};
use cachewright_test_servers::target::target;
use cachewright_test_servers::tls::{Certificates, Terms};
use cachewright_test_servers::tools::Background;
use cachewright_test_servers::{random, wait};
use serde_json::json;

use super::stock_writer::StockWriter;
use crate::support::cli::capture;
use crate::support::team::Team;

/// A directory with a cachewright.toml, and the servers that run in it. All secrets are in `$PW` and `$OTHER`.
pub(super) struct Project<'a> {
    pub(super) running: Vec<Background>,
    pub(super) team: Team,
    server: &'a Server,
}

impl<'a> Project<'a> {
    /// `keys` follow the version of the deployment `cache`, which saves snapshots unless they say otherwise.
    pub(super) fn new(server: &'a Server, keys: &str) -> Self {
        let team = Team::empty();
        let disk = if server.engine == Engine::Memcached { "" } else { "appendonly = false" };
        team.write(
            "cachewright.toml",
            &format!("profiles.disk.config = {{ {disk} }}\n[{}.cache]\nversion = '{}'\nprofiles = ['disk']\n{keys}\n", server.engine.name(), server.minor()),
        );
        Project { running: Vec::new(), team, server }
    }

    /// In the script, `cli` is the server's client.
    pub(super) fn shell(&self, script: &str) -> Command {
        let bin = self.server.binary.parent().unwrap().display();
        let engine = self.server.engine.name();
        self.team.shell(&format!("exec 2>&1; export PATH='{bin}':$PATH PW=first-secret OTHER=second-secret; cli() {{ {engine}-cli \"$@\"; }}; {script}"))
    }

    #[track_caller]
    pub(super) fn run(&self, script: &str, code: i32) -> String {
        let run = capture(&mut self.shell(script));
        assert_eq!(run.code, Some(code), "{}: {script}\n{}", self.server, run.out);
        run.out
    }

    #[track_caller]
    pub(super) fn wait_for(&self, script: &str) {
        let succeeds = || (capture(&mut self.shell(script)).code == Some(0)).then_some(());
        if wait::try_until(wait::HANG_TIMEOUT, succeeds).is_none() {
            self.run(script, 0);
        }
    }

    pub(super) fn spawn(&mut self, command: &str) {
        let (preparation, server) = command.split_once(" && ").unwrap_or((":", command));
        // With plain files, the server's locale is up to the user.
        let script = format!("export LC_ALL=C; {preparation}; exec {server}");
        self.running.push(Background::start(&mut self.shell(&script)));
    }

    /// Kills all servers.
    pub(super) fn crash(&mut self) {
        self.running.clear();
    }

    /// Renders the spec, runs the printed commands, and waits until `drift` is clean.
    #[track_caller]
    pub(super) fn start(&mut self) {
        let printed = self.run("cachewright render -o out --with-secrets", 0);
        let next = printed.lines().skip_while(|line| !line.starts_with("next:"));
        for command in next.filter_map(|line| line.strip_prefix("  ")) {
            if command.contains("bootstrap.sh") {
                self.run(command, 0);
            } else {
                self.spawn(command);
            }
        }
        self.wait_for("cachewright drift");
    }

    /// Expects `drift` to find only this difference, and to end with its verdict.
    #[track_caller]
    fn assert_drift(&self, arguments: &str, difference: &str) -> String {
        let report = self.run(&format!("cachewright drift {arguments}"), 1);
        assert!(
            report.contains(difference) && report.lines().last().unwrap().contains("1 difference on 1 node"),
            "{report}"
        );
        report
    }
}

pub(super) fn host_list(ports: &[Port]) -> String {
    format!("{:?}", ports.iter().map(|port| format!("127.0.0.1:{}", port.number())).collect::<Vec<_>>())
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn one_server_runs_on_its_file() {
    for server in Servers::redis_and_valkey() {
        let reserved = Port::reserve();
        let port = reserved.number();
        let mut project = Project::new(server, &format!("port = {port}\nconfig.maxmemory = '256mb'"));
        project.start();
        project.run(&format!("cli -p {port} CONFIG SET maxmemory 100mb"), 0);
        project.assert_drift(&format!("cachewright.toml --url redis://localhost:{port}"), "100mb → 256mb");
        project.run("cachewright drift | sed -n 's/ *fix: //p' | sh; cachewright drift", 0);
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_without_a_port_is_compared_through_its_socket() {
    let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), "data-dir = 'data'\nconfig.port = 0");
    project.run("echo \"config.unixsocket = '$PWD/socket'\" >>cachewright.toml; cachewright check --fix", 0);
    project.start();
    project.run("cli -s socket CONFIG SET timeout 77", 0);
    project.assert_drift("", "timeout  77");
    project.assert_drift("cachewright.toml --url ./socket", "timeout  77");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn drift_connects_to_where_a_server_listens() {
    let server = Servers::get(Engine::Redis, "7.4");
    let certificates = Certificates::generate().issue(Terms::lasting());
    let reserved = Port::reserve();
    let port = reserved.number();
    let only_tls = format!(
        "[redis.cache.config]\nport.override = 0\ntls-port = {port}\ntls-cert-file = '{}'\ntls-key-file = '{}'\ntls-ca-cert-file = '{}'",
        certificates.cert(),
        certificates.key(),
        certificates.ca_cert()
    );
    for keys in [
        format!("hosts = ['127.0.0.9:{port}']\nconfig.bind = '127.0.0.1'"),
        format!("config.port.override = {port}"),
        only_tls,
    ] {
        Project::new(server, &keys).start();
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_that_cannot_save_in_its_directory_is_drift() {
    let reserved = Port::reserve();
    let mut project =
        Project::new(Servers::get(Engine::Redis, "7.4"), &format!("port = {}", reserved.number()));
    project.run("cachewright render -o out", 0);
    // As systemd starts it. The test ends before the server would save.
    project.spawn("cd / && redis-server ~/repo/out/cache/localhost/redis.conf");
    project.wait_for("cachewright drift | grep writable");
    project.assert_drift("", "/ → a writable directory");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_risky_change_gets_its_numbers_and_a_command_that_does_no_harm() {
    let reserved = Port::reserve();
    let port = reserved.number();
    let keys = format!("port = {port}\nconfig = {{ maxmemory = '10mb', maxmemory-policy = 'allkeys-lru' }}");
    let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), &keys);
    project.start();
    assert_eq!(project.run("cachewright drift 2>/dev/null", 0), "no drift: 1 node compared\n");
    assert_eq!(project.run("cachewright drift --format prometheus 2>&1 >/dev/null", 0), "");

    let change = format!("cli -p {port} CONFIG SET maxmemory 100mb maxmemory-policy noeviction");
    project.run(&change, 0);
    assert!(project.run("cachewright drift", 1).contains("B of 10MB, so you can run"));
    project.run("cachewright drift | grep '^ *redis-cli' | sh; cachewright drift", 0);

    // Now the lower limit would evict the key.
    project.run(&format!("{change}; cli -p {port} SETRANGE large 12000000 x"), 0);
    project.run("cachewright drift | grep '^ *redis-cli' | sh", 0);
    assert!(project.assert_drift("", "maxmemory").contains("so the risk applies now"));
    assert_eq!(project.run(&format!("cli -p {port} EXISTS large"), 0), "1\n");
}

/// Installs new files as a configuration tool does that knows nothing of roles: on one server after the other, and then
/// runs bootstrap.sh.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_roll_out_after_a_failover_loses_no_write() {
    let certificates = Certificates::generate().issue(Terms::lasting());
    in_parallel(Servers::far_apart(), |server| {
        let reserved = Port::reserve_range(6, false);
        let ports: Vec<u16> = reserved.iter().map(Port::number).collect();
        let [cert, key, authority] = [certificates.cert(), certificates.key(), certificates.ca_cert()];
        let has_tls = server.engine == Engine::Valkey && server.has_tls();
        let mut tls = String::new();
        let mut login = json!({ "password": "first-secret" });
        if has_tls {
            tls =
                format!("tls = {{ cert-file = '{cert}', key-file = '{key}', ca-cert-file = '{authority}' }}");
            login = json!({
                "password": "first-secret", "ssl": true, "ssl_certfile": cert, "ssl_keyfile": key, "ssl_ca_certs": authority,
            });
        }
        let keys = format!(
            "topology = 'sentinel'\ninitial-primary = '127.0.0.1:{}'\nreplicas = {}\n{tls}\n\
             sentinel = {{ set = 'main', quorum = 2 }}\nreplication = {{ user = 'replica', password.env = 'OTHER' }}\n\
             config = {{ requirepass.env = 'PW', appendonly = true, repl-diskless-sync-delay = 0 }}\n\
             [sentinels.main]\nversion = '{}'\nhosts = {}\nauth = {{ user = 'sentinel', password.env = 'OTHER' }}\n\
             config.requirepass.env = 'PW'\n{tls}",
            ports[0],
            host_list(&reserved[1..3]),
            server.minor(),
            host_list(&reserved[3..]),
        );
        let mut project = Project::new(server, &keys);
        project.start();
        // Redis 6.0 cannot hold writes during a switchover. No client writes yet.
        let failover = format!("cachewright failover cache --to 127.0.0.1-{} --yes", ports[1]);
        project.run(&format!("{failover} --accept data-loss,downtime"), 0);
        let mut writer = StockWriter::start(&json!({
            "sentinels": ports[3..].iter().map(|port| ("127.0.0.1", port)).collect::<Vec<_>>(),
            "name": "cache",
            "sentinel": login,
            "server": login,
        }));

        project.run("sed -i 's/appendonly = true/&, databases = 32/' cachewright.toml", 0);
        project.run("cachewright render -o new --with-secrets", 0);
        let engine = server.engine.name();
        let options = if has_tls {
            format!("--tls --cert {cert} --key {key} --cacert {authority}")
        } else {
            String::new()
        };
        for port in &ports[..3] {
            let cli = format!("REDISCLI_AUTH=$PW cli -p {port} {options}");
            let file = format!("cache/127.0.0.1-{port}/{engine}.conf");
            project.run(&format!("{cli} SHUTDOWN"), 0);
            project.running.remove(0);
            project.run(&format!("cp new/{file} out/{file}"), 0);
            project.spawn(&format!("{engine}-server out/{file}"));
            project.wait_for(&format!("{cli} PING | grep PONG"));
            project.wait_for(&format!("REDISCLI_AUTH=$PW new/cache/bootstrap.sh {options}"));
            writer.assert_nothing_lost();
        }
        project.wait_for("cachewright drift");
        writer.assert_nothing_lost();

        // The sentinels keep their files, and get a later change as commands.
        let paste_fixes =
            format!("cachewright drift | sed -n '/{engine}-cli/{{s/fix://;p}}' | sh; cachewright drift");
        project.run("sed -i 's/quorum = 2/&, down-after-milliseconds = 20000/' cachewright.toml", 0);
        project.run(&paste_fixes, 0);

        // That includes a new password, although they do not show theirs. If it is also their own login, a command would
        // need the old one.
        project.run("sed -i '/^auth/s/OTHER/PW/' cachewright.toml", 0);
        if server.minor() != "6.0" {
            let report = project.run("cachewright drift", 1);
            let as_admin = project.run(
                "REDISCLI_AUTH=$OTHER cachewright drift cachewright.toml sentinels-main --user sentinel",
                1,
            );
            assert!(
                as_admin.contains("secrets#logins-of-sentinels") && !as_admin.contains("-cli"),
                "{as_admin}"
            );
            assert!(
                report.contains("secrets#rotate-a-password") && !report.contains("SENTINEL SET"),
                "{report}"
            );
            return;
        }
        project.run(&paste_fixes, 0);
        project.run(
            "test $(grep -l 'auth-pass cache .*first-secret' out/sentinels-main/*/sentinel.conf | wc -l) = 3",
            0,
        );
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_failover_without_sentinels_outdates_the_files() {
    let reserved = Port::reserve_range(2, false);
    let [first, second] = [0, 1].map(|index| reserved[index].number());
    let keys = format!(
        "topology = 'replicated'\ninitial-primary = '127.0.0.1:{first}'\nreplicas = ['127.0.0.1:{second}']\n\
         config.repl-diskless-sync-delay = 0"
    );
    let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), &keys);
    project.start();
    project.run("cachewright failover cache --yes", 0);
    assert!(project.run("cachewright drift", 1).contains("the rendered files are outdated"));
    project.run(
        &format!(
            "sed -i -e '/^initial/s/{first}/{second}/' -e '/^replicas/s/{second}/{first}/' cachewright.toml"
        ),
        0,
    );
    project.run("cachewright drift", 0);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn roles_that_break_survives_are_drift_until_the_printed_command_has_run() {
    let reserved = Port::reserve_range(2, true);
    let [first, second] = [0, 1].map(|index| reserved[index].number());
    let keys = format!(
        "topology = 'cluster'\nhosts = ['127.0.0.2', '127.0.0.3', '127.0.0.4']\nport = {first}\nshards = 3\nreplicas = 1\n\
         survives = 'host'\nconfig.repl-diskless-sync-delay = 0"
    );
    let mut project = Project::new(Servers::get(Engine::Redis, "7.4"), &keys);
    project.start();
    let assert_fix_works = |problem: &str, command: &str| {
        project.wait_for(&format!("cachewright drift | tr -s ' \\n' ' ' | grep '{problem}'"));
        project.wait_for(&format!("cachewright analyze --for 100ms | grep 'cachewright {command}'"));
        project.run(&format!("cachewright drift | sed -n 's/^ *cachewright {command}.*/& --yes/p' | sh"), 0);
        project.wait_for("cachewright drift");
    };

    // One host gets a second primary.
    project.run(&format!("cachewright failover cache --to 127.0.0.3-{second} --yes"), 0);
    project.run("sed /survives/d cachewright.toml >any.toml; cachewright drift any.toml", 0);
    project.run("cachewright drift any.toml --deny expected", 1);
    assert_fix_works("2 of 3 voters", "failover");

    project.run(&format!("cachewright failover cache --to 127.0.0.3-{second} --yes"), 0);
    project.run("cachewright plan --no-ssh", 1);
    project.run("cachewright apply --no-ssh --yes && cachewright drift", 0);

    // Two replicas swap their primaries, so that one is on the host of its primary.
    for (replica, primary) in [(2, 2), (3, 4)] {
        let id = format!("$(cli -h 127.0.0.{primary} -p {first} CLUSTER MYID)");
        project.run(&format!("cli -h 127.0.0.{replica} -p {second} CLUSTER REPLICATE {id} | grep OK"), 0);
    }
    assert_fix_works("together with its replicas", "apply");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn six_cluster_nodes_run_in_one_directory() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let ports = [(); 6].map(|()| Port::reserve_for_cluster());
        let keys = format!(
            "topology = 'cluster'\nhosts = {}\ndata-dir = 'data'\nshards = 3\nreplicas = 1\nreplication.password.env = 'PW'\n\
             config = {{ appendonly = true, repl-diskless-sync-delay = 0 }}",
            host_list(&ports)
        );
        let mut project = Project::new(server, &keys);
        project.start();
        project.run(&format!("REDISCLI_AUTH=$PW cli -p {} CONFIG SET timeout 77", ports[4].number()), 0);
        project.assert_drift("", "timeout  77");
        project
            .assert_drift(&format!("cachewright.toml --url 127.0.0.1:{}", ports[4].number()), "timeout  77");
        project.run(&format!("cachewright drift cachewright.toml --url 127.0.0.1:{}", ports[0].number()), 0);
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn memcached_runs_on_its_flags() {
    for server in Servers::by_engine(Engine::Memcached) {
        let reserved = Port::reserve();
        let port = reserved.number();
        let mut project = Project::new(
            server,
            &format!("port = {port}\nconfig.memory-limit = 128\nconfig.user = 'nobody'"),
        );
        project.start();
        project.run(
            &format!("exec 3<>/dev/tcp/127.0.0.1/{port}; printf 'cache_memlimit 100\\r\\n' >&3; read -r <&3"),
            0,
        );
        project.assert_drift("", "memory-limit  100");

        // Also an old version shows the options that only `stats settings` has.
        project.running.clear();
        project.spawn("memcached $(cat out/cache/*/memcached.argv) --disable-evictions");
        project.wait_for("cachewright drift | grep disable-evictions");
        project.assert_drift("", "disable-evictions");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn drift_of_a_file_uses_its_password_and_its_names_of_commands() {
    let server = Servers::get(Engine::Redis, "7.4");
    for (name, code, fix) in [("settings", 1, "settings SET maxmemory 100mb"), ("\"\"", 3, "stop the server")]
    {
        let lines = ["maxmemory 100mb", "requirepass in-the-file", &format!("rename-command CONFIG {name}")];
        let running = server.launch().lines(lines).arg("--maxmemory").arg("50mb").start();
        let team = Team::empty();
        team.write("redis.conf", &running.config_text());
        let drift = format!("cachewright drift redis.conf --url {}", running.socket_addr());
        let report = team.run(&drift, code);
        assert!(report.contains(fix) && !report.contains("in-the-file"), "{report}");
        let report = team.run(&format!("sed -i s/100mb/50mb/ redis.conf; {drift} || :"), 0);
        assert_eq!(report.contains("no drift"), code == 1, "{report}");
    }
}

/// Starts servers directly on the rendered files of random specs, with and without units and secrets.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_rendered_file_runs_as_declared_or_refuses_to_start() {
    let certificates = Arc::new(Certificates::generate());
    let mut seeds = random::seed()..;
    let mut outcomes = Vec::new();
    for server in Servers::redis_and_valkey() {
        for seed in seeds.by_ref().take(if is_exhaustive() { 25 } else { 4 }) {
            let spec = random_spec::spec(seed, &target(server), &certificates);
            let mut text =
                spec.text.replace("[sentinels.main]\n", "[sentinels.main]\nconfig.requirepass.env = 'PW'\n");
            if !text.contains(".users.") && seed % 4 != 0 {
                text = text.replace(".d]\n", ".d]\nreplication.password.env = 'PW'\n");
            }
            for platform in ["files", "hosts"] {
                for passwords in [None, Some(Passwords::default())] {
                    let path = Path::new("random.toml");
                    let files =
                        SpecFiles::default().with_file(path, format!("platform = '{platform}'\n{text}"));
                    // A few random specs are invalid.
                    let Ok(fleet) = LocalFleet::render(&files, path, passwords) else { continue };
                    let fleet = fleet.with_certificates(&certificates);
                    println!("{server}, seed {seed}, {platform}");
                    for deployment in &fleet.model.deployments {
                        // The last node is a replica, if there is one.
                        let node = AnyNode::new(deployment, deployment.nodes.last().unwrap());
                        outcomes.push(runs_as_declared(server, &fleet, &node));
                    }
                }
            }
        }
    }
    assert!(outcomes.contains(&true) && outcomes.contains(&false), "{outcomes:?}");
}

/// False if the server refuses to start, and says why. Panics if it starts without its password or its role.
fn runs_as_declared(server: &Server, fleet: &LocalFleet, node: &AnyNode<'_>) -> bool {
    let deployment = node.deployment;
    let file = fleet.artifact(&node.group_dir(), &node.id().0, NodeLayout::new(&fleet.model, node).conf_file);
    // As `render` wrote it: the fleet has prepared its own copy as start.sh would.
    write(&fleet.root().join("out").join(&file.path), &file.bytes, file.mode);
    let launch = if deployment.is_sentinel() {
        fleet.launch_sentinel(server, deployment, node.node)
    } else {
        fleet.launch(server, deployment, node.node)
    };
    let is_plain = node.platform().has_plain_files();
    let mut running = match launch.try_start() {
        Ok(running) => running,
        Err(failure) => {
            let output = format!("{failure:?}");
            assert!(output.contains(if is_plain { "{{ secrets" } else { "start.sh" }), "{output}");
            return false;
        }
    };

    let admin = deployment.user(ADMIN).and_then(|user| user.plain_password());
    if let Some(password) = admin.or_else(|| node.setting("requirepass")?.secret()) {
        assert_eq!(running.try_command(&["INFO"]).unwrap_err().code(), Some("NOAUTH"));
        let passwords = fleet.passwords.as_ref().expect("it has started without its secrets");
        running.set_login(admin.and(Some(ADMIN)), &passwords.value(password));
    }
    // Behind Sentinel, a plain file has no role.
    let has_role = matches!(deployment.topology, Topology::Replicated { .. })
        || (deployment.is_monitored() && !is_plain);
    let is_replica = has_role && !deployment.is_initial_primary(node.node);
    assert_eq!(running.info_field("role").as_deref() == Some("slave"), is_replica);
    true
}
