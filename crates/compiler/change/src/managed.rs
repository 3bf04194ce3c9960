//! Compares two descriptions of a cache on a managed service, and says what each change costs there. For `drift`, one of
//! them is made from what the service reports.
//!
//! A cache has *properties*, which the service defines, such as its node type or its number of replicas. It also has
//! *parameters*, which are Redis settings. Some properties determine settings, as the node type does `maxmemory`.
//! [`compare`] reports each risk only once: on the property or on its setting.

use cachewright_diagnostic::Span;
use cachewright_live::ServerState;
use cachewright_model::users::{DEFAULT_USER, User, UserDifference, UsersOrigin};
use cachewright_model::{
    AnyNode, ConfigValue, Deployment, Differences, Managed, Model, NOT_REPORTED, Origin, Property,
    PropertyDifference, PropertyValue, SecretSource, ServerConfig, Setting, SettingKey, UnknownValue,
};
use cachewright_platforms::{Cost, ManualChange, backend};
use cachewright_servers::catalog::managed::{Parameter, ParameterChange};
use cachewright_servers::names::{APPENDFSYNC, APPENDONLY, CLUSTER_ENABLED, MAXMEMORY, REQUIREPASS, SAVE};

use super::config;
use super::secrets::SecretCache;
use super::types::{Action, Change, ChangeClass, ComparedValue, Subject};
use crate::risks::{Harm, property_hazard};
use crate::running::serving;
use crate::{Hazard, Risk, Severity};

pub const IN_NEW_CACHE: &str = "only in a new cache";

/// A deployment on a managed service, with its configuration.
pub struct Cache<'d> {
    deployment: &'d Deployment,
    managed: &'d Managed,
    config: ServerConfig,
}

/// Where the old side of a comparison comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum OldSide {
    /// A spec, or the service's own files.
    Declared,
    /// What the service reports.
    Reported,
}

impl<'d> Cache<'d> {
    /// `None` on other platforms. Passwords that `secrets` lacks are compared by their references.
    pub fn new(deployment: &'d Deployment, secrets: &dyn SecretSource) -> Option<Self> {
        let node = AnyNode::new(deployment, deployment.nodes.first()?);
        let mut config = ServerConfig::from_managed(&node, deployment.target, secrets)?.on_last_version();
        // `cluster-enabled` is compared as the topology instead.
        config.remove(&SettingKey::Setting(CLUSTER_ENABLED.to_owned()));
        Some(Cache { deployment, managed: deployment.managed.as_ref()?, config })
    }

    fn parameter(&self, name: &str) -> Option<&'d Parameter> {
        self.managed.parameter_for(&SettingKey::setting(&self.deployment.target, name))
    }
}

/// The action for a change that the service carries out. `text` says how, such as `in place`.
pub fn by_service(text: &str) -> Action {
    Action::ByService(text.to_owned())
}

fn property_change(property: Property, old: Option<&PropertyValue>, new: &PropertyValue) -> Change {
    let shown = |value: &PropertyValue| ComparedValue::Text(value.to_string());
    Change::new(subject(property), ChangeClass::Changed, shown(new), old.map_or(ComparedValue::Absent, shown))
}

pub fn subject(property: Property) -> Subject {
    if property == Property::Version { Subject::Version } else { Subject::Runtime(property.name()) }
}

/// Reports that a cache serves no clients. `status` is the service's word for its state.
pub fn outage(status: &str) -> Change {
    let wanted = ComparedValue::Text("available".to_owned());
    let live = ComparedValue::Text(status.to_owned());
    Change::new(Subject::State, ChangeClass::Changed, wanted, live)
        .severity(Severity::WritesFail)
        .action(by_service("see the cache's events at the cloud provider"))
}

/// Reports that a deployment is replaced by a new, empty one, for this reason.
pub fn replacement(reason: &str, span: Span) -> Change {
    let change = Change::new(
        Subject::Replacement,
        ChangeClass::Changed,
        ComparedValue::Text(reason.to_owned()),
        ComparedValue::Absent,
    );
    change.action(Action::Restart).risky(Harm::Replacement.hazard()).with_span(Some(span))
}

/// The changes of properties, parameters and users. Their risks are those that they have on any platform.
///
/// The properties come first, then the parameters and users, each with how the service applies it. If one of them
/// needs a new cache and the old side is declared, the last change reports that replacement.
pub fn compare(mut old: Cache<'_>, mut new: Cache<'_>, old_side: OldSide) -> Vec<Change> {
    keep_comparable(&mut old, &mut new, old_side);
    let mut differences = cachewright_model::compare(&old.config, &new.config);
    let properties = std::mem::take(&mut differences.properties);
    let mut setting_changes = config_changes(differences, &old, &new, old_side);

    let mut changes = Vec::new();
    // The first property or parameter that only a new cache can have.
    let mut replaced_by = None;
    for difference in &properties {
        let PropertyDifference { property, old: live, new: wanted } = *difference;
        if !difference.is_certain() {
            changes.push(Change::unreadable(subject(property), NOT_REPORTED).with_span(wanted.span));
            continue;
        }
        let change = property_change(property, live, &wanted.value).with_span(wanted.span);
        let cost = backend(new.deployment.platform).cost(property, old.deployment, new.deployment);
        let Cost::InPlace { how, note } = cost else {
            replaced_by = replaced_by.or(Some(property.name()));
            changes.push(change.action(by_service(IN_NEW_CACHE)));
            continue;
        };
        // A property whose settings are not shown takes over their risk.
        let setting_hazard = setting_changes
            .iter()
            .filter(|change| is_implied_by(change, property))
            .find_map(|change| change.hazard.clone());
        let hazard = match setting_hazard {
            // The change of the setting has it already.
            Some(_) if !hides_its_settings(property, old_side) => None,
            Some(hazard) => Some(hazard),
            None => property_hazard(difference, old.deployment, new.deployment),
        };
        changes.push(Change { hazard, note: note.map(str::to_owned), ..change.action(by_service(how)) });
    }

    // Drop the settings for which only their property is shown.
    for &property in new.deployment.platform.properties() {
        let differs = properties.iter().any(|difference| difference.property == property);
        if hides_its_settings(property, old_side) && (differs || old_side == OldSide::Reported) {
            setting_changes.retain(|change| !is_implied_by(change, property));
        }
    }

    // Replace the commands or restart that a server of our own would need with what the service does.
    for change in setting_changes {
        let parameter = match &change.subject {
            Subject::Setting(name) => new.parameter(name).or(old.parameter(name)),
            _ => None,
        };
        let how = match parameter {
            _ if change.action.is_none() => None,
            Some(parameter) if parameter.change == ParameterChange::Creation => {
                replaced_by = replaced_by.or(Some(&parameter.name));
                Some(IN_NEW_CACHE)
            }
            Some(parameter) if parameter.change == ParameterChange::Reboot => Some("at the next reboot"),
            _ => Some("in place"),
        };
        changes.push(Change { action: how.map(by_service), ..change });
    }
    if old_side == OldSide::Declared {
        let span = new.deployment.name.span;
        match replaced_by {
            Some(name) => changes.push(replacement(&format!("because of its {name}"), span)),
            None => add_steps(&mut changes, old.deployment, new.deployment),
        }
    }
    changes
}

/// Adds the steps that a change of the login or of TLS takes on this service, and corrects what only holds for one step.
fn add_steps(changes: &mut Vec<Change>, old: &Deployment, new: &Deployment) {
    let has_new_password = changes.iter().any(is_password_rotation);
    let Some(steps) = backend(new.platform).access_change(old, new, has_new_password) else { return };
    for change in changes.iter_mut() {
        let is_access = [Property::Password, Property::Tls].map(subject).contains(&change.subject);
        if is_access || change.is_setting(REQUIREPASS) {
            change.action = Some(by_service("in several applies"));
        }
        let clients = match change {
            _ if is_first_password(change) => "that send no password",
            _ if is_password_rotation(change) => "with the old password",
            _ => continue,
        };
        let warning = format!("clients {clients} can connect until the last apply, and are refused after it");
        change.hazard = Some(Hazard::new([Risk::Lockout], warning));
    }
    changes.push(manual_change(steps).with_span(Some(new.name.span)));
}

/// Whether clients need no password before the change, and one afterwards.
fn is_first_password(change: &Change) -> bool {
    match (&change.subject, &change.access) {
        (Subject::User(name), Some(access)) => name == DEFAULT_USER && access.nopass == Some(false),
        _ => change.hazard == Some(Harm::FirstPassword.hazard().for_user(DEFAULT_USER)),
    }
}

/// A change that applying the new files cannot make.
pub fn manual_change(manual: ManualChange) -> Change {
    let [wanted, live] = [manual.new, manual.old].map(ComparedValue::Text);
    let change = Change::new(Subject::Runtime(manual.name), ChangeClass::Changed, wanted, live);
    let hazard = manual.exposure.map(|warning| Hazard::new([Risk::Exposure], warning));
    Change { hazard, ..change.action(Action::Manual("by hand".to_owned())).note(manual.note) }
}

/// Whether a change is of one of the settings that a property determines.
fn is_implied_by(change: &Change, property: Property) -> bool {
    property.settings().iter().any(|name| change.is_setting(name))
}

/// Whether only the property is reported, and not the settings that it determines. Such settings are not in the spec:
/// they are our reading of what a service reports, or follow from a new node type.
fn hides_its_settings(property: Property, old_side: OldSide) -> bool {
    old_side == OldSide::Reported || property == Property::NodeType
}

/// Removes the passwords and users that would differ although the caches do not.
fn keep_comparable(old: &mut Cache<'_>, new: &mut Cache<'_>, old_side: OldSide) {
    let live = &mut old.config;
    let wanted = &mut new.config;
    let requirepass = SettingKey::setting(&wanted.target, REQUIREPASS);
    // A service never reports the password. One that leaves the spec does not open the cache if users or the service
    // provide another. The change of the default user then says what happens.
    let is_replaced = wanted.get(&requirepass).value == ConfigValue::Unset
        && (!new.deployment.users.is_empty() || new.deployment.platform.capabilities().always_has_password);
    if is_replaced || old_side == OldSide::Reported {
        live.remove(&requirepass);
        wanted.remove(&requirepass);
    }
    if old_side == OldSide::Reported {
        if live.users.origin != UsersOrigin::NoAcl {
            live.users.origin = UsersOrigin::Reported;
        }
        live.users.reduce_to_shown(User::can_log_in);
        wanted.users.reduce_to_shown(User::can_log_in);
    }
}

/// The changes of parameters and users. All parameters that could not be read become a single change.
fn config_changes(
    mut differences: Differences<'_>,
    old: &Cache<'_>,
    new: &Cache<'_>,
    old_side: OldSide,
) -> Vec<Change> {
    let live = &old.config;
    let wanted = &new.config;
    let platform = new.deployment.platform;
    // Some APIs never show what CONFIG SET has set, so only compare the settings that both sides have.
    if old_side == OldSide::Reported && !platform.capabilities().reports_parameters {
        differences
            .settings
            .retain(|difference| [live, wanted].iter().all(|config| config.entry(&difference.key).is_some()));
    }
    // If neither side has a complete list of users, that is no difference, like a setting that is unknown on both.
    if [live, wanted].iter().all(|config| config.users.incomplete_reason().is_some()) {
        differences
            .users
            .retain(|difference| !matches!(difference, UserDifference::Unknown { name: None, .. }));
    }

    let hidden: Vec<_> = differences
        .settings
        .extract_if(.., |difference| is_hidden(&difference.old) || is_hidden(&difference.new))
        .collect();
    let mut changes = config::from_differences(differences, live, wanted);
    if let Some(first) = hidden.first() {
        let subject = match hidden.len() {
            1 => Subject::Setting(first.key.name_in(&wanted.target).to_owned()),
            _ => Subject::AllSettings,
        };
        changes.insert(0, Change::unreadable(subject, NOT_REPORTED));
    }
    changes
}

fn is_hidden(entry: &Setting) -> bool {
    matches!(entry.value, ConfigValue::Unknown(UnknownValue::Hidden | UnknownValue::NeverReported))
}

fn is_password_rotation(change: &Change) -> bool {
    change.is_setting(REQUIREPASS) && change.live.is_secret() && change.wanted.is_secret()
}

/// Compares what the endpoint shows in INFO, ACL LIST and CONFIG GET. What a service never shows is left out.
pub(super) fn compare_endpoint(
    model: &Model,
    node: &AnyNode<'_>,
    server: &ServerState,
    secrets: &SecretCache<'_>,
) -> Vec<Change> {
    let deployment = node.deployment;
    let Some(managed) = &deployment.managed else { return Vec::new() };
    let identity = &server.identity;
    let version = managed.version;
    let mut live = server.config.clone();
    let mut wanted = ServerConfig::from_node(model, node, live.target, secrets);
    // The service chooses the values for these, and reports them in its own way.
    for name in [REQUIREPASS, APPENDFSYNC, MAXMEMORY, SAVE] {
        if managed.parameters.iter().all(|parameter| parameter.name != name) {
            wanted.remove(&SettingKey::setting(&live.target, name));
        }
    }
    // No parameter sets `appendonly`, but INFO shows it, so it can be compared.
    if let Some(value) = node.directives().and_then(|config| config.value(APPENDONLY)) {
        let origin = Origin::Written(node.setting(APPENDONLY).and_then(|setting| setting.value_span));
        wanted.set(&SettingKey::Setting(APPENDONLY.to_owned()), vec![value.clone()], origin);
    }
    live.users.reduce_to_shown(|account| account.permissions().enabled);
    wanted.users.reduce_to_shown(User::can_log_in);

    let mut differences = cachewright_model::compare(&live, &wanted);
    differences.settings.retain(|difference| difference.is_certain);
    let mut changes = config::from_differences(differences, &live, &wanted);
    if identity.engine != version.engine || !version.version.contains(identity.version) {
        let change = property_change(
            Property::Version,
            None,
            &PropertyValue::Version(version.engine, version.version),
        );
        let live = ComparedValue::Text(identity.to_string());
        changes.push(Change { live, ..change }.with_span(Some(deployment.version_span)));
    }
    serving::add_changes(&mut changes, server);
    // Commands would be refused, or undone by the service.
    changes.into_iter().map(|change| Change { action: None, ..change }).collect()
}
