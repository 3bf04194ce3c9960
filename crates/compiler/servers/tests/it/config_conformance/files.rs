//! Whole files where several lines matter: compares our verdict with a real start.

use std::collections::BTreeMap;

use cachewright_servers::catalog::{Target, directive};
use cachewright_servers::text::conf::ConfDoc;
use cachewright_servers::value::{FileSettings, Validation, combine_lines, file_rules};
use cachewright_test_servers::launch::Launch;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::Server;
use cachewright_test_servers::wait;

/// Files to try; DIR is a placeholder for a directory that exists, PORT for a free port.
const FILES: &[&[&str]] = &[
    &[],
    &["cluster-enabled yes"],
    &["cluster-enabled yes", "replicaof 127.0.0.1 1"],
    &["cluster-enabled yes", "replicaof no one"],
    &["replicaof 127.0.0.1 1"],
    &["user a on"],
    &["aclfile DIR/users.acl"],
    &["aclfile DIR/users.acl", "user a on"],
    &["aclfile \"\"", "user a on"],
    &["tls-port PORT"],
    &["tls-replication yes"],
    &["tls-cluster yes"],
    &["tls-port 0"],
    &["port 0"],
    &["port 0", "unixsocket DIR/socket"],
    &["bind \"\""],
    &["bind \"\"", "unixsocket DIR/socket"],
    &["bind \"\"", "cluster-enabled yes", "unixsocket DIR/socket"],
    &["bind 127.0.0.1 -::1"],
    &["bind \"127.0.0.1 -::1\""],
    &["bind *"],
    &["bind 127.0.0.1 ::*"],
    &["bind 127.0.0.1 -::*"],
    &["bind 127.0.0.1 \"\""],
    &["bind \"127.0.0.1 x\" ::1"],
    &["bind -127.0.0.1"],
    &["cluster-enabled yes", "port 60001"],
    &["cluster-enabled yes", "port 60001", "cluster-port 7321"],
    &["cluster-enabled yes", "port 7322", "cluster-port 7322"],
    &["port 60001"],
    &["hz 0"],
    &["hz 1001"],
    &["hz 1000"],
    &["nosuch 1"],
    &["no.such 1"],
    &["include DIR/none*.conf"],
    &["save 900 1", "save \"\"", "save 60 5"],
    &["replica-read-only yes", "slave-read-only no"],
];

/// Returns the number of tested files, and a message for each file on which we and the server disagree.
pub(crate) fn compare(server: &Server, target: &Target) -> (usize, Vec<String>) {
    let mut mismatches = Vec::new();
    for lines in FILES {
        let mut launch = server.launch();
        if lines.contains(&"cluster-enabled yes") {
            launch = launch.port(Port::reserve_for_cluster());
        }
        launch.write("users.acl", "");
        let lines: Vec<String> = lines.iter().map(|line| expand_placeholders(line, &launch)).collect();
        let predicted = predicted_error(&lines, target);
        // With these lines, the server may not listen where the harness would send PING, so wait for its log instead.
        let has_custom_address = lines
            .iter()
            .any(|line| ["port ", "bind ", "cluster-enabled "].iter().any(|p| line.starts_with(p)));
        let mut launch = launch.lines(lines.clone());
        if has_custom_address {
            // Without the first letter, this matches both "Ready" and "ready".
            launch = launch.ready_on_log("eady to accept connections");
        }
        let actual = match launch.try_start() {
            Err(failure) => Some(failure.reason()),
            Ok(instance) => predicted.as_deref().and_then(|predicted| wait_for_crash(&instance, predicted)),
        };
        if predicted.is_some() != actual.is_some() {
            mismatches.push(format!("{lines:?}: we say {predicted:?}, the server {actual:?}"));
        }
    }
    (FILES.len(), mismatches)
}

/// If `predicted` is a crash, waits for it and returns a description. The crash happens in the server's first
/// background task, which may run after its first reply.
fn wait_for_crash(instance: &RunningServer, predicted: &str) -> Option<String> {
    if !predicted.contains("CrashesTheServer") {
        return None;
    }
    wait::try_until(wait::TIMEOUT, || {
        instance.try_command(&["PING"]).is_err().then(|| "gone after its first answer".to_owned())
    })
}

fn expand_placeholders(line: &str, launch: &Launch<'_>) -> String {
    let dir = launch.dir().display().to_string();
    // `PORT` becomes a port adjacent to the one that the harness reserved.
    line.replace("DIR", &dir).replace("PORT", &(launch.port_number() ^ 1).to_string())
}

/// Our reason why the server does not start with the file.
fn predicted_error(lines: &[String], target: &Target) -> Option<String> {
    let document = ConfDoc::parse(lines.join("\n"));
    let mut by_name: BTreeMap<&'static str, Vec<Vec<Vec<u8>>>> = BTreeMap::new();
    for (_, line) in document.directives() {
        let name = line.lowercase_name();
        let known = directive(target.engine, &name)
            .filter(|d| d.at(target.versions.first).is_some_and(|facts| facts.has_name(&name)));
        let Some(known) = known else { return Some(format!("unknown: {name}")) };
        let args = line.args.iter().map(|arg| arg.value.clone()).collect();
        by_name.entry(known.name).or_default().push(args);
    }
    // 6.x does not expand globs in `include`, so it treats the pattern as the name of a missing file.
    if lines.iter().any(|line| line.starts_with("include ")) && target.versions.first.major < 7 {
        return Some("a file that does not exist".to_owned());
    }
    let mut settings = FileSettings::default();
    for (name, lines) in by_name {
        let folded = combine_lines(directive(target.engine, name).unwrap(), &lines, target);
        if let Some((_, reason)) = folded.validations.iter().find_map(Validation::rejection) {
            return Some(format!("{name}: {reason:?}"));
        }
        settings.has_user_lines |= name == "user";
        settings.values.insert(name, folded.value().unwrap().clone());
    }
    file_rules(&settings, target).first().map(|problem| format!("{problem:?}"))
}
