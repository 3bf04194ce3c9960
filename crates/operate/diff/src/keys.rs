//! Reports edits of keys whose meaning cachewright does not know, such as `user` of a container or a value of a chart.
//! Such keys are compared by fingerprint, because their values may be secret.

use cachewright_change::risks::Harm;
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Subject};
use cachewright_model::runtime::Values;
use cachewright_model::{Fingerprint, KeyEdit};

/// Turns an edit into a change. The change has no action, because only some callers know what the edit costs.
pub(super) fn change(edit: &KeyEdit) -> Change {
    let shown = |value: &Option<Fingerprint>| match value {
        Some(value) => value.text.clone().map_or(ComparedValue::Unknown, ComparedValue::Text),
        None => ComparedValue::Absent,
    };
    Change::new(Subject::Key(edit.path.clone()), ChangeClass::Changed, shown(&edit.new), shown(&edit.old))
        .with_span(edit.new.as_ref().map(|value| value.span))
        .risky(Harm::NotAssessed.hazard())
}

/// The edits of the values of a chart or an operator.
///
/// Values that cachewright interprets already show as changes of the servers. If `has_server_changes`, they are not
/// listed again.
pub(super) fn value_changes(old: &Values, new: &Values, has_server_changes: bool) -> Vec<Change> {
    let mut edits = old.unread.edits(&new.unread);
    for edit in old.read.edits(&new.read) {
        // A value may be interpreted on only one side, for example if the edit turns replicas on. It is then in both
        // lists, once as added and once as removed.
        if let Some(index) = edits.iter().position(|other| other.path == edit.path) {
            let other = edits.remove(index);
            let merged =
                KeyEdit { old: edit.old.or(other.old), new: edit.new.or(other.new), path: edit.path };
            if merged.differs() && !has_server_changes {
                edits.push(merged);
            }
        } else if !has_server_changes {
            edits.push(edit);
        }
    }
    edits.iter().filter(|edit| !is_bump(edit, old, new)).map(change).collect()
}

/// The change of the chart version, if that replaces the pods. It is then a change of each server, and not of the values.
pub(super) fn chart_bump(old: &Values, new: &Values) -> Option<Change> {
    let edit = old.unread.edits(&new.unread).into_iter().find(|edit| is_bump(edit, old, new))?;
    Some(change(&edit).action(Action::Restart))
}

fn is_bump(edit: &KeyEdit, old: &Values, new: &Values) -> bool {
    edit.path == Values::CHART_VERSION && old.restarts_on_bump && new.restarts_on_bump
}
