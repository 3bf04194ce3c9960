//! Turns the servers that were discovered from `--url` into targets to measure, and lists what the discovery may
//! have missed.

use cachewright_diagnostic::output::messages::list_nodes;
use cachewright_live::{Discovery, FoundServer, NodeState};

use crate::measure::MeasureTarget;
use cachewright_live::Place;

/// One target for each discovered server. Each set becomes a deployment, named after the address of its first server.
pub fn targets(discovery: &Discovery) -> Vec<MeasureTarget<'static>> {
    let mut targets = Vec::new();
    for set in discovery.sets() {
        let mut members: Vec<_> = set.members.iter().map(|index| &discovery.servers[*index]).collect();
        let group = members[0].options.address.to_string();
        // Sorted, so that the report does not depend on the node at which the discovery started.
        members.sort_by_key(|server| (&server.options.address.host, server.options.address.port));
        targets.extend(members.into_iter().map(|server| MeasureTarget {
            group: group.clone(),
            is_linked: set.is_linked,
            name: server.options.address.to_string(),
            spec: None,
            keyspaces: Vec::new(),
            connection_details: server.details.clone(),
            endpoint: server.endpoint.clone(),
            place: Place::default(),
            may_lack_sentinels: may_lack_sentinels(discovery),
            recent: if let NodeState::Server(state) = &server.state { Some((**state).clone()) } else { None },
            // Another attempt would only wait for the same timeout.
            connect_options: match &server.state {
                NodeState::Unknown(error) => Err(error.clone()),
                _ => Ok(server.options.clone()),
            },
        }));
    }
    targets
}

/// Whether there may be sentinels that were not discovered. Finding one is enough, because it lists the others.
fn may_lack_sentinels(discovery: &Discovery) -> bool {
    let is_sentinel = |server: &FoundServer| matches!(server.state, NodeState::Sentinel(_));
    discovery.may_lack_sentinels && !discovery.servers.iter().any(is_sentinel)
}

/// What the discovery may have missed, as texts for the "not looked at" lines of the report.
pub fn gaps(discovery: &Discovery) -> Vec<String> {
    let mut gaps = Vec::new();
    if !discovery.skipped_peers.is_empty() {
        let names: Vec<String> = discovery.skipped_peers.iter().map(ToString::to_string).collect();
        gaps.push(format!("{}: there are too many servers", list_nodes(&names)));
    }
    if may_lack_sentinels(discovery) {
        gaps.push(
            "sentinels: none announced itself on `__sentinel__:hello`, or the user may not subscribe to that channel; if there are sentinels, pass one with `--url`".to_owned(),
        );
    }
    if discovery.servers.iter().any(|server| server.state.observed().is_some()) {
        gaps.push("nodes that no peer lists any more".to_owned());
    }
    gaps
}
