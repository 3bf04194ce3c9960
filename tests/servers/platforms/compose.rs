//! Runs the Compose output on a real Docker engine, under a client that writes all the time.
//!
//! The test chooses the address of each container: `network.assign(service, 10)` gives it the one that ends in `.10`.
//! A `Writer` is that client. In one round it writes each of its keys once, and `finish` fails if an acknowledged
//! write was lost.

use std::collections::BTreeMap;
use std::process::Command;

use cachewright_test_servers::files::{set_mode, write};
use cachewright_test_servers::logs;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tls::{Certificates, Terms};
use cachewright_test_servers::tools::tool_path;
use cachewright_test_servers::wait::{TIMEOUT, try_until, until};
use serde_json::json;
use tempfile::TempDir;

use super::moving_in::without_replica_of;
use super::stock_writer::StockWriter;
use super::{Network, PASSWORD, Topology, VARIABLES, render, spec, use_image};
use crate::apply::dead_primary::pause_writes;
use crate::apply::switchovers;
use crate::containers::Image;
use crate::memcached::{Feature, PASSWORD_VARIABLE, USER, expect_drift_and_analyze};
use crate::support::cli::{cachewright, capture, stdout_and_stderr};
use crate::support::site::{SENTINEL_ELECTED, path_with_restic};
use crate::support::writer::{Access, Route, Writer};

/// A rendered spec that runs as a Compose project, in a network of its own.
pub(super) struct Project {
    pub(super) dir: TempDir,
    pub(super) network: Network,
    _image: Image,
}

impl Project {
    /// `spec` gets the tag of the image, and returns the text of the spec.
    pub(super) fn new(image: Image, spec: impl Fn(&str) -> String) -> Self {
        let dir = TempDir::with_prefix("cachewright-").unwrap();
        set_mode(dir.path(), 0o755);
        std::fs::write(dir.path().join("cachewright.toml"), spec(&image.tag)).unwrap();
        render(dir.path(), "cachewright.toml");
        Project { dir, network: Network::create(), _image: image }
    }

    /// Writes a Compose override file that gives each service its current address in the test's network.
    fn write_addresses(&self) {
        let mut services = serde_json::Map::new();
        for (name, address) in self.network.addresses() {
            services.insert(name, json!({ "networks": { "default": { "ipv4_address": address } } }));
        }
        let network = json!({ "external": true, "name": self.network.name });
        let file = json!({ "services": services, "networks": { "default": network } });
        std::fs::write(self.dir.path().join("addresses.yaml"), file.to_string()).unwrap();
    }

    /// `docker compose` with these arguments.
    fn command(&self, args: &[&str]) -> Command {
        self.write_addresses();
        let mut command = Command::new(tool_path("compose/bin/docker-compose"));
        command.args([
            "--progress=quiet",
            "-p",
            &self.network.name,
            "-f",
            "out/compose.yaml",
            "-f",
            "addresses.yaml",
        ]);
        command.args(args).envs(VARIABLES.map(|name| (name, PASSWORD))).current_dir(&self.dir);
        // A trailing newline, as in a Secret that was made with `echo`.
        command.env("REPLICA_PASSWORD", format!("{PASSWORD}\n"));
        command
    }

    /// Runs `docker compose`, which must succeed, and returns its output.
    #[track_caller]
    pub(super) fn run(&self, args: &[&str]) -> String {
        let output = self.command(args).output().unwrap();
        assert!(output.status.success(), "{args:?}: {}", stdout_and_stderr(&output));
        stdout_and_stderr(&output)
    }

    #[track_caller]
    pub(super) fn up(&self, services: &[&str]) {
        self.run(&[&["up", "--wait", "--wait-timeout=180", "--no-deps"], services].concat());
    }

    /// A primary must hand over its role before it exits. Otherwise clients wait for a failover by timeout.
    #[track_caller]
    fn stop_without_failover(&self, service: &str) {
        self.run(&["stop", service]);
        let log = self.run(&["logs", service]);
        // Each line of a server has its role after its process ID: `M` for a primary.
        let exit = log.lines().rfind(|line| line.contains("ready to exit"));
        assert!(exit.is_some_and(|line| !line.contains(":M ")), "{service} did not hand over: {exit:?}");
        assert!(!log.contains(SENTINEL_ELECTED), "{service} had to replace a primary");
    }

    /// Runs the probe `ready` or `alive` in a container. Returns whether it passed, and its output.
    fn probe(&self, service: &str, probe: &str) -> (bool, String) {
        let output =
            self.command(&["exec", service, "sh", "/tmp/cachewright/container.sh", probe]).output().unwrap();
        (output.status.success(), stdout_and_stderr(&output))
    }

    /// A command of cachewright that reaches each node at the address that it has in `addresses`.
    fn cachewright_via(&self, subcommand: &str, addresses: &BTreeMap<String, String>) -> Command {
        let via = addresses.iter().map(|(name, address)| {
            let port = if name.starts_with("sentinels") { 26379 } else { 6379 };
            format!("--via={name}:{port}={address}:{port}")
        });
        let mut command = cachewright();
        command.arg(subcommand).args(via).envs(VARIABLES.map(|name| (name, PASSWORD))).current_dir(&self.dir);
        command.env("REPLICA_PASSWORD", format!("{PASSWORD}\n"));
        command
    }

    #[track_caller]
    pub(super) fn assert_no_drift(&self) {
        let mut command = self.cachewright_via("drift", &self.network.addresses());
        let mut last = String::new();
        let is_clean = try_until(TIMEOUT, || {
            let run = capture(&mut command);
            last = run.combined_output();
            (run.code == Some(0)).then_some(())
        });
        assert!(is_clean.is_some(), "{last}");
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for service in self.network.addresses().keys() {
                logs::keep_output(service, &mut self.command(&["logs", "--timestamps", service]));
            }
        }
        let _ = self.command(&["down", "--volumes", "--timeout=0"]).output();
    }
}

/// Starts a deployment, replaces each container with one at a new address, and then restarts all of them with exchanged
/// addresses. No acknowledged write may be lost.
fn loses_no_write(topology: Topology, server: &Server) {
    let project = Project::new(Image::build(server), |image| spec("compose", topology, server, image));
    let nodes = topology.nodes();
    let network = &project.network;
    network.assign_all(&nodes, 10);
    let writer = Writer::spawn(topology.route(str::to_owned), network.access.clone());
    project.up(&[]);
    writer.wait_for_round();

    for (node, number) in nodes.iter().zip(20..) {
        project.stop_without_failover(node);
        network.assign(node, number);
        project.up(&[node]);
        writer.wait_for_round();
    }
    let stall = writer.longest_stall();

    let old_addresses = network.addresses();
    project.run(&["down"]);
    // Every replica finds another shard's node, or a sentinel, at the old address of its primary.
    let mut rotated = nodes.clone();
    rotated.rotate_left(2);
    network.assign_all(&rotated, 20);
    project.up(&[]);
    println!("{stall:?} without writes in the replacement; then {:?}", writer.finish());
    project.assert_no_drift();

    // With the old addresses, every server looks like another node. Fixes for that would break a healthy deployment.
    for subcommand in ["drift", "analyze"] {
        let stale = capture(&mut project.cachewright_via(subcommand, &old_addresses)).combined_output();
        assert!(stale.contains("update `--via`") && !stale.contains("fix:"), "{stale}");
    }
}

#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn a_sentinel_set_loses_no_write_as_root() {
    loses_no_write(Topology::Sentinel, Servers::get(Engine::Redis, "7.4"));
}

/// Follows the steps in docs/secrets.md from no password to one for everything, and back.
fn first_password_loses_no_write(topology: Topology, server: &Server) {
    const NAMED: &str = "replication = { user = 'default', password.env = 'APP_PASSWORD' }";
    let sent = format!("{NAMED}\nusers.default.rules = 'nopass ~* &* +@all'");
    let required =
        format!("{NAMED}\nusers.default = {{ password.env = 'APP_PASSWORD', rules = '~* &* +@all' }}");
    let spec = |image: &str, login: &str| {
        let full = spec("compose", topology, server, image)
            .replace("appendonly = true", "appendonly = true, protected-mode = false");
        let mut text = String::new();
        for line in full.lines() {
            text += match line.split([' ', '.']).next() {
                Some("replication") => login,
                Some("auth") if !login.is_empty() => "auth.password.env = 'APP_PASSWORD'",
                Some("auth" | "observer" | "users") => "",
                _ => line,
            };
            text.push('\n');
        }
        text
    };
    let image = Image::build(server);
    let tag = image.tag.clone();
    let project = Project::new(image, |image| spec(image, ""));
    let mut nodes = topology.nodes();
    project.network.assign_all(&nodes, 10);
    project.up(&[]);
    // An open server accepts this login too.
    let access = Access { user: "default".to_owned(), ..project.network.access.clone() };
    let writer = Writer::start(topology.route(str::to_owned), access);
    // The order of the loop that `plan` prints.
    nodes.sort_by(|a, b| b.cmp(a));
    let edit = |login: &str| {
        std::fs::write(project.dir.path().join("cachewright.toml"), spec(&tag, login)).unwrap();
        render(project.dir.path(), "cachewright.toml");
    };

    // In one step, the first replica never syncs. The next rollout replaces it.
    edit("replication.password.env = 'APP_PASSWORD'");
    let replica = nodes.iter().find(|node| node.starts_with("cache")).unwrap();
    project.run(&["up", "--detach", "--no-deps", replica]);
    until("the primary refuses the replica", || project.run(&["logs", replica]).contains("Unable to AUTH"));

    for login in ["", &sent, &required, &sent, ""] {
        edit(login);
        for node in &nodes {
            project.up(&[node]);
        }
        writer.wait_for_round();
        let mut anonymous =
            redis::Client::open(format!("redis://{}", project.network.addresses()[replica])).unwrap();
        assert_eq!(redis::cmd("PING").exec(&mut anonymous).is_err(), login == required);
    }
    println!("{:?}", writer.finish());
}

#[test]
#[ignore = "needs Docker: run scripts/test --faults --long"]
fn long_run_a_sentinel_set_gets_a_first_password_in_steps_as_root() {
    first_password_loses_no_write(Topology::Sentinel, Servers::get(Engine::Redis, "7.4"));
}

#[test]
#[ignore = "needs Docker: run scripts/test --faults --long"]
fn long_run_a_cluster_gets_a_first_password_in_steps_as_root() {
    first_password_loses_no_write(Topology::Cluster, Servers::get(Engine::Valkey, "9.1.0"));
}

/// `up` waits for each sentinel to reach its quorum, as a rolling update does.
#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn sentinels_get_their_own_login_in_a_rolling_update_as_root() {
    let server = Servers::get(Engine::Redis, "7.4");
    let shared_login = "config.sentinel-pass.env = 'APP_PASSWORD'\n";
    let project = Project::new(Image::build(server), |image| {
        let spec =
            spec("compose", Topology::Sentinel, server, image).replace("lints.open-sentinels = 'allow'", "");
        format!("{spec}config.requirepass.env = 'APP_PASSWORD'\n{shared_login}")
    });
    project.network.assign_all(&Topology::Sentinel.nodes(), 10);
    project.up(&[]);
    let path = project.dir.path().join("cachewright.toml");
    std::fs::write(&path, std::fs::read_to_string(&path).unwrap().replace(shared_login, "")).unwrap();
    render(project.dir.path(), "cachewright.toml");
    let sentinels = ["sentinels-main-2", "sentinels-main-1", "sentinels-main-0"];
    for sentinel in sentinels {
        project.run(&["stop", sentinel]);
        project.up(&[sentinel]);
        for other in sentinels {
            until("each sentinel has its quorum", || project.probe(other, "ready").0);
        }
    }
    let address = format!("redis://:{PASSWORD}@{}:26379", project.network.addresses()[sentinels[0]]);
    let refused =
        redis::cmd("SENTINEL").arg(&["REMOVE", "cache"]).exec(&mut redis::Client::open(address).unwrap());
    assert_eq!(refused.unwrap_err().code(), Some("NOPERM"));
    project.assert_no_drift();
}

#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn a_switchover_works_with_unusual_settings_as_root() {
    // conda-forge's newest 6.2 is 6.2.6, whose Sentinel `check` refuses in containers.
    let sentinel_image = Image::build(Servers::get(Engine::Redis, "7.2"));
    for server in Servers::get_each(&switchovers::SERVERS) {
        let project = Project::new(Image::build(server), |image| {
            let mut spec: toml::Value =
                toml::from_str(&spec("compose", Topology::Sentinel, server, image)).unwrap();
            let config = spec[server.engine.name()]["cache"]["config"].as_table_mut().unwrap();
            config.extend(switchovers::SETTINGS.map(|(name, value)| (name.to_owned(), value.into())));
            if server.engine == Engine::Redis {
                spec["sentinels"]["main"]["version"] = "7.2".into();
                spec["sentinels"]["main"]["container"]["image"] = sentinel_image.tag.as_str().into();
            }
            toml::to_string(&spec).unwrap()
        });
        project.network.assign_all(&Topology::Sentinel.nodes(), 10);
        project.up(&[]);
        let writer = Writer::start(Topology::Sentinel.route(str::to_owned), project.network.access.clone());
        project.stop_without_failover("cache-0");
        writer.finish();
        project.up(&["cache-0"]);
        project.assert_no_drift();
    }
}

/// A stopping primary announces the switchover to the sentinels with `PUBLISH`. The test makes them miss it by revoking
/// that command. container.sh reads no reply, so to it a refused message looks like an ignored one.
#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn a_primary_stops_without_loss_if_the_sentinels_miss_its_message_as_root() {
    let server = Servers::get(Engine::Valkey, "9.1.0");
    let project =
        Project::new(Image::build(server), |image| spec("compose", Topology::Sentinel, server, image));
    let network = &project.network;
    network.assign_all(&Topology::Sentinel.nodes(), 10);
    project.up(&[]);
    let writer = Writer::start(Topology::Sentinel.route(str::to_owned), network.access.clone());
    let connect = |node: &str| network.access.connect_within(TIMEOUT, &format!("{node}:6379"), true).unwrap();
    // The script publishes as the user of the sentinels. So they get another one, whose messages still arrive.
    let send = |connection: &mut redis::Connection, line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        redis::cmd(words[0]).arg(&words[1..]).exec(connection).unwrap();
    };
    let log_sentinels_in_as = |user: &str| {
        for number in 0..3 {
            let address = format!("sentinels-main-{number}:26379");
            let mut sentinel = network.access.connect_within(TIMEOUT, &address, false).unwrap();
            send(&mut sentinel, &format!("SENTINEL SET cache auth-user {user}"));
        }
    };
    for node in ["cache-0", "cache-1", "cache-2"] {
        send(&mut connect(node), &format!("ACL SETUSER other on >{PASSWORD} ~* &* +@all"));
        send(&mut connect(node), "ACL SETUSER sentinel -publish");
    }
    log_sentinels_in_as("other");

    // The primary is back before the sentinels notice that it was down.
    project.run(&["restart", "cache-0"]);
    for node in ["cache-1", "cache-2"] {
        send(&mut connect(node), "ACL SETUSER sentinel +publish");
    }
    log_sentinels_in_as("sentinel");
    project.up(&["cache-0"]);
    let log = project.run(&["logs", "cache-0"]);
    assert!(log.contains("the sentinels ignored the switchover"), "{log}");
    // It undoes the switchover and exits as a primary (`:M` in the log). After its restart, it must be a replica.
    let exit = log.lines().rfind(|line| line.contains("ready to exit"));
    assert!(exit.is_some_and(|line| line.contains(":M ")), "it did not take its role back:\n{log}");
    let info: redis::InfoDict = redis::cmd("INFO").query(&mut connect("cache-0")).unwrap();
    assert_eq!(info.get::<String>("role").unwrap(), "slave", "it did not wait for the failover:\n{log}");
    println!("{:?}", writer.finish());
}

#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn a_cluster_loses_no_write_as_root() {
    loses_no_write(Topology::Cluster, Servers::get(Engine::Valkey, "9.1.0"));
}

/// Two of three primaries crash, so neither can vote for the other's replica. They return with exchanged addresses, so
/// each is contacted by the other's replica.
#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn a_cache_cluster_survives_the_crash_of_most_primaries_as_root() {
    let server = Servers::get(Engine::Redis, "7.4");
    let project = Project::new(Image::build(server), |image| {
        spec("compose", Topology::Cluster, server, image).replace("appendonly = true", "save = []")
    });
    let network = &project.network;
    network.assign_all(&Topology::Cluster.nodes(), 10);
    project.up(&[]);
    let writer = Writer::start(Topology::Cluster.route(str::to_owned), network.access.clone());
    let primaries = ["cache-1-0", "cache-2-0"];
    for node in primaries {
        pause_writes(&mut network.access.connect(&format!("{node}:6379"), true).unwrap());
    }
    project.run(&[&["kill"], &primaries[..]].concat());
    project.run(&[&["rm", "--force"], &primaries[..]].concat());
    // They come back with each other's address: `cache-1-0` had 11, and `cache-2-0` had 13.
    network.assign(primaries[0], 13);
    network.assign(primaries[1], 11);
    project.up(&primaries);
    writer.finish_after_fault();
}

#[test]
#[ignore = "needs Docker: run scripts/test --faults --long"]
fn long_run_other_versions_lose_no_write_as_root() {
    loses_no_write(Topology::Sentinel, Servers::get(Engine::Valkey, "9.1.0"));
    // conda-forge's newest 6.2 is 6.2.6, whose Sentinel `check` refuses in containers.
    for version in ["7.0", "8.8"] {
        loses_no_write(Topology::Sentinel, Servers::get(Engine::Redis, version));
    }
    for version in ["6.2", "8.8"] {
        loses_no_write(Topology::Cluster, Servers::get(Engine::Redis, version));
    }
}

#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn a_loading_server_is_alive_but_not_ready_as_root() {
    // The two settings make the server load slowly, and answer the probes meanwhile.
    let project = Project::new(Image::with_memcached(Servers::get(Engine::Redis, "7.4")), |image| {
        format!(
            "format = 1\nname = 'test'\nplatform = 'compose'\n[redis.cache]\nversion = '7.4'\ntopology = 'standalone'\n\
             container.image = '{image}'\nusers.app = {{ password.env = 'APP_PASSWORD', rules = '~* +@all' }}\n\
             config = {{ appendonly = false, key-load-delay = 30_000, loading-process-events-interval-bytes = 1024 }}\n\
             [memcached.fragments]\nversion = '1.6'\ncontainer.image = '{image}'\n"
        )
    });
    project.network.assign("cache-0", 10);
    project.network.assign("fragments-0", 11);
    project.up(&[]);
    Writer::start(Route::Servers(vec!["cache-0:6379".to_owned()]), project.network.access.clone()).finish();
    project.run(&["restart", "cache-0"]);
    until("it loads", || {
        project.probe("cache-0", "ready") == (false, "the server is loading its data\n".to_owned())
    });
    assert!(project.probe("cache-0", "alive").0);

    // A frozen server is not alive.
    project.run(&["exec", "cache-0", "sh", "-c", "for file in /proc/[0-9]*/comm; do ! grep -q redis-server $file || kill -STOP $(echo $file | tr -dc 0-9); done"]);
    assert!(!project.probe("cache-0", "alive").0);
}

#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn memcached_runs_with_each_feature_as_root() {
    let certificates = Certificates::generate().issue(Terms::lasting());
    let files = TempDir::with_prefix("cachewright-").unwrap();
    set_mode(files.path(), 0o755);
    for (name, bytes) in [
        ("cert.pem", std::fs::read(certificates.cert()).unwrap()),
        ("key.pem", std::fs::read(certificates.key()).unwrap()),
        ("users", format!("{USER}:{PASSWORD}\n").into_bytes()),
    ] {
        write(&files.path().join(name), &bytes, 0o644);
    }
    let spec = |image: &str| {
        let keys = format!("container.image = '{image}'");
        let deployments =
            Feature::IN_CONTAINERS.map(|feature| feature.deployment(&keys, files.path().to_str().unwrap()));
        format!("format = 1\nname = 'test'\nplatform = 'compose'\n{}", deployments.concat())
    };
    let project = Project::new(Image::with_memcached(Servers::get(Engine::Redis, "7.4")), spec);
    let service = |feature: Feature| format!("{}-0", feature.name());
    for (feature, number) in Feature::IN_CONTAINERS.into_iter().zip(10..) {
        project.network.assign(&service(feature), number);
    }
    project.up(&[]);
    let addresses = project.network.addresses();
    for feature in Feature::IN_CONTAINERS {
        let address = format!("{}:11211", addresses[&service(feature)]);
        feature.run_client("store", &address, &certificates.ca_cert(), PASSWORD);
    }

    let path = project.dir.path().join("cachewright.toml");
    let spec = std::fs::read_to_string(&path).unwrap();
    let run = |spec: &str, args: &[&str]| {
        std::fs::write(&path, spec).unwrap();
        let mut command = cachewright();
        command.args(args).args(["--cacert", &certificates.ca_cert(), "--sni=127.0.0.1"]);
        // Otherwise it would use the server's files, which are broken for a while.
        command.args(["--cert", &certificates.cert(), "--key", &certificates.key()]);
        command.args(addresses.iter().map(|(name, address)| format!("--via={name}:11211={address}:11211")));
        capture(command.env(PASSWORD_VARIABLE, PASSWORD).current_dir(&project.dir))
    };

    // A renewed certificate is only loaded together with its key, and the item stays.
    let tls_address = format!("{}:11211", addresses[&service(Feature::Tls)]);
    let served = || {
        let client = format!("openssl s_client -connect {tls_address} </dev/null 2>/dev/null | openssl x509");
        capture(Command::new("sh").args(["-c", &client])).out
    };
    let before = served();
    certificates.renew();
    for (name, source, line, is_loaded) in [
        ("cert.pem", certificates.cert(), "the old certificate stays in use", false),
        ("key.pem", certificates.key(), "loading the renewed certificate", true),
    ] {
        write(&files.path().join(name), &std::fs::read(source).unwrap(), 0o644);
        until(line, || project.run(&["logs", "tls-0"]).contains(line));
        Feature::Tls.run_client("read", &tls_address, &certificates.ca_cert(), PASSWORD);
        assert_eq!(served() != before, is_loaded);
        until("`drift` knows", || run(&spec, &["drift"]).out.contains("the renewed TLS files") != is_loaded);
    }

    expect_drift_and_analyze(&spec, &Feature::IN_CONTAINERS, run);
}

/// The backup is made as soon as the service starts. Then all containers and volumes are destroyed.
#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn a_backup_service_saves_a_cluster_that_is_then_destroyed_as_root() {
    let server = Servers::get(Engine::Valkey, "9.1.0");
    let repository = TempDir::with_prefix("cachewright-").unwrap();
    set_mode(repository.path(), 0o777);
    let image = Image::build(server);
    let restic = image.with_restic();
    let keys = format!(
        "backup = {{ to = {:?}, password.env = 'BACKUP_PASSWORD', user-password.env = 'OBSERVER_PASSWORD' }}\nusers.app =",
        repository.path().display()
    );
    let project = Project::new(image, |image| {
        spec("compose", Topology::Cluster, server, image).replace("users.app =", &keys)
    });
    use_image(&project.dir.path().join("out/compose.yaml"), "restic/restic", &restic.tag);
    let network = &project.network;
    let nodes = Topology::Cluster.nodes();
    network.assign_all(&nodes, 10);
    let servers: Vec<&str> = nodes.iter().map(String::as_str).collect();
    let route = || Topology::Cluster.route(str::to_owned);
    project.up(&servers);
    let mut written = Writer::start(route(), network.access.clone()).stop();
    project.run(&["up", "--detach", "cache-backup"]);
    let has_stored = || project.run(&["logs", "cache-backup"]).contains("cache: stored").then_some(());
    assert!(try_until(TIMEOUT, has_stored).is_some(), "{}", project.run(&["logs", "cache-backup"]));

    project.run(&["down", "--volumes", "--timeout=0"]);
    project.up(&servers);
    let mut command = cachewright();
    command.args(["restore", "cache", "--yes"]).envs(VARIABLES.map(|name| (name, PASSWORD)));
    command
        .args(network.addresses().iter().map(|(name, address)| format!("--via={name}:6379={address}:6379")));
    command.env("PATH", path_with_restic());
    let run = capture(command.current_dir(&project.dir));
    assert_eq!(run.code, Some(0), "{}", run.combined_output());
    written.assert_on(route(), network.access.clone());
}

/// The checks need a client certificate, and read their password from a file.
#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn the_proxy_follows_a_new_container_and_a_renewed_certificate_as_root() {
    let server = Servers::get(Engine::Redis, "7.4");
    let certificates = Certificates::generate();
    let dir = TempDir::new().unwrap();
    set_mode(dir.path(), 0o755);
    let path = |name: &str| dir.path().join(name).display().to_string();
    let install = || {
        for (name, source) in
            [("ca", certificates.ca_cert()), ("cert", certificates.cert()), ("key", certificates.key())]
        {
            write(path(name).as_ref(), &std::fs::read(source).unwrap(), 0o644);
        }
    };
    install();
    write(path("password").as_ref(), b"with a space\n", 0o640);
    std::os::unix::fs::chown(path("password"), None, Some(999)).unwrap();
    let tls = format!(
        "tls = {{ ca-cert-file = '{}', cert-file = '{}', key-file = '{}' }}",
        path("ca"),
        path("cert"),
        path("key")
    );
    let image = Image::with_haproxy(server);
    let tag = image.tag.clone();
    let project = Project::new(image, |image| {
        spec("compose", Topology::Sentinel, server, image)
            .replace("container.image", &format!("{tls}\ncontainer.image"))
            .replace("= 10000 }", &format!("= 10000, proxy.password.file = '{}' }}", path("password")))
    });
    use_image(&project.dir.path().join("out/compose.yaml"), "haproxy", &tag);
    let network = &project.network;
    network.assign_all(&Topology::Sentinel.nodes(), 10);
    network.assign("cache-primary", 30);
    project.up(&[]);
    let mut writer = StockWriter::start(&json!({ "server": {
        "host": network.addresses()["cache-primary"], "username": "app", "password": PASSWORD, "ssl": true,
        "ssl_ca_certs": path("ca"), "ssl_certfile": path("cert"), "ssl_keyfile": path("key"), "ssl_check_hostname": false,
    }}));

    // The role goes to `cache-1`, and then back to `cache-0` at its new address.
    for (node, number) in [("cache-0", 20), ("cache-1", 21)] {
        project.stop_without_failover(node);
        writer.assert_nothing_lost();
        network.assign(node, number);
        project.up(&[node]);
    }

    certificates.renew();
    install();
    until("HAProxy has reloaded", || project.run(&["logs", "cache-primary"]).contains("Former worker"));
    writer.assert_nothing_lost();
    let identity = project.run(&["exec", "cache-primary", "cat", "/tmp/client.pem"]);
    assert!(identity.starts_with(&std::fs::read_to_string(path("cert")).unwrap()));
}

/// Follows docs/import.md from a service of the same project into a container that saves nothing, and so must never
/// be replaced.
#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn a_service_moves_into_a_container_as_root() {
    let image = Image::build(Servers::get(Engine::Redis, "7.4"));
    let tag = image.tag.clone();
    let spec = format!(
        "format = 1\nname = 'test'\nplatform = 'compose'\n[redis.cache]\nversion = '7.4'\ncontainer.image = '{tag}'\n\
         config = {{ maxmemory = '64mb', save = [] }}\nreplication.password.env = 'APP_PASSWORD'\n\
         replica-of = {{ address = 'old:6379', version = '7.4' }}\n\
         [redis.saved]\nversion = '7.4'\ncontainer.image = '{tag}'\nconfig.maxmemory = '32mb'\n\
         replication.password.env = 'APP_PASSWORD'\nreplica-of = {{ address = 'old:6379', version = '7.4' }}\n"
    );
    let project = Project::new(image, |_| spec.clone());
    let old = json!({ "services": { "old": { "image": tag, "command": ["--requirepass", PASSWORD] } } });
    write(&project.dir.path().join("old.yaml"), old.to_string().as_bytes(), 0o644);
    let compose = |args: &[&str]| project.run(&[&["-f", "old.yaml"], args].concat());
    project.network.assign("old", 10);
    project.network.assign("cache-0", 11);
    project.network.assign("saved-0", 12);
    compose(&["up", "--wait", "old"]);
    let access = Access { user: "default".to_owned(), ..project.network.access.clone() };
    let writer =
        Writer::start(Route::Primary(vec!["old:6379".into(), "cache-0:6379".into()]), access.clone());
    compose(&["up", "--wait"]);

    // Files that come too early, with a change that replaces the container, must not cut over.
    let moved = without_replica_of(&spec).replace("32mb", "48mb");
    write(&project.dir.path().join("cachewright.toml"), moved.as_bytes(), 0o644);
    render(project.dir.path(), "cachewright.toml");
    compose(&["up", "--wait", "saved-0"]);
    let info: String = redis::cmd("INFO").query(&mut access.connect("saved-0:6379", true).unwrap()).unwrap();
    assert!(info.contains("role:slave") && info.contains("maxmemory_human:48"), "{info}");

    let mut apply = cachewright();
    apply
        .args([
            "apply",
            "cachewright.toml",
            "cache",
            "--no-ssh",
            "--yes",
            "--accept=downtime,eviction,data-loss",
            "--trust=old:6379",
        ])
        .env("APP_PASSWORD", PASSWORD);
    apply.args(project.network.addresses().iter().map(|(name, ip)| format!("--via={name}:6379={ip}:6379")));
    let run = capture(apply.current_dir(&project.dir));
    assert_eq!(run.code, Some(0), "{}", run.combined_output());
    compose(&["stop", "old"]);
    compose(&["up", "--wait", "cache-0"]);
    writer.wait_for_round();
    println!("longest stall: {:?}", writer.longest_stall());
    writer.finish();

    // The snapshot of the first sync would bring old values back.
    compose(&["restart", "cache-0"]);
    compose(&["up", "--wait", "cache-0"]);
    let mut connection = access.connect("cache-0:6379", true).unwrap();
    assert_eq!(redis::cmd("DBSIZE").query(&mut connection), Ok(0));
    assert_eq!(redis::cmd("INCR").arg("writable").query(&mut connection), Ok(1));
    compose(&["down", "--volumes", "--timeout=0"]);
}
