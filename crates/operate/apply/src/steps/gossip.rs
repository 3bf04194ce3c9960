//! Makes the nodes of a cluster agree sooner than they would by gossip alone.

use std::collections::BTreeMap;

use cachewright_plan::{Group, Problem};

use crate::fleet::Fleet;
use crate::fleet::addresses::cluster_address;
use crate::fleet::error::StepError;

/// Makes the node `name` send its role and slots to all peers now, with `CLUSTER MEET`. Gossip alone may take
/// half of `cluster-node-timeout`.
pub(super) fn hasten_gossip(fleet: &Fleet<'_>, group: &str, name: &str) -> Result<(), StepError> {
    let Some(group) = fleet.group(group) else { return Ok(()) };
    let Some(member) = group.member(name) else { return Ok(()) };
    let peers = group.running().filter(|peer| peer.name != name && peer.knows(member) && member.knows(peer));
    let commands = peers.map(|peer| meet_command(fleet, group, &peer.name)).collect::<Result<Vec<_>, _>>()?;
    Ok(fleet.connect(&group.name, name)?.pipeline(commands).map(drop)?)
}

/// Like [`hasten_gossip`], between exactly those nodes that were seen to disagree.
pub(crate) fn resolve_disagreements(fleet: &Fleet<'_>, group: &str) -> Result<(), StepError> {
    let Some(group) = fleet.group(group) else { return Ok(()) };
    // The `CLUSTER MEET` commands for each node about which its peers have outdated information.
    let mut meetings: BTreeMap<String, Vec<Vec<String>>> = BTreeMap::new();
    for unmet in group.disagreements() {
        let Problem::Disagrees(name) = unmet.problem else { continue };
        let pair = group.member(&name).zip(group.member(&unmet.node));
        if pair.is_some_and(|(member, peer)| member.knows(peer)) {
            meetings.entry(name).or_default().push(meet_command(fleet, group, &unmet.node)?);
        }
    }
    for (name, commands) in meetings {
        fleet.connect(&group.name, &name)?.pipeline(commands)?;
    }
    Ok(())
}

pub(super) fn meet_command(fleet: &Fleet<'_>, group: &Group, name: &str) -> Result<Vec<String>, StepError> {
    Ok([vec!["CLUSTER".to_owned(), "MEET".to_owned()], cluster_address(fleet, group, name)?].concat())
}
