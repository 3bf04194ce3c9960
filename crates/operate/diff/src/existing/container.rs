//! The changes of the container or unit around a server.

use cachewright_change::risks::Harm;
use cachewright_change::wording::HIDDEN_NAME;
use cachewright_change::{Change, ChangeClass, ComparedValue, Subject};

use super::side::Side;
use crate::keys;
use crate::runtime::{RuntimePart, image_change, names_change, project_change};

/// Adds the changes of the container or unit around a server. `changes` has those of its configuration.
pub(super) fn add_runtime_changes(
    [old, new]: [&Side<'_>; 2],
    has_known_versions: bool,
    changes: &mut Vec<Change>,
) {
    let (Some(old_runtime), Some(new_runtime)) =
        (old.runtime_with_ports_of(new), new.runtime_with_ports_of(old))
    else {
        return;
    };
    // The container of a chart that we do not know is made up.
    if old.is_guess() || new.is_guess() {
        return;
    }
    let before = (&old_runtime, old.sources());
    let after = (&new_runtime, new.sources());
    let has_new_version =
        has_known_versions && changes.iter().any(|change| change.subject == Subject::Version);
    let hides_settings = old.hides_settings() || new.hides_settings();
    // If all settings were read and some differ, they account for an edit of the environment variables.
    let is_explained = !changes.is_empty() && !hides_settings;

    changes.extend(image_change(before, after, has_new_version));
    for part in RuntimePart::ALL {
        let Some(mut change) = part.change(before, after) else { continue };
        // The model of a chart does not know where its sentinels mount the volume of their pod.
        if matches!(part, RuntimePart::Volumes) && new.is_modeled() && new.node.deployment.is_sentinel() {
            continue;
        }
        if matches!(part, RuntimePart::Volumes) && keeps_data_in_place(old, new) {
            change.hazard = Some(Harm::OtherMount.hazard());
        }
        changes.push(change);
    }
    changes.extend(project_change(before, after));
    changes.extend(old.values().zip(new.values()).and_then(|(old, new)| keys::chart_bump(old, new)));

    // What a pod that we cannot see has is not among its keys.
    if old_runtime.is_managed == new_runtime.is_managed {
        let [old_kind, new_kind] =
            [&old_runtime, &new_runtime].map(|runtime| runtime.placement.workload.map(|kind| kind.value));
        let is_same_workload = old_kind == new_kind
            && (old.server.path() == new.server.path()
                || new_runtime.placement.workload_name.is_some() && !new.is_modeled());
        changes.extend(keys::runtime_changes(&old_runtime, &new_runtime, is_same_workload, is_explained));
    }
    // Any other reason for a restart tells the reader more.
    if !changes.iter().any(Change::needs_restart) {
        let hazard = hides_settings.then(|| Harm::NotAssessed.hazard());
        let edits = keys::start_changes(&old_runtime, &new_runtime).into_iter();
        changes.extend(edits.map(|change| Change { hazard: hazard.clone(), ..change }));
    }
    // The keys of a model are not the user's. `value_changes` names the values that are.
    if new.is_modeled() {
        for change in
            changes.iter_mut().filter(|change| keys::is_only_named(change) && change.needs_restart())
        {
            change.subject = Subject::Key("pod template".to_owned());
            change.span = None;
        }
        changes.dedup_by(|a, b| a.subject == b.subject && keys::is_only_named(a));
    }
}

/// Whether an edit of the volumes leaves the data where it is. Compose hands an anonymous volume on to the new container.
fn keeps_data_in_place(old: &Side<'_>, new: &Side<'_>) -> bool {
    let is_outside_of_volumes =
        |side: &Side<'_>| !side.hides_settings() && (side.has_anonymous_volume() || side.has_no_volume());
    old.data_location().is_some_and(|place| Some(place) == new.data_location())
        || (is_outside_of_volumes(old) && is_outside_of_volumes(new))
}

/// The change of the names under which clients find a container. A namespace that only one side states is only a
/// possible change, because the pod may already be in it.
pub(super) fn address_change(old: &Side<'_>, new: &Side<'_>) -> Option<Change> {
    // If only one side is managed, its host names are not known well enough to compare them.
    if old.container()?.is_managed != new.container()?.is_managed {
        return None;
    }
    if old.namespace() == new.namespace() {
        return names_change(old.server, new.server);
    }
    let [live, wanted] = [old, new].map(|side| match side.stated_namespace() {
        None => ComparedValue::Text("(not stated)".to_owned()),
        Some(name) if side.server.is_public(name) => ComparedValue::Text(name.to_owned()),
        _ => ComparedValue::Text(HIDDEN_NAME.to_owned()),
    });
    let change = Change::new(Subject::Runtime("namespace"), ChangeClass::Changed, wanted, live);
    Some(change.risky(Harm::OtherNamespace.hazard()))
}
