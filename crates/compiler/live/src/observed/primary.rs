//! Chooses the primary of a replicated set, and a node that represents a cluster. The planner also calls these functions,
//! for the states that it simulates.

use super::Role;

/// A server of the set.
#[derive(Debug, Clone)]
pub struct Contender<'a> {
    pub name: &'a str,
    /// `None` if it does not answer.
    pub role: Option<Role>,
    pub has_keys: bool,
    /// How many sentinels name it as the primary.
    pub votes: usize,
    pub is_initial_primary: bool,
}

/// How well a server can claim to be the primary. The fields are in the order of their weight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Claim {
    /// Clients ask the sentinels, so they count most.
    votes: usize,
    /// A server without keys may have just restarted, and must not win against one that has the data.
    has_keys: bool,
    replicas: usize,
    is_initial_primary: bool,
}

impl Claim {
    fn new(server: &Contender<'_>, set: &[Contender<'_>]) -> Self {
        let roles = set.iter().filter_map(|other| other.role.as_ref());
        Claim {
            votes: server.votes,
            has_keys: server.has_keys && server.role.is_some(),
            replicas: roles.filter(|role| role.primary() == Some(server.name)).count(),
            is_initial_primary: server.is_initial_primary,
        }
    }

    /// Whether the server has keys, or a sentinel or a replica treats it as the primary.
    fn has_evidence(self) -> bool {
        self.has_keys || self.votes + self.replicas > 0
    }
}

/// The name of the primary. It may be a server that does not answer.
///
/// In order of preference: a server that acts as a primary and has keys, votes or replicas; one that does not answer, but
/// that replicas point to; any that acts as a primary. Within each, the best claim wins.
pub fn choose_primary<'a>(servers: &[Contender<'a>]) -> Option<&'a str> {
    let best_acting = servers
        .iter()
        .filter(|server| server.role == Some(Role::Primary))
        .max_by_key(|server| Claim::new(server, servers));
    if let Some(server) = best_acting
        && Claim::new(server, servers).has_evidence()
    {
        return Some(server.name);
    }

    // An empty primary without replicas may have just restarted, while the replicas still wait for the real one.
    let best_unreachable = servers
        .iter()
        .filter(|server| server.role.is_none() && Claim::new(server, servers).replicas > 0)
        .max_by_key(|server| Claim::new(server, servers));
    best_unreachable.or(best_acting).map(|server| server.name)
}

/// A node of the real cluster. A new or reset node is a cluster of its own, so the real one is the largest group of nodes
/// that know each other. Of several such nodes, it is the first with slots, or else the first.
///
/// `known` is the number of nodes that one knows, including itself.
pub fn choose_seed<'n, N>(
    nodes: &[&'n N],
    knows: impl Fn(&N, &N) -> bool,
    known: impl Fn(&N) -> usize,
    has_slots: impl Fn(&N) -> bool,
) -> Option<&'n N> {
    let mut seed = None;
    let mut best = None;
    for &node in nodes {
        // In a healthy cluster, this spares the count for all nodes after the first primary.
        if Some((known(node), has_slots(node))) <= best {
            continue;
        }
        let peers = nodes.iter().filter(|other| knows(node, other) && knows(other, node)).count();
        if Some((peers, has_slots(node))) > best {
            best = Some((peers, has_slots(node)));
            seed = Some(node);
        }
    }
    seed
}
