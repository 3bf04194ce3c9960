//! What the scripts of a node do with its running server, such as a switchover before it stops, and their variables.

use cachewright_model::spec::SecretRef;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{AnyNode, Deployment, Model, Monitor, Setting, Topology, User};
use cachewright_servers::catalog::Version;
use cachewright_servers::names::{
    DOWN_AFTER_MILLISECONDS, REPLICA_ANNOUNCE_IP, REPLICA_READ_ONLY, REPLICAOF, REQUIREPASS,
};

use super::endpoint::text_setting;
use super::node_layout::has_certificates;
use super::scripts;
use super::start_script::Variables;

/// With TLS, the two servers of a switchover can block each other for five seconds. This `down-after-milliseconds`
/// outlasts that, and the reconnects around it.
pub const SAFE_DOWN_AFTER: u64 = 8000;
const FIRST_WITH_FAILOVER: Version = Version::new(6, 2, 0);
/// The block needs a replica that reconnects. From this version on, `replicationSetMaster` keeps its link (replication.c).
const FIRST_WITHOUT_BLOCK: Version = Version::new(7, 0, 0);
/// What the scripts send behind Sentinel. Without one of them, a switchover would end halfway.
const WATCHED_COMMANDS: [&str; 7] =
    ["client", "config", "failover", "info", "publish", REPLICAOF, "subscribe"];

/// Whether the node has a unit that runs stop.sh. It does not where clients would not follow a switchover, or where that
/// could lose a write.
pub fn unit_hands_over(node: &AnyNode<'_>) -> bool {
    if node.platform().has_containers() || !node.deployment.has_replicas() {
        return false;
    }
    match &node.deployment.topology {
        Topology::Standalone | Topology::Replicated { .. } => false,
        Topology::Cluster { .. } => node.first_renamed(&["cluster", "info"]).is_none(),
        Topology::Sentinel { monitor, .. } => is_lossless_behind_sentinel(node, monitor),
    }
}

/// Whether Sentinel cannot promote the server after a start until it has synced: see hold.sh. On a host, that needs the
/// same commands and login as a switchover.
pub fn holds_back_replicas(node: &AnyNode<'_>) -> bool {
    let has_scripts = node.platform().has_containers() || unit_hands_over(node);
    node.deployment.is_monitored() && node.deployment.has_peers() && has_scripts
}

/// Whether the node is the initial primary of a shard, and its unit takes that role back after a restart. The spec spreads
/// those nodes so that no host has most of the primaries.
pub fn takes_role_back(node: &AnyNode<'_>) -> bool {
    let deployment = node.deployment;
    let Topology::Cluster { shards } = &deployment.topology else { return false };
    let index = deployment.nodes.element_offset(node.node);
    unit_hands_over(node) && shards.iter().any(|shard| Some(shard.primary) == index)
}

/// Whether the scripts of the node's unit log in to it as its admin: to switch over, or to reload certificates.
pub(super) fn unit_logs_in(node: &AnyNode<'_>) -> bool {
    unit_hands_over(node) || (!node.platform().has_containers() && has_certificates(node))
}

fn is_lossless_behind_sentinel(node: &AnyNode<'_>, monitor: &Monitor) -> bool {
    let takes_writes_as_replica =
        node.directives().is_some_and(|config| config.bool_equals(REPLICA_READ_ONLY, false));
    node.target().versions.first >= FIRST_WITH_FAILOVER
        && node.first_renamed(&WATCHED_COMMANDS).is_none()
        && !takes_writes_as_replica
        && !may_seem_down(node, monitor)
}

/// Whether the sentinels may fail over in the middle of a script's switchover, which loses writes. Unlike `apply`, a
/// script cannot raise their timeout for a moment, because it has no login on the sentinels.
pub fn may_seem_down(node: &AnyNode<'_>, monitor: &Monitor) -> bool {
    let down_after = monitor
        .settings
        .get(DOWN_AFTER_MILLISECONDS)
        .and_then(|setting| u64::try_from(setting.number()?).ok());
    node.target().versions.first < FIRST_WITHOUT_BLOCK
        && node.deployment.tls.is_some_and(|tls| tls.replication)
        && down_after.is_some_and(|timeout| timeout < SAFE_DOWN_AFTER)
}

/// The variables of host-client.sh and handover-watched.sh, as far as the node has these scripts. `admin` is that of
/// its deployment.
pub(super) fn variables(model: &Model, node: &AnyNode<'_>, admin: Option<&User>) -> Variables {
    let deployment = node.deployment;
    let mut variables = Vec::new();
    if let Topology::Sentinel { monitor, .. } = &deployment.topology {
        // A failover needs both the quorum and a majority of all sentinels.
        let majority = model.sentinels_of(deployment).map_or(0, |set| set.nodes.len()) / 2 + 1;
        let votes = majority.max(usize::try_from(monitor.quorum.value).unwrap_or(0));
        let announced = text_setting(node.node, REPLICA_ANNOUNCE_IP).filter(|host| !host.is_empty());
        variables.extend([
            ("announced", announced.unwrap_or_else(|| model.host(node.host()).address.value.clone())),
            ("votes", votes.to_string()),
            ("monitored", monitor.master_name.clone()),
        ]);
    }
    if unit_logs_in(node) {
        let admin_login = match admin {
            Some(admin) => login(admin),
            None => node
                .setting(REQUIREPASS)
                .and_then(Setting::secret)
                .map(|secret| login_as(DEFAULT_USER, secret)),
        };
        variables.extend([
            ("client_parts", scripts::names(&scripts::client_parts(node))),
            ("admin_login", admin_login.unwrap_or_default()),
            ("sentinel_login", user_of_sentinels(model, deployment).and_then(login).unwrap_or_default()),
        ]);
    }
    variables
}

/// The logins with which container.sh asks other nodes about their state, and uses the channel of the sentinels.
pub fn peer_logins(model: &Model, deployment: &Deployment) -> Variables {
    let replica = deployment.replication.as_ref().map(|login| {
        login_as(login.user.as_ref().map_or(DEFAULT_USER, |user| user.value.as_str()), &login.password)
    });
    vec![
        ("replica_login", replica.unwrap_or_default()),
        ("sentinel_login", user_of_sentinels(model, deployment).and_then(login).unwrap_or_default()),
    ]
}

/// The passwords that host-client.sh logs in with. The replicas' user gets no more permissions for a switchover, because `drift`
/// can read its password.
pub fn passwords<'m>(model: &'m Model, node: &AnyNode<'m>) -> Vec<&'m SecretRef> {
    if !unit_logs_in(node) {
        return Vec::new();
    }
    let mut users = vec![node.deployment.admin()];
    if unit_hands_over(node) {
        users.push(user_of_sentinels(model, node.deployment));
    }
    users.into_iter().filter_map(|user| user?.plain_password()).collect()
}

fn user_of_sentinels<'m>(model: &Model, deployment: &'m Deployment) -> Option<&'m User> {
    let auth = model.sentinels_of(deployment)?.auth.as_ref()?;
    deployment.user(auth.user.as_ref().map_or(DEFAULT_USER, |user| user.value.as_str()))
}

/// `USER SOURCE`, or only `default` if that user needs no password. `None` for another user without one, or with only
/// its hash.
fn login(user: &User) -> Option<String> {
    match user.plain_password() {
        Some(password) => Some(login_as(&user.name.value, password)),
        None if user.name.value == DEFAULT_USER && user.passwords.is_empty() => Some(DEFAULT_USER.to_owned()),
        None => None,
    }
}

fn login_as(user: &str, (SecretRef::Env(source) | SecretRef::File(source)): &SecretRef) -> String {
    format!("{user} {source}")
}
