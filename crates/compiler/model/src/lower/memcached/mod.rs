//! Deployments of memcached: typed options by name, and options derived from host and port.

#[cfg(test)]
mod tests;

use cachewright_diagnostic::{Diagnostic, Span, Spanned, builtin};
use cachewright_servers::catalog::Engine;
use cachewright_servers::names::{LISTEN, PORT, USER};

use super::config::{ConfigContext, ConfigLevel, ConfigScope, merge_config};
use super::context::{Lowering, profile_configs};
use super::logins::observer;
use super::nodes::{BareNode, bare_nodes, report_no_hosts, report_undefined_nodes};
use super::service::service;
use super::target::target;
use super::{derived, memcached_option, per_node, set};
use crate::spec::MemcachedSpec;
use crate::{
    Deployment, Derivation, Doubt, Doubts, Host, Node, NodeKind, ServerConfig, ServerSet, Setting, Settings,
};

/// Lowers every deployment whose version is known.
pub(super) fn deployments(lowering: &mut Lowering<'_>) -> Vec<Deployment> {
    let spec = lowering.spec;
    let mut deployments: Vec<Deployment> = spec
        .memcached
        .iter()
        .filter_map(|(name, record)| deployment(lowering, name, &record.value))
        .collect();
    deployments.sort_by(|a, b| a.name.value.cmp(&b.name.value));
    deployments
}

/// Lowers one deployment. `None` if its version or its hosts are missing or invalid.
///
/// The options of each node are merged from the profiles, the deployment's `config` and the node's `config`. Then
/// `listen` and `port` are derived. Unlike a Redis node, a memcached node shares none of its options.
fn deployment(
    lowering: &mut Lowering<'_>,
    name: &Spanned<String>,
    spec: &MemcachedSpec,
) -> Option<Deployment> {
    if spec.hosts.is_none() {
        lowering.report_missing_hosts("memcached", name);
    }
    // Look up names even if the version is unknown, so that their hosts count as used.
    let bare_nodes = spec.hosts.as_ref().map(|hosts| {
        report_no_hosts(lowering, name, hosts);
        let bare_nodes =
            bare_nodes(lowering, &hosts.value, spec.port, NodeKind::Memcached.default_port(), &spec.nodes);
        let all_nodes_resolved = bare_nodes.len() == hosts.value.len();
        (bare_nodes, all_nodes_resolved)
    });
    let profiles = profile_configs(lowering, spec.profiles.as_ref().map_or(&[][..], |names| &names.value));
    let version = spec.version?;
    let build = spec.build.as_ref().map(|build| &build.value);
    let target = target(Engine::Memcached, version, build, &lowering.facts, lowering.diagnostics)?;
    let (bare_nodes, all_nodes_resolved) = bare_nodes?;

    let context = ConfigContext {
        owner: name.into(),
        target: &target,
        version_span: version.span,
        sources: lowering.sources,
        scope: ConfigScope::Memcached,
    };
    let mut shared = lowering.profile_cache.merge(&profiles, context, lowering.diagnostics);
    if let Some(config) = &spec.config {
        merge_config(&mut shared, None, ConfigLevel::Deployment, config, context, lowering.diagnostics);
    }

    let base = ServerConfig::new(NodeKind::Memcached, target);
    let mut doubts = Doubts::default();
    doubts.add_each(shared.invalid_settings.iter().cloned(), Doubt::Invalid);
    let as_deployment = spec.clone().into();
    if lowering.settings_unreadable(name, &as_deployment) {
        doubts.add_about_all(Doubt::Invalid);
    }
    let mut nodes = Vec::new();
    for bare in &bare_nodes {
        // `explicit` has what the spec writes. It is kept apart from `merged`, to detect conflicts with derived
        // options.
        let mut explicit = shared.clone();
        if let Some(node_spec) = spec.nodes.get(&bare.id.0) {
            if let Some(config) = &node_spec.config {
                merge_config(&mut explicit, None, ConfigLevel::Node, config, context, lowering.diagnostics);
            }
            if let Some(dir) = &node_spec.data_dir {
                lowering.diagnostics.push(no_data_dir(dir.span, context));
            }
        }
        let host = &lowering.hosts[bare.host.0];
        per_node::fill(&mut explicit, bare, host, context, lowering.diagnostics);
        let mut merged = explicit.clone();
        for setting in derived_options(bare, host, context) {
            derived::add_setting(&mut merged, &[&explicit], setting.into(), context, lowering.diagnostics);
        }
        memcached_option::report_conflicts(&merged, context, lowering.diagnostics);
        doubts.include(&merged.doubts());
        // `port = { override = … }` can replace the assigned port.
        let port = merged.settings.get(PORT).and_then(|port| u16::try_from(port.number()?).ok());
        nodes.push(Node { port: port.unwrap_or(bare.port), ..set::new_node(bare, &base, merged.settings) });
    }
    if all_nodes_resolved {
        let names: Vec<&str> = bare_nodes.iter().map(|bare| bare.id.0.as_str()).collect();
        report_undefined_nodes(lowering, name, &spec.nodes, &names);
    }

    let mut service = service(Engine::Memcached, name, spec.service.as_ref(), spec.install_dir.as_ref());
    // Unless `service` names a user, memcached's own `user` option does.
    let declared = spec.service.as_ref();
    if declared.is_none_or(|declared| declared.user.is_none())
        && let Some(user) = common_user(&nodes)
    {
        service.user = user;
        service.group = declared.and_then(|declared| Some(declared.group.as_ref()?.value.0.clone()));
    }
    let servers = ServerSet {
        nodes,
        all_nodes_resolved,
        ..ServerSet::new(NodeKind::Memcached, name.clone(), target, version.span)
    };
    let mut deployment = Deployment {
        service,
        observer: spec.observer.as_ref().and_then(observer),
        spec_partially_parsed: lowering.has_unreadable_layer,
        ..Deployment::new(servers, as_deployment)
    };
    set::complete(&mut deployment, Settings::default(), doubts);
    Some(deployment)
}

/// The `user` option, if all nodes agree on it. The service then runs as this user.
fn common_user(nodes: &[Node]) -> Option<String> {
    let user = |node: &Node| node.config.setting(USER)?.text().map(str::to_owned);
    let first = user(nodes.first()?)?;
    nodes.iter().all(|node| user(node).as_ref() == Some(&first)).then_some(first)
}

fn no_data_dir(span: Span, context: ConfigContext<'_>) -> Diagnostic {
    Diagnostic::new(builtin::MISPLACED_KEY, span, "memcached has no data directory")
        .help("remove `data-dir`; for storage on disk, use `ext_path` under `config`")
        .owned_by(context.owner)
}

/// The options derived from the host's address and the node's port. In a container, or on a host that only has a name,
/// memcached gets no `listen`, and so listens on all addresses.
fn derived_options(bare: &BareNode, host: &Host, context: ConfigContext<'_>) -> Vec<Setting> {
    let port =
        derived::setting_from_text(PORT, bare.port.to_string(), Derivation::Port, bare.port_span, context);
    let Some(ip) = host.listen_ip() else { return vec![port] };
    // Without brackets, memcached reads an IPv6 address as a host and a port.
    let address = if ip.contains(':') { format!("[{ip}]") } else { ip.to_owned() };
    let listen = if host.is_loopback() { address } else { format!("{address},127.0.0.1") };
    vec![
        derived::setting_from_text(LISTEN, listen, Derivation::ListenAddress, host.address.span, context),
        port,
    ]
}
