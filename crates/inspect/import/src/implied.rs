//! Makes the defaults of a server explicit where a spec would derive a different value.
//!
//! For example, a server without `bind` listens on all addresses, but a spec would bind it to the address of its host.

use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{Origin, SettingKey};
use cachewright_scan::existing::absolute_dir;
use cachewright_scan::{ConfigKind, ExistingServer};
use cachewright_servers::catalog::Version;
use cachewright_servers::names::{
    ANNOUNCE_IP, BIND, CLUSTER_ANNOUNCE_IP, DIR, LISTEN, PORT, PROTECTED_MODE, REPLICA_ANNOUNCE_IP,
};
use cachewright_servers::value::Value;

use crate::to_spec::ImportedInstance;

/// Protected mode refuses clients on other hosts if there is no password. Before this version, any `bind` turned it off.
const BIND_KEEPS_PROTECTED_MODE: Version = Version::new(7, 0, 0);
/// The first version that accepts `bind * -::*`, where `-` marks an address as optional.
const OPTIONAL_ADDRESSES_SINCE: Version = Version::new(6, 2, 0);

/// Adds the defaults that the spec must state to the server's configuration.
pub(super) fn make_explicit(instance: &mut ImportedInstance<'_>) {
    let mut implied: Vec<(SettingKey, Value)> = defaults_to_state(instance)
        .into_iter()
        .map(|(name, value)| (SettingKey::setting(&instance.target, name), value))
        .collect();

    // A spec announces the address of the host. Without that setting, peers use the address that the server connects
    // from, and an empty value keeps it that way.
    if instance.platform.has_hosts()
        && let Some(key) = announced_address(instance)
        && instance.config.entry(&key).is_none()
        && !instance.server.may_set_unseen(&key.to_string())
    {
        implied.push((key, Value::Text(Vec::new())));
    }

    for (key, value) in implied {
        if !instance.is_withheld(&key) {
            instance.config.set(&key, vec![value], Origin::Written(None));
        }
    }
}

/// The listen addresses, port, protected mode and data directory that the server has without stating them.
fn defaults_to_state(instance: &ImportedInstance<'_>) -> Vec<(&'static str, Value)> {
    let is_unset = |name| instance.value(name).is_none();
    let server = instance.server;
    let has_hosts = instance.platform.has_hosts();
    let mut defaults = Vec::new();
    match server.kind {
        ConfigKind::Memcached => {
            if has_hosts && is_unset(LISTEN) && !may_have_unseen_addresses(server, LISTEN) {
                defaults.push((LISTEN, Value::Text("*".into())));
            }
            if is_unset(PORT) {
                defaults.push((PORT, Value::Integer(11211)));
            }
        }
        ConfigKind::Sentinel => {
            if is_unset(PORT) {
                defaults.push((PORT, Value::Integer(26379)));
            }
        }
        ConfigKind::Server | ConfigKind::Acl if !has_hosts => {
            // Only some images turn protected mode off, but a spec's platform may turn it off for all images.
            if is_unset(PROTECTED_MODE) {
                defaults.push((PROTECTED_MODE, Value::Bool(true)));
            }
        }
        ConfigKind::Server | ConfigKind::Acl => {
            let dir = absolute_dir(server, &instance.config).filter(|dir| server.is_public(dir));
            // A spec would choose its own data directory. A confidential path must not be copied, though.
            defaults.extend(dir.map(|dir| (DIR, Value::Text(dir.into()))));
        }
    }
    if has_hosts && !may_have_unseen_addresses(server, BIND) {
        defaults.extend(default_bind(instance).map(|addresses| (BIND, addresses)));
    }
    defaults
}

/// Whether `setting` may restrict the listen addresses without our seeing it. Stating the default could then expose the
/// server, so the spec keeps its own choice: the address of the host.
fn may_have_unseen_addresses(server: &ExistingServer, setting: &str) -> bool {
    // A running sentinel does not report `bind`.
    let is_running_sentinel = server.live.is_some() && server.kind == ConfigKind::Sentinel;
    server.may_set_unseen(setting) || is_running_sentinel
}

/// The setting with which a spec would announce the server to its peers. `None` for a container that moves to a host,
/// because its peers need that setting to find it there.
fn announced_address(instance: &ImportedInstance<'_>) -> Option<SettingKey> {
    let target = &instance.target;
    match instance.server.kind {
        _ if instance.server.is_named_container() => None,
        ConfigKind::Server if instance.endpoint.cluster.is_some() => {
            Some(SettingKey::setting(target, CLUSTER_ANNOUNCE_IP))
        }
        ConfigKind::Server => Some(SettingKey::setting(target, REPLICA_ANNOUNCE_IP)),
        ConfigKind::Sentinel => Some(SettingKey::sentinel(target, ANNOUNCE_IP, None)),
        ConfigKind::Acl | ConfigKind::Memcached => None,
    }
}

/// The addresses on which a server without `bind` serves clients. `None` if it has a `bind`, or is memcached.
fn default_bind(instance: &ImportedInstance<'_>) -> Option<Value> {
    let version = instance.target.versions.first;
    let is_old = version < BIND_KEEPS_PROTECTED_MODE;
    // Old servers report a missing `bind` as an empty one.
    let has_bind = instance.value(BIND).is_some_and(|bind| !is_old || !bind.to_string().is_empty());
    if has_bind || instance.server.kind == ConfigKind::Memcached {
        return None;
    }
    let is_protected = instance.server.kind == ConfigKind::Server
        && instance.value(PROTECTED_MODE) != Some(&Value::Bool(false))
        && instance.config.users.get(DEFAULT_USER).is_none_or(|user| user.permissions().nopass);
    let addresses = match version {
        // Protected mode only admits local clients. Any `bind` turns it off here, so a wider one would expose the server.
        _ if is_old && is_protected => "127.0.0.1",
        _ if version < OPTIONAL_ADDRESSES_SINCE => "0.0.0.0",
        _ => "* -::*",
    };
    Some(Value::Addresses(addresses.split(' ').map(Vec::from).collect()))
}
