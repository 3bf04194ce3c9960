//! What an edit costs on platforms other than hosts.

use cachewright_change::managed::{self, Cache, OldSide, replacement};
use cachewright_change::risks::Harm;
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Subject};
use cachewright_model::sizing::footprint::ContainerMemory;
use cachewright_model::{AnyNode, Model, NoSecrets};
use cachewright_platforms::{backend, image};
use cachewright_servers::value::format_size;

/// The first node of each deployment and sentinel set that both specs have, unless it stays on hosts.
pub(super) fn groups<'m>(old: &'m Model, new: &'m Model) -> Vec<(AnyNode<'m>, AnyNode<'m>)> {
    let firsts = |model| {
        let mut nodes: Vec<AnyNode<'m>> = AnyNode::all(model).collect();
        nodes.dedup_by_key(|node| node.group_name());
        nodes
    };
    if old.hosts.iter().chain(&new.hosts).all(|host| host.platform.has_hosts()) {
        return Vec::new();
    }
    let before = firsts(old);
    let pair =
        |node: AnyNode<'m>| Some((*before.iter().find(|other| other.group_dir() == node.group_dir())?, node));
    let pairs = firsts(new).into_iter().filter_map(pair);
    pairs.filter(|(old, new)| !old.platform().has_hosts() || !new.platform().has_hosts()).collect()
}

/// Why none of the old servers remains, if none does.
fn replacement_reason(
    (old_model, old): (&Model, &AnyNode<'_>),
    (new_model, new): (&Model, &AnyNode<'_>),
) -> Option<String> {
    let (before, after) = (old.platform(), new.platform());
    if before != after {
        return Some(format!("it moves from {} to {}", before.title(), after.title()));
    }
    if let Some(reason) = backend(after).replacement_reason(old_model, new_model) {
        return Some(reason.to_owned());
    }
    let is_renamed = after.has_containers() && old.workload() != new.workload();
    is_renamed.then(|| "its nodes get other names and volumes".to_owned())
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
        if let (Some(before), Some(after)) = (Cache::new(before, &NoSecrets), Cache::new(after, &NoSecrets)) {
            return (managed::compare(before, after, OldSide::Declared), true);
        }
        let (from, to) = (before.primary_count(), after.primary_count());
        if from != to && after.in_cluster() {
            // Unlike `apply` on hosts, the tools that roll out containers move no slots.
            let change = changed("shards", from.to_string(), to.to_string());
            changes.push(if to > from {
                change.note("new shards start empty: give them slots with `apply --no-ssh`")
            } else {
                change.risky(Harm::LostShard.hazard())
            });
        }
    }
    for change in backend(new.platform()).manual_changes(old, new) {
        let action = Action::Manual("by hand".to_owned());
        changes.push(changed(change.name, change.old, change.new).action(action).note(change.note));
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

/// The keys of `container` that only replace a pod, with their names in a report and what another value can do.
fn pod_keys<'m>(node: &AnyNode<'m>) -> [(&'static str, Option<&'m str>, Option<Harm>); 3] {
    let container = node.container();
    [
        ("CPU request", container.and_then(|container| Some(container.cpu.as_ref()?.as_str())), None),
        (
            "TLS Secret",
            container.and_then(|container| Some(container.tls_secret.as_ref()?.as_str())),
            Some(Harm::NotAssessed),
        ),
        (
            "exporter",
            container.and_then(|container| Some(container.exporter.as_ref()?.as_str())),
            Some(Harm::OtherCode),
        ),
    ]
}

/// A container is replaced for every change of its files, and keeps only its volume.
pub(super) fn adjust_for_container(
    [old, new]: [&AnyNode<'_>; 2],
    memory: [Option<&ContainerMemory>; 2],
    changes: &mut Vec<Change>,
) {
    if !new.platform().has_containers() {
        return;
    }
    let has_new_version = changes.iter().any(|change| change.subject == Subject::Version);
    let mut add = |change: Change, harm: Option<Harm>| {
        changes.push(Change { hazard: harm.map(Harm::hazard), ..change });
    };
    // The default image follows the version.
    let [before, after] =
        [old, new].map(|node| node.container().and_then(|container| container.image.as_ref()));
    if image(old) != image(new) && (!has_new_version || before != after && after.is_some()) {
        add(changed("image", image(old), image(new)), Some(Harm::OtherCode));
    }
    let [before, after] = [old, new].map(|node| node.deployment.published_port().map(|port| port.value));
    if before != after {
        let text = |port: Option<u16>| port.map_or_else(|| "none".to_owned(), |port| port.to_string());
        let harm = if before.is_none() { Harm::WiderReach } else { Harm::LostPort };
        add(changed("published ports", text(before), text(after)), Some(harm));
    }
    let [before, after] = [old, new].map(|node| Some(node.container()?.memory?.0));
    if before != after {
        let text = |limit: Option<u64>| limit.map_or_else(|| "derived".to_owned(), format_size);
        let [old_limit, new_limit] = memory.map(|memory| memory.map_or(u64::MAX, |memory| memory.limit));
        add(
            changed("memory limit", text(before), text(after)),
            (new_limit < old_limit).then_some(Harm::LessMemory),
        );
    }
    if new.platform().has_pods() {
        let [before, after] = [old, new].map(pod_keys);
        for ((name, before, _), (_, after, harm)) in before.into_iter().zip(after) {
            if before != after {
                let text = |value: Option<&str>| value.unwrap_or("not set").to_owned();
                add(changed(name, text(before), text(after)), after.and(harm));
            }
        }
    }
    for change in changes.iter_mut() {
        if matches!(change.action, Some(Action::Commands(_)) | None) {
            change.action = Some(Action::Restart);
        }
    }
}
