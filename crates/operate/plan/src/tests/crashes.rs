//! Checks that the planner (`judge_start`) and `start.sh` agree on whether a stopped primary may start. Both get every
//! combination of topology, files of the primary `a`, and state of its peers `b` and `c`.
//!
//! A plan that is more generous than `start.sh` fails in the middle. One that is stricter demands `data-loss` for nothing, or
//! shows that the script loses data when it runs alone.

#![expect(clippy::disallowed_types, reason = "the planner does no I/O, but this test runs a shell")]

use std::io::Write;
use std::process::{Command, Stdio};

use strum::VariantArray;

use super::*;
use crate::group::Saved;
use crate::jobs::crashes::StartVerdict;

/// The replication offset of the primary's snapshot. crashes.sh beside this file writes it.
const SNAPSHOT_OFFSET: u64 = 10;

/// Each name is the `kind` of start.vars.
#[derive(Debug, Clone, Copy, PartialEq, VariantArray, strum::Display)]
#[strum(serialize_all = "lowercase")]
enum Kind {
    Replicated,
    /// Replicated, with sentinels.
    Watched,
    Cluster,
}

/// What the stopped primary `a` has left behind. Each name is a directory of crashes.sh beside this file.
#[derive(Debug, Clone, Copy, PartialEq, VariantArray, strum::Display)]
#[strum(serialize_all = "kebab-case")]
enum Files {
    SavesNothing,
    NoSnapshotYet,
    OldSnapshot,
    OldAof,
    CleanStop,
}

/// Another node of its set or shard. None is loading, because the planner waits for that before it judges a start.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd, VariantArray)]
enum Peer {
    /// A primary with keys, which has replaced `a`.
    Successor,
    EmptyPrimary,
    Replica,
    EmptyReplica,
    /// A replica that only has what it loaded from its own files, which are newer than the snapshot of `a`.
    RestoredNewer,
    /// The same, with files that are not newer.
    RestoredOlder,
    Stopped,
    /// It does not answer in time.
    Silent,
    /// It answers with an error.
    Refusing,
}

#[derive(Debug, Clone, Copy)]
struct State {
    kind: Kind,
    files: Files,
    /// `b` and `c`.
    peers: [Peer; 2],
    /// Whether `b` and `c` save their data.
    peers_save: bool,
}

fn states() -> Vec<State> {
    // `b` and `c` are interchangeable, so each pair is only needed in one order.
    let mut pairs = Vec::new();
    for &first in Peer::VARIANTS {
        pairs.extend(Peer::VARIANTS.iter().filter(|second| first <= **second).map(|second| [first, *second]));
    }
    // The planner deals with two equal primaries before it judges a start.
    pairs.retain(|pair| *pair != [Peer::Successor; 2] && *pair != [Peer::EmptyPrimary; 2]);
    let mut states = Vec::new();
    for &kind in Kind::VARIANTS {
        for &files in Files::VARIANTS {
            for &peers in &pairs {
                states.push(State { kind, files, peers, peers_save: true });
                // Each state takes a few processes, and this only matters to a primary without data.
                if matches!(files, Files::SavesNothing | Files::NoSnapshotYet) {
                    states.push(State { kind, files, peers, peers_save: false });
                }
            }
        }
    }
    states
}

impl Peer {
    fn offset(self) -> u64 {
        if self == Peer::RestoredOlder { SNAPSHOT_OFFSET } else { SNAPSHOT_OFFSET + 1 }
    }
}

impl State {
    /// The primary of the replicas. The planner points them to a successor before it judges a start.
    fn upstream(self) -> &'static str {
        if self.peers[0] == Peer::Successor { "b" } else { "a" }
    }

    fn member(self, name: &str, peer: Peer) -> Member {
        let mut member = replica(name, self.upstream());
        member.data.survives_restart = self.peers_save;
        member.data.offset = Some(peer.offset());
        member.data.is_restored = matches!(peer, Peer::RestoredNewer | Peer::RestoredOlder);
        member.data.has_keys = !matches!(peer, Peer::EmptyPrimary | Peer::EmptyReplica);
        match peer {
            Peer::Successor | Peer::EmptyPrimary => member.role = Role::Primary,
            Peer::Stopped => member.status = Status::Stopped,
            Peer::Silent | Peer::Refusing => member.status = Status::Unresponsive(String::new()),
            Peer::Replica | Peer::EmptyReplica | Peer::RestoredNewer | Peer::RestoredOlder => {}
        }
        member
    }

    /// As the planner sees it.
    fn group(self) -> Group {
        let saved = match self.files {
            Files::SavesNothing | Files::NoSnapshotYet => Saved::Nothing,
            Files::OldSnapshot | Files::OldAof => Saved::Part,
            Files::CleanStop => Saved::Everything,
        };
        let mut stopped = Member { status: Status::Stopped, ..primary("a") };
        stopped.data.saved = saved;
        stopped.data.has_keys = saved != Saved::Nothing;
        stopped.data.survives_restart = self.files != Files::SavesNothing;
        if matches!(self.files, Files::OldSnapshot | Files::CleanStop) {
            stopped.data.offset = Some(SNAPSHOT_OFFSET);
        }
        let members = [stopped, self.member("b", self.peers[0]), self.member("c", self.peers[1])].into();
        let mut group = Group { members, ..replicated() };
        match self.kind {
            Kind::Replicated => group,
            Kind::Watched => watched(group),
            Kind::Cluster => {
                let all = slots(0..SLOT_COUNT);
                let owner = group.members.iter_mut().find(|member| member.name == self.upstream()).unwrap();
                owner.cluster = Some(ClusterState { slots: all.clone(), ..ClusterState::default() });
                let members = ["a", "b", "c"].map(str::to_owned).into();
                let shard = DeclaredShard { members, slots: all, has_pinned_slots: true };
                Group { kind: GroupKind::Cluster(vec![shard]), ..group }
            }
        }
    }

    /// The line that `ask` in peers.sh prints for this peer: `KIND HOST PORT`, and for a replica also the host and port
    /// of its primary and its offset. Every port is 1 here.
    fn answer(self, name: &str, peer: Peer) -> String {
        let link = format!("{} 1 {}", self.upstream(), peer.offset());
        match peer {
            Peer::Successor => format!("leading {name} 1"),
            Peer::EmptyPrimary => format!("idle {name} 1"),
            Peer::Replica => format!("following {name} 1 {link}"),
            Peer::EmptyReplica => format!("waiting {name} 1 {link}"),
            Peer::RestoredNewer | Peer::RestoredOlder => format!("following {name} 1 {link} restored"),
            Peer::Stopped => format!("stopped {name} 1"),
            Peer::Silent => format!("silent {name} 1"),
            Peer::Refusing => format!("refusing {name} 1 NOPERM"),
        }
    }

    /// As the scripts see it: a line for crashes.sh beside this file.
    fn line(self) -> String {
        let answers = [self.answer("b", self.peers[0]), self.answer("c", self.peers[1])].join(",");
        format!("{},{},{},{answers}\n", self.kind, self.files, if self.peers_save { "yes" } else { "" })
    }
}

/// For each state, `starts` or `refuses`.
fn judge_with_scripts(states: &[State]) -> Vec<String> {
    let mut shell = Command::new("sh")
        .args(["-c", include_str!("crashes.sh")])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../templates/scripts"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    // The verdicts fit into the pipe, so the shell goes on reading.
    let table: String = states.iter().map(|state| state.line()).collect();
    shell.stdin.take().unwrap().write_all(table.as_bytes()).unwrap();
    let output = shell.wait_with_output().unwrap();
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

#[test]
#[ignore = "needs tools: run scripts/test --gate"]
fn gate_the_planner_and_the_scripts_allow_the_same_starts() {
    let states = states();
    let verdicts = judge_with_scripts(&states);
    assert_eq!(verdicts.len(), states.len());
    let mut disagreements = Vec::new();
    for (state, script_verdict) in states.iter().zip(verdicts) {
        let group = state.group();
        let planner_verdict = group.judge_start(&group.members[0]);
        let expected = if planner_verdict == StartVerdict::Safe { "starts" } else { "refuses" };
        if script_verdict != expected {
            disagreements
                .push(format!("{state:?}: start.sh {script_verdict}, but the plan has {planner_verdict:?}"));
        }
    }
    assert!(disagreements.is_empty(), "in {} states:\n{}", states.len(), disagreements.join("\n"));
}
