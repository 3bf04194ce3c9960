//! Logic with uncertainty for the failover simulation. A [`Condition`] holds, fails or is unknown, and carries the
//! reason if it does not hold. [`all`], [`any`] and [`whichever`] combine conditions.

use cachewright_diagnostic::{Help, Rule};

/// `Ok` if the condition is known to hold.
pub type Condition = Result<(), Doubt>;

/// Why a condition is not known to hold.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Doubt {
    /// The condition certainly fails.
    No(Box<Obstacle>),
    /// The condition may fail. That depends on chance, such as which replica wins, or on something unobservable.
    Maybe(Box<Obstacle>),
    /// No obstacle is known, but some evidence is missing. The text says which.
    Unseen(String),
}

/// Something that prevents a failover, or breaks the deployment afterwards.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Obstacle {
    /// The node that it is about, as the [`Evidence`](super::Evidence) numbers them.
    pub node: usize,
    pub kind: ObstacleKind,
    /// A clause that names its nodes, and completes "It would not fail over: …".
    pub reason: String,
    pub help: Help,
}

/// Decides which rule reports an obstacle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObstacleKind {
    /// Nothing is set up to start a failover.
    Manual,
    /// Too few sentinels or primaries would agree. `total` includes those that are down.
    TooFewVotes { needed: usize, available: usize, total: usize },
    /// No replica runs, is known and has the data.
    NoReplica,
    /// A setting rules the replica out.
    NeverPromoted,
    /// The new primary would not meet its `min-replicas-to-write`.
    TooFewReplicas { required: usize, available: usize },
    /// A server refuses the login of a peer.
    PeerLogin,
    /// The user of a peer lacks a permission.
    PeerPermission,
    /// A command that a peer sends was renamed.
    RenamedCommand,
    /// The new primary has other users, and applications would notice.
    ClientLogin,
    /// A replica would be promoted, but the set would not work then.
    Broken,
}

/// Names the rule that reports some kinds of obstacles. A rule registers one with `inventory::submit!` in its own file.
pub struct ObstacleRule {
    pub rule: &'static Rule,
    pub covers: fn(ObstacleKind) -> bool,
}

inventory::collect!(ObstacleRule);

impl ObstacleKind {
    /// `None` unless a rule has claimed this kind.
    pub fn rule(self) -> Option<&'static Rule> {
        inventory::iter::<ObstacleRule>().find(|entry| (entry.covers)(self)).map(|entry| entry.rule)
    }
}

impl Obstacle {
    pub fn new(node: usize, kind: ObstacleKind, reason: impl Into<String>, help: impl Into<Help>) -> Self {
        Obstacle { node, kind, reason: reason.into(), help: help.into() }
    }

    pub fn certain(self) -> Doubt {
        Doubt::No(Box::new(self))
    }

    pub fn possible(self) -> Doubt {
        Doubt::Maybe(Box::new(self))
    }
}

impl Doubt {
    pub fn is_certain(&self) -> bool {
        matches!(self, Doubt::No(_))
    }

    pub fn obstacle(&self) -> Option<&Obstacle> {
        match self {
            Doubt::No(obstacle) | Doubt::Maybe(obstacle) => Some(obstacle),
            Doubt::Unseen(_) => None,
        }
    }

    pub fn reason(&self) -> &str {
        match self {
            Doubt::No(obstacle) | Doubt::Maybe(obstacle) => &obstacle.reason,
            Doubt::Unseen(reason) => reason,
        }
    }

    /// Higher is worse.
    pub fn severity(&self) -> u8 {
        match self {
            Doubt::Unseen(_) => 0,
            Doubt::Maybe(_) => 1,
            Doubt::No(_) => 2,
        }
    }

    /// Weakens [`Doubt::No`] to [`Doubt::Maybe`].
    #[must_use]
    pub fn uncertain(self) -> Self {
        match self {
            Doubt::No(obstacle) => Doubt::Maybe(obstacle),
            other => other,
        }
    }

    #[must_use]
    pub(super) fn map_obstacle(mut self, change: impl FnOnce(&mut Obstacle)) -> Self {
        if let Doubt::No(obstacle) | Doubt::Maybe(obstacle) = &mut self {
            change(obstacle);
        }
        self
    }
}

/// False for a condition that is only in doubt.
pub fn certainly_fails(condition: &Condition) -> bool {
    condition.as_ref().is_err_and(Doubt::is_certain)
}

/// Holds if each condition does. Otherwise returns the most severe doubt, and the first of equally severe ones.
pub fn all(conditions: impl IntoIterator<Item = Condition>) -> Condition {
    let mut worst: Option<Doubt> = None;
    for doubt in conditions.into_iter().filter_map(Result::err) {
        if doubt.is_certain() {
            return Err(doubt);
        }
        if worst.as_ref().is_none_or(|worst| doubt.severity() > worst.severity()) {
            worst = Some(doubt);
        }
    }
    worst.map_or(Ok(()), Err)
}

/// Holds if one of the conditions does. Otherwise returns the first of the least severe doubts. Also holds if
/// there are no conditions.
pub fn any(conditions: impl IntoIterator<Item = Condition>) -> Condition {
    let mut doubts = Vec::new();
    for condition in conditions {
        match condition {
            Ok(()) => return Ok(()),
            Err(doubt) => doubts.push(doubt),
        }
    }
    doubts.into_iter().min_by_key(Doubt::severity).map_or(Ok(()), Err)
}

/// Combines outcomes of which chance picks one. Holds if all of them hold, and only fails for certain if all of them
/// do.
pub fn whichever(outcomes: impl IntoIterator<Item = Condition>) -> Condition {
    let outcomes: Vec<Condition> = outcomes.into_iter().collect();
    let is_certain = outcomes.iter().all(certainly_fails);
    all(outcomes).map_err(|doubt| if is_certain { doubt } else { doubt.uncertain() })
}

/// Too few of some conditions are known to hold.
pub(super) struct Shortfall {
    /// How many hold or may hold.
    pub(super) available: usize,
    /// Why one of the others does not count. `None` if there are not enough to begin with.
    pub(super) doubt: Option<Doubt>,
}

/// Holds if `needed` of the conditions do. `describe` gives the obstacle if too few can.
pub(super) fn at_least(
    needed: usize,
    conditions: impl IntoIterator<Item = Condition>,
    describe: impl FnOnce(Shortfall) -> Obstacle,
) -> Condition {
    let mut holding = 0;
    let mut doubts = Vec::new();
    for condition in conditions {
        // A large cluster has hundreds of voters.
        if holding >= needed {
            break;
        }
        match condition {
            Ok(()) => holding += 1,
            Err(doubt) => doubts.push(doubt),
        }
    }
    if holding >= needed {
        return Ok(());
    }
    doubts.sort_by_key(Doubt::severity);
    // If the least severe doubts turn out to hold, this one decides whether `needed` is reached.
    if let Some(decisive) = doubts.get(needed - holding - 1)
        && !decisive.is_certain()
    {
        return Err(decisive.clone());
    }

    // Too few can hold, even if every uncertain condition does.
    let uncertain = doubts.iter().filter(|doubt| !doubt.is_certain()).count();
    let first_certain = doubts.into_iter().nth(uncertain);
    Err(describe(Shortfall { available: holding + uncertain, doubt: first_certain }).certain())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn obstacle() -> Obstacle {
        Obstacle::new(0, ObstacleKind::Broken, "", "")
    }

    /// Every list of one to four conditions.
    fn lists() -> Vec<Vec<Condition>> {
        let kinds = [
            Ok(()),
            Err(obstacle().certain()),
            Err(obstacle().possible()),
            Err(Doubt::Unseen(String::new())),
        ];
        // Breadth first: extend each list by each kind, starting with the empty list, which is dropped at the end.
        let mut lists = vec![Vec::new()];
        for index in 0.. {
            if lists[index].len() == 4 {
                break;
            }
            for kind in &kinds {
                lists.push([lists[index].as_slice(), std::slice::from_ref(kind)].concat());
            }
        }
        lists.split_off(1)
    }

    /// `None` if it is not known.
    fn truth(condition: &Condition) -> Option<bool> {
        match condition {
            Ok(()) => Some(true),
            Err(doubt) => doubt.is_certain().then_some(false),
        }
    }

    /// Whether `needed` conditions hold, if that does not depend on those that are not known.
    fn expected(needed: usize, conditions: &[Condition]) -> Option<bool> {
        let fewest = conditions.iter().filter(|condition| truth(condition) == Some(true)).count();
        let most = conditions.iter().filter(|condition| truth(condition) != Some(false)).count();
        if fewest >= needed { Some(true) } else { (most < needed).then_some(false) }
    }

    #[test]
    fn a_result_is_certain_exactly_if_no_doubt_could_change_it() {
        for list in lists() {
            assert_eq!(truth(&all(list.clone())), expected(list.len(), &list), "all of {list:?}");
            assert_eq!(truth(&any(list.clone())), expected(1, &list), "any of {list:?}");
            for needed in 0..=list.len() + 1 {
                let result = at_least(needed, list.clone(), |_| obstacle());
                assert_eq!(truth(&result), expected(needed, &list), "{needed} of {list:?}");
            }
        }
    }

    #[test]
    fn chance_is_only_certain_if_all_outcomes_agree() {
        for list in lists() {
            let first = truth(&list[0]);
            let common = if list.iter().all(|outcome| truth(outcome) == first) { first } else { None };
            assert_eq!(truth(&whichever(list.clone())), common, "{list:?}");
        }
    }
}
