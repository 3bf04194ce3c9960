//! Announced addresses that do not lead to their servers. They are wrong even if the files and all peers agree on them.

use std::collections::BTreeMap;

use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Subject};
use cachewright_live::{Discovery, FoundServer};
use cachewright_model::{NodeKind, links};

/// A change for each such server, by the address at which it was read.
pub(super) fn misdirections(discovery: &Discovery) -> BTreeMap<String, Change> {
    let mut changes = BTreeMap::new();
    for set in discovery.sets() {
        let servers = set
            .members
            .iter()
            .map(|index| &discovery.servers[*index])
            .filter(|server| server.endpoint.kind == NodeKind::Server);
        let (servers, members): (Vec<&FoundServer>, Vec<_>) = servers
            .filter_map(|server| Some((server, (&server.endpoint, server.state.config().ok()?))))
            .unzip();
        let found = links::misdirections(&members);
        if found.is_empty() {
            changes.extend(servers.iter().filter_map(|server| shadowed_replica(server, servers.len())));
        }
        for found in found {
            let server = servers[found.server].network_address().to_string();
            let found = found.map(|_| "another server of the set");
            let live = ComparedValue::Text(found.setting.spelling());
            let wanted = ComparedValue::Text("its own".to_owned());
            let change =
                Change::new(Subject::Setting(found.setting.name.clone()), ChangeClass::Changed, wanted, live)
                    .action(Action::Manual(
                        "correct or remove the setting, on the server and in its file".to_owned(),
                    ))
                    .note(format!("the server announces {}, {}", found.address, found.leads_to));
            changes.insert(server, change);
        }
    }
    changes
}

/// The change for a server that lists a replica which was not found, because its address leads to another server.
fn shadowed_replica(server: &FoundServer, servers_in_set: usize) -> Option<(String, Change)> {
    let own = server.network_address();
    let observed = server.state.observed().filter(|observed| observed.replicas().len() >= servers_in_set)?;
    let address = observed.shadowed_replica(&own.host, own.port)?;
    let live = ComparedValue::Text(format!("two servers at {address}"));
    let wanted = ComparedValue::Text("one".to_owned());
    let change = Change::new(Subject::Topology, ChangeClass::Changed, wanted, live)
        .action(Action::Manual(
            "correct `replica-announce-ip` and `replica-announce-port` on its replicas".to_owned(),
        ))
        .note(
            "it lists a replica under the address of another server, so that replica was not found"
                .to_owned(),
        );
    Some((own.to_string(), change))
}
