//! A cluster grows and shrinks as described in docs/cluster.md, and another one is restarted as described in
//! docs/rollout.md, while a client writes to it.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::PathBuf;
use std::process::{Command, Output, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};

use tempfile::TempDir;

use super::replication::replication_field;
use super::restart::{run_runbook_commands, runbook_code_block};
use super::writer::ClusterWriter;
use crate::support::cli::{cachewright, stdout_and_stderr};
use crate::support::files::write;
use crate::support::interrupt;
use crate::support::port::Port;
use crate::support::running_server::RunningServer;
use crate::support::servers::{Engine, Server, Servers, in_parallel};

const PASSWORD: &str = "it's a \"secret\" $HOME";

/// The spec, its output directory, and the running servers by name.
struct Cluster {
    server: &'static Server,
    /// Replicas per shard.
    replicas: usize,
    root: TempDir,
    ports: Vec<Port>,
    instances: BTreeMap<String, RunningServer>,
}

impl Cluster {
    /// Writes the spec, updates its pins and renders it.
    #[track_caller]
    fn update_spec(&self, hosts: &[&str], shards: usize) {
        let (engine, version) = (self.server.engine.name(), self.server.version);
        let root = self.root.path().display();
        let pins = if self.path("pins.toml").exists() { "extends = [\"pins.toml\"]\n" } else { "" };
        let mut spec = format!("format = 1\nname = \"test\"\n{pins}[hosts]\n");
        for (host, octet) in ["a", "b", "c", "d"].iter().zip(1..).filter(|(host, _)| hosts.contains(host)) {
            writeln!(spec, "{host} = {{ address = \"127.0.0.{octet}\" }}").unwrap();
        }
        write!(
            spec,
            "[{engine}.catalog]\nversion = \"{}.{}\"\nbuild = {{ defrag = false }}\ntopology = \"cluster\"\n\
             hosts = {hosts:?}\nshards = {shards}\nreplicas = {}\nport = {}\ndata-dir = \"{root}/data\"\n\
             replication = {{ user = \"replica\", password = {{ env = \"REPLICA\" }} }}\n\
             [{engine}.catalog.config]\nrepl-diskless-sync-delay = 0\nsave = []\ncluster-node-timeout = 5000\n\
             [{engine}.catalog.users.admin]\npasswords = [{{ env = \"ADMIN\" }}]\nrules = \"~* +@all\"\n",
            version.0,
            version.1,
            self.replicas,
            self.ports[0].number(),
        )
        .unwrap();
        write(&self.path("spec.toml"), spec.as_bytes(), 0o644);
        self.cachewright(&["place", "spec.toml", "--write", "pins.toml"]);
        self.cachewright(&["render", "spec.toml", "-o", "out"]);
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    #[track_caller]
    fn cachewright(&self, arguments: &[&str]) {
        let mut cli = cachewright();
        cli.args(arguments).current_dir(self.root.path()).env("ADMIN", PASSWORD).env("REPLICA", "r");
        let output = cli.output().unwrap();
        assert!(output.status.success(), "{arguments:?}: {}", stdout_and_stderr(&output));
    }

    /// Starts the nodes that are not running yet.
    fn start_new_nodes(&mut self) {
        for entry in std::fs::read_dir(self.path("out/catalog")).unwrap() {
            let dir = entry.unwrap().path();
            let name = dir.file_name().unwrap().to_str().unwrap().to_owned();
            if !dir.is_dir() || self.instances.contains_key(&name) {
                continue;
            }
            let (host, port) = name.split_once('-').unwrap();
            let octet = host.as_bytes()[0] - b'a' + 1;
            let socket = SocketAddrV4::new(Ipv4Addr::new(127, 0, 0, octet), port.parse().unwrap());
            let launch = self.server.launch().via_script(dir.join("start.sh")).listening_at(socket);
            let launch = launch.env("ADMIN", PASSWORD).env("REPLICA", "r");
            self.instances.insert(name, launch.login(Some("admin"), PASSWORD).start());
        }
    }

    /// Restarts a node, and waits as described in docs/rollout.md.
    #[track_caller]
    fn restart(&mut self, name: &str) {
        let _ = self.instances.remove(name).unwrap().stop();
        self.start_new_nodes();
        self.run_on_node(name, "linked 10.0.2.11");
    }

    /// Runs commands of docs/rollout.md for a node.
    #[track_caller]
    fn run_on_node(&self, name: &str, commands: &str) {
        let socket = self.instances[name].socket_addr();
        let words = [("10.0.2.11", socket.ip().to_string()), ("6379", socket.port().to_string())];
        run_runbook_commands(self.server, PASSWORD, &words, commands);
    }

    /// Runs a printed command, with the password in the environment.
    fn run(&self, line: &str) -> Output {
        let mut shell = Command::new("sh");
        shell.args(["-c", line]).current_dir(self.root.path()).stdin(Stdio::null());
        shell.env("REDISCLI_AUTH", PASSWORD).env("CACHE_CLI", self.server.client.as_ref().unwrap());
        shell.output().unwrap()
    }

    /// Adds new nodes and runs move-slots.sh, which must exit with `code`. Returns its output.
    #[track_caller]
    fn bootstrap_and_move_slots(&self, code: i32) -> String {
        let output = self.run("out/catalog/bootstrap.sh --user admin");
        let printed = stdout_and_stderr(&output);
        assert_eq!(output.status.code(), Some(1), "{}: {printed}", self.server);
        let line = printed.lines().find(|line| line.contains("move-slots.sh")).expect("what to do next");
        // Kill move-slots.sh at several points, to check that it can resume.
        for changes in [2, 4, 6] {
            let (script, client) = (self.path("out/catalog/move-slots.sh"), self.server.client.as_ref());
            let mut command = interrupt::killed_after(changes, &script, client.unwrap());
            command.args(["--user", "admin"]).env("REDISCLI_AUTH", PASSWORD);
            drop(command.output().unwrap());
        }
        let output = self.run(line);
        let printed = stdout_and_stderr(&output);
        assert_eq!(output.status.code(), Some(code), "{}: {printed}", self.server);
        assert!(!printed.contains(PASSWORD), "{printed}");
        assert!(!printed.contains("key by key"), "{}: {printed}", self.server);
        printed
    }
}

/// Stops the writer, even if the test fails.
struct StopOnDrop<'s>(&'s AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Starts with three shards on three hosts, adds a fourth of both, and then removes the third host.
fn grow_and_shrink(cluster: &mut Cluster, writer: ClusterWriter) {
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| writer.write(&stop));
        let stop_guard = StopOnDrop(&stop);
        cluster.update_spec(&["a", "b", "c", "d"], 4);
        cluster.start_new_nodes();
        cluster.bootstrap_and_move_slots(0);
        // Neither killed runs nor the last one left temporary permissions behind.
        cluster.cachewright(&["drift", "spec.toml", "--user", "admin"]);

        cluster.update_spec(&["a", "b", "d"], 3);
        cluster.start_new_nodes();
        let printed = cluster.bootstrap_and_move_slots(1);
        // First stop the servers that it lists, then run its commands.
        let is_named =
            |instance: &RunningServer| printed.contains(&format!("  {} (", instance.socket_addr()));
        cluster.instances.retain(|_, instance| !is_named(instance));
        assert_eq!(cluster.instances.len(), 6, "{printed}");
        for line in printed.lines().filter(|line| line.contains("CLUSTER FORGET")) {
            drop(cluster.run(line));
        }
        let output = cluster.run("out/catalog/bootstrap.sh --user admin");
        assert!(output.status.success(), "{}: {}", cluster.server, stdout_and_stderr(&output));
        drop(stop_guard);
        let written = writer.join().unwrap().verify();
        println!("{}: grown and shrunk, {written} keys kept", cluster.server);
    });
}

/// Restarts all servers as described in docs/rollout.md: first the replicas, then each primary after a failover.
fn restart_all(cluster: &mut Cluster) {
    let role = |instance: &RunningServer| replication_field(instance, "role").unwrap();
    let (primaries, replicas): (Vec<_>, Vec<_>) =
        cluster.instances.keys().cloned().partition(|name| role(&cluster.instances[name]) == "master");
    assert_eq!((primaries.len(), replicas.len()), (3, 3), "{}", cluster.server);
    let primary_of = |replica: &String| {
        let address = ["master_host", "master_port"]
            .map(|name| replication_field(&cluster.instances[replica], name).unwrap())
            .join(":");
        primaries
            .iter()
            .find(|name| cluster.instances[*name].socket_addr().to_string() == address)
            .unwrap()
            .clone()
    };
    let shards: Vec<_> = replicas.iter().map(|replica| (primary_of(replica), replica.clone())).collect();
    for replica in &replicas {
        cluster.restart(replica);
    }
    for (old, new) in &shards {
        cluster.run_on_node(new, &runbook_code_block("### Failing over in a cluster"));
        cluster.restart(old);
        assert_eq!(role(&cluster.instances[new]), "master", "{}", cluster.server);
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_cluster_is_restarted_under_writes() {
    with_clusters(&[(Engine::Redis, "7.0"), (Engine::Valkey, "9.1")], 1, |cluster, writer| {
        let stop = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| writer.write(&stop));
            let stop_guard = StopOnDrop(&stop);
            restart_all(cluster);
            drop(stop_guard);
            let written = writer.join().unwrap().verify();
            println!("{}: restarted, {written} keys kept", cluster.server);
        });
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_cluster_grows_and_shrinks_under_writes() {
    // Redis 6.0 migrates key by key. Redis 8 and Valkey 9.1 each have their own commands to migrate whole slots.
    with_clusters(
        &[(Engine::Redis, "6.0"), (Engine::Redis, "8"), (Engine::Valkey, "9.1")],
        1,
        grow_and_shrink,
    );
}

/// The shard's only server is no longer in the spec.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_shard_without_replicas_leaves() {
    with_clusters(&[(Engine::Redis, "7.0"), (Engine::Valkey, "9.1")], 0, |cluster, _| {
        let run = |cluster: &Cluster, script: &str| {
            let output = cluster.run(&format!("out/catalog/{script} --user admin"));
            (output.status.code(), stdout_and_stderr(&output))
        };
        cluster.update_spec(&["a", "b", "c", "d"], 4);
        cluster.start_new_nodes();
        run(cluster, "bootstrap.sh");
        let (code, printed) = run(cluster, "move-slots.sh");
        assert_eq!(code, Some(0), "{}: {printed}", cluster.server);
        cluster.update_spec(&["a", "b", "c"], 3);
        let (code, printed) = run(cluster, "move-slots.sh");
        assert!(code == Some(1) && printed.contains("CLUSTER FORGET"), "{}: {printed}", cluster.server);
    });
}

/// Runs a test with each of these servers, on a cluster with three shards on three hosts.
fn with_clusters(
    wanted: &[(Engine, &str)],
    replicas: usize,
    test: impl Fn(&mut Cluster, ClusterWriter) + Sync,
) {
    in_parallel(Servers::get_each(wanted), |server| {
        let root = TempDir::with_prefix("cachewright-cluster-").unwrap();
        let ports = Port::reserve_range(4, true);
        let seed_node = format!("127.0.0.1:{}", ports[0].number());
        let mut cluster = Cluster { server, replicas, root, ports, instances: BTreeMap::new() };
        cluster.update_spec(&["a", "b", "c"], 3);
        cluster.start_new_nodes();
        let output = cluster.run("out/catalog/bootstrap.sh --user admin");
        assert!(output.status.success(), "{server}: {}", stdout_and_stderr(&output));
        test(&mut cluster, ClusterWriter::new(seed_node, "admin", PASSWORD));
    });
}
