//! Compares servers that have no spec, by the configurations that their files give them.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use cachewright_change::managed::replacement;
use cachewright_change::risks::{ENABLE_AOF_FIRST, Harm};
use cachewright_change::wording::HIDDEN_NAME;
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Subject};
use cachewright_diagnostic::{Sources, Span, Syntax};
use cachewright_model::runtime::{Runtime, Workload};
use cachewright_model::{AnyNode, Model, ReadConfig, ServerConfig};
use cachewright_scan::existing::{Fleet, FleetMember};
use cachewright_scan::{ConfigKind, ExistingServer};
use cachewright_servers::names::{APPENDONLY, REPLICAOF, USER};

use super::nodes::{MatchKey, NodePairs};
use super::runtime::{
    RuntimePart, fixed_keys_change, names_change, other_keys_change, project_change, start_change,
};
use super::{Diff, NodeDiff, ServerPair, groups};

/// The spans of the changes point into the files of `new`.
pub(crate) fn diff_existing<'m>(old: &'m Fleet, new: &'m Fleet) -> Diff<'m> {
    let mut pairs = pair_nodes(old, new);
    let mut of_deployments = BTreeMap::new();
    pairs.matched.retain(|(old_node, node)| {
        let (before, after) = (Side::new(old, old_node), Side::new(new, node));
        let reason = replacement_reason(&before, &after);
        // As for a spec, these are about a deployment as a whole.
        let change = match &reason {
            Some(reason) => Some(replacement(reason, after.server.declaration.span)),
            None if node.id() == &node.deployment.nodes[0].id => {
                groups::topology_change(old_node.deployment, node.deployment)
            }
            None => None,
        };
        of_deployments.extend(change.map(|change| ((node.group_dir(), change.subject.clone()), change)));
        reason.is_none()
    });

    let servers =
        pairs.matched.iter().map(|(old_node, node)| (old.member(old_node).server, new.member(node).server));
    let servers: Vec<_> = servers.collect();
    let kept: BTreeSet<String> = pairs.matched.iter().map(|(old_node, _)| old_node.group_dir()).collect();
    let mut diff = Diff::of_nodes(pairs, &|old_node, node| {
        let upstreams = old.member(old_node).upstream.zip(new.member(node).upstream);
        let keeps_primary = upstreams.is_some_and(|(before, after)| {
            servers.iter().any(|pair| std::ptr::eq(pair.0, before) && std::ptr::eq(pair.1, after))
        });
        let changes = server_changes(&Side::new(old, old_node), &Side::new(new, node), keeps_primary);
        NodeDiff { node: *node, changes, reported: Vec::new() }
    });
    // Files do not say which nodes of a cluster have slots, and nothing moves those away.
    for NodeDiff { node, changes, .. } in &mut diff.nodes {
        if let [removal @ Change { subject: Subject::Server, wanted: ComparedValue::Absent, .. }] =
            &mut changes[..]
            && node.deployment.in_cluster()
            && kept.contains(&node.group_dir())
        {
            removal.hazard = Some(Harm::PossiblyLostShard.hazard());
        }
    }
    diff.deployments.extend(of_deployments.into_iter().map(|((name, _), change)| (name, change)));
    diff.deployments.extend(super::caches::changes(&old.stack, &new.stack));
    diff.deployments.sort_by(|a, b| a.0.cmp(&b.0));
    diff
}

/// Servers are paired by their declarations, because an edit can change their roles and addresses. The two sides are
/// often in different directories or files, so ever shorter ends of their paths are tried.
fn pair_nodes<'m>(old: &'m Fleet, new: &'m Fleet) -> NodePairs<'m> {
    let server = |model: &Model, node: &AnyNode<'m>| {
        Side::new(if std::ptr::eq(model, &raw const old.model) { old } else { new }, node)
    };
    let depth = |fleet: &'m Fleet| {
        AnyNode::all(&fleet.model).map(|node| Side::new(fleet, &node).location().iter().count()).max()
    };
    let mut keys: Vec<Box<MatchKey<'_, 'm>>> = Vec::new();
    for depth in (1..=depth(old).max(depth(new)).unwrap_or(0)).rev() {
        keys.push(Box::new(move |model: &Model, node: &AnyNode<'m>| server(model, node).identity(depth)));
    }
    // Two inputs with one server each describe the same server, whatever it is called.
    if old.stack.servers.len() == 1 && new.stack.servers.len() == 1 {
        keys.push(Box::new(move |model: &Model, node: &AnyNode<'m>| server(model, node).ordinal.to_string()));
    }
    NodePairs::new(&old.model, &new.model, &keys, &[])
}

/// Why nothing of the old server remains, if nothing does.
fn replacement_reason(old: &Side<'_>, new: &Side<'_>) -> Option<String> {
    let (before, after) = (old.container()?, new.container()?);
    if before.platform != after.platform {
        return Some(format!("it moves from {} to {}", before.platform.title(), after.platform.title()));
    }
    // Volumes and Services do not move to another Kubernetes namespace.
    if old.namespace() != new.namespace() {
        return Some("it moves to another namespace".to_owned());
    }
    let is_stateful = before.workload.is_some_and(|workload| workload.value == Workload::StatefulSet);
    let is_renamed = old.server.path().iter().next() != new.server.path().iter().next();
    (is_stateful && is_renamed).then(|| "its nodes get other names and volumes".to_owned())
}

/// `keeps_primary` says that both sides replicate from the same server, under whatever address.
fn server_changes(old: &Side<'_>, new: &Side<'_>, keeps_primary: bool) -> Vec<Change> {
    let servers = ServerPair::new([&old.node, &new.node], [old.config.clone(), new.config.clone()]);
    let mut changes = servers.changes();
    if new.server.kind == ConfigKind::Acl {
        changes.retain(|change| matches!(change.subject, Subject::User(_)));
    }
    for change in &mut changes {
        // Before the name is hidden, because the span is found by it.
        change.span = new.span_of(change);
        adapt(change, old, new);
        if keeps_primary && change.is_setting(REPLICAOF) {
            change.hazard = None;
        }
    }
    if let Some((before, after)) = old.runtime().zip(new.runtime()) {
        let has_new_version = changes.iter().any(|change| change.subject == Subject::Version);
        let image = if has_new_version { None } else { RuntimePart::Image.change(before, after) };
        let is_image_reported = has_new_version || image.is_some();
        changes.extend(image);
        changes.extend(RuntimePart::BESIDES_IMAGE.into_iter().filter_map(|part| part.change(before, after)));
        changes.extend(project_change(before, after));
        changes.extend(other_keys_change(before.0, after.0, is_image_reported));
        changes.extend(fixed_keys_change(before.0, after.0));
        // Any other reason for a restart says more.
        if !changes.iter().any(Change::needs_restart) {
            changes.extend(start_change(before.0, after.0));
        }
    }
    if old.container().is_some() && new.container().is_some() {
        changes.extend(names_change(old.server, new.server));
    }
    // Below the limit, the difference shows as new or removed nodes.
    if old.copies != new.copies && old.copies.max(new.copies) > Fleet::MAX_COPIES {
        let [before, after] = [old, new].map(|side| ComparedValue::Text(side.copies.to_string()));
        changes.push(Change::new(Subject::Runtime("replicas"), ChangeClass::Changed, after, before));
    }
    servers.sort(&mut changes);
    for change in &mut changes {
        change.span = Some(new.sources().resolve(change.span.unwrap_or(new.server.declaration.span)));
    }
    changes
}

/// Adapts a change to the place that sets it.
fn adapt(change: &mut Change, old: &Side<'_>, new: &Side<'_>) {
    if let Some(Action::Edit(_, syntax)) = &mut change.action {
        *syntax = new.sources().syntax(Some(new.server.start_span()));
    }
    // Nothing guards the next start of such a server, as start.sh does for ours.
    if change.is_setting(APPENDONLY) && new.config.boolean(APPENDONLY) == Some(true) {
        change.note = Some(ENABLE_AOF_FIRST.to_owned());
    }
    let is_hidden = match &change.subject {
        Subject::User(name) => old.has_confidential_user(name) || new.has_confidential_user(name),
        _ => false,
    };
    if is_hidden {
        (change.live, change.wanted) = (ComparedValue::Unknown, ComparedValue::Unknown);
        (change.access, change.note) = (None, None);
    }
    // A new command line means a new container or process. The commands would also show hidden rules.
    let needs_restart = is_hidden || old.is_flag(&change.subject) || new.is_flag(&change.subject);
    if needs_restart && matches!(change.action, Some(Action::Commands(_))) {
        change.action = Some(Action::Restart);
    }
    hide_name(change, [old, new]);
}

/// The name of a user, a primary or an unknown setting can come from an env file too.
fn hide_name(change: &mut Change, sides: [&Side<'_>; 2]) {
    let (Subject::User(name) | Subject::Watch { primary: name, .. } | Subject::Setting(name)) =
        &mut change.subject
    else {
        return;
    };
    if !sides.iter().any(|side| side.server.has_confidential_name(name, side.sources())) {
        return;
    }
    HIDDEN_NAME.clone_into(name);
    if let Some(hazard) = &mut change.hazard {
        hazard.user = None;
    }
    // The commands have the name too.
    if matches!(change.action, Some(Action::Commands(_))) {
        change.action = Some(Action::Restart);
    }
}

/// One side of a pair.
struct Side<'m> {
    node: AnyNode<'m>,
    server: &'m ExistingServer,
    config: &'m ServerConfig,
    ordinal: usize,
    copies: usize,
    fleet: &'m Fleet,
}

impl<'m> Side<'m> {
    fn new(fleet: &'m Fleet, node: &AnyNode<'m>) -> Self {
        let FleetMember { server, config, ordinal, copies, .. } = fleet.member(node);
        Side { node: *node, server, config, ordinal, copies, fleet }
    }

    fn sources(&self) -> &Sources {
        &self.fleet.stack.sources
    }

    /// Set if it is a service or a pod. An image alone does not say where it runs.
    fn container(&self) -> Option<&Runtime> {
        self.server.runtime.as_ref().filter(|runtime| runtime.is_container() && !runtime.is_image_only)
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

    fn namespace(&self) -> &str {
        self.server.runtime.as_ref().and_then(|runtime| runtime.namespace.as_deref()).unwrap_or("default")
    }

    /// Where a user is named in its declarations. The spans are not resolved.
    fn user_spans(&self, name: &str) -> Vec<Span> {
        let mut spans = Vec::new();
        for (source, line) in self.server.lines().filter(|(_, line)| line.has_name(USER)) {
            let own = line.args.first().filter(|first| first.value == name.as_bytes());
            spans.extend(own.map(|own| Sources::span(source, own.span.range())));
        }
        if let Some((source, file)) = &self.server.acl_file {
            let own = file.users().filter(|(_, user)| user.name.value == name.as_bytes());
            spans.extend(own.map(|(_, user)| Sources::span(*source, user.name.span.range())));
        }
        spans
    }

    fn has_confidential_user(&self, name: &str) -> bool {
        self.server.has_confidential_user(name, self.sources())
    }

    /// Whether the command line sets it, rather than a file.
    fn is_flag(&self, subject: &Subject) -> bool {
        let spans = match subject {
            Subject::Setting(name) => Vec::from_iter(self.config.setting(name).origin.span()),
            Subject::User(name) => self.user_spans(name),
            _ => Vec::new(),
        };
        spans.iter().any(|span| match self.sources().get(span.source).syntax {
            Syntax::ServerFlags => true,
            // memcached.conf has the same syntax as the command line.
            Syntax::MemcachedFlags => {
                self.runtime().is_some_and(|(runtime, _)| runtime.config_file.is_none())
            }
            _ => false,
        })
    }

    /// Where a change of the configuration is written. The span is not resolved.
    fn span_of(&self, change: &Change) -> Option<Span> {
        match &change.subject {
            Subject::Version | Subject::Default(_) => self.server.release.map(|release| release.span),
            Subject::User(name) => self.user_spans(name).pop(),
            _ => change.span,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write as _;

    use cachewright_model::spec::Date;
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

    /// Each edit with the subjects and risks of its changes. No edit may go unnoticed.
    fn describe_edits(file: &str, text: &str, edits: &[(&str, &str)]) -> String {
        let fleet = |path: &str, text: &str| {
            Fleet::new(Stack::from_memory(&[(path, text)]), None, Date { year: 2027, month: 1, day: 1 })
                .unwrap()
        };
        let (old, mut out) = (fleet(&format!("old/{file}"), text), String::new());
        assert!(diff_existing(&old, &fleet(file, text)).is_empty());
        for (from, to) in edits {
            let new = fleet(file, &text.replace(from, to));
            let diff = diff_existing(&old, &new);
            assert!(!diff.is_empty(), "{from} to {to}");
            writeln!(out, "{from} => {to}").unwrap();
            let of_nodes = diff
                .nodes
                .iter()
                .flat_map(|entry| entry.changes.iter().map(|change| (entry.node.name(), change)));
            for (name, change) in
                diff.deployments.iter().map(|(name, change)| (name.clone(), change)).chain(of_nodes)
            {
                let risk = change.risk().map_or(String::new(), |risk| format!(", {risk}"));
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
          copy: topology
          main: topology
          copy/copy: replicaof
        replicas: 2 => replicas: 3
          pages/pages-2: server
        replicas: 2 => replicas: 0
          pages/pages-0: server, removal
          pages/pages-1: server, removal
        1.6.38 => 1.6.38-alpine
          pages/pages-0: image
          pages/pages-0: data, data-loss
          pages/pages-1: image
          pages/pages-1: data, data-loss
        kv:1 => kv:2
          custom/custom: other keys
        --appendonly yes => sh -c 'exec redis-server --appendonly yes'
          main/main: startup
          copy: =>   copy:
            environment: [TZ=UTC]
          main/copy: startup
          copy: =>   spare:
          main/copy: server, removal
          main/spare: server
          copy: =>   copy:
            profiles: [debug]
          main/copy: other keys
        ");
    }

    #[test]
    fn an_option_of_memcached_needs_a_new_container() {
        let compose = "services:\n  pages:\n    image: memcached:1.6.38\n    command: memcached -m 256\n";
        let text =
            describe_edits("compose.yaml", compose, &[("-m 256", "-m 512"), ("-m 256", "-m 256 -U 11211")]);
        assert!(text.contains("udp-port, exposure") && !text.contains("startup"), "{text}");
    }

    #[test]
    fn an_edit_that_a_workload_refuses_is_reported() {
        let claim = "  volumeClaimTemplates: [{metadata: {name: data}, spec: {resources: {requests: {storage: 10Gi}}}}]";
        let pods = PODS.replace("  template:", &format!("  serviceName: front\n{claim}\n  template:"));
        let edits = [("10Gi", "1Gi"), ("  serviceName", "  podManagementPolicy: Parallel\n  serviceName")];
        assert_eq!(describe_edits("pods.yaml", &pods, &edits).matches(": workload").count(), 2);
    }

    #[test]
    fn an_annotation_of_a_pod_replaces_it() {
        let edits = [("metadata: {labels:", "metadata: {annotations: {restarted: now}, labels:")];
        let text = describe_edits("pods.yaml", PODS, &edits);
        assert!(text.contains(": other keys"), "{text}");
    }

    #[test]
    fn edits_of_manifests() {
        let edits =
            [("name: cache", "name: store"), ("name: front", "name: back"), ("replicas: 1", "replicas: 2")];
        insta::assert_snapshot!(describe_edits("pods.yaml", PODS, &edits), @"
        name: cache => name: store
          store: replacement, data-loss
        name: front => name: back
          cache/cache: host name, lockout
        replicas: 1 => replicas: 2
          cache/cache-1: server
        ");
    }
}
