//! What `import` writes has no drift against the servers that it came from.
//!
//! `import_live` covers unhealthy deployments, TLS, memcached, and the servers that no spec can describe.
//!
//! A `Rehearsal` is the servers of a generated spec, started on this machine with `up`.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;
use std::process::Command;

use cachewright_test_servers::fleet::wait_for_replica;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Servers};
use serde_json::Value;

use super::{Rehearsal, fleets, server_of};
use crate::apply::untrusted::suggested_flags;
use crate::support::cli::{Run, cachewright, capture};

/// A command that logs in as `admin` if the fleet has users.
fn as_admin(rehearsal: &Rehearsal, line: &str) -> Command {
    let mut command = rehearsal.command(line);
    if let Some(password) = rehearsal.admin_password() {
        command.arg("--user=admin").env("REDISCLI_AUTH", password);
    }
    command
}

fn count_nodes(drift_report: &str) -> usize {
    let report: Value = serde_json::from_str(drift_report).unwrap();
    report["nodes"].as_array().unwrap().len()
}

/// The names of the settings that differ on any node.
fn drifted_settings(drift_report: &Value) -> BTreeSet<&str> {
    let nodes = drift_report["nodes"].as_array().unwrap();
    let differences = nodes.iter().flat_map(|node| node["differences"].as_array().unwrap());
    let compared = differences.filter(|difference| difference["class"] != "skipped");
    compared.filter_map(|difference| difference["name"].as_str()).collect()
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_import_of_a_generated_fleet_has_no_drift() {
    for mut fleet in fleets(&["replicated", "cluster"]) {
        // `import` has one login, and sentinels would need another.
        if fleet.topology == "sentinel" {
            fleet.app_rules = None;
        }
        let rehearsal = Rehearsal::start(server_of(&fleet), &fleet.spec("hosts").unwrap());
        let url = rehearsal.first_address();
        let line = format!("import --url={url} --follow -o shop.toml --secrets=secrets.env");
        let mut import = capture(&mut as_admin(&rehearsal, &line));
        if rehearsal.admin_password().is_some() && fleet.topology != "standalone" {
            // `import` does not send the password to addresses that a server reports, and suggests the flags that allow it.
            let line = format!("{line} {}", suggested_flags(&import.err).join(" "));
            import = capture(&mut as_admin(&rehearsal, &line));
        }
        // Sentinels do not report their `bind`, so their import is incomplete.
        let exit = if fleet.topology == "sentinel" { 3 } else { 0 };
        assert_eq!(import.code, Some(exit), "{}\n{fleet:?}", import.combined_output());

        let drift = capture(
            as_admin(&rehearsal, "drift shop.toml --format=json").env("CACHEWRIGHT_SECRETS", "secrets.env"),
        );
        assert_eq!(drift.code, Some(0), "the import has drift: {}\n{fleet:?}", drift.combined_output());
        let declared = rehearsal.run("drift spec.toml --local --format=json");
        assert_eq!(
            count_nodes(&drift.out),
            count_nodes(&declared.out),
            "the import has other nodes: {fleet:?}"
        );
    }
}

/// A primary and its replica as people set them up.
struct Handwritten {
    /// The lines of both files. `DATA` is the server's own directory, and `ETC` one that they share.
    lines: &'static str,
    /// The ACL file that the lines name.
    acl_file: Option<&'static str>,
    only_on_replica: &'static str,
    /// The settings that must differ until `apply` takes the servers over, and why. `import` has to name each of them.
    expected_drift: Option<(&'static [&'static str], &'static str)>,
}

impl Handwritten {
    /// Writes `NAME.conf` into `root`, with `extra_lines` at its end, and starts a server on it.
    fn start(&self, root: &Path, name: &str, port: u16, extra_lines: &str) -> RunningServer {
        let data = root.join(name);
        std::fs::create_dir(&data).unwrap();
        let expand =
            |text: &str| text.replace("DATA", data.to_str().unwrap()).replace("ETC", root.to_str().unwrap());
        if let Some(path) = self.acl_file {
            let users = "user default on >word ~* &* +@all\nuser app on >other ~* +get\n";
            std::fs::write(expand(path), users).unwrap();
        }
        let file = root.join(format!("{name}.conf"));
        let text = format!(
            "port {port}\nbind 127.0.0.1\nrepl-diskless-sync-delay 0\n{}\n{extra_lines}\n",
            self.lines
        );
        std::fs::write(&file, expand(&text)).unwrap();

        let socket = SocketAddrV4::new(Ipv4Addr::LOCALHOST, port);
        Servers::get(Engine::Redis, "7.0")
            .launch()
            .file(file)
            .listening_at(socket)
            .login(None, "word")
            .start()
    }
}

/// Runs a command with the secrets that `import` writes to `secrets.env`.
fn run_with_secrets(dir: &Path, line: &str) -> Run {
    capture(cachewright().args(line.split(' ')).current_dir(dir).env("CACHEWRIGHT_SECRETS", "secrets.env"))
}

/// The defaults of a case.
const NO_DRIFT: Handwritten =
    Handwritten { lines: "", acl_file: None, only_on_replica: "", expected_drift: None };

const NO_ACL_FILE: Option<(&[&str], &str)> =
    Some((&["aclfile"], "a plain file has its users as `user` lines"));

const HANDWRITTEN: [Handwritten; 8] = [
    Handwritten { lines: "dir DATA/\nrequirepass word\nmasterauth word", ..NO_DRIFT },
    Handwritten { lines: "dir DATA\ndir ./\nrequirepass word\nmasterauth word", ..NO_DRIFT },
    Handwritten {
        lines: "dir DATA\naclfile users.acl\nmasterauth word",
        acl_file: Some("DATA/users.acl"),
        expected_drift: NO_ACL_FILE,
        ..NO_DRIFT
    },
    Handwritten {
        lines: "dir DATA\naclfile ./my.acl\nmasterauth word",
        acl_file: Some("DATA/my.acl"),
        expected_drift: NO_ACL_FILE,
        ..NO_DRIFT
    },
    Handwritten {
        lines: "dir DATA\naclfile ETC/users.acl\nmasterauth word",
        acl_file: Some("ETC/users.acl"),
        expected_drift: NO_ACL_FILE,
        ..NO_DRIFT
    },
    Handwritten {
        lines: "dir DATA\nuser default on >word ~* &* +@all\nuser app on >other ~* +get\nmasterauth word",
        ..NO_DRIFT
    },
    Handwritten {
        lines: "dir DATA\nrequirepass word",
        only_on_replica: "masterauth word",
        expected_drift: Some((
            &["masterauth"],
            "the take-over makes the primary a replica, which then has to log in",
        )),
        ..NO_DRIFT
    },
    Handwritten { lines: "dir ./\nrequirepass word\nmasterauth word", ..NO_DRIFT },
];

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_import_of_handwritten_files_has_no_drift() {
    for case in &HANDWRITTEN {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        let ports = Port::reserve_range(2, false);
        let primary = case.start(root, "a", ports[0].number(), "");
        let role = format!("replicaof 127.0.0.1 {}\n{}", primary.port(), case.only_on_replica);
        let replica = case.start(root, "b", ports[1].number(), &role);
        wait_for_replica(&replica);

        let import =
            run_with_secrets(root, "import a.conf b.conf --version=7.0 -o shop.toml --secrets=secrets.env");
        let context = format!("{}\n{}", case.lines, import.combined_output());
        assert_eq!(import.code, Some(0), "{context}");
        let drift = run_with_secrets(root, "drift shop.toml --format=json");
        let report: Value =
            serde_json::from_str(&drift.out).unwrap_or_else(|_| panic!("{context}{}", drift.err));
        let (expected, why) = case.expected_drift.unwrap_or_default();
        assert_eq!(Vec::from_iter(drifted_settings(&report)), expected, "{why}\n{context}{}", drift.out);
        assert_eq!(drift.code, Some(i32::from(!expected.is_empty())), "{context}{}", drift.out);
        assert!(expected.iter().all(|name| import.err.contains(&format!("`{name}`"))), "{context}");
    }
}
