//! Compares the settings in `CONFIG GET` with the model, by canonical values.

use cachewright_diagnostic::Span;
use cachewright_live::{Identity, LiveSettings};
use cachewright_model::spec::SecretRef;
use cachewright_model::{
    ConfigRow, Deployment, ExpectedValue, Node, RuntimeFactor, Service, SettingValue, readable_config,
};
use cachewright_servers::catalog::{DirectiveFacts, Version};
use cachewright_servers::value::{Value, parse_config_get};

use super::hazards::hazard;
use super::secrets::{SecretCache, missing_secret_reason};
use super::types::{Action, Change, ChangeClass, ComparedValue, Risk, ServerCommand, Subject};
use super::users::ANONYMOUS_ACCESS_NOTE;

/// The lowest default open file limit (macOS).
const MIN_USUAL_FILE_LIMIT: u64 = 256;

pub(super) struct SettingsComparison<'s> {
    pub(super) deployment: &'s Deployment,
    pub(super) node: &'s Node,
    pub(super) identity: &'s Identity,
    pub(super) secrets: &'s SecretCache<'s>,
}

impl SettingsComparison<'_> {
    /// Adds a change for each setting that differs. Settings that the catalog does not know (of modules or patched
    /// builds) are not compared.
    pub(super) fn compare(&self, printed: &LiveSettings, changes: &mut Vec<Change>) {
        // The spec has settings for another engine.
        if self.identity.engine != self.deployment.target.engine {
            let reason =
                format!("not compared: the settings in the spec are for {}", self.deployment.target.engine);
            changes.push(Change::unreadable(Subject::Setting("*".to_owned()), reason));
            return;
        }
        for row in readable_config(self.deployment, self.node, self.identity.version) {
            // Settings that depend on the replication role are covered by `group/roles.rs`.
            if matches!(row.expected, ExpectedValue::RuntimeDependent(RuntimeFactor::Role, _)) {
                continue;
            }
            changes.extend(match live_value(row.facts, printed) {
                Some(live) => self.difference(&row, live),
                None => unreported_setting_change(&row),
            });
        }
    }

    fn difference(&self, row: &ConfigRow<'_>, live: &[u8]) -> Option<Change> {
        let display = |value: &Value| ComparedValue::Text(self.display(row, value));
        let compare_value = |value: &Value| {
            let differs = !self.equals(row, value, live);
            differs.then(|| {
                let action = config_set_action(row, live, value, self.identity.version);
                setting_change(row, display(value), self.display_live(row, live), action)
            })
        };
        match &row.expected {
            // The spec names no secret for this directive, so it should be unset on the server.
            ExpectedValue::Value(value) if row.directive.secret => {
                let differs = !self.equals(row, value, live);
                let actual = if live.is_empty() { ComparedValue::Absent } else { ComparedValue::Secret };
                differs.then(|| {
                    // CONFIG SET would remove all passwords of the default user, and let everyone in.
                    let resets_acl_passwords = row.directive.name == "requirepass" && !self.deployment.users.is_empty();
                    let action =
                        if resets_acl_passwords { Action::Restart } else { config_set_action(row, live, value, self.identity.version) };
                    setting_change(row, ComparedValue::Absent, actual, action)
                })
            }
            ExpectedValue::Value(value) => compare_value(value),
            ExpectedValue::Secret(reference) => self.compare_secret(row, reference, live),
            ExpectedValue::RuntimeDependent(RuntimeFactor::ResolvedDir, Some(value)) => {
                compare_value(value).map(|difference| match row.setting {
                    Some(_) => difference.note(
                        "servers report the folder with symbolic links resolved: if this is a link to it, declare the folder itself",
                    ),
                    None => difference,
                })
            }
            ExpectedValue::RuntimeDependent(RuntimeFactor::OpenFiles, Some(value)) => {
                compare_value(value).map(|difference| lowered_maxclients(value, live, difference))
            }
            // Names that the server chooses itself, and values that depend on the machine.
            ExpectedValue::RuntimeDependent(..) => None,
        }
    }

    fn equals(&self, row: &ConfigRow<'_>, value: &Value, live: &[u8]) -> bool {
        let (engine, version) = (self.identity.engine, self.identity.version);
        let printed = value.to_config_get(row.directive, version);
        if printed == live {
            return true;
        }
        let read = |bytes: &[u8]| parse_config_get(row.directive, engine, version, bytes);
        matches!((read(&printed), read(live)), (Some(wanted), Some(live)) if wanted == live)
    }

    fn display_live(&self, row: &ConfigRow<'_>, live: &[u8]) -> ComparedValue {
        let value = parse_config_get(row.directive, self.identity.engine, self.identity.version, live);
        ComparedValue::Text(match value {
            Some(value) => self.display(row, &value),
            None => String::from_utf8_lossy(live).into_owned(),
        })
    }

    /// Formats a value for reports. Keyspace events are shown as servers print them, abbreviated with `A`.
    fn display(&self, row: &ConfigRow<'_>, value: &Value) -> String {
        match value {
            Value::Events(_) => {
                let printed = value.to_config_get(row.directive, self.identity.version);
                String::from_utf8_lossy(&printed).into_owned()
            }
            value => value.to_string(),
        }
    }

    fn compare_secret(&self, row: &ConfigRow<'_>, reference: &SecretRef, live: &[u8]) -> Option<Change> {
        let is_set = !live.is_empty();
        match self.secrets.get(reference) {
            Some(wanted) if wanted.0 == live => None,
            // If no password is set, the server differs whatever the secret is.
            None if is_set => {
                let subject = Subject::Setting(row.facts.name.to_owned());
                Some(Change::unreadable(subject, missing_secret_reason(reference)).with_span(span(row)))
            }
            _ => {
                let set = ServerCommand::new(["CONFIG", "SET", row.facts.name]).password("", reference);
                // With declared users, the ACL file controls access.
                if row.directive.name == "requirepass" && !is_set && self.deployment.users.is_empty() {
                    return Some(missing_requirepass(row, set));
                }
                let action = guarded_action(row, "", "a password", set);
                let actual = if is_set { ComparedValue::Secret } else { ComparedValue::Absent };
                Some(setting_change(row, ComparedValue::Secret, actual, action))
            }
        }
    }
}

/// A server without the password that it should have; the command sets it.
fn missing_requirepass(row: &ConfigRow<'_>, set: ServerCommand) -> Change {
    let action = Action::Risky {
        kind: Some(Risk::Lockout),
        risk: "clients that send no password can then no longer connect. See who is connected".to_owned(),
        user: Some("default".to_owned()),
        commands: vec![ServerCommand { skip_auth: true, ..set }],
    };
    let difference =
        setting_change(row, ComparedValue::Secret, ComparedValue::Absent, action).note(ANONYMOUS_ACCESS_NOTE);
    Change { allows_anonymous_access: true, ..difference }
}

fn setting_change(row: &ConfigRow<'_>, wanted: ComparedValue, live: ComparedValue, action: Action) -> Change {
    let class = if row.setting.is_some() { ChangeClass::Changed } else { ChangeClass::NotInSpec };
    let subject = Subject::Setting(row.facts.name.to_owned());
    Change::new(subject, class, wanted, live).action(action).with_span(span(row))
}

/// The live value of a directive, under any of its names.
fn live_value<'p>(facts: &DirectiveFacts, printed: &'p LiveSettings) -> Option<&'p [u8]> {
    facts.names().find_map(|name| printed.get(name))
}

/// A setting that the server does not show, although its version has it.
fn unreported_setting_change(row: &ConfigRow<'_>) -> Option<Change> {
    let setting = row.setting?;
    let subject = Subject::Setting(row.facts.name.to_owned());
    let wanted = match &setting.value {
        SettingValue::Value(value) if !setting.is_secret() => ComparedValue::Text(value.to_string()),
        _ => ComparedValue::Secret,
    };
    let mut difference =
        Change::new(subject, ChangeClass::Unreadable, wanted, ComparedValue::Absent).with_span(span(row));
    difference.note = Some("the server does not show it: its build may lack it".to_owned());
    Some(difference)
}

/// `maxclients` is capped at startup to the open file limit minus 32 (`CONFIG_MIN_RESERVED_FDS`
/// and `adjustOpenFilesLimit`, server.c). Servers do not report this. It is assumed if the limit would be a usual one:
/// a power of two or a multiple of 1000.
fn lowered_maxclients(wanted: &Value, live: &[u8], difference: Change) -> Change {
    let live: Option<u32> = std::str::from_utf8(live).ok().and_then(|text| text.parse().ok());
    let (Value::Integer(wanted), Some(live)) = (wanted, live) else { return difference };
    let limit = u64::from(live) + Service::RESERVED_FDS;
    let is_usual = limit >= MIN_USUAL_FILE_LIMIT && (limit.is_power_of_two() || limit.is_multiple_of(1000));
    if i128::from(live) < *wanted && is_usual {
        let note = format!(
            "the server lowered it at its start because it may open only {limit} files; raise this limit and restart the server"
        );
        return Change { class: ChangeClass::Expected, action: Some(Action::Restart), ..difference }
            .note(note);
    }
    difference
}

/// How to set the wanted value.
fn config_set_action(row: &ConfigRow<'_>, live: &[u8], wanted: &Value, version: Version) -> Action {
    let Ok(printed) = String::from_utf8(wanted.to_config_get(row.directive, version)) else {
        return Action::Restart;
    };
    // CONFIG SET accepts sizes with units.
    let argument = if matches!(wanted, Value::Bytes(_)) { wanted.to_string() } else { printed.clone() };
    let command = ServerCommand::new(["CONFIG", "SET", row.facts.name, &argument]);
    guarded_action(row, &String::from_utf8_lossy(live), &printed, command)
}

/// Settings that a running server can disable, but not enable ("cannot be enabled at runtime", Redis 8.10.2).
const DISABLE_ONLY: [&str; 1] = ["key-memory-histograms"];

/// A command if the setting can be changed at runtime, and a check first if the change is not safe.
fn guarded_action(row: &ConfigRow<'_>, live: &str, wanted: &str, command: ServerCommand) -> Action {
    let is_refused = DISABLE_ONLY.contains(&row.facts.name) && wanted == "yes";
    let at_runtime = row.facts.runtime && !row.facts.protected && !is_refused;
    let commands = if at_runtime { vec![command] } else { Vec::new() };
    match hazard(row.directive.name, live, wanted) {
        Some(hazard) => {
            Action::Risky { kind: hazard.kind, risk: hazard.warning.to_owned(), user: None, commands }
        }
        None if at_runtime => Action::Commands(commands),
        None => Action::Restart,
    }
}

/// Where the spec sets the value.
fn span(row: &ConfigRow<'_>) -> Option<Span> {
    let setting = row.setting?;
    setting.value_span.or_else(|| setting.origin.span())
}
