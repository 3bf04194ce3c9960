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
        for found in links::misdirections(&members) {
            let found = found.map(|index| servers[index].network_address().to_string());
            let live = ComparedValue::Text(found.setting.spelling());
            let wanted = ComparedValue::Text("its own".to_owned());
            let change =
                Change::new(Subject::Setting(found.setting.name.clone()), ChangeClass::Changed, wanted, live)
                    .action(Action::Manual(
                        "correct or remove the setting, on the server and in its file".to_owned(),
                    ))
                    .note(format!("the server announces {}, {}", found.address, found.leads_to));
            changes.insert(found.server, change);
        }
    }
    changes
}
