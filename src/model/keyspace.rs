//! Keyspaces, their tags, and the users that work with them.

use std::collections::BTreeMap;

use super::{Deployment, Model, User};
use crate::diagnostic::{At, Span};
use crate::spec::{DataType, KeyTemplate, KeyspaceSpec, Strategy, UserSpec};

/// What a server needs for a key with a TTL, besides its name and value: about this much on Redis 7.0, less on Valkey 8.1.
const KEY_OVERHEAD: u64 = 100;

/// Keys of one form and purpose.
#[derive(Debug, Clone)]
pub struct Keyspace {
    /// Its name.
    pub name: At<String>,
    /// The name of its deployment.
    pub deployment: At<String>,
    /// The form of its keys.
    pub key: At<KeyTemplate>,
    /// Its data structure.
    pub kind: At<DataType>,
    /// How it is filled.
    pub strategy: At<Strategy>,
    /// Its tags, with the types that the parameters have in the key.
    pub tags: Vec<Tag>,
    /// Its declaration in the spec.
    pub spec: KeyspaceSpec,
}

/// A group of entries that are invalidated together.
#[derive(Debug, Clone)]
pub struct Tag {
    /// The words of its fixed text: `user` for `user:{user_id}`.
    pub name: String,
    /// Its form.
    pub key: At<KeyTemplate>,
}

impl Tag {
    /// The end of the keys that hold its versions. With the name in it, no pattern of another tag matches them.
    pub fn suffix(&self) -> String {
        format!("#tag:{}", self.name)
    }
}

impl Keyspace {
    /// Whether the rendered client manages its entries.
    pub fn is_cached(&self) -> bool {
        self.strategy.value != Strategy::None
    }

    /// Whether invalidations wait for a replica.
    pub fn waits(&self) -> bool {
        self.spec.wait_for_replica.is_some_and(|waits| waits.value)
    }

    /// The hash in which writes wait for the database.
    pub fn queue(&self) -> Option<String> {
        let key = self.key.fill(|_, _| "{");
        let prefix = key.split('{').next().unwrap_or_default();
        (self.strategy.value == Strategy::WriteBehind).then(|| format!("{prefix}#{}#queue", self.name.value))
    }

    /// The estimated memory in bytes, and its terms for people.
    pub fn memory(&self) -> Option<(u64, String)> {
        let entries = self.spec.entries?.value.unsigned_abs();
        Some(estimate(&self.key, entries, self.spec.value_size?.value.0, self.is_cached()))
    }
}

/// The memory of some keys in bytes, and its terms for people. A cached entry has a second key for its version.
pub fn estimate(key: &KeyTemplate, entries: u64, value: u64, is_cached: bool) -> (u64, String) {
    let key = key.example().len() as u64;
    // Allocators round up to one of four sizes between two powers of two.
    let overhead = KEY_OVERHEAD + value / 8 + if is_cached { key + KEY_OVERHEAD + 50 } else { 0 };
    let bytes = entries.saturating_mul(value.saturating_add(key + overhead));
    (bytes, format!("{entries} × ({key} key + {value} value + {overhead} overhead) bytes"))
}

/// A keyspace of a user.
#[derive(Debug, Clone, Copy)]
pub struct Grant<'m> {
    /// The keyspace.
    pub keyspace: &'m Keyspace,
    /// Whether the user also writes.
    pub writes: bool,
    /// Where the user names it.
    pub span: Span,
}

impl<'m> Grant<'m> {
    /// Those of a user in a deployment, each keyspace once.
    pub fn all(user: &UserSpec, deployment: &str, keyspaces: &'m [Keyspace]) -> Vec<Self> {
        let grant = |keyspace: &'m Keyspace| {
            [(&user.keyspaces, true), (&user.reads, false)].into_iter().find_map(|(names, writes)| {
                let name = names.as_ref()?.iter().find(|name| name.value == keyspace.name.value)?;
                Some(Grant { keyspace, writes, span: name.span })
            })
        };
        keyspaces
            .iter()
            .filter(|keyspace| keyspace.deployment.value == deployment)
            .filter_map(grant)
            .collect()
    }
}

/// A user with keyspaces, in one deployment.
#[derive(Debug, Clone)]
pub struct Application<'m> {
    /// The deployment.
    pub deployment: &'m Deployment,
    /// The user.
    pub user: &'m User,
    /// Its declaration in the spec.
    pub spec: &'m UserSpec,
    /// Its keyspaces.
    pub grants: Vec<Grant<'m>>,
}

impl UserSpec {
    /// The names of all its keyspaces.
    pub fn keyspace_names(&self) -> impl Iterator<Item = &At<String>> {
        self.keyspaces.iter().chain(&self.reads).flat_map(|names| &names.value)
    }

    /// How many connections one process opens to a server at most.
    pub fn pool(&self) -> i64 {
        self.pool_size.map_or(20, |size| size.value)
    }
}

impl Model {
    /// The keyspaces of a deployment.
    pub fn keyspaces_in(&self, deployment: &str) -> impl Iterator<Item = &Keyspace> {
        self.keyspaces.iter().filter(move |keyspace| keyspace.deployment.value == deployment)
    }

    /// Each keyspace on Redis or Valkey, with its deployment.
    pub fn stored(&self) -> impl Iterator<Item = (&Keyspace, &Deployment)> {
        self.deployments
            .iter()
            .flat_map(|one| self.keyspaces_in(&one.name).map(move |keyspace| (keyspace, one)))
    }

    /// The users with keyspaces, by name. Users of one name in several deployments share a client.
    pub fn applications(&self) -> BTreeMap<&str, Vec<Application<'_>>> {
        let mut all: BTreeMap<&str, Vec<Application<'_>>> = BTreeMap::new();
        for deployment in &self.deployments {
            for (name, spec) in deployment.spec.users.iter() {
                let grants = Grant::all(spec, &deployment.name, &self.keyspaces);
                if let Some(user) = deployment.user(name).filter(|_| !grants.is_empty()) {
                    all.entry(name).or_default().push(Application { deployment, user, spec, grants });
                }
            }
        }
        all
    }
}

/// A name in a client: `user_profile` for `user-profile`.
pub fn identifier(name: &str) -> String {
    let words = name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("_").to_ascii_lowercase()
}
