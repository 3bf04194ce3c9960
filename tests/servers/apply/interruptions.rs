//! Kills `apply` at random moments. No acknowledged write may be lost, and the last run must finish the job.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::sync::mpsc;
use std::time::Duration;

use cachewright_test_servers::random::Random;
use cachewright_test_servers::sampling::is_exhaustive;
use cachewright_test_servers::servers::{Engine, Servers};

use super::changes::newest;
use crate::support::site::{Site, Spec, Topology};

/// What the current edit may risk. `unchecked` is for a host that was removed, and comes back with its old data.
fn risks(site: &Site) -> String {
    format!("downtime,lockout,removal,irreversible{}", if site.edits % 3 == 1 { ",unchecked" } else { "" })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    Kill,
    /// Kills the host's end of the ssh connection.
    CutConnection,
    /// Stops a replica for some seconds, while `apply` goes on.
    FreezeReplica,
}

/// Changes the spec in another way for each number.
fn edit(spec: &mut Spec, number: usize) {
    match (number % 3, spec.topology) {
        (0, _) => spec.set("databases", 17 + number),
        (1, Topology::Cluster) => spec.shards = 7 - spec.shards,
        // The client of a replicated set only knows the first three hosts.
        (1, _) => spec.hosts = if spec.hosts.len() == 3 { vec![1, 2, 3, 4] } else { vec![1, 2, 3] },
        _ => {
            spec.secrets += 1;
            spec.set("tcp-backlog", 400 + number);
        }
    }
}

/// Runs `apply` until a random moment in one of its first steps. Returns that step, or `None` if the run has ended before.
fn interrupt(site: &Site, fault: Fault, replica: &str, random: &mut Random) -> Option<String> {
    let mut command = site.command(&["apply", "--yes", "--accept", &risks(site)]);
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let (mut output, (sender, steps)) = (BufReader::new(child.stdout.take().unwrap()), mpsc::channel());
    // A step is announced with `...`, and its line ends when it is done.
    std::thread::spawn(move || {
        let mut text = Vec::new();
        while output.read_until(b'.', &mut text).is_ok_and(|count| count > 0) {
            if text.ends_with(b" ...") {
                let _ = sender.send(String::from_utf8_lossy(&text).lines().last().unwrap().to_owned());
            }
        }
    });
    // Most steps take milliseconds and some take seconds. Switchovers are rare, and the most delicate.
    let chosen = steps.iter().find(|step| step.contains("switch") && !random.one_in(4) || random.one_in(3));
    if chosen.is_some() {
        let limit = 1 << random.below(11);
        std::thread::sleep(Duration::from_millis(random.below(limit) as u64));
        match fault {
            Fault::FreezeReplica => {
                site.signal(replica, "STOP");
                std::thread::sleep(Duration::from_secs(*random.pick(&[1, 4, 12])));
                site.signal(replica, "CONT");
            }
            Fault::CutConnection => {
                drop(
                    random.pick(&site.hosts.as_ref().unwrap().hosts[..3]).try_run("pkill -KILL -u ops sshd"),
                );
            }
            Fault::Kill => child.kill().unwrap(),
        }
    }
    let ended = child.wait_with_output().unwrap();
    let error = String::from_utf8_lossy(&ended.stderr);
    assert!(chosen.is_some() || ended.status.success(), "{error}");
    println!(
        "{fault:?} in {:?}: {}",
        chosen.as_deref().unwrap_or("no step"),
        error.lines().find(|line| line.starts_with("error")).unwrap_or_default()
    );
    chosen
}

/// Makes edits until `apply` has been interrupted this often.
pub(super) fn survive(site: &mut Site, fault: Fault, count: usize) {
    let seed = std::env::var("PROPTEST_RNG_SEED").map_or(1, |seed| seed.parse().unwrap());
    let (mut random, writer) = (
        Random::new(seed + site.spec.topology as u64 + 16 * u64::from(site.spec.server.version.0)),
        site.writer(),
    );
    let (keys, mut interruptions) = (site.key_count(), 0);
    for number in site.edits.. {
        let (primaries, nodes) = (site.primaries(), site.addresses("cache"));
        let replicas: Vec<String> = nodes.into_keys().filter(|node| !primaries.contains(node)).collect();
        let replica = random.pick(&replicas);
        edit(&mut site.spec, number);
        while interruptions < count && interrupt(site, fault, replica, &mut random).is_some() {
            interruptions += 1;
            if fault == Fault::FreezeReplica {
                break;
            }
        }
        site.apply(&risks(site));
        site.edits = number + 1;
        if interruptions == count {
            break;
        }
    }
    let outcome = writer.finish();
    assert_eq!(site.key_count(), keys);
    let Spec { server, topology, persists, has_tls, uses_host_names, .. } = site.spec;
    println!(
        "RESULT {server} {topology:?} persists={persists} tls={has_tls} names={uses_host_names} keys={keys}: {count} x {fault:?}, {outcome:?}, none lost"
    );
}

fn survive_locally(spec: Spec) {
    survive(&mut Site::local(spec), Fault::Kill, if is_exhaustive() { 30 } else { 4 });
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_sentinel_set_survives_kills() {
    survive_locally(Spec::new(Servers::get(Engine::Redis, "7.2"), Topology::Sentinel));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_replicated_set_survives_kills() {
    survive_locally(Spec::new(newest(Engine::Redis), Topology::Replicated));
}

#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_a_cluster_survives_kills() {
    survive_locally(Spec { has_tls: true, ..Spec::new(newest(Engine::Valkey), Topology::Cluster) });
}
