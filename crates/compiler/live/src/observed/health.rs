//! What can be wrong with a running set. `drift`, `analyze` and `plan` get these verdicts here, and only add their own
//! words and remedies. The inputs are plain values, so that the planner can also pass the states that it simulates.

use super::{Instance, Link, ObservedSet, Role};

/// A problem of one server or sentinel. The text continues a sentence that starts with its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SetProblem {
    #[error("is a second primary")]
    SecondPrimary,
    #[error("does not replicate from the primary")]
    WrongPrimary,
    #[error("is copying the data of its primary")]
    Syncing,
    #[error("lags behind its primary")]
    Lagging,
    #[error("is not connected to the primary")]
    LinkDown,
    /// A sentinel has no link to it, but does not yet consider it down. That is so for a moment after each restart.
    #[error("has no link to a sentinel at the moment")]
    Reconnecting,
    #[error("does not answer a sentinel")]
    Down,
    /// The host or zone of a primary also has every replica that could replace it.
    #[error("would fail together with its replicas")]
    NoSuccessor,
    /// The host or zone of a primary has so many of the voters that the others cannot elect a replica.
    #[error("would fail together with {lost} of {total} voters")]
    TooFewVotes { lost: usize, total: usize },
}

impl SetProblem {
    /// What is wrong with the role of the server `name`. `primary` is the only primary of its set: `None` in a cluster,
    /// and if it is unknown.
    pub fn from_role(name: &str, role: &Role, primary: Option<&str>) -> Option<Self> {
        let Some(link) = role.link() else {
            return primary.is_some_and(|primary| primary != name).then_some(SetProblem::SecondPrimary);
        };
        if primary.is_some() && role.primary() != primary {
            return Some(SetProblem::WrongPrimary);
        }
        Self::from_link(link)
    }

    pub fn from_link(link: Link) -> Option<Self> {
        match link {
            Link::Up => None,
            Link::Lagging => Some(SetProblem::Lagging),
            Link::Syncing => Some(SetProblem::Syncing),
            Link::Down => Some(SetProblem::LinkDown),
        }
    }

    /// What is wrong with a server or sentinel, as a sentinel lists it.
    pub fn from_instance(instance: &Instance) -> Option<Self> {
        if instance.is_down || instance.is_agreed_down {
            return Some(SetProblem::Down);
        }
        instance.is_disconnected.then_some(SetProblem::Reconnecting)
    }

    /// Whether a healthy set has this problem now and then, and it ends by itself. `apply` waits for it to end, but it is
    /// not drift.
    pub fn is_transient(self) -> bool {
        matches!(self, SetProblem::Syncing | SetProblem::Lagging | SetProblem::Reconnecting)
    }
}

/// Where the servers and sentinels of a set are, with the roles that they have now. `check` only knows the first roles.
///
/// A *domain* is the name of a host or a zone: all nodes in it fail together.
#[derive(Debug, Clone, Default)]
pub struct Placement<'a> {
    pub servers: Vec<PlacedServer<'a>>,
    /// The domain of each sentinel. Empty in a cluster, where the primaries vote.
    pub sentinels: Vec<&'a str>,
    /// The quorum of the sentinels.
    pub quorum: usize,
}

#[derive(Debug, Clone)]
pub struct PlacedServer<'a> {
    pub name: &'a str,
    pub domain: &'a str,
    /// Whether clients write to it. In a cluster, that takes slots.
    pub is_primary: bool,
    /// The name of the primary that it can replace.
    pub successor_of: Option<&'a str>,
}

impl<'a> Placement<'a> {
    /// The servers of `set`, without sentinels. `domain` and `can_be_promoted` take the name of a member. `None` if the
    /// role or the domain of a member is unknown, or two cluster nodes claim the same slots.
    pub fn from_set(
        set: &'a ObservedSet<'_>,
        domain: impl Fn(&str) -> Option<&'a str>,
        can_be_promoted: impl Fn(&str) -> bool,
    ) -> Option<Self> {
        if !set.deposed_in_cluster().is_empty() {
            return None;
        }
        let mut servers = Vec::new();
        for member in set.members() {
            let name = member.name.as_str();
            let role = set.role(name)?;
            let is_primary = match member.observed?.cluster_nodes() {
                Some(view) => !view.myself().slots.0.is_empty(),
                None => set.primary()?.name == name,
            };
            let mut successor_of = None;
            if can_be_promoted(name) {
                successor_of = role.primary().and_then(|name| Some(set.member(name)?.name.as_str()));
            }
            servers.push(PlacedServer { name, domain: domain(name)?, is_primary, successor_of });
        }
        Some(Placement { servers, ..Placement::default() })
    }

    pub fn primaries(&self) -> impl Iterator<Item = &PlacedServer<'a>> {
        self.servers.iter().filter(|server| server.is_primary)
    }

    /// Why `primary` would not be replaced if its domain failed.
    pub fn problem(&self, primary: &PlacedServer<'_>) -> Option<SetProblem> {
        let total = self.voters().len();
        let lost = self.voters_in(primary.domain);
        if total - lost < self.quorum.max(total / 2 + 1) {
            return Some(SetProblem::TooFewVotes { lost, total });
        }
        let has_successor = self
            .servers
            .iter()
            .any(|server| server.successor_of == Some(primary.name) && server.domain != primary.domain);
        if has_successor { None } else { Some(SetProblem::NoSuccessor) }
    }

    /// The replica to promote, so that a primary leaves `domain` for one with fewer voters.
    pub fn better_primary(&self, domain: &str) -> Option<&PlacedServer<'a>> {
        let is_in_domain =
            |name| self.primaries().any(|primary| primary.name == name && primary.domain == domain);
        let candidates = self.servers.iter().filter(|server| server.successor_of.is_some_and(is_in_domain));
        let best = candidates.min_by_key(|server| self.voters_in(server.domain))?;
        // In a cluster, the vote moves with the role.
        let moved_votes = usize::from(self.sentinels.is_empty());
        (self.voters_in(best.domain) + moved_votes < self.voters_in(domain)).then_some(best)
    }

    /// The domain of each node that votes on a failover.
    fn voters(&self) -> Vec<&'a str> {
        if self.sentinels.is_empty() {
            self.primaries().map(|primary| primary.domain).collect()
        } else {
            self.sentinels.clone()
        }
    }

    fn voters_in(&self, domain: &str) -> usize {
        self.voters().into_iter().filter(|voter| *voter == domain).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A cluster from shards such as `a1 b1`: the primary, then its replicas. The letter is the host.
    fn cluster<'a>(shards: &[&'a str]) -> Placement<'a> {
        let mut servers = Vec::new();
        for shard in shards {
            let primary = &shard[..2];
            for name in shard.split(' ') {
                let is_primary = name == primary;
                let successor_of = (!is_primary).then_some(primary);
                servers.push(PlacedServer { name, domain: &name[..1], is_primary, successor_of });
            }
        }
        Placement { servers, ..Placement::default() }
    }

    fn problems(placement: &Placement<'_>) -> Vec<Option<SetProblem>> {
        placement.primaries().map(|primary| placement.problem(primary)).collect()
    }

    #[test]
    fn a_replica_beside_its_primary_is_no_successor() {
        assert_eq!(problems(&cluster(&["a1 b1", "b2 c2", "c3 a3"])), [None; 3]);
        let found = problems(&cluster(&["a1 a3", "b2 c2", "c3 b1"]));
        assert_eq!(found, [Some(SetProblem::NoSuccessor), None, None]);
    }

    #[test]
    fn a_switchover_is_only_suggested_if_it_spreads_the_votes() {
        let failed_over = cluster(&["b1 a1", "b2 c2", "c3 a3"]);
        let two_of_three = Some(SetProblem::TooFewVotes { lost: 2, total: 3 });
        assert_eq!(problems(&failed_over), [two_of_three, two_of_three, None]);
        assert_eq!(failed_over.better_primary("b").unwrap().name, "a1");
        assert!(cluster(&["b1 a1", "b2 a2", "a3 b3"]).better_primary("b").is_none());
    }

    #[test]
    fn a_primary_beside_most_sentinels_should_move() {
        let set = Placement { sentinels: vec!["b", "b", "c"], quorum: 2, ..cluster(&["b1 a1 c1"]) };
        assert_eq!(problems(&set), [Some(SetProblem::TooFewVotes { lost: 2, total: 3 })]);
        assert_eq!(set.better_primary("b").unwrap().name, "a1");
    }
}
