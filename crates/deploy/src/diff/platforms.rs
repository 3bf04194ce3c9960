//! What an edit costs on platforms other than hosts.

use cachewright_model::spec::Platform;
use cachewright_model::{AnyNode, Model, Topology};
use cachewright_render::{image, project_name};
use cachewright_servers::value::format_size_rounded;

use crate::change::managed::{self, OldSide, replacement};
use crate::change::{Action, Change, ChangeClass, ComparedValue, Subject};

/// The first node of each deployment and sentinel set that both specs have, unless it stays on hosts.
pub(super) fn groups<'m>(old: &'m Model, new: &'m Model) -> Vec<(AnyNode<'m>, AnyNode<'m>)> {
    let firsts = |model| {
        let mut nodes: Vec<AnyNode<'m>> = AnyNode::all(model).collect();
        nodes.dedup_by_key(|node| node.group_name());
        nodes
    };
    if old.hosts.iter().chain(&new.hosts).all(|host| host.platform == Platform::Hosts) {
        return Vec::new();
    }
    let before = firsts(old);
    let pair =
        |node: AnyNode<'m>| Some((*before.iter().find(|other| other.group_dir() == node.group_dir())?, node));
    let pairs = firsts(new).into_iter().filter_map(pair);
    pairs
        .filter(|(old, new)| old.platform() != Platform::Hosts || new.platform() != Platform::Hosts)
        .collect()
}

/// Why none of the old servers remains, if none does.
fn replacement_reason(
    (old_model, old): (&Model, &AnyNode<'_>),
    (new_model, new): (&Model, &AnyNode<'_>),
) -> Option<String> {
    let namespace = |model: &Model| model.namespace.clone().map(|name| name.value);
    match (old.platform(), new.platform()) {
        (before, after) if before != after => {
            Some(format!("it moves from {} to {}", before.title(), after.title()))
        }
        (Platform::Compose, _) if project_name(old_model) != project_name(new_model) => {
            Some("the Compose project gets another name".to_owned())
        }
        (Platform::Kubernetes, _) if namespace(old_model) != namespace(new_model) => {
            Some("it moves to another namespace".to_owned())
        }
        (platform, _) if platform.has_containers() && old.workload() != new.workload() => {
            Some("its nodes get other names and volumes".to_owned())
        }
        _ => None,
    }
}

/// The changes of a group as a whole, and whether they say it all, so that its nodes are not compared.
pub(super) fn group_changes(old: (&Model, &AnyNode<'_>), new: (&Model, &AnyNode<'_>)) -> (Vec<Change>, bool) {
    let span = new.1.group_name().span;
    if let Some(reason) = replacement_reason(old, new) {
        return (vec![replacement(&reason, span)], true);
    }
    let (old, new) = (old.1, new.1);
    let mut changes = Vec::new();
    let (before, after) = (old.deployment, new.deployment);
    if before.is_server() && after.is_server() {
        if after.managed.is_some() {
            return (managed::compare(before, after, OldSide::Spec), true);
        }
        let (from, to) = (before.primary_count(), after.primary_count());
        if from != to && matches!(after.topology, Topology::Cluster { .. }) {
            let note = if to > from {
                "new shards start empty: give them slots with `cachewright apply --no-ssh`"
            } else {
                "a removed shard takes its keys along: move its slots away first, with `cachewright apply --no-ssh`"
            };
            changes.push(changed("shards", from.to_string(), to.to_string()).note(note));
        }
    }
    if new.platform() == Platform::Kubernetes {
        let claim = |node: &AnyNode<'_>| {
            let class = node
                .container()
                .and_then(|container| container.storage_class.as_ref())
                .map(|class| format!(" of {}", class.value));
            (node.volume_size(), class.unwrap_or_default())
        };
        let text = |(size, class): (Option<u64>, String)| format_size_rounded(size.unwrap_or(0)) + &class;
        if claim(old) != claim(new) {
            let note = "Kubernetes refuses this for an existing StatefulSet; see `cachewright explain platforms#kubernetes`";
            changes.push(
                changed("volumes", text(claim(old)), text(claim(new)))
                    .action(Action::Manual("by hand".to_owned()))
                    .note(note),
            );
        }
    }
    (changes.into_iter().map(|change| change.with_span(Some(span))).collect(), false)
}

fn changed(name: &'static str, old: String, new: String) -> Change {
    Change::new(
        Subject::Runtime(name),
        ChangeClass::Changed,
        ComparedValue::Text(new),
        ComparedValue::Text(old),
    )
}

/// A container is replaced for every change of its files, and keeps only its volume.
pub(super) fn adjust_for_container(old: &AnyNode<'_>, new: &AnyNode<'_>, changes: &mut Vec<Change>) {
    if !new.platform().has_containers() {
        return;
    }
    if image(old) != image(new) && changes.iter().all(|change| change.subject != Subject::Version) {
        changes.push(changed("image", image(old), image(new)));
    }
    for change in changes.iter_mut() {
        match &mut change.action {
            Some(Action::Risky { commands, .. }) => commands.clear(),
            Some(Action::Commands(_)) | None => change.action = Some(Action::Restart),
            Some(Action::Restart | Action::Manual(_) | Action::Edit(..)) => {}
        }
    }
}
