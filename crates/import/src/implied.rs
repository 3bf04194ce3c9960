//! What a server does without a line that says so, where a spec would derive something else.

use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{SettingKey, ValueOrigin};
use cachewright_scan::ConfigKind;
use cachewright_scan::existing::absolute_dir;
use cachewright_servers::catalog::Version;
use cachewright_servers::names::{
    ANNOUNCE_IP, BIND, CLUSTER_ANNOUNCE_IP, DIR, LISTEN, PORT, PROTECTED_MODE, REPLICA_ANNOUNCE_IP,
};
use cachewright_servers::value::Value;

use crate::to_spec::ImportedInstance;

/// Before it, any `bind` turns off the protected mode that refuses other hosts if there is no password.
const BIND_KEEPS_PROTECTED_MODE: Version = Version::new(7, 0, 0);
const OPTIONAL_ADDRESSES_SINCE: Version = Version::new(6, 2, 0);

/// Adds these settings to the server's configuration.
pub(super) fn make_explicit(instance: &mut ImportedInstance<'_>) {
    let is_unset = |name| instance.value(name).is_none();
    let (server, has_hosts) = (instance.server, instance.platform.has_hosts());
    // What may be narrower than the default is left to the spec, which listens on the host's address.
    let may_have_addresses =
        |name| server.may_set_unseen(name) || server.live.is_some() && server.kind == ConfigKind::Sentinel;
    let mut implied = Vec::new();
    match server.kind {
        ConfigKind::Memcached => {
            if has_hosts && is_unset(LISTEN) && !may_have_addresses(LISTEN) {
                implied.push((LISTEN, Value::Text("*".into())));
            }
            if is_unset(PORT) {
                implied.push((PORT, Value::Integer(11211)));
            }
        }
        ConfigKind::Sentinel => {
            if is_unset(PORT) {
                implied.push((PORT, Value::Integer(26379)));
            }
        }
        ConfigKind::Server | ConfigKind::Acl if !has_hosts => {
            // Only some images turn it off, but a platform may do so for all.
            if is_unset(PROTECTED_MODE) {
                implied.push((PROTECTED_MODE, Value::Bool(true)));
            }
        }
        ConfigKind::Server | ConfigKind::Acl => {
            let dir = absolute_dir(server, &instance.config).filter(|dir| server.is_public(dir));
            implied.extend(dir.map(|dir| (DIR, Value::Text(dir.into()))));
        }
    }
    if has_hosts && !may_have_addresses(BIND) {
        implied.extend(default_bind(instance).map(|addresses| (BIND, addresses)));
    }
    let mut implied: Vec<(SettingKey, Value)> = implied
        .into_iter()
        .map(|(name, value)| (SettingKey::setting(&instance.target, name), value))
        .collect();
    if has_hosts {
        // A spec announces the address of the host. Without the line, peers take the one that the server connects from.
        let is_open = |key: &SettingKey| {
            instance.config.entry(key).is_none() && !server.may_set_unseen(&key.to_string())
        };
        implied.extend(announced_address(instance).filter(is_open).map(|key| (key, Value::Text(Vec::new()))));
    }
    for (key, value) in implied {
        if !instance.is_withheld(&key) {
            instance.config.set(key, vec![value], ValueOrigin::Written(None));
        }
    }
}

/// The setting with which a spec would announce the server to its peers. `None` for a container, whose peers only find
/// it on its new host with that setting.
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

/// The addresses on which a server without `bind` serves clients.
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
        && instance.config.users.get(DEFAULT_USER).is_none_or(|user| user.permissions.nopass);
    let addresses = match version {
        _ if is_old && is_protected => "127.0.0.1",
        _ if version < OPTIONAL_ADDRESSES_SINCE => "0.0.0.0",
        _ => "* -::*",
    };
    Some(Value::Addresses(addresses.split(' ').map(Vec::from).collect()))
}
