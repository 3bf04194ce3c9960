//! Edits of the keys that no reader interprets, such as `user` of a container or a value of a chart.

use cachewright_change::risks::key_hazard;
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Subject};
use cachewright_model::runtime::Values;
use cachewright_model::{Fingerprint, KeyEdit};

/// Charts and operators put these into the pods, which are then replaced.
const POD_VALUES: [&str; 6] =
    ["affinity", "nodeSelector", "podAnnotations", "podLabels", "resources", "tolerations"];

/// It has no action, because only some callers know what the edit costs.
pub(super) fn change(edit: &KeyEdit) -> Change {
    let [old_text, new_text] = [&edit.old, &edit.new].map(|value| value.as_ref()?.text.as_ref());
    // Equal texts differ in what they leave out.
    let has_text = old_text != new_text;
    let shown = |value: &Option<Fingerprint>| match value {
        Some(Fingerprint { text: Some(text), .. }) if has_text => ComparedValue::Text(text.clone()),
        Some(_) if has_text => ComparedValue::Text("(not shown)".to_owned()),
        Some(_) => ComparedValue::Unknown,
        None => ComparedValue::Absent,
    };
    let name = if edit.path.is_empty() { "lines" } else { &edit.path };
    let change =
        Change::new(Subject::Key(name.to_owned()), ChangeClass::Changed, shown(&edit.new), shown(&edit.old));
    Change { hazard: key_hazard(&edit.path), ..change.with_span(edit.new.as_ref().map(|value| value.span)) }
}

/// The edits of what a chart or an operator gets. With `is_explained`, the changes of its servers already show those of the
/// values that were read.
pub(super) fn value_changes(old: &Values, new: &Values, is_explained: bool) -> Vec<Change> {
    let (read, unread) = (old.read.edits(&new.read), old.unread.edits(&new.unread));
    let mut edits = unread;
    // A value may be read on only one side, as those of a role that is turned on.
    for edit in read {
        match edits.iter().position(|other| other.path == edit.path) {
            Some(index) => {
                let other = edits.remove(index);
                let merged =
                    KeyEdit { old: edit.old.or(other.old), new: edit.new.or(other.new), path: edit.path };
                edits.extend((merged.differs() && !is_explained).then_some(merged));
            }
            None if is_explained => {}
            None => edits.push(edit),
        }
    }
    let with_cost = |edit: &KeyEdit| {
        let is_in_pod = edit.path.split('.').any(|part| POD_VALUES.contains(&part));
        Change { action: is_in_pod.then_some(Action::Restart), ..change(edit) }
    };
    edits.iter().map(with_cost).collect()
}
