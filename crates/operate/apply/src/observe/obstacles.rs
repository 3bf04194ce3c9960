//! Finds what keeps the data of a running server from moving to another engine.

use std::collections::BTreeMap;

use cachewright_change::compatibility::Compatibility;
use cachewright_live::ServerState;
use cachewright_live::contents::Contents;
use cachewright_model::{NoSecrets, ServerConfig};

use super::scope::Scope;
use crate::Error;
use crate::fleet::Fleet;
use crate::node::DeclaredNode;

/// Finds the data that the version in the spec could not load, for each selected server. This may scan all keys,
/// so a run does it only once.
pub(super) fn find_obstacles(fleet: &mut Fleet<'_>) -> Result<(), Error> {
    // By group and server.
    let mut scans = BTreeMap::new();
    for index in 0..fleet.nodes.len() {
        let node = &fleet.nodes[index];
        let group = node.node.group_dir();
        if !node.is_selected || node.host.is_none() {
            continue;
        }
        let wanted = ServerConfig::from_node(fleet.model, &node.node, *node.node.target(), &NoSecrets);
        let mut obstacles = Ok(Vec::new());
        for (name, running) in predecessors(fleet, node) {
            let compatibility = Compatibility::new(&running.config, &wanted);
            if !compatibility.depends_on_contents() {
                continue;
            }
            // Scan the primary, because it has the newest data and gets the writes. A primary that is selected too has its
            // own turn in this loop, so in that case scan the replica.
            let members = fleet.group(&group);
            let primary = members.and_then(|members| members.member(members.member(name)?.primary()?));
            // `source` is the server whose keys are scanned.
            let (source, is_primary) = match primary {
                Some(primary) if !primary.is_selected && primary.is_running() => (&primary.name, true),
                _ => (name, running.observed.is_primary()),
            };
            let contents = scans.entry((group.clone(), source.clone())).or_insert_with(|| {
                fleet
                    .connect(&group, source)
                    .and_then(|mut client| Ok(Contents::read(&mut client, is_primary)?))
                    .map_err(|error| error.to_string())
            });
            match (&mut obstacles, contents) {
                (Ok(found), Ok(contents)) => found.extend(compatibility.obstacles(contents)),
                (_, Err(error)) => obstacles = Err(error.clone()),
                (Err(_), Ok(_)) => {}
            }
        }
        fleet.nodes[index].obstacles = obstacles;
    }
    // A scan takes time, and the observation must include the obstacles.
    if scans.is_empty() { Ok(()) } else { fleet.observe(&Scope::Everything) }
}

/// The running servers whose keys a node has to load, with their names: itself, or else the primaries that leave.
fn predecessors<'f>(fleet: &'f Fleet<'_>, node: &DeclaredNode<'_>) -> Vec<(&'f String, &'f ServerState)> {
    let group = node.node.group_dir();
    let deployment = node.node.deployment;
    if let Some(own) = fleet.observed(&group, &node.node.id().0)
        && let Some(running) = own.server()
    {
        // A server that comes back empty has nothing to load.
        let keeps_data = deployment.has_replicas()
            || node.node.config.saves_data()
            || running.config.persists() != Some(false);
        return if keeps_data { vec![(&own.name, running)] } else { Vec::new() };
    }
    if deployment.is_standalone() {
        return Vec::new();
    }
    let leaving = fleet.observed.iter().filter(|server| server.group == group && server.node.is_none());
    let running = leaving.filter_map(|server| Some((&server.name, server.server()?)));
    running.filter(|(_, running)| running.observed.is_primary()).collect()
}
