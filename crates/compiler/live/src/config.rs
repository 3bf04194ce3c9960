//! Parses the replies that make up the configuration of a running server.

use std::collections::BTreeMap;

use cachewright_model::ServerConfig;
use cachewright_model::users::Users;
use cachewright_servers::catalog::{Target, sentinel};
use cachewright_servers::names::{
    APPENDONLY, CLUSTER_ENABLED, HZ, MAXCLIENTS, MAXMEMORY, MAXMEMORY_POLICY, PORT, REPL_BACKLOG_SIZE, SAVE,
};

use super::query::RequestError;
use super::{Identity, Observed};

/// The reply to `CONFIG GET` or `SENTINEL CONFIG GET`. It contains passwords.
pub(super) type SettingRows = BTreeMap<String, Vec<u8>>;

type TextRows = BTreeMap<String, String>;

/// Fields of INFO, and the settings whose values they show.
const SETTINGS_IN_INFO: [(&str, &str); 7] = [
    ("aof_enabled", APPENDONLY),
    ("cluster_enabled", CLUSTER_ENABLED),
    ("configured_hz", HZ),
    (MAXCLIENTS, MAXCLIENTS),
    (MAXMEMORY, MAXMEMORY),
    ("maxmemory_policy", MAXMEMORY_POLICY),
    ("repl_backlog_size", REPL_BACKLOG_SIZE),
];

/// Every server has these, so one that does not list them hides settings.
const BASIC_SETTINGS: [&str; 3] = [MAXMEMORY, PORT, SAVE];

/// Rows of memcached's `stats` with the same values as rows of `stats settings`.
const SETTINGS_IN_STATS: [(&str, &str); 3] =
    [("limit_maxbytes", "maxbytes"), ("max_connections", "maxconns"), ("threads", "num_threads")];

/// Builds the configuration of a server from its replies to `CONFIG GET` and `ACL LIST`.
///
/// `declared` supplies the spec's catalog, which may have facts about newer versions. If the server hides settings, those
/// that INFO shows are still known.
pub(super) fn server_config(
    identity: &Identity,
    declared: Option<&Target>,
    observed: &Observed,
    settings: Result<SettingRows, RequestError>,
    users: Result<Vec<Vec<u8>>, RequestError>,
) -> ServerConfig {
    let mut target = identity.target();
    if let Some(declared) = declared {
        target.catalog = declared.catalog_for(identity.engine);
    }
    let (mut rows, hidden_reason) = match settings {
        Ok(rows) if BASIC_SETTINGS.iter().all(|name| rows.contains_key(*name)) => (rows, None),
        Ok(rows) => (rows, Some("`CONFIG GET` shows only some of the server's settings".to_owned())),
        Err(error) => (SettingRows::new(), Some(error.to_string())),
    };
    if hidden_reason.is_some() {
        for (field, name) in SETTINGS_IN_INFO {
            if let Some(value) = value_in_info(observed, field) {
                rows.entry(name.to_owned()).or_insert(value.into_bytes());
            }
        }
    }
    let mut config = ServerConfig::from_config_get(target, &rows);
    config.set_running_modules(&observed.modules, None);
    if let Some(reason) = hidden_reason {
        config.hide_rest(reason);
    }
    with_users(config, users)
}

/// A field of INFO, as `CONFIG GET` would print it.
fn value_in_info(observed: &Observed, field: &str) -> Option<String> {
    match (field, observed.counters.integer(field)) {
        ("maxmemory_policy", _) => observed.eviction_policy.clone(),
        ("aof_enabled" | "cluster_enabled", flag) => Some(if flag? == 1 { "yes" } else { "no" }.to_owned()),
        (_, number) => Some(number?.to_string()),
    }
}

/// `primaries` is the reply to `SENTINEL MASTERS`.
pub(super) fn sentinel_config(
    identity: &Identity,
    primaries: &[TextRows],
    settings: Result<SettingRows, RequestError>,
    users: Result<Vec<Vec<u8>>, RequestError>,
) -> ServerConfig {
    let target = identity.target();
    let no_rows = SettingRows::new();
    let mut config =
        ServerConfig::from_sentinel_replies(target, settings.as_ref().unwrap_or(&no_rows), primaries);
    // Sentinel 6.0 has no `SENTINEL CONFIG GET`, so an error is expected there.
    let has_command = sentinel::behaviour(target, identity.version).is_some_and(|known| known.config_command);
    if has_command && let Err(error) = settings {
        config.hide_rest(error.to_string());
    }
    with_users(config, users)
}

fn with_users(mut config: ServerConfig, acl_list: Result<Vec<Vec<u8>>, RequestError>) -> ServerConfig {
    config.users = match acl_list {
        Ok(lines) => Users::from_acl_list(&lines, config.acl_dialect()),
        Err(error) => Users::unknown(format!("ACL LIST: {error}")),
    };
    config
}

/// `settings` is the reply to `stats settings`, if it was safe to ask.
pub(super) fn memcached_config(
    identity: &Identity,
    observed: &Observed,
    settings: Option<&TextRows>,
) -> ServerConfig {
    if let Some(rows) = settings {
        return ServerConfig::from_stats_settings(identity.target(), rows);
    }

    let mut rows = TextRows::new();
    for (stat, setting) in SETTINGS_IN_STATS {
        if let Some(value) = observed.counters.integer(stat) {
            rows.insert(setting.to_owned(), value.to_string());
        }
    }
    let mut config = ServerConfig::from_stats_settings(identity.target(), &rows);
    config.hide_rest("this memcached runs with -N, so before 1.6.40, reading its settings would crash it");
    config
}
