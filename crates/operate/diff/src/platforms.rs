//! The changes of a spec that depend on its platform. Containers are replaced instead of reconfigured, managed services
//! have no nodes to compare, and a move to another platform replaces the whole deployment.
//!
//! A platform *has hosts* if its servers run directly on machines.

use cachewright_change::managed::{self, Cache, OldSide, replacement};
use cachewright_change::risks::Harm;
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Hazard, Risk, Subject};
use cachewright_model::access::{Authentication, authentication};
use cachewright_model::sizing::footprint::ContainerMemory;
use cachewright_model::spec::HostPort;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{AnyNode, Deployment, Model, NoSecrets};
use cachewright_platforms::{backend, image, needs_outside_names};
use cachewright_servers::names::{APPENDONLY, MASTERAUTH, MASTERUSER};
use cachewright_servers::value::format_size;

/// The first old and first new node of each deployment and sentinel set that both specs have. Groups that run under our
/// units in both specs are left out.
pub(super) fn groups<'m>(old: &'m Model, new: &'m Model) -> Vec<(AnyNode<'m>, AnyNode<'m>)> {
    let old_nodes = first_nodes(old);
    let mut pairs = Vec::new();
    for new_node in first_nodes(new) {
        let Some(old_node) = old_nodes.iter().find(|node| node.group_dir() == new_node.group_dir()) else {
            continue;
        };
        if !old_node.platform().has_units() || !new_node.platform().has_units() {
            pairs.push((*old_node, new_node));
        }
    }
    pairs
}

/// The first node of each group.
fn first_nodes(model: &Model) -> Vec<AnyNode<'_>> {
    let mut nodes: Vec<AnyNode<'_>> = AnyNode::all(model).collect();
    nodes.dedup_by_key(|node| node.group_name());
    nodes
}

/// Why the edit replaces all servers of a group with new, empty ones. `None` if it does not.
fn replacement_reason(
    (old_model, old): (&Model, &AnyNode<'_>),
    (new_model, new): (&Model, &AnyNode<'_>),
) -> Option<String> {
    let before = old.platform();
    let after = new.platform();
    // Between plain files and our units, the servers stay where they are.
    if before != after && !(before.has_hosts() && after.has_hosts()) {
        return Some(format!("it moves from {} to {}", before.title(), after.title()));
    }
    if let Some(reason) = backend(after).replacement_reason(old_model, new_model) {
        return Some(reason.to_owned());
    }
    let is_renamed = after.has_containers() && old.workload() != new.workload();
    is_renamed.then(|| "its nodes are renamed, and so get new, empty volumes".to_owned())
}

/// The changes of a deployment or sentinel set as a whole.
pub(super) struct GroupChanges {
    pub(super) changes: Vec<Change>,
    /// Whether these are all of its changes, so that its nodes must not be compared one by one.
    pub(super) covers_nodes: bool,
}

/// Compares a group in two specs. Each side is a model and the group's first node.
pub(super) fn group_changes(
    (old_model, old): (&Model, &AnyNode<'_>),
    (new_model, new): (&Model, &AnyNode<'_>),
) -> GroupChanges {
    let span = new.group_name().span;
    if let Some(reason) = replacement_reason((old_model, old), (new_model, new)) {
        return GroupChanges { changes: vec![replacement(&reason, span)], covers_nodes: true };
    }

    let mut changes = Vec::new();
    let before = old.deployment;
    let after = new.deployment;
    if before.platform != after.platform {
        let change = changed("platform", before.platform.name().to_owned(), after.platform.name().to_owned());
        let hazard =
            (!after.platform.has_units() && !after.is_memcached()).then(|| Harm::NoStartScript.hazard());
        changes.push(Change { hazard, ..change.action(Action::Restart) });
    }
    if before.is_server() && after.is_server() {
        // `Cache::new` only succeeds for a deployment on a managed service.
        if let (Some(before), Some(after)) = (Cache::new(before, &NoSecrets), Cache::new(after, &NoSecrets)) {
            return GroupChanges {
                changes: managed::compare(before, after, OldSide::Declared),
                covers_nodes: true,
            };
        }
        changes.extend(initial_primary_change(before, after));
        changes.extend(stalled_rollout(old, new));
        let from = before.primary_count();
        let to = after.primary_count();
        if from != to && after.in_cluster() && !after.platform.has_units() {
            // Unlike `apply` on hosts, the tools that roll out containers or plain files move no slots.
            let change = changed("shards", from.to_string(), to.to_string());
            changes.push(if to > from {
                change.note("new shards start empty: give them slots with `apply --no-ssh`")
            } else {
                change.risky(Harm::LostShard.hazard())
            });
        }
    }
    for manual in backend(new.platform()).manual_changes(old, new) {
        changes.push(managed::manual_change(manual).with_span(Some(new.group_name().span)));
    }
    let changes = changes.into_iter().map(|change| change.with_span(Some(span))).collect();
    GroupChanges { changes, covers_nodes: false }
}

/// Only files with roles use the initial primary after the first start.
fn initial_primary_change(before: &Deployment, after: &Deployment) -> Option<Change> {
    let old = &before.initial_primary()?.id;
    let new = &after.initial_primary()?.id;
    if old == new || !after.has_roles_in_files() {
        return None;
    }
    let warning = format!(
        "a server that restarts on these files replaces its data with that of {new}: first make sure that {new} is the primary, as after `failover`"
    );
    Some(
        changed("initial-primary", old.to_string(), new.to_string())
            .risky(Hazard::new([Risk::DataLoss], warning)),
    )
}

/// A first password, or the removal of the last. In a rollout, old and new containers must replicate from each other.
fn stalled_rollout(old: &AnyNode<'_>, new: &AnyNode<'_>) -> Option<Change> {
    let must_roll =
        new.platform().has_containers() && old.deployment.has_replicas() && new.deployment.has_replicas();
    // Replicas that never could log in are a finding of `check`, and no result of the edit.
    let is_broken = refuses_replica(old, old) || refuses_replica(new, new);
    if !must_roll || is_broken || !(refuses_replica(old, new) || refuses_replica(new, old)) {
        return None;
    }
    let describe = |node: &AnyNode<'_>| match authentication(node.deployment, node.node) {
        Authentication::NotRequired => "not required".to_owned(),
        Authentication::Required(_) | Authentication::Unknown => "required".to_owned(),
    };
    let warning = "this change cannot roll, because old and new containers cannot replicate from each other: make it \
                   in the steps of `cachewright explain secrets#a-first-password-in-containers`";
    Some(changed("login", describe(old), describe(new)).risky(Hazard::new([Risk::Downtime], warning)))
}

/// Whether a primary refuses a replica because only one of them has a password.
fn refuses_replica(primary: &AnyNode<'_>, replica: &AnyNode<'_>) -> bool {
    let Some(config) = replica.directives() else { return false };
    let sends_password = config.setting(MASTERAUTH).is_some();
    match authentication(primary.deployment, primary.node) {
        Authentication::Unknown => false,
        Authentication::Required(_) => !sends_password,
        // An open default user accepts any password, but only together with its name.
        Authentication::NotRequired => {
            let is_known = |user: &str| user == DEFAULT_USER || primary.deployment.user(user).is_some();
            sends_password && !config.text(MASTERUSER).is_some_and(is_known)
        }
    }
}

pub(super) fn changed(name: &'static str, old: String, new: String) -> Change {
    Change::new(
        Subject::Runtime(name),
        ChangeClass::Changed,
        ComparedValue::Text(new),
        ComparedValue::Text(old),
    )
}

/// Adds the changes of a node's container, and turns live changes into restarts: a container is replaced for every
/// change of its files, and keeps only its volume. `memory` has the old and the new memory limit.
pub(super) fn adjust_for_container(
    [old, new]: [&AnyNode<'_>; 2],
    memory: [Option<&ContainerMemory>; 2],
    changes: &mut Vec<Change>,
) {
    if !new.platform().has_containers() {
        return;
    }
    let has_new_version = changes.iter().any(|change| change.subject == Subject::Version);
    changes.extend(image_change(old, new, has_new_version));
    changes.extend(published_port_change(old, new));
    changes.extend(memory_limit_change(old, new, memory));
    if new.platform().has_pods() {
        changes.extend(pod_changes(old, new));
    }

    for change in changes.iter_mut() {
        if matches!(change.action, Some(Action::Commands(_)) | None) {
            change.action = Some(Action::Restart);
        }
    }
    // It only matters if nothing else replaces the container.
    if !new.platform().has_pods() && !changes.iter().any(Change::needs_restart) {
        changes.extend(resolver_change(old, new));
    }
}

fn resolver_change(old: &AnyNode<'_>, new: &AnyNode<'_>) -> Option<Change> {
    let [before, after] = [old, new]
        .map(|node| if needs_outside_names(node.deployment) { "all names" } else { "only containers" });
    (before != after)
        .then(|| changed("resolver", before.to_owned(), after.to_owned()).action(Action::Restart))
}

const ENABLE_AOF_LIVE: &str = "run `apply --no-ssh` before you install the new file: it turns the setting on, and waits for the \
                               append-only file";

/// Gives the changes of a node on a host the cost that they have there.
pub(super) fn adjust_for_host(node: &AnyNode<'_>, changes: &mut [Change]) {
    let platform = node.platform();
    let has_aof = node.directives().is_some_and(|config| config.bool_equals(APPENDONLY, true));
    if node.deployment.has_roles_in_files()
        && let Some(change) = changes.iter_mut().rfind(|change| change.note.is_none())
    {
        let note = if node.deployment.is_sentinel() {
            "do not replace sentinel.conf, which has the current roles: `drift` shows how to make the change"
        } else {
            "the new file has the first roles. After a failover, installing it loses writes: first run `drift`"
        };
        change.note = Some(note.to_owned());
    }
    for change in changes {
        // `apply` restarts a sentinel for every change, because a sentinel reports only some of its settings.
        if platform.has_units()
            && node.deployment.is_sentinel()
            && matches!(change.action, Some(Action::Commands(_)))
        {
            change.action = Some(Action::Restart);
        }
        // There is no start.sh, which would stop a restart with an empty append-only file.
        if platform.has_plain_files() && has_aof && change.is_setting(APPENDONLY) {
            change.hazard = Some(Harm::MissingAof.hazard());
            change.note = Some(ENABLE_AOF_LIVE.to_owned());
        }
    }
}

fn image_change(old: &AnyNode<'_>, new: &AnyNode<'_>, has_new_version: bool) -> Option<Change> {
    let old_declared = old.container().and_then(|container| container.image.as_ref());
    let new_declared = new.container().and_then(|container| container.image.as_ref());
    let declares_other_image = new_declared.is_some() && old_declared != new_declared;
    // The default image follows the version, whose change is already reported.
    let follows_from_version = has_new_version && !declares_other_image;
    if image(old) == image(new) || follows_from_version {
        return None;
    }
    Some(changed("image", image(old), image(new)).risky(Harm::OtherCode.hazard()))
}

fn published_port_change(old: &AnyNode<'_>, new: &AnyNode<'_>) -> Option<Change> {
    let before = old.deployment.published_port.map(|port| port.value);
    let after = new.deployment.published_port.map(|port| port.value);
    if before == after {
        return None;
    }
    let text = |port: Option<HostPort>| port.map_or_else(|| "none".to_owned(), |port| port.to_string());
    let is_public = |port: Option<HostPort>| port.is_some_and(|port| !port.is_loopback);
    let harm = if before.is_none() || (is_public(after) && !is_public(before)) {
        Harm::WiderReach
    } else {
        Harm::LostPort
    };
    Some(changed("published ports", text(before), text(after)).risky(harm.hazard()))
}

/// An edit of `container.memory`. The risk depends on the limits in `memory`, which are derived if that key is not set.
fn memory_limit_change(
    old: &AnyNode<'_>,
    new: &AnyNode<'_>,
    memory: [Option<&ContainerMemory>; 2],
) -> Option<Change> {
    let [before, after] = [old, new].map(|node| Some(node.container()?.memory?.0));
    if before == after {
        return None;
    }
    let text = |limit: Option<u64>| limit.map_or_else(|| "derived".to_owned(), format_size);
    let change = changed("memory limit", text(before), text(after));
    let [old_limit, new_limit] = memory.map(|memory| memory.map_or(u64::MAX, |memory| memory.limit));
    Some(if new_limit < old_limit { change.risky(Harm::LessMemory.hazard()) } else { change })
}

/// Edits of the keys of `container` that only apply to pods.
fn pod_changes(old: &AnyNode<'_>, new: &AnyNode<'_>) -> Vec<Change> {
    let containers = [old.container(), new.container()];
    let cpu = containers.map(|container| Some(container?.cpu.as_ref()?.as_str()));
    let tls_secret = containers.map(|container| Some(container?.tls_secret.as_ref()?.as_str()));
    let exporter = containers.map(|container| Some(container?.exporter.as_ref()?.as_str()));

    let mut changes = Vec::new();
    changes.extend(pod_key_change("CPU request", cpu, None));
    changes.extend(pod_key_change("TLS Secret", tls_secret, tls_secret[1].map(|_| Harm::NotAssessed)));
    let harm = if exporter[1].is_some() { Harm::OtherCode } else { Harm::NoAlerts };
    changes.extend(pod_key_change("exporter", exporter, Some(harm)));
    changes
}

fn pod_key_change(name: &'static str, [old, new]: [Option<&str>; 2], harm: Option<Harm>) -> Option<Change> {
    if old == new {
        return None;
    }
    let change = changed(name, old.unwrap_or("not set").to_owned(), new.unwrap_or("not set").to_owned());
    Some(Change { hazard: harm.map(Harm::hazard), ..change })
}
