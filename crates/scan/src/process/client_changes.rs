//! What Jobs, sidecars and other containers change on running servers with `redis-cli`.

use std::collections::BTreeMap;

use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::names::USER;

use super::shell::add_unknowns;
use crate::{ConfigKind, ExistingServer};

/// By the host that the client connects to. `None` may be any server.
#[derive(Default)]
pub(crate) struct ClientChanges(BTreeMap<Option<String>, Vec<Unknown>>);

impl ClientChanges {
    pub(super) fn add(&mut self, host: Option<&str>, changes: impl IntoIterator<Item = Unknown>) {
        add_unknowns(self.0.entry(host.map(str::to_owned)).or_default(), changes);
    }

    pub(crate) fn apply_to(&self, servers: &mut [ExistingServer]) {
        for server in servers {
            let hosts = server.addresses.iter().cloned().map(Some).chain([None]);
            let changes = hosts.filter_map(|host| self.0.get(&host)).flatten();
            let applies = |change: &&Unknown| match server.kind {
                ConfigKind::Server => true,
                // Sentinels have no `CONFIG SET`.
                ConfigKind::Sentinel => !matches!(&change.scope, UnknownScope::Setting(name) if name != USER),
                ConfigKind::Memcached | ConfigKind::Acl => false,
            };
            server.unknowns.extend(changes.filter(applies).cloned());
        }
    }
}
