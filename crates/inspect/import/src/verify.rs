//! Compares each server of the input with its node in the compiled spec.
//!
//! The result says for each input line what became of it: see [`LineOutcome`]. The *deciding* lines of a setting are those that
//! give it its value. *Skipped* lines have no effect, and *withheld* ones were kept out of the spec on purpose.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Provenance, Sources, Span};
use cachewright_model::peers::{Address, Resolver};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{
    Derivation, ServerConfig, SettingKey, UnknownScope, compare as compare_configs, is_reported,
};
use cachewright_scan::ConfigKind;
use cachewright_scan::existing::{LineKey, SkipReason, SkippedLine};
use cachewright_scan::server::source_span;
use cachewright_servers::names::{
    ACLFILE, DIR, INCLUDE, LOADMODULE, LOGFILE, MONITOR, REPLICAOF, REQUIREPASS,
};
use cachewright_servers::value::Value;

use super::lines::{LineOutcome, LineReport, Place, is_login};
use super::notes::Severity;
use super::platform;
use super::rendered::Rendered;
use crate::to_spec::ImportedInstance;

/// Replaces a name that must not be printed.
const HIDDEN_NAME: &str = "…";

/// Returns one report for each line, and for each setting that only the spec has. Copies of a server share their reports.
pub(super) fn compare(
    instances: &mut [ImportedInstance<'_>],
    resolver: &Resolver,
    nodes: &BTreeMap<usize, Rendered<'_>>,
    sources: &Sources,
) -> Vec<LineReport> {
    let mut reports = BTreeSet::new();
    for (index, instance) in instances.iter_mut().enumerate() {
        // A primary in the input gets the address of its node. Any other keeps its own address, in canonical form.
        translate_primaries(&mut instance.config, |host, port| {
            let address = Address { host: host.to_owned(), port };
            let Some(primary) = resolver.resolve(&instance.endpoint, &address) else {
                return Some([address.canonical().host, port.to_string()]);
            };
            nodes.get(&primary)?.own_address()
        });
        reports.extend(compare_server(instance, nodes.get(&index), sources));
    }
    reports.into_iter().collect()
}

/// `node` is the server in the spec, or `None` if the spec lacks it.
fn compare_server(
    instance: &ImportedInstance<'_>,
    node: Option<&Rendered<'_>>,
    sources: &Sources,
) -> Vec<LineReport> {
    let mut reports = Vec::new();
    for line in &instance.lines.skipped {
        let key = line.key.clone().map(LineKey::Setting);
        reports.push(report(instance, sources, line.span, key.as_ref(), skipped_outcome(line, sources)));
    }
    // `logfile` is in Debian's memcached.conf, but is not an option of memcached.
    if instance.server.kind == ConfigKind::Memcached {
        let key = LineKey::Setting(SettingKey::Setting(LOGFILE.to_owned()));
        for (source, line) in instance.server.lines().filter(|(_, line)| line.has_name(LOGFILE)) {
            let span = source_span(source, line.span());
            reports.push(report(instance, sources, span, Some(&key), LineOutcome::WrapperOnly));
        }
    }
    for (key, lines) in &instance.lines.deciding {
        let outcome = node.map_or(LineOutcome::Unsupported, |node| line_outcome(key, instance, node));
        for span in &lines.spans {
            reports.push(report(instance, sources, *span, Some(key), outcome));
        }
    }
    for (key, outcome) in node.iter().flat_map(|node| other_differences(instance, node)) {
        if !platform::provides(instance, &key) {
            reports.push(report(instance, sources, instance.server.declaration.span, Some(&key), outcome));
        }
    }
    reports
}

/// The report for the line at `span`. A name that may be part of a secret is hidden.
fn report(
    instance: &ImportedInstance<'_>,
    sources: &Sources,
    span: Span,
    key: Option<&LineKey>,
    outcome: LineOutcome,
) -> LineReport {
    // If a script edits the file before the server starts, an invalid line may be a placeholder that it replaces.
    let may_be_edited = instance.server.unknowns.iter().any(|unknown| unknown.scope == UnknownScope::AnyLine);
    let outcome = match outcome {
        LineOutcome::Rejected if may_be_edited => LineOutcome::Unreadable,
        other => other,
    };
    let is_public = sources.mapped(span).provenance() < Provenance::Confidential;
    let name = match key {
        Some(key) if is_public || key.is_known(&instance.target) => printable_name(key),
        Some(LineKey::User(_)) => format!("user {HIDDEN_NAME}"),
        _ => HIDDEN_NAME.to_owned(),
    };
    LineReport {
        place: Place::on_server(instance.server, sources, span),
        name,
        outcome,
        severity: severity(instance, key, outcome),
        is_login: key.is_some_and(is_login),
    }
}

/// Replaces the primary's address in `replicaof` and `sentinel monitor` with its address in the spec. One server can have
/// many names, and using another of them is not a difference.
fn translate_primaries(
    config: &mut ServerConfig,
    address_in_spec: impl Fn(&str, u16) -> Option<[String; 2]>,
) {
    let entries = config.entries().filter(|(key, _)| matches!(key.name(), REPLICAOF | MONITOR));
    let entries: Vec<_> = entries.map(|(key, entry)| (key.clone(), entry.clone())).collect();
    for (key, entry) in entries {
        if entry.value.known().is_none_or(|value| *value == Value::ReplicaOf(None)) {
            continue;
        }
        let mut args = entry.value.words();
        if let [host, port, ..] = args.as_slice()
            && let Some(address) = port.parse().ok().and_then(|port| address_in_spec(host, port))
        {
            args.splice(..2, address);
        }
        config.set(&key, vec![Value::Args(args.into_iter().map(String::into_bytes).collect())], entry.origin);
    }
}

/// A setting that a spec adds or derives is usually only worth a warning. It is an error if we know that the server has
/// another value, so that an import without errors has no drift.
fn severity(
    instance: &ImportedInstance<'_>,
    key: Option<&LineKey>,
    outcome: LineOutcome,
) -> Option<Severity> {
    let server = instance.server;
    let is_drift = match (key, outcome) {
        (Some(LineKey::Setting(key)), LineOutcome::Added | LineOutcome::Rederived(_))
            if server.live.is_some() =>
        {
            is_reported(instance.config.kind, &instance.target, key)
        }
        // The containers of a spec are new ones anyway.
        (Some(key), LineOutcome::Rederived(_)) if !server.is_named_container() => match key.name() {
            // A relative directory may be the derived one, and a sentinel has no data.
            DIR => server.kind == ConfigKind::Server && instance.data_dir().is_some(),
            // The users in the file are compared instead.
            ACLFILE => false,
            _ => true,
        },
        _ => false,
    };
    if is_drift { Some(Severity::Error) } else { outcome.severity() }
}

fn skipped_outcome(line: &SkippedLine, sources: &Sources) -> LineOutcome {
    match line.reason {
        SkipReason::Replaced => LineOutcome::Replaced,
        SkipReason::State => LineOutcome::Generated,
        SkipReason::Unparsable if sources.mapped(line.span).has(Provenance::Unknown) => {
            LineOutcome::Unreadable
        }
        SkipReason::Unparsable => LineOutcome::Rejected,
    }
}

/// What happened to the lines that decide a setting or user. That depends on whether the spec has the same effect, whether
/// the lines were withheld, and whether the spec derives the setting or states it.
fn line_outcome(key: &LineKey, instance: &ImportedInstance<'_>, node: &Rendered<'_>) -> LineOutcome {
    let derivation = if let LineKey::Setting(key) = key { node.derivation(key) } else { None };
    let is_equal = match key.name() {
        // A running server reports its `aclfile`, so another path in the spec will show as drift. A plain file has none.
        ACLFILE
            if (instance.server.live.is_some() || instance.platform.has_plain_files())
                && !instance.agrees_with(&node.config, key) =>
        {
            return LineOutcome::Rederived(Derivation::Users);
        }
        DIR if !node.has(key) && instance.has_default_dir() => return LineOutcome::Redundant,
        DIR if !node.has(key) && instance.server.kind == ConfigKind::Sentinel => {
            return LineOutcome::SentinelDir;
        }
        // The lines of the files that they name are compared instead.
        INCLUDE | ACLFILE if !node.has(key) => return LineOutcome::Redundant,
        // If the spec declares users, the password belongs to the user `default`.
        REQUIREPASS if node.node.deployment.is_server() && !node.node.deployment.users.is_empty() => {
            let has_password = instance.agrees_with(&node.config, &LineKey::User(DEFAULT_USER.to_owned()));
            // The password still works, but a running server reports a `requirepass` that the spec no longer sets.
            if has_password && instance.server.live.is_some() && !instance.agrees_with(&node.config, key) {
                return LineOutcome::Rederived(Derivation::Users);
            }
            has_password
        }
        _ => instance.agrees_with(&node.config, key),
    };
    let is_reproduced = instance.has(key) && is_equal;

    // An unreadable or invalid line is always reported. Other withheld lines only matter if the spec differs.
    if let Some(&reason) = instance.withheld.get(key)
        && (!is_reproduced || matches!(reason, LineOutcome::Unreadable | LineOutcome::Rejected))
    {
        return reason;
    }
    if is_reproduced {
        match derivation {
            _ if key.is_secret() => LineOutcome::Secret,
            Some(derivation) => LineOutcome::Derived(derivation),
            None if node.has(key) => LineOutcome::Used,
            None => LineOutcome::Redundant,
        }
    } else {
        match derivation {
            Some(derivation) if !key.is_secret() => LineOutcome::Rederived(derivation),
            _ if node.has(key) => LineOutcome::Different,
            _ => LineOutcome::Unsupported,
        }
    }
}

/// The differences in settings and users for which the input has no line.
fn other_differences(instance: &ImportedInstance<'_>, node: &Rendered<'_>) -> Vec<(LineKey, LineOutcome)> {
    let differences = compare_configs(&instance.config, &node.config);
    // A default that differs comes from another version, which has a note of its own.
    let settings = differences.settings.into_iter().map(|difference| difference.key);
    let settings = settings.filter(|key| instance.config.entry(key).or(node.config.entry(key)).is_some());
    let mut keys: BTreeSet<LineKey> = settings.map(LineKey::Setting).collect();
    keys.extend(differences.users.iter().filter_map(|user| Some(LineKey::User(user.name()?.to_owned()))));
    if instance.platform.has_containers() {
        // The ACL file of a container only holds the users, which are compared above.
        keys.remove(&LineKey::Setting(SettingKey::Setting(ACLFILE.to_owned())));
    }
    keys.retain(|key| !instance.lines.deciding.contains_key(key));

    let default_user = LineKey::User(DEFAULT_USER.to_owned());
    let is_proxy_user = |name: &str| {
        node.node.deployment.user(name).is_some_and(|user| user.derived_from == Some(Derivation::Proxy))
    };
    let mut outcomes = Vec::new();
    for key in keys {
        let outcome = match key {
            _ if key == default_user || !node.has(&key) => LineOutcome::Different,
            // This user can only ask who the primary is.
            LineKey::User(ref name) if is_proxy_user(name) => LineOutcome::Added,
            LineKey::User(_) => LineOutcome::Widened,
            LineKey::Setting(_) => LineOutcome::Added,
        };
        outcomes.push((key, outcome));
    }
    // A deployment has the modules of its primary on all nodes, so a replica can gain one.
    if differences.modules.iter().any(|module| module.old.is_none()) {
        let loadmodule = LineKey::Setting(SettingKey::Setting(LOADMODULE.to_owned()));
        outcomes.push((loadmodule, LineOutcome::Different));
    }
    outcomes
}

/// Cuts off anything that is attached to a name, such as `=password`.
fn printable_name(key: &LineKey) -> String {
    let text = key.to_string();
    // The names of users and of Sentinel's settings have two words, as in `user app`.
    let words = if matches!(key, LineKey::Setting(SettingKey::Setting(_))) { 1 } else { 2 };
    let name = text.split(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c)).take(words);
    let name = name.collect::<Vec<_>>().join(" ");
    if name.is_empty() { HIDDEN_NAME.to_owned() } else { name }
}
