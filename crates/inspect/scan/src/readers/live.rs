//! Turns the state that a running server reports into an [`ExistingServer`]. The
//! settings keep their parsed values, and those that are at their default are left out.
//!
//! That lets the rules for files, and `import`, work on running servers. Whatever a server refuses to show is recorded as an
//! [`Unknown`].

use std::collections::BTreeMap;

use cachewright_diagnostic::{MappedText, SourceId, Sources, Span};
use cachewright_live::{Address, NodeState, Observed, RequestError, SentinelState};
use cachewright_model::users::{DEFAULT_USER, Users, UsersOrigin, compare_users};
use cachewright_model::{
    ConfigValue, ListenAddress, Origin, ServerConfig, Setting, SettingKey, Unknown, UnknownScope,
    UnknownValue,
};
use cachewright_servers::catalog;
use cachewright_servers::catalog::{
    Modules, SettingOwner, SpecialSyntax, Target, ValueKind, memcached, sentinel,
};
use cachewright_servers::names::{
    ACLFILE, ANNOUNCE_IP, LISTEN, LOADMODULE, MONITOR, PORT, REPLICAOF, REQUIREPASS, USER,
};
use cachewright_servers::value::{PrimaryAddress, Value};

use crate::existing::built_in_user;
use crate::running::LiveImportError;
use crate::server::{Intent, LiveServerInfo};
use crate::{ConfigKind, ExistingServer, Stack};

/// Describes a running server, and adds the places for its findings to `stack`.
///
/// Fails if the server could not be reached. A command that it refuses becomes an [`Unknown`].
pub fn server_from_state(
    stack: &mut Stack,
    address: &Address,
    state: &NodeState,
) -> Result<ExistingServer, LiveImportError> {
    let (kind, config, mut settings) = match state {
        NodeState::Server(state) => {
            (ConfigKind::Server, &state.config, server_settings(&state.config, &state.observed))
        }
        NodeState::Sentinel(state) => (ConfigKind::Sentinel, &state.config, sentinel_settings(state)?),
        NodeState::Memcached(state) => {
            (ConfigKind::Memcached, &state.config, memcached_settings(&state.config)?)
        }
        NodeState::Unknown(error) => return Err(LiveImportError::Observe(error.clone())),
    };
    // If the server does not report its port, use the one that we connected to.
    let port = ConfigValue::Known(Value::Integer(address.port.into()));
    settings.entry(SettingKey::setting(&config.target, PORT)).or_insert(port);
    let source = stack.sources.add_running(address.to_string());

    let start = Sources::span(source, 0..0);
    let mut server = ExistingServer::new(kind, &MappedText::derived(address.to_string(), start));
    server.unknowns = refused_commands(state, start);
    server.addresses.push(address.host.clone());
    let observed = state.observed().cloned().unwrap_or_default();
    server.live = Some(LiveServerInfo {
        config: locate(config, settings, source, &mut stack.sources),
        declares_users: declares_users(config),
        port: address.port,
        observed,
        actual_primary: None,
        intent: Intent::default(),
    });
    Ok(server)
}

/// Whether a sentinel has the commands that show its settings and its users. Both came in the same version.
fn sentinel_shows_config(target: Target) -> bool {
    sentinel::behaviour(target, target.versions.last).is_none_or(|behaviour| behaviour.users)
}

/// What the server did not show: its settings, its users, or the files of its modules.
fn refused_commands(state: &NodeState, span: Span) -> Vec<Unknown> {
    let config = match state {
        NodeState::Server(state) => &state.config,
        NodeState::Sentinel(state) if sentinel_shows_config(state.config.target) => &state.config,
        NodeState::Sentinel(_) => {
            let reason = "Sentinel 6.0 does not show its settings or its password";
            return vec![Unknown::new(UnknownScope::AnySetting, span, reason)];
        }
        NodeState::Memcached(_) | NodeState::Unknown(_) => return Vec::new(),
    };

    let mut unknowns = Vec::new();
    if let Some(reason) = config.hidden_reason() {
        let reason = format!("cannot read its settings with `CONFIG GET`: {reason}");
        unknowns.push(Unknown::new(UnknownScope::AnySetting, span, reason));
    }
    let unreadable_user = config.users.iter().find_map(|(_, account)| account.err());
    if let Some(reason) = config.users.incomplete_reason().or(unreadable_user) {
        let reason = format!("cannot read its users: {reason}");
        unknowns.push(Unknown::new(UnknownScope::Setting(USER.to_owned()), span, reason));
    }
    // Only `MODULE LIST` shows the files of modules, and only since 7.0.
    if config.entry(&SettingKey::setting(&config.target, LOADMODULE)).is_none() {
        for name in config.running_modules() {
            let reason = format!(
                "it has loaded the module `{}`, but does not show its file: add it to `modules`",
                name.escape_debug()
            );
            unknowns.push(Unknown::new(UnknownScope::Setting(LOADMODULE.to_owned()), span, reason));
        }
    }
    unknowns
}

/// The settings that a server needs in order to start as it runs now.
type NeededSettings = BTreeMap<SettingKey, ConfigValue>;

/// Whether the server would have the same value without a line for it.
fn is_default(config: &ServerConfig, key: &SettingKey) -> bool {
    // The server reports the setting, so its build has the module that the setting belongs to.
    let mut target = config.target;
    target.build.modules = Modules::ANY;
    config.difference(&ServerConfig::new(config.kind, target), key).is_none()
}

/// The settings that have a value, and for which `is_needed` holds.
fn select(config: &ServerConfig, is_needed: impl Fn(&SettingKey) -> bool) -> NeededSettings {
    let has_value = |value: &ConfigValue| !value.lines().is_empty() || value.password().is_some();
    let entries = config.entries().filter(|(key, entry)| has_value(&entry.value) && is_needed(key));
    entries.map(|(key, entry)| (key.clone(), entry.value.clone())).collect()
}

/// The settings of a Redis or Valkey server that a configuration file would need: mostly those that are not at their default.
fn server_settings(config: &ServerConfig, observed: &Observed) -> NeededSettings {
    let target = config.target;
    let mut settings = select(config, |key| {
        let Some(directive) = catalog::directive(target, key.name()) else { return false };
        let Some(facts) = directive.at(target.versions.last) else { return false };
        match (facts.name, facts.kind) {
            (_, ValueKind::Ignored | ValueKind::Special(SpecialSyntax::NotInFiles)) => false,
            // An empty `aclfile` is left out, or rules would assume that the users are in a file that they cannot see.
            (ACLFILE, _) => config.text(ACLFILE).is_some(),
            (LOADMODULE, _) => true,
            // A cluster node shows its role here, but has no such line. Its role comes from `CLUSTER NODES`.
            (REPLICAOF, _) if observed.is_cluster_enabled => false,
            // `Ours` are the settings that cachewright derives from a spec. They are kept even at the server's default, because
            // the derived value may differ from it.
            _ => directive.owner == SettingOwner::Ours || !is_default(config, key),
        }
    });
    // The settings of modules (`module.name`) that the catalog lacks. Their defaults are not known, so the spec needs all
    // of them.
    for (key, entry) in config.entries().filter(|(key, _)| key.name().contains('.')) {
        if let ConfigValue::Unknown(UnknownValue::NotUnderstood(lines)) = &entry.value
            && let [value] = lines.as_slice()
            && !value.to_args().concat().is_empty()
        {
            settings.insert(key.clone(), ConfigValue::Known(value.clone()));
        }
    }
    // A replica that hides its settings still shows its primary.
    if let Some(primary) = observed.upstream()
        && !observed.is_cluster_enabled
    {
        let address = PrimaryAddress { host: primary.host.clone().into(), port: primary.port };
        let key = SettingKey::setting(&target, REPLICAOF);
        settings.entry(key).or_insert(ConfigValue::Known(Value::ReplicaOf(Some(address))));
    }
    settings
}

/// The settings of a sentinel that are not at their default. Fails if the primaries that it monitors are unknown.
fn sentinel_settings(state: &SentinelState) -> Result<NeededSettings, LiveImportError> {
    if let Some(Err(error)) = &state.observed.monitored {
        return Err(LiveImportError::SentinelMasters(error.clone()));
    }
    let config = &state.config;
    if config.entries().any(|(key, entry)| key.name() == MONITOR && entry.value.known().is_none()) {
        return Err(LiveImportError::SentinelMasters(RequestError::Malformed));
    }
    // A spec derives `announce-ip`, so even an empty one matters.
    Ok(select(config, |key| {
        key.is_known(&config.target) && (key.name() == ANNOUNCE_IP || !is_default(config, key))
    }))
}

/// The options that start memcached with its current settings.
fn memcached_settings(config: &ServerConfig) -> Result<NeededSettings, LiveImportError> {
    if config.hidden_reason().is_some() {
        // `stats settings` was not sent, because it can crash a memcached before 1.6.40.
        return Err(LiveImportError::MayCrashMemcached);
    }
    let mut settings = NeededSettings::new();
    // The caller sets the port that we have connected to, unless that may be another one of the server.
    let needs_port = has_second_port(config);
    // Settings without a command-line option can only be changed by commands.
    let is_needed = |key: &SettingKey| match key.name() {
        PORT => needs_port,
        _ => key.is_known(&config.target) && !is_default(config, key),
    };
    for (key, value) in select(config, is_needed) {
        match value {
            // A flag is turned off by passing the opposite flag.
            ConfigValue::Known(Value::Bool(false)) => {
                let Some(opposite) = negating_option(key.name(), config.target) else { continue };
                settings
                    .insert(SettingKey::Setting(opposite.to_owned()), ConfigValue::Known(Value::Bool(true)));
            }
            _ => {
                settings.insert(key, value);
            }
        }
    }
    Ok(settings)
}

/// Whether some addresses of a memcached use `port`, and others have their own, as a plain port beside TLS does.
fn has_second_port(config: &ServerConfig) -> bool {
    let lists = config.value(LISTEN).map_or_default(cachewright_servers::value::Value::to_args).join(&b',');
    let list = String::from_utf8_lossy(&lists);
    let addresses = ListenAddress::from_list(&list);
    let (with_port, without_port): (Vec<_>, Vec<_>) = addresses.partition(|address| address.port.is_some());
    !with_port.is_empty() && !without_port.is_empty()
}

/// The name of the memcached option that turns off the flag `name`.
fn negating_option(name: &str, target: Target) -> Option<&'static str> {
    let mut options = memcached::options().iter();
    let option = options
        .find(|option| option.at(target.versions.last).is_some_and(|facts| facts.negates == Some(name)))?;
    Some(option.name)
}

/// False if the server has no ACL file, and only the default user that every server starts with.
fn declares_users(config: &ServerConfig) -> bool {
    let Some(default_user) = config.users.get(DEFAULT_USER) else { return false };
    let built_in = built_in_user(config.setting(REQUIREPASS), Span::default(), default_user.dialect);
    let built_in = Users::new(UsersOrigin::Declared(None), [built_in]);
    config.text(ACLFILE).is_some() || !compare_users(&config.users, &built_in).is_empty()
}

/// The configuration with only the needed settings. Each setting and user gets its own place on the running server, because
/// findings are told apart by their places.
fn locate(
    running: &ServerConfig,
    settings: NeededSettings,
    source: SourceId,
    sources: &mut Sources,
) -> ServerConfig {
    let mut config = ServerConfig::new(running.kind, running.target);
    for (key, value) in settings {
        let span = sources.add_reported(source, key.to_string());
        let setting = Setting::new(&key, &config.target, value, Origin::Running(span));
        config.insert(&key, Setting { value_span: Some(span), ..setting });
    }
    config.users =
        running.users.map(|user| user.clone().located_at(sources.add_reported(source, USER.to_owned())));
    config
}
