//! Detects servers on one machine with the same log file, PID file or Unix socket.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Diagnostic, Fact, Level};
use cachewright_model::{ConfigValue, Fleet, Server, ServerSet};
use cachewright_servers::names::{LOGFILE, PIDFILE, UNIXSOCKET};
use cachewright_servers::value::Value;

use super::shared_data_dir::normalize_path;
use crate::nodes::filesystem_id;
use crate::{Context, checks, rule};

rule!("shared-file", group: Topology, level: Warning, enabled: ByDefault, needs: Roles);
checks!(Fleet(check));

/// A file that each server needs for itself, although sharing it causes no startup error.
#[derive(Clone, Copy)]
struct ExclusiveFile {
    directive: &'static str,
    noun: &'static str,
    effect: &'static str,
}

const FILES: [ExclusiveFile; 3] = [
    ExclusiveFile {
        directive: LOGFILE,
        noun: "log",
        effect: "their lines are mixed, and do not say which server they come from",
    },
    ExclusiveFile {
        directive: PIDFILE,
        noun: "PID file",
        effect: "it holds the PID of the server that started last, and is deleted when that one stops",
    },
    ExclusiveFile {
        directive: UNIXSOCKET,
        noun: "socket",
        effect: "the server that starts last takes over the socket: clients of the other one read and write the wrong data",
    },
];

fn check(cx: &Context<'_>) {
    for file in FILES {
        // The first server that uses each path, by file system and path.
        let mut first_servers: BTreeMap<(&str, String), Server<'_>> = BTreeMap::new();
        let mut reported = BTreeSet::new();
        let servers = cx.fleet.servers_and_sentinels().flat_map(ServerSet::servers);
        for server in servers.filter(|server| cx.fleet.is_host_known(server.node)) {
            let Some(path) = path(&server, file) else { continue };
            match first_servers.entry((filesystem_id(cx.fleet, server.node.host), path)) {
                Entry::Vacant(free) => {
                    free.insert(server);
                }
                Entry::Occupied(taken) => {
                    if reported.insert(server.setting_or_node_span(file.directive)) {
                        cx.report(diagnostic(cx, file, taken.get(), &server, &taken.key().1));
                    }
                }
            }
        }
    }
}

/// The absolute path of a server's file. Devices such as `/dev/stdout` may be shared.
fn path(server: &Server<'_>, file: ExclusiveFile) -> Option<String> {
    let ConfigValue::Known(Value::Text(text)) = &server.setting(file.directive)?.value else { return None };
    let path = normalize_path(&String::from_utf8_lossy(text));
    (path.starts_with('/') && !path.starts_with("/dev/")).then_some(path)
}

fn diagnostic(
    cx: &Context<'_>,
    file: ExclusiveFile,
    first: &Server<'_>,
    other: &Server<'_>,
    path: &str,
) -> Diagnostic {
    let ExclusiveFile { directive, noun, effect } = file;
    let first_name = describe_server(cx.fleet, first);
    let other_name = describe_server(cx.fleet, other);
    let host = &cx.fleet.host(other.node.host).name.value;
    let same_deployment = !cx.fleet.peers.declares(other.node) && first.set.owner() == other.set.owner();
    let subject = if same_deployment {
        format!("several nodes of {first_name}")
    } else {
        format!("{first_name} and {other_name}")
    };
    let span = other.setting_or_node_span(directive);
    let related = first.setting_or_node_span(directive);
    let mut diagnostic = cx
        .finding(span, format!("{subject} share the {noun} {path} on `{host}`"))
        .note(effect)
        .owned_by(other.set.owner());
    if span != related {
        diagnostic = diagnostic.related(related, format!("the {noun} of {first_name}"));
    }
    // A shared socket sends clients to the wrong data. That is only certain if cachewright starts the servers:
    // otherwise, a flag may override the line.
    if directive == UNIXSOCKET && cx.fleet.knowledge.known.has(Fact::Rendered) {
        diagnostic.level = Level::Error;
    }
    diagnostic.help(if same_deployment {
        format!("give each node its own `{directive}`, under `config` of its table in `nodes`")
    } else {
        format!("give each its own `{directive}`")
    })
}

/// Names an existing server by itself, and a server of a spec by its deployment.
fn describe_server(fleet: &Fleet<'_>, server: &Server<'_>) -> String {
    if fleet.peers.declares(server.node) { format!("`{}`", server.node.id) } else { server.set.to_string() }
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::Level;

    use crate::example::Example;
    use crate::testing::diagnose;

    /// Checks a cluster with two nodes on each host.
    fn rules_and_levels(config: &str) -> Vec<(&'static str, Level)> {
        let hosts = ["a", "b", "c"].map(|host| format!("{host} = {{ address = \"{host}.example\" }}\n"));
        let spec = format!(
            "format = 1\nname = \"x\"\n[hosts]\n{}[redis.s]\nversion = \"7.2\"\ntopology = \"cluster\"\n\
             hosts = [\"a\", \"b\", \"c\"]\nshards = 3\nreplicas = 1\nreplication = {{ password = {{ env = \"P\" }} }}\n\
             lints.open-cluster-bus = \"allow\"\n{config}\n",
            hosts.concat()
        );
        diagnose(&spec).iter().map(|diagnostic| (diagnostic.rule.name, diagnostic.level)).collect()
    }

    #[test]
    fn loopback_addresses_share_a_file_system() {
        let spec = Example::failing(super::RULE).spec.replace("\"cache-a\"]\nport", "\"cache-b\"]\nport");
        for (other, expected) in [("127.0.0.2", 1), ("::1", 1), ("localhost", 1), ("10.0.0.1", 0)] {
            let spec =
                spec.replace("[hosts]\n", &format!("[hosts]\ncache-b = {{ address = \"{other}\" }}\n"));
            let found = diagnose(&spec);
            assert_eq!(
                found.iter().filter(|diagnostic| diagnostic.rule.name == "shared-file").count(),
                expected,
                "{other}"
            );
        }
    }

    #[test]
    fn nodes_on_one_machine_need_separate_files() {
        let shared = |level| [("shared-file", level)];
        assert_eq!(rules_and_levels("config.logfile = \"/var/log/redis.log\""), shared(Level::Warning));
        assert_eq!(rules_and_levels("config.pidfile = \"/run/redis.pid\""), shared(Level::Warning));
        assert_eq!(rules_and_levels("config.unixsocket = \"/run/redis.sock\""), shared(Level::Error));
        // Each node has its own data directory.
        for config in
            ["config.logfile = \"redis.log\"", "config.logfile = \"/dev/stdout\"", "config.logfile = \"\""]
        {
            assert_eq!(rules_and_levels(config), [], "{config}");
        }
    }
}
