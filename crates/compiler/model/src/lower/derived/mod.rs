//! Derives settings from the hosts, topology, credentials and TLS table of the spec.
//!
//! A *derived* setting is one that cachewright works out, such as `bind` from the address of a host. An *explicit* one is
//! written under `config`. The first half of this file lists the [`DerivedSetting`]s for a deployment or node. [`add`]
//! then validates them for the server's version, and reports explicit values that contradict them.

mod safe_defaults;

use std::collections::HashMap;
use std::sync::Arc;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, builtin};
use cachewright_servers::catalog;
use cachewright_servers::catalog::Target;
use cachewright_servers::names::{
    ACLFILE, APPENDFILENAME, APPENDONLY, BIND, CLUSTER_ANNOUNCE_HOSTNAME, CLUSTER_ANNOUNCE_IP,
    CLUSTER_CONFIG_FILE, CLUSTER_ENABLED, CLUSTER_PREFERRED_ENDPOINT_TYPE, DBFILENAME, DIR, LOADMODULE,
    MASTERAUTH, MASTERUSER, PORT, PROTECTED_MODE, RDB_DEL_SYNC_FILES, REPLICA_ANNOUNCE_IP, REQUIREPASS, SAVE,
    TLS_AUTH_CLIENTS, TLS_AUTH_CLIENTS_USER, TLS_CA_CERT_DIR, TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_CLUSTER,
    TLS_KEY_FILE, TLS_KEY_FILE_PASS, TLS_PORT, TLS_REPLICATION,
};
use cachewright_servers::value::{Value, combine_lines};

pub(super) use self::safe_defaults::{Persistence, Written};
use super::config::{ConfigContext, MergedConfig};
use super::context::Lowering;
use super::directive::{check_derived_available, newest_facts};
use super::nodes::BareNode;
use super::per_node;
use crate::spec::variables::node_variable;
use crate::spec::{AuthClients, DeploymentSpec, SecretRef, TlsSpec, TopologyKind};
use crate::{
    BIND_SOURCE_ADDR_SINCE, ConfigValue, Derivation, Host, Login, Origin, Setting, SettingKey, Settings, Tls,
    User,
};

/// A derived setting before validation.
#[derive(Debug, Clone)]
pub(super) struct DerivedSetting {
    name: &'static str,
    value: DerivedValue,
    derivation: Derivation,
    span: Span,
    /// The value is the server's default. It is not rendered, and only serves to detect a conflicting explicit value.
    is_default: bool,
}

#[derive(Debug, Clone)]
enum DerivedValue {
    Args(Vec<String>),
    /// The arguments of each line of a repeatable directive.
    Lines(Vec<Vec<String>>),
    Secret(SecretRef),
}

fn setting_from_args<A: Into<String>>(
    name: &'static str,
    args: impl IntoIterator<Item = A>,
    derivation: Derivation,
    span: Span,
) -> DerivedSetting {
    let value = DerivedValue::Args(args.into_iter().map(Into::into).collect());
    DerivedSetting { name, value, derivation, span, is_default: false }
}

fn setting_from_secret(
    name: &'static str,
    secret: &Spanned<SecretRef>,
    derivation: Derivation,
) -> DerivedSetting {
    DerivedSetting {
        name,
        value: DerivedValue::Secret(secret.value.clone()),
        derivation,
        span: secret.span,
        is_default: false,
    }
}

/// The `loadmodule` setting. Each line is a module's path and its arguments.
pub(super) fn module_lines(lines: Vec<Vec<String>>, span: Span) -> DerivedSetting {
    let value = DerivedValue::Lines(lines);
    DerivedSetting { name: LOADMODULE, value, derivation: Derivation::Modules, span, is_default: false }
}

/// The derived settings that all nodes of a deployment share.
pub(super) fn deployment_settings(
    spec: &DeploymentSpec,
    topology: Spanned<TopologyKind>,
    replication: Option<&Login>,
    tls: Option<&Tls>,
) -> Vec<DerivedSetting> {
    let mut settings = Vec::new();
    let in_cluster = topology.value == TopologyKind::Cluster;
    let word = if in_cluster { "yes" } else { "no" };
    let mut enabled = setting_from_args(CLUSTER_ENABLED, [word], Derivation::Topology, topology.span);
    enabled.is_default = !in_cluster;
    settings.push(enabled);
    if let Some(login) = replication {
        if let Some(user) = &login.user {
            settings.push(setting_from_args(
                MASTERUSER,
                [user.value.as_str()],
                Derivation::Replication,
                user.span,
            ));
        }
        if login.is_default_user() && spec.users.is_empty() {
            // Replicas authenticate as the default user, so it needs their password.
            settings.push(setting_from_secret(REQUIREPASS, &login.password, Derivation::Replication));
        }
        settings.push(setting_from_secret(MASTERAUTH, &login.password, Derivation::Replication));
    }
    if let (Some(tls), Some(spec)) = (tls, &spec.tls) {
        settings.extend(certificate_settings(spec));
        if tls.replication {
            settings.push(tls_replication(tls));
        }
        if tls.cluster_bus {
            settings.push(setting_from_args(TLS_CLUSTER, ["yes"], Derivation::Tls, tls.span));
        }
    }
    settings
}

/// Logs each client in as the user whose name is the common name of its certificate. `user` is that of the replicas.
pub(super) fn certificate_logins(user: &Spanned<String>) -> DerivedSetting {
    setting_from_args(TLS_AUTH_CLIENTS_USER, ["CN"], Derivation::Replication, user.span)
}

/// Whether a derived setting also applies on a managed service, which chooses all others itself.
pub(super) fn is_managed_setting(setting: &DerivedSetting) -> bool {
    setting.derivation == Derivation::Topology || setting.name == REQUIREPASS
}

/// Settings for containers and for backups, unless the spec has its own value.
pub(super) fn defaults(
    explicit: &MergedConfig,
    spec: &DeploymentSpec,
    topology: TopologyKind,
) -> Vec<DerivedSetting> {
    let mut settings = Vec::new();
    let container_platform = spec.platform.filter(|platform| platform.has_containers());
    if let Some(platform) = container_platform {
        // If only one Compose project and its machine can connect, protected mode would only lock them out. With a
        // port on all addresses, or in Kubernetes, it stays on, although the official images turn it off.
        let is_private = platform.is_one_machine()
            && spec.container.iter().all(|container| container.publish.is_none_or(|port| port.is_loopback));
        let word = if is_private { "no" } else { "yes" };
        settings.push(setting_from_args(PROTECTED_MODE, [word], Derivation::Platform, platform.span));
    }

    // Without `rdb-del-sync-files`, a server without persistence keeps the snapshot of its last full sync, and loads it
    // at its next start.
    let source = if let Some(platform) = container_platform {
        // On a replica, that leftover snapshot keeps an empty primary from starting. A standalone server may have
        // `replica-of`, and its settings must not depend on that: a change replaces the container.
        (topology != TopologyKind::Standalone || saves_nothing(explicit))
            .then_some((Derivation::Platform, platform.span))
    } else if saves_nothing(explicit) {
        // The leftover snapshot of a backup or of an outside primary would bring deleted keys back.
        let backup = spec.backup.as_ref().map(|backup| (Derivation::Backup, backup.span));
        backup.or(spec.replica_of.as_ref().map(|primary| (Derivation::ReplicaOf, primary.span)))
    } else {
        None
    };
    if let Some((derivation, span)) = source {
        settings.push(setting_from_args(RDB_DEL_SYNC_FILES, ["yes"], derivation, span));
    }
    settings
}

/// Whether both snapshots and the append-only file are off.
fn saves_nothing(explicit: &MergedConfig) -> bool {
    let save = explicit.settings.get(SAVE).map(|setting| &setting.value);
    let snapshots_off = matches!(save, Some(ConfigValue::Known(Value::Save(points))) if points.is_empty());
    snapshots_off && !self::has_aof(&explicit.settings)
}

pub(super) fn tls_replication(tls: &Tls) -> DerivedSetting {
    setting_from_args(TLS_REPLICATION, ["yes"], Derivation::Tls, tls.span)
}

/// The paths of a TLS table, each with its setting.
fn certificate_paths(spec: &TlsSpec) -> impl Iterator<Item = (&'static str, &Spanned<String>)> {
    let paths = [
        (TLS_CERT_FILE, &spec.cert_file),
        (TLS_KEY_FILE, &spec.key_file),
        (TLS_CA_CERT_FILE, &spec.ca_cert_file),
        (TLS_CA_CERT_DIR, &spec.ca_cert_dir),
    ];
    paths.into_iter().filter_map(|(name, path)| Some((name, path.as_ref()?)))
}

/// The certificates of a TLS table, for both servers and sentinels. A path with a variable is left to each node.
pub(super) fn certificate_settings(spec: &TlsSpec) -> Vec<DerivedSetting> {
    let mut settings = Vec::new();
    for (name, path) in certificate_paths(spec).filter(|(_, path)| node_variable(path).is_none()) {
        settings.push(setting_from_args(name, [path.value.as_str()], Derivation::Tls, path.span));
    }
    if let Some(password) = &spec.key_file_password {
        settings.push(setting_from_secret(TLS_KEY_FILE_PASS, password, Derivation::Tls));
    }
    if let Some(clients) = spec.auth_clients {
        let word = match clients.value {
            AuthClients::Required => "yes",
            AuthClients::Optional => "optional",
            AuthClients::No => "no",
        };
        settings.push(setting_from_args(TLS_AUTH_CLIENTS, [word], Derivation::Tls, clients.span));
    }
    settings
}

/// The inputs for deriving one node's settings.
pub(super) struct NodeInputs<'a> {
    pub(super) bare: &'a BareNode,
    pub(super) host: &'a Host,
    pub(super) tls: Option<(&'a Tls, &'a TlsSpec)>,
    pub(super) target: &'a Target,
    /// `None` if the node uses the directory that it is started in.
    pub(super) data_dir: Option<Spanned<String>>,
}

/// `bind`, `dir`, the ports and the own certificate of a server or sentinel.
pub(super) fn listen_and_dir_settings(inputs: &NodeInputs<'_>) -> Vec<DerivedSetting> {
    let NodeInputs { bare, host, tls, target, data_dir } = inputs;
    let mut settings = Vec::new();
    // A container listens on all its addresses, because they change and its name may not resolve yet.
    if !host.platform.has_containers() {
        settings.push(setting_from_args(
            BIND,
            bind(host, target),
            Derivation::ListenAddress,
            host.address.span,
        ));
    }
    if let Some(dir) = data_dir {
        settings.push(setting_from_args(DIR, [dir.value.as_str()], Derivation::DataDir, dir.span));
    }
    let node_port = u32::from(bare.port);
    match tls {
        None => settings.push(port_setting(PORT, node_port, bare.port_span)),
        Some((tls, spec)) => {
            if tls.has_plain_port {
                settings.push(port_setting(PORT, node_port, bare.port_span));
            } else {
                let span = spec.plain_port.map_or(tls.span, |flag| flag.span);
                settings.push(setting_from_args(PORT, ["0"], Derivation::Tls, span));
            }
            settings.push(match spec.port {
                // Uses the same offset as the plain port. Validation reports a result above 65535.
                Some(first) => {
                    port_setting(TLS_PORT, u32::from(first.value.0) + u32::from(bare.port_offset), first.span)
                }
                None => port_setting(TLS_PORT, node_port, bare.port_span),
            });
            for (name, path) in certificate_paths(spec).filter(|(_, path)| node_variable(path).is_some()) {
                let filled = per_node::variables(bare, host).fill(path);
                settings.push(setting_from_args(name, [filled], Derivation::Tls, path.span));
            }
        }
    }
    settings
}

fn port_setting(name: &'static str, port: u32, span: Span) -> DerivedSetting {
    setting_from_args(name, [port.to_string()], Derivation::Port, span)
}

/// The addresses for `bind`. The host's address comes first, because it is also the source address of outgoing
/// connections. Loopback follows, for local tools.
fn bind<'h>(host: &'h Host, target: &Target) -> Vec<&'h str> {
    match host.listen_ip() {
        Some(ip) if host.is_loopback() => vec![ip],
        Some(ip) => vec![ip, "127.0.0.1"],
        // Older servers connect from the first address in `bind`, so it must be a real IP address.
        None if target.versions.first < BIND_SOURCE_ADDR_SINCE => vec!["0.0.0.0"],
        None => vec!["*", "-::*"],
    }
}

/// The address that a Redis or Valkey node announces to its peers.
pub(super) fn announced_address(host: &Host, kind: TopologyKind) -> Option<DerivedSetting> {
    let name = match kind {
        TopologyKind::Replicated | TopologyKind::Sentinel => REPLICA_ANNOUNCE_IP,
        // A cluster's nodes know each other by IP address only.
        TopologyKind::Cluster if host.ip().is_some() => CLUSTER_ANNOUNCE_IP,
        TopologyKind::Cluster | TopologyKind::Standalone => return None,
    };
    Some(setting_from_args(name, [host.address.value.as_str()], Derivation::HostAddress, host.address.span))
}

/// Whether the nodes of a cluster with TLS can give clients their names. All nodes must announce something, or none: so
/// beside hosts with names, one without announces its IPv4 address.
pub(super) fn can_announce_names<'h>(
    target: &Target,
    mut hosts: impl Iterator<Item = &'h Host> + Clone,
) -> bool {
    let has_names = hosts.clone().any(|host| host.ip().is_none());
    // Servers refuse these characters in an announced name.
    target.has_directive(CLUSTER_ANNOUNCE_HOSTNAME)
        && has_names
        && !hosts.any(|host| host.address.contains(['_', ':']))
}

/// Makes a node of a cluster with TLS give clients its name, unless the spec has its own values. Clients verify the
/// certificate against what they are given, and few certificates have IP addresses.
pub(super) fn announced_name(inputs: &NodeInputs<'_>) -> Vec<DerivedSetting> {
    let NodeInputs { host, tls, .. } = inputs;
    let Some((tls, _)) = tls else { return Vec::new() };
    let name = &host.address;
    vec![
        setting_from_args(CLUSTER_ANNOUNCE_HOSTNAME, [name.value.as_str()], Derivation::NodeName, name.span),
        setting_from_args(CLUSTER_PREFERRED_ENDPOINT_TYPE, ["hostname"], Derivation::NodeName, tls.span),
    ]
}

/// File names for a node that may share its directory with others, unless the spec has its own.
pub(super) fn data_file_names(bare: &BareNode, kind: TopologyKind) -> Vec<DerivedSetting> {
    let id = &bare.id;
    // Also without `appendonly`, because that can be turned on live, and the name cannot change then.
    let mut files =
        vec![(DBFILENAME, format!("dump-{id}.rdb")), (APPENDFILENAME, format!("appendonly-{id}.aof"))];
    if kind == TopologyKind::Cluster {
        files.push((CLUSTER_CONFIG_FILE, format!("nodes-{id}.conf")));
    }
    files
        .into_iter()
        .map(|(name, file)| setting_from_args(name, [file], Derivation::NodeName, bare.span))
        .collect()
}

/// Where the first user is declared. The `aclfile` directive is attributed to that place.
pub(super) fn first_user_span(users: &[User]) -> Option<Span> {
    users.iter().map(|user| user.name.span).min()
}

/// The `aclfile` directive.
pub(super) fn acl_file(work_dir: &str, first_user_span: Span) -> DerivedSetting {
    let path = format!("{}/users.acl", work_dir.trim_end_matches('/'));
    setting_from_args(ACLFILE, [path], Derivation::Users, first_user_span)
}

/// Validated settings by target, directive and arguments. Most nodes derive the same values, so each is validated
/// once, and shared if its origin is also the same.
#[derive(Debug, Default)]
pub(super) struct DerivedCache(HashMap<(Target, &'static str), ByArgs>);

type ByArgs = HashMap<Vec<String>, Arc<Setting>>;

impl DerivedCache {
    /// Returns `None`, and reports it, if the server would reject the value.
    fn setting(
        &mut self,
        derived: &DerivedSetting,
        context: ConfigContext<'_>,
        diagnostics: &mut Diagnostics,
    ) -> Option<Arc<Setting>> {
        let origin = Origin::Derived(derived.derivation, derived.span);
        let DerivedValue::Args(args) = &derived.value else {
            return validate(derived, context, diagnostics).map(Arc::new);
        };
        let by_args = self.0.entry((*context.target, derived.name)).or_default();
        match by_args.get(args) {
            Some(cached) if cached.origin == origin => Some(cached.clone()),
            Some(cached) => Some(Arc::new(Setting { origin, ..(**cached).clone() })),
            None => {
                let setting = Arc::new(validate(derived, context, diagnostics)?);
                by_args.insert(args.clone(), setting.clone());
                Some(setting)
            }
        }
    }
}

/// Adds derived settings. An explicit value for the same directive must be equal or use `{ override = … }`, unless the
/// derived one [is only a default](Derivation::is_replaceable). `explicit` is ordered by precedence, highest first.
pub(super) fn add(
    lowering: &mut Lowering<'_>,
    merged: &mut MergedConfig,
    explicit: &[&MergedConfig],
    derived: Vec<DerivedSetting>,
    context: ConfigContext<'_>,
) {
    let Lowering { derived_cache: cache, diagnostics, .. } = lowering;
    for derived in derived {
        let Some(setting) = cache.setting(&derived, context, diagnostics) else { continue };
        if !check_against_explicit(explicit, &setting, context, diagnostics) {
            continue;
        }
        // The server needs no line for its default, so also drop a contradicting one, which was just reported.
        if derived.is_default {
            merged.settings.remove(&setting.name);
        } else {
            merged.settings.set_shared(setting);
        }
    }
}

/// Adds one derived setting; see [`add`].
pub(super) fn add_setting(
    merged: &mut MergedConfig,
    explicit: &[&MergedConfig],
    setting: Arc<Setting>,
    context: ConfigContext<'_>,
    diagnostics: &mut Diagnostics,
) {
    if check_against_explicit(explicit, &setting, context, diagnostics) {
        merged.settings.set_shared(setting);
    }
}

/// Reports an explicit value that contradicts a derived setting. Returns whether the derived one applies.
fn check_against_explicit(
    explicit: &[&MergedConfig],
    setting: &Setting,
    context: ConfigContext<'_>,
    diagnostics: &mut Diagnostics,
) -> bool {
    let name = &setting.name;
    if explicit.iter().any(|layer| layer.invalid_settings.contains(name)) {
        return false;
    }
    let is_replaceable = matches!(setting.origin, Origin::Derived(source, _) if source.is_replaceable());
    let wins = is_replaceable || explicit.iter().any(|layer| layer.forced_settings.contains(name));
    match explicit.iter().find_map(|layer| layer.settings.get(name)) {
        Some(written) if wins || written.value == setting.value => false,
        Some(written) => {
            diagnostics.extend(conflict(written, setting, context));
            // Keep the derived value, so that nothing else is reported about the manual one.
            true
        }
        None => true,
    }
}

/// A derived setting of Sentinel or memcached.
pub(super) fn setting_from_text(
    name: &str,
    value: String,
    derivation: Derivation,
    span: Span,
    context: ConfigContext<'_>,
) -> Setting {
    let origin = Origin::Derived(derivation, span);
    let setting = Setting::from_words(&context.key(name), context.target, vec![vec![value]], origin);
    Setting { name: name.to_owned(), ..setting }
}

/// Reports TLS enabled under `config` instead of with a `tls` table, and marks those settings as invalid. Settings
/// with `{ override = … }` are exempt.
pub(super) fn check_explicit_tls(
    explicit: &mut MergedConfig,
    context: ConfigContext<'_>,
) -> Option<Diagnostic> {
    let written: Vec<(String, Span)> = [TLS_PORT, TLS_REPLICATION, TLS_CLUSTER]
        .into_iter()
        .filter_map(|name| explicit.settings.get(name))
        .filter(|setting| enables_tls(setting) && !explicit.forced_settings.contains(&setting.name))
        .filter_map(|setting| Some((setting.name.clone(), setting.origin.span()?)))
        .collect();
    let ((name, span), others) = written.split_first()?;
    let title =
        format!("`{name}` is set under `config`, but `{}` needs a `tls` table to use TLS", context.owner);
    let mut diagnostic = Diagnostic::new(builtin::DERIVED_SETTING_CONFLICT, *span, title)
        .help("declare `tls = { cert-file = …, key-file = …, ca-cert-file = … }` in the deployment, in place of these settings; `port = …` in it opens a TLS port beside the plain one")
        .note("the ports that sentinels and replicas connect to are derived from the `tls` table, so they would connect without TLS")
        .owned_by(context.owner);
    for (name, span) in others {
        diagnostic = diagnostic.related(*span, format!("`{name}` needs the `tls` table too"));
    }
    explicit.invalid_settings.extend(written.into_iter().map(|(name, _)| name));
    Some(diagnostic)
}

/// Whether a TLS port is open, or a TLS switch is on.
fn enables_tls(setting: &Setting) -> bool {
    match &setting.value {
        ConfigValue::Known(Value::Integer(port)) => *port != 0,
        value => *value == ConfigValue::Known(Value::Bool(true)),
    }
}

/// The error for a setting under `config` that contradicts its derived value.
fn conflict(written: &Setting, derived: &Setting, context: ConfigContext<'_>) -> Option<Diagnostic> {
    let Origin::Derived(derivation, source_span) = derived.origin else { return None };
    let value = match &derived.value {
        ConfigValue::Secret { .. } => "another secret".to_owned(),
        // The arguments of a module may be passwords.
        _ if derivation == Derivation::Modules => "one line for each module".to_owned(),
        _ => format!("`{}`", derived.spelling()),
    };
    let title =
        format!("`{}` is set by hand, but cachewright derives it from {derivation} as {value}", written.name);
    Some(
        Diagnostic::new(
            builtin::DERIVED_SETTING_CONFLICT,
            written.origin.span().unwrap_or(source_span),
            title,
        )
        .related(source_span, "derived from this")
        .help(format!("change {derivation} instead, or force your value with `{{ override = … }}`"))
        .owned_by(context.owner),
    )
}

/// Parses a derived value as the target would. Returns `None` if the target lacks the directive or rejects the value.
fn validate(
    derived: &DerivedSetting,
    context: ConfigContext<'_>,
    diagnostics: &mut Diagnostics,
) -> Option<Setting> {
    let target = context.target;
    let directive = catalog::directive(target, derived.name)?;
    if let Err(diagnostic) = check_derived_available(directive, derived.span, context) {
        diagnostics.push(*diagnostic);
        return None;
    }
    let facts = newest_facts(directive, target)?;
    let value = match &derived.value {
        DerivedValue::Secret(secret) => ConfigValue::from_reference(secret.clone()),
        DerivedValue::Lines(lines) => {
            let lines = lines.iter().map(|args| args.iter().map(|arg| arg.as_bytes().to_vec()).collect());
            ConfigValue::from_lines(lines.map(Value::Args).collect())
        }
        DerivedValue::Args(args) => {
            let line: Vec<&[u8]> = args.iter().map(String::as_bytes).collect();
            let folded = combine_lines(directive, &[line], target);
            if let Some((_, reason)) =
                folded.validations.first().and_then(|validation| validation.rejection())
            {
                let title = format!("`{}` would be `{}`: {reason}", facts.name, args.join(" "));
                diagnostics.push(
                    Diagnostic::new(builtin::INVALID_VALUE, derived.span, title)
                        .note(format!("the value is derived from {}", derived.derivation))
                        .owned_by(context.owner),
                );
                return None;
            }
            ConfigValue::Known(folded.values.into_iter().next_back()?)
        }
    };
    let origin = Origin::Derived(derived.derivation, derived.span);
    let setting = Setting::new(&SettingKey::setting(target, derived.name), target, value, origin);
    Some(Setting { name: facts.name.to_owned(), ..setting })
}

#[cfg(test)]
mod tests;

pub(super) fn has_aof(settings: &Settings) -> bool {
    settings
        .get(APPENDONLY)
        .is_some_and(|setting| matches!(setting.value, ConfigValue::Known(Value::Bool(true))))
}
