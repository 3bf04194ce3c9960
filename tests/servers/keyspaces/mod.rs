//! Rendered Python clients against real servers that run on the rendered files. The tests themselves are in `python/`.
//!
//! A keyspace is a family of keys that the spec declares, such as sessions. `render` writes a client with an object
//! for each. A design is a ready-made keyspace that `cachewright design` prints.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use cachewright_compile::example::compile_example;
use cachewright_platforms::render_file;
use cachewright_render::RenderOptions;
use cachewright_test_fleets::local_fleet::{ADMIN, LocalFleet, link_replicas, start_all};
use cachewright_test_fleets::passwords::Passwords;
use cachewright_test_fleets::spec_files::{SpecFiles, format_diagnostics};
use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::fleet::{wait_for_replica, wait_for_sentinel};
use cachewright_test_servers::port::Port;
use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tls::Certificates;
use cachewright_test_servers::tools::{python, run_successfully, tool_path};

use crate::support::cli::{BINARY, cachewright};

const PASSWORD: &str = "correct-horse";
const BASE_SPEC: &str = "format = 1\nname = \"x\"\nhosts.a.address = \"127.0.0.1\"\n\
                    [redis.main]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n";

/// Renders `shop.toml` for a topology. `extra` is added to the table of the deployment, and to that of its sentinels.
fn render_shop_fleet(
    engine: Engine,
    version: &str,
    topology: &str,
    port: u16,
    extra: &str,
    password_file: &Path,
) -> LocalFleet {
    let engine = engine.name();
    let has_replicas = topology != "standalone";
    // A layer on top of shop.toml, with everything that differs between the tests.
    let top = format!(
        "extends = [\"shop.toml\"]\nkeyspaces.settings.wait-for-replica = {has_replicas}\n\
         [{engine}.main]\nversion = \"{version}\"\ntopology = \"{topology}\"\nport = {port}\n\
         survives = \"nothing\"\n{extra}\n"
    );
    let topology_keys = match topology {
        "standalone" => "hosts = [\"a\"]\nunset = [\"replication\"]".to_owned(),
        "cluster" => "hosts = [\"a\"]\nshards = 3\nreplicas = 1".to_owned(),
        _ => format!(
            "initial-primary = \"a\"\nreplicas = [\"a\"]\nsentinel = {{ set = \"s\", quorum = 1 }}\n\
             [sentinels.s]\nversion = \"{version}\"\nhosts = [\"a\"]\nport = {}\nconfig.requirepass.env = \"PASSWORD\"\n\
             auth = {{ user = \"sentinel\", password.env = \"PASSWORD\" }}\n{extra}",
            port + 2
        ),
    };

    let shop = include_str!("shop.toml")
        .replace("[redis.main", &format!("[{engine}.main"))
        .replace("PASSWORD_FILE", password_file.to_str().unwrap());
    let spec_files = SpecFiles::default()
        .with_file(Path::new("/k/shop.toml"), shop)
        .with_file(Path::new("/k/top.toml"), top + &topology_keys);
    let passwords = Passwords { fixed_value: Some(PASSWORD.to_owned()) };
    LocalFleet::render(&spec_files, Path::new("/k/top.toml"), Some(passwords))
        .unwrap_or_else(|reason| panic!("{reason}"))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Transport {
    Plain,
    Tls,
}

/// Renders the shop's spec, starts its servers, and runs the Python tests with the rendered client.
///
/// `filter` selects tests by their names, as `pytest -k` does. With `--long`, it is ignored and all tests run.
fn run_pytest(engine: Engine, minor: &str, topology: &str, transport: Transport, filter: &str) {
    let mut python = python();
    let server = Servers::get_or_newer(engine, minor);
    let ports = Port::reserve_range(6, true);
    let password_file = tempfile::NamedTempFile::new().unwrap();
    fs::write(&password_file, format!("{PASSWORD}\n")).unwrap();

    let certificates = Arc::new(Certificates::generate());
    let mut tls = String::new();
    if transport == Transport::Tls {
        let cert = certificates.cert();
        let key = certificates.key();
        let ca_cert = certificates.ca_cert();
        tls = format!(
            "tls = {{ cert-file = {cert:?}, key-file = {key:?}, ca-cert-file = {ca_cert:?}, server-name = \"127.0.0.2\" }}"
        );
        python.env("CACHE_TLS_CERT", cert).env("CACHE_TLS_KEY", key);
    }
    let fleet = render_shop_fleet(
        engine,
        &server.version.to_string(),
        topology,
        ports[0].number(),
        &tls,
        password_file.path(),
    );
    let fleet = if transport == Transport::Tls { fleet.with_certificates(&certificates) } else { fleet };

    let mut instances = start_all(&fleet, server, &fleet.model.deployments[0]);
    if topology == "cluster" {
        let (code, printed) = fleet.bootstrap(server, "main", Some((ADMIN, PASSWORD)));
        assert_eq!(code, Some(0), "{printed}");
        // Each primary is followed by its replica.
        instances.iter().skip(1).step_by(2).for_each(wait_for_replica);
    } else if topology != "standalone" {
        link_replicas(&fleet, &fleet.model.deployments[0], &instances);
    }
    for sentinel_set in fleet.model.sentinel_sets() {
        instances.push(
            fleet.launch_sentinel(server, sentinel_set, &sentinel_set.nodes[0]).login(None, PASSWORD).start(),
        );
        // The sentinel comes after the two servers. It must know one replica, and no other sentinels.
        wait_for_sentinel(&instances[2], "main", 1, 0);
    }

    python
        .args(["-B", "-m", "pytest", "-q", "-p", "no:cacheprovider"])
        .arg(repo_path("tests/servers/keyspaces/python"));
    // redis-py has two parsers. The Redis runs use hiredis, and the Valkey runs the one in pure Python.
    python.env("NO_HIREDIS", if engine == Engine::Valkey { "1" } else { "" });
    if !is_exhaustive() {
        python.args(["-k", filter]);
    }
    python.current_dir(fleet.root().join("out/clients/python")).env("PASSWORD", PASSWORD);
    let urls = fs::read_to_string(fleet.root().join("out/clients/python/urls.env")).unwrap();
    // Each line is `NAME='URL'`.
    python.envs(urls.lines().filter_map(|line| line.strip_suffix('\'')?.split_once("='")));
    let server_ports: Vec<String> =
        fleet.model.deployments[0].nodes.iter().map(|node| node.port.to_string()).collect();
    python.env("SERVER_PORTS", server_ports.join(" "));
    eprint!("{server}, {topology}\n{}", run_successfully(&mut python));
}

/// Leaves out the tests that do not depend on the server.
const WITH_SERVER: &str = "not test_values and not test_functions";
/// Only the tests about finding the primary and connecting to it.
const CONNECTIONS: &str = "test_outages or test_permissions or test_write_behind";

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_redis_standalone() {
    run_pytest(Engine::Redis, "6.0", "standalone", Transport::Plain, "");
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_valkey_standalone() {
    run_pytest(Engine::Valkey, "9", "standalone", Transport::Plain, WITH_SERVER);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn redis_sentinel() {
    run_pytest(Engine::Redis, "8", "sentinel", Transport::Plain, CONNECTIONS);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_valkey_sentinel_with_tls() {
    run_pytest(Engine::Valkey, "8.0", "sentinel", Transport::Tls, "test_outages");
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_redis_cluster() {
    run_pytest(Engine::Redis, "7.0", "cluster", Transport::Plain, WITH_SERVER);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_valkey_cluster_with_tls() {
    run_pytest(Engine::Valkey, "8.1", "cluster", Transport::Tls, "test_outages");
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn clients_pass_mypy_and_ruff_and_their_names_are_reserved() {
    let ruff = tool_path("python/bin/ruff");
    let fleet =
        render_shop_fleet(Engine::Redis, "7.2", "sentinel", 6379, "", Path::new("/run/secrets/cache"));
    let dir = fleet.root().join("out/clients/python");
    let client = fs::read_to_string(dir.join("app/__init__.py")).unwrap();
    insta::assert_snapshot!("declarations", client);
    run_successfully(Command::new(ruff).arg("check").current_dir(&dir));
    fs::write(dir.join("typed.py"), include_str!("typed.py")).unwrap();
    run_successfully(python().args(["-m", "mypy", "--strict", "."]).current_dir(&dir));

    // A keyspace must not get a name that a rendered client already uses. The script lists those names for the client
    // `game`, except its one keyspace, `scores`.
    let script = "import symtable\n\
        print(*symtable.symtable(open('game/__init__.py').read(), '', 'exec').get_identifiers() - {'scores'}, 'int')";
    let names = run_successfully(python().args(["-c", script]).current_dir(&dir));
    for name in names.split_whitespace().filter(|name| name.starts_with(char::is_lowercase)) {
        let spec = format!("{BASE_SPEC}[keyspaces.{name}]\ndeployment = \"main\"\nkey = \"k\"");
        assert!(format_diagnostics(&compile_example(&spec, &[])).contains("client-name-clash"), "{name}");
    }
}

#[test]
fn every_design_passes_check_and_its_user_may_run_its_commands() {
    let list = run_successfully(cachewright().arg("design"));
    // A heading and twelve designs.
    assert_eq!(list.lines().count(), 13);
    for name in list.lines().skip(1).filter_map(|line| line.split(' ').next()) {
        let text = run_successfully(cachewright().args(["design", name, "--entries", "2M"]));
        // A design starts with comments that name its eviction policy and the commands that it needs.
        let header = |start| text.lines().find_map(|line| line.strip_prefix(start)).unwrap().trim();
        let policy = header("# Policy:").split(',').next().unwrap();
        let extra = format!(
            "config = {{ maxmemory = \"64gb\", maxmemory-policy = {policy:?} }}\nusers.app = {{ password.env = \"P\", keyspaces = [{name:?}] }}"
        );
        let compiled = compile_example(&format!("{BASE_SPEC}{extra}\n{text}"), &[]);
        assert!(compiled.diagnostics.is_empty(), "{}", format_diagnostics(&compiled));

        let main = &compiled.model.unwrap().deployments[0];
        for command in header("# Commands:").split(", ").filter(|part| part.starts_with(char::is_uppercase)) {
            let command = command.split(' ').next().unwrap().to_lowercase();
            assert!(main.user("app").unwrap().permissions().allows(&command, None), "{name}: {command}");
        }
        if name == "leaderboard" {
            insta::assert_snapshot!("design", text);
        }
    }
}

#[test]
fn another_language_is_another_template() {
    let spec = format!(
        "templates = \"t\"\n{BASE_SPEC}users.app = {{ password.env = \"P\", reads = [\"a-b\"] }}\n\
         [keyspaces.a-b]\ndeployment = \"main\"\nkey = \"k\"\n\
         [artifacts.go]\nper = \"user\"\ntemplate = \"go.j2\"\npath = \"cache.go\""
    );
    let model = compile_example(&spec, &[("t/go.j2", "{{ connections[0].keyspaces[0].name }}")])
        .checked_model()
        .unwrap();
    let file = render_file(&model, &RenderOptions::default(), "clients/app/cache.go").unwrap().unwrap();
    assert_eq!(*file.bytes, *b"a_b");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_example_shows_a_miss_a_hit_an_invalidation_and_an_outage() {
    let ports = Port::reserve_range(2, false);
    let dir = tempfile::tempdir().unwrap();
    let mut demo = Command::new("examples/local/demo.sh");
    let path = format!("{}:{}", tool_path("python/bin").display(), std::env::var("PATH").unwrap());
    demo.env("PATH", path).env("CACHEWRIGHT", BINARY).env("TMPDIR", dir.path());
    demo.env("CACHEWRIGHT_SERVERS", Servers::get(Engine::Redis, "7.0").binary.parent().unwrap());
    demo.env("PORT", ports[0].number().to_string()).env("HTTP_PORT", ports[1].number().to_string());
    let text = run_successfully(&mut demo);
    insta::with_settings!({ filters => vec![(r" +\d+ ms", " N ms")] }, { insta::assert_snapshot!("demo", text) });
}
