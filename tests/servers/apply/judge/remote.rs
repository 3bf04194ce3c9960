//! Runs a fleet over ssh, on hosts with Debian's packages. This does for the hosts what `--local` does by itself: it
//! provides addresses, binaries, secrets and certificates.

use std::fs;
use std::path::Path;
use std::process::Command;

use cachewright_test_servers::files::write;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use serde_json::{Value, json};

use super::certificates::Files;
use super::draft::{Draft, HOSTS};
use crate::support::cli::{Run, capture};
use crate::support::hosts::TestHosts;
use crate::support::site::password_on_hosts;

/// Each file of `Issuer::write`, with its path on the hosts and its option of `drift`.
const TLS_FILES: [(&str, &str, &str); 3] = [
    ("server.pem", "/tls/cert", "--cert"),
    ("server.key", "/tls/key", "--key"),
    ("ca.pem", "/tls/ca", "--cacert"),
];

/// A server on this machine with the settings of Debian's. On the hosts, the package takes its place.
pub(super) fn stand_in() -> &'static Server {
    Servers::get(Engine::Redis, "7.0")
}

pub(super) struct Remote {
    pub(super) all: TestHosts,
    /// The certificates that the hosts have.
    installed: Option<Files>,
}

impl Remote {
    pub(super) fn start() -> Self {
        Remote { all: TestHosts::with_debian_packages(HOSTS.len()), installed: None }
    }

    /// Gives a spec the addresses of the hosts, and the name in their certificate. Only an edit of the version makes
    /// it leave the package.
    pub(super) fn adapt(&self, draft: &mut Draft) {
        for host in &self.all.hosts {
            draft.root["hosts"][&host.name]["address"] = json!(host.address);
        }
        let server = if draft.server == stand_in() { TestHosts::packaged_server() } else { draft.server };
        let adapt_table = |table: &mut Value| {
            table["version"] = json!(server.version.to_string());
            table["service"]["binary"] = json!(server.binary);
            if let Some(tls) = table.get_mut("tls") {
                tls["server-name"] = json!("localhost");
            }
        };
        adapt_table(draft.cache_mut());
        if let Some(sentinels) = draft.sentinels_mut() {
            adapt_table(sentinels);
        }
    }

    /// Runs a subcommand that connects to the servers. `state` has the directories `secrets` and `tls`.
    pub(super) fn run(
        &mut self,
        command: &mut Command,
        subcommand: &str,
        draft: &Draft,
        state: &Path,
    ) -> Run {
        for name in draft.secret_names() {
            write(&state.join("secrets").join(&name), password_on_hosts(&name).as_bytes(), 0o600);
            command.env(&name, password_on_hosts(&name));
        }
        let tls = state.join("tls");
        if tls.exists() && self.installed.replace(draft.certificates) != Some(draft.certificates) {
            for (name, path, _) in TLS_FILES {
                let text = fs::read_to_string(tls.join(name)).unwrap();
                self.all.hosts.iter().for_each(|host| host.write(path, &text));
            }
        }

        if subcommand == "drift" {
            if draft.cache()["users"].get("admin").is_some() {
                command.arg("--user=admin");
            }
            if draft.has_tls() {
                for (name, _, option) in TLS_FILES {
                    command.arg(option).arg(tls.join(name));
                }
            }
            return capture(command);
        }

        let run = capture(command.arg("--ssh-config").arg(self.all.ssh_config()));
        // Create the missing directories, as the refusal advises.
        let advice: Vec<&str> = run.err.split('`').filter(|part| part.starts_with("sudo install")).collect();
        if advice.is_empty() {
            return run;
        }
        for host in &self.all.hosts {
            host.run(&advice.join("\n"));
        }
        capture(command)
    }

    /// Kills a process on the host of the server at `address`.
    pub(super) fn kill(&self, address: &str, pid: i32) {
        let host = self.all.hosts.iter().find(|host| address.starts_with(&format!("{}:", host.address)));
        host.unwrap().run(&format!("kill -KILL {pid}"));
    }
}
