//! Settings that follow from hosts, topology, credentials and TLS: written once in the spec, derived
//! for every node.

use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;

use super::config::{Subject, Typed};
use super::directive::{follows_in_all_versions, newest};
use super::nodes::BareNode;
use crate::diagnostic::{At, Diagnostic, Diagnostics, Span, builtin};
use crate::model::origin::{Derivation, Origin};
use crate::model::settings::{Assigned, Setting};
use crate::model::topology::{Host, Login, Tls, User};
use crate::servers::catalog::{self, Target};
use crate::servers::value::{Value, fold_lines};
use crate::spec::{RedisSpec, SecretRef, TlsSpec, TopologyKind};

/// A value that follows from the rest of the spec.
#[derive(Debug, Clone)]
pub(super) struct Derived {
    name: &'static str,
    value: DerivedValue,
    because: Derivation,
    span: Span,
    /// It is the server's default: only there to contradict another value written by hand.
    unwritten: bool,
}

#[derive(Debug, Clone)]
enum DerivedValue {
    Args(Vec<String>),
    Secret(SecretRef),
}

fn args<A: Into<String>>(
    name: &'static str,
    args: impl IntoIterator<Item = A>,
    because: Derivation,
    span: Span,
) -> Derived {
    let value = DerivedValue::Args(args.into_iter().map(Into::into).collect());
    Derived { name, value, because, span, unwritten: false }
}

fn secret(name: &'static str, secret: &At<SecretRef>, because: Derivation) -> Derived {
    Derived {
        name,
        value: DerivedValue::Secret(secret.value.clone()),
        because,
        span: secret.span,
        unwritten: false,
    }
}

/// What all nodes of a deployment share.
pub(super) fn shared(
    spec: &RedisSpec,
    topology: At<TopologyKind>,
    replication: Option<&Login>,
    tls: Option<&Tls>,
) -> Vec<Derived> {
    let mut list = Vec::new();
    let in_cluster = topology.value == TopologyKind::Cluster;
    let word = if in_cluster { "yes" } else { "no" };
    let mut enabled = args("cluster-enabled", [word], Derivation::Topology, topology.span);
    enabled.unwritten = !in_cluster;
    list.push(enabled);
    if let Some(login) = replication {
        if let Some(user) = &login.user {
            list.push(args("masteruser", [user.value.as_str()], Derivation::Replication, user.span));
        } else if spec.users.is_empty() {
            // The default user's password is what replicas show.
            list.push(secret("requirepass", &login.password, Derivation::Replication));
        }
        list.push(secret("masterauth", &login.password, Derivation::Replication));
    }
    if let (Some(tls), Some(spec)) = (tls, &spec.tls) {
        list.extend(certificates(spec));
        if tls.replication {
            list.push(tls_replication(tls));
        }
        if tls.cluster_bus {
            list.push(args("tls-cluster", ["yes"], Derivation::Tls, tls.span));
        }
    }
    list
}

/// Connections to other servers speak TLS.
pub(super) fn tls_replication(tls: &Tls) -> Derived {
    args("tls-replication", ["yes"], Derivation::Tls, tls.span)
}

/// The certificates of a TLS table, for both servers and sentinels.
pub(super) fn certificates(spec: &TlsSpec) -> Vec<Derived> {
    let mut list = Vec::new();
    let paths = [
        ("tls-cert-file", &spec.cert_file),
        ("tls-key-file", &spec.key_file),
        ("tls-ca-cert-file", &spec.ca_cert_file),
        ("tls-ca-cert-dir", &spec.ca_cert_dir),
    ];
    for (name, path) in paths {
        if let Some(path) = path {
            list.push(args(name, [path.value.as_str()], Derivation::Tls, path.span));
        }
    }
    if let Some(password) = &spec.key_file_password {
        list.push(secret("tls-key-file-pass", password, Derivation::Tls));
    }
    if let Some(clients) = spec.auth_clients {
        use crate::spec::AuthClients;
        let word = match clients.value {
            AuthClients::Required => "yes",
            AuthClients::Optional => "optional",
            AuthClients::No => "no",
        };
        list.push(args("tls-auth-clients", [word], Derivation::Tls, clients.span));
    }
    list
}

/// Ports, addresses and folders of one node.
pub(super) struct NodeFacts<'a> {
    pub(super) bare: &'a BareNode,
    pub(super) host: &'a Host,
    pub(super) tls: Option<(&'a Tls, &'a TlsSpec)>,
    pub(super) data_dir: At<String>,
}

/// What one node of any kind listens on and stores in.
pub(super) fn listening(facts: &NodeFacts<'_>) -> Vec<Derived> {
    let NodeFacts { bare, host, tls, data_dir } = facts;
    let mut list = vec![
        args("bind", bind(host), Derivation::HostAddress, host.address.span),
        args("dir", [data_dir.value.as_str()], Derivation::DataDir, data_dir.span),
    ];
    let port = |name, number: u32, span| args(name, [number.to_string()], Derivation::Port, span);
    let own = u32::from(bare.port);
    match tls {
        None => list.push(port("port", own, bare.port_span)),
        Some((tls, spec)) => match spec.port {
            Some(tls_port) if tls.plain_too => {
                // It counts up with the plain one; a number beyond all ports is reported as such.
                let counted = u32::from(tls_port.value.0) + u32::from(bare.step);
                list.push(port("port", own, bare.port_span));
                list.push(port("tls-port", counted, tls_port.span));
            }
            _ => {
                list.push(args("port", ["0"], Derivation::Tls, tls.span));
                list.push(port("tls-port", own, bare.port_span));
            }
        },
    }
    list
}

/// The address others use first (it is also where outgoing connections start), then loopback for
/// tools on the host itself.
fn bind(host: &Host) -> Vec<String> {
    let address = host.address.value.clone();
    if host.is_loopback() { vec![address] } else { vec![address, "127.0.0.1".to_owned()] }
}

/// What a node of a set of replicas or a cluster announces about itself.
pub(super) fn announced(facts: &NodeFacts<'_>, kind: TopologyKind, users: Option<Span>) -> Vec<Derived> {
    let NodeFacts { host, data_dir, .. } = facts;
    let address = [host.address.value.as_str()];
    let mut list = Vec::new();
    match (kind, host.ip()) {
        (TopologyKind::Replicated | TopologyKind::Sentinel, _) => {
            list.push(args("replica-announce-ip", address, Derivation::HostAddress, host.address.span));
        }
        (TopologyKind::Cluster, Some(IpAddr::V4(_) | IpAddr::V6(_))) => {
            list.push(args("cluster-announce-ip", address, Derivation::HostAddress, host.address.span));
        }
        // A cluster's nodes know each other by IP address only.
        (TopologyKind::Standalone, _) | (TopologyKind::Cluster, None) => {}
    }
    list.extend(users.map(|span| users_file(data_dir, span)));
    list
}

/// Where the first of some users is declared, or what it follows from.
pub(super) fn place_of(users: &[User]) -> Option<Span> {
    users.iter().map(|user| user.name.span).min()
}

/// The file of users, the first of which is from `users`.
pub(super) fn users_file(data_dir: &At<String>, users: Span) -> Derived {
    let path = format!("{}/users.acl", data_dir.value.trim_end_matches('/'));
    args("aclfile", [path], Derivation::Users, users)
}

/// Values that were judged already, by directive and arguments: nodes of a deployment derive mostly the same, and so do
/// those of a host. Settings that follow from one place are one.
#[derive(Debug, Default)]
pub(super) struct Judged(HashMap<(Target, &'static str), ByArgs>);

type ByArgs = HashMap<Vec<String>, Arc<Setting>>;

impl Judged {
    /// The setting that follows; `None` if servers would refuse it, which is reported.
    fn setting(
        &mut self,
        derived: &Derived,
        subject: Subject<'_>,
        findings: &mut Diagnostics,
    ) -> Option<Arc<Setting>> {
        let origin = Origin::Derived(derived.because, derived.span);
        let DerivedValue::Args(args) = &derived.value else {
            return setting(derived, subject, findings).map(Arc::new);
        };
        let judged = self.0.entry((*subject.target, derived.name)).or_default();
        match judged.get(args) {
            Some(known) if known.origin == origin => Some(known.clone()),
            Some(known) => Some(Arc::new(Setting { origin, ..(**known).clone() })),
            None => {
                let setting = Arc::new(setting(derived, subject, findings)?);
                judged.insert(args.clone(), setting.clone());
                Some(setting)
            }
        }
    }
}

/// Adds derived values; one that is also written by hand must be equal, or insisted on. What is written by
/// hand comes in layers, upper ones first.
pub(super) fn add(
    typed: &mut Typed,
    hand: &[&Typed],
    derived: Vec<Derived>,
    judged: &mut Judged,
    subject: Subject<'_>,
    findings: &mut Diagnostics,
) {
    for derived in derived {
        let Some(setting) = judged.setting(&derived, subject, findings) else { continue };
        place(typed, hand, setting, derived.unwritten, subject, findings);
    }
}

/// Adds one derived setting; see [`add`].
pub(super) fn place(
    typed: &mut Typed,
    hand: &[&Typed],
    setting: Arc<Setting>,
    unwritten: bool,
    subject: Subject<'_>,
    findings: &mut Diagnostics,
) {
    let name = &setting.name;
    if hand.iter().any(|layer| layer.invalid.contains(name)) {
        return;
    }
    let insisted = hand.iter().any(|layer| layer.insisted.contains(name));
    match hand.iter().find_map(|layer| layer.settings.get(name)) {
        Some(written) if insisted || written.value == setting.value => return,
        // Keep the derived value, so that nothing else is reported about the manual one.
        Some(written) => findings.extend(by_hand(written, &setting, subject)),
        None => {}
    }
    if unwritten {
        typed.settings.remove(name);
    } else {
        typed.settings.share(setting);
    }
}

/// A derived setting of Sentinel or memcached.
pub(super) fn text(name: &str, value: String, because: Derivation, span: Span) -> Setting {
    Setting {
        name: name.to_owned(),
        directive: None,
        value: Assigned::Lines(vec![vec![value]]),
        origin: Origin::Derived(because, span),
        value_span: None,
        overrode: Vec::new(),
    }
}

/// Reports TLS that was switched on by hand although other servers depend on it and there is no `tls` table. The
/// reported settings are invalid; settings that the spec insists on are left alone.
pub(super) fn tls_by_hand(hand: &mut Typed, subject: Subject<'_>) -> Option<Diagnostic> {
    let is_on = |setting: &Setting| match &setting.value {
        Assigned::Value(Value::Integer(port)) => *port != 0,
        value => *value == Assigned::Value(Value::Bool(true)),
    };
    let written: Vec<(String, Span)> = ["tls-port", "tls-replication", "tls-cluster"]
        .into_iter()
        .filter_map(|name| hand.settings.get(name))
        .filter(|setting| is_on(setting) && !hand.insisted.contains(&setting.name))
        .filter_map(|setting| Some((setting.name.clone(), setting.origin.span()?)))
        .collect();
    let ((name, span), others) = written.split_first()?;
    let title = format!("`{name}` follows from the `tls` table, and `{}` has none", subject.deployment);
    let mut finding = Diagnostic::new(builtin::DERIVED_BY_HAND, *span, title)
        .help("declare `tls = { cert-file = …, key-file = …, ca-cert-file = … }`, and remove the line; `port = …` in it opens a TLS port beside the plain one")
        .help("or insist on it with `{ override = … }`")
        .note("the port that sentinels watch and the links of the bootstrap script follow the table: they would not speak TLS")
        .of(subject.deployment);
    for (name, span) in others {
        finding = finding.related(*span, format!("`{name}` follows from it too"));
    }
    hand.invalid.extend(written.into_iter().map(|(name, _)| name));
    Some(finding)
}

fn by_hand(written: &Setting, derived: &Setting, subject: Subject<'_>) -> Option<Diagnostic> {
    let Origin::Derived(because, place) = derived.origin else { return None };
    let value = match &derived.value {
        Assigned::Secret(_) => "another secret".to_owned(),
        value => format!("`{value}`"),
    };
    let title = format!("`{}` follows from {because}: it is {value}", written.name);
    Some(
        Diagnostic::new(builtin::DERIVED_BY_HAND, written.origin.span().unwrap_or(place), title)
            .related(place, "it follows from this")
            .help("remove the line, or insist on it with `{ override = … }`")
            .of(subject.deployment),
    )
}

fn setting(derived: &Derived, subject: Subject<'_>, findings: &mut Diagnostics) -> Option<Setting> {
    let target = subject.target;
    let directive = catalog::directive(target, derived.name)?;
    if let Err(finding) = follows_in_all_versions(directive, derived.span, subject) {
        findings.push(*finding);
        return None;
    }
    let facts = newest(directive, target)?;
    let value = match &derived.value {
        DerivedValue::Secret(secret) => Assigned::Secret(secret.clone()),
        DerivedValue::Args(args) => {
            let line: Vec<&[u8]> = args.iter().map(String::as_bytes).collect();
            let folded = fold_lines(directive, &[line], target);
            if let Some((_, reason)) = folded.judgements.first().and_then(|judgement| judgement.refusal()) {
                let title = format!("`{}` would be `{}`: {reason}", facts.name, args.join(" "));
                findings.push(
                    Diagnostic::new(builtin::INVALID_VALUE, derived.span, title)
                        .note(format!("the value follows from {}", derived.because))
                        .of(subject.deployment),
                );
                return None;
            }
            Assigned::Value(folded.values.into_iter().next_back()?)
        }
    };
    Some(Setting {
        name: facts.name.to_owned(),
        directive: Some(directive),
        value,
        origin: Origin::Derived(derived.because, derived.span),
        value_span: None,
        overrode: Vec::new(),
    })
}

#[cfg(test)]
mod tests;
