//! What can be said about a change of the version, if a side does not state it exactly.

use cachewright_change::risks::Harm;
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Subject};
use cachewright_scan::existing::{stated_release, substitute};
use cachewright_servers::catalog::Release;

use super::side::Side;
use crate::runtime::has_same_digest;

/// Such as `redis 7.2`, or `redis 7` for a tag with only the `floating_major` version.
fn version_label(side: &Side<'_>, release: Option<Release>, floating_major: Option<&str>) -> ComparedValue {
    ComparedValue::Text(match (release, floating_major) {
        (Some(release), Some(major)) => format!("{} {major}", release.engine),
        (Some(release), None) => format!("{} {}", release.engine, release.versions),
        (None, _) => {
            format!("{} (version not stated)", side.server.engine.unwrap_or(side.config.target.engine))
        }
    })
}

/// Whether two releases are known well enough to say what the move from one to the other changes.
fn can_compare_releases(old: Release, new: Release, has_floating_tag: bool) -> bool {
    let is_in_catalog = substitute(old).is_none() && substitute(new).is_none();
    let old_major = old.versions.first.major;
    // Within Redis 7, the minor version decides whether Valkey can load the data.
    let minor_is_irrelevant =
        if old.engine == new.engine { old_major != new.versions.first.major } else { old_major >= 8 };
    is_in_catalog && (!has_floating_tag || minor_is_irrelevant)
}

/// Corrects `changes` for versions that are not stated exactly, and returns whether both are known well enough to
/// compare them.
///
/// If they are, the change of the version only gets a note about floating tags. If not, the changes that follow from
/// the assumed versions are removed, and one change says that the effect of the new version is unknown.
pub(super) fn adapt_to_versions(
    [old, new]: [&Side<'_>; 2],
    release: Option<Release>,
    changes: &mut Vec<Change>,
) -> bool {
    let before = stated_release(old.server, release);
    let after = stated_release(new.server, release);
    // A floating tag such as `7` may have been any 7.x when it was last pulled. That does not matter if the image stays
    // the same, as it does for `upgrade`, which means the newest release.
    let has_other_image = old.image() != new.image();
    let floating = if has_other_image { [old.floating_major(), new.floating_major()] } else { [None; 2] };
    let has_floating_tag = floating != [None; 2];
    let live = version_label(old, before, floating[0]);
    let wanted = version_label(new, after, floating[1]);

    if let (Some(before), Some(after)) = (before, after)
        && can_compare_releases(before, after, has_floating_tag)
    {
        if has_floating_tag {
            for change in changes.iter_mut().filter(|change| change.subject == Subject::Version) {
                change.live = live.clone();
                change.wanted = wanted.clone();
                let assumption = "an image tag without a minor version is assumed to mean its newest release";
                change.note = Some(match change.note.take() {
                    Some(note) => format!("{assumption}; {note}"),
                    None => assumption.to_owned(),
                });
            }
        }
        return true;
    }

    // Defaults, bundled modules and the meaning of ACL rules depend on the version, which is only a guess here.
    let has_other_target = old.config.target.release() != new.config.target.release();
    changes.retain(|change| match &change.subject {
        Subject::Version | Subject::Default(_) => false,
        Subject::Module(_) => !has_other_target || old.loads_own_modules() || new.loads_own_modules(),
        Subject::User(_) => !has_other_target || matches!(change.action, Some(Action::Commands(_))),
        _ => true,
    });
    if before.is_none() || after.is_none() {
        let is_bundled = |change: &&mut Change| {
            matches!(change.subject, Subject::Module(_))
                && !old.loads_own_modules()
                && !new.loads_own_modules()
        };
        for change in changes.iter_mut().filter(is_bundled) {
            change.note = Some("only if its image is of a version that comes with this module".to_owned());
        }
    }
    let is_same_image = old.image().zip(new.image()).is_some_and(|(old, new)| has_same_digest(old, new));
    if live != wanted && !is_same_image && !old.server.is_fork() && !new.server.is_fork() {
        let change =
            Change::new(Subject::Version, ChangeClass::Changed, wanted, live).action(Action::Restart);
        changes.push(Change {
            hazard: new.node.deployment.is_server().then(|| Harm::UnknownVersion.hazard()),
            ..change
        });
    }
    false
}
