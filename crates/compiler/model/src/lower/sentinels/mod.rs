//! Lowers sentinel sets, and their settings for each deployment that they monitor.
//!
//! A sentinel set becomes a [`Deployment`] of its own. Its sentinel.conf has three kinds of lines, which are kept
//! apart:
//!
//! - redis.conf directives, such as `port`. They are *explicit* if the spec writes them, and otherwise derived.
//! - *global* `sentinel …` directives, such as `announce-ip`.
//! - `sentinel …` directives for one monitored primary, which are stored with the monitored deployment.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use cachewright_diagnostic::{Diagnostic, Owner, Span, Spanned, builtin};
use cachewright_servers::catalog::sentinel::{SentinelScope, behaviour, directive};
use cachewright_servers::catalog::{Engine, Target};
use cachewright_servers::names::{
    ACL_PUBSUB_DEFAULT, ACLFILE, ANNOUNCE_HOSTNAMES, ANNOUNCE_IP, AUTH_PASS, AUTH_USER, REPLICA_ANNOUNCE_IP,
    REQUIREPASS, RESOLVE_HOSTNAMES, SENTINEL_PASS, SENTINEL_USER, USER,
};
use cachewright_servers::value::Value;

use super::config::{ConfigContext, ConfigLevel, ConfigScope, MergedConfig, merge_config};
use super::context::Lowering;
use super::logins::{login, observer};
use super::nodes::{BareNode, bare_nodes, declared_data_dir, report_no_hosts, report_undefined_nodes};
use super::service::service;
use super::target::target;
use super::{derived, per_node, sentinel_setting, set};
use crate::lower::users::sentinel_users;
use crate::peers::is_host;
use crate::spec::{ConfigTable, SentinelsSpec};
use crate::users::{AclDialect, DEFAULT_USER};
use crate::{
    ConfigValue, Deployment, Derivation, Doubt, Doubts, Host, Login, Node, NodeKind, Origin, Part,
    ServerConfig, ServerSet, Setting, Settings, Tls, Topology, sentinels_dir,
};

/// Lowers every sentinel set whose version is known, and completes the settings of the monitored deployments.
pub(super) fn lower_sentinel_sets(
    lowering: &mut Lowering<'_>,
    deployments: &mut [Deployment],
) -> Vec<Deployment> {
    let spec = lowering.spec;
    let mut sets = Vec::new();
    for (name, record) in spec.sentinels.iter() {
        let Some(set) = lower_sentinel_set(lowering, name, record, deployments) else { continue };
        for monitored in deployments.iter_mut().filter(|deployment| is_monitored_by(deployment, name)) {
            lower_monitor_settings(lowering, &set, record, monitored);
        }
        sets.push(set);
    }
    sets.sort_by(|a, b| a.name.value.cmp(&b.name.value));
    sets
}

fn is_monitored_by(deployment: &Deployment, set: &str) -> bool {
    matches!(&deployment.topology, Topology::Sentinel { monitor, .. } if monitor.sentinel_set.value == set)
}

/// Lowers one set: first the settings and users that its sentinels share, then each sentinel. `deployments` are all
/// Redis and Valkey deployments; those that it monitors decide its default engine, TLS and the use of host names.
///
/// Returns `None` if its version or its hosts are missing or invalid.
fn lower_sentinel_set(
    lowering: &mut Lowering<'_>,
    name: &Spanned<String>,
    spec: &SentinelsSpec,
    deployments: &[Deployment],
) -> Option<Deployment> {
    if spec.hosts.is_none() {
        lowering.report_missing_hosts("sentinels", name);
    }
    // Look up hosts even if the version is unknown, so that they count as used.
    let bare_nodes = spec.hosts.as_ref().map(|hosts| {
        report_no_hosts(lowering, name, hosts);
        let bare_nodes =
            bare_nodes(lowering, &hosts.value, spec.port, NodeKind::Sentinel.default_port(), &spec.nodes);
        let all_hosts_resolved = bare_nodes.len() == hosts.value.len();
        (bare_nodes, all_hosts_resolved)
    });
    let version = spec.version?;
    let engine = spec.engine.map_or_else(|| default_engine(deployments, name), |engine| engine.value.into());
    let build = spec.build.as_ref().map(|build| &build.value);
    let target = target(engine, version, build, &lowering.facts, lowering.diagnostics)?.as_sentinel();
    let (bare_nodes, all_hosts_resolved) = bare_nodes?;

    let context = ConfigContext {
        owner: Owner::Sentinels(name),
        target: &target,
        version_span: version.span,
        sources: lowering.sources,
        scope: ConfigScope::Server,
    };
    let sentinel_context =
        ConfigContext { scope: ConfigScope::Sentinel(name, SentinelScope::Global), ..context };
    let tls = if target.build.tls { lower_tls(spec, name, deployments) } else { None };

    // One `config` table has both redis.conf directives (`explicit`) and `sentinel …` directives (`global`).
    let mut explicit = MergedConfig::default();
    let mut global = MergedConfig::default();
    if let Some(config) = &spec.config {
        let (sentinel_config, server_config) = split_config(&config.value, context);
        let level = ConfigLevel::Deployment;
        merge_config(&mut explicit, None, level, &server_config, context, lowering.diagnostics);
        merge_config(&mut global, None, level, &sentinel_config, sentinel_context, lowering.diagnostics);
    }
    enable_hostnames(lowering, &mut global, deployments, sentinel_context);

    let observer = spec.observer.as_ref().and_then(observer);
    let auth = spec.auth.as_ref().and_then(login);
    let admin = auth.as_ref().filter(|auth| is_own_login(auth, spec, &explicit, &target));
    if let Some(admin) = admin {
        add_peer_login(&mut global, admin, sentinel_context);
    }
    let valid_observer =
        observer.as_ref().filter(|observer| check_observer(lowering, observer, spec, &explicit, context));
    let proxies = proxy_logins(spec, name, &target, deployments);
    let requirepass = explicit.requirepass();
    let users = sentinel_users(
        admin,
        valid_observer,
        &proxies,
        &target,
        AclDialect::oldest(&target, explicit.settings.get(ACL_PUBSUB_DEFAULT)),
        requirepass.as_ref(),
        lowering.diagnostics,
    );
    let mut shared = explicit.clone();
    derived::add(lowering, &mut shared, &[&explicit], derived_tls_settings(spec, tls.as_ref()), context);

    let mut base = ServerConfig::new(NodeKind::Sentinel, target);
    base.sentinel_directives_mut().shared = Arc::new(global.settings.clone());
    let node_context = SentinelSetContext {
        base: &base,
        spec,
        name,
        context,
        tls: tls.as_ref(),
        explicit_config: &explicit,
        global_directives: &global,
        first_user_span: derived::first_user_span(&users),
    };
    let mut invalid = explicit.invalid_settings.clone();
    let nodes =
        bare_nodes.iter().map(|bare| lower_sentinel(lowering, &node_context, bare, &mut invalid)).collect();
    if all_hosts_resolved {
        let names: Vec<&str> = bare_nodes.iter().map(|bare| bare.id.0.as_str()).collect();
        report_undefined_nodes(lowering, name, &spec.nodes, &names);
    }

    let mut doubts = Doubts::default();
    doubts.add_each(invalid.into_iter().chain(global.invalid_settings), Doubt::Invalid);
    let mut sentinels = ServerSet {
        nodes,
        all_nodes_resolved: all_hosts_resolved,
        auth,
        users: users.into(),
        tls,
        ..ServerSet::new(NodeKind::Sentinel, name.clone(), target, version.span)
    };
    if lowering.auth_unreadable(name, spec) || (spec.auth.is_some() && sentinels.auth.is_none()) {
        sentinels.unknown_parts.insert(Part::Auth);
    }
    if spec.tls.is_some() && tls.is_none() {
        sentinels.unknown_parts.insert(Part::Tls);
    }
    let mut deployment = Deployment {
        service: service(engine, &sentinels_dir(name), spec.service.as_ref(), spec.install_dir.as_ref()),
        engine_span: spec.engine.map(|engine| engine.span),
        observer,
        spec_partially_parsed: lowering.has_unreadable_layer,
        ..Deployment::new(sentinels, spec.clone().into())
    };
    set::complete(&mut deployment, shared.settings, doubts);
    Some(deployment)
}

/// Which connections of the sentinel set `name` use TLS. `None` if it has no `tls` table.
fn lower_tls(spec: &SentinelsSpec, name: &str, deployments: &[Deployment]) -> Option<Tls> {
    let tls = spec.tls.as_ref()?;
    let has_plain_port = tls.has_plain_port();
    let replication = match tls.replication {
        Some(flag) => flag.value,
        // Without a plain port, sentinels must use TLS to reach each other.
        None => !has_plain_port || requires_tls(deployments, name),
    };
    Some(Tls {
        has_plain_port,
        replication,
        cluster_bus: false,
        plain_replication_span: super::tls::off_span(tls.replication),
        plain_bus_span: None,
        span: tls.span,
    })
}

/// Makes the sentinels log in to each other as their own admin.
fn add_peer_login(global: &mut MergedConfig, admin: &Login, context: ConfigContext<'_>) {
    let Login { user: Some(user), password } = admin else { return };
    let source = Derivation::SentinelAuth;
    global.settings.set(derived::setting_from_text(
        SENTINEL_USER,
        user.value.clone(),
        source,
        user.span,
        context,
    ));
    let secret = ConfigValue::from_reference(password.value.clone());
    let origin = Origin::Derived(source, password.span);
    global.settings.set(Setting::new(&context.key(SENTINEL_PASS), context.target, secret, origin));
}

/// Valkey if the sentinel set monitors only Valkey deployments, otherwise Redis.
fn default_engine(deployments: &[Deployment], set: &str) -> Engine {
    let mut monitored = deployments.iter().filter(|deployment| is_monitored_by(deployment, set)).peekable();
    let only_valkey =
        monitored.peek().is_some() && monitored.all(|deployment| deployment.target.engine == Engine::Valkey);
    if only_valkey { Engine::Valkey } else { Engine::Redis }
}

/// Whether the monitored servers use TLS for replication. Their sentinels must then use it too.
fn requires_tls(deployments: &[Deployment], set: &str) -> bool {
    let mut monitored = deployments.iter().filter(|deployment| is_monitored_by(deployment, set));
    monitored.any(|deployment| deployment.tls.is_some_and(|tls| tls.replication || !tls.has_plain_port))
}

fn derived_tls_settings(spec: &SentinelsSpec, tls: Option<&Tls>) -> Vec<derived::DerivedSetting> {
    let (Some(tls), Some(certificates)) = (tls, &spec.tls) else { return Vec::new() };
    let mut derived_settings = derived::certificate_settings(certificates);
    if tls.replication {
        derived_settings.push(derived::tls_replication(tls));
    }
    derived_settings
}

/// Splits a table into `sentinel …` directives and redis.conf directives.
fn split_config(config: &ConfigTable, context: ConfigContext<'_>) -> (ConfigTable, ConfigTable) {
    let is_sentinel_directive =
        |name: &Spanned<String>| sentinel_setting::is_sentinel_directive(name, context);
    let (entries, server_config) =
        config.entries.iter().cloned().partition(|entry| is_sentinel_directive(&entry.name));
    let (unset, server_unset) =
        config.unset.iter().cloned().partition(|unset| is_sentinel_directive(&unset.name));
    (ConfigTable { entries, unset }, ConfigTable { entries: server_config, unset: server_unset })
}

/// Enables host names if monitored deployments use them instead of addresses: sentinels must resolve and announce them.
fn enable_hostnames(
    lowering: &mut Lowering<'_>,
    global: &mut MergedConfig,
    deployments: &[Deployment],
    context: ConfigContext<'_>,
) {
    let monitored = deployments.iter().filter(|deployment| is_monitored_by(deployment, context.owner.name()));
    let mut nodes = monitored.flat_map(|deployment| &deployment.nodes);
    let name = nodes.find_map(|node| {
        let host = &lowering.hosts[node.host.0];
        if host.ip().is_none() {
            return Some(host.address.clone());
        }
        let config = &node.config;
        let name = config
            .text(REPLICA_ANNOUNCE_IP)
            .filter(|name| is_host(name) && name.parse::<IpAddr>().is_err())?;
        Some(Spanned::new(name.to_owned(), config.span(REPLICA_ANNOUNCE_IP)?))
    });
    let Some(address) = name else { return };
    let target = context.target;
    if !behaviour(target, target.versions.first).is_some_and(|behaviour| behaviour.host_names) {
        let title =
            format!("the sentinels `{}` look up `{}` once, when they start", context.owner, address.value);
        lowering.diagnostics.push(
            Diagnostic::new(builtin::REINTERPRETED_VALUE, address.span, title)
                .related(context.version_span, "the version of the sentinels is set here")
                .help("write an IP address, or raise `version` of the sentinels to 6.2 or later")
                .note("Sentinel 6.0 keeps using the first address, and refuses to start if the name cannot be resolved")
                .owned_by(context.owner),
        );
        return;
    }
    for name in [RESOLVE_HOSTNAMES, ANNOUNCE_HOSTNAMES] {
        let known = directive(target, name).is_some_and(|entry| entry.at(target.versions.first).is_some());
        if known {
            let setting = derived::setting_from_text(
                name,
                "yes".to_owned(),
                Derivation::HostAddress,
                address.span,
                context,
            );
            let explicit = global.clone();
            derived::add_setting(global, &[&explicit], setting.into(), context, lowering.diagnostics);
        }
    }
}

/// What the sentinels of one set share while they are lowered.
struct SentinelSetContext<'a> {
    /// The configuration of a sentinel with only the shared `sentinel` directives.
    base: &'a ServerConfig,
    spec: &'a SentinelsSpec,
    name: &'a Spanned<String>,
    context: ConfigContext<'a>,
    tls: Option<&'a Tls>,
    explicit_config: &'a MergedConfig,
    global_directives: &'a MergedConfig,
    /// The origin of the first ACL user.
    first_user_span: Option<Span>,
}

/// Whether the sentinels also log in to each other with `auth`, which leaves `requirepass` to their clients. That login
/// can give the servers other roles anyway. A set whose logins are written by hand keeps those.
fn is_own_login(auth: &Login, spec: &SentinelsSpec, explicit: &MergedConfig, target: &Target) -> bool {
    has_users(target)
        && auth.user.as_ref().is_some_and(|user| user.value != DEFAULT_USER)
        && explicit.requirepass().is_some()
        && !writes_logins(spec, &[USER, ACLFILE, SENTINEL_USER, SENTINEL_PASS])
}

/// Whether the set or one of its nodes has one of these `settings`, or a node has its own `requirepass`.
fn writes_logins(spec: &SentinelsSpec, settings: &[&str]) -> bool {
    let has_any = |config: &Spanned<ConfigTable>, names: &[&str]| {
        config.entries.iter().any(|entry| names.contains(&entry.name.as_str()))
    };
    let mut of_nodes = spec.nodes.iter().filter_map(|(_, node)| node.config.as_ref());
    spec.config.iter().any(|config| has_any(config, settings))
        || of_nodes.any(|config| has_any(config, settings) || has_any(config, &[REQUIREPASS]))
}

/// The logins of the proxies of the deployments that the set `name` monitors. Empty if the sentinels cannot have a derived
/// user: the proxies then log in like other clients.
fn proxy_logins(spec: &SentinelsSpec, name: &str, target: &Target, deployments: &[Deployment]) -> Vec<Login> {
    if !has_users(target) || writes_logins(spec, &[USER, ACLFILE]) {
        return Vec::new();
    }
    let monitored = deployments.iter().filter(|deployment| is_monitored_by(deployment, name));
    monitored.filter_map(|deployment| deployment.spec.proxy_login()).collect()
}

fn has_users(target: &Target) -> bool {
    behaviour(target, target.versions.first).is_some_and(|behaviour| behaviour.users)
}

/// Reports what conflicts with the ACL file that an observer needs, and returns whether the sentinels can have users.
/// Sentinel does not start with both that file and `user` lines.
fn check_observer(
    lowering: &mut Lowering<'_>,
    observer: &Login,
    spec: &SentinelsSpec,
    explicit: &MergedConfig,
    context: ConfigContext<'_>,
) -> bool {
    let Some(name) = &observer.user else { return false };
    if !has_users(context.target) {
        let help = "remove `observer`, or raise `version` of the sentinels to 6.2 or later";
        let title = "sentinels of this version have no ACL users";
        lowering
            .diagnostics
            .push(observer_conflict(context.version_span, title, name.span, context).help(help));
        return false;
    }
    if let Some(setting) = explicit.settings.get(USER) {
        let help = "remove the lines; or remove `observer`, and give the observer's permissions to a user of your own";
        let title = "`user` lines conflict with the ACL file that `observer` needs";
        let span = setting.origin.span().unwrap_or(name.span);
        lowering.diagnostics.push(observer_conflict(span, title, name.span, context).help(help));
    }
    for (_, node) in spec.nodes.iter() {
        let Some(config) = &node.config else { continue };
        if let Some(entry) = config.entries.iter().find(|entry| entry.name.value == REQUIREPASS) {
            let help = "set the same password for all sentinels of the set, under its `config`";
            let title = "`requirepass` of one sentinel has no effect, because `observer` makes the sentinels use an ACL file";
            lowering
                .diagnostics
                .push(observer_conflict(entry.name.span, title, name.span, context).help(help));
        }
    }
    true
}

/// The error for something at `span` that does not work together with the `observer` of a sentinel set.
fn observer_conflict(span: Span, title: &str, observer: Span, context: ConfigContext<'_>) -> Diagnostic {
    Diagnostic::new(builtin::CONTRADICTORY_SETTINGS, span, title)
        .related(observer, "the observer is named here")
        .owned_by(context.owner)
}

/// Lowers one sentinel. Adds the names of its invalid settings to `invalid`.
fn lower_sentinel(
    lowering: &mut Lowering<'_>,
    node_context: &SentinelSetContext<'_>,
    bare: &BareNode,
    invalid: &mut BTreeSet<String>,
) -> Node {
    let SentinelSetContext {
        base,
        spec,
        name,
        context,
        tls,
        explicit_config: explicit,
        global_directives: global,
        first_user_span,
    } = *node_context;

    let sentinel_context =
        ConfigContext { scope: ConfigScope::Sentinel(name, SentinelScope::Global), ..context };
    let node_spec = spec.nodes.get(&bare.id.0);
    let mut overrides = explicit.for_node();
    let mut global_overrides = global.for_node();
    if let Some(config) = node_spec.and_then(|node| node.config.as_ref()) {
        let (sentinel_config, server_config) = split_config(&config.value, context);
        merge_config(
            &mut overrides,
            Some(&explicit.settings),
            ConfigLevel::Node,
            &server_config,
            context,
            lowering.diagnostics,
        );
        merge_config(
            &mut global_overrides,
            Some(&global.settings),
            ConfigLevel::Node,
            &sentinel_config,
            sentinel_context,
            lowering.diagnostics,
        );
    }
    let host = &lowering.hosts[bare.host.0];
    per_node::fill(&mut overrides, bare, host, context, lowering.diagnostics);
    per_node::fill(&mut global_overrides, bare, host, sentinel_context, lowering.diagnostics);
    invalid.extend(overrides.invalid_settings.iter().cloned());
    invalid.append(&mut global_overrides.invalid_settings);

    derive_announce_ip(host, &mut global_overrides.settings, &global.settings, invalid, sentinel_context);
    let platform = spec.platform.map_or_default(|platform| platform.value);
    let is_plain = platform.has_plain_files();
    let mut data_dir =
        declared_data_dir(bare, host, platform, &spec.nodes, spec.data_dir.as_ref(), lowering.diagnostics);
    if data_dir.is_none() && !is_plain {
        let engine = context.target.engine;
        data_dir =
            Some(Spanned::new(format!("/var/lib/{engine}/sentinel-{}-{}", name.value, bare.port), name.span));
    }
    let inputs = derived::NodeInputs {
        bare,
        host,
        tls: tls.zip(spec.tls.as_deref()),
        target: context.target,
        data_dir,
    };
    // Derived settings are checked against what the spec writes, for the node and for the set.
    let node_explicit = overrides.clone();
    let mut derived_settings = derived::listen_and_dir_settings(&inputs);
    if !is_plain && let (Some(dir), Some(span)) = (&inputs.data_dir, first_user_span) {
        derived_settings.push(derived::acl_file(dir, span));
    }
    derived::add(lowering, &mut overrides, &[&node_explicit, explicit], derived_settings, context);
    let mut node = set::new_node(bare, base, overrides.settings);
    node.config.sentinel_directives_mut().own = global_overrides.settings;
    node
}

/// Sets `announce-ip` to the host's address. Without it, a sentinel announces the source address of its connections
/// (`sentinelSendHello` in sentinel.c). On a host with several addresses, it may not listen on that one. An address set
/// by hand, for example because of NAT, takes precedence.
fn derive_announce_ip(
    host: &Host,
    overrides: &mut Settings,
    global: &Settings,
    invalid: &BTreeSet<String>,
    context: ConfigContext<'_>,
) {
    let is_set_explicitly = overrides.get(ANNOUNCE_IP).is_some() || global.get(ANNOUNCE_IP).is_some();
    // Its peers only understand a name if they resolve names.
    let resolves_names = global.get(RESOLVE_HOSTNAMES).is_some_and(|setting| setting.is(&Value::Bool(true)));
    let can_announce = host.ip().is_some() || host.platform.has_containers() || resolves_names;
    if can_announce && !is_set_explicitly && !invalid.contains(ANNOUNCE_IP) {
        let address = &host.address;
        overrides.set(derived::setting_from_text(
            ANNOUNCE_IP,
            address.value.clone(),
            Derivation::HostAddress,
            address.span,
            context,
        ));
    }
}

/// Lowers the settings in a deployment's `sentinel` table. They are validated against the version of the sentinels, not
/// that of the deployment.
fn lower_monitor_settings(
    lowering: &mut Lowering<'_>,
    set: &Deployment,
    set_spec: &SentinelsSpec,
    deployment: &mut Deployment,
) {
    // A certificate cannot name the default user.
    if let Topology::Sentinel { monitor, .. } = &mut deployment.set.topology {
        let has_own_user = set.auth.as_ref().is_some_and(|login| !login.is_default_user());
        monitor.uses_certificate = has_own_user && deployment.set.certificate_user.is_some();
    }
    let spec = Arc::clone(&deployment.spec);
    let Some(table) = &spec.sentinel else { return };
    let context = ConfigContext {
        owner: Owner::from(&deployment.name),
        target: &set.target,
        version_span: set.version_span,
        sources: lowering.sources,
        scope: ConfigScope::Sentinel(&set.name, SentinelScope::Primary),
    };
    let mut merged = MergedConfig::default();
    merge_config(&mut merged, None, ConfigLevel::Deployment, &table.settings, context, lowering.diagnostics);
    // These two follow from the set's `auth`. Writing them too is an error, unless `{ override = … }` forces them.
    for name in [AUTH_USER, AUTH_PASS] {
        let forced = merged.forced_settings.iter().any(|other| other == name);
        if !forced
            && let Some(written) = merged.settings.get(name)
            && let Some(auth) = &set_spec.auth
        {
            let title = format!(
                "`{name}` is set by hand, but cachewright derives it from `auth` of the sentinels `{}`",
                set.name.value
            );
            lowering.diagnostics.push(
                Diagnostic::new(
                    builtin::DERIVED_SETTING_CONFLICT,
                    written.origin.span().unwrap_or(auth.span),
                    title,
                )
                .related(auth.span, "derived from this")
                .help(
                    "change `auth` instead, or force your value for this deployment with `{ override = … }`",
                )
                .owned_by(context.owner),
            );
        }
    }
    deployment.change_doubts(|doubts| doubts.add_each(merged.invalid_settings, Doubt::Invalid));
    if let Topology::Sentinel { monitor, .. } = &mut deployment.topology {
        monitor.settings = merged.settings;
        monitor.misread_settings = merged.misread_options.into_keys().collect();
    }
}

#[cfg(test)]
mod tests;
