//! `apply` must order changes so that it does not lock itself out, undo a change that locks clients out, and report the
//! drift that it leaves.
//!
//! A `Site` runs the deployment `cache` on the hosts `h1`, `h2` and so on. `site.apply("a,b")` applies `site.spec`,
//! accepts the risks `a` and `b`, and checks that no drift is left.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::RecvTimeoutError;
use std::time::Duration;

use cachewright_test_servers::servers::{Engine, Server, Servers, in_parallel};
use cachewright_test_servers::tools::run_successfully;
use serde_json::Value;

use super::changes::newest;
use super::refusals::assert_refused;
use crate::support::cli::{BINARY, Run, capture};
use crate::support::local_dir::LocalDir;
use crate::support::site::{Site, Spec, Topology};

/// Makes all connections to the hosts of a spec come from an address that is not loopback, as on real hosts. Protected
/// mode never refuses loopback.
const NAMESPACE_SETUP: &str = "ip link set lo up && ip addr add 192.0.2.1/32 dev lo && \
                         ip route add local 127.0.14.0/24 dev lo src 192.0.2.1 table local && echo ready && exec cat";

/// The servers of `up`, for a spec that a [`Site`] cannot have: without users, or with other names and ports.
struct CustomFleet {
    dir: LocalDir,
    server: &'static Server,
    /// A process in the network namespace of the servers. It ends when its input is closed.
    namespace: Option<Child>,
}

impl CustomFleet {
    fn new(server: &'static Server) -> Self {
        CustomFleet { dir: LocalDir::new("order"), server, namespace: None }
    }

    fn without_loopback(server: &'static Server) -> Self {
        let mut command = Command::new("unshare");
        command.args(["--net", "sh", "-c", NAMESPACE_SETUP]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let first_line = BufReader::new(child.stdout.as_mut().unwrap()).lines().next();
        assert_eq!(first_line.map(Result::unwrap).as_deref(), Some("ready"));
        CustomFleet { namespace: Some(child), ..CustomFleet::new(server) }
    }

    /// Writes a spec with the hosts `a`, `b` and `c`, and with the TOML tables in `groups`. `ENGINE` and `VERSION` are
    /// replaced with the server's engine and version.
    fn write_spec(&self, groups: &str) {
        // `up` keeps a loopback address, and gives any other one a loopback address of this fleet alone.
        let network = if self.namespace.is_some() { "127.0.14" } else { "10.0.0" };
        let hosts =
            format!("a.address = '{network}.1', b.address = '{network}.2', c.address = '{network}.3'");
        let groups = groups.replace("ENGINE", self.server.engine.name());
        let groups = groups.replace("VERSION", &format!("'{}'", self.server.version));
        let spec = format!(
            "format = 1\nname = 'order'\nlints = {{ unstated-memory-limit = 'allow', open-cluster-bus = 'allow' }}\nhosts = {{ {hosts} }}\n{groups}"
        );
        std::fs::write(self.dir.path().join("order.toml"), spec).unwrap();
    }

    /// Runs `cachewright` on the spec with the words of `line`, inside the network namespace if there is one.
    fn run(&self, line: &str) -> Run {
        let mut command = self.dir.cachewright(self.server);
        if let Some(child) = &self.namespace {
            let mut outer = Command::new("nsenter");
            outer.args(["--net", "--target", &child.id().to_string(), BINARY]).current_dir(self.dir.path());
            outer
                .envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))))
                .stdin(Stdio::null());
            command = outer;
        }
        let (name, options) = line.split_once(' ').unwrap_or((line, ""));
        capture(command.args([name, "order.toml"]).args(options.split_whitespace()))
    }

    #[track_caller]
    fn succeed(&self, line: &str) -> String {
        let run = self.run(line);
        assert_eq!(run.code, Some(0), "{} {line}:\n{}", self.server, run.combined_output());
        run.out
    }

    /// Applies a new spec with these risks, and checks that no drift is left.
    #[track_caller]
    fn apply(&self, groups: &str, risks: &str) -> String {
        self.write_spec(groups);
        let printed = self.succeed(&format!("apply --local --yes --accept={risks}"));
        self.succeed("drift --local");
        printed
    }

    /// Sends a command to the server on `a`, which must need no password.
    fn query(&self, line: &str) -> String {
        let report: Value = serde_json::from_str(&self.run("drift --local --format=json").out).unwrap();
        let nodes = report["nodes"].as_array().unwrap();
        let node =
            nodes.iter().find(|node| node["node"] == "a" && node["deployment"] != "sentinels-main").unwrap();
        let (host, port) = node["address"].as_str().unwrap().split_once(':').unwrap();
        let cli = self.server.binary.with_file_name(format!("{}-cli", self.server.engine.name()));
        run_successfully(Command::new(cli).args(["-h", host, "-p", port]).args(line.split(' ')))
            .trim()
            .to_owned()
    }
}

// Keys of a deployment, for three ways to log in: no password, one shared password, and ACL users.
const OPEN: &str = "config.protected-mode = false";
const WITH_PASSWORD: &str = "replication.password.env = 'PW'";
const WITH_USERS: &str = "replication = { user = 'replica', password.env = 'PW' }
users.admin = { password.env = 'ADMIN', rules = '~* +@all' }";

fn standalone(port: u16) -> String {
    format!("[ENGINE.kv]\nversion = VERSION\ntopology = 'standalone'\nhosts = ['a']\nport = {port}")
}

/// Three shards with one replica each, and with these additional TOML keys.
fn cluster(keys: &str) -> String {
    format!(
        "[ENGINE.kv]\nversion = VERSION\ntopology = 'cluster'\nhosts = ['a', 'b', 'c']\nport = 7000\nshards = 3\n\
         replicas = 1\nconfig.repl-diskless-sync-delay = 0\n{keys}\n"
    )
}

/// A primary, a replica and three sentinels, with additional TOML keys for each table.
fn sentinel_set(sentinel_keys: &str, server_keys: &str) -> String {
    format!(
        "[sentinels.main]\nengine = 'ENGINE'\nversion = VERSION\nhosts = ['a', 'b', 'c']\n{sentinel_keys}\n\
         [ENGINE.kv]\nversion = VERSION\ntopology = 'sentinel'\ninitial-primary = 'a'\nreplicas = ['b']\n\
         sentinel = {{ set = 'main', quorum = 2, down-after-milliseconds = 15000 }}\n\
         config.repl-diskless-sync-delay = 0\n{server_keys}\n"
    )
}

#[test]
#[ignore = "needs root: run scripts/test --faults"]
fn a_sentinel_set_gets_and_loses_its_passwords_as_root() {
    let fleet = CustomFleet::without_loopback(Servers::get(Engine::Redis, "7.4"));
    let open = sentinel_set("", OPEN);
    fleet.write_spec(&open);
    fleet.succeed("up");
    let printed = fleet.apply(&sentinel_set("auth.password.env = 'PW'", WITH_PASSWORD), "lockout");
    assert!(printed.contains("set protected-mode to yes on b, a ... done"), "{printed}");
    fleet.apply(&open, "exposure");
    // An ACL file needs a restart.
    fleet.apply(
        &sentinel_set("auth = { user = 'sentinel', password.env = 'SENTINEL' }", WITH_USERS),
        "lockout",
    );
    fleet.apply(&open, "exposure,lockout");
}

#[test]
#[ignore = "needs root: run scripts/test --faults"]
fn a_cluster_gets_and_loses_its_password_together_with_a_restart_as_root() {
    let fleet = CustomFleet::without_loopback(newest(Engine::Valkey));
    fleet.write_spec(&cluster(OPEN));
    fleet.succeed("up");
    fleet.apply(&cluster(&format!("{WITH_PASSWORD}\nconfig.tcp-backlog = 100")), "lockout");
    fleet.apply(&cluster(OPEN), "exposure");
}

#[test]
#[ignore = "needs root: run scripts/test --faults"]
fn protected_mode_without_a_password_is_undone_as_root() {
    let fleet = CustomFleet::without_loopback(newest(Engine::Redis));
    let set = "[ENGINE.kv]\nversion = VERSION\ntopology = 'replicated'\ninitial-primary = 'a'\nreplicas = ['b']\n\
               config.repl-diskless-sync-delay = 0\n";
    fleet.write_spec(&format!("{set}{OPEN}"));
    fleet.succeed("up");

    // Protected mode is turned on, although there is no password.
    fleet.write_spec(set);
    let apply = "apply --local --yes --allow=peers-locked-out,clients-locked-out,open-server";
    let run = fleet.run(&format!("{apply} --accept=lockout"));
    assert_refused(&run, "kv/b refused new connections, so the change was undone");
    assert_eq!(fleet.apply(&format!("{set}{OPEN}"), "exposure"), "nothing to do\n");

    // The same from the other side: protected mode is on, and the default user loses its password.
    let with_users = format!("{set}{WITH_USERS}");
    fleet.apply(&with_users, "lockout,downtime");
    fleet.write_spec(&format!("{with_users}\nusers.default.rules = 'nopass ~a +get (~b +set)'"));
    let run = fleet.run(&format!("{apply} --accept=exposure"));
    assert_refused(&run, "kv/b refused new connections, so the change was undone");
    assert_eq!(fleet.apply(&with_users, "lockout"), "nothing to do\n");
}

#[test]
#[ignore = "needs root: run scripts/test --faults"]
fn a_sentinel_that_locks_everyone_out_after_its_restart_gets_its_previous_files_as_root() {
    let fleet = CustomFleet::without_loopback(newest(Engine::Redis));
    fleet.write_spec(&sentinel_set("", OPEN));
    fleet.succeed("up");
    fleet.write_spec(&sentinel_set("config.protected-mode = true", OPEN));
    let run = fleet.run("apply --local --yes --accept=lockout --wait=10s");
    assert_refused(&run, "sentinels-main/a locked `apply` out when it started");
    assert_refused(&run, "is running again with its previous configuration files");
    assert_eq!(fleet.apply(&sentinel_set("", OPEN), "exposure").lines().last(), Some("nothing to do"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_change_that_locks_everyone_out_is_undone_on_the_first_replica() {
    in_parallel([Servers::get(Engine::Redis, "6.2"), newest(Engine::Valkey)], |server| {
        let mut site = Site::local(Spec { hosts: vec![1, 2], ..Spec::new(server, Topology::Replicated) });
        let good = site.spec.clone();
        // These use up the new `maxclients` on the replica.
        let _clients: Vec<_> = (0..100).map(|_| site.connect("h2")).collect();
        site.spec.set("maxclients", 100);
        site.spec.set("hz", 20);
        let run = site.run(&["apply", "--yes", "--accept=lockout"]);
        assert_eq!(run.code, Some(1));
        let error = &run.err[run.err.find("error: ").unwrap()..];
        insta::allow_duplicates!(insta::assert_snapshot!(error, @r"
        error: cache/h2 refused new connections, so the change was undone
          the step: set hz to 20, set maxclients to 100 on h2, h1
          `apply` could not log in: it refuses the connection: ERR max number of clients reached
        note: this step was not applied to any other server
        note: these nodes have their previous files back: cache/h1, cache/h2
        help: fix the spec or change it back, and run `apply` again
        "));

        // Neither the servers nor their files differ from the old spec.
        site.spec = good;
        assert_eq!(site.apply(""), "nothing to do\n");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_new_port_for_a_standalone_server_is_a_loss() {
    let fleet = CustomFleet::new(newest(Engine::Redis));
    fleet.write_spec(&standalone(6400));
    fleet.succeed("up");
    fleet.query("SET key value");
    fleet.write_spec(&standalone(6401));
    let run = fleet.run("apply --local --yes --accept=removal");
    assert_refused(&run, "add `--accept data-loss,removal` nothing was changed");
}

/// Their real directory does not depend on the name, so the local one must not either.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn plain_files_keep_their_keys_under_a_new_name() {
    let fleet = CustomFleet::new(newest(Engine::Redis));
    let spec = format!(
        "platform = 'files'\n{}\nconfig.appendonly = true\ndata-dir = '/var/lib/redis'",
        standalone(6400)
    );
    fleet.write_spec(&spec);
    fleet.succeed("up");
    fleet.query("SET key value");
    fleet.apply(&spec.replace(".kv]", ".renamed]"), "takeover,downtime");
    assert_eq!(fleet.query("GET key"), "value");
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_sentinel_set_keeps_its_keys_under_a_new_name_and_on_new_ports() {
    let fleet = CustomFleet::new(newest(Engine::Redis));
    let set = sentinel_set("", &format!("{OPEN}\nconfig.save = []"));
    fleet.write_spec(&set);
    fleet.succeed("up");
    fleet.query("SET key value");
    let renamed = set.replace(".kv]", ".renamed]");
    fleet.write_spec(&renamed);
    let refusal = fleet.run("apply --local --yes --accept=takeover,lockout");
    assert_refused(&refusal, "cannot get another data directory");
    let kept_dirs: String =
        refusal.err.split_inclusive('\n').filter(|line| line.contains(".data-dir = ")).collect();
    fleet.apply(&format!("{renamed}{kept_dirs}"), "takeover,lockout");
    assert_eq!(fleet.query("GET key"), "value");
    // The servers on the new port are new ones. They copy the keys into directories of their own.
    fleet.apply(&format!("{renamed}port = 6400"), "removal");
    assert_eq!(fleet.query("GET key"), "value");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_run_names_the_drift_that_it_leaves() {
    let mut site =
        Site::local(Spec { hosts: vec![1, 2], ..Spec::new(newest(Engine::Redis), Topology::Standalone) });
    let () = site.query("h2", "CONFIG SET hz 20");
    let selected = site.succeed(&["apply", "cache/h1"]);
    insta::assert_snapshot!(selected, @r"
    note: these nodes are not selected, and differ from the spec: cache/h2

    nothing to do for the selected nodes
    ");
    let left_out = site.run(&["apply", "--without=h2"]);
    assert_eq!(left_out.code, Some(3));
    insta::assert_snapshot!(left_out.combined_output(), @r"
    Not checked:
      cache/h2: left out by `--without`: run `apply` again once the host is up

    no steps, but 1 node is not fully checked
    ");

    // The servers get 8 MB of data and a limit of 4 MB. No step frees memory, so that difference stays.
    site.fill(8, 10_000);
    site.spec.set("maxmemory", "\"4mb\"");
    let full = site.run(&["apply", "--yes", "--accept=eviction"]);
    assert_refused(&full, "refuses writes (OOM)");
    assert!(full.out.ends_with(", but 2 differences are left\n"), "{}", full.out);
    assert_refused(&site.run(&["plan"]), "no steps, but 2 differences are left");
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_resync_loop_is_named_and_a_larger_buffer_ends_it() {
    let mut spec =
        Spec { hosts: vec![1, 2], ..Spec::new(Servers::get(Engine::Redis, "7.4"), Topology::Replicated) };
    // A full sync takes two seconds, in which more is written than the replica's buffer holds.
    spec.set("rdb-key-save-delay", 1000);
    spec.set("client-output-buffer-limit", "[\"replica 2mb 2mb 60\"]");
    let mut site = Site::local(spec);
    site.fill(2, 1000);
    let mut connection = site.connect("h1");
    let (stop, stopped) = std::sync::mpsc::channel::<()>();
    let writer = std::thread::spawn(move || {
        while stopped.recv_timeout(Duration::from_millis(20)) == Err(RecvTimeoutError::Timeout) {
            // The server is a replica for a while, and then restarts.
            let _ = redis::cmd("SET").arg("hot").arg(vec![b'x'; 100_000]).exec(&mut connection);
        }
    });

    site.spec.set("databases", 20);
    let run = site.run(&["apply", "--yes", "--accept=downtime", "--wait=10s"]);
    assert_refused(&run, "h2 copies the data of its primary again and again");
    assert_refused(&run, "raise the `replica` limits of `client-output-buffer-limit`");
    site.spec.set("client-output-buffer-limit", "[\"replica 256mb 256mb 60\"]");
    site.apply("downtime,lockout");
    drop(stop);
    writer.join().unwrap();
}
