//! The words for a change, in every report. Values become text here, and nothing is decided on that text.

use cachewright_diagnostic::output::help;
use cachewright_model::{ConfigEntry, ConfigValue, NodeKind, ServerConfig, SettingDifference, ValueOrigin};
use cachewright_servers::catalog::directive;
use cachewright_servers::value::Value;

use super::types::{Action, Change, ComparedValue, Subject};
use super::users::describe_edit;

/// Stands for a name that must not be printed.
pub(crate) const HIDDEN_NAME: &str = "…";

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
    word.filter(|word| !word.is_empty() && !is_confidential).unwrap_or(HIDDEN_NAME).to_owned()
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
    let is_running = difference.old.origin == ValueOrigin::Reported;
    let shown = |entry: &ConfigEntry, config: &ServerConfig| match &entry.value {
        ConfigValue::Known(_) | ConfigValue::Repeated(_) => {
            let lines = entry.value.lines().iter().map(|value| value_text(value, difference, config));
            ComparedValue::Text(lines.collect::<Vec<_>>().join("; "))
        }
        ConfigValue::Secret { reference: Some(reference), .. } if !is_running => {
            ComparedValue::Reference(reference.clone())
        }
        ConfigValue::Secret { .. } => ComparedValue::Secret,
        ConfigValue::Unset | ConfigValue::Unsupported => ComparedValue::Absent,
        ConfigValue::Unknown(_) => ComparedValue::Unknown,
    };
    [shown(&difference.old, old), shown(&difference.new, new)]
}

fn value_text(value: &Value, difference: &SettingDifference, config: &ServerConfig) -> String {
    match (value, directive(config.target, difference.key.name())) {
        (Value::Bool(is_on), _) if config.kind == NodeKind::Memcached => {
            if *is_on { "on" } else { "off" }.to_owned()
        }
        // As servers print them, abbreviated with `A`.
        (Value::Events(_), Some(directive)) => {
            String::from_utf8_lossy(&value.to_config_get(directive, config.target.versions.last)).into_owned()
        }
        _ => value.to_string(),
    }
}

/// What to read before a change is made: its risk as the steps of `apply` name it, and its note.
pub(crate) fn warnings(change: &Change) -> impl Iterator<Item = String> {
    let subject = &change.subject;
    let hazard = change.hazard.as_ref().map(|hazard| match hazard.kind {
        Some(kind) => format!("{kind}: {subject}: {}", hazard.warning),
        None => format!("{subject}: {}", hazard.warning),
    });
    hazard.into_iter().chain(change.note.as_ref().map(|note| format!("{subject}: {note}")))
}

/// How a change is made, such as `live` or `restart`, or the instructions if it is a manual step.
pub(crate) fn cost(change: &Change) -> String {
    let how = match (&change.subject, &change.action) {
        (Subject::File(_), None) => "next start".to_owned(),
        (Subject::Replacement, _) | (_, None) => String::new(),
        (_, Some(Action::Commands(_))) => "live".to_owned(),
        (_, Some(Action::Restart)) => "restart".to_owned(),
        (_, Some(Action::Manual(text))) => text.clone(),
        (_, Some(Action::Edit(help, syntax))) => help::render(help, *syntax),
    };
    match (change.hazard.is_some(), how.is_empty()) {
        (false, _) => how,
        (true, true) => "check first".to_owned(),
        (true, false) => format!("{how}, check first"),
    }
}

/// Describes the old and new value. Long values are reduced to the part that differs.
pub(crate) fn describe(change: &Change) -> String {
    if let Some(access) = &change.access {
        return describe_edit(access);
    }
    let (old, new) = (&change.live, &change.wanted);
    match (&change.subject, old, new) {
        (Subject::Server, ComparedValue::Absent, _) => "new".to_owned(),
        (Subject::Server, _, ComparedValue::Absent) => "removed".to_owned(),
        (Subject::Server, ..) => format!("renamed from {old}"),
        (_, ComparedValue::Unknown, ComparedValue::Unknown) => "changed (values not shown)".to_owned(),
        (Subject::Data | Subject::Replacement, ..)
        | (Subject::File(_) | Subject::Runtime(_), ComparedValue::Unknown, _)
        | (Subject::Files, ComparedValue::Absent, _) => new.to_string(),
        (Subject::Files, _, ComparedValue::Absent) => format!("{old} no longer rendered"),
        (Subject::Files, ..) => format!("{new}; {old} no longer rendered"),
        (Subject::Slots(_), ..) => format!("{old} → {new} shards"),
        (_, ComparedValue::Secret, ComparedValue::Secret) => "new secret".to_owned(),
        (_, ComparedValue::Text(old), ComparedValue::Text(new))
            if old.len() + new.len() > MAX_FULL_VALUES_LEN =>
        {
            elide_common_words(old, new)
        }
        _ => format!("{old} → {new}"),
    }
}

/// Formats `old → new`, replacing their common leading and trailing words with `…`.
fn elide_common_words(old: &str, new: &str) -> String {
    let (old, new): (Vec<&str>, Vec<&str>) = (old.split(' ').collect(), new.split(' ').collect());
    let start = old.iter().zip(&new).take_while(|(old, new)| old == new).count();
    let (old, new) = (&old[start..], &new[start..]);
    let end = old.iter().rev().zip(new.iter().rev()).take_while(|(old, new)| old == new).count();
    let part = |words: &[&str]| {
        let (before, after) = (if start > 0 { "… " } else { "" }, if end > 0 { " …" } else { "" });
        format!("{before}{}{after}", words[..words.len() - end].join(" "))
    };
    format!("{} → {}", part(old), part(new))
}
