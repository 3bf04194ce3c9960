//! Property tests across commands, called laws, that need real servers. `tests/offline/laws` has the others.

mod diff;
mod entrances;
mod import;
mod up;
mod verdicts;

use std::process::Command;

use cachewright_test_fleets::generated::{self, Fleet, TOPOLOGIES};
use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Engine, Server, Servers};

use crate::support::cli::{Run, capture};
use crate::support::local_dir::LocalDir;

/// A generated fleet of each of these topologies. A long run has four of every topology.
fn fleets(topologies: &[&str]) -> Vec<Fleet> {
    let (topologies, count) = if is_exhaustive() { (&TOPOLOGIES[..], 4) } else { (topologies, 1) };
    let all = generated::sample();
    let mut fleets = Vec::new();
    for topology in topologies {
        fleets.extend(all.iter().filter(|fleet| fleet.topology == *topology).take(count).cloned());
    }
    assert_eq!(fleets.len(), topologies.len() * count);
    for fleet in &mut fleets {
        fleet.has_memcached = false;
        // Otherwise a primary waits five seconds for more replicas.
        fleet.settings.push("repl-diskless-sync-delay = 0");
    }
    fleets
}

/// The server binary that runs a fleet: its version, or else a newer one.
fn server_of(fleet: &Fleet) -> &'static Server {
    let engine = if fleet.engine == "valkey" { Engine::Valkey } else { Engine::Redis };
    Servers::get_or_newer(engine, fleet.version)
}

/// The servers that `up` has started for a generated spec, which is in `spec.toml`.
struct Rehearsal {
    dir: LocalDir,
    server: &'static Server,
    /// What `up` printed.
    report: String,
}

impl Rehearsal {
    #[track_caller]
    fn start(server: &'static Server, spec: &str) -> Self {
        let dir = LocalDir::new("generated");
        std::fs::write(dir.path().join("spec.toml"), spec).unwrap();
        let up = capture(dir.cachewright(server).args(["up", "spec.toml"]));
        assert_eq!(up.code, Some(0), "{}\n{spec}", up.combined_output());
        Rehearsal { dir, server, report: up.out }
    }

    fn command(&self, line: &str) -> Command {
        let mut command = self.dir.cachewright(self.server);
        command.args(line.split(' '));
        command
    }

    fn run(&self, line: &str) -> Run {
        capture(&mut self.command(line))
    }

    /// `HOST:PORT` of the first server, which is a primary.
    fn first_address(&self) -> &str {
        let mut lines = self.report.lines().filter_map(|line| line.strip_prefix("cache: "));
        lines.find(|line| line.starts_with("127.")).unwrap().split(' ').next().unwrap()
    }

    /// `None` if the spec has no users.
    fn admin_password(&self) -> Option<String> {
        std::fs::read_to_string(self.dir.path().join("generated/secrets/ADMIN_PASSWORD")).ok()
    }

    /// The part of the report that says how these servers differ from production.
    fn differences(&self) -> &str {
        self.report.split_once("This differs from production").unwrap().1
    }
}
