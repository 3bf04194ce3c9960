//! Compares two descriptions of a cache on a managed service, and says what each change costs there. For `drift`, one of
//! them is made from what the service reports.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_live::ServerState;
use cachewright_model::spec::{SecretRef, Survives};
use cachewright_model::users::{Account, Users, UsersOrigin};
use cachewright_model::{
    AnyNode, Deployment, EffectiveConfig, Managed, Node, ParameterValue, Property, Secret, SecretSource,
    Topology,
};
use cachewright_platforms::{Cost, backend};
use cachewright_servers::catalog::managed::ParameterChange;
use cachewright_servers::value::format_size_rounded;
use strum::VariantArray;

use super::secrets::SecretCache;
use super::settings::SettingsComparison;
use super::types::{Action, Change, ChangeClass, ComparedValue, Risk, Subject};
use super::{hazards, serving, users};

/// A deployment on a managed service.
#[derive(Clone, Copy)]
struct Cache<'d> {
    deployment: &'d Deployment,
    managed: &'d Managed,
}

/// Where the old side of a comparison comes from.
#[derive(Clone, Copy)]
pub(crate) enum OldSide<'a> {
    Spec,
    /// The service's API. The function tells which properties and parameters it did not report.
    Reported(&'a dyn Fn(&str) -> bool),
}

impl<'d> Cache<'d> {
    fn new(deployment: &'d Deployment) -> Option<Self> {
        Some(Cache { deployment, managed: deployment.managed.as_ref()? })
    }

    fn maxmemory(self) -> Option<u64> {
        EffectiveConfig::new(self.deployment, self.deployment.nodes.first()?).bytes("maxmemory")
    }

    /// The value for a report, and where the spec sets it. `None` if the service chooses it, or does not have it.
    fn property(self, property: Property) -> Option<(String, Option<Span>)> {
        let (Cache { deployment, managed }, spec) = (self, &self.deployment.spec);
        let table = spec.managed.as_ref();
        let switch = |is_on: bool| if is_on { "on" } else { "off" }.to_owned();
        let id = |id: Spanned<i64>| (id.value.to_string(), Some(id.span));
        let survives = spec.survives.map(|survives| survives.span);
        let is_cluster = matches!(deployment.topology, Topology::Cluster { .. });
        let platform = deployment.platform();
        if !platform.has(property) {
            return None;
        }
        Some(match property {
            Property::Version => (
                format!("{} {}", managed.version.engine, managed.version.version),
                Some(deployment.version_span),
            ),
            Property::Topology => (
                if is_cluster { "cluster" } else { "no cluster" }.to_owned(),
                spec.topology.map(|topology| topology.span),
            ),
            Property::Replicas => {
                (managed.replicas.to_string(), spec.replicas.as_ref().map(|replicas| replicas.span))
            }
            Property::Tls => {
                (switch(deployment.tls.is_some()), table.and_then(|table| Some(table.tls?.span)))
            }
            Property::EncryptionAtRest => (
                deployment.kms_key().map_or_else(|| switch(deployment.is_encrypted_at_rest()), str::to_owned),
                table.and_then(|table| Some(table.encryption_at_rest?.span)),
            ),
            Property::Plan => (
                if deployment.is_essentials() { "Essentials" } else { "Pro" }.to_owned(),
                table.and_then(|table| Some(table.essentials?.span)),
            ),
            Property::Subscription => id(table?.subscription?),
            Property::Database => id(table?.database?),
            Property::Password => {
                (switch(deployment.users.is_empty() && deployment.passwords().next().is_some()), None)
            }
            Property::Port if platform.capabilities().assigns_port => {
                spec.port.map(|port| (port.value.0.to_string(), Some(port.span)))?
            }
            Property::Port => (deployment.nodes.first()?.port.to_string(), spec.port.map(|port| port.span)),
            Property::NodeType => deployment.node_type().map(|name| (name.value.clone(), Some(name.span)))?,
            Property::Shards => (managed.shards.to_string(), spec.shards.map(|shards| shards.span)),
            Property::Failover => (switch(managed.has_failover), survives),
            Property::MultiAz => {
                (switch(spec.survives.is_some_and(|survives| survives.value == Survives::Zone)), survives)
            }
            Property::Snapshots => (
                format!("{} days", managed.snapshot_days),
                table.and_then(|table| Some(table.snapshot_days?.span)),
            ),
            Property::Persistence => (managed.persistence?.to_string(), None),
            Property::Size => {
                let of_plan = || self.maxmemory().filter(|bytes| *bytes > 0).map(format_size_rounded);
                let span = deployment.shared_settings.get("maxmemory").and_then(|setting| setting.value_span);
                (
                    deployment
                        .dataset_gigabytes()
                        .map(|gigabytes| format!("{gigabytes} GB"))
                        .or_else(of_plan)?,
                    span,
                )
            }
            Property::Users => return None,
        })
    }

    fn users(self) -> Users {
        let first = self.deployment.nodes.first();
        first
            .map(|node| users::declared(&AnyNode::new(self.deployment, node), &NoSecrets))
            .unwrap_or_default()
    }
}

/// Services never show passwords, and two specs are compared by their references.
struct NoSecrets;

impl SecretSource for NoSecrets {
    fn get(&self, _: &SecretRef) -> Option<Secret> {
        None
    }
}

fn manual(text: &str) -> Action {
    Action::Manual(text.to_owned())
}

fn changed(subject: Subject, old: Option<String>, new: Option<String>, span: Option<Span>) -> Change {
    let value = |text: Option<String>| text.map_or(ComparedValue::Absent, ComparedValue::Text);
    Change::new(subject, ChangeClass::Changed, value(new), value(old)).with_span(span)
}

/// That a deployment starts anew, for this reason.
pub(crate) fn replacement(reason: &str, span: Span) -> Change {
    let risk = "the new servers start without data, at another address; create them under another name, copy the data, and move the clients";
    let change = Change::new(
        Subject::Replacement,
        ChangeClass::Changed,
        ComparedValue::Text(reason.to_owned()),
        ComparedValue::Absent,
    );
    change.action(Action::risky_restart(Risk::DataLoss, risk)).with_span(Some(span))
}

/// Empty unless both are on a managed service.
pub(crate) fn compare(old: &Deployment, new: &Deployment, old_side: OldSide<'_>) -> Vec<Change> {
    let Some((old, new)) = Cache::new(old).zip(Cache::new(new)) else { return Vec::new() };
    let is_unknown = |name: &str| matches!(old_side, OldSide::Reported(is_unknown) if is_unknown(name));
    let unreadable =
        |subject| Change::unreadable(subject, "the service does not report it, or a spec cannot express it");
    let (mut changes, mut replaced_by) = (Vec::new(), Vec::new());
    for property in Property::VARIANTS {
        let (subject, Some((wanted, span))) = (Subject::Runtime(property.name()), new.property(*property))
        else {
            continue;
        };
        let live = old.property(*property).map(|(value, _)| value);
        if is_unknown(property.name()) {
            changes.push(unreadable(subject));
        } else if live.as_ref() != Some(&wanted) {
            let cost = backend(new.deployment.platform()).cost(*property, old.deployment, new.deployment);
            let (action, note) = match cost {
                Cost::InPlace { how, note } => (manual(how), note),
                Cost::NewCache => {
                    replaced_by.push(property.name());
                    (manual("only in a new cache"), None)
                }
            };
            changes.push(Change {
                note: note.map(str::to_owned),
                ..changed(subject, live, Some(wanted), span).action(action)
            });
        }
    }
    let (unknown, known): (Vec<_>, Vec<_>) =
        parameter_pairs(old, new, old_side).partition(|(name, ..)| is_unknown(name));
    if let Some((first, ..)) = unknown.first() {
        changes.push(unreadable(Subject::Setting(if unknown.len() == 1 { first } else { "*" }.to_owned())));
    }
    for (name, live, wanted) in known
        .into_iter()
        .filter(|(_, live, wanted)| live.map(|live| &live.value) != wanted.map(|wanted| &wanted.value))
    {
        let text = |value: Option<&ParameterValue>| value.map(|value| value.value.clone());
        let action = match wanted.or(live).map(|value| value.parameter.change) {
            Some(ParameterChange::Creation) => {
                replaced_by.push(name);
                manual("only in a new cache")
            }
            Some(ParameterChange::Reboot) => manual("at the next reboot"),
            _ => manual("in place"),
        };
        let hazard =
            live.zip(wanted).and_then(|(live, wanted)| hazards::hazard(name, &live.value, &wanted.value));
        let change = changed(
            Subject::Setting(name.to_owned()),
            text(live),
            text(wanted),
            wanted.and_then(|wanted| wanted.span),
        );
        changes
            .push(Change { note: hazard.map(|hazard| hazard.warning.to_owned()), ..change.action(action) });
    }
    let (mut live, mut wanted) = (old.users(), new.users());
    if let OldSide::Reported(_) = old_side {
        let reason = "the service does not report it, or a spec cannot express it";
        let hides_users = is_unknown(Property::Users.name());
        if old.deployment.users.is_empty() && (hides_users || is_unknown(Property::Password.name())) {
            live = if hides_users { Users::unknown(reason) } else { Users::default() };
        } else {
            live.origin = UsersOrigin::Reported;
            if hides_users {
                live.mark_incomplete(reason);
            }
        }
        live.reduce_to_shown(Account::can_log_in);
        wanted.reduce_to_shown(Account::can_log_in);
    }
    changes.extend(users::changes(&live, &wanted, false).into_iter().map(in_place));
    if let OldSide::Spec = old_side {
        changes.extend(
            replaced_by
                .first()
                .map(|name| replacement(&format!("because of its {name}"), new.deployment.name.span)),
        );
    }
    changes
}

/// Each parameter with its old and new value, except those that only one version has and no spec sets.
fn parameter_pairs<'d>(
    old: Cache<'d>,
    new: Cache<'d>,
    old_side: OldSide<'_>,
) -> impl Iterator<Item = (&'d str, Option<&'d ParameterValue>, Option<&'d ParameterValue>)> {
    let all = old.managed.parameters.iter().chain(&new.managed.parameters);
    let names: BTreeSet<&str> =
        all.map(|value| value.parameter.name.as_str()).filter(|name| *name != "cluster-enabled").collect();
    // An API never shows what CONFIG SET has set.
    let is_hidden = matches!(old_side, OldSide::Reported(_))
        && !new.deployment.platform().capabilities().reports_parameters;
    let pairs =
        names.into_iter().map(move |name| (name, old.managed.parameter(name), new.managed.parameter(name)));
    pairs.filter(move |(_, live, wanted)| match (live, wanted) {
        (Some(only), None) | (None, Some(only)) => only.span.is_some() && !is_hidden,
        _ => true,
    })
}

fn in_place(change: Change) -> Change {
    let risk = if let Some(Action::Risky { risk, .. }) = &change.action { Some(risk.clone()) } else { None };
    Change { note: change.note.clone().or(risk), ..change }.action(manual("in place"))
}

/// Compares what the endpoint shows in INFO, ACL LIST and CONFIG GET. What a service never shows is left out.
pub(super) fn compare_endpoint(
    deployment: &Deployment,
    node: &Node,
    server: &ServerState,
    secrets: &SecretCache<'_>,
) -> Vec<Change> {
    let Some(cache) = Cache::new(deployment) else { return Vec::new() };
    let (identity, version, mut changes) = (&server.identity, cache.managed.version, Vec::new());
    SettingsComparison { deployment, node, identity, secrets }
        .compare(&server.known_settings(), &mut changes);
    let is_parameter = |name: &str| name == "appendonly" || cache.managed.parameter(name).is_some();
    changes.retain(|change| {
        change.class.is_drift() && matches!(&change.subject, Subject::Setting(name) if is_parameter(name))
    });
    if identity.engine != version.engine || !version.version.contains(identity.version) {
        let wanted = cache.property(Property::Version).map(|(text, _)| text);
        changes.push(changed(
            Subject::Version,
            Some(identity.to_string()),
            wanted,
            Some(deployment.version_span),
        ));
    }
    let [mut listed, mut declared] =
        users::listed_and_declared(&AnyNode::new(deployment, node), identity, &server.users, secrets);
    listed.reduce_to_shown(|account| account.permissions.enabled);
    declared.reduce_to_shown(Account::can_log_in);
    changes.extend(users::changes(&listed, &declared, false));
    changes.extend(serving::compare(server));
    // Commands would be refused, or undone by the service.
    changes.into_iter().map(|change| Change { action: None, ..change }).collect()
}
