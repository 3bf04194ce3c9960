//! What Jobs, sidecars and other containers change on running servers with `redis-cli`.

use std::collections::BTreeMap;

use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::names::USER;

use crate::ConfigKind;

/// The changes by the host that the client connects to. Those under `None` may go to any server.
#[derive(Default)]
pub(crate) struct ClientChanges(pub(crate) BTreeMap<Option<String>, Vec<Unknown>>);

impl ClientChanges {
    pub(super) fn add(&mut self, host: Option<&str>, changes: impl IntoIterator<Item = Unknown>) {
        add_unknowns(self.0.entry(host.map(str::to_owned)).or_default(), changes);
    }
}

pub(crate) fn can_affect(change: &Unknown, kind: ConfigKind) -> bool {
    match kind {
        ConfigKind::Server => true,
        // Sentinels have no `CONFIG SET`.
        ConfigKind::Sentinel => !matches!(&change.scope, UnknownScope::Setting(name) if name != USER),
        ConfigKind::Memcached | ConfigKind::Acl => false,
    }
}

/// Adds unknowns, but keeps only one for each scope. A list that gets too long ends with the widest scope.
pub(in crate::process) fn add_unknowns(list: &mut Vec<Unknown>, unknowns: impl IntoIterator<Item = Unknown>) {
    const MAX_UNKNOWNS: usize = 32;
    for mut unknown in unknowns {
        if list.len() >= MAX_UNKNOWNS {
            unknown.scope = UnknownScope::AnyLine;
        }
        if list.iter().all(|other| other.scope != unknown.scope) {
            list.push(unknown);
        }
    }
}
