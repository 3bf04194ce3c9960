//! The rule `shared-file`.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use super::shared_data_dir::normal;
use crate::check::nodes::{filesystem_id, matching_nodes};
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Level};
use crate::model::{Assigned, Model, Running, Servers};
use crate::servers::value::Value;

rule!("shared-file", group: Topology, level: Warning, enabled: ByDefault, needs: Topology);

/// A file that servers can share without reporting an error.
#[derive(Clone, Copy)]
struct File {
    directive: &'static str,
    what: &'static str,
    effect: &'static str,
}

const SOCKET: &str = "unixsocket";

const FILES: [File; 3] = [
    File {
        directive: "logfile",
        what: "log",
        effect: "their lines are mixed, and do not say which server they come from",
    },
    File {
        directive: "pidfile",
        what: "PID file",
        effect: "it holds the PID of the server that started last, and is deleted when that one stops",
    },
    File {
        directive: SOCKET,
        what: "socket",
        effect: "the server that starts last takes over the socket: clients of the other one read and write the wrong data",
    },
];

fn check(model: &Model, findings: &mut Diagnostics) {
    for file in FILES {
        let mut first_users: BTreeMap<(&str, String), Running<'_>> = BTreeMap::new();
        let mut reported = BTreeSet::new();
        let uses = |running: &Running<'_>| path(running, file).is_some();
        for running in Servers::all(model).flat_map(|servers| matching_nodes(servers, uses)) {
            let Some(path) = path(&running, file) else { continue };
            match first_users.entry((filesystem_id(model, running.node.host), path)) {
                Entry::Vacant(free) => {
                    free.insert(running);
                }
                Entry::Occupied(taken) => {
                    if reported.insert(running.place_or_node(file.directive)) {
                        findings.push(finding(model, file, taken.get(), &running, &taken.key().1));
                    }
                }
            }
        }
    }
}

/// The absolute path of a server's file. Devices such as `/dev/stdout` may be shared.
fn path(running: &Running<'_>, file: File) -> Option<String> {
    let Assigned::Value(Value::Text(text)) = &running.setting(file.directive)?.value else { return None };
    let path = normal(String::from_utf8_lossy(text)).into_owned();
    (path.starts_with('/') && !path.starts_with("/dev/")).then_some(path)
}

fn finding(model: &Model, file: File, first: &Running<'_>, other: &Running<'_>, path: &str) -> Diagnostic {
    let File { directive, what, effect } = file;
    let (one, two) = (first.servers, other.servers);
    let host = &model.host(other.node.host).name.value;
    let is_one = one.owner() == two.owner();
    let who = if is_one { format!("several nodes of {one}") } else { format!("{one} and {two}") };
    let (place, related) = (other.place_or_node(directive), first.place_or_node(directive));
    let mut finding = Diagnostic::new(RULE, place, format!("{who} share the {what} {path} on `{host}`"))
        .note(effect)
        .of(two.owner());
    if place != related {
        finding = finding.related(related, format!("the {what} of {one}"));
    }
    if directive == SOCKET {
        finding.level = Level::Error;
    }
    finding.help(if is_one {
        format!("give each node its own `{directive}`, under `config` of its table in `nodes`")
    } else {
        format!("give each its own `{directive}`")
    })
}

#[cfg(test)]
mod tests {
    use crate::diagnostic::Level;
    use crate::testing::diagnose;

    /// What is found about a cluster with two nodes on each host.
    fn found(config: &str) -> Vec<(&'static str, Level)> {
        let hosts = ["a", "b", "c"].map(|host| format!("{host} = {{ address = \"{host}.example\" }}\n"));
        let spec = format!(
            "format = 1\nname = \"x\"\n[hosts]\n{}[redis.s]\nversion = \"7.2\"\ntopology = \"cluster\"\n\
             hosts = [\"a\", \"b\", \"c\"]\nshards = 3\nreplicas = 1\nreplication = {{ password = {{ env = \"P\" }} }}\n{config}\n",
            hosts.concat()
        );
        diagnose(&spec).iter().map(|finding| (finding.rule.name, finding.level)).collect()
    }

    #[test]
    fn loopback_addresses_have_one_disk() {
        let spec = super::RULE.failing().spec.replace("\"cache-a\"]\nport", "\"cache-b\"]\nport");
        for (other, expected) in [("127.0.0.2", 1), ("::1", 1), ("localhost", 1), ("10.0.0.1", 0)] {
            let spec =
                spec.replace("[hosts]\n", &format!("[hosts]\ncache-b = {{ address = \"{other}\" }}\n"));
            let found = diagnose(&spec);
            assert_eq!(
                found.iter().filter(|one| one.rule.name == "shared-file").count(),
                expected,
                "{other}"
            );
        }
    }

    #[test]
    fn nodes_of_one_machine_need_their_own() {
        let shared = |level| [("shared-file", level)];
        assert_eq!(found("config.logfile = \"/var/log/redis.log\""), shared(Level::Warning));
        assert_eq!(found("config.pidfile = \"/run/redis.pid\""), shared(Level::Warning));
        assert_eq!(found("config.unixsocket = \"/run/redis.sock\""), shared(Level::Error));
        // Each node has its own data folder.
        for own in
            ["config.logfile = \"redis.log\"", "config.logfile = \"/dev/stdout\"", "config.logfile = \"\""]
        {
            assert_eq!(found(own), [], "{own}");
        }
    }
}
