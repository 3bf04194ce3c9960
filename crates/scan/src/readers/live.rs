//! Reconstructs a configuration file from what a running server reports.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::Path;

use cachewright_diagnostic::Span;
use cachewright_live::{Address, NodeState, Observed, RequestError, SentinelState};
use cachewright_model::spec::MemoryFiles;
use cachewright_model::users::{DEFAULT_USER, Users, compare_users, password_hash};
use cachewright_model::{ConfigEntry, ServerConfig, SettingKey, Unknown, UnknownScope};
use cachewright_servers::catalog;
use cachewright_servers::catalog::memcached::OptionSyntax;
use cachewright_servers::catalog::{
    Modules, SettingOwner, SpecialSyntax, Target, ValueKind, memcached, sentinel,
};
use cachewright_servers::text::acl::{AclRule, Sensitive, write_rule};
use cachewright_servers::text::conf::write_directive;
use cachewright_servers::value::Value;

use crate::import::live::LiveImportError;
use crate::{ConfigKind, ExistingServer, Loader, Stack};

/// `-vvv` logs all that memcached can.
const MAX_VERBOSITY: usize = 3;

/// Fails if the server could not be reached. A command that it refuses becomes an [`Unknown`].
pub fn server_from_state(
    stack: &mut Stack,
    address: &Address,
    state: &NodeState,
) -> Result<ExistingServer, LiveImportError> {
    let (kind, identity, text) = match state {
        NodeState::Server(state) => {
            (ConfigKind::Server, &state.identity, server_conf(address, &state.config, &state.observed))
        }
        NodeState::Sentinel(state) => (ConfigKind::Sentinel, &state.identity, sentinel_conf(address, state)?),
        NodeState::Memcached(state) => {
            (ConfigKind::Memcached, &state.identity, memcached_options(address, &state.config)?)
        }
        NodeState::Unknown(error) => return Err(LiveImportError::Observe(error.clone())),
    };
    let no_files = MemoryFiles::new(&[]);
    let mut loader = Loader::new(&no_files);
    loader.sources = std::mem::take(&mut stack.sources);
    let file = loader.add(Path::new(&address.to_string()), &text);
    let mut server = ExistingServer::from_report(kind, &file, &mut loader);
    stack.sources = loader.sources;
    let observed = state.observed().cloned().unwrap_or_default();
    server.unknowns.extend(refused_commands(state, server.declaration.span));
    server.addresses.push(address.host.clone());
    server.live = Some(LiveServerInfo { target: identity.target(), port: address.port, observed });
    Ok(server)
}

fn refused_commands(state: &NodeState, span: Span) -> Vec<Unknown> {
    // Sentinels got both commands in the same version.
    let has_commands = |target: Target| {
        sentinel::behaviour(target, target.versions.last).is_none_or(|behaviour| behaviour.users)
    };
    let config = match state {
        NodeState::Server(state) => &state.config,
        NodeState::Sentinel(state) if has_commands(state.config.target) => &state.config,
        NodeState::Sentinel(_) => {
            return vec![Unknown::new(
                UnknownScope::AnySetting,
                span,
                "Sentinel 6.0 does not show its settings or its password",
            )];
        }
        NodeState::Memcached(_) | NodeState::Unknown(_) => return Vec::new(),
    };
    let settings = config.hidden_reason().map(|reason| {
        Unknown::new(
            UnknownScope::AnySetting,
            span,
            format!("cannot read its settings with `CONFIG GET`: {reason}"),
        )
    });
    let unreadable_user = config.users.iter().find_map(|(_, account)| account.err());
    let users = config.users.incomplete_reason().or(unreadable_user).map(|reason| {
        Unknown::new(
            UnknownScope::Setting("user".to_owned()),
            span,
            format!("cannot read its users: {reason}"),
        )
    });
    // INFO does not have their files.
    let modules = config.running_modules().map(|name| {
        let reason =
            format!("it has loaded the module `{}`, which needs a `loadmodule` line", name.escape_debug());
        Unknown::new(UnknownScope::Setting("loadmodule".to_owned()), span, reason)
    });
    settings.into_iter().chain(users).chain(modules).collect()
}

/// What a running server reports besides its settings.
#[derive(Debug, Clone)]
pub struct LiveServerInfo {
    pub target: Target,
    /// The one that it was read at.
    pub port: u16,
    pub observed: Observed,
}

impl LiveServerInfo {
    /// The lowest node ID in its cluster, which tells clusters apart.
    pub fn cluster_id(&self) -> Option<&String> {
        self.observed.cluster_nodes()?.all().iter().map(|node| &node.id).min()
    }
}

fn push_directive(text: &mut String, name: &str, args: &[Vec<u8>]) {
    // A value that cannot be written to a configuration file did not come from one, so skip it.
    if let Ok(line) = write_directive(name, args) {
        text.push_str(&line);
        text.push('\n');
    }
}

/// Whether the server would have the same value without a line for it.
fn is_default(config: &ServerConfig, key: &SettingKey) -> bool {
    // What it reports, its build has.
    let mut target = config.target;
    target.build.modules = Modules::ANY;
    config.difference(&ServerConfig::new(config.kind, target), key).is_none()
}

/// The arguments of each line that gives a setting its value.
fn lines(entry: &ConfigEntry) -> Vec<Vec<Vec<u8>>> {
    match entry.value.password() {
        Some(password) => vec![vec![password.to_vec()]],
        None => entry.value.lines().iter().flat_map(Value::to_lines).collect(),
    }
}

fn server_conf(address: &Address, config: &ServerConfig, observed: &Observed) -> String {
    let mut text =
        if config.value("port").is_some() { String::new() } else { format!("port {}\n", address.port) };
    for (key, entry) in config.entries() {
        let Some(directive) = catalog::directive(config.target, key.name()) else { continue };
        let Some(facts) = directive.at(config.target.versions.last) else { continue };
        // We cannot read the server's ACL file. Its users come from `ACL LIST` instead.
        if facts.name == "aclfile" || facts.kind == ValueKind::Special(SpecialSyntax::NotInFiles) {
            continue;
        }
        // A cluster node shows its role here, but has no such line. Its role comes from `CLUSTER NODES`.
        if facts.name == "replicaof" && observed.is_cluster_enabled {
            continue;
        }
        // Keep defaults of settings that the spec derives: the derived value may differ from the default.
        if directive.owner == SettingOwner::Ours || !is_default(config, key) {
            for args in lines(entry) {
                push_directive(&mut text, facts.name, &args);
            }
        }
    }
    push_users(&mut text, &config.users, config.setting("requirepass").value.password());
    text
}

fn push_users(text: &mut String, users: &Users, password: Option<&[u8]>) {
    let Some(default_user) = users.get(DEFAULT_USER) else { return };
    // A server has the default user without a line for it.
    if compare_users(users, &Users::from_rules(BTreeMap::new(), password, default_user.dialect)).is_empty() {
        return;
    }
    // `ACL LIST` shows only hashes. Replace the hash of `requirepass` with the password, so both share one variable.
    let write = |rule: &AclRule| match (rule, password) {
        (AclRule::AddHash(hash), Some(password)) if hash.0 == password_hash(password) => {
            write_rule(&AclRule::AddPassword(Sensitive(password.to_vec()))).or_else(|_| write_rule(rule))
        }
        _ => write_rule(rule),
    };
    for (name, account) in users.iter() {
        let Ok(account) = account else { continue };
        let mut args = vec![name.as_bytes().to_vec()];
        args.extend(account.rules.iter().flat_map(write));
        push_directive(text, "user", &args);
    }
}

fn sentinel_conf(address: &Address, state: &SentinelState) -> Result<String, LiveImportError> {
    if let Some(Err(error)) = &state.observed.monitored {
        return Err(LiveImportError::SentinelMasters(error.clone()));
    }
    let config = &state.config;
    let mut text = format!("port {}\n", address.port);
    // Sentinel 6.0 needs `monitor` before the options of its primary.
    let (monitors, others): (Vec<_>, Vec<_>) = config.entries().partition(|(key, _)| key.name() == "monitor");
    if monitors.iter().any(|(_, entry)| entry.value.known().is_none()) {
        return Err(LiveImportError::SentinelMasters(RequestError::Malformed));
    }
    for (key, entry) in monitors.into_iter().chain(others) {
        // A spec derives `announce-ip`, so even an empty one matters.
        if !key.is_known(&config.target) || key.name() != "announce-ip" && is_default(config, key) {
            continue;
        }
        let name = key.name_in(&config.target);
        for args in lines(entry) {
            if let SettingKey::Setting(_) = key {
                push_directive(&mut text, name, &args);
            } else {
                let words = [name].into_iter().chain(key.primary()).map(Vec::from);
                push_directive(&mut text, "sentinel", &words.chain(args).collect::<Vec<_>>());
            }
        }
    }
    for (name, monitored) in state.observed.monitors() {
        for replica in monitored.replicas() {
            let words = ["known-replica", name, &replica.host, &replica.port.to_string()].map(Vec::from);
            push_directive(&mut text, "sentinel", &words);
        }
    }
    push_users(&mut text, &config.users, None);
    Ok(text)
}

fn memcached_options(address: &Address, config: &ServerConfig) -> Result<String, LiveImportError> {
    if config.hidden_reason().is_some() {
        return Err(LiveImportError::MayCrashMemcached);
    }
    let negation = |name: &str| {
        let negates = |facts: &memcached::OptionFacts| facts.negates == Some(name);
        memcached::options().iter().find(|option| option.at(config.target.versions.last).is_some_and(negates))
    };
    let mut text = format!("--port={}\n", address.port);
    for (key, entry) in config.entries().filter(|(key, _)| key.name() != "port" && !is_default(config, key)) {
        let (option, value) = match entry.value.known() {
            Some(Value::Bool(true)) => (memcached::option(key.name()), None),
            Some(Value::Bool(false)) => (negation(key.name()), None),
            Some(value) => (memcached::option(key.name()), Some(value)),
            None => continue,
        };
        // Only commands can change the rows that have no option.
        let Some(option) = option else { continue };
        let argument = |separator: char| value.map(|value| format!("{separator}{value}")).unwrap_or_default();
        // Writing to a String cannot fail.
        let _ = match option.syntax {
            // A counter has no argument: it is given several times.
            OptionSyntax::Flag { short, .. } if option.name == "verbose" => {
                let count = config.number(option.name).unwrap_or(1_usize).min(MAX_VERBOSITY);
                writeln!(text, "-{}", short.to_string().repeat(count))
            }
            OptionSyntax::Flag { long: Some(long), .. } => writeln!(text, "--{long}{}", argument('=')),
            OptionSyntax::Flag { short, long: None } => writeln!(text, "-{short}{}", argument(' ')),
            OptionSyntax::Extended => writeln!(text, "-o {}{}", option.name, argument('=')),
        };
    }
    Ok(text)
}
