//! Compares two versions of servers that have no spec: config files, Compose services, pods and charts.
//!
//! Such input is often incomplete, for example without a version. Much of this file keeps an assumed value from being
//! reported as a change, and confidential names from being printed.
//!
//! A `Fleet` is one version of the input, as a model with a node for each process. A `Side` is one of its servers.
//! `diff_existing` pairs the old servers with the new ones, and `server_changes` compares each pair. A *managed*
//! container is one that a chart or an operator creates, so that its mounts and ports are unknown.
//!
//! A *modeled* server is our model of what a chart or an operator creates. Its labels, volume names and paths are made
//! up. So against real manifests, only its settings and its version are compared.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cachewright_change::managed::replacement;
use cachewright_change::order::restarts_empty;
use cachewright_change::risks::{ENABLE_AOF_FIRST, Harm};
use cachewright_change::wording::HIDDEN_NAME;
use cachewright_change::{
    Action, Change, ChangeClass, ComparedValue, REPLICATION_LOGIN, Risk, Subject, enabling_setting,
};
use cachewright_diagnostic::{MappedText, Provenance, Sources, Span, Syntax, Tag};
use cachewright_model::runtime::{
    DEFAULT_PORTS, Mount, NetworkMode, PublishedPort, Runtime, Storage, Values, Workload,
};
use cachewright_model::{AnyNode, Model, Origin, ServerConfig, Topology};
use cachewright_scan::existing::{Fleet, FleetMember, stated_release, substitute};
use cachewright_scan::{ConfigKind, ExistingServer};
use cachewright_servers::catalog::Release;
use cachewright_servers::names::{
    ACLFILE, APPENDONLY, DIR, LOADMODULE, MAXMEMORY, MAXMEMORY_POLICY, PORT, RENAME_COMMAND,
    REPLICA_ANNOUNCE_IP, REPLICAOF, SAVE, SLAVEOF, TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_KEY_FILE,
    UNIX_SOCKET, USER,
};

use super::new_servers::{self, NewServers, RequiredLogin};
use super::nodes::{MatchKey, NodePairs};
use super::runtime::{
    RuntimePart, has_same_digest, image_change, names_change, port_text, project_change, repository_and_tag,
};
use super::{Diff, NodeDiff, ServerPair, groups, keys};

/// The namespace that is assumed for a pod that states none. The tool that installs the pod may choose another.
const DEFAULT_NAMESPACE: &str = "default";
const MAY_EXIST_ON_BOTH_SIDES: &str = "the files could only be read in part, so it is not known whether this server is added, removed or changed";
const ONLY_SETTINGS: &str = "only its settings and its version are compared, because one side is a chart or an operator, and the other is not";
/// The settings whose values the model of a chart makes up.
const MADE_UP_SETTINGS: [&str; 5] =
    [ACLFILE, REPLICA_ANNOUNCE_IP, TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_KEY_FILE];

/// Compares all servers and managed caches of two inputs. The spans of the changes point into the files of `new`.
/// `release` is the version to assume for servers that do not state theirs.
pub(crate) fn diff_existing<'m>(old: &'m Fleet, new: &'m Fleet, release: Option<Release>) -> Diff<'m> {
    let mut pairs = pair_nodes(old, new);

    let mut deployment_changes = take_deployment_changes(old, new, &mut pairs);
    let removed = pairs.removed.iter().map(|node| old.member(node).server.path());
    let unpaired = removed.chain(pairs.added.iter().map(|node| new.member(node).server.path())).collect();
    if may_hide(old, &unpaired) || may_hide(new, &unpaired) {
        for node in pairs.added.drain(..).chain(pairs.removed.drain(..)) {
            let change = Change::unreadable(Subject::AllSettings, MAY_EXIST_ON_BOTH_SIDES);
            deployment_changes.insert((node.group_dir(), change.subject.clone()), change);
        }
    }

    let matched = pairs.matched.clone();
    let matched_servers: Vec<_> = matched
        .iter()
        .map(|(old_node, node)| (old.member(old_node).server, new.member(node).server))
        .collect();
    let kept_deployments = pairs.remaining_groups();
    let mut diff = Diff::from_pairs(pairs, &|old_node, node| {
        // A replica keeps its primary if its old primary and its new one were paired with each other.
        let upstreams = old.member(old_node).upstream.zip(new.member(node).upstream);
        let keeps_primary = upstreams.is_some_and(|(before, after)| {
            matched_servers.iter().any(|pair| std::ptr::eq(pair.0, before) && std::ptr::eq(pair.1, after))
        });
        let after = Side::new(new, node);
        let changes = server_changes([&Side::new(old, old_node), &after], keeps_primary, release);
        // A Deployment starts the new pod before it stops the old one.
        let workload = after.container().and_then(|runtime| runtime.placement.workload);
        let overlaps = workload.is_some_and(|workload| workload.value == Workload::Deployment);
        NodeDiff { node: *node, changes, is_alone: after.is_alone() && !overlaps }
    });
    diff.new_servers = new_servers::collect(&diff.nodes, |node| {
        let side = Side::new(new, node);
        let (addresses, login) = side.addresses_and_login();
        // A deployment is named after its primary, which is not new if only a replica is added.
        let is_kept = matched.iter().any(|(_, kept)| kept.group_dir() == node.group_dir());
        let name = if is_kept { node.id().to_string() } else { node.group_dir() };
        NewServers { deployment: node.group_dir(), name, addresses, login }
    });
    diff.deployments.extend(value_changes([old, new], &matched, &diff.nodes));

    adapt_removals(old, &mut diff.nodes, &kept_deployments);
    diff.deployments.extend(deployment_changes.into_iter().map(|((name, _), change)| (name, change)));
    diff.deployments.extend(super::caches::changes(&old.stack, &new.stack, &mut diff.new_servers));
    diff.deployments.sort_by(|a, b| a.0.cmp(&b.0));
    diff
}

/// For each server of the old and of the new input, a name that it shares with its counterpart.
pub(crate) fn paired_names(old: &Fleet, new: &Fleet) -> [Vec<String>; 2] {
    let mut renamed: BTreeMap<&Path, &Path> = BTreeMap::new();
    for (old_node, node) in pair_nodes(old, new).matched {
        renamed.insert(old.member(&old_node).server.path(), new.member(&node).server.path());
    }
    let old_names =
        old.stack.servers.iter().map(|server| renamed.get(server.path()).copied().unwrap_or(server.path()));
    let new_names = new.stack.servers.iter().map(ExistingServer::path);
    [
        old_names.map(|name| name.display().to_string()).collect(),
        new_names.map(|name| name.display().to_string()).collect(),
    ]
}

/// Whether the files show the role of each server, and so the topology of each deployment.
fn shows_roles(fleet: &Fleet) -> bool {
    let has_monitored = fleet.model.servers().any(|set| matches!(set.topology, Topology::Sentinel { .. }));
    AnyNode::all(&fleet.model).all(|node| {
        let FleetMember { server, upstream, .. } = fleet.member(&node);
        match server.kind {
            ConfigKind::Server => {
                let has_unknown_primary =
                    upstream.is_none() && server.last_line(&[REPLICAOF, SLAVEOF]).is_some();
                !server.may_set_unseen(REPLICAOF) && !has_unknown_primary
            }
            ConfigKind::Sentinel => has_monitored,
            ConfigKind::Memcached | ConfigKind::Acl => true,
        }
    })
}

/// Finds the deployments that are replaced or get another topology. As for a spec, that is reported once and not for each
/// node, so the changes are keyed by deployment and subject. Replaced nodes are taken out of `pairs`, and not compared.
fn take_deployment_changes<'m>(
    old: &'m Fleet,
    new: &'m Fleet,
    pairs: &mut NodePairs<'m>,
) -> BTreeMap<(String, Subject), Change> {
    let mut changes = BTreeMap::new();
    let shows_topology = shows_roles(old) && shows_roles(new);
    pairs.matched.retain(|(old_node, node)| {
        let before = Side::new(old, old_node);
        let after = Side::new(new, node);
        if !before.is_like(&after) {
            let change = Change::unreadable(Subject::Runtime("container"), ONLY_SETTINGS);
            changes.insert((node.group_dir(), change.subject.clone()), change);
            return true;
        }
        let reason = replacement_reason(&before, &after);
        let change = match &reason {
            Some(reason) => {
                let mut change = replacement(reason, after.server.declaration.span);
                limit_data_risks(&mut change, before.saves_to_volume());
                Some(change)
            }
            // The first node represents its deployment.
            None if shows_topology && node.id() == &node.deployment.nodes[0].id => {
                groups::topology_change(old_node.deployment, node.deployment)
            }
            None => None,
        };
        if let Some(change) = change {
            changes.insert((node.group_dir(), change.subject.clone()), change);
        }
        reason.is_none()
    });
    changes
}

/// Whether what could not be read of an input may be why the servers at these paths have no counterpart.
fn may_hide(fleet: &Fleet, paths: &BTreeSet<&Path>) -> bool {
    // A `ConfigMap` that no pod here mounts does not say whether a server runs with it, or which.
    let is_only_config = |server: &ExistingServer| {
        server.runtime.as_ref().is_some_and(|runtime| runtime.is_managed && runtime.values.is_none())
    };
    let mut unpaired = fleet.stack.servers.iter().filter(|server| paths.contains(server.path()));
    fleet.stack.diagnostics.iter().any(|gap| gap.rule.has_tag(Tag::Unchecked))
        || unpaired.any(|server| server.hides_settings() || is_only_config(server))
}

/// Adapts the risk of each removed node to what is known about its data.
fn adapt_removals<'m>(old: &'m Fleet, nodes: &mut [NodeDiff<'m>], kept_deployments: &BTreeSet<String>) {
    for NodeDiff { node, changes, .. } in nodes {
        let [removal @ Change { subject: Subject::Server, wanted: ComparedValue::Absent, .. }] =
            &mut changes[..]
        else {
            continue;
        };
        let is_kept = kept_deployments.contains(&node.group_dir());
        if node.deployment.is_server() && (node.deployment.is_standalone() || !is_kept) {
            // The files of a server outlive its declaration, on its host or in its volume.
            removal.hazard = Some(Harm::UndeclaredServer.hazard());
        } else if node.deployment.in_cluster() {
            // Files do not say which nodes own slots, and no tool moves the slots off a removed node.
            removal.hazard = Some(Harm::PossiblyLostShard.hazard());
        }
        limit_data_risks(removal, Side::new(old, node).keeps_data());
    }
}

/// Removes the risks to data from a change, unless its server is known to keep data.
fn limit_data_risks(change: &mut Change, keeps_data: Option<bool>) {
    let is_about_data = |risk: &Risk| matches!(risk, Risk::DataLoss | Risk::Irreversible);
    let only_restarts = change.needs_restart() && change.subject != Subject::Replacement;
    let Some(hazard) = &mut change.hazard else { return };
    if keeps_data == Some(true) || !hazard.risks.iter().any(is_about_data) {
        return;
    }
    hazard.risks.retain(|risk| !is_about_data(risk));
    if hazard.risks.is_empty() {
        match keeps_data {
            None => *hazard = Harm::UnknownData.hazard(),
            // Any restart empties this server, and the report says so.
            Some(_) if only_restarts => change.hazard = None,
            Some(_) => {}
        }
    }
}

/// The edits of the values of each chart or operator, reported once for all of its servers.
fn value_changes<'m>(
    [old, new]: [&'m Fleet; 2],
    matched: &[(AnyNode<'m>, AnyNode<'m>)],
    changed: &[NodeDiff<'m>],
) -> Vec<(String, Change)> {
    // A key of the pod, or an empty restart, does not tell the user which of their values causes it.
    let shows_cause = |change: &Change| !keys::is_only_named(change) && change.subject != Subject::Data;
    let changed = changed.iter().filter(|entry| entry.changes.iter().any(shows_cause));
    let changed: BTreeSet<String> = changed.map(|entry| entry.node.group_dir()).collect();
    // The servers of one chart share its values, so their address identifies the chart.
    let changed_nodes = matched.iter().filter(|(_, node)| changed.contains(&node.group_dir()));
    let changed_charts: BTreeSet<_> =
        changed_nodes.filter_map(|(_, node)| Side::new(new, node).values()).map(std::ptr::from_ref).collect();
    let mut seen = BTreeSet::new();
    let mut all = Vec::new();
    for (old_node, node) in matched {
        let side = Side::new(new, node);
        let (Some(before), Some(after)) = (Side::new(old, old_node).values(), side.values()) else {
            continue;
        };
        if !seen.insert(std::ptr::from_ref(after)) {
            continue;
        }
        let has_server_changes = !side.is_guess() && changed_charts.contains(&std::ptr::from_ref(after));
        for change in keys::value_changes(before, after, has_server_changes) {
            let span = change.span.map(|span| new.stack.sources.resolve(span));
            all.push((node.group_dir(), change.with_span(span)));
        }
    }
    all
}

/// The most components that the location of any server has.
fn max_location_depth(fleet: &Fleet) -> usize {
    let depths = AnyNode::all(&fleet.model).map(|node| Side::new(fleet, &node).location().iter().count());
    depths.max().unwrap_or(0)
}

/// Servers are paired by their declarations, because an edit can change their roles and addresses. The two sides are
/// often in different directories or files, so paths are matched by their last components: first all, then fewer.
fn pair_nodes<'m>(old: &'m Fleet, new: &'m Fleet) -> NodePairs<'m> {
    // A key function only gets the model, so its address tells which fleet the node is from.
    let server = |model: &Model, node: &AnyNode<'m>| {
        Side::new(if std::ptr::eq(model, &raw const old.model) { old } else { new }, node)
    };
    let mut keys: Vec<Box<MatchKey<'_, 'm>>> = Vec::new();
    for depth in (1..=max_location_depth(old).max(max_location_depth(new))).rev() {
        keys.push(Box::new(move |model: &Model, node: &AnyNode<'m>| server(model, node).identity(depth)));
    }
    // Two inputs with one server each describe the same server, whatever it is called. But of a chart that we do not know,
    // only the name shows a server.
    let has_only_guesses =
        |fleet: &Fleet| AnyNode::all(&fleet.model).all(|node| Side::new(fleet, &node).is_guess());
    let are_guesses = has_only_guesses(old) && has_only_guesses(new);
    if old.stack.servers.len() == 1 && new.stack.servers.len() == 1 && !are_guesses {
        keys.push(Box::new(move |model: &Model, node: &AnyNode<'m>| server(model, node).ordinal.to_string()));
    }
    NodePairs::new(&old.model, &new.model, &[], &keys, &[])
}

/// Why the edit replaces the server with a new, empty one. `None` if it does not.
fn replacement_reason(old: &Side<'_>, new: &Side<'_>) -> Option<String> {
    let before = old.container()?;
    let after = new.container()?;
    if before.platform != after.platform {
        return Some(format!("it moves from {} to {}", before.platform.title(), after.platform.title()));
    }
    // Volumes and Services do not move to another Kubernetes namespace. `address_change` reports one that is only assumed.
    if old.stated_namespace().zip(new.stated_namespace()).is_some_and(|(old, new)| old != new) {
        return Some("it moves to another namespace".to_owned());
    }
    // A StatefulSet names its volumes after itself. Its name is the first component of the server's path.
    let is_stateful =
        before.placement.workload.is_some_and(|workload| workload.value == Workload::StatefulSet);
    let is_renamed = old.server.path().iter().next() != new.server.path().iter().next();
    // A claim that the workload only refers to outlives the name.
    let has_existing_claim =
        new.data_mount().is_some_and(|mount| mount.storage == Storage::Persistent && mount.claim.is_none());
    (is_stateful && is_renamed && !after.is_managed && !has_existing_claim)
        .then(|| "its nodes are renamed, and so start without their old volumes".to_owned())
}

/// All changes of one server: first those of its configuration, corrected for what is only assumed, then those of its
/// container or unit, and last what the resulting restart means for its data.
///
/// `keeps_primary` is true if both sides replicate from the same server, even if its address changes.
fn server_changes([old, new]: [&Side<'_>; 2], keeps_primary: bool, release: Option<Release>) -> Vec<Change> {
    let mut servers = ServerPair::new([&old.node, &new.node], [old.config.clone(), new.config.clone()]);
    // Compose hands an anonymous volume on to the new container, but only if that has a place for it.
    let loses_files = old.has_no_volume() || (old.has_anonymous_volume() && new.has_no_volume());
    servers.has_data_files &= !loses_files;
    servers.inherits_locale = new.container().is_none();
    let mut changes = servers.changes();
    // An ACL file on its own says nothing about settings or versions.
    if new.server.kind == ConfigKind::Acl {
        changes.retain(|change| matches!(change.subject, Subject::User(_)));
    }
    let has_known_versions = adapt_to_versions([old, new], release, &mut changes);
    changes.retain(|change| match &change.subject {
        // What could not be read may set it.
        Subject::Default(_) => !old.hides_settings() && !new.hides_settings(),
        // A chart that we do not know has defaults of its own. Its edited values are listed instead.
        subject if [old, new].iter().any(|side| side.is_guess() && side.assumes_default(subject)) => false,
        // Neither file has this setting, and what could not be read may do the same as the image on the other side.
        subject if old.assumes_default(subject) && new.is_from_image(subject) => false,
        subject if new.assumes_default(subject) && old.is_from_image(subject) => false,
        Subject::Setting(name) if name == REPLICAOF => old.is_like(new),
        // Charts set the login for a primary even if there is none.
        Subject::Setting(name) if REPLICATION_LOGIN.contains(&name.as_str()) => {
            !(new.is_modeled() && new.is_alone())
        }
        Subject::Setting(name) if MADE_UP_SETTINGS.contains(&name.as_str()) => {
            !old.is_modeled() && !new.is_modeled()
        }
        _ => true,
    });
    for change in &mut changes {
        mark_assumed_defaults(change, [old, new]);
        // The span is looked up by name, so this must come before the name is hidden.
        change.span = new.span_of(change);
        adapt_to_source(change, old, new);
        let evicts_nothing = change.is_setting(MAXMEMORY_POLICY)
            && !new.hides_settings()
            && new.config.bytes(MAXMEMORY) == Some(0);
        if evicts_nothing || (keeps_primary && change.is_setting(REPLICAOF)) {
            change.hazard = None;
        }
        // What could not be read may turn the setting's feature on.
        if let Subject::Setting(name) = &change.subject
            && let Some(switch) = enabling_setting(name)
            && [old, new].iter().any(|side| side.assumes_default(&Subject::Setting(switch.to_owned())))
        {
            change.hazard = Some(Harm::NotAssessed.hazard());
        }
    }

    if old.is_like(new) {
        add_runtime_changes([old, new], has_known_versions, &mut changes);
        changes.extend(address_change(old, new));
    }
    // Up to `MAX_COPIES`, another number of copies shows as new or removed nodes instead.
    if old.copies != new.copies && old.copies.max(new.copies) > Fleet::MAX_COPIES {
        let [before, after] = [old, new].map(|side| ComparedValue::Text(side.copies.to_string()));
        changes.push(Change::new(Subject::Runtime("replicas"), ChangeClass::Changed, after, before));
    }

    // If the container is replaced anyway, it gets all changes at once, and no commands are needed. `sort` would plan a
    // move to TLS with commands, so this comes after it.
    let is_replaced = new.server.runtime.as_ref().is_some_and(Runtime::is_container)
        && changes.iter().any(Change::needs_restart);
    servers.sort(&mut changes);
    if is_replaced {
        for change in changes.iter_mut().filter(|change| matches!(change.action, Some(Action::Commands(_)))) {
            change.action = Some(Action::Restart);
        }
    }

    let mut keeps_data = if new.hides_settings() { None } else { old.keeps_data() };
    if loses_files && old.node.deployment.is_standalone() {
        keeps_data = keeps_data.map(|_| false);
    }
    let is_emptied = loses_files && new.is_alone() && changes.iter().any(Change::needs_restart);
    if is_emptied && changes.iter().all(|change| change.subject != Subject::Data) {
        changes.push(restarts_empty(&new.node));
    }
    // The persistence settings may be among those that could not be read.
    if old.hides_settings() && old.server.kind != ConfigKind::Memcached {
        changes.retain(|change| change.subject != Subject::Data);
    }
    for change in &mut changes {
        // Whatever the new server does at its start, it cannot load files that it does not see.
        let moves_files =
            [Harm::OtherVolume, Harm::OtherProject].iter().any(|harm| change.hazard == Some(harm.hazard()));
        limit_data_risks(change, if moves_files { old.saves_to_volume() } else { keeps_data });
        // A tmpfs or an `emptyDir` is temporary on purpose. Without any mount, whoever turned on persistence expects more.
        if change.subject == Subject::Data && is_emptied && new.data_mount().is_none() && old.asks_to_save() {
            change.hazard = Some(Harm::UnmountedData.hazard());
        }
        // A note is advice for the old value, which may be another one.
        if old.assumes_default(&change.subject) {
            change.note = None;
        }
        change.span = Some(new.sources().resolve(change.span.unwrap_or(new.server.declaration.span)));
    }
    changes
}

/// Adds the changes of the container or unit around a server. `changes` has those of its configuration.
fn add_runtime_changes([old, new]: [&Side<'_>; 2], has_known_versions: bool, changes: &mut Vec<Change>) {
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
        if matches!(part, RuntimePart::Volumes)
            && old.data_location().is_some_and(|place| Some(place) == new.data_location())
        {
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
        let is_same_workload = old_kind == new_kind && old.server.path() == new.server.path();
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

/// The change of the names under which clients find a container. A namespace that only one side states is only a
/// possible change, because the pod may already be in it.
fn address_change(old: &Side<'_>, new: &Side<'_>) -> Option<Change> {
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
fn adapt_to_versions(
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

/// Shows a value as "(not set here)" if it is only assumed to be the default: it may be set in a part of the input that
/// could not be read.
fn mark_assumed_defaults(change: &mut Change, [old, new]: [&Side<'_>; 2]) {
    let is_old_assumed = old.assumes_default(&change.subject);
    let is_new_assumed = new.assumes_default(&change.subject);
    if !is_old_assumed && !is_new_assumed {
        return;
    }
    let not_set = ComparedValue::Text("(not set here)".to_owned());
    if is_old_assumed {
        change.live = not_set.clone();
    }
    if is_new_assumed {
        change.wanted = not_set;
    }
    change.access = None;
    change.hazard = change.hazard.take().map(|_| Harm::UnknownValue.hazard());
}

/// Adapts the action and the wording of a change to where the value is set: a file, a command line, a chart or a Secret.
fn adapt_to_source(change: &mut Change, old: &Side<'_>, new: &Side<'_>) {
    if let Some(Action::Edit(_, syntax)) = &mut change.action {
        *syntax = new.sources().syntax(Some(new.server.start_span()));
    }
    // Without a spec there is no start.sh, which would stop a restart with an empty append-only file.
    if change.is_setting(APPENDONLY) && new.config.boolean(APPENDONLY) == Some(true) {
        change.note = Some(ENABLE_AOF_FIRST.to_owned());
    }
    let is_hidden = match &change.subject {
        Subject::User(name) => old.has_confidential_user(name) || new.has_confidential_user(name),
        _ => false,
    };
    if is_hidden {
        change.live = ComparedValue::Unknown;
        change.wanted = ComparedValue::Unknown;
        change.access = None;
        change.note = None;
    }
    if matches!(change.action, Some(Action::Commands(_))) {
        // Commands would show hidden rules, and a new image or command line means a new container or process.
        let is_in_image = new.runtime().is_some_and(|(runtime, _)| runtime.is_image_only);
        let is_flag = old.is_flag(&change.subject) || new.is_flag(&change.subject);
        let may_lack_command = old.server.lines().any(|(_, line)| line.has_name(RENAME_COMMAND));
        let values = new.values();
        if is_hidden
            || is_in_image
            || is_flag
            || may_lack_command
            || values.is_some_and(|values| values.restarts_on_config)
        {
            change.action = Some(Action::Restart);
        } else if values.is_some() || new.is_managed() {
            change.action = Some(Action::ByService("as its chart or operator decides".to_owned()));
        }
    }
    hide_name(change, [old, new]);
}

/// Hides the name of a user, a primary or an unknown setting if it comes from a confidential source, such as an env file.
fn hide_name(change: &mut Change, sides: [&Side<'_>; 2]) {
    let (Subject::User(name) | Subject::Watch { primary: name, .. } | Subject::Setting(name)) =
        &mut change.subject
    else {
        return;
    };
    let is_public = sides.iter().any(|side| side.has_public_name(name));
    if is_public || !sides.iter().any(|side| side.server.has_confidential_name(name, side.sources())) {
        return;
    }
    HIDDEN_NAME.clone_into(name);
    if let Some(hazard) = &mut change.hazard {
        hazard.user = None;
    }
    // The commands would show the name too.
    if matches!(change.action, Some(Action::Commands(_))) {
        change.action = Some(Action::Restart);
    }
}

/// One server in the old or in the new input.
struct Side<'m> {
    node: AnyNode<'m>,
    server: &'m ExistingServer,
    config: &'m ServerConfig,
    /// Which copy of its service or workload this server is.
    ordinal: usize,
    /// How many copies the service or workload has.
    copies: usize,
    fleet: &'m Fleet,
    users: OnceCell<UserIndex>,
}

/// Where each ACL user of a server is declared. With thousands of users, searching the files for each would be too slow.
struct UserIndex {
    spans: BTreeMap<Vec<u8>, Vec<Span>>,
    /// Whether any of its configuration is from an env file or a Secret.
    has_confidential_text: bool,
}

impl UserIndex {
    /// If a server has confidential text and more users than this, all of its users are treated as confidential.
    const MAX_SEARCHED: usize = 200;

    fn new(server: &ExistingServer, sources: &Sources) -> Self {
        let in_lines = server.lines().filter(|(_, line)| line.has_name(USER));
        let in_lines = in_lines.filter_map(|(source, line)| {
            line.args.first().map(|name| (source, &name.value[..], name.span.range()))
        });
        let in_file = server.acl_file.iter().flat_map(|(source, file)| {
            file.users().map(|(_, user)| (*source, &user.name.value[..], user.name.span.range()))
        });
        let mut spans: BTreeMap<Vec<u8>, Vec<Span>> = BTreeMap::new();
        for (source, name, range) in in_lines.chain(in_file) {
            spans.entry(name.to_vec()).or_default().push(Sources::span(source, range));
        }
        let mut texts = server
            .docs
            .iter()
            .map(|(source, _)| source)
            .chain(server.acl_file.iter().map(|(source, _)| source));
        let has_confidential_text =
            texts.any(|source| sources.mapped_source(*source).has(Provenance::Confidential));
        UserIndex { spans, has_confidential_text }
    }
}

impl<'m> Side<'m> {
    fn new(fleet: &'m Fleet, node: &AnyNode<'m>) -> Self {
        let FleetMember { server, config, ordinal, copies, .. } = fleet.member(node);
        Side { node: *node, server, config, ordinal, copies, fleet, users: OnceCell::new() }
    }

    fn sources(&self) -> &Sources {
        &self.fleet.stack.sources
    }

    /// The server's Compose service or pod. `None` for a bare image, which does not say where it runs.
    fn container(&self) -> Option<&Runtime> {
        self.server.runtime.as_ref().filter(|runtime| runtime.is_container() && !runtime.is_image_only)
    }

    fn hides_settings(&self) -> bool {
        self.server.hides_settings()
    }

    /// Whether the value of `subject` is only assumed to be the default, because the input could not be read in full.
    fn assumes_default(&self, subject: &Subject) -> bool {
        match subject {
            Subject::Setting(name) => {
                self.hides_settings() && self.config.in_effect(name).origin == Origin::Default
            }
            Subject::User(name) => self.hides_settings() && self.user_spans(name).is_empty(),
            _ => false,
        }
    }

    /// Whether this is known to be the only server of its deployment. A bare image or an unknown chart may run any
    /// number of copies.
    fn is_alone(&self) -> bool {
        let has_unknown_copies =
            self.server.runtime.as_ref().is_some_and(|runtime| !runtime.has_known_mounts());
        self.node.deployment.is_server()
            && self.node.deployment.is_standalone()
            && self.copies == 1
            && !has_unknown_copies
    }

    fn is_managed(&self) -> bool {
        self.container().is_some_and(|runtime| runtime.is_managed)
    }

    fn is_modeled(&self) -> bool {
        self.values().is_some()
    }

    /// Whether both are modeled, or neither is.
    fn is_like(&self, other: &Side<'_>) -> bool {
        self.is_modeled() == other.is_modeled()
    }

    /// Whether a setting comes from the image, and not from the user.
    fn is_from_image(&self, subject: &Subject) -> bool {
        let (Subject::Setting(name), Some(runtime)) = (subject, &self.server.runtime) else { return false };
        let Some(span) = self.config.in_effect(name).place() else { return true };
        let line = self.sources().line_span(span);
        runtime.image.directives.iter().any(|name| self.sources().line_span(*name) == line)
    }

    /// Whether only the names of some values suggest this server, in a chart that we do not know.
    fn is_guess(&self) -> bool {
        self.hides_settings() && self.is_managed()
    }

    /// Whether its keys outlive a restart, in its files or on a peer. `None` if that could not be read.
    fn keeps_data(&self) -> Option<bool> {
        if self.hides_settings() || self.is_managed() {
            None
        } else if !self.node.deployment.is_standalone() {
            Some(true)
        } else if self.has_no_volume() {
            Some(false)
        } else {
            self.config.persists()
        }
    }

    /// Like [`Side::keeps_data`], but a server that is only partly read is taken at its word if it asks to save its keys.
    fn saves_to_volume(&self) -> Option<bool> {
        let has_volume = self.container().is_some_and(|runtime| {
            runtime.has_known_mounts()
                && runtime.files.mounts.iter().any(|mount| mount.storage == Storage::Persistent)
        });
        self.keeps_data().or((self.asks_to_save() && has_volume).then_some(true))
    }

    /// Whether its own lines turn on persistence. The default snapshots say nothing about what its data is worth.
    fn asks_to_save(&self) -> bool {
        self.config.boolean(APPENDONLY) == Some(true)
            || (self.config.saves_snapshots() == Some(true)
                && self.config.in_effect(SAVE).origin != Origin::Default)
    }

    /// The mount with its data directory. `None` if it has none, or if that is unknown.
    fn data_mount(&self) -> Option<&Mount> {
        self.container()?.mount_containing(self.config.text(DIR)?.as_ref())
    }

    /// The name of the volume with its data directory, followed by the path in that volume.
    fn data_location(&self) -> Option<PathBuf> {
        let mount = self.data_mount().filter(|mount| !mount.source.is_empty())?;
        let volume: PathBuf = mount.source.iter().map(MappedText::as_str).collect();
        Some(volume.join(PathBuf::from(self.config.text(DIR)?).strip_prefix(&mount.path).ok()?))
    }

    /// Whether it may listen on a port. A server that is only partly read is assumed to leave the default ports of other
    /// kinds of servers to those.
    fn may_listen_on(&self, port: u16) -> bool {
        match self.server.endpoint(self.config).ports {
            Some(ports) => ports.contains(&port),
            None => port == self.node.node.port || !DEFAULT_PORTS.contains(&port),
        }
    }

    /// Its runtime, with only the ports that lead to this server or to `other`, its counterpart. The Services of a pod also
    /// have those of its other containers, such as a sentinel.
    fn runtime_with_ports_of(&self, other: &Side<'_>) -> Option<Runtime> {
        let mut runtime = self.server.runtime.clone()?;
        if runtime.platform.has_pods() {
            runtime
                .network
                .ports
                .retain(|port| self.may_listen_on(port.target) || other.may_listen_on(port.target));
        }
        Some(runtime)
    }

    /// Whether it is a container whose data directory does not outlive it.
    fn has_no_volume(&self) -> bool {
        let Some((runtime, dir)) = self.container_and_data_dir() else { return false };
        let is_pod = runtime.platform.has_pods();
        match runtime.mount_containing(&dir).map(|mount| mount.storage) {
            // An image that we do not know may declare a volume.
            None => is_pod || runtime.image.known.is_some(),
            Some(Storage::Ephemeral) => is_pod,
            Some(storage) => storage == Storage::Memory,
        }
    }

    fn has_anonymous_volume(&self) -> bool {
        let mount = self.container_and_data_dir().and_then(|(runtime, dir)| runtime.mount_containing(&dir));
        mount.is_some_and(|mount| mount.storage == Storage::Ephemeral)
    }

    /// `None` unless its mounts are known.
    fn container_and_data_dir(&self) -> Option<(&Runtime, PathBuf)> {
        let runtime = self.container().filter(|runtime| runtime.has_known_mounts())?;
        Some((runtime, self.config.text(DIR).filter(|dir| dir.starts_with('/'))?.into()))
    }

    fn values(&self) -> Option<&'m Values> {
        self.server.runtime.as_ref()?.values.as_deref()
    }

    fn image(&self) -> Option<&str> {
        Some(self.server.runtime.as_ref()?.image.name.as_ref()?.as_str())
    }

    /// The `7` of a tag such as `7-alpine`.
    fn floating_major(&self) -> Option<&str> {
        let version = repository_and_tag(self.image()?).1.split(['-', '@']).next()?;
        version.parse::<u8>().is_ok().then_some(version)
    }

    fn loads_own_modules(&self) -> bool {
        self.server.lines().any(|(_, line)| line.has_name(LOADMODULE))
    }

    /// Where it is reached, and which login it asks for.
    fn addresses_and_login(&self) -> (Vec<String>, RequiredLogin) {
        let login = if self.server.may_set_unseen(USER) {
            RequiredLogin::Unknown
        } else {
            RequiredLogin::for_node(&self.node)
        };
        let container = self.container().and(self.runtime_with_ports_of(self));
        let addresses = match container {
            _ if self.has_only_socket() => vec!["its Unix socket only".to_owned()],
            Some(runtime)
                if runtime.network.mode.is_some_and(|network| network.value == NetworkMode::Host) =>
            {
                vec!["the network of its host".to_owned()]
            }
            Some(runtime) if !runtime.network.ports.is_empty() => {
                let text = |port: &PublishedPort| {
                    format!("port {}", port_text(port.scope, port.published, port.target))
                };
                runtime.network.ports.iter().map(text).collect()
            }
            Some(runtime) if !runtime.is_managed => vec!["the network of its containers".to_owned()],
            Some(_) => Vec::new(),
            None if self.server.may_set_unseen(PORT) || self.config.in_effect(PORT).is_confidential => {
                Vec::new()
            }
            None => vec![format!("port {}", self.node.node.port)],
        };
        (addresses, login)
    }

    fn has_only_socket(&self) -> bool {
        if self.server.kind == ConfigKind::Memcached {
            // With a socket, memcached opens no port.
            return self.config.text(UNIX_SOCKET).is_some();
        }
        self.server.endpoint(self.config).ports.is_some_and(|ports| ports.is_empty())
    }

    /// Its file, and for a container its namespace and its name.
    fn location(&self) -> PathBuf {
        if self.container().is_none() {
            return self.server.path().to_owned();
        }
        let file = self.sources().locate(self.server.declaration.span).file;
        PathBuf::from(file).join(self.namespace()).join(self.server.path())
    }

    /// The last `depth` parts of its location, but at least the whole name of a container, and which copy it is.
    fn identity(&self, depth: usize) -> String {
        let depth =
            if self.container().is_some() { depth.max(self.server.path().iter().count()) } else { depth };
        let location = self.location();
        let end: PathBuf = location.iter().skip(location.iter().count().saturating_sub(depth)).collect();
        format!("{} {}", end.display(), self.ordinal)
    }

    fn runtime(&self) -> Option<(&Runtime, &Sources)> {
        Some((self.server.runtime.as_ref()?, self.sources()))
    }

    fn stated_namespace(&self) -> Option<&str> {
        let runtime = self.server.runtime.as_ref()?;
        if runtime.placement.is_namespace_assumed { None } else { runtime.placement.namespace.as_deref() }
    }

    fn namespace(&self) -> &str {
        self.stated_namespace().unwrap_or(DEFAULT_NAMESPACE)
    }

    /// Where a user is named in its declarations. The spans are not resolved.
    fn user_spans(&self, name: &str) -> &[Span] {
        self.users().spans.get(name.as_bytes()).map_or(&[], Vec::as_slice)
    }

    fn users(&self) -> &UserIndex {
        self.users.get_or_init(|| UserIndex::new(self.server, self.sources()))
    }

    /// Whether the name of a user is written literally in a file that is not confidential.
    fn has_public_name(&self, name: &str) -> bool {
        let is_public = |text: MappedText| text.provenance() == Provenance::Verbatim && !text.is_secret();
        self.user_spans(name).iter().any(|span| is_public(self.sources().mapped(*span)))
    }

    fn has_confidential_user(&self, name: &str) -> bool {
        let UserIndex { spans, has_confidential_text } = self.users();
        *has_confidential_text
            && (spans.len() > UserIndex::MAX_SEARCHED
                || self.server.has_confidential_user(name, self.sources()))
    }

    /// Whether the command line sets it, rather than a file.
    fn is_flag(&self, subject: &Subject) -> bool {
        let spans = match subject {
            Subject::Setting(name) => Vec::from_iter(self.config.in_effect(name).place()),
            Subject::User(name) => self.user_spans(name).to_vec(),
            _ => Vec::new(),
        };
        spans.iter().any(|span| match self.sources().get(span.source).syntax {
            Syntax::ServerFlags => true,
            // memcached.conf has the same syntax as the command line.
            Syntax::MemcachedFlags => {
                self.runtime().is_some_and(|(runtime, _)| runtime.files.config_file.is_none())
            }
            _ => false,
        })
    }

    /// Where a change of the configuration is written. The span is not resolved.
    fn span_of(&self, change: &Change) -> Option<Span> {
        match &change.subject {
            Subject::Version | Subject::Default(_) => self.server.release.map(|release| release.span),
            Subject::User(name) => self.user_spans(name).last().copied(),
            _ => change.span,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use cachewright_scan::Stack;

    use super::*;

    const COMPOSE: &str = "services:
  main:
    image: redis:7.2
    command: --appendonly yes
    volumes: [a:/data, b:/backup]
  copy:
    image: redis:7.2
    command: --replicaof main 6379
  pages:
    image: memcached:${TAG:-1.6.38}
    deploy: {replicas: 2}
  custom:
    image: registry.example/kv:1
    command: redis-server
";

    const PODS: &str = "apiVersion: apps/v1
kind: StatefulSet
metadata: {name: cache}
spec:
  replicas: 1
  template:
    metadata: {labels: {app: kv}}
    spec: {containers: [{name: kv, image: redis:7.2}]}
---
apiVersion: v1
kind: Service
metadata: {name: front}
spec: {selector: {app: kv}, ports: [{port: 6379}]}
";

    /// Applies each `(from, to)` replacement to `text` separately, and lists the subjects and risks of its changes.
    /// Fails if an edit goes unnoticed.
    fn describe_edits(file: &str, text: &str, edits: &[(&str, &str)]) -> String {
        let fleet = |path: &str, text: &str| Fleet::new(Stack::from_memory(&[(path, text)]), None).unwrap();
        let old = fleet(&format!("old/{file}"), text);
        let mut out = String::new();
        assert!(diff_existing(&old, &fleet(file, text), None).is_empty());
        for (from, to) in edits {
            let new = fleet(file, &text.replace(from, to));
            let diff = diff_existing(&old, &new, None);
            assert!(!diff.is_empty(), "{from} to {to}");
            writeln!(out, "{from} => {to}").unwrap();
            let of_nodes = diff
                .nodes
                .iter()
                .flat_map(|entry| entry.changes.iter().map(|change| (entry.node.name(), change)));
            for (name, change) in
                diff.deployments.iter().map(|(name, change)| (name.clone(), change)).chain(of_nodes)
            {
                let risk = change.risk().map_or_default(|risk| format!(", {risk}"));
                writeln!(out, "  {name}: {}{risk}", change.subject).unwrap();
            }
        }
        out
    }

    #[test]
    fn a_replica_only_drops_its_data_for_another_primary() {
        let text = "services:
  a: {image: redis:7.2, command: --port 7000}
  b: {image: redis:7.2, command: --port 7000}
  copy: {image: redis:7.2, command: --replicaof a 7000}
";
        for (edit, loses_data) in [(("7000", "7001"), false), (("a 7000", "b 7000"), true)] {
            let changes = describe_edits("compose.yaml", text, &[edit]);
            assert!(changes.contains("replicaof"), "{changes}");
            assert_eq!(changes.contains("replicaof, data-loss"), loses_data, "{changes}");
        }
    }

    #[test]
    fn edits_of_a_compose_file() {
        let edits = [
            ("a:/data, b:/backup", "b:/data, a:/backup"),
            ("--replicaof main 6379", "--hz 10"),
            ("replicas: 2", "replicas: 3"),
            ("replicas: 2", "replicas: 0"),
            ("1.6.38", "1.6.38-alpine"),
            ("kv:1", "kv:2"),
            ("--appendonly yes", "sh -c 'exec redis-server --appendonly yes'"),
            ("  copy:", "  copy:\n    environment: [TZ=UTC]"),
            ("  copy:", "  spare:"),
            ("  copy:", "  copy:\n    profiles: [debug]"),
        ];
        insta::assert_snapshot!(describe_edits("compose.yaml", COMPOSE, &edits), @"
        a:/data, b:/backup => b:/data, a:/backup
          main/main: volumes, data-loss
        --replicaof main 6379 => --hz 10
          copy/copy: replicaof
        replicas: 2 => replicas: 3
          pages/pages-2: server
        replicas: 2 => replicas: 0
          pages/pages-0: server, removal
          pages/pages-1: server, removal
        1.6.38 => 1.6.38-alpine
          pages/pages-0: image, unchecked
          pages/pages-0: data
          pages/pages-1: image, unchecked
          pages/pages-1: data
        kv:1 => kv:2
          custom/custom: image, unchecked
        --appendonly yes => sh -c 'exec redis-server --appendonly yes'
          main/main: command
          copy: =>   copy:
            environment: [TZ=UTC]
          main/copy: environment, unchecked
          copy: =>   spare:
          main/copy: server, removal
          main/spare: server
          copy: =>   copy:
            profiles: [debug]
          main/copy: profiles, unchecked
        ");
    }

    #[test]
    fn an_option_of_memcached_needs_a_new_container() {
        let compose = "services:\n  pages:\n    image: memcached:1.6.38\n    command: memcached -m 256\n";
        let text =
            describe_edits("compose.yaml", compose, &[("-m 256", "-m 512"), ("-m 256", "-m 256 -U 11211")]);
        assert!(text.contains("udp-port, exposure") && !text.contains("command"), "{text}");
    }

    #[test]
    fn an_edit_that_a_workload_refuses_is_reported() {
        let claim = "  volumeClaimTemplates: [{metadata: {name: data}, spec: {resources: {requests: {storage: 10Gi}}}}]";
        let pods = PODS.replace("  template:", &format!("  serviceName: front\n{claim}\n  template:"));
        let edits = [("10Gi", "1Gi"), ("  serviceName", "  podManagementPolicy: Parallel\n  serviceName")];
        assert_eq!(describe_edits("pods.yaml", &pods, &edits).matches("  cache/cache: ").count(), 2);
    }

    #[test]
    fn an_annotation_of_a_pod_replaces_it() {
        let edits = [("metadata: {labels:", "metadata: {annotations: {restarted: now}, labels:")];
        let text = describe_edits("pods.yaml", PODS, &edits);
        assert!(text.contains(": annotations"), "{text}");
    }

    #[test]
    fn edits_of_manifests() {
        let edits =
            [("name: cache", "name: store"), ("name: front", "name: back"), ("replicas: 1", "replicas: 2")];
        insta::assert_snapshot!(describe_edits("pods.yaml", PODS, &edits), @"
        name: cache => name: store
          store: replacement
        name: front => name: back
          cache/cache: host name or address, lockout
        replicas: 1 => replicas: 2
          cache/cache-1: server
        ");
    }
}
