//! Compares what servers have in common: roles, passwords, cluster slots, and what sentinels monitor. The servers elect their
//! primary, so this checks that they agree with each other.

mod cluster;
mod instances;
pub(crate) mod monitor;
mod passwords;
pub(crate) mod roles;
mod states;

use std::collections::BTreeMap;

use cachewright_live::{NodeState, ObservedSet};
use cachewright_model::{AnyNode, Deployment, Model, Server};

use self::roles::ObservedServer;
use self::states::StateIndex;
use crate::running::NodeReport;

/// Compares the servers of each deployment with each other, and adds the differences to `reports`.
pub(crate) fn compare(model: &Model, states: &[(AnyNode<'_>, NodeState)], reports: &mut [NodeReport<'_>]) {
    let mut groups: BTreeMap<&str, (&Deployment, Vec<ObservedServer<'_>>)> = BTreeMap::new();
    for (index, (node, state)) in states.iter().enumerate() {
        let AnyNode { deployment, server: Server { node, .. } } = *node;
        if let NodeState::Server(reported) = state
            && deployment.is_server()
            && deployment.managed.is_none()
        {
            let (_, servers) =
                groups.entry(&deployment.name.value).or_insert_with(|| (deployment, Vec::new()));
            servers.push(ObservedServer { report_index: index, node, reported });
        }
    }
    let by_name = StateIndex::new(states);
    for (deployment, mut servers) in groups.into_values() {
        passwords::compare(deployment, &servers, reports);
        let set = ObservedSet::from_spec(model, deployment, |node| by_name.observed(node));
        let mut found = roles::compare(model, deployment, &servers, &set, reports);
        if deployment.in_cluster() {
            // If cluster mode is off, the settings show it already.
            servers.retain(|server| !cluster::is_disabled(server.reported));
            found.extend(cluster::compare(deployment, &servers, &set, reports));
        } else {
            found.extend(servers.iter().filter_map(|server| cluster::check_stray_node(deployment, server)));
        }
        for (index, difference) in found {
            if let Ok(differences) = &mut reports[index].outcome {
                differences.push(difference);
            }
        }
    }
}
