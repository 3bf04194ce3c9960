//! Reports servers that are still loading or refuse writes. They need attention even if all settings match the spec.

use cachewright_live::{Instance, ServerState, SetProblem, refused_writes};
use cachewright_servers::errors::explain_hint;

use crate::state::{DownFlags, State};
use crate::types::{Action, Change, ChangeClass, ComparedValue, Subject};

/// Why a server does not serve its clients.
pub fn compare(reported: &ServerState) -> Vec<Change> {
    if reported.observed.is_loading {
        let done = reported.observed.counters.number("loading_loaded_perc");
        let done = done.map_or_default(|percent| format!(" ({percent:.2}% done)"));
        let reason = format!("the server is still loading its data{done}: run `drift` again later");
        return vec![Change::unreadable(Subject::State, reason)];
    }
    refused_writes(reported)
        .into_iter()
        .map(|(error, reason, fix)| write_error_change(error, reason, &fix))
        .collect()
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
    Change::new(Subject::State, ChangeClass::Changed, wanted, live).note(reason).action(Action::Manual(fix))
}
