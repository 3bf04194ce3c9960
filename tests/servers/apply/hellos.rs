//! In a switchover, `apply` announces the new primary to the sentinels with a hello message on `__sentinel__:hello`.
//! In these tests, the servers refuse that message, the sentinels refuse or ignore it, or the primary dies right after it.
//! The switchover must still end well.

use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::time::Duration;

use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::run_successfully;
use cachewright_test_servers::wait::{try_until, until};
use redis::FromRedisValue;

use super::changes::newest;
use super::dead_primary::pause_writes;
use crate::support::site::{SENTINEL_ELECTED, SENTINELS, Site, Spec, Topology};
use crate::support::writer::Writer;

/// Each host has a server and a sentinel.
const HOSTS: [&str; 3] = ["h1", "h2", "h3"];
const WARNING: &str = "the sentinels ignored the announcement";

/// The fields of one server or peer in a reply to `SENTINEL`.
type Entry = BTreeMap<String, String>;

fn ask_sentinel<T: FromRedisValue>(site: &Site, host: &str, line: &str) -> T {
    let mut reply = None;
    // These connections have a short timeout.
    until(line, || {
        let words: Vec<&str> = line.split(' ').collect();
        let connection = site.connect_sentinel(host);
        reply = connection.and_then(|mut sentinel| redis::Cmd::new().arg(words).query(&mut sentinel)).ok();
        reply.is_some()
    });
    reply.unwrap()
}

/// Forges a hello message from another sentinel, with epoch 100. Its fields are the address and ID of the sender, the
/// current epoch, and the name, address and config epoch of the primary.
fn announce(site: &Site, primary: &str) {
    let primary = site.addresses("cache")[primary].replace(':', ",");
    for host in HOSTS {
        let peer = &ask_sentinel::<Vec<Entry>>(site, host, "SENTINEL SENTINELS cache")[0];
        let sender = format!("{},{},{}", peer["ip"], peer["port"], peer["runid"]);
        ask_sentinel::<()>(
            site,
            host,
            &format!("PUBLISH __sentinel__:hello {sender},100,cache,{primary},100"),
        );
    }
}

/// How many sentinels have had their primary in this role for longer than `time`, going by its replies to `INFO`.
fn count_reports(site: &Site, role: &str, time: Duration) -> usize {
    site.addresses(SENTINELS)
        .keys()
        .map(|host| ask_sentinel::<Entry>(site, host, "SENTINEL MASTER cache"))
        .filter(|view| view["role-reported"] == role)
        .filter(|view| Duration::from_millis(view["role-reported-time"].parse().unwrap()) > time)
        .count()
}

fn set_acl_on_servers(site: &Site, rules: &str) {
    for host in HOSTS {
        site.query::<()>(host, &format!("ACL SETUSER admin {rules}"));
    }
}

fn set_acl_on_sentinels(site: &Site, rules: &str) {
    for host in HOSTS {
        ask_sentinel::<()>(site, host, &format!("ACL SETUSER default {rules}"));
    }
}

/// The servers and the sentinels must have this primary, and not through a failover by timeout.
#[track_caller]
fn assert_primary(site: &Site, primary: &str) {
    assert_eq!(site.primaries(), [primary]);
    for host in HOSTS {
        let named: Vec<String> = ask_sentinel(site, host, "SENTINEL GET-MASTER-ADDR-BY-NAME cache");
        assert_eq!(named.join(":"), site.addresses("cache")[primary]);
        assert!(!site.log(SENTINELS, host).contains(SENTINEL_ELECTED));
    }
}

/// How the sentinels have learned of the new primary.
#[derive(Debug, PartialEq)]
enum Learned {
    FromMessage,
    /// The fallback: they were made to forget the deployment and to monitor it again.
    ByMonitoringAgain,
}

/// Runs a switchover that must succeed.
#[track_caller]
fn switch_to(site: &Site, to: &str) -> Learned {
    let run = site.run(&["failover", "cache", "--to", to, "--yes", "--accept=data-loss,downtime"]);
    assert_eq!(run.code, Some(0), "{}", run.combined_output());
    assert_primary(site, to);
    if run.err.contains(WARNING) { Learned::ByMonitoringAgain } else { Learned::FromMessage }
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_switchover_finishes_if_the_message_is_refused() {
    let site = Site::local(Spec::new(newest(Engine::Valkey), Topology::Sentinel));
    let writer = site.writer();
    set_acl_on_servers(&site, "-publish");
    assert_eq!(switch_to(&site, "h2"), Learned::FromMessage, "the sentinels take it directly");
    writer.wait_for_round();

    // The sentinels refuse both the message and the fallback, so the switchover is undone.
    set_acl_on_sentinels(&site, "-publish -sentinel|remove");
    let run = site.run(&["failover", "cache", "--to", "h3", "--yes"]);
    assert_eq!(run.code, Some(1), "{}", run.combined_output());
    assert!(run.err.contains("h2 is the primary again"), "{}", run.combined_output());
    assert_primary(&site, "h2");
    writer.wait_for_round();

    set_acl_on_sentinels(&site, "+sentinel|remove");
    assert_eq!(switch_to(&site, "h3"), Learned::ByMonitoringAgain);
    writer.wait_for_round();

    // As after a run that was interrupted: only the servers know the new primary.
    set_acl_on_servers(&site, "+@all");
    let address = site.addresses("cache")["h1"].replace(':', " ");
    site.query::<()>("h3", &format!("FAILOVER TO {address}"));
    until("h1 is the primary", || site.info("h3", "master_failover_state") == "no-failover");
    assert_eq!(switch_to(&site, "h1"), Learned::FromMessage, "the sentinels take it through the server");

    set_acl_on_sentinels(&site, "+@all");
    println!("{:?}", writer.finish());
}

/// Redis 6.0 sends the message with the promotion, when no server is a primary.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_the_oldest_server_is_promoted_if_it_refuses_the_message() {
    let site = Site::local(Spec::new(Servers::get_or_newer(Engine::Redis, "6.0"), Topology::Sentinel));
    set_acl_on_servers(&site, "-publish");
    assert_eq!(switch_to(&site, "h2"), Learned::FromMessage);
}

/// A sentinel silently ignores a message with an old epoch. So this test suspends the run just before its message,
/// and raises the sentinels' epoch.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_switchover_finishes_if_the_sentinels_ignore_the_message() {
    // The run's lease on the primary lasts this long.
    let site =
        Site::local(Spec { down_after: 60_000, ..Spec::new(newest(Engine::Redis), Topology::Sentinel) });
    let writer = site.writer();
    let mut command = site.command(&["failover", "cache", "--to", "h2", "--yes"]);
    // The switchover waits a second for this client, which never reads its reply.
    let mut stuck = site.connect("h1");
    stuck.send_packed_command(b"EVAL \"return string.rep('x', 9000000)\" 0\r\n").unwrap();
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let signal =
        |name| run_successfully(Command::new("sh").args(["-c", &format!("kill -{name} {}", child.id())]));
    until("writes are paused", || site.query::<String>("h1", "INFO commandstats").contains("client|pause"));
    signal("STOP");
    announce(&site, "h1");
    signal("CONT");

    let output = child.wait_with_output().unwrap();
    let err = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.success() && err.contains(WARNING), "{err}");
    assert_primary(&site, "h2");
    println!("{:?}", writer.finish());
    // The sentinels have their settings and their password for the servers again.
    site.succeed(&["drift"]);
}

/// The sentinels name a replica whose primary is dead. They ask that replica for its role every ten seconds, and replace it
/// after 20 seconds plus `down-after-milliseconds`. So they miss a promotion just after their third question, and would
/// make a second primary. `command` makes that promotion.
fn promote_late(site: &Site, writer: Writer, command: &[&str]) {
    let sentinels = site.spec.sentinels.len();
    let is_late = || count_reports(site, "slave", Duration::from_millis(20_500)) > sentinels / 2;
    try_until(Duration::from_mins(1), || is_late().then_some(())).expect("a quorum has asked three times");

    // On a busy machine, the sentinels may come first. The run then reports their failover.
    println!("{}", site.run(command).combined_output());
    let is_primary = |host: &&str| site.is_running("cache", host) && site.info(host, "role") == "master";
    // A sentinel assumes this role after each change of address. Within ten seconds, it has asked.
    let has_settled = || {
        count_reports(site, "master", Duration::from_secs(11)) == sentinels
            && HOSTS.into_iter().filter(is_primary).count() == 1
    };
    try_until(Duration::from_mins(1), || has_settled().then_some(())).expect("there is one primary");
    println!("{:?}", writer.finish_after_fault());
}

fn spec_for_late_promotion(engine: Engine) -> Spec {
    Spec { down_after: 6000, ..Spec::new(newest(engine), Topology::Sentinel) }
}

/// The primary dies after the message, and before the handover.
fn crash_after_announcement(site: &Site) {
    pause_writes(&mut site.connect("h1"));
    site.crash("h1");
    announce(site, "h2");
}

fn a_late_promotion_loses_no_write(engine: Engine) {
    let site = Site::local(spec_for_late_promotion(engine));
    let writer = site.writer();
    crash_after_announcement(&site);
    promote_late(&site, writer, &["apply", "--yes"]);
    site.apply("");
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_late_promotion_loses_no_write_on_redis() {
    a_late_promotion_loses_no_write(Engine::Redis);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_late_promotion_loses_no_write_on_valkey() {
    a_late_promotion_loses_no_write(Engine::Valkey);
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_late_promotion_loses_no_write_if_the_message_is_refused() {
    let site = Site::local(spec_for_late_promotion(Engine::Valkey));
    let writer = site.writer();
    crash_after_announcement(&site);
    set_acl_on_sentinels(&site, "-publish");
    // `apply` would restart the sentinels for their changed user, which also restarts their timers.
    promote_late(&site, writer, &["failover", "cache", "--to", "h2", "--yes", "--accept=data-loss"]);
    set_acl_on_sentinels(&site, "+@all");
    site.apply("");
}

/// A lone sentinel gets no message. It still names the old primary if a run is killed right after the handover.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_late_promotion_loses_no_write_with_one_sentinel() {
    let site = Site::local(Spec { sentinels: vec![1], ..spec_for_late_promotion(Engine::Redis) });
    let writer = site.writer();
    let address = site.addresses("cache")["h2"].replace(':', " ");
    site.query::<()>("h1", &format!("FAILOVER TO {address}"));
    until("h2 is the primary", || site.primaries() == ["h2"]);
    site.wait_for_replicas();
    site.crash("h2");
    promote_late(&site, writer, &["apply", "--yes"]);
    site.apply("");
}
