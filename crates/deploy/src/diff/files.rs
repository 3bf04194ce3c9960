//! Changes that only rendered files show: units and kernel settings.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_model::{AnyNode, NodeId};
use cachewright_render::{Artifact, MANIFEST};
use cachewright_servers::catalog::{Engine, Target};

use crate::change::{Action, Change, ChangeClass, ComparedValue, Subject};

/// A deployment, and the node unless the file is for the whole deployment.
type FileOwner<'m> = (String, Option<&'m NodeId>);
/// Units are stored under [`SYSTEMD_UNIT`], because their real names change with the port.
type FilesByName<'m> = BTreeMap<&'m str, &'m Artifact>;

/// More changed lines than this do not fit into a row of the report.
const MAX_QUOTED_LINES: usize = 2;
const SYSTEMD_UNIT: &str = "systemd unit";
const SYSCTL: &str = "sysctl.conf";

pub(super) fn by_node(files: &[Artifact]) -> BTreeMap<FileOwner<'_>, FilesByName<'_>> {
    let mut all = BTreeMap::<FileOwner<'_>, FilesByName<'_>>::new();
    for file in files.iter().filter(|file| !file.deployment.is_empty()) {
        let name = file.path.rsplit('/').next().unwrap_or_default();
        let name = if name.ends_with(".service") { SYSTEMD_UNIT } else { name };
        all.entry((file.deployment.clone(), file.node.as_ref())).or_default().insert(name, file);
    }
    // Kernel settings of hosts are compared for each node.
    let others = files.iter().filter(|file| file.deployment.is_empty() && !file.path.ends_with(SYSCTL));
    for file in others.filter(|file| file.path != MANIFEST) {
        all.entry(("other files".to_owned(), None)).or_default().insert(&file.path, file);
    }
    all
}

pub(super) fn for_node<'m>(
    files: &BTreeMap<FileOwner<'m>, FilesByName<'m>>,
    node: &AnyNode<'m>,
) -> FilesByName<'m> {
    files.get(&(node.group_dir(), Some(node.id()))).cloned().unwrap_or_default()
}

/// Adds the changes of units and kernel settings, and the list of changed files.
pub(super) fn add_file_changes(
    old: &FilesByName<'_>,
    new: &FilesByName<'_>,
    target: &Target,
    changes: &mut Vec<Change>,
) {
    for (name, file) in new {
        let Some(old_file) = old.get(name).filter(|old_file| old_file.bytes != file.bytes) else { continue };
        let line_change = || {
            // The options of memcached are compared elsewhere.
            let ignored_prefix = if target.engine == Engine::Memcached { "ExecStart=" } else { "\n" };
            let [live, wanted] = changed_lines(&old_file.bytes, &file.bytes, ignored_prefix);
            let change = Change::new(Subject::File((*name).to_owned()), ChangeClass::Changed, wanted, live);
            Some(change).filter(|change| change.wanted != change.live)
        };
        match *name {
            // Removing a line does not reset the kernel setting.
            SYSCTL => {
                let changed = line_change().filter(|change| change.wanted != ComparedValue::Absent);
                let action = Action::Manual("install it, then run `sysctl --system`".to_owned());
                changes.extend(changed.map(|change| change.action(action)));
            }
            SYSTEMD_UNIT => changes.extend(line_change()),
            _ => {}
        }
    }
    changes.extend(changed_names(old, new));
}

/// Changes to deployment-level files, such as bootstrap.sh.
pub(super) fn deployment_changes(
    old: &BTreeMap<FileOwner<'_>, FilesByName<'_>>,
    new: &BTreeMap<FileOwner<'_>, FilesByName<'_>>,
) -> Vec<(String, Change)> {
    let keys = old.keys().chain(new.keys()).filter(|(_, node)| node.is_none());
    let keys: BTreeSet<&String> = keys.map(|(group, _)| group).collect();
    keys.into_iter()
        .filter_map(|group| {
            let key = (group.clone(), None);
            let (old, new) = (old.get(&key).cloned(), new.get(&key).cloned());
            Some((group.clone(), changed_names(&old.unwrap_or_default(), &new.unwrap_or_default())?))
        })
        .collect()
}

/// The names of the files that change, and of those that are no longer rendered.
fn changed_names(old: &FilesByName<'_>, new: &FilesByName<'_>) -> Option<Change> {
    let changed =
        new.iter().filter(|(name, file)| old.get(*name).is_none_or(|old_file| old_file.bytes != file.bytes));
    let removed = old.keys().filter(|name| !new.contains_key(*name));
    let to_value = |names: Vec<&str>| {
        if names.is_empty() { ComparedValue::Absent } else { ComparedValue::Text(names.join(", ")) }
    };
    let (wanted, live) =
        (to_value(changed.map(|(name, _)| *name).collect()), to_value(removed.copied().collect()));
    let change = Change::new(Subject::Files, ChangeClass::Changed, wanted, live);
    (change.wanted != change.live).then_some(change)
}

/// The removed and the added lines, without comments and lines that start with `ignored`. If there are many, only
/// their keys.
fn changed_lines(old: &[u8], new: &[u8], ignored: &str) -> [ComparedValue; 2] {
    let (old, new) = (String::from_utf8_lossy(old), String::from_utf8_lossy(new));
    let is_relevant = |line: &&str| {
        !line.is_empty()
            && ["#", "ExecStartPost=", "X-", ignored].iter().all(|prefix| !line.starts_with(prefix))
    };
    let [old, new] = [&old, &new].map(|text| text.lines().filter(is_relevant).collect::<Vec<&str>>());
    let only_in = |lines: &[&str], other: &[&str]| -> Vec<String> {
        lines.iter().filter(|line| !other.contains(line)).map(|line| (*line).to_owned()).collect()
    };
    let (removed, added) = (only_in(&old, &new), only_in(&new, &old));
    if removed.len().max(added.len()) > MAX_QUOTED_LINES {
        let names = removed.iter().chain(&added).filter_map(|line| line.split('=').next());
        let names: BTreeSet<&str> = names.collect();
        return [
            ComparedValue::Unknown,
            ComparedValue::Text(names.into_iter().collect::<Vec<_>>().join(", ")),
        ];
    }
    [removed, added].map(|lines| {
        if lines.is_empty() { ComparedValue::Absent } else { ComparedValue::Text(lines.join("; ")) }
    })
}
