//! Reconstructs a configuration file from what a running server reports.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::Path;

use cachewright_diagnostic::Span;
use cachewright_live::{
    Address, ClusterNodes, Identity, LiveSettings, NodeState, Observed, RequestError, SentinelState,
    ServerState,
};
use cachewright_model::spec::MemoryFiles;
use cachewright_model::users::password_hash;
use cachewright_model::{Unknown, UnknownScope};
use cachewright_servers::catalog;
use cachewright_servers::catalog::memcached::OptionSyntax;
use cachewright_servers::catalog::sentinel::SentinelScope;
use cachewright_servers::catalog::{SettingOwner, SpecialSyntax, Target, memcached, sentinel};
use cachewright_servers::text::conf::write_directive;
use cachewright_servers::value::{
    Defaults, Value, option_value_from_stat, option_value_to_stat, parse_config_get,
};

use crate::import::live::LiveImportError;
use crate::{ConfigKind, ExistingServer, Loader, Stack};

/// Fails if the server could not be reached. A command that it refuses becomes an [`Unknown`].
pub fn server_from_state(
    stack: &mut Stack,
    address: &Address,
    state: &NodeState,
) -> Result<ExistingServer, LiveImportError> {
    let (kind, identity, text) = match state {
        NodeState::Server(state) => (ConfigKind::Server, &state.identity, server_conf(address, state)),
        NodeState::Sentinel(state) => (ConfigKind::Sentinel, &state.identity, sentinel_conf(address, state)?),
        NodeState::Memcached(state) => {
            let rows = state.settings.as_ref().ok_or(LiveImportError::MayCrashMemcached)?;
            let mut text = format!("--port={}\n", address.port);
            for option in memcached::options().iter().filter(|option| option.name != "port") {
                let Some(facts) = option.at(state.identity.version) else { continue };
                let Some(row) = facts.stat.and_then(|stat| rows.get(stat.name)) else { continue };
                let has_listen_address = option.name == "listen" && row != "NULL";
                if !has_listen_address
                    && option_value_to_stat(facts, None).is_none_or(|default| default == *row)
                {
                    continue;
                }
                let value = option_value_from_stat(facts, row);
                let value = if facts.takes_value() { format!("={value}") } else { String::new() };
                // Writing to a String cannot fail.
                let _ = match option.syntax {
                    OptionSyntax::Flag { long: Some(long), .. } => writeln!(text, "--{long}{value}"),
                    OptionSyntax::Flag { short, long: None } => {
                        writeln!(text, "-{short} {}", value.trim_start_matches('='))
                    }
                    OptionSyntax::Extended => writeln!(text, "-o {}{value}", option.name),
                };
            }
            (ConfigKind::Memcached, &state.identity, text)
        }
        NodeState::Unknown(error) => return Err(LiveImportError::Observe(error.clone())),
    };
    let no_files = MemoryFiles::new(&[]);
    let mut loader = Loader::new(&no_files);
    loader.sources = std::mem::take(&mut stack.sources);
    let file = loader.add(Path::new(&address.to_string()), &text);
    let mut server = ExistingServer::from_report(kind, &file, &mut loader);
    stack.sources = loader.sources;
    let cluster = state.observed().and_then(Observed::cluster_nodes).cloned();
    server.unknowns.extend(refused_commands(state, server.declaration.span));
    server.addresses.push(address.host.clone());
    server.live = Some(LiveServerInfo { target: identity.target(), cluster });
    Ok(server)
}

fn refused_commands(state: &NodeState, span: Span) -> Vec<Unknown> {
    // Sentinels got both commands in the same version.
    let has_commands = |identity: &Identity| {
        sentinel::behaviour(identity.target(), identity.version).is_none_or(|behaviour| behaviour.users)
    };
    let (settings, users) = match state {
        NodeState::Server(state) => (&state.settings, &state.users),
        NodeState::Sentinel(state) if has_commands(&state.identity) => (&state.settings, &state.users),
        NodeState::Sentinel(_) => {
            return vec![Unknown::new(
                UnknownScope::AnySetting,
                span,
                "Sentinel 6.0 does not show its settings or its password",
            )];
        }
        NodeState::Memcached(_) | NodeState::Unknown(_) => return Vec::new(),
    };
    let hidden = match state {
        NodeState::Server(state) => state.hidden_settings_reason(),
        _ => settings.as_ref().err().map(ToString::to_string),
    };
    let settings = hidden.map(|reason| {
        Unknown::new(
            UnknownScope::AnySetting,
            span,
            format!("cannot read its settings with `CONFIG GET`: {reason}"),
        )
    });
    let users = users.as_ref().err().map(|error| {
        Unknown::new(
            UnknownScope::Setting("user".to_owned()),
            span,
            format!("cannot read its users with `ACL LIST`: {error}"),
        )
    });
    settings.into_iter().chain(users).collect()
}

/// What a running server reports besides its settings.
#[derive(Debug, Clone)]
pub struct LiveServerInfo {
    pub target: Target,
    /// The nodes that it knows. `None` outside a cluster.
    pub cluster: Option<ClusterNodes>,
}

impl LiveServerInfo {
    /// The lowest node ID in its cluster, which tells clusters apart.
    pub fn cluster_id(&self) -> Option<&String> {
        self.cluster.as_ref()?.all().iter().map(|node| &node.id).min()
    }
}

fn push_directive(text: &mut String, name: &str, args: &[Vec<u8>]) {
    // A value that cannot be written to a configuration file did not come from one, so skip it.
    if let Ok(line) = write_directive(name, args) {
        text.push_str(&line);
        text.push('\n');
    }
}

fn server_conf(address: &Address, state: &ServerState) -> String {
    let settings = state.known_settings();
    let users = state.users.as_ref().map(|users| users.0.as_slice()).unwrap_or_default();
    let identity = &state.identity;
    let target = identity.target();
    let password = settings.get("requirepass").filter(|password| !password.is_empty());
    let defaults = Defaults::for_versions(target, target.versions);
    let mut text =
        if settings.get("port").is_some() { String::new() } else { format!("port {}\n", address.port) };
    let mut seen = BTreeSet::new();
    for name in settings.names() {
        let Some(directive) = catalog::directive(target, name) else { continue };
        let Some(facts) = directive.at(identity.version) else { continue };
        let printed = settings.get(name).unwrap_or_default();
        let is_unset = printed.is_empty() && (directive.secret || facts.name == "replicaof");
        // We cannot read the server's ACL file. Its users come from `ACL LIST` instead.
        let is_acl_file = facts.name == "aclfile";
        if is_unset
            || is_acl_file
            || matches!(facts.kind, catalog::ValueKind::Special(SpecialSyntax::NotInFiles))
            || !seen.insert(directive.name)
        {
            continue;
        }
        let value = parse_config_get(directive, identity.engine, identity.version, printed);
        // Keep defaults of settings that the spec derives: the derived value may differ from the default.
        if directive.owner != SettingOwner::Ours && value.as_ref() == defaults.get(directive) {
            continue;
        }
        for args in value.iter().flat_map(Value::to_lines) {
            push_directive(&mut text, facts.name, &args);
        }
    }
    push_users(&mut text, users, password);
    text
}

fn push_users(text: &mut String, users: &[Vec<u8>], password: Option<&[u8]>) {
    // `ACL LIST` shows only hashes. Replace the hash of `requirepass` with the password, so both share one variable.
    let known_password = password.map(|password| {
        let hash = format!("#{}", password_hash(password));
        (hash, format!(">{}", String::from_utf8_lossy(password)))
    });
    for user in users {
        let user = String::from_utf8_lossy(user);
        let words: Vec<&str> = user.split(' ').filter(|word| !word.is_empty()).collect();
        let default_rules = ["on", "nopass", "sanitize-payload", "~*", "&*", "+@all"];
        let is_password = |word: &str| known_password.as_ref().is_some_and(|(hash, _)| hash == word);
        let is_default_rule = |word: &&str| default_rules.contains(word) || is_password(word);
        let is_default = words.get(1) == Some(&"default") && users.len() == 1;
        // Skip the implicit default user.
        if is_default
            && ["on", "~*", "+@all"].iter().all(|word| words.contains(word))
            && words.iter().any(|word| (*word == "nopass" && password.is_none()) || is_password(word))
            && words[2..].iter().all(is_default_rule)
        {
            continue;
        }
        let args = words.iter().skip(1).map(|word| match &known_password {
            Some((hash, password)) if hash == word => password.clone().into_bytes(),
            _ => word.as_bytes().to_vec(),
        });
        push_directive(text, "user", &args.collect::<Vec<_>>());
    }
}

fn sentinel_conf(address: &Address, state: &SentinelState) -> Result<String, LiveImportError> {
    if let Some(Err(error)) = &state.observed.monitored {
        return Err(LiveImportError::SentinelMasters(error.clone()));
    }
    let identity = &state.identity;
    let target = identity.target();
    let mut text = format!("port {}\n", address.port);
    let mut add = |words: &[&str]| {
        let args: Vec<Vec<u8>> = words.iter().map(|word| word.as_bytes().to_vec()).collect();
        push_directive(&mut text, "sentinel", &args);
    };
    for (name, monitored) in state.observed.monitors() {
        let quorum = monitored.quorum.ok_or(LiveImportError::SentinelMasters(RequestError::Malformed))?;
        add(&[
            "monitor",
            name,
            &monitored.primary.host,
            &monitored.primary.port.to_string(),
            &quorum.to_string(),
        ]);
        for (key, value) in &monitored.options {
            let Some(known) = sentinel::directive(target, key) else { continue };
            let facts = known
                .at(identity.version)
                .filter(|facts| facts.shown && known.scope == SentinelScope::Primary);
            if facts.is_some_and(|facts| facts.name != "monitor" && facts.default != Some(value)) {
                add(&[key, name, value]);
            }
        }
        for replica in monitored.replicas() {
            add(&["known-replica", name, &replica.host, &replica.port.to_string()]);
        }
    }
    for name in state.settings.iter().flat_map(LiveSettings::names) {
        let value = state.settings.as_ref().ok().and_then(|settings| settings.get(name)).unwrap_or_default();
        let value = String::from_utf8_lossy(value);
        let known = sentinel::directive(target, name).and_then(|known| known.at(identity.version));
        let is_set = !value.is_empty() && known.is_some_and(|facts| facts.default != Some(&*value));
        if is_set || name == "announce-ip" {
            add(&[name, &value]);
        }
    }
    push_users(&mut text, state.users.as_ref().map_or(&[], |users| &users.0), None);
    Ok(text)
}
