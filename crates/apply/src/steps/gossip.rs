//! Makes the nodes of a cluster agree sooner than they would by gossip alone.

use std::collections::BTreeMap;

use cachewright_plan::{Group, Problem};

use crate::fleet::Fleet;
use crate::fleet::error::StepError;

impl Fleet<'_> {
    /// Makes the node `name` send its role and slots to all peers now, with `CLUSTER MEET`. Gossip alone may take
    /// half of `cluster-node-timeout`.
    pub(super) fn hasten_gossip(&self, group: &str, name: &str) -> Result<(), StepError> {
        let Some(group) = self.group(group) else { return Ok(()) };
        let Some(member) = group.member(name) else { return Ok(()) };
        let peers =
            group.running().filter(|peer| peer.name != name && peer.knows(member) && member.knows(peer));
        let commands =
            peers.map(|peer| self.meet_command(group, &peer.name)).collect::<Result<Vec<_>, _>>()?;
        Ok(self.connect(&group.name, name)?.pipeline(commands).map(drop)?)
    }

    /// Like [`Self::hasten_gossip`], between exactly those nodes that were seen to disagree.
    pub(crate) fn resolve_disagreements(&self, group: &str) -> Result<(), StepError> {
        let Some(group) = self.group(group) else { return Ok(()) };
        // The `CLUSTER MEET` commands for each node about which its peers have outdated information.
        let mut meetings: BTreeMap<String, Vec<Vec<String>>> = BTreeMap::new();
        for unmet in group.disagreements() {
            let Problem::Disagrees(name) = unmet.problem else { continue };
            let pair = group.member(&name).zip(group.member(&unmet.node));
            if pair.is_some_and(|(member, peer)| member.knows(peer)) {
                meetings.entry(name).or_default().push(self.meet_command(group, &unmet.node)?);
            }
        }
        for (name, commands) in meetings {
            self.connect(&group.name, &name)?.pipeline(commands)?;
        }
        Ok(())
    }

    pub(super) fn meet_command(&self, group: &Group, name: &str) -> Result<Vec<String>, StepError> {
        Ok([vec!["CLUSTER".to_owned(), "MEET".to_owned()], self.cluster_address(group, name)?].concat())
    }
}
