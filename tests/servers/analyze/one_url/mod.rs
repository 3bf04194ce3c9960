//! `analyze` and `drift` without a spec, with only the URL of one node.
//!
//! Each fault in `faults` is caused on a healthy `site`. From the URL of any node, the report must then name that fault
//! and nothing unrelated, and the repair must leave no findings.

mod answers;
mod commands;
mod faults;
mod site;

use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::Duration;

use cachewright_test_servers::fleet::wait_for_replica;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tools::run_successfully;
use cachewright_test_servers::wait::try_until;
use serde_json::Value;

use self::faults::{FAULTS, Fault, Repair};
use self::site::{Kind, PASSWORD, Site};
use super::url_arg;
use crate::support::cli::{Run, cachewright, capture};

/// Peers need several of their timeouts to notice a fault, or that it is gone.
const TIMEOUT: Duration = Duration::from_secs(40);
/// How many entries of a table are tested in parallel. Each spends most of its time waiting.
const ROWS_AT_ONCE: usize = 6;

/// A problem of `analyze`, or a difference of `drift`, which counts as the rule `drift`.
#[derive(Debug)]
struct Finding {
    rule: String,
    text: String,
    commands: Vec<String>,
}

/// Runs cachewright, and returns its last run. It only sends the password to URLs that the user has named, and prints
/// a command line with the URLs of the peers that it found. As long as it does, this runs that line, as a user would.
fn run(site: &Site, arguments: &[&str]) -> Run {
    let mut arguments: Vec<String> = arguments.iter().map(|word| (*word).to_owned()).collect();
    loop {
        let mut command = cachewright();
        if site.kind == Kind::LockedSentinel {
            command.env("REDISCLI_AUTH", PASSWORD);
        }
        let run = capture(command.args(&arguments));
        let Some((_, offer)) = run.err.split_once("run:\n") else { return run };
        // Drop the name of the program, and the shell quotes.
        arguments =
            offer.lines().next().unwrap().split(' ').skip(1).map(|word| word.replace('\'', "")).collect();
    }
}

/// The items of a JSON array. Empty for any other value.
fn list(value: &Value) -> Vec<Value> {
    value.as_array().cloned().unwrap_or_default()
}

/// The text of a JSON string. Empty for any other value.
fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

/// Runs `analyze` or `drift`, and collects its findings. A node with an error counts as the rule `not-checked`.
fn findings(site: &Site, command: &str, urls: &[&str]) -> Vec<Finding> {
    let options: &[&str] = if command == "analyze" { &["--for=500ms"] } else { &[] };
    let run = run(site, &[&[command, "--format=json"], options, urls].concat());
    let report: Value = serde_json::from_str(&run.out).unwrap_or_else(|_| panic!("{}", run.err));

    let mut found = Vec::new();
    for deployment in list(&report["deployments"]) {
        for node in list(&deployment["nodes"]).iter().filter(|node| !node["error"].is_null()) {
            let text = node["error"].to_string();
            found.push(Finding { rule: "not-checked".to_owned(), text, commands: Vec::new() });
        }
        // The configuration rules of `check` fire for any set on loopback, so only `no-memory-limit` counts.
        let measured = list(&deployment["recommendations"])
            .into_iter()
            .filter(|finding| finding["category"] != "configuration" || finding["rule"] == "no-memory-limit");
        found.extend(list(&deployment["problems"]).into_iter().chain(measured).map(|finding| Finding {
            rule: text(&finding["rule"]),
            text: format!("{}; {}", text(&finding["issue"]), text(&finding["action"])),
            commands: list(&finding["commands"]).iter().map(text).collect(),
        }));
    }

    let differences = list(&report["nodes"]).into_iter().flat_map(|node| list(&node["differences"]));
    // A healthy set also has settings that no server shows.
    for difference in differences.filter(|difference| difference["class"] != "skipped") {
        let commands = text(&difference["fix"]["text"]).lines().map(str::to_owned).collect();
        found.push(Finding { rule: "drift".to_owned(), text: difference.to_string(), commands });
    }
    found
}

/// Waits until the findings from a URL are as `is_right` wants them. Returns them, or describes the last ones.
fn wait_for(
    site: &Site,
    command: &str,
    urls: &[&str],
    is_right: impl Fn(&[Finding]) -> bool,
) -> Result<Vec<Finding>, String> {
    let mut found = Vec::new();
    let waited = try_until(TIMEOUT, || {
        found = findings(site, command, urls);
        is_right(&found).then_some(())
    });
    match waited {
        Some(()) => Ok(found),
        None => Err(format!("from {urls:?}:\n{found:#?}")),
    }
}

/// What `redis-cli --cluster check` and `SENTINEL CKQUORUM` print, and the rules that report the same.
const MESSAGES_OF_STOCK_TOOLS: [(&str, &[&str]); 6] = [
    ("Could not connect", &["peer-down", "stale-address", "not-checked"]),
    ("slots are covered by nodes", &["cluster-down", "slot-conflict"]),
    ("slots are open", &["open-slot"]),
    ("Nodes don't agree", &["slot-conflict"]),
    ("NOQUORUM", &["no-quorum"]),
    ("0 slaves.", &["no-replica", "cluster-down"]),
];

/// Whether the findings include all that the server's own tools report from this node.
fn covers_stock_tools(site: &Site, node: &RunningServer, found: &[Finding]) -> bool {
    let mut command = Command::new(node.server().client.as_ref().unwrap());
    if site.kind == Kind::Cluster {
        command.args(["--cluster", "check", &node.socket_addr().to_string()]);
    } else {
        command.args(["-p", &node.port().to_string(), "SENTINEL", "CKQUORUM", "shop"]);
    }
    let output = capture(&mut command).combined_output().replace("0 replicas.", "0 slaves.");
    let mut reported = MESSAGES_OF_STOCK_TOOLS.iter().filter(|(message, _)| output.contains(message));
    reported.all(|(_, rules)| found.iter().any(|finding| rules.contains(&finding.rule.as_str())))
}

/// Whether this finding names the cause of the fault.
fn is_cause(fault: &Fault, finding: &Finding) -> bool {
    fault.named.iter().any(|(rule, text)| finding.rule == *rule && finding.text.contains(text))
}

/// Whether the fault explains this finding, as its cause or as a consequence.
fn is_explained(site: &Site, fault: &Fault, finding: &Finding) -> bool {
    let is_about_stopped_node = finding.rule == "not-checked" && !site.down.is_empty();
    is_about_stopped_node
        || fault.named.iter().any(|(rule, _)| finding.rule == *rule)
        || fault.effects.contains(&finding.rule.as_str())
}

/// Checks the report from the URL of each running node: it must name the cause, have no unrelated finding, and include
/// all that the tools of the server report. Returns the findings of the last report that name the cause.
fn check_named(site: &Site, fault: &Fault) -> Result<Vec<Finding>, String> {
    let urls: Vec<String> = site.running().map(url_arg).collect();
    let mut found = Vec::new();
    for (node, url) in site.running().zip(&urls) {
        let urls: Vec<&str> =
            if fault.needs_all_urls { urls.iter().map(String::as_str).collect() } else { vec![url] };
        found = wait_for(site, fault.command, &urls, |found| {
            found.iter().any(|finding| is_cause(fault, finding))
                && found.iter().all(|finding| is_explained(site, fault, finding))
                && covers_stock_tools(site, node, found)
        })?;
    }
    found.retain(|finding| is_cause(fault, finding));
    Ok(found)
}

/// Like [`check_named`], while another thread repeats the fault's load, if it has one.
fn check_named_under_load(site: &Site, fault: &Fault) -> Result<Vec<Finding>, String> {
    let is_done = &AtomicBool::new(false);
    thread::scope(|scope| {
        if let Some(load) = fault.load {
            scope.spawn(move || {
                try_until(8 * TIMEOUT, || {
                    if is_done.load(Ordering::Relaxed) {
                        return Some(());
                    }
                    load(site);
                    None
                })
            });
        }
        let found = check_named(site, fault);
        is_done.store(true, Ordering::Relaxed);
        found
    })
}

/// Waits until the report from this node has no findings.
fn check_silent(site: &Site, command: &str, node: &RunningServer) -> Result<(), String> {
    wait_for(site, command, &[&url_arg(node)], <[Finding]>::is_empty).map(drop)
}

/// Runs the commands of the findings in a shell that has the server's CLI client in `PATH`.
fn paste<'f>(server: &Server, found: impl IntoIterator<Item = &'f Finding>) {
    let path = format!("{}:{}", server.binary.parent().unwrap().display(), std::env::var("PATH").unwrap());
    for line in found.into_iter().flat_map(|finding| &finding.commands) {
        run_successfully(Command::new("sh").args(["-c", line]).env("PATH", &path));
    }
}

/// Starts a healthy site, causes the fault, checks the reports, repairs the fault, and checks that no finding is left.
fn check(server: &Server, fault: &Fault) -> Result<(), String> {
    let mut site = Site::start(server, fault.kind);
    let check_last_node = |site: &Site| check_silent(site, fault.command, site.running().last().unwrap());
    check_last_node(&site).map_err(|report| format!("the healthy twin is not silent {report}"))?;

    (fault.make)(&mut site);
    let found = check_named_under_load(&site, fault)?;

    match fault.repair {
        Repair::ByHand(repair) => repair(&mut site),
        Repair::AsPrinted => paste(server, &found),
        Repair::InRounds => {
            paste(server, &found);
            wait_for(&site, fault.command, &[&url_arg(&site.nodes[0])], |found| {
                paste(server, found.iter().filter(|finding| finding.rule == fault.named[0].0));
                found.is_empty()
            })?;
        }
    }
    check_last_node(&site).map_err(|report| format!("the fix leaves this {report}"))
}

/// Checks the faults in parallel, and fails with the names of all that did not pass.
fn check_all<'f>(server: &Server, faults: impl Iterator<Item = &'f Fault> + Send) {
    let faults = Mutex::new(faults);
    let failures = Mutex::new(Vec::new());
    // Inside `while let`, the lock would be held for the whole body of the loop.
    let next = || faults.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..ROWS_AT_ONCE {
            scope.spawn(|| {
                while let Some(fault) = next() {
                    match check(server, fault) {
                        Ok(()) => println!("{server}: {}: ok", fault.name),
                        Err(report) => {
                            println!("{server}: {}: {report}", fault.name);
                            failures.lock().unwrap().push(fault.name);
                        }
                    }
                }
            });
        }
    });
    assert_eq!(failures.into_inner().unwrap(), [""; 0]);
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_sample_of_the_faults_is_named() {
    // Three faults. The long runs below check all of them.
    check_all(Servers::get(Engine::Redis, "7.4"), FAULTS.iter().take(15).step_by(7));
}

#[test]
#[ignore = "needs servers: run scripts/test --long"]
fn long_run_a_healthy_set_is_silent_from_every_node() {
    for server in [Servers::get(Engine::Redis, "7.4"), Servers::get(Engine::Valkey, "9.1.0")] {
        for kind in [Kind::Sentinel, Kind::LockedSentinel, Kind::Cluster] {
            let site = Site::start(server, kind);
            for node in site.running() {
                for command in ["analyze", "drift"] {
                    check_silent(&site, command, node).unwrap_or_else(|report| panic!("{server}: {report}"));
                }
            }
        }
    }
}

#[test]
#[ignore = "needs servers: run scripts/test --long"]
fn long_run_every_fault_is_named_on_redis() {
    check_all(Servers::get(Engine::Redis, "7.4"), FAULTS.iter());
}

#[test]
#[ignore = "needs servers: run scripts/test --long"]
fn long_run_every_fault_is_named_on_valkey() {
    check_all(Servers::get(Engine::Valkey, "9.1.0"), FAULTS.iter());
}

/// When all nodes move, a replica sometimes keeps the old address of its primary. This test forces that: no node can reach
/// the replica, so the replica has to learn the new address from gossip.
#[test]
#[ignore = "needs servers: run scripts/test --long"]
fn long_run_a_replica_that_keeps_the_old_address_is_reconnected() {
    let server = Servers::get(Engine::Redis, "7.4");
    let mut site = Site::start(server, Kind::Cluster);
    // Node 3 is the replica of node 0. Give it a wrong address for its primary.
    site.stop(3);
    let path = site.nodes[3].dir().join("nodes.conf");
    let port = site.nodes[0].port();
    let table = std::fs::read_to_string(&path).unwrap();
    std::fs::write(&path, table.replace(&format!("127.0.0.1:{port}@"), &format!("127.0.0.3:{port}@")))
        .unwrap();
    // It listens for the cluster bus on one port but announces another, so no peer can connect to it.
    let line = format!(
        "cluster-port {}\ncluster-announce-bus-port {}",
        site.closed_ports[0].number(),
        site.closed_ports[1].number()
    );
    // Node 3 is already stopped, so it is edited and started although the list is empty.
    site.restart_with([], |_, text| format!("{text}\n{line}\n"));

    let is_stale = |finding: &Finding| finding.text.contains("still replicates from 127.0.0.3");
    let found = wait_for(&site, "analyze", &[&url_arg(&site.nodes[3])], |found| found.iter().any(is_stale));
    paste(server, found.unwrap().iter().filter(|finding| is_stale(finding)));
    wait_for_replica(&site.nodes[3]);
}
