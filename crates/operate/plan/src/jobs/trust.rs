//! Handles untrusted servers: those that are not in the spec, and that only other servers report. We do not log in to
//! them. A plan leaves them alone, and asks for `--trust` if it cannot do without them.

use cachewright_live::Link;

use crate::group::{Group, Member, PrimaryLink, Status};
use crate::step::Blocker;
use crate::{Goal, Planner, Unpredictable};

impl Planner<'_> {
    /// Stops if a server that we may not log in to has the deployment's data.
    pub(crate) fn require_trust(&mut self) -> Result<(), Unpredictable> {
        let mut outcome = Ok(());
        for member in self.members(Member::is_untrusted) {
            if self.depends_on(&member)
                && let Status::Untrusted(address) = member.status
            {
                outcome = Err(self.block(&member.name, Blocker::Untrusted(address)));
            }
        }
        outcome
    }

    fn depends_on(&self, untrusted: &Member) -> bool {
        let group = self.group();
        let name = &untrusted.name;
        if !group.is_cluster() {
            // A cut-over does not need the old primary's login.
            let is_cut_over = self.may_cut_over() && group.cut_over_pair().is_some();
            return group.replica_of.is_none() && !is_cut_over && group.may_be_primary(name);
        }
        // The failover of a shard does not need the other shards.
        match self.goal {
            Goal::Failover { to, .. } => return group.replicas_of(name).any(|replica| replica.name == *to),
            Goal::Vacate { .. } | Goal::Promote { .. } => return false,
            Goal::Everything | Goal::WithoutHosts => {}
        }
        let states = group.running().filter_map(|member| member.cluster.as_ref());
        let mut open_slots = states.flat_map(|state| &state.open_slots);
        untrusted.has_slots()
            || group.replicas_of(name).next().is_some()
            || open_slots.any(|open| open.peer.as_ref() == Some(name))
    }
}

impl Group {
    /// Whether a server that was not contacted would be the primary, going by its replicas and the sentinels. Choosing
    /// another one would then drop its writes.
    fn may_be_primary(&self, name: &str) -> bool {
        let is_alive = self.replicas_of(name).any(|replica| !replica.has_link(Link::Down))
            || self.views().any(|view| view.link == PrimaryLink::Up && view.primary.as_deref() == Some(name));
        if !is_alive {
            return false;
        }
        // Choose the primary again, as if this server had answered.
        let mut supposed = self.clone();
        for member in supposed.members.iter_mut().filter(|member| member.name == name) {
            member.status = Status::Running;
            member.data.has_keys = self.replicas_of(name).any(|replica| replica.data.has_keys);
        }
        supposed.primary().is_some_and(|primary| primary.name == name)
    }
}
