//! Runs a cluster's bootstrap script on real servers that were started with rendered files: on every available server, with
//! and without a password, and twice.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use cachewright_diagnostic::{Diagnostics, Span};
use cachewright_model::spec::SecretRef;
use cachewright_model::{
    Checked, ConfigValue, Derivation, Model, Origin, Setting, Settings, Shard, ShardId, SlotRange, Slots,
    Topology, spec,
};
use cachewright_platforms::render_all;
use cachewright_render::{InstallPolicy, RenderOptions};
use cachewright_servers::catalog;
use cachewright_servers::catalog::Engine;
use cachewright_servers::value::Value;
use cachewright_test_fleets::passwords::Passwords;
use cachewright_test_fleets::spec_files::SpecFiles;
use cachewright_test_servers::broken_tools::assert_fails_closed;
use cachewright_test_servers::files::write;
use cachewright_test_servers::launch::Launch;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Server, Servers, Version, in_parallel};

use crate::interrupt;

const PASSWORD: &str = "it's a \"secret\" $HOME";

/// A password without quotes, for servers whose `CONFIG REWRITE` mangles them. `render` rejects [`PASSWORD`] for those
/// servers.
const PLAIN_PASSWORD: &str = "it-s#a$HOME";
const NODES: usize = 6;

// The exit codes of bootstrap.sh.
const FORMED: i32 = 0;
const REFUSED: i32 = 1;
const WRONG_USAGE: i32 = 2;
const NO_ACCESS: i32 = 3;

/// The most difficult password that the server can handle.
fn oddest_password(server: &Server) -> &'static str {
    let mangles_quotes = match server.catalog_engine() {
        Engine::Valkey => server.version == Version(8, 1, 1),
        _ => server.version < Version(6, 2, 0),
    };
    if mangles_quotes { PLAIN_PASSWORD } else { PASSWORD }
}

fn insert_setting(settings: &mut Settings, engine: Engine, name: &str, value: ConfigValue) {
    settings.set(Setting {
        name: name.to_owned(),
        directive: catalog::directive(engine, name),
        value,
        origin: Origin::Derived(Derivation::Topology, Span::default()),
        value_span: None,
        line_spans: Box::default(),
        overridden: Box::default(),
        last_line: None,
        words: Box::default(),
        is_confidential: false,
        is_placeholder: false,
    });
}

/// The servers to start: a deployment `fleet` with nodes on 127.0.0.1.
struct FleetBuilder<'s> {
    server: &'s Server,
    engine: Engine,
    password: Option<&'static str>,
    launches: Vec<Launch<'s>>,
    model: Model,
}

impl<'s> FleetBuilder<'s> {
    /// Compiles a spec of standalone servers with the extra lines `config`, and gives each node a free port and a
    /// temporary directory.
    fn new(server: &'s Server, password: Option<&'static str>, nodes: usize, config: &str) -> Self {
        let engine = server.catalog_engine();
        let launches: Vec<Launch<'s>> =
            (0..nodes).map(|_| server.launch().port(Port::reserve_for_cluster())).collect();
        let hosts = vec!["\"a\""; nodes].join(", ");
        let text = format!(
            "format = 1\nname = \"test\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
             [{engine}.fleet]\nversion = \"{}\"\ntopology = \"standalone\"\nhosts = [{hosts}]\n\
             [{engine}.fleet.config]\nsave = []\nrepl-diskless-sync-delay = 0\n{config}\n",
            server.version
        );
        let mut diagnostics = Diagnostics::default();
        let layers = spec::load(
            Path::new("test.toml"),
            &SpecFiles::default().with_file(Path::new("test.toml"), text),
            &mut diagnostics,
        );
        let spec = spec::decode(&layers, &mut diagnostics).expect("a spec");
        let mut model = cachewright_model::lower(&spec, &layers, &mut diagnostics);
        assert_eq!(diagnostics.len(), 0, "{diagnostics:?}");
        let fleet = &mut model.deployments[0];
        for (node, launch) in fleet.nodes.iter_mut().zip(&launches) {
            node.port = launch.port_number();
            let dir = launch.dir().display().to_string();
            insert_setting(
                &mut node.config.settings.own,
                engine,
                "port",
                ConfigValue::Known(Value::Integer(launch.port_number().into())),
            );
            insert_setting(
                &mut node.config.settings.own,
                engine,
                "dir",
                ConfigValue::Known(Value::Text(dir.into())),
            );
        }
        let mut builder = FleetBuilder { server, engine, password, launches, model };
        if password.is_some() {
            let secret = || ConfigValue::from_reference(SecretRef::Env("PASSWORD".into()));
            builder.set_shared("requirepass", secret());
            builder.set_shared(if engine == Engine::Valkey { "primaryauth" } else { "masterauth" }, secret());
        }
        builder
    }

    fn set_shared(&mut self, name: &str, value: ConfigValue) {
        let fleet = &mut self.model.deployments[0];
        let mut shared = Settings::clone(&fleet.shared_settings);
        insert_setting(&mut shared, self.engine, name, value);
        fleet.share_settings(shared);
    }

    /// Renders everything and starts every node with its own file.
    fn start(self) -> Fleet {
        let FleetBuilder { server, password, launches, model, .. } = self;
        let names: Vec<String> = model.deployments[0].nodes.iter().map(|node| node.id.0.clone()).collect();
        let checked = Checked::new(model, &Diagnostics::default()).expect("nothing was found");
        let artifacts = render_all(
            &checked,
            &RenderOptions {
                secrets: Some(&Passwords { fixed_value: password.map(str::to_owned) }),
                ..RenderOptions::default()
            },
        )
        .expect("files");
        let node_file = |name: &str| {
            let start = format!("fleet/{name}/");
            artifacts
                .iter()
                .find(|file| file.path.starts_with(&start) && file.install == InstallPolicy::Merge)
                .expect("the node's file")
        };
        let nodes = launches
            .into_iter()
            .zip(&names)
            .map(|(start, name)| {
                let text = String::from_utf8(node_file(name).bytes.to_vec()).expect("UTF-8");
                let file = start.write("server.conf", &text);
                let start = start.file(file);
                match password {
                    Some(password) => start.login(None, password).start(),
                    None => start.start(),
                }
            })
            .collect();
        let script = artifacts.iter().find(|file| file.path == "fleet/bootstrap.sh").expect("the script");
        let script = String::from_utf8(script.bytes.to_vec()).expect("UTF-8");
        Fleet { server: server.clone(), password, nodes, script }
    }
}

struct Fleet {
    server: Server,
    password: Option<&'static str>,
    nodes: Vec<RunningServer>,
    script: String,
}

impl Fleet {
    /// Writes bootstrap.sh, and returns its path.
    fn script(&self) -> PathBuf {
        let dir = self.nodes[0].dir();
        let path = dir.join("fleet/bootstrap.sh");
        write(&path, self.script.as_bytes(), 0o755);
        path
    }

    /// Runs the script with a shell, with the fleet's own or another password.
    fn run_bootstrap_with(&self, shell: &str, password: Option<&str>, arguments: &[&str]) -> Output {
        let mut command = Command::new(shell);
        command.arg(self.script()).args(arguments).env_remove("REDISCLI_AUTH");
        command.env("CACHE_CLI", self.server.client.as_ref().expect("a client"));
        if let Some(password) = password {
            command.env("REDISCLI_AUTH", password);
        }
        command.output().expect("a shell")
    }

    fn run_bootstrap(&self) -> Output {
        self.run_bootstrap_with("sh", self.password, &["--wait", "40"])
    }

    /// Asserts the exit code, and that the output contains `expected` but not the password.
    #[track_caller]
    fn assert_exit(&self, output: &Output, code: i32, expected: &str) {
        let text =
            format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
        assert_eq!(output.status.code(), Some(code), "{}: {text}", self.server);
        assert!(text.contains(expected), "{}: {expected:?} is not in {text}", self.server);
        assert!(self.password.is_none_or(|password| !text.contains(password)), "{}: {text}", self.server);
    }

    /// Each node's own line of `CLUSTER NODES`, reduced to `ID FLAGS PRIMARY_ID EPOCH LINK_STATE SLOTS…`.
    fn myself_lines(&self) -> Vec<String> {
        let line = |node: &RunningServer| {
            let view = node.command_text(&["CLUSTER", "NODES"]);
            let myself = view.lines().find(|line| line.contains("myself")).expect("a line about itself");
            let mut fields: Vec<&str> = myself.split(' ').collect();
            // Leave out the times of the last ping and pong, and the address, which a node learns from the others.
            fields.drain(4..6);
            fields.remove(1);
            fields.join(" ")
        };
        self.nodes.iter().map(line).collect()
    }
}

/// Three shards with two nodes each; the index of a replica is that of its primary plus three. The slots have a gap,
/// to test ranges and single slots.
fn cluster(server: &'static Server, password: Option<&'static str>) -> Fleet {
    let mut builder = FleetBuilder::new(server, password, NODES, "cluster-node-timeout = 5000");
    builder.set_shared("cluster-enabled", ConfigValue::Known(Value::Bool(true)));
    let slots = |list: &[(u16, u16)]| {
        Slots(list.iter().map(|(first, last)| SlotRange { first: *first, last: *last }).collect())
    };
    let lists =
        [slots(&[(0, 5460), (5470, 5470)]), slots(&[(5461, 5469), (5471, 10922)]), slots(&[(10923, 16383)])];
    let shards = lists.into_iter().enumerate().map(|(index, slots)| Shard {
        id: ShardId(u16::try_from(index + 1).expect("few shards")),
        primary: index,
        replicas: vec![index + 3],
        slots,
        has_pinned_slots: true,
    });
    builder.model.deployments[0].topology = Topology::Cluster { shards: shards.collect() };
    builder.start()
}

/// The oldest Redis and the newest Valkey; all servers with `scripts/test --long`.
fn oldest_and_newest() -> Vec<&'static Server> {
    let mut servers: Vec<_> = Servers::redis_and_valkey().collect();
    if !cachewright_test_servers::sampling::is_exhaustive() && servers.len() > 2 {
        servers.drain(1..servers.len() - 1);
    }
    servers
}

/// Each run gets one step further before it is killed, so every possible intermediate state is tested.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_cluster_forms_however_often_the_script_is_killed() {
    in_parallel(oldest_and_newest(), |server| {
        let password = (server.version > Version(7, 0, 0)).then(|| oddest_password(server));
        let fleet = cluster(server, password);
        let script = fleet.script();
        let killed = |output: &Output| output.status.code().is_none();
        // Each run is killed after its first change to the cluster.
        let run = || {
            let mut command = interrupt::killed_after(1, &script, server.client.as_ref().expect("a client"));
            command.args(["--wait", "40"]).env("REDISCLI_AUTH", password.unwrap_or_default());
            command.output().expect("a shell")
        };
        let last = (0..30).map(|index| (index, run())).find(|(_, output)| !killed(output));
        // It takes at least 11 changes: five nodes are added, three get slots, and three become replicas.
        let Some((runs @ 11.., _)) = last else { panic!("{server}: {last:?}") };
        fleet.assert_exit(&fleet.run_bootstrap(), FORMED, "nothing was changed");
        let formed = fleet.myself_lines();
        let slots: Vec<&str> = formed.iter().map(|line| line.splitn(6, ' ').nth(5).unwrap_or("")).collect();
        assert_eq!(slots, ["0-5460 5470", "5461-5469 5471-10922", "10923-16383", "", "", ""], "{server}");
        for (replica, primary) in formed[3..].iter().zip(&formed[..3]) {
            let id = primary.split(' ').next().expect("an id");
            assert_eq!(replica.split(' ').nth(2), Some(id), "{server}");
        }

        // The script also accepts a cluster whose roles have changed since.
        fleet.nodes[3].command(&["CLUSTER", "FAILOVER", "FORCE"]);
        cachewright_test_servers::wait::until("the replica is primary", || {
            fleet.myself_lines()[3].contains("master")
        });
        cachewright_test_servers::wait::until("the primary is a replica", || {
            fleet.myself_lines()[0].contains("slave")
        });
        fleet.assert_exit(&fleet.run_bootstrap(), FORMED, "nothing was changed");
        assert_orphaned_slots_need_an_operator(&fleet);
        eprintln!("{server}: formed after {runs} killed runs");
    });
}

/// The script must not assign slots that have lost their owner, because that server may come back with their keys.
fn assert_orphaned_slots_need_an_operator(fleet: &Fleet) {
    // The key `c` hashes to slot 7365, so the second shard now has data.
    fleet.nodes[1].command(&["SET", "c", "value"]);
    // Every node forgets the slots of the third shard. Their owner goes first, or it would keep gossiping them.
    for node in fleet.nodes[2..].iter().chain(&fleet.nodes[..2]) {
        let slots: Vec<u16> = (10923..16384).collect();
        redis::cmd("CLUSTER")
            .arg("DELSLOTS")
            .arg(slots)
            .exec(&mut node.connect().expect("a connection"))
            .expect("OK");
    }
    fleet.assert_exit(&fleet.run_bootstrap(), REFUSED, "only forms new clusters");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn servers_of_another_cluster_are_not_touched() {
    in_parallel(oldest_and_newest(), |server| {
        let fleet = cluster(server, None);
        let other = server.launch().port(Port::reserve_for_cluster()).line("cluster-enabled yes").start();
        fleet.nodes[5].command(&["CLUSTER", "MEET", "127.0.0.1", &other.port().to_string()]);
        // The script ignores a node during the handshake, when it is listed with a random ID.
        let other_id = other.command_text(&["CLUSTER", "MYID"]);
        cachewright_test_servers::wait::until("two nodes know each other", || {
            other.command_text(&["CLUSTER", "INFO"]).contains("cluster_known_nodes:2")
                && fleet.nodes[5].command_text(&["CLUSTER", "NODES"]).contains(&other_id)
        });
        fleet.assert_exit(&fleet.run_bootstrap(), REFUSED, "knows a node that is not in the spec");
        fleet.nodes[5].command(&["CLUSTER", "RESET", "HARD"]);
        drop(other);
        // The spec gives slot 7 to the first node.
        fleet.nodes[1].command(&["CLUSTER", "ADDSLOTS", "7"]);
        fleet.assert_exit(&fleet.run_bootstrap(), REFUSED, "has different slots than the spec assigns");
        for node in &fleet.nodes[..5] {
            assert!(node.command_text(&["CLUSTER", "INFO"]).contains("cluster_known_nodes:1"), "{server}");
        }
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn nothing_changes_without_permission() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let fleet = cluster(server, Some(PLAIN_PASSWORD));
        let before = fleet.myself_lines();
        let no_password_message =
            "it needs a password: set REDISCLI_AUTH to the password of the user 'default'";
        fleet.assert_exit(
            &fleet.run_bootstrap_with("sh", None, &["--wait", "5"]),
            NO_ACCESS,
            no_password_message,
        );
        let wrong_password_message =
            "REDISCLI_AUTH is not the password of the user 'default', or that user is off";
        fleet.assert_exit(
            &fleet.run_bootstrap_with("sh", Some("wrong"), &["--wait", "5"]),
            NO_ACCESS,
            wrong_password_message,
        );
        let unknown =
            fleet.run_bootstrap_with("sh", Some(PLAIN_PASSWORD), &["--user", "missing", "--wait", "5"]);
        fleet.assert_exit(
            &unknown,
            NO_ACCESS,
            "is not the password of the user 'missing', or that user is off or does not exist",
        );
        let user = ["ACL", "SETUSER", "reader", "on", ">reads", "~*", "+get"];
        fleet.nodes.iter().for_each(|node| drop(node.command(&user)));
        let reader = fleet.run_bootstrap_with("sh", Some("reads"), &["--user", "reader", "--wait", "5"]);
        fleet.assert_exit(&reader, NO_ACCESS, "the user 'reader' lacks permissions for this script (NOPERM");
        fleet.assert_exit(&fleet.run_bootstrap_with("sh", None, &["--wait"]), WRONG_USAGE, "needs a value");
        assert_eq!(fleet.myself_lines(), before, "{server}");
    });
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_broken_tool_turns_no_refusal_into_success() {
    let server = Servers::redis_and_valkey().last().expect("a server");
    let fleet = cluster(server, None);
    // The spec gives slot 7 to the first node.
    fleet.nodes[1].command(&["CLUSTER", "ADDSLOTS", "7"]);
    let before = fleet.myself_lines();
    let mut command = Command::new("sh");
    command
        .arg(fleet.script())
        .args(["--wait", "0"])
        .env("CACHE_CLI", server.client.as_ref().expect("a client"));
    assert_fails_closed(&mut command, 2);
    assert_eq!(fleet.myself_lines(), before);
}

/// Replaces `redis-cli` with a wrapper that fails for one `INFO` section.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_that_does_not_reply_is_not_assumed_empty() {
    let server = Servers::redis_and_valkey().next().expect("a server");
    let fleet = cluster(server, None);
    let roles = || fleet.nodes.iter().map(|node| node.info_field("role")).collect::<Vec<_>>();
    let before = roles();
    for section in ["keyspace", "memory"] {
        let failing_client = fleet.nodes[0].dir().join(format!("mute-{section}"));
        let client = fleet.server.client.as_ref().expect("a client").display();
        let text =
            format!("#!/bin/sh\ncase \"$*\" in *'INFO {section}') exit 1 ;; esac\nexec {client} \"$@\"\n");
        write(&failing_client, text.as_bytes(), 0o755);
        let mut command = Command::new("sh");
        command.arg(fleet.script()).args(["--wait", "5"]).env("CACHE_CLI", failing_client);
        fleet.assert_exit(
            &command.output().expect("a shell"),
            NO_ACCESS,
            "does not report whether it has keys",
        );
        assert_eq!(roles(), before, "{server}, {section}");
    }
}
