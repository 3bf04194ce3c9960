//! What Jobs, sidecars and other containers change on running servers with `redis-cli`.

use std::collections::BTreeMap;

use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::names::USER;

use super::shell::add_unknowns;
use crate::{ConfigKind, ExistingServer};

/// The changes by the host that the client connects to. Those under `None` may go to any server.
#[derive(Default)]
pub(crate) struct ClientChanges(BTreeMap<Option<String>, Vec<Unknown>>);

impl ClientChanges {
    pub(super) fn add(&mut self, host: Option<&str>, changes: impl IntoIterator<Item = Unknown>) {
        add_unknowns(self.0.entry(host.map(str::to_owned)).or_default(), changes);
    }

    /// Marks what the clients change as unknown on the servers that they may reach.
    pub(crate) fn apply_to(&self, servers: &mut [ExistingServer]) {
        for server in servers {
            let hosts = server.addresses.iter().cloned().map(Some).chain([None]);
            let changes = hosts.filter_map(|host| self.0.get(&host)).flatten();
            server.unknowns.extend(changes.filter(|change| can_affect(change, server.kind)).cloned());
        }
    }
}

fn can_affect(change: &Unknown, kind: ConfigKind) -> bool {
    match kind {
        ConfigKind::Server => true,
        // Sentinels have no `CONFIG SET`.
        ConfigKind::Sentinel => !matches!(&change.scope, UnknownScope::Setting(name) if name != USER),
        ConfigKind::Memcached | ConfigKind::Acl => false,
    }
}
