//! `drift --url` without a spec. [`compare_with_files`] compares running servers with their config files, Compose services or
//! pods. [`compare_with_peers`] compares the nodes of one replication set, cluster or sentinel group with each other.
//!
//! Both build a [`Comparison`]. A [`FoundServer`] is a running server, and a [`Fleet`] is a model that was built from other
//! sources than a spec. In each `compare(running, wanted)`, `old` is the running server's value and `new` the reference's.

mod announced;

use std::collections::BTreeMap;

use cachewright_change::running::{
    NodeReport, certificate, check_working_dir, compare_version, expect_options_of_units, hidden_settings,
    serving,
};
use cachewright_change::severity::{Duties, assess};
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, REPLICATION_LOGIN, Subject, config};
use cachewright_diagnostic::quoted_list;
use cachewright_drift::report::NodeLabel;
use cachewright_drift::restart_if_disabled;
use cachewright_live::{
    Address, ConnectionDetails, Credentials, Discovery, FoundServer, NodeState, Observed, PasswordSource,
    Protocol, Seed, renamed_commands,
};
use cachewright_model::peers::Endpoint;
use cachewright_model::{
    AnyNode, ConfigValue, NodeKind, ServerConfig, SettingDifference, UnknownScope, UnknownValue, compare,
};
use cachewright_scan::ExistingServer;
use cachewright_scan::existing::{Fleet, FleetMember};
use cachewright_servers::names::{
    ACLFILE, ANNOUNCE_IP, ANNOUNCE_PORT, APPENDDIRNAME, APPENDFILENAME, AUTH_PASS, AUTH_USER,
    AVAILABILITY_ZONE, BIND, BIND_SOURCE_ADDR, CLUSTER_ANNOUNCE_BUS_PORT, CLUSTER_ANNOUNCE_CLIENT_IPV4,
    CLUSTER_ANNOUNCE_CLIENT_IPV6, CLUSTER_ANNOUNCE_HOSTNAME, CLUSTER_ANNOUNCE_HUMAN_NODENAME,
    CLUSTER_ANNOUNCE_IP, CLUSTER_ANNOUNCE_PORT, CLUSTER_ANNOUNCE_TLS_PORT, CLUSTER_CONFIG_FILE, CLUSTER_PORT,
    DBFILENAME, DIR, LISTEN, LOGFILE, MAXMEMORY_POLICY, NAPI_IDS, PIDFILE, PORT, RENAME_COMMAND,
    REPLICA_ANNOUNCE_IP, REPLICA_ANNOUNCE_PORT, REPLICA_PRIORITY, REPLICAOF, REQUIREPASS, SYSLOG_IDENT,
    TLS_CERT_FILE, TLS_CLIENT_CERT_FILE, TLS_CLIENT_KEY_FILE, TLS_KEY_FILE, TLS_PORT, UNIX_SOCKET,
    UNIXSOCKET,
};

/// Settings in which peers are expected to differ: they identify a node, say where it runs, or rank it in a failover.
const SETTINGS_OF_ONE_NODE: [&str; 35] = [
    ACLFILE,
    ANNOUNCE_IP,
    ANNOUNCE_PORT,
    APPENDDIRNAME,
    APPENDFILENAME,
    AVAILABILITY_ZONE,
    BIND,
    BIND_SOURCE_ADDR,
    CLUSTER_ANNOUNCE_BUS_PORT,
    CLUSTER_ANNOUNCE_CLIENT_IPV4,
    CLUSTER_ANNOUNCE_CLIENT_IPV6,
    CLUSTER_ANNOUNCE_HOSTNAME,
    CLUSTER_ANNOUNCE_HUMAN_NODENAME,
    CLUSTER_ANNOUNCE_IP,
    CLUSTER_ANNOUNCE_PORT,
    CLUSTER_ANNOUNCE_TLS_PORT,
    CLUSTER_CONFIG_FILE,
    CLUSTER_PORT,
    DBFILENAME,
    DIR,
    LISTEN,
    LOGFILE,
    PIDFILE,
    PORT,
    REPLICA_ANNOUNCE_IP,
    REPLICA_ANNOUNCE_PORT,
    REPLICA_PRIORITY,
    SYSLOG_IDENT,
    TLS_CERT_FILE,
    TLS_CLIENT_CERT_FILE,
    TLS_CLIENT_KEY_FILE,
    TLS_KEY_FILE,
    TLS_PORT,
    UNIX_SOCKET,
    UNIXSOCKET,
];
/// The most nodes that are considered as the reference of a set. Each is compared with all the others, so the cost is
/// quadratic.
const MAX_CANDIDATES: usize = 5;

/// The parts of a report, with one entry for each running server.
#[derive(Default)]
pub struct Comparison<'m> {
    pub nodes: Vec<NodeReport<'m>>,
    pub connections: Vec<ConnectionDetails>,
    pub labels: Vec<NodeLabel>,
    /// The announced addresses that lead elsewhere, by the address at which their server was read.
    misdirections: BTreeMap<String, Change>,
}

impl<'m> Comparison<'m> {
    fn new(discovery: &Discovery) -> Self {
        Comparison { misdirections: announced::misdirections(discovery), ..Comparison::default() }
    }

    /// Adds a server to the report. `changes` gets its running configuration, and is only called if that could be read.
    fn add(
        &mut self,
        server: &FoundServer,
        node: AnyNode<'m>,
        label: NodeLabel,
        changes: impl FnOnce(&ServerConfig) -> Vec<Change>,
    ) {
        let outcome = server.state.config().map(|running| {
            let mut changes = changes(running);
            add_state_changes(&mut changes, &server.state);
            changes.extend(self.misdirections.remove(&server.network_address().to_string()));
            if let Some(served) = server.state.certificate() {
                let now = time::OffsetDateTime::now_utc();
                changes.extend(certificate::overdue(served, "make the server load them", now));
            }
            changes.sort_by(|a, b| a.subject.cmp(&b.subject));
            changes
        });
        self.nodes.push(NodeReport::new(node, Some(&server.state), outcome.map_err(Clone::clone)));
        self.connections.push(server.details.clone());
        self.labels.push(label);
    }
}

/// What is wrong with a server, whatever it is compared with.
fn add_state_changes(changes: &mut Vec<Change>, state: &NodeState) {
    match state {
        NodeState::Server(server) => serving::add_changes(changes, server),
        NodeState::Sentinel(sentinel) => {
            let monitors = sentinel.observed.monitors();
            changes.extend(
                monitors.filter_map(|(name, monitored)| serving::monitored_primary(name, &monitored.primary)),
            );
        }
        NodeState::Memcached(_) | NodeState::Unknown(_) => {}
    }
}

/// Without a spec, only its policy shows that a server is a cache.
fn duties(server: &FoundServer, wanted: &ServerConfig) -> Duties {
    Duties {
        is_primary: server.state.observed().is_some_and(Observed::is_primary),
        is_cache: wanted.in_effect(MAXMEMORY_POLICY).evicts_any_key(),
    }
}

/// The input has no server that fits a running one, or several.
#[derive(Debug, thiserror::Error)]
#[error("cannot tell which server in the input runs at {address}: add one of {} after the file name on the command line", quoted_list(&names.iter().map(String::as_str).collect::<Vec<_>>()))]
pub struct NoMatch {
    address: String,
    names: Vec<String>,
}

/// Makes a connection use what `files` say about its server: the new names of commands, memcached's `-N`, and
/// `requirepass` unless the user has given a login.
pub fn connect_as_files_say(files: &Fleet, names: &[String], seed: &mut Seed) {
    let Ok(node) = describing_node(files, names, &seed.options.address, None) else { return };
    seed.options.renamed_commands = renamed_commands(node.setting(RENAME_COMMAND));
    seed.options.has_napi_ids = node.option_word(NAPI_IDS).is_some();
    let requirepass = files.member(&node).config.in_effect(REQUIREPASS);
    if let ConfigValue::Secret { value: Some(password), .. } = requirepass.value
        && !requirepass.is_placeholder
        && seed.options.address.protocol == Protocol::Redis
        && seed.options.login.is_none()
        && let Some(login) = seed.details.login.as_mut().filter(|login| login.user.is_none())
    {
        seed.options.login = Some(Credentials { user: None, password });
        login.password = PasswordSource::ConfigFile;
    }
}

/// Compares each running server with the one in `files` that describes it. `names` narrows the choice.
pub fn compare_with_files<'m>(
    files: &'m Fleet,
    names: &[String],
    discovery: &Discovery,
) -> Result<Comparison<'m>, NoMatch> {
    let mut pairs = Vec::new();
    for server in &discovery.servers {
        pairs.push((
            server,
            describing_node(files, names, &server.network_address(), Some(&server.endpoint))?,
        ));
    }
    pairs.sort_by_key(|(_, node)| input_name(files, node));
    let mut comparison = Comparison::new(discovery);
    for (server, node) in pairs {
        let label = NodeLabel { set: input_name(files, &node), reference: "file".to_owned() };
        comparison.add(server, node, label, |running| {
            let mut changes = changes_from_file(server, running, &files.member(&node));
            restart_if_disabled(&node, &mut changes);
            for change in &mut changes {
                change.span = change.span.map(|span| files.stack.sources.resolve(span));
            }
            changes
        });
    }
    Ok(comparison)
}

/// The name of a server in the input: the path of its file, or the name of its service or workload.
fn input_name(files: &Fleet, node: &AnyNode<'_>) -> String {
    files.member(node).server.path().display().to_string()
}

fn publishes_port(server: &ExistingServer, port: u16) -> bool {
    server
        .runtime
        .iter()
        .flat_map(|runtime| &runtime.network.ports)
        .any(|mapping| mapping.published == Some(port))
}

/// Keeps only the candidates that fit, unless none does.
fn prefer<'m>(candidates: &mut Vec<AnyNode<'m>>, fits: impl Fn(&AnyNode<'m>) -> bool) {
    if candidates.iter().any(&fits) {
        candidates.retain(fits);
    }
}

/// Finds the server of the input that describes a running one: by name, then by kind, host and port. `endpoint` is
/// only known once the server was contacted.
fn describing_node<'m>(
    files: &'m Fleet,
    names: &[String],
    address: &Address,
    endpoint: Option<&Endpoint>,
) -> Result<AnyNode<'m>, NoMatch> {
    let server = |node: &AnyNode<'_>| files.member(node).server;
    let mut candidates: Vec<AnyNode<'m>> = AnyNode::all(&files.model).collect();
    let mut all_names: Vec<String> = candidates.iter().map(|node| input_name(files, node)).collect();
    all_names.dedup();

    if !names.is_empty() {
        candidates.retain(|node| names.contains(&input_name(files, node)) || names.contains(&node.id().0));
    }
    prefer(&mut candidates, |node| endpoint.is_some_and(|endpoint| node.kind() == endpoint.kind));
    prefer(&mut candidates, |node| server(node).addresses.contains(&address.host));
    prefer(&mut candidates, |node| publishes_port(server(node), address.port));
    prefer(&mut candidates, |node| match endpoint {
        Some(endpoint) => endpoint.has_port(node.node.port),
        None => node.node.port == address.port,
    });

    match candidates.as_slice() {
        // The copies of one workload have the same settings, apart from their roles.
        [first, others @ ..]
            if others.iter().all(|other| server(other).declaration == server(first).declaration) =>
        {
            Ok(*first)
        }
        _ => Err(NoMatch { address: address.to_string(), names: all_names }),
    }
}

/// How a running server differs from the file, service or pod that describes it: in version, settings, users and role.
/// What the input does not show is reported as unreadable, and not as drift.
fn changes_from_file(found: &FoundServer, running: &ServerConfig, file: &FleetMember<'_>) -> Vec<Change> {
    let FleetMember { server, config, .. } = *file;
    if config.kind != running.kind {
        return vec![Change::unreadable(
            Subject::AllSettings,
            "the file describes another kind of server than the one that runs here",
        )];
    }
    let mut changes = Vec::new();
    if let (Some(stated), Some(identity)) = (server.release, found.state.identity()) {
        changes.extend(compare_version(identity, &config.target, stated.span));
    }

    // What the file leaves out has the defaults of the version that runs.
    let mut wanted = config.clone();
    if wanted.target.engine == running.target.engine {
        wanted.target.versions = running.target.versions;
    }
    if server.runtime.is_none() {
        wanted.assume_image_of(running);
    }
    let mut differences = compare(running, &wanted);

    // If a part of the input could not be read, it may set anything that the rest leaves out.
    let hidden = server.unknowns.iter().find(|unknown| unknown.scope == UnknownScope::AnySetting);
    if let Some(unknown) = hidden {
        let reason =
            format!("only the settings that could be read from the input were compared: {}", unknown.reason);
        changes.push(Change::unreadable(Subject::AllSettings, reason));
        differences.settings.retain(|difference| difference.new.origin.is_configured());
        differences.users.clear();
    }

    // Drop the settings whose value in the input cannot be compared. Those that the catalog knows become unreadable items.
    differences.settings.retain(|SettingDifference { key, new, .. }| {
        let is_unknown =
            new.is_placeholder || matches!(new.value, ConfigValue::Unknown(UnknownValue::NotUnderstood(_)));
        if is_unknown && key.is_known(&wanted.target) {
            let reason = "its value in the input is invalid, or only known at run time";
            changes.push(
                Change::unreadable(Subject::Setting(key.name().to_owned()), reason).with_span(new.place()),
            );
        }
        !is_unknown
    });
    changes.extend(config::from_differences(differences, running, &wanted));
    assess(&mut changes, running, &wanted, duties(found, &wanted));
    changes.extend(hidden_settings(running));
    check_working_dir(&mut changes, running, &wanted);
    // Without a runtime, the input is a bare config file.
    if server.runtime.is_none() {
        expect_options_of_units(&mut changes);
    }
    changes.extend(role_change(found, &wanted));
    changes
}

/// Reports a server whose role is not the one in its file. A failover causes that, so it is an expected change.
fn role_change(found: &FoundServer, file: &ServerConfig) -> Option<Change> {
    let NodeState::Server(state) = &found.state else { return None };
    // Both `replicaof HOST PORT` and `replicaof no one` have two words.
    let is_replica_in_file = file.in_effect(REPLICAOF).value.words().len() == 2
        && file.value(REPLICAOF) != Some(&cachewright_servers::value::Value::ReplicaOf(None));
    let is_replica_now = !state.observed.is_primary();
    // In a cluster, `replicaof` does not decide the role.
    if state.observed.is_cluster_enabled || is_replica_now == is_replica_in_file {
        return None;
    }
    let role = |is_replica| ComparedValue::Text(if is_replica { "replica" } else { "primary" }.to_owned());
    let change =
        Change::new(Subject::Role, ChangeClass::Expected, role(is_replica_in_file), role(is_replica_now));
    let advice = "a restart would bring back the role in the file: update `replicaof` there, unless sentinels or another tool set the role";
    Some(change.action(Action::Manual(advice.to_owned())))
}

/// Compares the nodes of each set with its primary, or with its most typical node. `running` has the servers of
/// `discovery` that could be read, at least one.
pub fn compare_with_peers<'m>(running: &'m Fleet, discovery: &Discovery) -> Comparison<'m> {
    let nodes: Vec<AnyNode<'m>> = AnyNode::all(&running.model).collect();
    let mut comparison = Comparison::new(discovery);
    for set in discovery.sets() {
        let mut members: Vec<&FoundServer> =
            set.members.iter().map(|index| &discovery.servers[*index]).collect();
        members.sort_by_key(|server| (&server.options.address.host, server.options.address.port));
        let reference = reference_node(&members);
        let address = reference.unwrap_or(members[0]).options.address.to_string();
        let name = match members[0].endpoint.kind {
            NodeKind::Sentinel => format!("the sentinels of {address}"),
            NodeKind::Server | NodeKind::Memcached => format!("the set of {address}"),
        };
        for server in members {
            // A server that could not be read has no node. Any node will do then: reports only use a node's kind and
            // engine, and only for servers that were read.
            let server_address = server.network_address().to_string();
            let node = nodes
                .iter()
                .find(|node| running.member(node).server.path() == server_address.as_str())
                .unwrap_or(&nodes[0]);
            let label = NodeLabel { set: name.clone(), reference: address.clone() };
            comparison.add(server, *node, label, |config| {
                let mut changes = reference.map_or_default(|reference| changes_from_peer(server, reference));
                changes.extend(
                    config.hidden_reason().map(|reason| Change::unreadable(Subject::AllSettings, reason)),
                );
                changes.extend(never_shown(server.endpoint.kind));
                changes
            });
        }
    }
    comparison
}

/// "Not compared" entries for the settings that peers should have in common, but that no server reports.
fn never_shown(kind: NodeKind) -> impl Iterator<Item = Change> {
    let names: &[&str] = match kind {
        NodeKind::Server => &[RENAME_COMMAND],
        NodeKind::Sentinel => &[AUTH_PASS, AUTH_USER],
        NodeKind::Memcached => &[],
    };
    names.iter().map(move |name| Change::never_reported(Subject::Setting((*name).to_owned()), kind))
}

/// The node that the others are compared with: a primary if there is one, and among several the one that differs least
/// from the others. `None` if no member shows all of its settings.
fn reference_node<'d>(members: &[&'d FoundServer]) -> Option<&'d FoundServer> {
    let mut candidates: Vec<&FoundServer> = members.to_vec();
    candidates.retain(|server| server.state.config().is_ok_and(|config| config.hidden_reason().is_none()));
    let is_primary = |server: &&FoundServer| server.state.observed().is_some_and(Observed::is_primary);
    if candidates.iter().any(is_primary) {
        candidates.retain(is_primary);
    }
    candidates.truncate(MAX_CANDIDATES);
    candidates.iter().copied().min_by_key(|candidate| {
        candidates.iter().map(|other| changes_from_peer(other, candidate).len()).sum::<usize>()
    })
}

/// How a server differs from the reference node of its set.
fn changes_from_peer(server: &FoundServer, reference: &FoundServer) -> Vec<Change> {
    let (Ok(own), Ok(other)) = (server.state.config(), reference.state.config()) else { return Vec::new() };
    let mut changes = Vec::new();
    if let (Some(own), Some(other)) = (server.state.identity(), reference.state.identity())
        && own != other
    {
        let [live, wanted] = [own, other].map(|identity| ComparedValue::Text(identity.to_string()));
        changes.push(Change::new(Subject::Version, ChangeClass::Changed, wanted, live));
    }

    let mut differences = compare(own, other);
    // A setting that only one of the two versions has is no drift.
    differences.settings.retain(|SettingDifference { key, old, new, is_certain, .. }| {
        let is_in_both = [old, new].iter().all(|entry| entry.value != ConfigValue::Unsupported);
        *is_certain && is_in_both && !SETTINGS_OF_ONE_NODE.contains(&key.name())
    });
    changes.extend(config::from_differences(differences, own, other));

    // The classes and notes assume a spec. Between peers, every difference is simply a changed value.
    for change in changes.iter_mut().filter(|change| change.class.is_drift()) {
        change.class = ChangeClass::Changed;
        change.note = None;
        // Nothing says which side is right, so a command is only suggested if it is harmless either way.
        let may_lock_out = REPLICATION_LOGIN.iter().any(|name| change.is_setting(name))
            || change.live.is_secret()
            || change.wanted.is_secret()
            || !matches!(change.subject, Subject::Setting(_) | Subject::Watch { .. });
        if may_lock_out || !matches!(change.action, Some(Action::Commands(_))) {
            change.hazard = None;
            change.action = Some(Action::Manual(
                "decide which of the two servers has the right value, and change the other server".to_owned(),
            ));
        }
    }
    assess(&mut changes, own, other, duties(server, other));
    changes
}
