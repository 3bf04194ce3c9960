//! Renders start.sh, which creates the working files of a server or sentinel and starts it.

use std::fmt::Write as _;

use serde::Serialize;

use crate::escape::comment_text;
use crate::model::{AnyNode, Deployment, Node, Sentinel, SentinelSet, Shard, Topology, User};
use crate::servers::catalog::{Engine, directive};

use super::artifact::{InstallPolicy, SCRIPT_MODE, SecretLocation, SecretSlot};
use super::bootstrap::{client_binary, quote_for_assignment};
use super::endpoint::{first_arg_text, non_replication_port, text_setting};
use super::error::RenderErrorKind;
use super::node_layout::{NodeLayout, logs_to_standard_stream};
use super::renderer::{FileLocation, Renderer};
use super::sentinel_conf;
use super::server_conf::{RewriteQuoting, conf_file_name};
use super::start_secrets::StartSecrets;
use super::unit::service_type;

const FILE: &str = "start.sh";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum NodeKind {
    Sentinel,
    /// A server without replicas. An operator may still make it a replica.
    Alone,
    /// A member of a replicated deployment.
    Peer,
    /// A server whose role is in its `cluster-config-file`, never in its configuration.
    ClusterNode,
}

/// The context of `start.sh.j2`.
#[derive(Debug, Clone, Serialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent switches of the template")]
struct StartScript {
    /// A description of the deployment or Sentinel set, for the header.
    what: String,
    starts: NodeKind,
    /// Shell variable assignments, one per line.
    facts: String,
    /// The arms of the `case` that updates the port in a saved `replicaof` line.
    links: String,
    /// Whether sentinels monitor it.
    is_watched: bool,
    /// Whether its unit waits for a notification.
    notifies: bool,
    /// Whether `logfile` is a device that only exists outside of systemd.
    logs_to_device: bool,
    /// Whether there is an ACL file.
    users: bool,
    /// The secrets that rendered files leave out.
    secrets: StartSecrets,
}

/// `slots` are the secrets that the configuration file needs.
pub(super) fn emit(renderer: &mut Renderer<'_>, deployment: &Deployment, node: &Node, slots: &[SecretSlot]) {
    let location = FileLocation { dir: &deployment.name, node: Some(&node.id), file: FILE };
    let script = server_script(renderer, deployment, node);
    add(renderer, location, script, slots, &deployment.users, RewriteQuoting::for_target(&deployment.target));
}

/// `slots` are the secrets that the configuration file needs.
pub(super) fn emit_sentinel(
    renderer: &mut Renderer<'_>,
    location: FileLocation<'_>,
    set: &SentinelSet,
    sentinel: &Sentinel,
    slots: &[SecretSlot],
) {
    let script = sentinel_script(renderer, set, sentinel);
    add(
        renderer,
        FileLocation { file: FILE, ..location },
        script,
        slots,
        &set.users,
        RewriteQuoting::for_target(&set.target),
    );
}

fn add(
    renderer: &mut Renderer<'_>,
    location: FileLocation<'_>,
    script: Result<StartScript, RenderErrorKind>,
    slots: &[SecretSlot],
    users: &[User],
    rewrite: RewriteQuoting,
) {
    let text = script.and_then(|mut script| {
        script.users = !users.is_empty();
        script.secrets = StartSecrets::new(
            &slots_with_user_passwords(slots, users, renderer.secret_resolver.has_source()),
            rewrite,
        )?;
        renderer.templates.render("start.sh.j2", script)
    });
    match text {
        Ok(text) => renderer.add(location, InstallPolicy::Replace, SCRIPT_MODE, text, Vec::new()),
        Err(error) => renderer.add_error(location, error),
    }
}

/// The initial primary, if the deployment has replicas.
fn initial_primary(deployment: &Deployment) -> Option<&Node> {
    match &deployment.topology {
        Topology::Replicated { primary } | Topology::Sentinel { primary, .. } => {
            deployment.nodes.get(*primary).filter(|_| deployment.nodes.len() > 1)
        }
        Topology::Standalone | Topology::Cluster { .. } => None,
    }
}

/// The `host port` that replicas connect to when this node is their primary.
fn replication_address(renderer: &Renderer<'_>, deployment: &Deployment, node: &Node) -> String {
    format!("{} {}", renderer.model.host(node.host).address.value, deployment.replication_port(node))
}

/// The addresses of the other nodes in the replication group or shard, one per line.
fn peer_addresses(renderer: &Renderer<'_>, deployment: &Deployment, node: &Node) -> String {
    let members: Vec<&Node> = match &deployment.topology {
        Topology::Standalone => return String::new(),
        Topology::Replicated { .. } | Topology::Sentinel { .. } => deployment.nodes.iter().collect(),
        Topology::Cluster { shards } => {
            let members = |shard: &Shard| {
                let indexes = std::iter::once(shard.primary).chain(shard.replicas.iter().copied());
                indexes.filter_map(|index| deployment.nodes.get(index)).collect::<Vec<_>>()
            };
            let contains_node =
                |members: &Vec<&Node>| members.iter().any(|member| std::ptr::eq(*member, node));
            shards.iter().map(members).find(contains_node).unwrap_or_default()
        }
    };
    let others = members.into_iter().filter(|member| !std::ptr::eq(*member, node));
    others.map(|other| replication_address(renderer, deployment, other)).collect::<Vec<_>>().join("\n")
}

/// `slots`, followed by the passwords of the users.
fn slots_with_user_passwords(slots: &[SecretSlot], users: &[User], filled: bool) -> Vec<SecretSlot> {
    let mut users: Vec<&User> = users.iter().collect();
    users.sort_by_key(|user| user.name.value.as_str());
    let passwords = users.into_iter().flat_map(|user| {
        user.passwords.iter().map(move |password| SecretSlot {
            reference: password.value.secret.clone(),
            location: SecretLocation::for_password(&user.name.value, &password.value),
            filled,
        })
    });
    slots.iter().cloned().chain(passwords).collect()
}

/// The template context, without users and secrets.
fn server_script(
    renderer: &Renderer<'_>,
    deployment: &Deployment,
    node: &Node,
) -> Result<StartScript, RenderErrorKind> {
    let engine = deployment.target.engine;
    let other = if engine == Engine::Valkey { Engine::Redis } else { Engine::Valkey };
    let file = conf_file_name(engine);
    let data = text_setting(deployment, node, "dir").unwrap_or_default();
    let users = text_setting(deployment, node, "aclfile").unwrap_or_default();
    // The address of its primary; empty for the initial primary itself.
    let primary_address = initial_primary(deployment).map(|primary| {
        if primary.id == node.id { String::new() } else { replication_address(renderer, deployment, primary) }
    });
    let peers = peer_addresses(renderer, deployment, node);
    let starts = match (&deployment.topology, &primary_address) {
        (Topology::Cluster { .. }, _) => NodeKind::ClusterNode,
        (_, Some(_)) => NodeKind::Peer,
        (_, None) => NodeKind::Alone,
    };
    let has_aof_dir = directive(deployment.target, "appenddirname")
        .is_some_and(|directive| directive.at(deployment.target.versions.first).is_some());
    let mut facts = vec![
        ("file", file),
        ("other_file", conf_file_name(other)),
        ("data", data.as_str()),
        ("aof_is_one_file", if has_aof_dir { "" } else { "yes" }),
    ];
    if !deployment.users.is_empty() {
        facts.push(("users", &users));
    }
    facts.extend(primary_address.as_deref().map(|primary_address| ("follows", primary_address)));
    if starts != NodeKind::Alone {
        facts.extend([("peers", peers.as_str()), ("client_name", client_binary(engine))]);
        // With a configuration file, Redis 6.0 has no default save points.
        let save =
            directive(engine, "save").and_then(|save| save.at(deployment.target.versions.first)?.default);
        facts.push(("default_save", save.unwrap_or_default()));
    }
    Ok(StartScript {
        links: if starts == NodeKind::Peer {
            port_change_case_arms(renderer, deployment)?
        } else {
            String::new()
        },
        is_watched: matches!(deployment.topology, Topology::Sentinel { .. }),
        ..StartScript::new(renderer, &AnyNode::Server(deployment, node), starts, &facts)?
    })
}

impl StartScript {
    /// Adds the facts that all kinds of nodes have to `facts`.
    fn new(
        renderer: &Renderer<'_>,
        node: &AnyNode<'_>,
        starts: NodeKind,
        facts: &[(&str, &str)],
    ) -> Result<Self, RenderErrorKind> {
        let (layout, config) = (NodeLayout::new(renderer.model, node), node.config());
        let kind = if starts == NodeKind::Sentinel { "sentinel" } else { "server" };
        let for_unit = [
            ("server", node.service().binary.as_str()),
            ("version", &node.target().versions.first.to_string()),
            ("required_dirs", &layout.required_dirs.join("\n")),
            ("required_files", &Vec::from_iter(layout.required_files).join("\n")),
        ];
        Ok(StartScript {
            what: format!(
                "a {kind} of {}, of the spec {}",
                comment_text(node.group_name()),
                comment_text(&renderer.model.name)
            ),
            starts,
            facts: assignments(&[facts, &for_unit].concat())?,
            links: String::new(),
            is_watched: false,
            notifies: config.is_some_and(|config| service_type(&config) == "notify"),
            logs_to_device: config.is_some_and(|config| logs_to_standard_stream(&config)),
            users: false,
            secrets: StartSecrets::default(),
        })
    }
}

/// The old and new replication port of a server, for switching between plaintext and TLS.
struct PortChange {
    address: String,
    old: u16,
    new: u16,
}

/// The possible port changes, except those whose old port is the replication port of another server.
fn port_changes<'d>(
    renderer: &Renderer<'_>,
    deployments: impl Iterator<Item = &'d Deployment>,
) -> Vec<PortChange> {
    let (mut in_use, mut changes) = (Vec::new(), Vec::new());
    for deployment in deployments {
        for node in &deployment.nodes {
            let host = renderer.model.host(node.host).address.value.as_str();
            let announced = text_setting(deployment, node, "replica-announce-ip");
            let announced = announced.as_deref().filter(|address| *address != host);
            for address in std::iter::once(host).chain(announced) {
                let (old, new) = (non_replication_port(deployment, node), deployment.replication_port(node));
                in_use.push((address.to_owned(), new));
                changes.extend(old.map(|old| PortChange { address: address.to_owned(), old, new }));
            }
        }
    }
    changes.retain(|change| !in_use.contains(&(change.address.clone(), change.old)));
    changes
}

fn port_change_case_arms(
    renderer: &Renderer<'_>,
    deployment: &Deployment,
) -> Result<String, RenderErrorKind> {
    let mut arms = String::new();
    for PortChange { address, old, new } in port_changes(renderer, std::iter::once(deployment)) {
        let from = quote_for_assignment(&format!("replicaof {address} {old}"))?;
        let to = quote_for_assignment(&format!("replicaof {address} {new}"))?;
        // Writing to a String cannot fail.
        let _ = writeln!(arms, "        {from}) role={to} ;;");
    }
    Ok(arms)
}

/// The template context, without users and secrets.
fn sentinel_script(
    renderer: &Renderer<'_>,
    set: &SentinelSet,
    sentinel: &Sentinel,
) -> Result<StartScript, RenderErrorKind> {
    let path = |name| {
        set.setting(sentinel, name).and_then(|setting| first_arg_text(&setting.value)).unwrap_or_default()
    };
    let (data, users) = (path("dir"), path("aclfile"));
    let monitored = renderer.model.deployments.iter().filter(|deployment| {
        matches!(&deployment.topology, Topology::Sentinel { monitor, .. } if monitor.sentinel_set.value == set.name.value)
    });
    let moves = port_changes(renderer, monitored).into_iter();
    let moves: Vec<String> =
        moves.map(|change| format!("{} {} {}", change.address, change.old, change.new)).collect();
    let moves = moves.join(" ");
    let mut facts =
        vec![("file", sentinel_conf::FILE_NAME), ("data", data.as_str()), ("moves", moves.as_str())];
    if !set.users.is_empty() {
        facts.push(("users", &users));
    }
    StartScript::new(renderer, &AnyNode::Sentinel(set, sentinel), NodeKind::Sentinel, &facts)
}

/// Shell assignments, one per line.
fn assignments(facts: &[(&str, &str)]) -> Result<String, RenderErrorKind> {
    let mut text = String::new();
    for (name, value) in facts {
        text.push_str(name);
        text.push('=');
        text.push_str(&quote_for_assignment(value)?);
        text.push('\n');
    }
    Ok(text)
}
