//! Detects events during a run in which the servers may have lost acknowledged writes, and collects the evidence.
//!
//! Replication is asynchronous, so that is any change of a primary that no step has caused. A primary that is cut off from
//! its replicas loses nothing until it is replaced or restarted, and a full sync of a replica loses nothing at all.
//!
//! Such an event has lost nothing in two cases:
//!
//! - The old primary has gone on as a replica without dropping anything.
//! - No key changed during the run, and the new primary has all that the old one had.
//!
//! A server's replication IDs show both: a promotion and a partial sync keep the previous ID, and a full sync clears it
//! (`shiftReplicationId` and `clearReplicationId2` in replication.c).
//!
//! Each observation is compared with the last `Sighting` of the server. An unplanned change opens an `Incident`, which
//! ends the `Term` of a primary. Later observations look for its *successor*, the primary that continues its replication
//! history. [`LossDetector::losses`] reports the incidents that fit neither case above.

use std::collections::BTreeMap;

use super::group::{Group, GroupKind, Member, Status};
use super::step::{Operation, Step};

/// An event in which writes may have been lost.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{group}/{node} {event}")]
pub struct Loss {
    group: String,
    node: String,
    event: Event,
    pub evidence: Evidence,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
enum Event {
    #[error("became a primary in a failover that was not planned")]
    Promoted,
    #[error("was a primary, and is now a replica")]
    Demoted,
    #[error("stopped while it was a primary")]
    Stopped,
}

/// Why an event may have lost writes.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Evidence {
    #[error(
        "{successor} became the primary while it was {bytes} bytes behind the replication offset of {primary}"
    )]
    Behind { primary: String, successor: String, bytes: u64 },
    #[error(
        "keys changed during the run, and nothing shows that the last writes to {primary} have reached {successor}"
    )]
    Written { primary: String, successor: String },
    #[error("{0} had keys, and no server was seen to take over with its data")]
    NotContinued(String),
    #[error("the previous primary could not be read, and may have taken writes meanwhile")]
    Unseen,
}

/// The state of a server when it last answered.
#[derive(Debug, Clone, Default)]
struct Sighting {
    is_primary: bool,
    /// The name of its primary.
    primary: Option<String>,
    /// Whether it is a primary that clients may have written to.
    has_writes: bool,
    run_id: Option<String>,
    /// The replication ID, if it is a primary with replicas. The ID then only changes with the role. Without replicas,
    /// it also changes with the backlog.
    replication_id: Option<String>,
    unsaved_changes: Option<u64>,
}

/// The time in which a server was a primary under one replication ID, as far as we have seen it.
#[derive(Debug, Clone)]
struct Term {
    primary: String,
    /// The replication ID. `None` if the server was already stopped when the run began.
    id: Option<String>,
    has_keys: bool,
    /// The replication offset when we first and last saw the primary. For a stopped server, both are the offset of its
    /// snapshot.
    first_offset: Option<u64>,
    last_offset: Option<u64>,
    /// The primary and each of its replicas.
    processes: Vec<Process>,
}

/// A server between two restarts.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Process {
    name: String,
    run_id: Option<String>,
}

impl Process {
    fn new(member: &Member) -> Self {
        Process { name: member.name.clone(), run_id: member.data.run_id.clone() }
    }

    /// Whether this process still runs, and has the same replication IDs as `successor`.
    fn shares_history_with(&self, successor: &Member, group: &Group) -> bool {
        group.member(&self.name).is_some_and(|member| {
            has_answered(member)
                && member.data.run_id == self.run_id
                && member.data.history == successor.data.history
        })
    }
}

/// An event, and what later observations have shown about it.
#[derive(Debug)]
struct Incident {
    node: String,
    event: Event,
    /// The term that the event has ended. `None` if we have not seen that primary.
    term: Option<Term>,
    /// The server that has continued the term's history as a primary, and the offset at which it took over.
    successor: Option<(String, u64)>,
    /// Whether the old primary has stopped answering, and so may still take writes.
    is_primary_silent: bool,
    /// Whether the old primary and all of its replicas have gone on without a restart or a full sync.
    is_handed_over: bool,
}

/// What a run has seen of one group. Its maps are by name.
#[derive(Debug, Default)]
struct History {
    seen: BTreeMap<String, Sighting>,
    /// The last term of each server.
    terms: BTreeMap<String, Term>,
    incidents: Vec<Incident>,
    /// Whether a key has changed on any server.
    keys_changed: bool,
}

/// Watches the groups throughout one run.
#[derive(Debug, Default)]
pub struct LossDetector {
    groups: BTreeMap<String, History>,
}

impl LossDetector {
    /// The possible losses so far. Later observations can add more, or show that an event has lost nothing.
    pub fn losses(&self) -> Vec<Loss> {
        let mut losses: Vec<Loss> = Vec::new();
        for (group, history) in &self.groups {
            for incident in &history.incidents {
                let Some(evidence) = incident.evidence(history.keys_changed) else { continue };
                let loss = Loss {
                    group: group.clone(),
                    node: incident.node.clone(),
                    event: incident.event,
                    evidence,
                };
                if !losses.contains(&loss) {
                    losses.push(loss);
                }
            }
        }
        losses
    }

    /// Records the intended effect of a successful step, so that it does not count as an unplanned event. A server
    /// without a sighting is not compared at the next observation.
    pub fn expect(&mut self, step: &Step) {
        let History { seen, terms, .. } = self.groups.entry(step.group.clone()).or_default();
        for name in &step.nodes {
            match &step.operation {
                Operation::SwitchOver { from, .. } => {
                    let old = seen.insert(from.clone(), Sighting::default()).unwrap_or_default();
                    let new = seen.entry(name.clone()).or_default();
                    new.is_primary = true;
                    new.has_writes = old.has_writes;
                    terms.remove(from);
                    terms.remove(name);
                }
                // Its term stays: in a cluster, the start of a crashed primary makes a replica take over, which can
                // lose writes.
                Operation::Start => _ = seen.remove(name),
                Operation::Restart(_)
                | Operation::Remove
                | Operation::CutOver { .. }
                | Operation::Promote
                | Operation::PromoteWithoutVote
                | Operation::Replicate { .. }
                | Operation::Detach
                | Operation::ResetNode
                | Operation::Forget => {
                    seen.remove(name);
                    terms.remove(name);
                }
                _ => {}
            }
        }
    }

    /// Records that a switchover was aborted. Its primary may have been a replica for a moment, with writes paused, and then
    /// has a new replication ID.
    pub fn expect_abort(&mut self, step: &Step) {
        if let Operation::SwitchOver { from, .. } = &step.operation
            && let Some(sighting) =
                self.groups.get_mut(&step.group).and_then(|history| history.seen.get_mut(from))
        {
            sighting.replication_id = None;
        }
    }

    /// Compares the state of each server with the last one that was seen.
    pub fn observe(&mut self, groups: &[Group]) {
        for group in groups {
            if matches!(group.kind, GroupKind::Sentinels | GroupKind::Memcached) {
                continue;
            }
            let history = self.groups.entry(group.name.clone()).or_insert_with(|| History::new(group));
            history.find_incidents(group);
            history.record(group);
            for incident in &mut history.incidents {
                incident.follow(group, &history.terms);
            }
        }
    }
}

impl History {
    /// Starts with a term for each stopped server, because its snapshot may have writes that a successor lacks.
    fn new(group: &Group) -> Self {
        let mut history = History::default();
        for member in group.members.iter().filter(|member| member.status == Status::Stopped) {
            history.terms.insert(member.name.clone(), Term::new(group, member));
        }
        history
    }

    /// Opens an incident for each server whose role or process has changed since its last sighting.
    fn find_incidents(&mut self, group: &Group) {
        for member in group.members.iter() {
            let Some(before) = self.seen.get_mut(&member.name) else { continue };
            let Some(event) = event(group, before, member) else { continue };
            let old_primary = match event {
                // It has lost the role and got it back, so the primary in between was never seen.
                Event::Promoted if before.is_primary => None,
                Event::Promoted => before.primary.as_ref(),
                Event::Demoted | Event::Stopped => Some(&member.name),
            };
            self.incidents.push(Incident {
                node: member.name.clone(),
                event,
                term: old_primary.and_then(|name| self.terms.get(name)).cloned(),
                successor: None,
                is_primary_silent: false,
                is_handed_over: false,
            });
            // A server that stays stopped gets no new sighting, and must not count again.
            before.has_writes = false;
            before.replication_id = None;
        }
    }

    /// Stores a sighting of each server that has answered, and starts or extends the term of each primary.
    fn record(&mut self, group: &Group) {
        for member in group.members.iter().filter(|member| has_answered(member)) {
            let now = sighting(group, member);
            if let Some(before) = self.seen.get(&member.name).filter(|before| before.run_id == now.run_id) {
                // A snapshot sets the number back to 0. Without the number, any key may have changed.
                self.keys_changed |= now
                    .unsaved_changes
                    .is_none_or(|count| count > 0 && Some(count) != before.unsaved_changes);
            }
            self.seen.insert(member.name.clone(), now);
            if member.is_primary() {
                let mut term = Term::new(group, member);
                if let Some(earlier) = self.terms.get(&member.name).filter(|earlier| earlier.id == term.id) {
                    term.first_offset = earlier.first_offset;
                    term.has_keys |= earlier.has_keys;
                    // Keep the replicas of earlier sightings, each once: one that has left may have been promoted.
                    term.processes.retain(|process| !earlier.processes.contains(process));
                    term.processes.extend(earlier.processes.iter().cloned());
                }
                self.terms.insert(member.name.clone(), term);
            }
        }
    }
}

impl Term {
    fn new(group: &Group, primary: &Member) -> Self {
        let servers = group.replicas_of(&primary.name).chain([primary]);
        Term {
            primary: primary.name.clone(),
            id: primary.data.history.first().cloned(),
            has_keys: primary.data.has_keys,
            first_offset: primary.data.offset,
            last_offset: primary.data.offset,
            processes: servers.map(Process::new).collect(),
        }
    }
}

impl Incident {
    /// Records what has become of the old primary and its replication history.
    fn follow(&mut self, group: &Group, terms: &BTreeMap<String, Term>) {
        let Some(term) = &mut self.term else { return };
        // A primary that was cut off takes writes until it learns of its successor.
        if let Some(later) = terms.get(&term.primary).filter(|later| later.id == term.id) {
            term.clone_from(later);
        }
        let status = group.member(&term.primary).map(|primary| &primary.status);
        self.is_primary_silent = term.id.is_some() && matches!(status, Some(Status::Unresponsive(_)));

        let mut primaries = group.members.iter().filter(|member| has_answered(member) && member.is_primary());
        let successor = match &term.id {
            // A promoted replica keeps the ID of its old primary as its previous one.
            Some(id) => primaries.find(|member| member.data.history.get(1) == Some(id)),
            // The old primary was stopped before the run, so there is no ID to look for.
            None => primaries.find(|member| member.name == self.node),
        };
        let Some(successor) = successor else { return };
        if self.successor.is_none() {
            self.successor = successor.data.takeover_offset.map(|offset| (successor.name.clone(), offset));
        }
        // A partial sync is refused if the old primary has any write that its successor lacks. The replicas count too: one of
        // them may have been the primary in between.
        self.is_handed_over |=
            term.processes.iter().all(|process| process.shares_history_with(successor, group));
    }

    /// `None` if the observations show that nothing was lost, or that nothing was written.
    fn evidence(&self, keys_changed: bool) -> Option<Evidence> {
        let Some(term) = &self.term else { return Some(Evidence::Unseen) };
        if self.is_handed_over {
            return None;
        }
        let primary = term.primary.clone();
        let was_running = term.id.is_some();
        // A server that was stopped before the run has acknowledged nothing during it.
        let keys_changed = keys_changed && was_running;
        let Some((successor, takeover_offset)) = self.successor.clone() else {
            let had_writes = was_running && (term.has_keys || keys_changed);
            return had_writes.then_some(Evidence::NotContinued(primary));
        };
        // The offset that the successor must have reached. If no key changed, only pings and the messages of sentinels have
        // raised the offset since the first sighting.
        let reached = if keys_changed { term.last_offset } else { term.first_offset };
        let bytes = reached.map_or(0, |offset| offset.saturating_sub(takeover_offset));
        if bytes > 0 && (term.has_keys || keys_changed) {
            Some(Evidence::Behind { primary, successor, bytes })
        } else if keys_changed {
            Some(Evidence::Written { primary, successor })
        } else {
            self.is_primary_silent.then_some(Evidence::Unseen)
        }
    }
}

/// `is_running` is not enough: a node that only the cluster reports also counts as running.
fn has_answered(member: &Member) -> bool {
    member.is_running() && member.data.run_id.is_some()
}

fn sighting(group: &Group, member: &Member) -> Sighting {
    let is_primary = member.is_primary();
    let has_replicas = group.has_connected_replica(&member.name);
    Sighting {
        is_primary,
        primary: member.primary().map(str::to_owned),
        has_writes: is_primary && member.data.has_keys,
        run_id: member.data.run_id.clone(),
        replication_id: if is_primary && has_replicas { member.data.history.first().cloned() } else { None },
        unsaved_changes: member.data.unsaved_changes,
    }
}

/// What has happened to a server since its last sighting, if that can lose writes.
fn event(group: &Group, before: &Sighting, now: &Member) -> Option<Event> {
    if !has_answered(now) {
        return (before.has_writes && now.status == Status::Stopped).then_some(Event::Stopped);
    }
    if before.has_writes && before.run_id != now.data.run_id {
        return Some(Event::Stopped);
    }
    if now.is_primary() {
        // With another ID, it has lost the role and got it back since we looked.
        let has_new_id =
            before.replication_id.as_ref().is_some_and(|id| now.data.history.first() != Some(id));
        return (!before.is_primary || has_new_id).then_some(Event::Promoted);
    }
    // A cluster node also turns into a replica when it gives away its last slot. After a failover, its successor shows.
    (before.has_writes && !group.is_cluster()).then_some(Event::Demoted)
}
