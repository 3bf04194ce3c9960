//! Which servers a decision depends on, and how much of each is read for it.
//!
//! Reading a large fleet before every poll would be slow, so the loop in `run/` reads only a [`Scope`].

use std::collections::BTreeSet;

use cachewright_live::SetProblem;
use cachewright_plan::{Activity, Condition, Group, GroupKind, Member, Operation, Problem, Step, Unmet};

/// How much of a server is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Depth {
    /// Role, links and view of the cluster. A server that has restarted or changed its role is read in full anyway.
    State,
    /// Also settings and users, on a new connection.
    Full,
}

/// The servers that one observation reads.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Scope {
    /// All groups, in full.
    Everything,
    /// All members of a group, and of the groups that its plan depends on.
    Group { group: String, depth: Depth },
    /// Some declared members of a group.
    Members { group: String, names: BTreeSet<String>, depth: Depth },
}

impl Scope {
    pub(crate) fn group(group: &str, depth: Depth) -> Self {
        Scope::Group { group: group.to_owned(), depth }
    }

    /// Falls back to the whole group if `names` is empty, or has a name that is not that of a declared member.
    fn members(group: &Group, names: BTreeSet<String>, depth: Depth) -> Self {
        let is_declared = |name: &String| group.member(name).is_some_and(|member| member.is_declared);
        if names.is_empty() || !names.iter().all(is_declared) {
            return Scope::group(&group.name, depth);
        }
        Scope::Members { group: group.name.clone(), names, depth }
    }

    /// The servers whose settings a step depends on or changes: in a cluster, the shards that it involves.
    pub(crate) fn for_step(group: &Group, step: &Step) -> Self {
        if !matches!(group.kind, GroupKind::Cluster(_) | GroupKind::Memcached) {
            return Scope::group(&group.name, Depth::Full);
        }
        let peer = match &step.operation {
            Operation::SwitchOver { from: peer, .. }
            | Operation::MoveSlots { from: peer, .. }
            | Operation::ReturnSlots { from: peer, .. }
            | Operation::Replicate { primary: peer }
            | Operation::Verify { primary: peer, .. } => Some(peer),
            _ => None,
        };
        let names = step.nodes.iter().chain(peer).flat_map(|name| shard(group, name));
        Scope::members(group, names.collect(), Depth::Full)
    }

    /// The servers that show whether a step is done.
    pub(crate) fn for_result(group: &Group, step: &Step) -> Self {
        let concerns_only_the_node =
            |condition: &Condition| matches!(condition, Condition::Responds | Condition::Primary);
        if step.until.iter().all(concerns_only_the_node) {
            Scope::members(group, step.nodes.iter().cloned().collect(), Depth::State)
        } else {
            Scope::group(&group.name, Depth::State)
        }
    }

    /// The servers that show when a problem has ended.
    pub(crate) fn for_problem(group: &Group, reason: &Unmet) -> Self {
        let mut names = BTreeSet::from([reason.node.clone()]);
        match &reason.problem {
            // These only concern the node itself.
            Problem::Stopped
            | Problem::Busy(Activity::Loading | Activity::StartingOrStopping)
            | Problem::Unresponsive(_)
            | Problem::RewritingAof
            | Problem::CannotSave
            | Problem::ClusterDown => {}
            Problem::Set(SetProblem::Syncing | SetProblem::Lagging | SetProblem::LinkDown)
            | Problem::ResyncLoop(_) => {
                names = shard(group, &reason.node);
            }
            Problem::Disagrees(_) | Problem::Unreachable(_) if group.is_cluster() => {
                for Unmet { node, problem } in group.disagreements() {
                    if let Problem::Disagrees(other) | Problem::Unreachable(other) = problem {
                        names.extend([node, other]);
                    }
                }
                // The whole group must be read once they agree, so little would be saved.
                if 2 * names.len() > group.members.len() {
                    return Scope::group(&group.name, Depth::State);
                }
            }
            _ => return Scope::group(&group.name, Depth::State),
        }
        Scope::members(group, names, Depth::State)
    }

    /// Whether `reads` together include everything that this scope would read.
    pub(crate) fn is_covered_by(&self, reads: &[Scope]) -> bool {
        match self {
            Scope::Everything => reads.contains(self),
            Scope::Group { group, depth } => reads.iter().any(|read| read.includes(group, None, *depth)),
            Scope::Members { group, names, depth } => {
                names.iter().all(|name| reads.iter().any(|read| read.includes(group, Some(name), *depth)))
            }
        }
    }

    /// Whether this scope reads a member of a group at `min_depth` or deeper. `member` is `None` for the whole group.
    fn includes(&self, group_name: &str, member: Option<&String>, min_depth: Depth) -> bool {
        match self {
            Scope::Everything => true,
            Scope::Group { group, depth } => group == group_name && *depth >= min_depth,
            Scope::Members { group, names, depth } => {
                group == group_name && *depth >= min_depth && member.is_some_and(|name| names.contains(name))
            }
        }
    }
}

/// A member, its primary, and the replicas of both.
fn shard(group: &Group, name: &str) -> BTreeSet<String> {
    let primary = group.member(name).and_then(Member::primary).unwrap_or(name);
    let replicas =
        group.members.iter().filter(|member| [Some(name), Some(primary)].contains(&member.primary()));
    replicas.map(|member| member.name.as_str()).chain([name, primary]).map(str::to_owned).collect()
}
