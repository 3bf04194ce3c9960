//! Runs plain files with nothing but the servers' binaries, by pasting the commands that `render` prints.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use cachewright_model::{AnyNode, Topology};
use cachewright_render::NodeLayout;
use cachewright_servers::catalog::Version;
use cachewright_test_fleets::local_fleet::{ADMIN, LocalFleet};
use cachewright_test_fleets::passwords::Passwords;
use cachewright_test_fleets::random_spec;
use cachewright_test_fleets::spec_files::SpecFiles;
use cachewright_test_servers::files::write;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Engine, Server, Servers, in_parallel};
use cachewright_test_servers::target::target;
use cachewright_test_servers::tls::Certificates;
use cachewright_test_servers::tools::Background;
use cachewright_test_servers::{random, wait};

use crate::support::cli::capture;
use crate::support::team::Team;

/// A directory with a cachewright.toml, and the servers that run in it. All secrets are in `$PW` and `$OTHER`.
struct Project<'a> {
    running: Vec<Background>,
    team: Team,
    server: &'a Server,
}

impl<'a> Project<'a> {
    /// `keys` follow the version of the deployment `cache`.
    fn new(server: &'a Server, keys: &str) -> Self {
        let team = Team::empty();
        team.write(
            "cachewright.toml",
            &format!("[{}.cache]\nversion = '{}'\n{keys}\n", server.engine.name(), server.minor()),
        );
        Project { running: Vec::new(), team, server }
    }

    /// In the script, `cli` is the server's client.
    fn shell(&self, script: &str) -> Command {
        let bin = self.server.binary.parent().unwrap().display();
        let engine = self.server.engine.name();
        self.team.shell(&format!("exec 2>&1; export PATH='{bin}':$PATH PW=first-secret OTHER=second-secret; cli() {{ {engine}-cli \"$@\"; }}; {script}"))
    }

    #[track_caller]
    fn run(&self, script: &str, code: i32) -> String {
        let run = capture(&mut self.shell(script));
        assert_eq!(run.code, Some(code), "{}: {script}\n{}", self.server, run.out);
        run.out
    }

    #[track_caller]
    fn wait_for(&self, script: &str) {
        if wait::try_until(wait::TIMEOUT, || (capture(&mut self.shell(script)).code == Some(0)).then_some(()))
            .is_none()
        {
            self.run(script, 0);
        }
    }

    fn spawn(&mut self, command: &str) {
        let (preparation, server) = command.split_once(" && ").unwrap_or((":", command));
        self.running.push(Background::start(&mut self.shell(&format!("{preparation}; exec {server}"))));
    }

    /// Renders the spec, runs the printed commands, and waits until `drift` is clean.
    #[track_caller]
    fn start(&mut self) {
        let printed = self.run("cachewright render -o out --with-secrets", 0);
        for command in printed.lines().filter_map(|line| line.strip_prefix("  ")) {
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
        assert!(report.contains(difference) && report.ends_with("1 difference on 1 node\n"), "{report}");
        report
    }
}

fn host_list(ports: &[Port]) -> String {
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
fn a_sentinel_set_has_its_roles_and_passwords_and_keeps_them_after_a_failover() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let ports = Port::reserve_range(6, false);
        let primary = ports[0].number();
        let keys = format!(
            "topology = 'sentinel'\ninitial-primary = '127.0.0.1:{primary}'\nreplicas = {}\n\
             sentinel = {{ set = 'main', quorum = 2, down-after-milliseconds = 5000, failover-timeout = 10000 }}\n\
             replication = {{ user = 'replica', password.env = 'OTHER' }}\n\
             config = {{ requirepass.env = 'PW', repl-diskless-sync-delay = 0 }}\n\
             [sentinels.main]\nversion = '{}'\nhosts = {}\nauth = {{ user = 'sentinel', password.env = 'OTHER' }}\n\
             config.requirepass.env = 'PW'",
            host_list(&ports[1..3]),
            server.minor(),
            host_list(&ports[3..]),
        );
        let mut project = Project::new(server, &keys);
        project.start();
        for port in &ports {
            project.run(&format!("cli -p {} INFO 2>&1 | grep NOAUTH", port.number()), 0);
        }
        let cli = |index: usize| format!("REDISCLI_AUTH=$PW cli -p {}", ports[index].number());
        project.wait_for(&format!("{} INFO | grep connected_slaves:2", cli(0)));
        project.run(&format!("{} CONFIG SET timeout 77", cli(1)), 0);
        project.assert_drift("", "timeout  77");
        project.run(&format!("{} CONFIG SET timeout 0", cli(1)), 0);

        // The failover rewrites every file. The servers must still start on those.
        project.running.remove(0);
        project.wait_for(&format!("{{ {} INFO; {} INFO; }} | grep connected_slaves:1", cli(1), cli(2)));
        let is_second_primary = project.run(&format!("{} ROLE", cli(1)), 0).starts_with("master");
        let replica = if is_second_primary { 2 } else { 1 };
        project.running.remove(replica - 1);
        let engine = server.engine.name();
        project.spawn(&format!("{engine}-server out/cache/*-{}/*.conf", ports[replica].number()));
        project.wait_for(&format!("{} INFO | grep master_link_status:up", cli(replica)));
    });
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

        // An option that was not read is never taken for a match.
        project.run(
            "sed -i s/128/100/ cachewright.toml; echo 'config.max-item-size = \"2m\"' >>cachewright.toml",
            0,
        );
        let code = if server.catalog_version() < Version::new(1, 6, 40) { 3 } else { 1 };
        assert!(project.run("cachewright drift", code).contains("max-item-size"));
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn drift_of_a_file_uses_its_password_and_its_names_of_commands() {
    let server = Servers::get(Engine::Redis, "7.4");
    for (name, code, fix) in
        [("settings", 1, "settings SET maxmemory 100mb"), ("\"\"", 3, "restart the server")]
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
    let has_primary = matches!(deployment.topology, Topology::Replicated { .. } | Topology::Sentinel { .. });
    let is_replica = has_primary && !deployment.is_initial_primary(node.node);
    assert_eq!(running.info_field("role").as_deref() == Some("slave"), is_replica);
    true
}
