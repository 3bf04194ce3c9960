//! What it takes to change a setting on a server of our own: a command, or a restart. Containers and managed services
//! replace this with their own cost.

use cachewright_model::users::{AclDialect, validate_rules};
use cachewright_model::{
    ConfigValue, NodeKind, Origin, ServerConfig, Setting, SettingDifference, SettingKey,
};
use cachewright_servers::catalog::{Target, Version, directive, memcached, sentinel};
use cachewright_servers::names::{
    CLUSTER_ENABLED, CLUSTER_SLOT_STATS_ENABLED, DENY_SCRIPTS_RECONFIG, DIR, HOT_LRU_PCT, HOT_MAX_FACTOR,
    KEY_MEMORY_HISTOGRAMS, LOGLEVEL, MEMORY_FILE, MEMORY_LIMIT, PORT, TLS_CLUSTER, TLS_PORT, TLS_REPLICATION,
    WARM_LRU_PCT, WARM_MAX_FACTOR,
};
use cachewright_servers::text::acl::read_rules;
use cachewright_servers::value::{Value, validate_directive};

use super::types::{Action, Change, ComparedValue, ServerCommand};
use crate::memcached::takes_commands;

/// Settings that `CONFIG SET` accepts, but that cannot change on one server alone. A server at another port is another
/// server to its peers, one with another directory must find its data there, and links use TLS on both ends or on none.
/// A [`TlsMove`](crate::tls_move::TlsMove) changes some of them live.
const ONLY_WITH_RESTART: [&str; 5] = [DIR, PORT, TLS_CLUSTER, TLS_PORT, TLS_REPLICATION];

/// Before this version, a server outside a cluster accepts every value of `cluster-slot-stats-enabled` while it runs
/// (measured on Redis 8.6.2; #15005 in the release notes of 8.8.0).
const SLOT_STATS_ALWAYS_CHECKED_SINCE: Version = Version::new(8, 8, 0);

/// Whether a value turns on the tracking of memory by key, which "cannot be enabled at runtime" (Redis 8.6.2 to 8.10.2).
fn enables_memory_tracking(name: &str, value: &Value, config: &ServerConfig) -> bool {
    match (name, value) {
        (KEY_MEMORY_HISTOGRAMS, Value::Bool(is_on)) => *is_on,
        (CLUSTER_SLOT_STATS_ENABLED, Value::Flags(flags)) => {
            let is_unchecked = config.target.versions.last < SLOT_STATS_ALWAYS_CHECKED_SINCE
                && config.bool_equals(CLUSTER_ENABLED, false);
            !is_unchecked && (flags.contains(&"mem") || flags.contains(&"yes"))
        }
        _ => false,
    }
}

/// The command that changes a setting on the running server, or a restart if there is none.
pub(super) fn action(difference: &SettingDifference, new: &ServerConfig) -> Action {
    let SettingDifference { key, old, new: wanted, .. } = difference;
    let command = match new.kind {
        // The running version does not have the setting.
        _ if old.value == ConfigValue::Unsupported => None,
        // No line has changed: it follows from another setting, or from the version.
        _ if old.origin == Origin::Default && wanted.origin == Origin::Default => None,
        NodeKind::Server => config_set(key, wanted, new),
        NodeKind::Sentinel => sentinel_set(key, wanted, new),
        NodeKind::Memcached => memcached_command(key, wanted, new).map(|line| ServerCommand::new([&*line])),
    };
    command.map_or(Action::Restart, |command| Action::Commands(vec![command]))
}

/// Whether a running server of the target's last version accepts the commands of a change. They may have been written
/// for another version, which has other settings, values and ACL rules.
pub fn is_accepted_live(change: &Change, target: &Target) -> bool {
    let Some(Action::Commands(commands)) = &change.action else { return false };
    commands.iter().all(|command| accepts_command(target, command, &change.wanted))
}

/// `wanted` is the value that the command sets.
fn accepts_command(target: &Target, command: &ServerCommand, wanted: &ComparedValue) -> bool {
    let version = target.versions.last;
    if command.is(&["ACL", "SETUSER"]) {
        // The rules follow `ACL SETUSER NAME`.
        let rules = read_rules(&command.args[3..].join(" ")).rules;
        let channels_open = AclDialect::new(target, version, None).channels_open;
        return validate_rules(&rules, target, version, channels_open).is_empty();
    }
    if !command.is(&["CONFIG", "SET"]) {
        return true;
    }
    let Some(directive) = directive(target, &command.args[2]) else { return false };
    let lines = match wanted {
        ComparedValue::Setting { lines, .. } => lines.iter().flat_map(Value::to_lines).collect(),
        _ => Vec::new(),
    };
    directive.at(version).is_some_and(|facts| facts.runtime && !facts.protected)
        && lines.iter().all(|args| !validate_directive(directive, args, target).is_rejected())
}

/// The `CONFIG SET` command for a setting. `None` if it needs a restart.
fn config_set(key: &SettingKey, wanted: &Setting, new: &ServerConfig) -> Option<ServerCommand> {
    let version = new.target.versions.last;
    let directive = directive(new.target, key.name())?;
    let facts = directive.at(version)?;
    let is_refused =
        wanted.value.known().is_some_and(|value| enables_memory_tracking(facts.name, value, new));
    if !facts.runtime || facts.protected || is_refused || ONLY_WITH_RESTART.contains(&directive.name) {
        return None;
    }
    with_argument(&["CONFIG", "SET", facts.name], wanted, |value| match value {
        // CONFIG SET accepts sizes with units.
        Value::Bytes(_) => Some(value.to_string()),
        _ => String::from_utf8(value.to_config_get(directive, version)).ok(),
    })
}

/// The `SENTINEL SET` or `SENTINEL CONFIG SET` command for a setting. `None` if it needs a restart.
///
/// A sentinel has three kinds of settings: those of redis.conf, the `sentinel` directives for one monitored primary,
/// and the `sentinel` directives for itself.
fn sentinel_set(key: &SettingKey, wanted: &Setting, new: &ServerConfig) -> Option<ServerCommand> {
    let print = |value: &Value| Some(value.to_string());
    // Of the settings of redis.conf, a running sentinel can only change its log level.
    if let SettingKey::Setting(name) = key {
        let words = ["SENTINEL", "CONFIG", "SET", name];
        return if name == LOGLEVEL { with_argument(&words, wanted, print) } else { None };
    }
    let facts = sentinel::directive(new.target, key.name())?.at(new.target.versions.last)?;
    let scripts = new.get(&SettingKey::sentinel(&new.target, DENY_SCRIPTS_RECONFIG, None));
    let denies_scripts = scripts.value.known() != Some(&Value::Bool(false));
    match key.primary() {
        Some(_) if facts.scripts_must_be_allowed && denies_scripts => None,
        // A directive with several arguments is `rename-command`. `SENTINEL SET` would add to the old lines, not
        // replace them.
        Some(_) if facts.args.len() > 1 => None,
        Some(primary) => with_argument(&["SENTINEL", "SET", primary, facts.sentinel_set?], wanted, print),
        None if facts.config_set => with_argument(&["SENTINEL", "CONFIG", "SET", facts.name], wanted, print),
        None => None,
    }
}

/// Completes a command with the wanted value. `None` if that is not one argument.
fn with_argument(
    words: &[&str],
    wanted: &Setting,
    print: impl Fn(&Value) -> Option<String>,
) -> Option<ServerCommand> {
    let mut command = ServerCommand::new(words.iter().copied());
    match &wanted.value {
        ConfigValue::Secret { reference: Some(reference), .. } => {
            return Some(command.password("", reference));
        }
        // These two secrets are from other people's files.
        ConfigValue::Secret { .. } => command.is_incomplete = true,
        ConfigValue::Known(_) if wanted.is_confidential => command.is_incomplete = true,
        ConfigValue::Known(value) => command.args.push(print(value)?),
        // An empty value removes it.
        ConfigValue::Unset => command.args.push(String::new()),
        ConfigValue::Repeated(_) | ConfigValue::Unsupported | ConfigValue::Unknown(_) => return None,
    }
    Some(command)
}

/// The line of memcached's text protocol that changes an option. `None` if it needs a restart.
fn memcached_command(key: &SettingKey, wanted: &Setting, new: &ServerConfig) -> Option<String> {
    let value = wanted.value.known()?;
    let is_on = value.as_bool() == Some(true);
    // A `memory-file` has a fixed size.
    let resizes_memory_file = key.name() == MEMORY_LIMIT && new.text(MEMORY_FILE).is_some();
    if !takes_commands(new) || resizes_memory_file {
        return None;
    }
    // No option sets these rows of `stats settings`.
    match key.name() {
        "lru_segmented" => return Some(format!("lru mode {}", if is_on { "segmented" } else { "flat" })),
        "detail_enabled" => return Some(format!("stats detail {}", if is_on { "on" } else { "off" })),
        _ => {}
    }
    // The catalog names the command that changes an option. Most take the new value as their only argument.
    let command = memcached::option(key.name())?.at(new.target.versions.last)?.runtime?;
    Some(match command {
        // This command sets all four options at once.
        "lru tune" => {
            let names = [HOT_LRU_PCT, WARM_LRU_PCT, HOT_MAX_FACTOR, WARM_MAX_FACTOR];
            let values: Option<Vec<String>> =
                names.into_iter().map(|name| Some(new.value(name)?.to_string())).collect();
            format!("{command} {}", values?.join(" "))
        }
        "lru temp_ttl" if value.as_bool() == Some(false) => format!("{command} -1"),
        "lru_crawler enable" if !is_on => "lru_crawler disable".to_owned(),
        "stats sizes_enable" if !is_on => "stats sizes_disable".to_owned(),
        "lru_crawler enable" | "stats sizes_enable" => command.to_owned(),
        // This command only reloads the same files; other files need a restart.
        "refresh_certs" => return None,
        "extstore drop_unread" => format!("{command} {}", u8::from(is_on)),
        command => format!("{command} {value}"),
    })
}
