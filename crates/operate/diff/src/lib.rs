//! The commands `diff` and `upgrade`: what an edit changes on the servers. Neither connects to a server.
//!
//! [`diff`] assumes that the servers match the old input, and compares each old server's configuration with its new one.
//! The rest follows from the two specs and from their rendered files. The risks come from `cachewright-change`, and the
//! steps from `cachewright-plan`.
//!
//! A *group* is a deployment or a set of sentinels. `group_dir()` is its name in reports.
//!
//! # Where to change what
//!
//! | to change | edit |
//! |---|---|
//! | how the two inputs are loaded; the environments of a repository | `sides/`; `repository.rs` |
//! | which nodes of two specs are the same; which servers of two other files | `nodes.rs`; `existing/pairing.rs` |
//! | which findings of `check` an edit adds or silences | `findings.rs` |
//! | the container or unit around a server; the keys that no reader interprets | `runtime.rs`; `keys.rs` |
//! | what an edit costs on a platform | `platforms.rs` |
//! | what another version or engine changes; how `upgrade` edits the spec | `versions.rs`; `upgrade.rs` |
//! | the reports, and the comment for a pull request | `report/` |
//! | the line diffs that `render` shows for its output directory | `output_dir/` |
//!
//! # Example
//!
//! The steps for an edit of a spec, without any server:
//!
//! ```
//! use cachewright_compile::example::compile_example;
//! use cachewright_diff::sides::RenderedSpec;
//! use cachewright_plan::{for_diff, report};
//!
//! let before = r#"
//!     format = 1
//!     name = "shop"
//!     hosts.a.address = "127.0.0.1"
//!
//!     [redis.cache]
//!     version = "7.2"
//!     topology = "standalone"
//!     hosts = ["a"]
//!     config.maxmemory = "1gb"
//! "#;
//! let after = before.replace("1gb", "2gb");
//! let render = |spec: &str| RenderedSpec::new(compile_example(spec, &[]));
//! let (Ok(old), Ok(new)) = (render(before), render(&after)) else { panic!("invalid spec") };
//!
//! let steps = for_diff(old.as_diff_side(), new.as_diff_side());
//! let lines: Vec<String> = steps.iter().map(report::describe).collect();
//! assert_eq!(lines, ["install files for a", "set maxmemory to 2gb on a"]);
//! ```

mod caches;
mod existing;
mod files;
mod findings;
mod foundations;
mod groups;
mod keys;
mod keyspaces;
mod new_servers;
mod nodes;
pub mod output_dir;
mod platforms;
mod pool;
pub mod report;
pub mod repository;
mod rules;
mod runtime;
pub mod sides;
mod summary;
mod upgrade;
mod versions;

use std::collections::{BTreeMap, BTreeSet};

use cachewright_change::{Change, ChangeClass, Subject, backup, config, order, safeguards};
use cachewright_diagnostic::Tag;
use cachewright_model::sizing::footprint::container_memory;
use cachewright_model::spec::SecretRef;
use cachewright_model::{AnyNode, Backup, Model, NoSecrets, NodeId, ServerConfig};
pub use cachewright_plan::DiffSide;
use cachewright_plan::same_servers;
use cachewright_servers::catalog::Target;
use cachewright_servers::names::BIND;
use rayon::prelude::*;

pub(crate) use self::existing::diff_existing;
pub use self::findings::{FindingState, Findings};
pub use self::new_servers::NewServers;

/// What changes between two specs.
#[derive(Debug, Default)]
pub struct Diff<'m> {
    /// The nodes that change, are new or are removed.
    pub nodes: Vec<NodeDiff<'m>>,
    /// What changes for a deployment as a whole, each change with the deployment's name. Sorted by that name.
    pub deployments: Vec<(String, Change)>,
    /// Slots of clusters that move to another shard.
    pub moved_slots: usize,
    /// The secrets that only the new spec refers to.
    pub new_secrets: BTreeSet<&'m SecretRef>,
    /// What `check` reports about the new side.
    pub diagnostics: Vec<Findings>,
    /// Where the new nodes are reached, and with which login.
    pub new_servers: Vec<NewServers>,
    /// Without a spec: the service, workload, unit or file that declares each node, by its deployment and its name.
    pub workloads: BTreeMap<String, BTreeMap<NodeId, String>>,
    /// Without a spec: the files that declare each workload.
    pub declaring_files: BTreeMap<String, BTreeSet<String>>,
    /// The same for the workloads that are no longer declared.
    pub former_files: BTreeMap<String, BTreeSet<String>>,
}

#[derive(Debug)]
pub struct NodeDiff<'m> {
    /// For a removed node, this is from the old spec.
    pub node: AnyNode<'m>,
    /// An added or removed node has only one change, with [`Subject::Server`].
    pub changes: Vec<Change>,
    /// Whether the node is known to be the only server of its deployment, so that its clients cannot fail over.
    pub is_alone: bool,
}

impl NodeDiff<'_> {
    /// Whether the edit restarts a node whose clients have no other server.
    fn has_downtime(&self) -> bool {
        self.is_alone && self.changes.iter().any(Change::needs_restart)
    }
}

/// A function that compares the old node of a pair with the new one.
type CompareNodes<'f, 'm> = dyn Fn(&AnyNode<'m>, &AnyNode<'m>) -> NodeDiff<'m> + Sync + 'f;

impl<'m> Diff<'m> {
    /// Lists the matched nodes that differ, and all added and removed nodes.
    fn from_pairs(pairs: nodes::NodePairs<'m>, compare: &CompareNodes<'_, 'm>) -> Self {
        let mut diff = Diff::default();
        diff.nodes
            .par_extend(pairs.matched.par_iter().map(|(old_node, new_node)| compare(old_node, new_node)));
        diff.nodes.retain(|entry| !entry.changes.is_empty());
        let remaining = pairs.remaining_groups();
        diff.nodes.extend(pairs.added.into_iter().map(nodes::added));
        for node in pairs.removed {
            diff.nodes.push(nodes::removed(node, remaining.contains(&node.group_dir())));
        }
        diff.nodes.sort_by_cached_key(|entry| (entry.node.group_dir(), entry.node.id().clone()));
        diff
    }

    pub fn is_empty(&self) -> bool {
        self.nodes.is_empty() && self.deployments.is_empty() && self.diagnostics.is_empty()
    }

    /// Whether a server or file could not be read in full, and may change in other ways.
    pub fn is_partial(&self) -> bool {
        self.partly_compared() > 0
    }

    /// The number of servers and files that could not be read in full.
    fn partly_compared(&self) -> usize {
        let diagnostics = self.diagnostics.iter().flat_map(|batch| batch.diagnostics.iter());
        let unchecked = diagnostics.filter(|diagnostic| diagnostic.rule.has_tag(Tag::Unchecked)).count();
        let by_deployment = self.deployments.chunk_by(|a, b| a.0 == b.0);
        let with_unreadable_values =
            by_deployment.filter(|changes| changes.iter().any(|(_, change)| !change.class.is_compared()));
        unchecked + with_unreadable_values.count()
    }
}

/// Compares two specs.
pub fn diff<'m>(old: DiffSide<'m>, new: DiffSide<'m>) -> Diff<'m> {
    let old_files = files::by_node(old.files);
    let new_files = files::by_node(new.files);
    let old_memory = container_memory(old.model);
    let new_memory = container_memory(new.model);

    // Where `apply` runs, its pairs count. Any other pair only shows how a new server differs from the one that it replaces.
    let mut same = same_servers(old.model, new.model);
    same.retain(|(_, node)| node.platform().has_units());
    let kept: BTreeSet<String> = same.iter().map(|(_, node)| node.name()).collect();

    let compare_nodes = |old_node: &AnyNode<'m>, new_node: &AnyNode<'m>| {
        let configs = [declared_config(old.model, old_node), declared_config(new.model, new_node)];
        let servers = ServerPair::new([old_node, new_node], configs);

        let mut changes = servers.changes();
        changes.extend(nodes::rename_change(old_node, new_node));
        changes.extend(nodes::service_changes(old_node, new_node));
        let before = files::for_node(&old_files, old_node);
        let after = files::for_node(&new_files, new_node);
        if !new_node.platform().has_containers() || files::replaces_container(&before, &after) {
            files::add_file_changes(&before, &after, new_node.target(), &mut changes);
        }
        let limits = [old_memory.get(&old_node.host()), new_memory.get(&new_node.host())];
        platforms::adjust_for_container([old_node, new_node], limits, &mut changes);
        platforms::adjust_for_host(new_node, &mut changes);
        servers.sort(&mut changes);
        if new_node.platform().has_units() && !kept.contains(&new_node.name()) {
            nodes::leave_to_new_server(new_node, &mut changes);
        }

        let is_alone = new_node.deployment.is_server() && new_node.deployment.is_standalone();
        NodeDiff { node: *new_node, changes, is_alone }
    };

    let deployment_files = files::deployment_changes(&old_files, &new_files);
    let new_secrets = &secrets(new.model) - &secrets(old.model);
    let diff = diff_models(old.model, new.model, &same, deployment_files, &compare_nodes);
    Diff { new_secrets, new_servers: new_servers::from_spec(new.model, &diff.nodes), ..diff }
}

/// The configuration that a spec gives a node. Secrets are not read: two are equal if they have the same reference.
fn declared_config(model: &Model, node: &AnyNode<'_>) -> ServerConfig {
    ServerConfig::from_node(model, node, *node.target(), &NoSecrets)
}

/// Every secret that the nodes and the backups of a spec refer to.
fn secrets(model: &Model) -> BTreeSet<&SecretRef> {
    let node_secrets =
        AnyNode::all(model).flat_map(|node| cachewright_render::secrets(model, node.deployment, node.node));
    let backups = model.servers().filter_map(|deployment| deployment.backup.as_ref());
    node_secrets.chain(backups.flat_map(Backup::secrets).map(|(_, secret)| secret)).collect()
}

/// Compares two specs: first the groups that their platform treats as a whole, then the nodes of all others with
/// `compare_nodes`, then what belongs to no node. `deployment_files` has the changes of the files that are rendered
/// once for a deployment.
fn diff_models<'m>(
    old: &'m Model,
    new: &'m Model,
    same_servers: &[(AnyNode<'m>, AnyNode<'m>)],
    deployment_files: Vec<(String, Change)>,
    compare_nodes: &CompareNodes<'_, 'm>,
) -> Diff<'m> {
    let mut platform_changes = Vec::new();
    // The groups that are replaced or on a managed service. Their nodes are not compared one by one.
    let mut skipped_groups = Vec::new();
    for (old_node, new_node) in platforms::groups(old, new) {
        let group = platforms::group_changes((old, &old_node), (new, &new_node));
        platform_changes.extend(group.changes.into_iter().map(|change| (new_node.group_dir(), change)));
        if group.covers_nodes {
            skipped_groups.push(new_node.group_dir());
        }
    }

    let mut diff =
        Diff::from_pairs(nodes::NodePairs::new(old, new, same_servers, &skipped_groups), compare_nodes);
    groups::add_changes(old, new, &skipped_groups, &mut diff);
    diff.deployments.extend(deployment_files);
    diff.deployments.retain(|(name, _)| !skipped_groups.contains(name));
    diff.deployments.extend(platform_changes);
    diff.deployments.extend(backup::compare_specs(old, new));
    diff.deployments.extend(safeguards::compare_specs(old, new));
    diff.deployments.extend(keyspaces::changes(old, new));
    diff.deployments.extend(foundations::changes(old, new));
    diff.deployments.sort_by(|a, b| (&a.0, &a.1.subject).cmp(&(&b.0, &b.1.subject)));
    diff
}

/// One server before and after an edit. Each array has the old side, then the new one.
struct ServerPair<'a, 'm> {
    nodes: [&'a AnyNode<'m>; 2],
    /// The engines with their version ranges as declared, such as all of 7.2.
    targets: [Target; 2],
    /// The configurations as the last version of each range reads them.
    configs: [ServerConfig; 2],
    /// Whether the new server may find files that the old one has saved.
    has_data_files: bool,
    /// Whether the new server gets the locale of its host. Our units set their own, and so do images.
    inherits_locale: bool,
}

impl<'a, 'm> ServerPair<'a, 'm> {
    fn new(nodes: [&'a AnyNode<'m>; 2], configs: [ServerConfig; 2]) -> Self {
        let targets = configs.each_ref().map(|config| config.target);
        let mut configs = configs.map(ServerConfig::on_last_version);
        // The configuration of one server does not show whether sentinels monitor it.
        configs[1].users.is_monitored = nodes[1].deployment.has_hello_channel();
        let has_data_files = configs[0].persists() != Some(false);
        let inherits_locale = nodes[1].platform().has_plain_files();
        ServerPair { nodes, targets, configs, has_data_files, inherits_locale }
    }

    /// The changes of its version, settings, modules and users.
    fn changes(&self) -> Vec<Change> {
        let [old, new] = &self.configs;
        let mut changes = config::changes(old, new);
        // Values that could not be read only occur without a spec, and a finding already reports them.
        changes.retain(|change| change.class.is_compared());
        // Every version listens on all addresses by default. 7.0 only spells that default differently, and
        // reads the old spelling as no address at all.
        changes.retain(|change| !matches!(&change.subject, Subject::Default(name) if name == BIND));
        for change in &mut changes {
            // `NotInSpec` is for running servers. In an edit, removing a setting is a change like any other.
            change.class = ChangeClass::Changed;
            // The new version has another default, so suggest the line that keeps the old value.
            if let Subject::Default(name) = &change.subject {
                change.action = versions::keep_default(name, self.targets.each_ref());
            }
        }
        changes.extend(versions::version_change(self));
        changes
    }

    fn sort(&self, changes: &mut Vec<Change>) {
        order::sort(changes, self.nodes, self.configs.each_ref());
    }
}
