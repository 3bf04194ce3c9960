//! Limits on one directory of manifests. Replicas, containers, mounts and keys multiply, so a small file can describe
//! any amount of work.

use std::cell::Cell;

use crate::ExistingServer;
use crate::yaml::Yaml;

const MAX_SERVERS: usize = 2000;
/// The size of all pods, with their variables and files filled in.
const MAX_EXPANDED_MIB: usize = 64;
/// What a variable, file, port or line of configuration costs apart from its text.
const ITEM_BYTES: usize = 128;

#[derive(Default)]
pub(super) struct Budget {
    servers: Cell<usize>,
    bytes: Cell<usize>,
}

/// Each `add_` method returns whether the limits still hold.
impl Budget {
    pub(super) fn add_bytes(&self, bytes: usize) -> bool {
        self.bytes.set(self.bytes.get().saturating_add(bytes));
        !self.is_exceeded()
    }

    pub(super) fn add_items(&self, count: usize) -> bool {
        self.add_bytes(count.saturating_mul(ITEM_BYTES))
    }

    pub(super) fn add_server(&self, server: &ExistingServer) -> bool {
        self.servers.set(self.servers.get() + 1);
        let sizes = server.docs.iter().map(|(_, doc)| doc.to_bytes().len() + doc.lines().len() * ITEM_BYTES);
        self.add_bytes(sizes.sum())
    }

    pub(super) fn is_exceeded(&self) -> bool {
        self.exceeded_limit().is_some()
    }

    /// The limit that is exceeded, as a message names it, such as `2000 servers`.
    pub(super) fn exceeded_limit(&self) -> Option<String> {
        if self.servers.get() > MAX_SERVERS {
            return Some(format!("{MAX_SERVERS} servers"));
        }
        (self.bytes.get() > MAX_EXPANDED_MIB << 20).then(|| format!("{MAX_EXPANDED_MIB} MiB for all pods"))
    }
}

/// The memory that a value needs once its aliases are expanded, in bytes.
pub(super) fn expanded_size(yaml: &Yaml) -> usize {
    let children = yaml.items().iter().chain(yaml.entries().iter().map(|(_, value)| value));
    size_of::<Yaml>() + yaml.as_str().map_or(0, str::len) + children.map(expanded_size).sum::<usize>()
}
