//! The binary with real servers: exit codes, output formats, logins, tunnels and baselines, without any secrets in
//! the output.
//!
//! `drift` exits with 0 without drift, 1 with drift, 2 for an error in its input, and 3 if it could not check a node.

mod access;
mod baseline;
mod formats;
mod secrets;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use cachewright_test_fleets::local_fleet::without_start_guard;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use tempfile::TempDir;

use crate::drift::fixture::version_and_build;
use crate::support::cli::{MOST_VERBOSE, Run, cachewright, capture};

/// The servers' password, which must never appear in the output.
const CANARY: &str = "c4n4ry-right-p4ssword";

/// Two servers of one deployment with a password, and their spec.
struct Fixture {
    dir: TempDir,
    ports: [Port; 2],
    servers: Vec<RunningServer>,
}

fn server() -> &'static Server {
    Servers::get(Engine::Redis, "7.0")
}

impl Fixture {
    /// Renders files with the binary, and starts both servers with them.
    fn start(server: &'static Server) -> Self {
        Fixture::start_with(server, "requirepass = { env = \"PASSWORD\" }\n")
    }

    /// Like `start`, but appends `extra` to the `config` table instead of `requirepass`.
    fn start_with(server: &'static Server, extra: &str) -> Self {
        let ports = Port::reserve_range(2, false);
        let [first, second] = <[Port; 2]>::try_from(ports).unwrap();
        let dir = TempDir::with_prefix("cachewright-drift-").unwrap();
        let root = dir.path().canonicalize().unwrap();
        let spec = format!(
            "format = 1\nname = \"drift\"\nlints.vulnerable-version = \"allow\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
             [redis.one]\ntopology = \"standalone\"\nhosts = [\"a\", \"a\"]\nport = {}\ndata-dir = \"{}/data\"\n{}\
             [redis.one.config]\nmaxmemory = \"1gb\"\nmaxclients = 500\n{extra}",
            first.number(),
            root.display(),
            version_and_build(server)
        );
        std::fs::write(root.join("spec.toml"), spec).unwrap();

        let mut fixture = Fixture { dir, ports: [first, second], servers: Vec::new() };
        let out = root.join("out");
        let rendered =
            fixture.cachewright("render").arg("--with-secrets").arg("-o").arg(&out).output().unwrap();
        assert!(rendered.status.success(), "{}", String::from_utf8_lossy(&rendered.stderr));

        for port in &fixture.ports {
            let number = port.number();
            let node = out.join(format!("one/a-{number}"));
            let data = root.join(format!("data/a-{number}"));
            std::fs::create_dir_all(&data).unwrap();
            if node.join("users.acl").exists() {
                std::fs::copy(node.join("users.acl"), data.join("users.acl")).unwrap();
            }
            let file = node.join("redis.conf");
            std::fs::write(&file, without_start_guard(&std::fs::read(&file).unwrap())).unwrap();
            let launch =
                server.launch().file(file).listening_at(format!("127.0.0.1:{number}").parse().unwrap());
            fixture.servers.push(launch.login(None, CANARY).start());
        }
        fixture
    }

    fn spec_path(&self) -> PathBuf {
        self.dir.path().canonicalize().unwrap().join("spec.toml")
    }

    fn file_path(&self, name: &str) -> PathBuf {
        self.spec_path().with_file_name(name)
    }

    fn node_name(&self, index: usize) -> String {
        format!("one/a-{}", self.ports[index].number())
    }

    /// A subcommand for the spec, with the most verbose log, and with the password in `PASSWORD`.
    fn cachewright(&self, command: &str) -> Command {
        let mut cli = cachewright();
        cli.args([MOST_VERBOSE, command]).arg(self.spec_path()).stdin(Stdio::null());
        cli.env_remove("REDISCLI_AUTH").env("PASSWORD", CANARY);
        cli
    }

    fn drift(&self, args: &[&str]) -> Run {
        capture(self.cachewright("drift").args(args))
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn exit_codes_distinguish_clean_drift_and_unchecked() {
    let server = server();
    let mut fixture = Fixture::start(server);
    let run = fixture.drift(&[]);
    assert_eq!((run.code, run.out.as_str()), (Some(0), "no drift: 2 nodes compared\n"), "{}", run.err);
    assert!(!run.err.contains("vulnerabilities"), "{}", run.err);

    // A warning about the version does not change the exit code.
    let spec = std::fs::read_to_string(fixture.spec_path()).unwrap();
    std::fs::write(
        fixture.spec_path(),
        spec.replace("vulnerable-version = \"allow\"", "vulnerable-version = \"warn\""),
    )
    .unwrap();
    let run = fixture.drift(&[]);
    assert!(
        run.code == Some(0) && run.err.contains("has known vulnerabilities, unless your distribution"),
        "{}",
        run.err
    );

    fixture.servers[0].command(&["CONFIG", "SET", "maxmemory", "512mb"]);
    let run = fixture.drift(&[]);
    assert_eq!(run.code, Some(1), "{}", run.out);
    let fix = format!(
        "fix: REDISCLI_AUTH=\"$PASSWORD\" redis-cli -h 127.0.0.1 -p {} CONFIG SET maxmemory 1gb\n",
        fixture.ports[0].number()
    );
    for expected in ["maxmemory", "1gb", "512mb", &fix, "1 difference on 1 node"] {
        assert!(run.out.contains(expected), "no {expected}: {}", run.out);
    }
    // The other node has no drift.
    assert_eq!(fixture.drift(&[&fixture.node_name(1)]).code, Some(0));

    // Nodes that could not be checked decide the exit code, but drift is still reported.
    let gone = fixture.servers.remove(1);
    gone.stop();
    let run = fixture.drift(&["--retries", "0"]);
    assert_eq!(run.code, Some(3), "{}", run.out);
    assert!(run.out.contains("512mb") && run.out.contains("could not be checked"), "{}", run.out);
    assert!(run.out.contains("Connection refused"), "{}", run.out);
    let run = fixture.drift(&[&fixture.node_name(1)]);
    assert_eq!(run.code, Some(3), "{}", run.out);
    assert!(!run.out.contains("512mb"), "{}", run.out);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn no_dangerous_commands_are_suggested() {
    let server = server();
    let fixture = Fixture::start(server);
    let changes = [
        ("appendonly", "yes"),
        ("maxclients", "1000"),
        ("maxmemory", "2gb"),
        ("maxmemory-policy", "allkeys-lru"),
        ("min-replicas-to-write", "1"),
        ("notify-keyspace-events", "KEA"),
        ("protected-mode", "no"),
        ("replica-read-only", "no"),
    ];
    for (name, value) in changes {
        fixture.servers[0].command(&["CONFIG", "SET", name, value]);
    }
    fixture.servers[0].command(&["ACL", "SETUSER", "app", "on", "nopass", "+@all"]);

    let run = fixture.drift(&[]);
    assert_eq!(run.code, Some(1), "{}", run.out);
    // The numbers show that the limits do no harm, keyspace events hold no data, and protected mode refuses nobody while there is a
    // password. The other commands are left out.
    for (name, _) in changes {
        let is_harmless =
            name.starts_with("max") || ["notify-keyspace-events", "protected-mode"].contains(&name);
        assert_eq!(run.out.contains(&format!("CONFIG SET {name} ")), is_harmless, "{name}: {}", run.out);
    }
    // The only command before "then run:" is the one that lists the clients that would be disconnected.
    let (_, user) = run.out.split_once("fix: first see which clients").unwrap();
    let (before, after) = user.split_once("then run:").unwrap();
    assert_eq!(before.matches("redis-cli").count(), 1, "{before}");
    assert!(
        before.contains("CLIENT LIST | grep -F 'user=app'") && after.contains("ACL DELUSER app"),
        "{}",
        run.out
    );
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn typos_in_selectors_are_reported_before_asking_servers() {
    let server = server();
    let fixture = Fixture::start(server);
    // A selector chooses the nodes to check: `DEPLOYMENT`, `DEPLOYMENT/NODE` or `@HOST`. Each one here is misspelled
    // on purpose.
    let typo = fixture.node_name(0).replace("one/", "on/");
    for (selector, hint) in
        [(typo.as_str(), fixture.node_name(0)), ("oen", "one".to_owned()), ("a", "@a".to_owned())]
    {
        let run = fixture.drift(&[selector]);
        assert_eq!((run.code, run.out.as_str()), (Some(2), ""), "{selector}");
        assert!(run.err.contains(&format!("did you mean `{hint}`?")), "{selector}: {}", run.err);
    }
    assert!(fixture.drift(&["elsewhere"]).err.contains("its deployments are one"));
    assert_eq!(fixture.drift(&["@a"]).code, Some(0));
}

#[test]
fn errors_in_the_spec_are_reported_but_not_lints() {
    let dir = tempfile::tempdir().unwrap();
    let spec = dir.path().join("spec.toml");
    let drift = |path: &Path| {
        let mut cli = cachewright();
        capture(cli.arg("drift").arg(path).args(["--connect-timeout", "200ms", "--retries", "0"]))
    };
    let port = Port::reserve();
    let text = format!(
        "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nidle = {{ address = \"127.0.0.2\" }}\n\
         [redis.one]\nversion = \"7.0\"\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = {}\n",
        port.number()
    );

    // The unused host `idle` is not reported. No server runs, so the exit code is 3.
    std::fs::write(&spec, &text).unwrap();
    let run = drift(&spec);
    assert_eq!(run.code, Some(3), "{}{}", run.out, run.err);
    assert_eq!(run.err, "");

    std::fs::write(&spec, format!("{text}config.hz = \"many\"\n")).unwrap();
    let run = drift(&spec);
    assert_eq!((run.code, run.out.as_str()), (Some(2), ""));
    assert!(run.err.contains("[invalid-value]"), "{}", run.err);
    assert_eq!(drift(Path::new("/nowhere.toml")).code, Some(2));
}
