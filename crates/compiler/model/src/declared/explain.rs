//! Traces a node's settings to their origins, for `cachewright explain NODE`. `cachewright-explain` prints the result.

use cachewright_diagnostic::{Span, Spanned};
use cachewright_servers::catalog;
use cachewright_servers::catalog::sentinel::{SentinelFacts, SentinelScope};
use cachewright_servers::catalog::{Engine, VersionRange, memcached, sentinel};
use cachewright_servers::names::{AUTH_PASS, AUTH_USER, MONITOR, REPLICAOF};

use crate::peers::Address;
use crate::server::last_known_version;
use crate::spec::SecretRef;
use crate::{AnyNode, Deployment, Model, Monitor, Node, NodeKind, Server, Setting};

/// The value of one setting on one node, and where it came from.
#[derive(Debug)]
pub struct Explanation<'m> {
    pub key: ExplainedKey<'m>,
    pub source: SettingSource<'m>,
}

#[derive(Debug, Clone, Copy)]
pub enum ExplainedKey<'m> {
    /// A redis.conf directive or a memcached option.
    Plain(&'m str),
    /// `sentinel NAME`
    SentinelGlobal(&'m str),
    /// `sentinel NAME MASTER_NAME`
    SentinelPrimary { name: &'m str, master_name: &'m str },
}

#[derive(Debug)]
pub enum SettingSource<'m> {
    /// Set in the spec or derived from it.
    Set {
        setting: &'m Setting,
        default: Option<&'static str>,
    },
    Unset {
        default: Option<&'static str>,
    },
    /// Set to an invalid value. Holds the span of the error, if it can be found.
    Invalid(Option<Span>),
    /// `replicaof`, which servers change at run time, so it is never rendered. Holds the address and port of the
    /// initial primary, unless the node starts as a primary.
    ReplicaOf(Option<Address>),
    /// `sentinel monitor`, derived from the initial primary and the quorum.
    Monitor {
        primary: Spanned<(&'m str, u16)>,
        quorum: Spanned<i64>,
    },
    /// `sentinel auth-user`, derived from the sentinel set's `auth`.
    AuthUser(&'m Spanned<String>),
    /// `sentinel auth-pass`, derived from the sentinel set's `auth`.
    AuthPass(&'m Spanned<SecretRef>),
}

/// Why a name is not a setting of a node.
#[derive(Debug, PartialEq, Eq)]
pub enum NoSuchSetting {
    /// No version of the engine has it.
    Unknown { engine: Engine, similar: Option<&'static str> },
    /// Only other versions have it.
    NotInVersion { engine: Engine, versions: VersionRange },
}

/// Explains the settings of one node.
#[derive(Debug, Clone, Copy)]
pub struct Explainer<'m> {
    pub model: &'m Model,
    pub node: AnyNode<'m>,
}

impl<'m> Explainer<'m> {
    /// Every setting that is set in the spec or derived from it.
    pub fn all(&self) -> Vec<Explanation<'m>> {
        let AnyNode { deployment, server: Server { node, .. } } = self.node;
        let plain = node.config.list().map(|setting| self.explain_setting(setting));
        let globals =
            node.config.sentinel_directives().map(|setting| explain_sentinel_setting(setting, None));
        let per_primary = self.model.monitored_deployments(deployment).flat_map(|(_, _, monitor)| {
            monitor.settings.list().map(move |setting| explain_sentinel_setting(setting, Some(monitor)))
        });
        plain.chain(globals).chain(per_primary).collect()
    }

    /// One setting, by any of its aliases. A per-primary Sentinel setting has one explanation for each monitored
    /// deployment.
    ///
    /// # Errors
    /// If the node's version has no such setting.
    pub fn setting(&self, name: &str) -> Result<Vec<Explanation<'m>>, NoSuchSetting> {
        let AnyNode { deployment, server: Server { node, .. } } = self.node;
        if deployment.is_sentinel()
            && let Some(explanations) = self.sentinel_directive(deployment, node, name)
        {
            return Ok(explanations);
        }
        Ok(vec![match deployment.kind {
            NodeKind::Memcached => self.memcached_option(node, name)?,
            NodeKind::Server | NodeKind::Sentinel => self.directive(name)?,
        }])
    }

    /// Explains a directive of redis.conf. `facts` are what the catalog knows about it in the version of the node.
    fn directive(&self, name: &str) -> Result<Explanation<'m>, NoSuchSetting> {
        let target = self.node.target();
        let engine = target.engine;
        let versions = target.versions;
        let directive = catalog::directive(target, name);
        let facts = directive.and_then(|directive| directive.revisions_in(versions).last());
        // Module settings can be set without being in the catalog.
        if let Some(setting) = self.node.setting(facts.map_or(name, |facts| facts.name)) {
            return Ok(self.explain_setting(setting));
        }

        let Some(directive) = directive else {
            let similar = catalog::suggest(target, versions, name).first().copied();
            return Err(NoSuchSetting::Unknown { engine, similar });
        };
        let facts = directive
            .at(last_known_version(target))
            .ok_or(NoSuchSetting::NotInVersion { engine, versions })?;
        let AnyNode { deployment, server: Server { node, .. } } = self.node;
        let source = if deployment.is_server() && directive.name == REPLICAOF {
            SettingSource::ReplicaOf(deployment.initial_upstream(self.model, node))
        } else {
            self.invalid_or_unset(facts.name, facts.default)
        };
        Ok(Explanation { key: ExplainedKey::Plain(facts.name), source })
    }

    fn memcached_option(&self, node: &'m Node, name: &str) -> Result<Explanation<'m>, NoSuchSetting> {
        if let Some(setting) = node.config.settings.own.get(name) {
            return Ok(self.explain_setting(setting));
        }
        let engine = Engine::Memcached;
        let versions = self.node.target().versions;
        let Some(option) = memcached::option(name) else {
            let similar = memcached::suggest(versions, name).first().copied();
            return Err(NoSuchSetting::Unknown { engine, similar });
        };
        let facts =
            option.revisions_in(versions).last().ok_or(NoSuchSetting::NotInVersion { engine, versions })?;
        let source = self.invalid_or_unset(option.name, facts.default.or(Some("off")));
        Ok(Explanation { key: ExplainedKey::Plain(option.name), source })
    }

    /// Explains a `sentinel …` directive: once for each monitored deployment if it is set per primary, and otherwise once
    /// for each line. Returns `None` if `name` is not such a directive.
    fn sentinel_directive(
        &self,
        sentinel_set: &'m Deployment,
        node: &'m Node,
        name: &str,
    ) -> Option<Vec<Explanation<'m>>> {
        let target = &sentinel_set.target;
        let directive = sentinel::directive(target, name.trim_prefix("sentinel "))?;
        let facts = directive.revisions_in(target.versions).last()?;
        let mut explanations: Vec<_> = if directive.scope == SentinelScope::Primary {
            let monitors = self.model.monitored_deployments(sentinel_set);
            monitors
                .filter_map(|(deployment, _, monitor)| {
                    self.per_primary(facts, sentinel_set, deployment, monitor)
                })
                .collect()
        } else {
            let globals = node.config.sentinel_directives().filter(|setting| setting.name == facts.name);
            globals.map(|setting| explain_sentinel_setting(setting, None)).collect()
        };
        if explanations.is_empty() {
            let source = self.invalid_or_unset(facts.name, facts.default.or(Some("")));
            explanations.push(Explanation { key: ExplainedKey::SentinelGlobal(facts.name), source });
        }
        Some(explanations)
    }

    /// Explains a per-primary Sentinel setting for one monitored deployment. `None` if it has neither a value nor a
    /// default.
    fn per_primary(
        &self,
        facts: &'static SentinelFacts,
        sentinel_set: &'m Deployment,
        deployment: &'m Deployment,
        monitor: &'m Monitor,
    ) -> Option<Explanation<'m>> {
        let name = facts.name;
        if let Some(setting) = monitor.settings.get(name) {
            return Some(explain_sentinel_setting(setting, Some(monitor)));
        }
        let source = match (name, sentinel_set.login_for(monitor)) {
            _ if deployment.is_unknown(&[name]) => SettingSource::Invalid(monitor.settings.dropped_at(name)),
            (MONITOR, _) => {
                let node = deployment.initial_primary()?;
                let primary = Spanned::new(self.replication_address(deployment, node), node.span);
                SettingSource::Monitor { primary, quorum: monitor.quorum }
            }
            (AUTH_USER, Some(login)) => SettingSource::AuthUser(login.user.as_ref()?),
            (AUTH_PASS, Some(login)) => SettingSource::AuthPass(&login.password),
            _ => SettingSource::Unset { default: Some(facts.default?) },
        };
        Some(Explanation {
            key: ExplainedKey::SentinelPrimary { name, master_name: &monitor.master_name },
            source,
        })
    }

    fn explain_setting(&self, setting: &'m Setting) -> Explanation<'m> {
        let target = self.node.target();
        let default = if target.engine == Engine::Memcached {
            memcached::option(&setting.name)
                .and_then(|option| option.revisions_in(target.versions).last()?.default)
        } else {
            setting.directive.and_then(|directive| directive.at(last_known_version(target))?.default)
        };
        Explanation {
            key: ExplainedKey::Plain(&setting.name),
            source: SettingSource::Set { setting, default },
        }
    }

    /// The source of a setting that the model lacks: either its value was dropped as invalid, or it was never set.
    fn invalid_or_unset(&self, name: &str, default: Option<&'static str>) -> SettingSource<'m> {
        let AnyNode { deployment, server: Server { node, .. } } = self.node;
        if !deployment.is_unknown(&[name]) {
            return SettingSource::Unset { default };
        }
        SettingSource::Invalid(node.config.dropped_at(name))
    }

    fn replication_address(&self, deployment: &Deployment, node: &Node) -> (&'m str, u16) {
        (&self.model.host(node.host).address.value, deployment.replication_port(node))
    }
}

fn explain_sentinel_setting<'m>(setting: &'m Setting, monitor: Option<&'m Monitor>) -> Explanation<'m> {
    let key = match monitor {
        Some(monitor) => {
            ExplainedKey::SentinelPrimary { name: &setting.name, master_name: &monitor.master_name }
        }
        None => ExplainedKey::SentinelGlobal(&setting.name),
    };
    Explanation { key, source: SettingSource::Set { setting, default: None } }
}
