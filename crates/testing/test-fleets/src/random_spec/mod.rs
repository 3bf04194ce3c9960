//! Generates specs from a seed, with random topologies, settings and users.

mod tls;
pub mod values;

use std::fmt::Write as _;

use cachewright_servers::catalog::{Directive, Target, directives};
use cachewright_test_servers::port::Port;
use cachewright_test_servers::random::Random;
use cachewright_test_servers::tls::Certificates;

use self::values::{line, quoted};

/// A generated spec with one deployment. Its ports stay reserved until this is dropped.
#[derive(Debug)]
pub struct RandomSpec {
    pub text: String,
    pub topology: &'static str,
    pub has_tls: bool,
    _ports: Vec<Port>,
}

/// The spec for a seed, with one deployment named `d`. It reserves eight consecutive ports: the servers start at the
/// first, the sentinels at the fourth, and TLS at the seventh.
pub fn spec(seed: u64, target: &Target, certificates: &Certificates) -> RandomSpec {
    let mut random = Random::new(seed);
    let random = &mut random;
    let topology = *random.pick(&["standalone", "replicated", "sentinel", "cluster"]);
    let hosts = if topology == "cluster" { 3 + random.below(2) } else { 1 + random.below(3) };
    let with_bus_ports = true;
    let ports = Port::reserve_range(8, with_bus_ports);
    let port = ports[0].number();
    let tls = tls::tables(seed, target, topology, ports[6].number(), certificates);
    let engine = target.engine.name();

    let mut text = "format = 1\nname = \"random\"\n\n[hosts]\n".to_owned();
    for host in 1..=hosts {
        // Each has its own address, so that they can use the same ports.
        let zone = if random.one_in(2) { format!(", zone = \"z{host}\"") } else { String::new() };
        writeln!(text, "h{host} = {{ address = \"127.0.0.{}\"{zone} }}", host + 1).unwrap();
    }

    // The table of the deployment.
    writeln!(text, "\n[{engine}.d]\nversion = \"{}\"\ntopology = \"{topology}\"", target.versions).unwrap();
    writeln!(text, "port = {port}\n{}", placement(topology, hosts, random)).unwrap();
    let build = target.build;
    writeln!(text, "build = {{ tls = {}, defrag = {}, systemd = false }}", build.tls, build.defrag).unwrap();
    if let Some(tls) = &tls {
        writeln!(text, "{}", tls.deployment).unwrap();
    }
    let has_users = random.one_in(2);
    if has_users {
        writeln!(text, "replication = {{ user = \"replica\", password = {{ env = \"REPLICA\" }} }}").unwrap();
    }
    let mut profiles = String::new();
    if random.one_in(2) {
        let count = 1 + random.below(2);
        let names: Vec<String> = (1..=count).map(|number| quoted(&format!("p{number}"))).collect();
        writeln!(text, "profiles = [{}]", names.join(", ")).unwrap();
        for number in 1..=count {
            write!(profiles, "\n[profiles.p{number}.config]\n{}", config(12, target, random)).unwrap();
        }
    }

    // Its subtables: the settings, those of one node, and the users.
    let max_settings = if random.one_in(4) { 200 } else { 40 };
    write!(text, "\n[{engine}.d.config]\n{}", config(max_settings, target, random)).unwrap();
    if random.one_in(2) {
        // Cluster nodes are named after host and port, and other nodes after their host.
        let name = if topology == "cluster" { format!("h1-{port}") } else { "h1".to_owned() };
        let node_config = config(8, target, random);
        write!(text, "\n[{engine}.d.nodes.{name}.config]\n{node_config}").unwrap();
    }
    if has_users {
        write!(text, "{}", users(engine, random)).unwrap();
    }

    if topology == "sentinel" {
        // Three sentinels, which share hosts if there are fewer than three.
        let hosts: Vec<String> = (0..3).map(|index| quoted(&format!("h{}", index % hosts + 1))).collect();
        let version = target.versions;
        let sentinel_port = ports[3].number();
        write!(
            text,
            "\n[sentinels.main]\nengine = \"{engine}\"\nversion = \"{version}\"\nhosts = [{}]\nport = {sentinel_port}\n",
            hosts.join(", ")
        )
        .unwrap();
        if has_users {
            writeln!(text, "auth = {{ user = \"sentinel\", password = {{ env = \"SENTINEL\" }} }}").unwrap();
        }
        if let Some(table) = tls.as_ref().and_then(|tls| tls.sentinels.as_ref()) {
            writeln!(text, "{table}").unwrap();
        }
    }
    text.push_str(&profiles);
    RandomSpec { text, topology, has_tls: tls.is_some(), _ports: ports }
}

/// The keys that place the nodes.
fn placement(topology: &str, hosts: usize, random: &mut Random) -> String {
    let names: Vec<String> = (1..=hosts).map(|host| quoted(&format!("h{host}"))).collect();
    match topology {
        "standalone" => format!("hosts = [{}]", names.join(", ")),
        "cluster" => {
            let replicas = random.below(2);
            format!("hosts = [{}]\nshards = 3\nreplicas = {replicas}", names.join(", "))
        }
        _ => {
            let sentinel_key =
                if topology == "sentinel" { "\nsentinel = { set = \"main\", quorum = 2 }" } else { "" };
            format!("initial-primary = {}\nreplicas = [{}]{sentinel_key}", names[0], names[1..].join(", "))
        }
    }
}

/// The lines of a `config` table: up to `max` random settings, each directive at most once.
fn config(max: usize, target: &Target, random: &mut Random) -> String {
    let all: Vec<&'static Directive> = directives(target.engine).to_vec();
    let mut chosen: Vec<&Directive> = Vec::new();
    let mut text = String::new();
    for _ in 0..=random.below(max) {
        let directive = *random.pick(&all);
        if chosen.iter().any(|other| other.name == directive.name) {
            continue;
        }
        if let Some(line) = line(directive, target, random) {
            chosen.push(directive);
            text.push_str(&line);
            text.push('\n');
        }
    }
    text
}

/// The tables of the user `harness`, with which tests log in, and of up to two users with random permissions.
fn users(engine: &str, random: &mut Random) -> String {
    let mut text =
        format!("\n[{engine}.d.users.harness]\npassword = [{{ env = \"HARNESS\" }}]\nrules = \"~* +@all\"\n");
    for name in ["app", "batch"].iter().take(random.below(3)) {
        let rules = random.pick(&[
            "~app:* +@read +@write -@dangerous",
            "~* +get +set +config|get",
            "~a:* ~b:* +@all -@admin -flushall",
            "-@all +ping",
            "allkeys +@string -set",
        ]);
        let enabled = if random.one_in(4) { "enabled = false\n" } else { "" };
        write!(
            text,
            "\n[{engine}.d.users.{name}]\npassword = [{{ env = \"{}\" }}, {{ file = \"/run/old\" }}]\n{enabled}rules = \"{rules}\"\n",
            name.to_uppercase()
        )
        .unwrap();
    }
    text
}
