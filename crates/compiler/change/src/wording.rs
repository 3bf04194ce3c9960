//! The words for a change, in every report. Values become text here, and nothing is decided on that text.

use std::fmt;

use cachewright_diagnostic::output::help;
use cachewright_model::{
    Candidates, ConfigValue, NodeKind, Origin, ServerConfig, Setting, SettingDifference,
};
use cachewright_servers::catalog::directive;
use cachewright_servers::value::Value;

use super::types::{Action, Change, ComparedValue, Cost, Subject};
use super::users::describe_edit;

/// Printed in place of a name that must not be shown.
pub const HIDDEN_NAME: &str = "…";

/// Longer values are reduced to what differs.
const MAX_FULL_VALUES_LEN: usize = 60;

/// The name of a setting in the new version. A name that is not in the catalog may be any text, even a password.
pub(super) fn setting_name(difference: &SettingDifference, new: &ServerConfig) -> String {
    let name = difference.key.name_in(&new.target);
    if difference.key.is_known(&new.target) {
        return name.to_owned();
    }
    // Cut off anything that is attached to it, such as `=password`.
    let word = name.split(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c)).next();
    let is_confidential = difference.old.is_confidential || difference.new.is_confidential;
    match word.filter(|_| !is_confidential) {
        Some(word) if word == name => word.to_owned(),
        word => format!("{}{HIDDEN_NAME}", word.unwrap_or_default()),
    }
}

/// The old and the new value of a setting.
pub(super) fn setting_values(
    difference: &SettingDifference,
    old: &ServerConfig,
    new: &ServerConfig,
) -> [ComparedValue; 2] {
    if difference.old.is_confidential || difference.new.is_confidential {
        return [ComparedValue::Unknown, ComparedValue::Unknown];
    }
    let [old_candidates, new_candidates] = &difference.candidates;
    [(&difference.old, old_candidates, old), (&difference.new, new_candidates, new)].map(
        |(entry, candidates, config)| match candidates {
            Candidates::One => shown_value(entry, difference, config),
            Candidates::ByVersion(_) => ComparedValue::NotSet,
            Candidates::Any => ComparedValue::NotSetHere,
        },
    )
}

/// One side of a difference. `config` is the configuration that `entry` is from.
fn shown_value(entry: &Setting, difference: &SettingDifference, config: &ServerConfig) -> ComparedValue {
    let is_running = difference.old.origin == Origin::Reported;
    match &entry.value {
        ConfigValue::Known(_) | ConfigValue::Repeated(_) => {
            let lines = entry.value.lines().to_vec();
            let texts: Vec<String> =
                lines.iter().map(|value| value_text(value, difference, config)).collect();
            ComparedValue::Setting { lines, text: texts.join("; ") }
        }
        ConfigValue::Secret { reference: Some(reference), .. } if !is_running => {
            ComparedValue::Reference(reference.clone())
        }
        ConfigValue::Secret { .. } => ComparedValue::Secret,
        ConfigValue::Unset | ConfigValue::Unsupported => ComparedValue::Absent,
        ConfigValue::Unknown(_) => ComparedValue::Unknown,
    }
}

fn value_text(value: &Value, difference: &SettingDifference, config: &ServerConfig) -> String {
    match (value, directive(config.target, difference.key.name())) {
        (Value::Bool(is_on), _) if config.kind == NodeKind::Memcached => {
            if *is_on { "on" } else { "off" }.to_owned()
        }
        // As servers print them, abbreviated with `A`.
        (Value::Events(_), Some(directive)) => {
            String::from_utf8_lossy_owned(value.to_config_get(directive, config.target.versions.last))
        }
        _ => value.to_string(),
    }
}

/// The risk of a change, as the steps of `apply` name it.
pub fn warning(change: &Change) -> Option<String> {
    let subject = &change.subject;
    let hazard = change.hazard.as_ref()?;
    if hazard.risks.is_empty() {
        return Some(format!("{subject}: {}", hazard.warning));
    }
    let risks: Vec<String> = hazard.risks.iter().map(ToString::to_string).collect();
    Some(format!("{}: {subject}: {}", risks.join(", "), hazard.warning))
}

/// What to read before a change is made: its risk and its note.
pub fn warnings(change: &Change) -> impl Iterator<Item = String> {
    let note = change.note.as_ref().map(|note| format!("{}: {note}", change.subject));
    warning(change).into_iter().chain(note)
}

/// What a person has to do, if neither a command nor a restart makes the change.
pub(crate) fn instructions(change: &Change) -> Option<String> {
    match change.action.as_ref()? {
        Action::Manual(text) | Action::ByService(text) => Some(text.clone()),
        Action::Run { purpose, command } => Some(format!("{purpose}: {command}")),
        Action::Edit(help, syntax) => Some(help::render(help, *syntax)),
        Action::Commands(_) | Action::Restart => None,
    }
}

/// How a change is made, such as `live` or `restart`, or the instructions if it is a manual step.
pub fn cost(change: &Change) -> String {
    match instructions(change) {
        Some(text) if change.hazard.is_some() => format!("{text}, check first"),
        Some(text) => text,
        None => short_cost(change),
    }
}

/// Like [`cost`], for a report that has the instructions in another place.
pub fn short_cost(change: &Change) -> String {
    let how = change.cost().map(|cost| match cost {
        Cost::Live => "live",
        Cost::Restart => "restart",
        Cost::NextStart => "next start",
        Cost::ByHand => "by hand",
    });
    let check = change.hazard.as_ref().map(|_| "check first");
    how.into_iter().chain(check).collect::<Vec<_>>().join(", ")
}

/// What a report shows for the two sides of a change.
pub enum Values {
    Pair {
        old: String,
        new: String,
    },
    /// What happens, where that is clearer than the two values: `gains get`.
    Summary(String),
}

impl fmt::Display for Values {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Values::Pair { old, new } => write!(f, "{old} → {new}"),
            Values::Summary(text) => f.write_str(text),
        }
    }
}

/// Describes the old and the new value, or summarizes the change where the values would say little. Long values are
/// reduced to the part that differs.
pub fn values(change: &Change) -> Values {
    if let Some(access) = &change.access {
        return Values::Summary(describe_edit(access));
    }
    let Change { live: old, wanted: new, .. } = change;
    Values::Summary(match (&change.subject, old, new) {
        (Subject::Server, ComparedValue::Absent, _) => "new".to_owned(),
        (Subject::Server, _, ComparedValue::Absent) => "removed".to_owned(),
        (Subject::Server, ..) => format!("renamed from {old}"),
        _ if !change.class.is_compared() => "not compared".to_owned(),
        // For a key, `Unknown` is a value that is hidden because it may be a secret.
        (Subject::Key(_), ComparedValue::Absent, ComparedValue::Unknown) => "set".to_owned(),
        (Subject::Key(_), ComparedValue::Unknown, ComparedValue::Absent) => "unset".to_owned(),
        (Subject::Key(_), ComparedValue::Unknown, ComparedValue::Unknown) => "changed".to_owned(),
        (_, ComparedValue::Unknown, ComparedValue::Unknown) => "changed (values not shown)".to_owned(),
        // For these, the new value is already a description of the change.
        (Subject::Data | Subject::Replacement, ..)
        | (Subject::File(_) | Subject::Runtime(_), ComparedValue::Unknown, _)
        | (Subject::Files, ComparedValue::Absent, _) => new.to_string(),
        // For `Files`, `old` lists the files that are removed, and `new` those that are new or changed.
        (Subject::Files, _, ComparedValue::Absent) => format!("{old} no longer rendered"),
        (Subject::Files, ..) => format!("{new}; {old} no longer rendered"),
        (Subject::Slots(_), ..) => format!("{old} → {new} shards"),
        (_, ComparedValue::Secret, ComparedValue::Secret) => "new secret".to_owned(),
        _ => return shortened(old.to_string(), new.to_string()),
    })
}

/// If the two are long, replaces their common leading and trailing words with `…`.
fn shortened(old: String, new: String) -> Values {
    if old.len() + new.len() <= MAX_FULL_VALUES_LEN {
        return Values::Pair { old, new };
    }
    let mut old: Vec<&str> = old.split(' ').collect();
    let mut new: Vec<&str> = new.split(' ').collect();

    let common_start = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    old.drain(..common_start);
    new.drain(..common_start);
    let common_end = old.iter().rev().zip(new.iter().rev()).take_while(|(old, new)| old == new).count();
    old.truncate(old.len() - common_end);
    new.truncate(new.len() - common_end);

    let before = if common_start > 0 { "… " } else { "" };
    let after = if common_end > 0 { " …" } else { "" };
    Values::Pair {
        old: format!("{before}{}{after}", old.join(" ")),
        new: format!("{before}{}{after}", new.join(" ")),
    }
}
