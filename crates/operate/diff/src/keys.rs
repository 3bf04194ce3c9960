//! Reports edits of keys whose meaning cachewright does not know, such as `user` of a container or a value of a chart.
//! They are compared by fingerprint, because their values may be secret. A report only names them: git shows the rest.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::risks::Harm;
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Subject};
use cachewright_model::KeyEdit;
use cachewright_model::runtime::{Runtime, Values};

/// A plain `kubectl delete` also deletes the volumes if `persistentVolumeClaimRetentionPolicy` has `whenDeleted: Delete`.
const FIXED_KEY: &str = "Kubernetes refuses an edit of this field; `kubectl delete --cascade=orphan` keeps the existing volumes as they are";

/// The change of a key. It has no action, because only some callers know what the edit costs.
fn change(name: &str, edit: &KeyEdit) -> Change {
    // Only the name and the version of a chart have a text.
    let [live, wanted] = match [&edit.old, &edit.new].map(|value| value.as_ref()?.text.clone()) {
        [Some(old), Some(new)] => [old, new].map(ComparedValue::Text),
        _ => [ComparedValue::Unknown, ComparedValue::Unknown],
    };
    let [old_span, span] = [&edit.old, &edit.new].map(|value| value.as_ref().map(|value| value.span));
    let change = Change::new(Subject::Key(name.to_owned()), ChangeClass::Changed, wanted, live);
    Change { span, old_span, ..change.risky(Harm::NotAssessed.hazard()) }
}

/// Whether a change only names an edited key, without its values.
pub(crate) fn is_only_named(change: &Change) -> bool {
    matches!(change.subject, Subject::Key(_)) && change.live == ComparedValue::Unknown
}

/// Keeps one change for each key.
fn merged(changes: impl IntoIterator<Item = Change>) -> Vec<Change> {
    let mut by_subject = BTreeMap::new();
    for change in changes {
        by_subject.entry(change.subject.clone()).or_insert(change);
    }
    by_subject.into_values().collect()
}

/// The edits of the other keys of a container or unit, by their top-level key. `is_same_workload` is false if Kubernetes
/// creates another workload, whose fixed keys are then free.
///
/// `is_explained` is true if all settings were read and some differ, so that their risks stand for those of the
/// environment variables.
pub(super) fn runtime_changes(
    old: &Runtime,
    new: &Runtime,
    is_same_workload: bool,
    is_explained: bool,
) -> Vec<Change> {
    let edits = old.other_keys.edits(&new.other_keys);
    let mut changes = Vec::new();
    for edit in &edits {
        let key = if edit.top_key() == Runtime::PROGRAM { Runtime::COMMAND } else { edit.top_key() };
        let change = change(key, edit).action(Action::Restart);
        changes.push(match key {
            // `start_changes` reports an edit of the command, or of the environment as a whole.
            _ if [Runtime::COMMAND, Runtime::ENVIRONMENT].contains(&edit.path.as_str()) => continue,
            // A chart writes the variables.
            Runtime::ENVIRONMENT if is_explained && new.values.is_some() => continue,
            Runtime::ENVIRONMENT if is_explained => Change { hazard: None, ..change },
            _ if Runtime::FIXED_KEYS.contains(&key) && is_same_workload => {
                let action = Action::Manual("create the workload again".to_owned());
                Change { hazard: None, ..change.action(action).note(FIXED_KEY) }
            }
            // Compose leaves these out of the hash that decides whether it replaces a container (`ServiceHash`).
            "depends_on" | "profiles" | "pull_policy" => {
                change.action(Action::ByService("no restart".to_owned()))
            }
            // The readers could not tell which port it is.
            "ports"
                if !new.platform.has_pods()
                    && edits.iter().all(|edit| edit.top_key() != key || edit.old.is_none()) =>
            {
                change.risky(Harm::WiderReach.hazard())
            }
            // The mounts and the addresses of the pod show a resource that comes or goes.
            Runtime::CLAIM | Runtime::SERVICE if edit.old.is_none() || edit.new.is_none() => continue,
            Runtime::CLAIM => change
                .action(Action::Manual("create it again".to_owned()))
                .risky(Harm::ReplacedClaim.hazard()),
            Runtime::SERVICE => {
                let action = Action::Manual("create it again".to_owned());
                Change {
                    hazard: None,
                    ..change.action(action).note("Kubernetes refuses an edit of `clusterIP`")
                }
            }
            Runtime::NETWORK_POLICY => {
                change.action(Action::ByService("no restart".to_owned())).risky(Harm::OtherPolicy.hazard())
            }
            "networks" if leaves_network(old, new) => change.risky(Harm::LeftNetwork.hazard()),
            _ => change,
        });
    }
    merged(changes)
}

/// Whether a Compose service is no longer on one of its networks. A service without `networks` is on the default one.
fn leaves_network(old: &Runtime, new: &Runtime) -> bool {
    let [before, after] = [old, new].map(|runtime| {
        let paths = runtime.other_keys.paths().filter_map(|(path, _)| path.strip_prefix("networks."));
        let names: BTreeSet<&str> = paths.filter_map(|path| path.split('.').next()).collect();
        if names.is_empty() { BTreeSet::from(["default"]) } else { names }
    });
    !before.is_subset(&after)
}

/// The edits of how the server is started. They need a new container or process even if all settings stay the same.
pub(super) fn start_changes(old: &Runtime, new: &Runtime) -> Vec<Change> {
    let mut edits = old.other_keys.edits(&new.other_keys);
    edits.retain(|edit| [Runtime::COMMAND, Runtime::ENVIRONMENT].contains(&edit.top_key()));
    let unseen = |path: &str| KeyEdit { path: path.to_owned(), old: None, new: None };
    if !has_mounts_of(old, new) || !has_mounts_of(new, old) {
        edits.push(unseen("mounts"));
    }
    if edits.is_empty() && !starts_same_way(old, new) {
        edits.push(unseen("start script"));
    }
    merged(edits.iter().map(|edit| change(edit.top_key(), edit).action(Action::Restart)))
}

/// Whether `runtime` has every mount of `other`, whatever their sources are.
fn has_mounts_of(runtime: &Runtime, other: &Runtime) -> bool {
    other.files.mounts.iter().all(|wanted| {
        runtime.files.mounts.iter().any(|mount| {
            mount.path == wanted.path
                && mount.storage == wanted.storage
                && mount.is_read_only == wanted.is_read_only
        })
    })
}

/// Whether two start scripts run the server with the same config file, and in the same relation to their shell.
fn starts_same_way(old: &Runtime, new: &Runtime) -> bool {
    old.files.config_file.as_ref().map(|file| &file.value)
        == new.files.config_file.as_ref().map(|file| &file.value)
        && old.start.is_last_command == new.start.is_last_command
        && old.start.shell_parent.is_some() == new.start.shell_parent.is_some()
}

/// The edits of the values of a chart or an operator, by the first two parts of their paths, as in `master.resources`.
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
    edits.retain(|edit| !is_bump(edit, old, new));
    merged(edits.iter().map(|edit| change(&edit.path.split('.').take(2).collect::<Vec<_>>().join("."), edit)))
}

/// The change of the chart version, if that replaces the pods. It is then a change of each server, and not of the values.
pub(super) fn chart_bump(old: &Values, new: &Values) -> Option<Change> {
    let edit = old.unread.edits(&new.unread).into_iter().find(|edit| is_bump(edit, old, new))?;
    Some(change(&edit.path, &edit).action(Action::Restart))
}

fn is_bump(edit: &KeyEdit, old: &Values, new: &Values) -> bool {
    edit.path == Values::CHART_VERSION && old.restarts_on_bump && new.restarts_on_bump
}
