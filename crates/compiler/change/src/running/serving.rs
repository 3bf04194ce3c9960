//! Reports servers that are still loading or refuse writes. They need attention even if all settings match the spec.

use cachewright_live::{Instance, ServerState, SetProblem, refused_writes};
use cachewright_model::{ConfigValue, NodeKind, SettingKey};
use cachewright_servers::errors::explain_hint;
use cachewright_servers::names::{
    DIR, MAXMEMORY, MAXMEMORY_POLICY, MIN_REPLICAS_MAX_LAG, MIN_REPLICAS_TO_WRITE, RENAME_COMMAND, SAVE,
    STOP_WRITES_ON_BGSAVE_ERROR,
};

use crate::Severity;
use crate::risks::setting_hazard;
use crate::state::{DownFlags, State};
use crate::types::{Action, Change, ChangeClass, ComparedValue, Subject};

/// Adds why a server does not serve its clients to the differences of its configuration, and marks those that cause it.
pub fn add_changes(changes: &mut Vec<Change>, reported: &ServerState) {
    compare_renamed_commands(changes, reported);
    if reported.observed.is_loading {
        let done = reported.observed.counters.number("loading_loaded_perc");
        let done = done.map_or_default(|percent| format!(" ({percent:.2}% done)"));
        let reason = format!("the server is still loading its data{done}: run `drift` again later");
        return changes.push(Change::unreadable(Subject::State, reason));
    }
    for (error, reason, fix) in refused_writes(reported) {
        for cause in changes.iter_mut().filter(|change| may_cause(change, error)) {
            cause.raise(Severity::WritesFail, &format!("writes fail with {error}"));
        }
        changes.push(write_error_change(error, reason, &fix));
    }
}

/// Whether the server might take writes if it had the wanted value, instead of answering them with this error.
fn may_cause(change: &Change, error: &str) -> bool {
    let Subject::Setting(name) = &change.subject else { return false };
    let [live, wanted] = [&change.live, &change.wanted].map(ComparedValue::as_number);
    match (error, name.as_str()) {
        ("NOREPLICAS", MIN_REPLICAS_TO_WRITE) => live > wanted,
        ("NOREPLICAS", MIN_REPLICAS_MAX_LAG) | ("OOM", MAXMEMORY) => live < wanted || wanted == Some(0),
        ("OOM", MAXMEMORY_POLICY) | ("MISCONF", DIR | SAVE | STOP_WRITES_ON_BGSAVE_ERROR) => true,
        _ => false,
    }
}

/// No server shows `rename-command`, but it shows whether a command still has its old name.
fn compare_renamed_commands(changes: &mut [Change], reported: &ServerState) {
    let Some(names) = reported.unrenamed_commands.as_ref().filter(|names| !names.is_empty()) else { return };
    let Some(skipped) = changes.iter_mut().find(|change| change.is_setting(RENAME_COMMAND)) else { return };
    let key = SettingKey::setting(&reported.config.target, RENAME_COMMAND);
    let wanted = ComparedValue::Text("renamed or disabled".to_owned());
    let live = ComparedValue::Text(format!("still has {}", names.join(", ").to_ascii_uppercase()));
    *skipped = Change {
        hazard: setting_hazard(NodeKind::Server, &key, &ConfigValue::Unset, &ConfigValue::Unset),
        span: skipped.span,
        ..Change::new(skipped.subject.clone(), ChangeClass::Changed, wanted, live).action(Action::Restart)
    };
}

/// Reports a primary that a sentinel considers down. This also catches a wrong password, which the sentinel does not
/// show.
pub fn monitored_primary(master_name: &str, primary: &Instance) -> Option<Change> {
    let change = unreachable_instance(Subject::watch(master_name, Some("state")), primary)?;
    if change.class == ChangeClass::Expected {
        return Some(change);
    }
    let action = "check the logs of the sentinel and the primary: an address, a password or a certificate may be wrong";
    Some(change.action(Action::Manual(action.to_owned())))
}

/// Reports a server or sentinel that a sentinel does not reach. A link that is only down for a moment is an expected
/// change: if it stays down, the sentinel marks the instance as down after `down-after-milliseconds`.
pub(super) fn unreachable_instance(subject: Subject, instance: &Instance) -> Option<Change> {
    let is_transient = SetProblem::from_instance(instance)?.is_transient();
    let class = if is_transient { ChangeClass::Expected } else { ChangeClass::Changed };
    let live = State::Down(DownFlags::from_instance(instance)?).into();
    Some(Change::new(subject, class, ComparedValue::Text("up".to_owned()), live))
}

/// A server that refuses writes with an error.
fn write_error_change(error: &'static str, reason: String, fix: &str) -> Change {
    let fix = format!("{fix}{}", explain_hint(error));
    let wanted = ComparedValue::Text("accepts writes".to_owned());
    let live = ComparedValue::RefusesWrites(error);
    Change::new(Subject::State, ChangeClass::Changed, wanted, live)
        .severity(Severity::WritesFail)
        .note(reason)
        .action(Action::Manual(fix))
}
