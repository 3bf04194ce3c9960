//! Keyspaces, their tags, and the users that work with them. A keyspace declares a family of keys, such as
//! `session:{id}`. ACL rules, memory estimates and the rendered client are derived from it.
//!
//! The *rendered client* is the client library that cachewright generates for an application. Beside the entries, it
//! stores helper keys, whose names contain `#`. A *version key* is one of them: deleting it invalidates the entries
//! that depend on it.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Span, Spanned};

use crate::spec::{DataType, KeyTemplate, KeyspaceSpec, Strategy, UserSpec, ValueEncoding};
use crate::{Deployment, Model, User};

const DEFAULT_POOL_SIZE: i64 = 20;

/// A family of keys with one key template and one purpose.
#[derive(Debug, Clone)]
pub struct Keyspace {
    pub name: Spanned<String>,
    /// The name of its deployment.
    pub deployment: Spanned<String>,
    pub key: Spanned<KeyTemplate>,
    pub data_type: Spanned<DataType>,
    pub strategy: Spanned<Strategy>,
    /// The tags from `tags`, followed by those from `value-tags`. Their parameters have the same types as in `key`.
    pub tags: Vec<Tag>,
    pub spec: KeyspaceSpec,
}

/// A group of entries that are invalidated together.
#[derive(Debug, Clone)]
pub struct Tag {
    /// An identifier built from the template's literal parts: `user` for `user:{user_id}`.
    pub name: String,
    pub key: Spanned<KeyTemplate>,
    /// Whether the tag's parameters come from the cached value (`value-tags`), and not from the key.
    pub is_from_value: bool,
    /// A version key for the tag as a whole, which every invalidation of the tag deletes, whatever its parameters. A
    /// loader reads this key because it does not know the parameters until it has loaded the value. Only set if some
    /// keyspace has the tag in `value-tags`.
    pub family_key: Option<String>,
}

impl Tag {
    /// The suffix of the tag's version keys. It includes the name so that no other tag's pattern matches them.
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
    pub fn waits_for_replica(&self) -> bool {
        self.spec.wait_for_replica.is_some_and(|waits| waits.value)
    }

    /// The key of the hash that queues write-behind updates.
    pub fn queue_key(&self) -> Option<String> {
        let is_queued = self.strategy.value == Strategy::WriteBehind;
        is_queued.then(|| format!("{}#{}#queue", self.key.prefix(), self.name.value))
    }

    pub fn encoding(&self) -> ValueEncoding {
        self.spec.encoding.map_or(ValueEncoding::Json, |encoding| encoding.value)
    }

    /// Whether the rendered client can change single fields of its entries.
    pub fn has_partial_updates(&self) -> bool {
        self.data_type.value == DataType::Hash
            && matches!(self.strategy.value, Strategy::CacheAside | Strategy::WriteThrough)
            && self.spec.partial_updates.is_some_and(|updates| updates.value)
    }

    pub fn key_tags(&self) -> impl Iterator<Item = &Tag> {
        self.tags.iter().filter(|tag| !tag.is_from_value)
    }

    pub fn value_tags(&self) -> impl Iterator<Item = &Tag> {
        self.tags.iter().filter(|tag| tag.is_from_value)
    }

    /// Whether `key` is one of the helper keys that the rendered client stores for this keyspace: a version, a lock or
    /// a queue.
    pub fn has_helper(&self, key: &str) -> bool {
        if !self.is_cached() {
            return false;
        }
        let Some((base, _)) = key.split_once('#') else { return false };
        self.key.matches(base)
            || self.tags.iter().any(|tag| tag.key.matches(base) || tag.family_key.as_deref() == Some(key))
            || self.queue_key().is_some_and(|queue| key.starts_with(&queue))
    }

    /// The expected number of keys; 1 if the spec does not say.
    pub fn entries(&self) -> u64 {
        self.spec.entries.map_or(1, |entries| entries.unsigned_abs().max(1))
    }
}

/// A user's access to a keyspace.
#[derive(Debug, Clone, Copy)]
pub struct Grant<'m> {
    pub keyspace: &'m Keyspace,
    pub can_write: bool,
    /// The keyspace's name in the user's `keyspaces` or `reads`.
    pub span: Span,
}

impl<'m> Grant<'m> {
    /// A user's grants in a deployment, one per keyspace. Write access wins over read access.
    pub fn all(user: &UserSpec, deployment: &str, keyspaces: &'m [Keyspace]) -> Vec<Self> {
        let mut grants = Vec::new();
        for keyspace in keyspaces.iter().filter(|keyspace| keyspace.deployment.value == deployment) {
            let is_keyspace = |name: &&Spanned<String>| name.value == keyspace.name.value;
            if let Some(name) = user.keyspaces.iter().flat_map(|names| &names.value).find(is_keyspace) {
                grants.push(Grant { keyspace, can_write: true, span: name.span });
            } else if let Some(name) = user.reads.iter().flat_map(|names| &names.value).find(is_keyspace) {
                grants.push(Grant { keyspace, can_write: false, span: name.span });
            }
        }
        grants
    }
}

/// A user with keyspaces, in one deployment.
#[derive(Debug, Clone)]
pub struct Application<'m> {
    pub deployment: &'m Deployment,
    pub user: &'m User,
    pub spec: &'m UserSpec,
    pub grants: Vec<Grant<'m>>,
}

impl UserSpec {
    /// The names of all its keyspaces.
    pub fn keyspace_names(&self) -> impl Iterator<Item = &Spanned<String>> {
        self.keyspaces.iter().chain(&self.reads).flat_map(|names| &names.value)
    }

    /// The maximum number of connections from one process to one server.
    pub fn effective_pool_size(&self) -> i64 {
        self.pool_size.map_or(DEFAULT_POOL_SIZE, |size| size.value)
    }
}

impl Model {
    pub fn keyspaces_in(&self, deployment: &str) -> impl Iterator<Item = &Keyspace> {
        self.keyspaces.iter().filter(move |keyspace| keyspace.deployment.value == deployment)
    }

    /// Each keyspace on Redis or Valkey, with its deployment.
    pub fn keyspaces_with_deployments(&self) -> impl Iterator<Item = (&Keyspace, &Deployment)> {
        self.servers().flat_map(|deployment| {
            self.keyspaces_in(&deployment.name).map(move |keyspace| (keyspace, deployment))
        })
    }

    /// The users with keyspaces, by name. Users with the same name in several deployments share a client.
    pub fn applications(&self) -> BTreeMap<&str, Vec<Application<'_>>> {
        let mut all: BTreeMap<&str, Vec<Application<'_>>> = BTreeMap::new();
        for deployment in self.servers() {
            for (name, spec) in deployment.spec.users.iter() {
                let grants = Grant::all(spec, &deployment.name, &self.keyspaces);
                if !grants.is_empty()
                    && let Some(user) = deployment.user(name)
                {
                    all.entry(name).or_default().push(Application { deployment, user, spec, grants });
                }
            }
        }
        all
    }
}

/// Converts a name to an identifier for generated clients: `user-profile` becomes `user_profile`.
pub fn identifier(name: &str) -> String {
    let words = name.split(|c: char| !c.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    words.collect::<Vec<_>>().join("_").to_ascii_lowercase()
}

/// The environment variable in which a user's client finds a deployment: `APP_SESSIONS_URL`.
pub fn url_variable(user: &str, deployment: &str) -> String {
    identifier(&format!("{user} {deployment} url")).to_ascii_uppercase()
}
