//! Builds the model of a cache that already exists on a managed service. Its values and ACL rules go
//! through the same parsers as those of a spec, and its nodes get the names that a spec would give them.

use cachewright_diagnostic::{Diagnostics, Owner, Sources, Span, Spanned};
use cachewright_servers::catalog::Target;
use cachewright_servers::names::{
    ACL_PUBSUB_DEFAULT, APPENDFSYNC, APPENDONLY, CLUSTER_ENABLED, MAXMEMORY, REQUIREPASS, SAVE,
};
use cachewright_servers::value::{SavePoint, SpecValue, Value};

use super::config::{ConfigContext, ConfigLevel, ConfigScope, MergedConfig};
use super::resolve::resolve;
use super::setting::{RawSetting, parse_value};
use super::target::lower_build;
use super::{hosts, managed};
use crate::lower::users::{UserInputs, users};
use crate::placement::MAX_SHARDS;
use crate::placement::slots::even_slots;
use crate::server::NO_ADDRESS_SUFFIX;
use crate::spec::{DeclaredModule, DeploymentSpec, HostSpec, Port, Replicas, TlsSpec, TopologyKind};
use crate::users::AclDialect;
use crate::{
    ConfigValue, Deployment, Derivation, Doubt, ExistingCache, Host, HostId, Model, Node, NodeId, NodeKind,
    Origin, ParameterFamily, Part, Persistence, Property, ServerConfig, ServerSet, Setting, SettingKey,
    Settings, Shard, ShardId, Topology, WrittenParameter,
};

/// Returns a model with one deployment. The caller sets its [`Model::knowledge`].
///
/// A service describes a cache by *parameters*, which are mostly settings of the server, and by *properties*, such as its
/// memory or password. This builds the nodes, turns both into settings, adds the users, and marks what is unknown.
pub fn lower_cache(cache: &ExistingCache, sources: &Sources, diagnostics: &mut Diagnostics) -> Model {
    let name = &cache.name;
    let version = cache.version;
    let target = Target::new(version.engine, version.catalog_version(), lower_build(None));
    let mut model = Model::new(name.value.clone(), name.span.shrink_to_start());
    let declared = declaration(cache);
    let tls = declared.topology.and_then(|topology| super::tls::tls(&declared, topology, &target));
    let servers = ServerSet { tls, ..ServerSet::new(NodeKind::Server, name.clone(), target, version.span) };
    let mut deployment = Deployment::new(servers, declared);
    add_nodes(cache, &mut deployment, &mut model.hosts);
    if let (Some(endpoint), Some(host)) = (&cache.details.endpoint, model.hosts.first_mut()) {
        diagnostics.extend(hosts::check_address(endpoint));
        host.address.clone_from(endpoint);
    }

    let context = ConfigContext {
        owner: Owner::Deployment(name),
        target: &target,
        version_span: version.span,
        sources,
        scope: ConfigScope::Server,
    };
    let parameters = cache.stated_parameters(&target);
    let mut config = MergedConfig::default();
    for parameter in &parameters.settings {
        add_parameter(&mut config, parameter, context, diagnostics);
    }
    add_properties(cache, &deployment, &mut config.settings);

    // The service runs replication, failover and backups itself, so no users are derived for them.
    let inputs = UserInputs {
        declared_users: &cache.users,
        keyspaces: &[],
        replication: None,
        certificate_user: None,
        sentinel_auth: None,
        observer: None,
        backup: None,
        proxy: None,
        samples_keys: false,
        platform: cache.platform,
        in_cluster: deployment.in_cluster(),
        is_watched: false,
        has_aof: super::derived::has_aof(&config.settings),
        target: &target,
        dialect: AclDialect::oldest(&target, config.settings.get(ACL_PUBSUB_DEFAULT)),
        requirepass: cache.password.as_ref(),
        deployment: name,
        sources,
    };
    deployment.users = users(&inputs, diagnostics).into();
    let doubts = config.doubts();
    super::set::complete(&mut deployment, config.settings, doubts);

    // `parameters.own` are those that only the service has, and not the server.
    let family = ParameterFamily::built_in(cache.service, &version.family);
    managed::lower(&mut deployment, family, version.value, &parameters.own, diagnostics);
    if let Some(managed) = &mut deployment.managed {
        managed.fewest_replicas = cache.fewest_replicas;
    }
    mark_unknown(cache, &mut deployment);
    model.deployments.push(deployment);
    model
}

/// The cache as a spec would declare it. Rules read this besides nodes and settings, and point at its spans.
fn declaration(cache: &ExistingCache) -> DeploymentSpec {
    let span = cache.name.span;
    let topology = match cache.shards {
        Some(_) => TopologyKind::Cluster,
        None if cache.replicas.value > 0 => TopologyKind::Replicated,
        None => TopologyKind::Standalone,
    };
    let modules = cache.modules.iter().filter_map(|name| DeclaredModule::named(Spanned::new(name, span)));
    let tls = cache.details.tls.unwrap_or(Spanned::new(true, span));
    DeploymentSpec {
        platform: Some(Spanned::new(cache.platform, span)),
        topology: Some(Spanned::new(topology, span)),
        shards: cache.shards.map(|shards| shards.map(i64::from)),
        replicas: (cache.replicas.value > 0).then(|| cache.replicas.map(Replicas::PerShard)),
        survives: cache.survives,
        modules: Some(Spanned::new(modules.collect(), span)),
        port: cache.port.map(|port| port.map(Port)),
        tls: tls.value.then(|| Spanned::new(TlsSpec::default(), tls.span)),
        managed: Some(Spanned::new(cache.details.clone(), span)),
        users: cache.users.clone(),
        ..DeploymentSpec::default()
    }
}

/// Adds each node with a host of its own, and sets the topology.
fn add_nodes(cache: &ExistingCache, deployment: &mut Deployment, hosts: &mut Vec<Host>) {
    let base = &ServerConfig::new(NodeKind::Server, deployment.target);
    let mut nodes = Vec::new();
    deployment.topology = match cache.shards {
        Some(count) => {
            let mut shards = Vec::new();
            for (slots, number) in even_slots(count.value.clamp(1, MAX_SHARDS)).into_iter().zip(1..) {
                let prefix = format!("{}-{number}", cache.name.value);
                let primary = add_shard(cache, &prefix, count.span, base, &mut nodes, hosts);
                let replicas = (primary + 1..=primary + usize::from(cache.replicas.value)).collect();
                shards.push(Shard { id: ShardId(number), primary, replicas, slots, has_pinned_slots: false });
            }
            Topology::Cluster { shards }
        }
        None if cache.replicas.value > 0 => Topology::Replicated {
            primary: add_shard(cache, &cache.name, cache.replicas.span, base, &mut nodes, hosts),
        },
        None => {
            add_shard(cache, &cache.name, cache.name.span, base, &mut nodes, hosts);
            Topology::Standalone
        }
    };
    deployment.nodes = nodes;
}

/// Adds a primary `PREFIX-0` and then its replicas, each with a host of its own. Returns the index of the primary.
fn add_shard(
    cache: &ExistingCache,
    prefix: &str,
    span: Span,
    base: &ServerConfig,
    nodes: &mut Vec<Node>,
    hosts: &mut Vec<Host>,
) -> usize {
    let port = cache.port.map_or(super::nodes::DEFAULT_PORT, |port| port.value);
    let primary = nodes.len();
    for index in 0..=cache.replicas.value {
        let name = format!("{prefix}-{index}");
        nodes.push(Node {
            id: NodeId(name.clone()),
            host: HostId(hosts.len()),
            span,
            port,
            config: base.clone(),
            runtime: None,
        });
        hosts.push(Host {
            address: Spanned::new(format!("{name}{NO_ADDRESS_SUFFIX}"), span),
            name: Spanned::new(name, span),
            spec: HostSpec::default(),
            platform: cache.platform,
        });
    }
    primary
}

/// Parses a parameter of the cache as the server setting with the same name.
fn add_parameter(
    config: &mut MergedConfig,
    WrittenParameter { name, value }: &WrittenParameter,
    context: ConfigContext<'_>,
    diagnostics: &mut Diagnostics,
) {
    let resolved = match resolve(name, context, diagnostics) {
        Ok(resolved) => resolved,
        Err(name) => {
            config.invalid_settings.insert(name);
            return;
        }
    };
    let texts = std::slice::from_ref(&value.value);
    let raw = RawSetting { name, span: value.span, line_spans: &[], texts, context };
    // No service has a parameter for a password. The reader has reported it, and its value must go no further.
    let parsed = if resolved.is_secret() {
        None
    } else {
        parse_value(&raw, &resolved, &SpecValue::Text(value), diagnostics)
    };
    config.add(None, ConfigLevel::Deployment, &raw, &[], &resolved, parsed);
}

/// Adds the settings that the service does not have as parameters, but as properties of the cache, such as its memory.
fn add_properties(cache: &ExistingCache, deployment: &Deployment, settings: &mut Settings) {
    if deployment.in_cluster() {
        let origin = Origin::Derived(Derivation::Topology, cache.name.span);
        set(settings, deployment, CLUSTER_ENABLED, ConfigValue::Known(Value::Bool(true)), origin);
    }
    if let Some(password) = &cache.password {
        let value = ConfigValue::from_reference(password.value.clone());
        set(settings, deployment, REQUIREPASS, value, Origin::Deployment(password.span));
    }
    if let Some(memory) = cache.memory {
        let value = ConfigValue::Known(Value::Bytes(memory.value));
        set(settings, deployment, MAXMEMORY, value, Origin::Deployment(memory.span));
    }

    let Some(Spanned { value: persistence, span }) = cache.persistence else { return };
    let origin = Origin::Deployment(span);
    // One save point if the cache takes snapshots, and otherwise none.
    let snapshots = Persistence::SNAPSHOTS.into_iter().filter(|(other, _)| *other == persistence);
    let points = snapshots.map(|(_, seconds)| SavePoint { seconds, changes: 1 }).collect();
    set(settings, deployment, SAVE, ConfigValue::Known(Value::Save(points)), origin);
    if matches!(persistence, Persistence::AofEverySecond | Persistence::AofEveryWrite) {
        set(settings, deployment, APPENDONLY, ConfigValue::Known(Value::Bool(true)), origin);
    }
    if persistence == Persistence::AofEveryWrite {
        set(settings, deployment, APPENDFSYNC, ConfigValue::Known(Value::Enum("always")), origin);
    }
}

/// Sets a directive, if the version of the deployment has it.
fn set(settings: &mut Settings, deployment: &Deployment, name: &str, value: ConfigValue, origin: Origin) {
    if deployment.lookup_directive(name).is_none() {
        return;
    }
    let target = &deployment.target;
    let value_span = if let Origin::Deployment(span) = origin { Some(span) } else { None };
    settings.set(Setting {
        value_span,
        ..Setting::new(&SettingKey::setting(target, name), target, value, origin)
    });
}

/// Records the properties and parameters whose values are unknown. Rules then skip them like invalid settings, and a
/// comparison does not mistake them for defaults.
fn mark_unknown(cache: &ExistingCache, deployment: &mut Deployment) {
    let Some(managed) = &mut deployment.managed else { return };
    let set = &mut deployment.set;
    for property in cache.unknown_properties() {
        managed.unknown.push(property);
        match property {
            // Rules that need the version declare that themselves.
            Property::Version => {}
            Property::Password => set.change_doubts(|doubts| doubts.add(REQUIREPASS, Doubt::Invalid)),
            Property::Users => _ = set.unknown_parts.insert(Part::Users),
            Property::Replicas => _ = set.unknown_parts.insert(Part::Replicas),
            _ => set.change_doubts(|doubts| doubts.add(property.name(), Doubt::Invalid)),
        }
    }
    for name in cache.unknown_parameters() {
        managed.values.hide_parameter(name);
        set.change_doubts(|doubts| doubts.add(name, Doubt::Invalid));
    }
    if cache.may_have_other_parameters() {
        managed.values.hide_unset_parameters();
        set.change_doubts(|doubts| doubts.add_about_all(Doubt::Invalid));
    }
}
