//! A server's settings and users as typed values. `original` and `rendered` build one from each side of an import.

use std::collections::BTreeMap;

use cachewright_model::users::{Account, AclDialect, DEFAULT_USER, Users, compare_users};
use cachewright_servers::catalog;
use cachewright_servers::catalog::{Engine, Target, memcached, sentinel};
use cachewright_servers::text::acl::AclRule;
use cachewright_servers::value::{Defaults, Value};

/// Besides users and secrets, the settings that decide who can log in, and as which user.
const LOGIN_SETTINGS: [&str; 8] = [
    "aclfile",
    "masteruser",
    "auth-user",
    "sentinel-user",
    "tls-auth-clients",
    "enable-sasl",
    "auth-file",
    "ssl_verify_mode",
];

/// Identifies a setting under all of its aliases.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
pub(super) enum Key {
    /// A directive of redis.conf, or an option of memcached.
    #[strum(to_string = "{0}")]
    Setting(String),
    #[strum(to_string = "sentinel {name}")]
    Sentinel { name: String, primary: Option<String> },
    #[strum(to_string = "user {0}")]
    User(String),
}

impl Key {
    pub(super) fn setting(target: Target, name: &str) -> Self {
        let canonical = match target.engine {
            Engine::Memcached => memcached::option(name).map(|option| option.name),
            _ => catalog::directive(target, name).map(|directive| directive.name),
        };
        Key::Setting(canonical.unwrap_or(name).to_owned())
    }

    pub(super) fn sentinel(target: Target, name: &str, primary: Option<&str>) -> Self {
        let name = sentinel::directive(target, name).map_or(name, |directive| directive.name);
        Key::Sentinel { name: name.to_owned(), primary: primary.map(str::to_owned) }
    }

    /// The name of its directive or option.
    pub(super) fn name(&self) -> &str {
        match self {
            Key::Setting(name) | Key::Sentinel { name, .. } => name,
            Key::User(_) => "user",
        }
    }

    /// Whether its name is from the catalog, rather than arbitrary text.
    pub(super) fn is_known(&self, target: Target) -> bool {
        match self {
            Key::Setting(name) if target.engine == Engine::Memcached => memcached::option(name).is_some(),
            Key::Setting(name) => catalog::directive(target, name).is_some(),
            Key::Sentinel { name, .. } => sentinel::directive(target, name).is_some(),
            Key::User(name) => name == DEFAULT_USER,
        }
    }

    pub(super) fn is_secret(&self) -> bool {
        catalog::secret_setting_names().any(|name| name == self.name())
    }

    pub(super) fn is_login(&self) -> bool {
        matches!(self, Key::User(_)) || self.is_secret() || LOGIN_SETTINGS.contains(&self.name())
    }
}

/// Holds passwords, so it is never printed.
pub(super) struct Snapshot {
    pub(super) target: Target,
    /// One value for each line that is in effect. Untyped lines are [`Value::Args`].
    pub(super) settings: BTreeMap<Key, Vec<Value>>,
    pub(super) users: BTreeMap<String, Vec<AclRule>>,
}

impl Snapshot {
    pub(super) fn new(target: Target) -> Self {
        Snapshot { target, settings: BTreeMap::new(), users: BTreeMap::new() }
    }

    /// Whether the setting or user is explicit.
    pub(super) fn has(&self, key: &Key) -> bool {
        matches!(key, Key::User(name) if self.users.contains_key(name)) || self.settings.contains_key(key)
    }

    pub(super) fn allows_anonymous_access(&self) -> bool {
        self.accounts().get(DEFAULT_USER).is_some_and(|account: &Account| account.permissions.nopass)
    }

    /// Whether the setting or user has the same effect on both servers.
    pub(super) fn agrees_with(&self, other: &Snapshot, key: &Key) -> bool {
        match key {
            Key::User(name) => compare_users(&self.accounts(), &other.accounts())
                .iter()
                .all(|difference| difference.name() != Some(name.as_str())),
            _ => self.effective(key) == other.effective(key),
        }
    }

    /// The explicit value, or else the version's default.
    fn effective(&self, key: &Key) -> Option<Vec<Value>> {
        self.settings.get(key).cloned().or_else(|| Some(vec![self.default_value(key)?]))
    }

    fn default_value(&self, key: &Key) -> Option<Value> {
        let target = self.target;
        match key {
            Key::Setting(name) if target.engine != Engine::Memcached => {
                Defaults::for_versions(target, target.versions)
                    .get(catalog::directive(target, name)?)
                    .cloned()
            }
            Key::Sentinel { name, .. } => {
                Some(untyped([sentinel::directive(target, name)?.at(target.versions.last)?.default?]))
            }
            _ => None,
        }
    }

    pub(super) fn value(&self, name: &str) -> Option<&Value> {
        self.settings.get(&Key::setting(self.target, name))?.last()
    }

    /// `None` unless it is set and not empty.
    fn text(&self, name: &str) -> Option<&[u8]> {
        match self.value(name)? {
            Value::Text(text) if !text.is_empty() => Some(text),
            _ => None,
        }
    }

    fn accounts(&self) -> Users {
        let dialect =
            AclDialect::new(self.target, self.target.versions.last, self.value("acl-pubsub-default"));
        let requirepass = if self.text("aclfile").is_some() { None } else { self.text("requirepass") };
        Users::from_rules(self.users.clone(), requirepass, dialect)
    }
}

pub(super) fn untyped(args: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Value {
    Value::Args(args.into_iter().map(|arg| arg.as_ref().to_vec()).collect())
}
