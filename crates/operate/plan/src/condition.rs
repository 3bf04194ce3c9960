//! The conditions that must hold before and after a step, and their checks against the observed state of a group.
//!
//! The *declared* members of a group are those in the spec, and its *watchers* are
//! the sentinels that monitor it. A *view* is what one sentinel or cluster node reports about the others.

use std::collections::BTreeSet;

use cachewright_live::{Link, SetProblem};
use cachewright_model::Slots;

use super::ResyncCause;
use super::group::{
    Activity, ClusterState, Group, GroupKind, Member, OpenSlot, PeerView, PrimaryLink, SentinelView, Status,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Condition {
    /// The step's nodes answer, and have loaded their data.
    Responds,
    /// All declared nodes of the group answer, and have loaded their data.
    AllRespond,
    /// `AllRespond`, all replicas are up to date, and no server is rewriting its AOF or fails to save.
    Synchronized,
    /// No sentinel is in a failover.
    NoFailover,
    /// All sentinels name the real primary, and reach it, its replicas and each other.
    Discovered,
    /// `Discovered`, and there are enough sentinels for a failover.
    Monitored,
    /// All cluster nodes reach each other, and agree on roles, slots and epochs.
    Agreed,
    /// `Agreed`, and all cluster nodes serve clients.
    ClusterUp,
    /// The step's node is a primary.
    Primary,
    /// No replica waits for a primary that is down.
    Replaced,
}

/// Why a condition does not hold.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{node} {problem}")]
pub struct Unmet {
    pub node: String,
    pub problem: Problem,
}

/// What is wrong with a node. The text continues a sentence that starts with the node's name.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Problem {
    #[error("is not running")]
    Stopped,
    #[error("is {0}")]
    Busy(Activity),
    #[error("cannot be read: {0}")]
    Unresponsive(String),
    #[error("{0}")]
    Set(SetProblem),
    #[error("is not connected to {0}")]
    NoOutsideLink(String),
    #[error("copies the data of its primary again and again{0}")]
    ResyncLoop(ResyncCause),
    #[error("is not the primary")]
    NotPrimary,
    #[error("has no primary, and has not been promoted")]
    NotPromoted,
    #[error("is rewriting its AOF")]
    RewritingAof,
    #[error("cannot save its data: is the disk full?")]
    CannotSave,
    #[error("does not monitor the current primary")]
    WrongPrimary,
    #[error("does not reach {0}")]
    Unreachable(String),
    #[error("does not reach enough of the other sentinels")]
    NoQuorum,
    #[error("disagrees with {0} about the role, slots or name of {0}")]
    Disagrees(String),
    #[error("has the same config epoch as another primary")]
    EpochCollision,
    #[error("reports that the cluster is down")]
    ClusterDown,
}

impl Problem {
    /// Whether the problem ends by itself, after a time that grows with the amount of data.
    pub fn depends_on_data_size(&self) -> bool {
        use Activity::{Loading, StartingOrStopping};
        matches!(
            self,
            Problem::Busy(Loading | StartingOrStopping)
                | Problem::Set(SetProblem::Syncing | SetProblem::Lagging)
                | Problem::ResyncLoop(_)
                | Problem::RewritingAof
        )
    }
}

type Outcome = Result<(), Unmet>;

fn ensure(holds: bool, node: &str, problem: Problem) -> Outcome {
    holds.ok_or_else(|| Unmet { node: node.to_owned(), problem })
}

impl Group {
    /// The conditions that a healthy group of this kind meets.
    pub fn health(&self) -> &'static [Condition] {
        match self.kind {
            GroupKind::Sentinels | GroupKind::Memcached => &[Condition::AllRespond],
            GroupKind::Cluster(_) => &[Condition::Synchronized, Condition::ClusterUp],
            _ if self.watchers.is_empty() => &[Condition::Synchronized],
            _ => &[Condition::Synchronized, Condition::Monitored],
        }
    }

    /// Returns the first reason why one of the conditions does not hold. `nodes` are the nodes of the step.
    pub fn check(&self, conditions: &[Condition], nodes: &[String]) -> Outcome {
        conditions.iter().try_for_each(|condition| self.check_condition(*condition, nodes))
    }

    fn check_condition(&self, condition: Condition, nodes: &[String]) -> Outcome {
        let mut step_members = self.members.iter().filter(|member| nodes.contains(&member.name));
        match condition {
            Condition::Responds => step_members.try_for_each(|member| responds(&member.name, &member.status)),
            Condition::AllRespond => self.all_respond(),
            Condition::Synchronized => self.synchronized(),
            Condition::NoFailover => self.watchers.iter().try_for_each(|watcher| {
                let is_idle = watcher.status != Status::Busy(Activity::FailingOver);
                ensure(is_idle, &sentinel_name(&watcher.name), Problem::Busy(Activity::FailingOver))
            }),
            Condition::Discovered => self.discovered(),
            Condition::Monitored => {
                self.discovered()?;
                self.for_each_view(|name, view| ensure(view.has_quorum, name, Problem::NoQuorum))
            }
            Condition::Agreed => self.agreed(),
            Condition::ClusterUp => {
                self.agreed()?;
                self.declared().try_for_each(serves_clients)
            }
            Condition::Replaced => self
                .declared()
                .try_for_each(|member| ensure(!self.is_orphan(member), &member.name, Problem::NotPromoted)),
            Condition::Primary => step_members
                .try_for_each(|member| ensure(member.is_primary(), &member.name, Problem::NotPrimary)),
        }
    }

    /// Checks that each selected replica has the data of its primary, if that is running. A run on only some nodes
    /// waits for this.
    pub fn check_selected_replicas(&self) -> Outcome {
        for member in self.declared().filter(|member| member.is_selected && member.is_running()) {
            if self.primary_of(member).is_some_and(Member::is_running) {
                ensure(!member.has_link(Link::Syncing), &member.name, Problem::Set(SetProblem::Syncing))?;
                ensure(!member.has_link(Link::Down), &member.name, Problem::Set(SetProblem::LinkDown))?;
            }
        }
        Ok(())
    }

    fn all_respond(&self) -> Outcome {
        self.declared().try_for_each(|member| responds(&member.name, &member.status))
    }

    fn synchronized(&self) -> Outcome {
        self.all_respond()?;
        let only_primary = self.primary().map(|primary| primary.name.as_str());
        self.declared().try_for_each(|member| {
            let name = &member.name;
            ensure(!member.data.cannot_save, name, Problem::CannotSave)?;
            if let Some(primary) = &self.replica_of {
                ensure(!member.has_link(Link::Down), name, Problem::NoOutsideLink(primary.clone()))?;
            }
            if let Some(problem) = SetProblem::from_role(name, &member.role, only_primary) {
                return ensure(false, name, Problem::Set(problem));
            }
            // A cluster has no only primary to compare with.
            let has_primary = member.is_primary() || self.primary_of(member).is_some_and(Member::is_primary);
            ensure(has_primary, name, Problem::Set(SetProblem::WrongPrimary))?;
            ensure(!member.data.is_rewriting_aof, name, Problem::RewritingAof)
        })
    }

    /// Checks that each sentinel responds, and calls `check` with its name and view. A sentinel that does not monitor
    /// the deployment has an empty view.
    fn for_each_view(&self, check: impl Fn(&str, &SentinelView) -> Outcome) -> Outcome {
        self.watchers.iter().try_for_each(|watcher| {
            let name = sentinel_name(&watcher.name);
            responds(&name, &watcher.status)?;
            check(&name, watcher.view.as_ref().unwrap_or(&SentinelView::default()))
        })
    }

    fn discovered(&self) -> Outcome {
        let primary = self.primary().map(|primary| &primary.name);
        self.for_each_view(|name, view| {
            ensure(primary.is_some() && view.primary.as_ref() == primary, name, Problem::WrongPrimary)?;
            ensure(view.link == PrimaryLink::Up, name, Problem::Unreachable("the primary".to_owned()))?;
            for replica in self.declared().filter(|member| !member.is_primary() && !member.is_unlisted) {
                ensure(
                    view.replicas.contains_key(&replica.name),
                    name,
                    Problem::Unreachable(replica.name.clone()),
                )?;
            }
            // `peers` does not count the sentinel itself.
            ensure(view.peers + 1 >= self.watchers.len(), name, Problem::NoQuorum)
        })
    }

    fn agreed(&self) -> Outcome {
        self.all_respond()?;
        self.disagreements().into_iter().next().map_or(Ok(()), Err)
    }

    /// Every reason why the running nodes of a cluster do not meet [`Condition::Agreed`].
    ///
    /// For each node, it compares the node's own line of `CLUSTER NODES` with the line that each other node has about
    /// it.
    pub fn disagreements(&self) -> Vec<Unmet> {
        let states: Vec<(&String, &ClusterState)> =
            self.running().filter_map(|member| Some((&member.name, member.cluster.as_ref()?))).collect();
        let mut found = Vec::new();
        let mut epochs = BTreeSet::new();
        for &(name, state) in &states {
            // Its slots may change at any moment.
            if state.is_migrating_atomically {
                found.push(Unmet { node: name.clone(), problem: Problem::Busy(Activity::MigratingSlots) });
            }
            let Some(own) = state.view.get(&state.id) else { continue };
            // The servers resolve a collision by raising an epoch, which could take back a slot that just moved.
            if own.primary_id.is_none() && !epochs.insert(own.epoch) {
                found.push(Unmet { node: name.clone(), problem: Problem::EpochCollision });
            }
            // A node with an empty view was not asked, so it cannot disagree.
            for &(observer, other) in states.iter().filter(|(_, other)| !other.view.is_empty()) {
                let problem = match other.view.get(&state.id).filter(|seen| seen.is_reachable) {
                    Some(seen) if is_up_to_date(seen, own, other) => continue,
                    Some(_) => Problem::Disagrees(name.clone()),
                    None => Problem::Unreachable(name.clone()),
                };
                found.push(Unmet { node: observer.clone(), problem });
            }
        }
        found
    }
}

/// Whether what an observer knows about a node (`seen`) matches what the node says about itself (`own`).
fn is_up_to_date(seen: &PeerView, own: &PeerView, observer: &ClusterState) -> bool {
    // A name spreads later than the rest, and until then clients get `?`. An observer without a name may be too old to
    // know any.
    let needs_name =
        own.has_hostname && observer.view.get(&observer.id).is_some_and(|line| line.has_hostname);
    seen.primary_id == own.primary_id
        && (seen.has_hostname || !needs_name)
        && are_same_slots(&seen.slots, &own.slots, &observer.open_slots)
        // A former replica stays known with the epoch of its old primary, which may be higher than its own.
        && seen.epoch >= own.epoch
}

/// Whether an observer with these open slots knows the slots of a node as well as it can.
///
/// A node ignores all claims to a slot that it is importing (`clusterUpdateSlotsConfigWith` in cluster.c). So if the source
/// of a move fails over, the target does not learn about the successor's slot until the move ends.
fn are_same_slots(seen: &Slots, own: &Slots, open_slots: &[OpenSlot]) -> bool {
    if seen == own {
        return true;
    }
    let is_importing = |slot: u16| open_slots.iter().any(|open| open.slot == slot && !open.is_migrating);
    let seen = seen.iter().filter(|slot| !is_importing(*slot));
    seen.eq(own.iter().filter(|slot| !is_importing(*slot)))
}

fn sentinel_name(node: &str) -> String {
    format!("the sentinel {node}")
}

fn responds(name: &str, status: &Status) -> Outcome {
    let problem = match status {
        Status::Running => return Ok(()),
        Status::Stopped => Problem::Stopped,
        Status::Busy(activity) => Problem::Busy(*activity),
        Status::Unresponsive(error) => Problem::Unresponsive(error.clone()),
        Status::Untrusted(_) => {
            Problem::Unresponsive("it is not in the spec, so it was not contacted".to_owned())
        }
    };
    ensure(false, name, problem)
}

fn serves_clients(member: &Member) -> Outcome {
    ensure(member.cluster.as_ref().is_some_and(|cluster| cluster.is_ok), &member.name, Problem::ClusterDown)
}
