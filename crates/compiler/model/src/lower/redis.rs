//! Lowers the deployments of Redis and Valkey: places their nodes, merges their `config` tables, and adds their users
//! and derived settings.
//!
//! Settings are *explicit* if the spec writes them in a profile or a `config` table, and *derived* if they follow from
//! hosts, topology, TLS or users. Other kinds of deployments reuse the helpers for logins and profiles.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, builtin, quoted_list};
use cachewright_servers::catalog::managed::ServiceVersion;
use cachewright_servers::catalog::{Engine, VersionRange};
use cachewright_servers::names::ACL_PUBSUB_DEFAULT;

use super::config::{ConfigContext, ConfigLevel, ConfigScope, MergedConfig, merge_config};
use super::context::{Lowering, profiles};
use super::derived::{Persistence, Written, has_aof};
use super::logins::{login, observer, replication_login};
use super::nodes::{
    BareNode, DEFAULT_PORT, NodeLayout, bare_nodes, declared_data_dir, report_no_hosts,
    report_undefined_nodes, require_key,
};
use super::references::ReferenceKind;
use super::service::service;
use super::target::target;
use super::tls::{needs_tls_table, tls};
use super::{
    backup, certificate_login, derived, managed, modules, per_node, replica_of, sentinel_example, set,
};
use crate::lower::users::{UserInputs, users};
use crate::spec::variables::PORT;
use crate::spec::{ConfigTable, DeploymentSpec, HostEntry, Platform, Replicas, TopologyKind};
use crate::users::AclDialect;
use crate::{
    Backup, Deployment, Doubt, Doubts, Host, HostId, Login, Monitor, Node, NodeKind, Part, ServerConfig,
    ServerSet, Settings, Tls, Topology,
};

/// Lowers every deployment whose engine, version and topology are known.
pub(super) fn deployments(lowering: &mut Lowering<'_>) -> Vec<Deployment> {
    let spec = lowering.spec;
    let redis = spec.redis.iter().map(|(name, record)| (Engine::Redis, name, record));
    let valkey = spec.valkey.iter().map(|(name, record)| (Engine::Valkey, name, record));
    let mut deployments: Vec<Deployment> = redis
        .chain(valkey)
        .filter_map(|(engine, name, record)| deployment(lowering, engine, name, record))
        .collect();
    for deployment in &mut deployments {
        deployment.replica_of = replica_of::lower(lowering, deployment);
    }
    deployments.sort_by(|a, b| a.name.value.cmp(&b.name.value));
    deployments
}

/// The name of the sentinels that watch a deployment. They count as used from now on.
fn referenced_sentinels<'s>(
    lowering: &mut Lowering<'_>,
    spec: &'s DeploymentSpec,
) -> Option<&'s Spanned<String>> {
    let set = spec.sentinel.as_ref()?.sentinel_set.as_ref()?;
    lowering.references.record(ReferenceKind::Sentinels, set);
    Some(set)
}

/// Reports the tables under `nodes` that name no node, unless a mistake has left some nodes unknown.
fn check_node_names(
    lowering: &mut Lowering<'_>,
    name: &Spanned<String>,
    spec: &DeploymentSpec,
    layout: &NodeLayout,
) {
    if layout.all_nodes_resolved {
        let names: Vec<&str> = layout.bare_nodes.iter().map(|bare| bare.id.0.as_str()).collect();
        report_undefined_nodes(lowering, name, &spec.nodes, &names);
    }
}

/// Lowers one deployment:
///
/// 1. Creates its nodes, and determines the target version.
/// 2. Merges its explicit settings.
/// 3. Builds its ACL users.
/// 4. Adds the derived settings that all nodes share, and then lowers each node.
/// 5. On a managed service, translates the settings into the service's parameters.
///
/// Returns `None` if a mistake in the spec leaves its version or its nodes unknown.
fn deployment(
    lowering: &mut Lowering<'_>,
    engine: Engine,
    name: &Spanned<String>,
    record: &Spanned<DeploymentSpec>,
) -> Option<Deployment> {
    let spec = &record.value;
    let platform = spec.platform();
    // Look up names even if the version or a host is unknown, so that they count as used.
    let sentinel_set = referenced_sentinels(lowering, spec);
    let layout = spec.topology.and_then(|topology| place(lowering, name, record, topology));
    let profiles = profiles(lowering, spec);
    let (version, offered) = catalog_version(platform, engine, spec.version?, lowering.diagnostics)?;
    let mut target = target(engine, version, spec.build.as_deref(), &lowering.facts, lowering.diagnostics)?;
    target.build.modules = modules::features(spec);

    let backup = own_backup(lowering, name, spec);

    // Mistakes in settings are reported even if the nodes are unknown.
    let context = ConfigContext {
        owner: name.into(),
        target: &target,
        version_span: version.span,
        sources: lowering.sources,
        scope: ConfigScope::Server,
    };
    let mut explicit = explicit_config(lowering, &profiles, spec, context);
    let (topology, layout) = spec.topology.zip(layout)?;

    let tls = tls(spec, topology, &target);
    let replication = spec.replication.as_ref().and_then(replication_login);
    let certificate_user = certificate_login::user(lowering, name, spec, tls.as_ref(), &target);
    let observer = spec.observer.as_ref().and_then(observer);

    let lacks_tls_table = needs_tls_table(lowering, name, spec, topology, &target);
    if lacks_tls_table {
        lowering.diagnostics.extend(derived::check_explicit_tls(&mut explicit, context));
    }
    let sentinel_auth = sentinel_set.and_then(|set| sentinel_login(lowering, set));
    let persistence = Written { spec, layers: &[&explicit] }.persistence();
    let (proxy, requirepass) = (spec.proxy_login(), explicit.requirepass());
    let inputs = UserInputs {
        declared_users: &spec.users,
        keyspaces: &lowering.keyspaces,
        replication: replication.as_ref(),
        certificate_user: certificate_user.as_ref(),
        sentinel_auth: sentinel_auth.as_ref(),
        observer: observer.as_ref(),
        backup: backup.as_ref(),
        proxy: proxy.as_ref(),
        samples_keys: spec.observer.as_ref().and_then(|table| table.analyze).is_some_and(|on| on.value),
        platform,
        in_cluster: topology.value == TopologyKind::Cluster,
        is_watched: topology.value == TopologyKind::Sentinel,
        has_aof: has_aof(&explicit.settings) || persistence == Persistence::AppendOnlyFile,
        target: &target,
        dialect: AclDialect::oldest(&target, explicit.settings.get(ACL_PUBSUB_DEFAULT)),
        requirepass: requirepass.as_ref(),
        deployment: name,
        sources: lowering.sources,
    };
    let users = users(&inputs, lowering.diagnostics);

    let hosts = layout.bare_nodes.iter().map(|node| &lowering.hosts[node.host.0]);
    let node_context = NodeContext {
        announces_names: topology.value == TopologyKind::Cluster
            && derived::can_announce_names(&target, hosts),
        nodes_on_machine: &nodes_on_machine(&layout, &lowering.hosts),
        spec,
        topology,
        tls: tls.as_ref(),
        lacks_tls_table,
        name,
        context,
        explicit: &explicit,
        first_user_span: derived::first_user_span(&users),
        layout: &layout,
        base: &ServerConfig::new(NodeKind::Server, target),
    };
    let shared = shared_settings(lowering, &node_context, replication.as_ref(), certificate_user.as_ref());
    let mut doubts = explicit.doubts();
    let nodes =
        layout.bare_nodes.iter().map(|bare| node(lowering, &node_context, bare, &mut doubts)).collect();
    let has_login = replication.is_some() || certificate_user.is_some();
    let mut unknown_parts = lowering.unreadable_parts(name, spec);
    unknown_parts.extend(invalid_parts(spec, has_login, tls.is_some()));
    if lowering.settings_unreadable(name, spec) {
        doubts.add_about_all(Doubt::Invalid);
    }
    check_node_names(lowering, name, spec, &layout);

    let servers = ServerSet {
        topology: layout.topology,
        nodes,
        all_nodes_resolved: layout.all_nodes_resolved,
        users: users.into(),
        certificate_user,
        tls,
        unknown_parts,
        ..ServerSet::new(NodeKind::Server, name.clone(), target, version.span)
    };
    let mut deployment = Deployment {
        service: service(engine, name, spec.service.as_ref(), spec.install_dir.as_ref()),
        spec_partially_parsed: lowering.has_unreadable_layer,
        replication,
        observer,
        backup,
        ..Deployment::new(servers, spec.clone())
    };
    set::complete(&mut deployment, shared.settings, doubts);
    if let Some(version) = offered {
        lower_on_service(lowering, &mut deployment, version);
    }
    Some(deployment)
}

/// `None` on a managed service, which makes its own backups.
fn own_backup(lowering: &mut Lowering<'_>, name: &Spanned<String>, spec: &DeploymentSpec) -> Option<Backup> {
    if spec.platform().is_managed() {
        return None;
    }
    backup::backup(lowering, name, spec.backup.as_ref()?)
}

/// The settings that the spec writes for all nodes: those of the profiles, and then the deployment's own.
fn explicit_config<'a>(
    lowering: &mut Lowering<'a>,
    profiles: &[&'a ConfigTable],
    spec: &DeploymentSpec,
    context: ConfigContext<'_>,
) -> MergedConfig {
    let mut explicit = lowering.profile_cache.merge(profiles, context, lowering.diagnostics);
    if let Some(config) = &spec.config {
        merge_config(&mut explicit, None, ConfigLevel::Deployment, config, context, lowering.diagnostics);
    }
    if spec.platform().is_managed() {
        per_node::refuse(&mut explicit, context, lowering.diagnostics);
    }
    explicit
}

/// The tables that the spec has, but that a mistake has kept from becoming a login or TLS settings.
fn invalid_parts(spec: &DeploymentSpec, has_login: bool, has_tls: bool) -> impl Iterator<Item = Part> {
    let replication = (spec.replication.is_some() && !has_login).then_some(Part::Replication);
    replication.into_iter().chain((spec.tls.is_some() && !has_tls).then_some(Part::Tls))
}

/// Translates the settings of a deployment into the parameters of its managed service.
fn lower_on_service(
    lowering: &mut Lowering<'_>,
    deployment: &mut Deployment,
    version: &'static ServiceVersion,
) {
    let Some(service) = deployment.platform.service() else { return };
    let family = lowering.facts.family(service, &version.family);
    let parameters = managed::declared_parameters(deployment, lowering.diagnostics);
    managed::lower(deployment, family, version, &parameters, lowering.diagnostics);
    lowering.diagnostics.extend(managed::missing_node_type(deployment));
}

/// The written and the derived settings that all nodes of a deployment have.
fn shared_settings(
    lowering: &mut Lowering<'_>,
    &NodeContext { spec, topology, tls, name, context, explicit, .. }: &NodeContext<'_>,
    replication: Option<&Login>,
    certificate_user: Option<&Spanned<String>>,
) -> MergedConfig {
    let mut settings = derived::deployment_settings(spec, topology, replication, tls);
    settings.extend(certificate_user.map(derived::certificate_logins));
    settings.extend(derived::defaults(explicit, spec, topology.value));
    settings.extend(modules::loadmodule(name, spec, context.target.engine, lowering.diagnostics));
    settings.retain(|setting| !spec.platform().is_managed() || derived::is_managed_setting(setting));
    let mut shared = explicit.clone();
    derived::add(lowering, &mut shared, &[explicit], settings, context);
    shared
}

/// The version to look up in our catalog and, on a managed service, the service's entry for it. `None` if the service
/// does not offer the version.
fn catalog_version(
    platform: Platform,
    engine: Engine,
    version: Spanned<VersionRange>,
    diagnostics: &mut Diagnostics,
) -> Option<(Spanned<VersionRange>, Option<&'static ServiceVersion>)> {
    let Some(service) = platform.service() else { return Some((version, None)) };
    let offered =
        managed::service_version(service, engine, version).map_err(|error| diagnostics.push(*error)).ok()?;
    Some((Spanned::new(offered.catalog_version(), version.span), Some(offered)))
}

/// The credentials that the sentinels of this set log in with.
fn sentinel_login(lowering: &Lowering<'_>, set: &str) -> Option<Login> {
    login(lowering.spec.sentinels.get(set)?.auth.as_ref()?)
}

/// Creates the nodes that the topology asks for. Returns `None` if a mistake in the spec prevents that.
fn place(
    lowering: &mut Lowering<'_>,
    name: &Spanned<String>,
    record: &Spanned<DeploymentSpec>,
    topology: Spanned<TopologyKind>,
) -> Option<NodeLayout> {
    report_misplaced_keys(lowering, name, record, topology);
    if topology.value == TopologyKind::Sentinel {
        report_missing_sentinels(lowering, name, record, topology);
    }
    let spec = &record.value;
    let hosts: Vec<Spanned<String>> = match topology.value {
        TopologyKind::Standalone => {
            let hosts = require_key(lowering, spec.hosts.as_ref(), "hosts", name, topology)?;
            report_no_hosts(lowering, name, hosts);
            hosts.value.clone()
        }
        TopologyKind::Cluster => return super::cluster::place(lowering, name, spec, topology),
        TopologyKind::Replicated | TopologyKind::Sentinel => {
            let primary =
                require_key(lowering, spec.initial_primary.as_ref(), "initial-primary", name, topology);
            let replicas = match &spec.replicas {
                Some(Spanned { value: Replicas::Hosts(hosts), .. }) => hosts.clone(),
                Some(Spanned { value: Replicas::PerShard(_), span }) => {
                    let title = format!("`replicas` of `{}` must be a list of hosts", name.value);
                    let diagnostic = Diagnostic::new(builtin::WRONG_TYPE, *span, title);
                    lowering.diagnostics.push(
                        diagnostic
                            .help("a number of replicas is for clusters, and for platforms without hosts")
                            .owned_by(name),
                    );
                    return None;
                }
                None => Vec::new(),
            };
            let mut hosts = vec![primary?.clone()];
            hosts.extend(replicas);
            hosts
        }
    };

    let bare_nodes = bare_nodes(lowering, &hosts, spec.port, DEFAULT_PORT, &spec.nodes);
    let all_nodes_resolved = bare_nodes.len() == hosts.len() && !lowering.replicas_unreadable(name, spec);
    // The initial primary is the first node, so it is unknown if the first host is undefined.
    let primary_known = all_nodes_resolved
        || lowering.hosts.iter().any(|host| host.name.value == HostEntry::parse(&hosts[0]).name());
    let topology = match topology.value {
        TopologyKind::Replicated if primary_known => Topology::Replicated { primary: 0 },
        TopologyKind::Sentinel if primary_known => {
            Topology::Sentinel { primary: 0, monitor: lower_monitor(name, spec)? }
        }
        TopologyKind::Standalone => Topology::Standalone,
        _ => return None,
    };
    Some(NodeLayout { bare_nodes, topology, all_nodes_resolved })
}

/// Reports keys that do not apply to this topology.
fn report_misplaced_keys(
    lowering: &mut Lowering<'_>,
    name: &Spanned<String>,
    record: &Spanned<DeploymentSpec>,
    topology: Spanned<TopologyKind>,
) {
    use TopologyKind::{Cluster, Replicated, Sentinel, Standalone};

    let spec = &record.value;
    // Each key, where it is written, and the topologies that it applies to.
    let keys: [(&str, Option<Span>, &[TopologyKind]); 7] = [
        ("count", spec.count.map(|field| field.span), &[Standalone]),
        ("hosts", spec.hosts.as_ref().map(|field| field.span), &[Standalone, Cluster]),
        ("initial-primary", spec.initial_primary.as_ref().map(|field| field.span), &[Replicated, Sentinel]),
        ("replicas", spec.replicas.as_ref().map(|field| field.span), &[Replicated, Sentinel, Cluster]),
        ("shards", spec.shards.as_ref().map(|field| field.span), &[Cluster]),
        ("sentinel", spec.sentinel.as_ref().map(|field| field.span), &[Sentinel]),
        ("pins", spec.pins.entries().next().map(|field| field.name.span), &[Cluster]),
    ];
    for (key, span, topologies) in keys {
        let Some(span) = span else { continue };
        if topologies.contains(&topology.value) {
            continue;
        }
        let words: Vec<&str> = topologies.iter().map(|topology| topology.name()).collect();
        let title = format!("`{key}` has no meaning with `topology = \"{}\"`", topology.value.name());
        lowering.diagnostics.push(
            Diagnostic::new(builtin::MISPLACED_KEY, span, title)
                .related(topology.span, "the topology is set here")
                .help(format!("remove it: it is only for {}", quoted_list(&words)))
                .owned_by(name),
        );
    }
}

/// Reports a deployment with `topology = "sentinel"` that names no sentinels.
fn report_missing_sentinels(
    lowering: &mut Lowering<'_>,
    name: &Spanned<String>,
    spec: &DeploymentSpec,
    topology: Spanned<TopologyKind>,
) {
    let names_set = spec.sentinel.as_ref().is_some_and(|table| table.sentinel_set.is_some());
    if lowering.has_unreadable_layer || names_set {
        return;
    }
    let missing = if spec.sentinel.is_none() && !lowering.has_raw_key(name, "sentinel") {
        "`sentinel`"
    } else if lowering.spec.sentinels.is_empty() {
        "a set of sentinels"
    } else {
        // The `sentinel` table is invalid or lacks `set`, which decoding reports.
        return;
    };
    let title = format!("`{}` needs {missing} with `topology = \"sentinel\"`", name.value);
    let mut diagnostic = Diagnostic::new(builtin::MISSING_KEY, name.span, title)
        .related(topology.span, "the topology is set here")
        .owned_by(name);
    diagnostic.help = sentinel_example::help(lowering.spec, spec);
    lowering.diagnostics.push(diagnostic);
}

/// How sentinels monitor the deployment. Its settings are added later, once the version of the sentinels is known.
fn lower_monitor(name: &Spanned<String>, spec: &DeploymentSpec) -> Option<Monitor> {
    let table = spec.sentinel.as_ref()?;
    let set = table.sentinel_set.clone()?;
    let master_name = table.master_name.as_ref().unwrap_or(name).value.clone();
    Some(Monitor {
        sentinel_set: set,
        quorum: table.quorum?,
        master_name,
        settings: Settings::default(),
        misread_settings: BTreeSet::new(),
        uses_certificate: false,
    })
}

/// What the nodes of one deployment share while they are lowered.
struct NodeContext<'a> {
    spec: &'a DeploymentSpec,
    topology: Spanned<TopologyKind>,
    tls: Option<&'a Tls>,
    /// See [`needs_tls_table`].
    lacks_tls_table: bool,
    name: &'a Spanned<String>,
    context: ConfigContext<'a>,
    explicit: &'a MergedConfig,
    /// The origin of the first ACL user.
    first_user_span: Option<Span>,
    layout: &'a NodeLayout,
    /// The configuration of a node without any setting.
    base: &'a ServerConfig,
    /// See [`derived::can_announce_names`].
    announces_names: bool,
    nodes_on_machine: &'a BTreeMap<Machine, usize>,
}

/// Where nodes have the same directories. All loopback addresses are one machine.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Machine {
    Local,
    Host(HostId),
}

impl Machine {
    fn of(node: &BareNode, hosts: &[Host]) -> Self {
        if hosts[node.host.0].is_loopback() { Machine::Local } else { Machine::Host(node.host) }
    }
}

fn nodes_on_machine(layout: &NodeLayout, hosts: &[Host]) -> BTreeMap<Machine, usize> {
    let mut counts = BTreeMap::new();
    for node in &layout.bare_nodes {
        *counts.entry(Machine::of(node, hosts)).or_default() += 1;
    }
    counts
}

/// Lowers one node, and adds the invalid settings in its own `config` to `doubts`.
fn node(
    lowering: &mut Lowering<'_>,
    node_context: &NodeContext<'_>,
    bare: &BareNode,
    doubts: &mut Doubts,
) -> Node {
    let NodeContext {
        spec,
        topology,
        tls,
        lacks_tls_table,
        name,
        context,
        explicit,
        first_user_span,
        layout,
        base,
        announces_names,
        nodes_on_machine,
    } = *node_context;
    let bare_nodes = &layout.bare_nodes;
    let platform = spec.platform();

    let node_spec = spec.nodes.get(&bare.id.0);
    let mut node_explicit = explicit.for_node();
    if let Some(config) = node_spec.and_then(|node| node.config.as_ref()) {
        merge_config(
            &mut node_explicit,
            Some(&explicit.settings),
            ConfigLevel::Node,
            config,
            context,
            lowering.diagnostics,
        );
    }
    let host = &lowering.hosts[bare.host.0];
    per_node::fill(&mut node_explicit, bare, host, context, lowering.diagnostics);
    if lacks_tls_table {
        let diagnostic = derived::check_explicit_tls(&mut node_explicit, context);
        lowering.diagnostics.extend(diagnostic);
    }
    doubts.include(&node_explicit.doubts());

    let mut data_dir =
        declared_data_dir(bare, host, platform, &spec.nodes, spec.data_dir.as_ref(), lowering.diagnostics);
    if data_dir.is_none() && !platform.has_plain_files() {
        data_dir = Some(Spanned::new(
            format!("/var/lib/{}/{}-{}", context.target.engine, name.value, bare.port),
            name.span,
        ));
    }
    let inputs = derived::NodeInputs {
        bare,
        host,
        tls: tls.zip(spec.tls.as_deref()),
        target: context.target,
        data_dir,
    };

    let mut merged = node_explicit.clone();
    // A managed service chooses its own ports and paths.
    if !platform.is_managed() {
        let mut derived_settings = derived::listen_and_dir_settings(&inputs);
        derived_settings.extend(derived::announced_address(host, topology.value));
        if announces_names {
            derived_settings.extend(derived::announced_name(&inputs));
        }
        // A plain file has the users in `user` lines.
        if !platform.has_plain_files()
            && let (Some(dir), Some(span)) = (&inputs.data_dir, first_user_span)
        {
            derived_settings.push(derived::acl_file(&spec.work_dir(dir, bare.port), span));
        }
        let has_own_dir = node_spec.is_some_and(|node| node.data_dir.is_some())
            || spec.data_dir.as_ref().is_some_and(|dir| dir.0.contains(PORT));
        let has_neighbors = nodes_on_machine[&Machine::of(bare, &lowering.hosts)] > 1;
        let may_share_dir = platform.has_plain_files() && !has_own_dir && has_neighbors;
        if may_share_dir {
            derived_settings.extend(derived::data_file_names(bare, topology.value));
        }
        let layers = [&node_explicit, explicit];
        let written = Written { spec, layers: &layers };
        derived_settings.extend(written.persistence_settings(name.span, may_share_dir.then_some(&bare.id)));
        derived_settings.extend(written.partition_settings(
            &layout.topology,
            bare_nodes.len(),
            context.target,
            topology.span,
        ));
        derived::add(lowering, &mut merged, &layers, derived_settings, context);
    }
    set::new_node(bare, base, merged.settings)
}

#[cfg(test)]
mod tests {
    use crate::testing::{lower_spec, rule_names};

    fn spec(hosts: &str, more: &str) -> String {
        format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
             [redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = {hosts}\n{more}"
        )
    }

    #[test]
    fn invalid_node_settings_are_recorded() {
        let compiled =
            lower_spec(&spec("[\"a\", \"b\"]", "nodes.b.config.hz = \"often\"\nconfig.save = \"x\"\n"), &[]);
        let doubts = &compiled.model.unwrap().deployments[0].doubts;
        assert_eq!(doubts.iter().map(|(name, _)| name).collect::<Vec<_>>(), ["hz", "save"]);
    }

    #[test]
    fn deployments_cannot_use_the_directory_of_a_sentinel_set() {
        let more = "[redis.sentinels-main]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"b\"]\n\
                    [sentinels.main]\nversion = \"7.2\"\nhosts = [\"b\"]\n";
        assert_eq!(rule_names(&spec("[\"a\"]", more)), ["duplicate-name", "unused-sentinels"]);
    }

    #[test]
    fn deployments_need_a_host() {
        assert_eq!(rule_names(&spec("[]", "")), ["unused-host", "unused-host", "invalid-field"]);
    }

    #[test]
    fn running_out_of_ports_is_reported() {
        // More nodes on one host than there are ports.
        let hosts = format!("[{}\"b\"]", "\"a\", ".repeat(66_000));
        assert!(rule_names(&spec(&hosts, "")).iter().all(|rule| *rule == "invalid-field"));
    }

    #[test]
    fn a_password_in_a_user_line_is_a_literal_secret() {
        let user = |rules: &str| rule_names(&spec("[\"a\", \"b\"]", &format!("config.user = {rules}\n")));
        assert_eq!(user("\"app on >hunter2 ~* +@all\""), ["literal-secret"]);
        assert_eq!(user("[\"app on ~*\", \"b off <hunter2\"]"), ["literal-secret"]);
        assert_eq!(user("\"app off ~* +@all\""), [""; 0]);
    }
}
