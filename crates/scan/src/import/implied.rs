//! What a server does without a line that says so, where a spec would derive something else.

use std::path::{Path, PathBuf};

use cachewright_diagnostic::Span;
use cachewright_model::spec::raw::RawValue;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{NodeKind, ServerConfig, SettingKey, ValueOrigin};
use cachewright_servers::catalog::Version;
use cachewright_servers::value::Value;

use super::lines::LineKey;
use super::original::{Original, untyped};
use crate::{ConfigKind, ImportedInstance};

/// Before it, any `bind` turns off the protected mode that refuses other hosts if there is no password.
const BIND_KEEPS_PROTECTED_MODE: Version = Version::new(7, 0, 0);
const OPTIONAL_ADDRESSES_SINCE: Version = Version::new(6, 2, 0);

/// Adds these settings to both the tables for the spec and the values that it is compared with.
pub(super) fn make_explicit(instance: &mut ImportedInstance<'_>, original: &mut Original<'_>) {
    let is_unset = |name| original.value(name).is_none();
    let (server, has_hosts) = (instance.server, instance.platform.has_hosts());
    // What may be narrower than the default is left to the spec, which listens on the host's address.
    let may_have_addresses =
        |name| server.may_set_unseen(name) || server.live.is_some() && server.kind == ConfigKind::Sentinel;
    let mut implied = Vec::new();
    match instance.server.kind {
        ConfigKind::Memcached => {
            if has_hosts && is_unset("listen") && !may_have_addresses("listen") {
                implied.push(("listen", untyped(["*"])));
            }
            if is_unset("port") {
                implied.push(("port", untyped(["11211"])));
            }
        }
        ConfigKind::Sentinel => {
            if is_unset("port") {
                implied.push(("port", Value::Integer(26379)));
            }
        }
        ConfigKind::Server | ConfigKind::Acl if !has_hosts => {
            // Only some images turn it off, but a platform may do so for all.
            if is_unset("protected-mode") {
                implied.push(("protected-mode", Value::Bool(true)));
            }
        }
        ConfigKind::Server | ConfigKind::Acl => {
            let is_public = |dir: &Value| instance.server.is_public(&dir.to_string());
            implied.extend(absolute_dir(instance).filter(is_public).map(|dir| ("dir", dir)));
        }
    }
    if has_hosts && !may_have_addresses("bind") {
        implied.extend(default_bind(instance, original).map(|addresses| ("bind", addresses)));
    }
    for (name, value) in implied {
        let key = SettingKey::setting(&instance.target, name);
        if !original.withheld.contains_key(&LineKey::Setting(key.clone())) {
            let raw = if let Value::Bool(flag) = value {
                RawValue::Bool(flag)
            } else {
                RawValue::Text(value.to_string())
            };
            instance.config.set(name, raw, Span::default());
            original.config.set(key, vec![value], ValueOrigin::Written(None));
        }
    }
}

/// The server's own configuration, in which a relative data directory is absolute.
pub(super) fn with_data_dir(instance: &ImportedInstance<'_>, original: &Original<'_>) -> ServerConfig {
    let (mut config, key) = (original.own_config(instance.server), SettingKey::Setting("dir".to_owned()));
    let is_withheld = original.withheld.contains_key(&LineKey::Setting(key.clone()));
    if config.kind == NodeKind::Server
        && !is_withheld
        && let Some(dir) = absolute_dir(instance)
    {
        let (is_public, span) = (instance.server.is_public(&dir.to_string()), config.get(&key).origin.span());
        config.set(key.clone(), vec![dir], ValueOrigin::Written(span));
        if !is_public {
            config.mark_confidential(&key);
        }
    }
    config
}

/// The data directory, if it is relative to a known working directory.
fn absolute_dir(instance: &ImportedInstance<'_>) -> Option<Value> {
    let working_dir = instance.server.runtime.as_ref()?.working_dir.as_ref()?;
    let dir = instance.text_setting(&["dir"]).unwrap_or_default();
    let absolute: PathBuf = working_dir.join(&dir).components().collect();
    let is_usable = Path::new(&dir).is_relative() && absolute.has_root() && absolute.parent().is_some();
    absolute.to_str().filter(|path| is_usable && !path.contains('$')).map(|path| Value::Text(path.into()))
}

/// The addresses on which a server without `bind` serves clients.
fn default_bind(instance: &ImportedInstance<'_>, original: &Original<'_>) -> Option<Value> {
    let version = instance.target.versions.first;
    let is_old = version < BIND_KEEPS_PROTECTED_MODE;
    // Old servers report a missing `bind` as an empty one.
    let has_bind = original.value("bind").is_some_and(|bind| !is_old || !bind.to_string().is_empty());
    if has_bind || instance.server.kind == ConfigKind::Memcached {
        return None;
    }
    let is_protected = instance.server.kind == ConfigKind::Server
        && original.value("protected-mode") != Some(&Value::Bool(false))
        && original.config.users.get(DEFAULT_USER).is_none_or(|user| user.permissions.nopass);
    let addresses = match version {
        _ if is_old && is_protected => "127.0.0.1",
        _ if version < OPTIONAL_ADDRESSES_SINCE => "0.0.0.0",
        _ => "* -::*",
    };
    Some(Value::Addresses(addresses.split(' ').map(Vec::from).collect()))
}
