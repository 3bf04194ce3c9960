//! Compares two descriptions of a cache on a managed service, and says what each change costs there. For `drift`, one of
//! them is made from what the service reports.

use std::collections::BTreeSet;

use cachewright_diagnostic::Span;
use cachewright_live::ServerState;
use cachewright_model::users::{Account, Users, UsersOrigin};
use cachewright_model::{
    AnyNode, ConfigValue, Deployment, Managed, Model, NoSecrets, OUTPUT_LIMITS, Property, ServerConfig,
    SettingKey, ValueOrigin,
};
use cachewright_platforms::{Cost, backend};
use cachewright_servers::catalog::managed::{Parameter, ParameterChange};
use strum::VariantArray;

use super::hazards::property_hazard;
use super::property::{self, PropertyValue};
use super::secrets::SecretCache;
use super::types::{Action, Change, ChangeClass, ComparedValue, Risk, Subject};
use super::{config, serving};

const REQUIREPASS: &str = "requirepass";
const NOT_REPORTED: &str = "the service does not report it, or a spec cannot express it";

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

    /// Services never show passwords, and two specs are compared by their references.
    fn config(self) -> Option<ServerConfig> {
        let node = AnyNode::new(self.deployment, self.deployment.nodes.first()?);
        let mut config =
            ServerConfig::from_managed(&node, self.deployment.target, &NoSecrets)?.on_last_version();
        // It is compared as the topology.
        config.remove(&SettingKey::Setting("cluster-enabled".to_owned()));
        Some(config)
    }

    /// The parameters that make up a setting. Only `client-output-buffer-limit` has several.
    fn parameters(self, name: &str) -> impl Iterator<Item = &'d Parameter> {
        let target = self.deployment.target;
        let key = SettingKey::setting(&target, name);
        self.managed.parameters.iter().map(|value| &value.parameter).filter(move |parameter| {
            SettingKey::setting(&target, &parameter.name) == key
                || key.name() == OUTPUT_LIMITS && parameter.name.starts_with(OUTPUT_LIMITS)
        })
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
    change.action(Action::Restart).risky(Risk::DataLoss, risk).with_span(Some(span))
}

/// Empty unless both are on a managed service.
pub(crate) fn compare(old: &Deployment, new: &Deployment, old_side: OldSide<'_>) -> Vec<Change> {
    let Some((old, new)) = Cache::new(old).zip(Cache::new(new)) else { return Vec::new() };
    let is_unknown = |name: &str| matches!(old_side, OldSide::Reported(is_unknown) if is_unknown(name));
    let (mut changes, mut replaced_by) = (Vec::new(), Vec::new());
    let (platform, is_reported) = (new.deployment.platform(), matches!(old_side, OldSide::Reported(_)));
    let mut of_config = config_changes(old, new, old_side);
    for &property in Property::VARIANTS.iter().filter(|property| platform.has(**property)) {
        let is_part = |change: &Change| property.settings().iter().any(|name| change.is_setting(name));
        let of_settings =
            of_config.iter().filter(|change| is_part(change)).find_map(|change| change.hazard.clone());
        let [live, wanted] = [old, new].map(|cache| property::value(cache.deployment, property));
        let (live, span) = (live.map(|(value, _)| value), wanted.and_then(|(_, span)| span));
        let wanted = wanted.map(|(value, _)| value);
        // These are not in the spec: they are our reading of what a service reports, or follow from a new node type.
        let replaces_settings = is_reported || property == Property::NodeType && live != wanted;
        if replaces_settings {
            of_config.retain(|change| !is_part(change));
        }
        let Some(wanted) = wanted else { continue };
        let subject =
            if property == Property::Version { Subject::Version } else { Subject::Runtime(property.name()) };
        if is_unknown(property.name()) {
            changes.push(Change::unreadable(subject, NOT_REPORTED));
        } else if live.as_ref() != Some(&wanted) {
            let change =
                changed(subject, live.map(|value| value.to_string()), Some(wanted.to_string()), span);
            let Cost::InPlace { how, note } =
                backend(platform).cost(property, old.deployment, new.deployment)
            else {
                replaced_by.push(property.name());
                changes.push(change.action(manual("only in a new cache")));
                continue;
            };
            let hazard = match of_settings {
                // The change of the setting has it already.
                Some(_) if !replaces_settings => None,
                Some(hazard) => Some(hazard),
                None => property_hazard(property, old.deployment, new.deployment),
            };
            changes.push(Change { hazard, note: note.map(str::to_owned), ..change.action(manual(how)) });
        }
    }
    let mut replacing_parameter = None;
    for change in of_config {
        let name = change.subject.name().unwrap_or_default();
        let parameter = new.parameters(name).chain(old.parameters(name)).next();
        let how = match (&change.subject, parameter.map(|parameter| parameter.change)) {
            _ if change.action.is_none() => None,
            (Subject::Setting(_), Some(ParameterChange::Creation)) => {
                replacing_parameter = replacing_parameter.or(parameter);
                Some("only in a new cache")
            }
            (Subject::Setting(_), Some(ParameterChange::Reboot)) => Some("at the next reboot"),
            _ => Some("in place"),
        };
        changes.push(Change { action: how.map(manual), ..change });
    }
    replaced_by.extend(replacing_parameter.map(|parameter| parameter.name.as_str()));
    if let OldSide::Spec = old_side {
        changes.extend(
            replaced_by
                .first()
                .map(|name| replacement(&format!("because of its {name}"), new.deployment.name.span)),
        );
    }
    changes
}

/// The changes of parameters and users, with the risks that they have on any platform.
fn config_changes(old: Cache<'_>, new: Cache<'_>, old_side: OldSide<'_>) -> Vec<Change> {
    let (Some(mut live), Some(mut wanted)) = (old.config(), new.config()) else {
        return vec![Change::unreadable(Subject::Setting("*".to_owned()), "it has no nodes")];
    };
    let requirepass = SettingKey::setting(&wanted.target, REQUIREPASS);
    let platform = new.deployment.platform();
    // A service never reports the password. One that leaves the spec does not open the cache if users or the service
    // provide another. The change of the default user then says what happens.
    let is_replaced = wanted.get(&requirepass).value == ConfigValue::Unset
        && (!new.deployment.users.is_empty() || platform.capabilities().always_has_password);
    if is_replaced || matches!(old_side, OldSide::Reported(_)) {
        live.remove(&requirepass);
        wanted.remove(&requirepass);
    }
    let OldSide::Reported(is_unknown) = old_side else {
        let mut changes = config::changes(&live, &wanted);
        let is_rotation = |change: &&mut Change| {
            change.is_setting(REQUIREPASS) && change.live.is_secret() && change.wanted.is_secret()
        };
        if let Some(rotation) = changes.iter_mut().find(is_rotation) {
            rotation.note.clone_from(&platform.advice().new_password);
        }
        return changes;
    };
    let hides_users = is_unknown(Property::Users.name());
    if old.deployment.users.is_empty() && (hides_users || is_unknown(Property::Password.name())) {
        live.users = if hides_users { Users::unknown(NOT_REPORTED) } else { Users::default() };
    } else {
        live.users.origin = UsersOrigin::Reported;
        if hides_users {
            live.users.mark_incomplete(NOT_REPORTED);
        }
    }
    live.users.reduce_to_shown(Account::can_log_in);
    wanted.users.reduce_to_shown(Account::can_log_in);

    // Some APIs never show what CONFIG SET has set.
    let reports_parameters = platform.capabilities().reports_parameters;
    let is_compared =
        |key: &SettingKey| reports_parameters || live.entry(key).zip(wanted.entry(key)).is_some();
    let is_hidden = |key: &SettingKey| {
        old.parameters(key.name())
            .chain(new.parameters(key.name()))
            .any(|parameter| is_unknown(&parameter.name))
    };
    let mut differences = cachewright_model::compare(&live, &wanted);
    differences.settings.retain(|difference| is_compared(&difference.key) && !is_hidden(&difference.key));
    let mut changes = config::from_differences(differences, &live, &wanted);
    let keys: BTreeSet<&SettingKey> = live.entries().chain(wanted.entries()).map(|(key, _)| key).collect();
    let hidden: Vec<&SettingKey> =
        keys.into_iter().filter(|key| is_compared(key) && is_hidden(key)).collect();
    if let Some(first) = hidden.first() {
        let name = if hidden.len() == 1 { first.name_in(&wanted.target) } else { "*" };
        changes.insert(0, Change::unreadable(Subject::Setting(name.to_owned()), NOT_REPORTED));
    }
    changes
}

/// Compares what the endpoint shows in INFO, ACL LIST and CONFIG GET. What a service never shows is left out.
pub(super) fn compare_endpoint(
    model: &Model,
    node: &AnyNode<'_>,
    server: &ServerState,
    secrets: &SecretCache<'_>,
) -> Vec<Change> {
    let deployment = node.deployment;
    let Some(cache) = Cache::new(deployment) else { return Vec::new() };
    let (identity, version) = (&server.identity, cache.managed.version);
    let mut live = server.config.clone();
    let mut wanted = ServerConfig::from_node(model, node, live.target, secrets);
    // The service chooses the values for these, and reports them in its own way.
    for name in [REQUIREPASS, "appendfsync", "maxmemory", "save"] {
        if cache.managed.parameter(name).is_none() {
            wanted.remove(&SettingKey::setting(&live.target, name));
        }
    }
    // No parameter sets it, but INFO shows it.
    if let Some(value) = node.config().and_then(|config| config.value("appendonly")) {
        let origin = ValueOrigin::Written(node.setting("appendonly").and_then(|setting| setting.value_span));
        wanted.set(SettingKey::Setting("appendonly".to_owned()), vec![value.clone()], origin);
    }
    live.users.reduce_to_shown(|account| account.permissions.enabled);
    wanted.users.reduce_to_shown(Account::can_log_in);
    let mut differences = cachewright_model::compare(&live, &wanted);
    differences.settings.retain(|difference| difference.is_certain);
    let mut changes = config::from_differences(differences, &live, &wanted);
    if identity.engine != version.engine || !version.version.contains(identity.version) {
        let wanted = Some(PropertyValue::Version(version.engine, version.version).to_string());
        changes.push(changed(
            Subject::Version,
            Some(identity.to_string()),
            wanted,
            Some(deployment.version_span),
        ));
    }
    changes.extend(serving::compare(server));
    // Commands would be refused, or undone by the service.
    changes.into_iter().map(|change| Change { action: None, ..change }).collect()
}
