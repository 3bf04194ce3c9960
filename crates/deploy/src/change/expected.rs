//! The state that a server reports after a start with its rendered files. This is how `diff` compares two specs in the
//! same way as a spec with running servers.

use std::collections::BTreeMap;

use cachewright_live::{
    Identity, Instance, LiveSettings, MemcachedState, Monitored, NodeState, Observed, SentinelState,
    ServerState,
};
use cachewright_model::{
    AnyNode, Deployment, ExpectedValue, Model, Node, NodeKind, Setting, readable_config,
};
use cachewright_servers::catalog::sentinel::{SentinelScope, directives};
use cachewright_servers::catalog::{Target, directive};
use cachewright_servers::text::acl::Sensitive;

use super::group::roles;
use super::memcached;
use super::secrets::SecretCache;
use super::sentinel::{LOGLEVEL, has_name, loglevel, value_or_default};

/// The expected state of `node`. It is reported with the engine and version of `compared_with`, so that only settings
/// and users differ.
pub(crate) fn expected(
    model: &Model,
    node: &AnyNode<'_>,
    compared_with: &AnyNode<'_>,
    secrets: &SecretCache<'_>,
) -> NodeState {
    let target = *compared_with.target();
    let sentinel = node.deployment.is_sentinel();
    let identity =
        Identity { engine: target.engine, version: target.versions.last, fork: None, is_sentinel: sentinel };
    let AnyNode { deployment, node } = *node;
    match deployment.kind {
        NodeKind::Server => {
            NodeState::Server(Box::new(expected_server_state(deployment, node, target, identity, secrets)))
        }
        NodeKind::Sentinel => NodeState::Sentinel(Box::new(self::expected_sentinel_state(
            model, deployment, node, identity, secrets,
        ))),
        NodeKind::Memcached => {
            // Defaults differ between versions.
            let rows = memcached::expected_stats(node, deployment.target.versions.last).into_iter();
            let settings = Some(rows.map(|(name, row)| (name.to_owned(), row.printed)).collect());
            let observed = Observed::default();
            NodeState::Memcached(Box::new(MemcachedState { observed, settings, certificate: None, identity }))
        }
    }
}

fn expected_server_state(
    deployment: &Deployment,
    node: &Node,
    target: Target,
    identity: Identity,
    secrets: &SecretCache<'_>,
) -> ServerState {
    let mut settings = Vec::new();
    for row in readable_config(deployment, node, deployment.target.versions.last) {
        // Use the new engine's directive, because `identity.version` is a version number of that engine.
        let directive = directive(target, row.directive.name).unwrap_or(row.directive);
        let printed = match &row.expected {
            ExpectedValue::Value(value) | ExpectedValue::RuntimeDependent(_, Some(value)) => {
                value.to_config_get(directive, identity.version)
            }
            ExpectedValue::Secret(reference) => {
                secrets.get(reference).map(|secret| secret.0).unwrap_or_default()
            }
            ExpectedValue::RuntimeDependent(_, None) => continue,
        };
        // Other versions may use another name.
        let names = row.directive.revisions.iter().map(|facts| facts.name);
        settings.extend(names.map(|name| (name, printed.clone())));
    }
    ServerState {
        observed: Observed::default(),
        settings: Ok(settings.into_iter().collect()),
        users: Ok(Sensitive(Vec::new())),
        certificate: None,
        identity,
    }
}

fn expected_sentinel_state(
    model: &Model,
    set: &Deployment,
    sentinel: &Node,
    identity: Identity,
    secrets: &SecretCache<'_>,
) -> SentinelState {
    let version = identity.version;
    let supported_directives =
        || directives(set.target).iter().filter_map(|directive| Some((directive, directive.at(version)?)));
    let globals = set.global_directives_for(sentinel);
    let mut settings: BTreeMap<&str, Vec<u8>> = BTreeMap::new();
    for (directive, facts) in supported_directives()
        .filter(|(directive, facts)| directive.scope == SentinelScope::Global && facts.config_set)
    {
        let declared = globals.iter().find(|setting| has_name(directive, &setting.name)).copied();
        let secret = declared.and_then(Setting::secret).and_then(|reference| secrets.get(reference));
        let text =
            secret.map_or_else(|| value_or_default(declared, facts).as_bytes().to_vec(), |secret| secret.0);
        settings.insert(facts.name, text);
    }
    settings.extend(loglevel(set, sentinel, version).map(|level| (LOGLEVEL, level.into_bytes())));
    let mut monitored = BTreeMap::new();
    for (deployment, primary, monitor) in model.monitored_deployments(set) {
        let Some(primary) = deployment.nodes.get(primary) else { continue };
        let (host, port) = roles::monitored_address(model, deployment, primary);
        let mut fields = BTreeMap::from([("quorum".to_owned(), monitor.quorum.value.to_string())]);
        for (directive, facts) in supported_directives()
            .filter(|(directive, facts)| directive.scope == SentinelScope::Primary && facts.shown)
        {
            let declared = monitor.settings.list().find(|setting| has_name(directive, &setting.name));
            fields
                .entry(facts.name.to_owned())
                .or_insert_with(|| value_or_default(declared, facts).to_owned());
        }
        let primary = Instance { host, port, ..Instance::default() };
        let state = Monitored { primary, quorum: None, other_sentinels: None, options: fields, peers: None };
        monitored.insert(monitor.master_name.clone(), state);
    }
    SentinelState {
        observed: Observed { monitored: Some(Ok(monitored)), ..Observed::default() },
        settings: Ok(settings.into_iter().collect::<LiveSettings>()),
        users: Ok(Sensitive(Vec::new())),
        certificate: None,
        identity,
    }
}
