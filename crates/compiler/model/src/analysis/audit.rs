//! What an auditor asks about a server, in a word each. Specs, other people's files and running servers get the same
//! answers. Each answer is `None` if the input does not show it.

use cachewright_servers::catalog::Release;
use cachewright_servers::catalog::vulnerability::known_vulnerabilities;
use cachewright_servers::names::{ACLFILE, APPENDONLY, BIND, ENABLE_SSL, MEMORY_FILE, REQUIREPASS, USER};
use cachewright_servers::value::Value;

use crate::access::{Audience, has_memcached_login, open_users};
use crate::failover::{Condition, ConfiguredSet, Doubt, ObstacleKind};
use crate::users::{DEFAULT_USER, UsersOrigin};
use crate::{
    AnyNode, ConfigValue, Deployment, Listeners, Model, NoSecrets, NodeKind, ServerConfig, is_loopback,
};

#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Audit {
    /// The IDs of the serious known vulnerabilities, the worst first.
    pub vulnerabilities: Option<Vec<&'static str>>,
    pub entry: Option<Entry>,
    pub tls: Option<TlsUse>,
    pub persistence: Option<Persistence>,
    pub failover: Option<FailsOver>,
}

/// Who gets in.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Entry {
    Password,
    /// Clients need a certificate, but no password.
    Certificate,
    /// Anyone on the server's host.
    Localhost,
    Anyone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum TlsUse {
    Required,
    /// It also has a plain port.
    Optional,
    Off,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum Persistence {
    AppendOnly,
    Snapshots,
    MemoryFile,
    None,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum FailsOver {
    Automatic,
    /// It has replicas, which an operator must promote.
    Manual,
    /// It is meant to fail over, but would not, or may not.
    Broken,
    None,
}

impl Audit {
    /// Everything but the failover, which depends on other servers. `release` is `None` if it is only assumed.
    pub fn new(config: &ServerConfig, release: Option<Release>) -> Self {
        Audit {
            vulnerabilities: release.and_then(|release| vulnerabilities(config, release)),
            // Before 7.0, any `bind` turns protected mode off.
            entry: entry(config)
                .filter(|entry| *entry != Entry::Localhost || release.is_some() || !binds_to_network(config)),
            tls: tls(config),
            persistence: persistence(config),
            failover: (config.kind != NodeKind::Server).then_some(FailsOver::None),
        }
    }

    /// The answers for each node of a deployment in a spec.
    pub fn of_nodes(model: &Model, deployment: &Deployment) -> Vec<Self> {
        if deployment.managed.is_some() {
            return vec![Audit::of_managed(deployment); deployment.nodes.len()];
        }
        let failover = if deployment.is_server() && deployment.has_replicas() {
            let set = ConfiguredSet::new(&model.fleet(), deployment);
            FailsOver::from_answers(set.primaries().map(|primary| set.failover(primary).answer()))
        } else {
            Some(FailsOver::None)
        };
        let of_node = |node| {
            let config = ServerConfig::from_node(
                model,
                &AnyNode::new(deployment, node),
                deployment.target,
                &NoSecrets,
            );
            Audit { failover, ..Audit::new(&config, Some(deployment.target.release())) }
        };
        deployment.nodes.iter().map(of_node).collect()
    }

    /// A service installs its own fixes, and has its own means of access control, persistence and failover.
    pub fn of_managed(deployment: &Deployment) -> Self {
        Audit {
            tls: Some(if deployment.tls.is_some() { TlsUse::Required } else { TlsUse::Off }),
            ..Audit::default()
        }
    }
}

impl FailsOver {
    /// The worst of the answers for the primaries of a set that has replicas.
    pub fn from_answers(answers: impl IntoIterator<Item = Condition>) -> Option<Self> {
        let words: Vec<Option<Self>> = answers.into_iter().map(|answer| Self::from_answer(&answer)).collect();
        // One broken shard decides it, whatever the others do.
        let worst = words.iter().copied().max().flatten();
        worst.filter(|worst| *worst == FailsOver::Broken || !words.contains(&None))
    }

    fn from_answer(answer: &Condition) -> Option<Self> {
        match answer {
            Ok(()) => Some(FailsOver::Automatic),
            Err(Doubt::No(obstacle)) if obstacle.kind == ObstacleKind::Manual => Some(FailsOver::Manual),
            Err(Doubt::No(_) | Doubt::Maybe(_)) => Some(FailsOver::Broken),
            Err(Doubt::Unseen(_)) => None,
        }
    }
}

/// A minor version is vulnerable if none of its releases has all fixes. Otherwise that depends on the patch release.
fn vulnerabilities(config: &ServerConfig, release: Release) -> Option<Vec<&'static str>> {
    let known = |version| {
        known_vulnerabilities(release.engine, version, config.kind == NodeKind::Sentinel, |name| {
            config.uses(name)
        })
    };
    match known(release.versions.last) {
        Some(found) => {
            Some([found.worst].into_iter().chain(found.others).map(|one| one.id.as_str()).collect())
        }
        None => known(release.versions.first).is_none().then(Vec::new),
    }
}

fn entry(config: &ServerConfig) -> Option<Entry> {
    if config.kind == NodeKind::Memcached {
        let is_known = config.doubts.about_all().is_none() && config.hidden_reason().is_none();
        return if has_memcached_login(config) {
            Some(Entry::Password)
        } else {
            is_known.then_some(Entry::Anyone)
        };
    }
    if config.is_unknown(&[REQUIREPASS, ACLFILE, USER]) {
        return None;
    }
    let is_open = match config.users.origin {
        UsersOrigin::NoAcl if config.setting(ACLFILE).or(config.setting(USER)).is_some() => return None,
        UsersOrigin::NoAcl => config.in_effect(REQUIREPASS).value == ConfigValue::Unset,
        _ => !open_users(config).is_empty(),
    };
    if is_open {
        return Some(match Audience::new(config) {
            Audience::Host => Entry::Localhost,
            Audience::CertificateHolders => Entry::Certificate,
            Audience::Network => Entry::Anyone,
        });
    }
    let has_all_users = config.users.incomplete_reason().is_none()
        && config.users.iter().all(|(_, user)| user.is_ok())
        && config.users.get(DEFAULT_USER).is_some();
    (has_all_users || config.users.origin == UsersOrigin::NoAcl).then_some(Entry::Password)
}

fn binds_to_network(config: &ServerConfig) -> bool {
    let Some(Value::Addresses(addresses)) = config.setting(BIND).and_then(|setting| setting.value.known())
    else {
        return false;
    };
    !addresses.iter().all(|address| is_loopback(String::from_utf8_lossy(address).trim_start_matches('-')))
}

fn tls(config: &ServerConfig) -> Option<TlsUse> {
    if config.kind == NodeKind::Memcached {
        return match config.in_effect(ENABLE_SSL).value {
            _ if config.is_unknown(&[ENABLE_SSL]) => None,
            ConfigValue::Known(Value::Bool(true)) if config.has_listener_without_tls() => {
                Some(TlsUse::Optional)
            }
            ConfigValue::Known(Value::Bool(true)) => Some(TlsUse::Required),
            ConfigValue::Unknown(_) => None,
            _ => Some(TlsUse::Off),
        };
    }
    let Listeners { plain_port, tls_port, .. } = Listeners::from_config(config)?;
    Some(match (plain_port, tls_port) {
        (_, None) => TlsUse::Off,
        (Some(_), Some(_)) => TlsUse::Optional,
        (None, Some(_)) => TlsUse::Required,
    })
}

fn persistence(config: &ServerConfig) -> Option<Persistence> {
    Some(match config.kind {
        NodeKind::Memcached if config.text(MEMORY_FILE).is_some() => Persistence::MemoryFile,
        NodeKind::Server if config.boolean(APPENDONLY)? => Persistence::AppendOnly,
        NodeKind::Server if config.saves_snapshots()? => Persistence::Snapshots,
        _ => Persistence::None,
    })
}
