//! Sets of sentinels, and their settings for each deployment that they watch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::config::{Kind, Level, Subject, Typed, lay_over};
use super::nodes::{BareNode, bare_nodes, report_no_hosts, report_undefined};
use super::redis::{login, observer};
use super::service::service;
use super::target::target;
use super::{Lowering, derived, sentinel_setting};
use crate::diagnostic::{At, Diagnostic, Owner, Span, builtin};
use crate::model::origin::Derivation;
use crate::model::settings::{Assigned, Settings};
use crate::model::topology::{Deployment, Host, Login, Sentinel, SentinelSet, Tls, Topology, User};
use crate::model::users::sentinel_users;
use crate::servers::catalog::sentinel::{Scope, behaviour, directive};
use crate::servers::catalog::{Engine, Target};
use crate::spec::{Config, SentinelsSpec};

/// The default port.
const PORT: u16 = 26379;

/// Lowers every set whose version is known, and completes the settings of the watched deployments.
pub(super) fn sets(lowering: &mut Lowering<'_>, deployments: &mut [Deployment]) -> Vec<SentinelSet> {
    let spec = lowering.spec;
    let mut sets: Vec<SentinelSet> = spec
        .sentinels
        .iter()
        .filter_map(|(name, record)| {
            let set = set(lowering, name, &record.value, deployments)?;
            watched_by(deployments, &name.value).for_each(|watched| {
                watch_settings(lowering, &set, watched);
            });
            Some(set)
        })
        .collect();
    sets.sort_by(|a, b| a.name.value.cmp(&b.name.value));
    sets
}

fn watched_by<'d>(deployments: &'d mut [Deployment], set: &str) -> impl Iterator<Item = &'d mut Deployment> {
    deployments.iter_mut().filter(move |deployment| watches(deployment, set))
}

fn watches(deployment: &Deployment, set: &str) -> bool {
    matches!(&deployment.topology, Topology::Sentinel { watch, .. } if watch.set.value == set)
}

fn set(
    lowering: &mut Lowering<'_>,
    name: &At<String>,
    spec: &SentinelsSpec,
    deployments: &[Deployment],
) -> Option<SentinelSet> {
    // Look up hosts even if the version is unknown, so that they count as used.
    let bare_nodes = spec.hosts.as_ref().map(|hosts| {
        report_no_hosts(lowering, name, hosts);
        let bare_nodes = bare_nodes(lowering, &hosts.value, spec.port, PORT, &spec.nodes);
        let complete = bare_nodes.len() == hosts.value.len();
        (bare_nodes, complete)
    });
    let version = spec.version?;
    // By default, they have the same engine as what they watch.
    let mut watched =
        deployments.iter().filter(|one| watches(one, name)).map(|one| one.target.engine).peekable();
    let only_valkey = watched.peek().is_some() && watched.all(|engine| engine == Engine::Valkey);
    let usual = if only_valkey { Engine::Valkey } else { Engine::Redis };
    let engine = spec.engine.map_or(usual, |engine| engine.value.into());
    let build = spec.build.as_ref().map(|build| &build.value);
    let target = target(engine, version, build, &lowering.facts, lowering.findings)?;
    let (bare_nodes, complete) = bare_nodes?;
    let subject = Subject {
        deployment: Owner::Sentinels(name),
        target: &target,
        version_span: version.span,
        sources: lowering.sources,
        kind: Kind::Server,
    };
    let own_subject = Subject { kind: Kind::Sentinel(name, Scope::Global), ..subject };
    let tls = spec.tls.as_ref().filter(|_| target.build.tls).map(|tls| Tls {
        plain_too: tls.port.is_some(),
        replication: tls
            .replication
            // Without a plain port, sentinels must use TLS to reach each other.
            .map_or_else(|| tls.port.is_none() || speak_tls(deployments, name), |flag| flag.value),
        cluster_bus: false,
        span: tls.span,
    });

    let mut hand = Typed::default();
    let mut global = Typed::default();
    if let Some(config) = &spec.config {
        let (own, plain) = split(&config.value, subject);
        lay_over(&mut hand, None, Level::Deployment, &plain, subject, lowering.findings);
        lay_over(&mut global, None, Level::Deployment, &own, own_subject, lowering.findings);
    }
    if !lowering.existing {
        host_names(lowering, &mut global, deployments, own_subject);
    }

    let observer = spec.observer.as_ref().and_then(observer);
    let users = users(lowering, observer.as_ref(), spec, &hand, subject);
    let mut shared = hand.clone();
    derived::add(
        &mut shared,
        &[&hand],
        derived_shared(spec, tls.as_ref()),
        &mut lowering.judged,
        subject,
        lowering.findings,
    );
    let context = NodeContext {
        spec,
        name,
        subject,
        tls: tls.as_ref(),
        hand: &hand,
        global: &global,
        users: derived::place_of(&users),
    };
    let mut invalid = hand.invalid.clone();
    let mut nodes = Vec::new();
    let mut own_global = BTreeMap::new();
    for bare in &bare_nodes {
        let (node, own) = sentinel(lowering, &context, bare, &mut invalid);
        if !own.is_empty() {
            own_global.insert(node.id.clone(), own);
        }
        nodes.push(node);
    }
    if complete {
        let names: Vec<&str> = bare_nodes.iter().map(|bare| bare.id.0.as_str()).collect();
        report_undefined(lowering, name, &spec.nodes, &names);
    }
    invalid.extend(global.invalid);
    invalid.extend(lowering.auth_lost(name, spec).then(|| "auth".to_owned()));
    let folder = SentinelSet::folder(name);
    Some(SentinelSet {
        name: name.clone(),
        service: service(engine, &folder, spec.service.as_ref(), spec.install_dir.as_ref()),
        version_span: version.span,
        shared: Arc::new(shared.settings),
        global: global.settings,
        own_global,
        nodes,
        auth: spec.auth.as_ref().and_then(login),
        observer,
        users,
        tls,
        spec: Arc::new(spec.clone()),
        invalid,
        target,
    })
}

/// Whether the watched servers use TLS for replication. Their sentinels must then use it too.
fn speak_tls(deployments: &[Deployment], set: &str) -> bool {
    let mut watched = deployments.iter().filter(|deployment| watches(deployment, set));
    watched.any(|deployment| deployment.tls.is_some_and(|tls| tls.replication || !tls.plain_too))
}

fn derived_shared(spec: &SentinelsSpec, tls: Option<&Tls>) -> Vec<derived::Derived> {
    let (Some(tls), Some(certificates)) = (tls, &spec.tls) else { return Vec::new() };
    let mut list = derived::certificates(certificates);
    if tls.replication {
        list.push(derived::tls_replication(tls));
    }
    list
}

/// Splits a table into Sentinel's own settings and plain directives.
fn split(config: &Config, subject: Subject<'_>) -> (Config, Config) {
    let is_own = |name: &At<String>| sentinel_setting::is_own(name, subject);
    let (entries, plain) = config.entries.iter().cloned().partition(|entry| is_own(&entry.name));
    let (unset, others) = config.unset.iter().cloned().partition(|unset| is_own(&unset.name));
    (Config { entries, unset }, Config { entries: plain, unset: others })
}

/// Enables host names if watched deployments use them instead of addresses: sentinels must resolve and announce them.
fn host_names(
    lowering: &mut Lowering<'_>,
    global: &mut Typed,
    deployments: &[Deployment],
    subject: Subject<'_>,
) {
    let watched = deployments.iter().filter(|deployment| watches(deployment, subject.deployment.name()));
    let mut hosts = watched.flat_map(|deployment| &deployment.nodes).map(|node| &lowering.hosts[node.host.0]);
    let Some(host) = hosts.find(|host| host.ip().is_none()) else { return };
    let address = host.address.clone();
    let target = subject.target;
    if !behaviour(target, target.versions.first).is_some_and(|behaviour| behaviour.host_names) {
        let title = format!(
            "the sentinels `{}` look up `{}` once, when they start",
            subject.deployment, address.value
        );
        lowering.findings.push(
            Diagnostic::new(builtin::REINTERPRETED_VALUE, address.span, title)
                .related(subject.version_span, "the version of the sentinels is set here")
                .help("write an IP address, or raise `version` of the sentinels to 6.2 or later")
                .note("Sentinel 6.0 keeps using the first address, and refuses to start if the name cannot be resolved")
                .of(subject.deployment),
        );
        return;
    }
    for name in ["resolve-hostnames", "announce-hostnames"] {
        let known = directive(target, name).is_some_and(|one| one.at(target.versions.first).is_some());
        if known {
            let setting = derived::text(name, "yes".to_owned(), Derivation::HostAddress, address.span);
            let hand = global.clone();
            derived::place(global, &[&hand], setting.into(), false, subject, lowering.findings);
        }
    }
}

/// What the sentinels of one set share while they are lowered.
struct NodeContext<'a> {
    spec: &'a SentinelsSpec,
    name: &'a At<String>,
    subject: Subject<'a>,
    tls: Option<&'a Tls>,
    hand: &'a Typed,
    global: &'a Typed,
    /// The origin of the first ACL user.
    users: Option<Span>,
}

/// The users derived from an observer. A password of the default user goes into the same ACL file. `user` lines by
/// hand are refused: sentinels do not start with both.
fn users(
    lowering: &mut Lowering<'_>,
    observer: Option<&Login>,
    spec: &SentinelsSpec,
    hand: &Typed,
    subject: Subject<'_>,
) -> Vec<User> {
    let Some((observer, name)) = observer.and_then(|login| Some((login, login.user.as_ref()?))) else {
        return Vec::new();
    };
    let target = subject.target;
    let mut refuse = |span, title: &str, help: &str| {
        let finding = Diagnostic::new(builtin::CONTRADICTORY_SETTINGS, span, title.to_owned());
        lowering
            .findings
            .push(finding.related(name.span, "the observer is named here").help(help).of(subject.deployment));
    };
    if !behaviour(target, target.versions.first).is_some_and(|behaviour| behaviour.users) {
        let help = "remove `observer`, or raise `version` of the sentinels to 6.2 or later";
        refuse(subject.version_span, "sentinels of this version have no ACL users", help);
        return Vec::new();
    }
    if let Some(setting) = hand.settings.get("user") {
        let help = "remove the lines; or remove `observer`, and give the rights to your own user";
        refuse(setting.origin.span().unwrap_or(name.span), "`user` lines conflict with the ACL file", help);
    }
    for (_, node) in spec.nodes.iter() {
        let own = node
            .value
            .config
            .as_ref()
            .and_then(|config| config.value.entries.iter().find(|one| one.name.value == "requirepass"));
        if let Some(entry) = own {
            let help = "set the same password for all sentinels of the set, under its `config`";
            refuse(entry.name.span, "`requirepass` of one sentinel has no effect next to the ACL file", help);
        }
    }
    let requirepass = hand.settings.get("requirepass").and_then(|setting| match &setting.value {
        Assigned::Secret(secret) => Some(At::new(secret.clone(), setting.value_span?)),
        _ => None,
    });
    sentinel_users(observer, target, requirepass.as_ref(), lowering.findings)
}

/// Lowers one sentinel and its own Sentinel settings. Names that are only invalid there are added to `invalid`.
fn sentinel(
    lowering: &mut Lowering<'_>,
    context: &NodeContext<'_>,
    bare: &BareNode,
    invalid: &mut BTreeSet<String>,
) -> (Sentinel, Settings) {
    let NodeContext { spec, name, subject, tls, hand, global, users } = *context;
    let own_spec = spec.nodes.get(&bare.id.0);
    let mut own = Typed::default();
    let mut own_global = Typed::default();
    if let Some(config) = own_spec.and_then(|own| own.config.as_ref()) {
        let (words, plain) = split(&config.value, subject);
        lay_over(&mut own, Some(&hand.settings), Level::Node, &plain, subject, lowering.findings);
        let subject = Subject { kind: Kind::Sentinel(name, Scope::Global), ..subject };
        lay_over(&mut own_global, Some(&global.settings), Level::Node, &words, subject, lowering.findings);
    }
    invalid.extend(own.invalid.iter().cloned());
    invalid.append(&mut own_global.invalid);
    let host = &lowering.hosts[bare.host.0];
    if !lowering.existing {
        announced(host, &mut own_global.settings, &global.settings, invalid);
    }
    let data_dir = data_dir(spec, subject.target, name, bare, host);
    let facts =
        derived::NodeFacts { bare, host, tls: tls.zip(spec.tls.as_ref().map(|tls| &tls.value)), data_dir };
    let own_written = own.clone();
    let mut list = derived::listening(&facts);
    list.extend(users.map(|span| derived::users_file(&facts.data_dir, span)));
    list.retain(|_| !lowering.existing);
    derived::add(&mut own, &[&own_written, hand], list, &mut lowering.judged, subject, lowering.findings);
    let node = Sentinel {
        id: bare.id.clone(),
        host: bare.host,
        span: bare.span,
        port: bare.port,
        own: own.settings,
    };
    (node, own_global.settings)
}

/// The address that a sentinel announces. By default, it announces the source address of its connections
/// (`sentinelSendHello` in sentinel.c). On a host with several addresses, it may not listen on that one. An address
/// set by hand, for example because of NAT, takes precedence.
fn announced(host: &Host, own: &mut Settings, global: &Settings, invalid: &BTreeSet<String>) {
    const NAME: &str = "announce-ip";
    let written = own.get(NAME).is_some() || global.get(NAME).is_some();
    if host.ip().is_some() && !written && !invalid.contains(NAME) {
        let address = &host.address;
        own.set(derived::text(NAME, address.value.clone(), Derivation::HostAddress, address.span));
    }
}

/// The declared folder, or one named after engine, set and port.
fn data_dir(
    spec: &SentinelsSpec,
    target: &Target,
    name: &At<String>,
    bare: &BareNode,
    host: &Host,
) -> At<String> {
    let declared =
        spec.nodes.get(&bare.id.0).and_then(|own| own.data_dir.clone()).map(|dir| dir.map(|dir| dir.0));
    declared.or_else(|| spec.data_dir.as_ref().map(|dir| bare.folder(dir, host))).unwrap_or_else(|| {
        At::new(format!("/var/lib/{}/sentinel-{}-{}", target.engine, name.value, bare.port), name.span)
    })
}

/// Reads a deployment's settings for its sentinels, for the version of the sentinels.
fn watch_settings(lowering: &mut Lowering<'_>, set: &SentinelSet, deployment: &mut Deployment) {
    let spec = Arc::clone(&deployment.spec);
    let Some(table) = &spec.sentinel else { return };
    let subject = Subject {
        deployment: Owner::from(&deployment.name),
        target: &set.target,
        version_span: set.version_span,
        sources: lowering.sources,
        kind: Kind::Sentinel(&set.name, Scope::Primary),
    };
    let mut typed = Typed::default();
    lay_over(&mut typed, None, Level::Deployment, &table.settings, subject, lowering.findings);
    for name in ["auth-user", "auth-pass"] {
        let insisted = typed.insisted.iter().any(|other| other == name);
        if let (Some(written), Some(auth), false) = (typed.settings.get(name), &set.spec.auth, insisted) {
            let title = format!("`{name}` follows from `auth` of the sentinels `{}`", set.name.value);
            lowering.findings.push(
                Diagnostic::new(builtin::DERIVED_BY_HAND, written.origin.span().unwrap_or(auth.span), title)
                    .related(auth.span, "it follows from this setting")
                    .help("remove the line, or force the value with `{ override = … }`")
                    .of(subject.deployment),
            );
        }
    }
    deployment.invalid.extend(typed.invalid);
    if let Topology::Sentinel { watch, .. } = &mut deployment.topology {
        watch.settings = typed.settings;
    }
}

#[cfg(test)]
mod tests;
