//! Compares the roles of a deployment's servers: which one is the primary, and whether the others replicate from it.

use std::net::IpAddr;

use cachewright_live::{InfoFields, ServerState};
use cachewright_model::{Deployment, Model, Node, Topology};
use cachewright_render::{port_setting, text_setting};

use crate::change::{Action, Change, ChangeClass, ComparedValue, NodeReport, Subject};

/// A server that answered.
#[derive(Clone, Copy)]
pub(crate) struct ObservedServer<'s> {
    /// The index of its report.
    pub(crate) report_index: usize,
    pub(crate) node: &'s Node,
    pub(crate) reported: &'s ServerState,
}

/// The role that a server reports.
#[derive(Debug, Clone, PartialEq, Eq)]
enum ReportedRole {
    Primary,
    Replica { host: String, port: u16, up: bool },
}

impl ReportedRole {
    fn from_info(fields: &InfoFields) -> Option<Self> {
        let field = |name: &str| fields.get(name).map(String::as_str);
        match field("role")? {
            "master" | "primary" => Some(ReportedRole::Primary),
            _ => Some(ReportedRole::Replica {
                host: field("master_host")?.to_owned(),
                port: field("master_port")?.parse().ok()?,
                up: field("master_link_status") == Some("up"),
            }),
        }
    }

    fn to_value(&self) -> ComparedValue {
        ComparedValue::Text(match self {
            ReportedRole::Primary => "primary".to_owned(),
            ReportedRole::Replica { host, port, up: true, .. } => format!("replica of {host} {port}"),
            ReportedRole::Replica { host, port, .. } => format!("replica of {host} {port}, link down"),
        })
    }
}

/// Compares the roles of a deployment's servers. Returns each difference with the index of its node in `reports`.
pub(crate) fn compare(
    model: &Model,
    deployment: &Deployment,
    servers: &[ObservedServer<'_>],
    reports: &[NodeReport<'_>],
) -> Vec<(usize, Change)> {
    let mut out = Vec::new();
    let mut roles: Vec<(ObservedServer<'_>, ReportedRole)> = Vec::new();
    for server in servers {
        match ReportedRole::from_info(&server.reported.info) {
            Some(role) => roles.push((*server, role)),
            None => out.push((server.report_index, Change::unreadable(Subject::Role, "INFO has no role"))),
        }
    }
    match &deployment.topology {
        Topology::Standalone => {
            for (server, role) in roles.iter().filter(|(_, role)| *role != ReportedRole::Primary) {
                let action = "run `REPLICAOF NO ONE` once it has the data that you want".to_owned();
                out.push((
                    server.report_index,
                    role_change(deployment, "primary", role).action(Action::Manual(action)),
                ));
            }
        }
        Topology::Replicated { primary } | Topology::Sentinel { primary, .. } => {
            if let Some(initial_primary) = deployment.nodes.get(*primary) {
                out.extend(
                    ReplicationComparison { model, deployment, initial_primary, roles: &roles, reports }
                        .compare(),
                );
            }
        }
        // Roles in a cluster are compared in `cluster.rs`.
        Topology::Cluster { .. } => {}
    }
    out
}

fn role_change(deployment: &Deployment, wanted: &str, role: &ReportedRole) -> Change {
    let wanted = ComparedValue::Text(wanted.to_owned());
    Change::new(Subject::Role, ChangeClass::Changed, wanted, role.to_value())
        .with_span(Some(deployment.name.span))
}

/// A primary and its replicas.
struct ReplicationComparison<'s> {
    model: &'s Model,
    deployment: &'s Deployment,
    initial_primary: &'s Node,
    roles: &'s [(ObservedServer<'s>, ReportedRole)],
    /// The differences of each server.
    reports: &'s [NodeReport<'s>],
}

impl ReplicationComparison<'_> {
    fn compare(&self) -> Vec<(usize, Change)> {
        // Without a primary, there is nothing to compare the others with.
        let Some(primary) = self.primary() else { return self.without_primary() };
        let mut out = Vec::new();
        let address = self.address(primary);
        let failed_over = primary.id != self.initial_primary.id;
        for (server, role) in self.roles {
            let is_primary = server.node.id == primary.id;
            let wanted = format!("replica of {address}");
            match role {
                ReportedRole::Primary if is_primary && failed_over => {
                    let (wanted, live) = (self.initial_role(server.node), role.to_value());
                    let note = format!(
                        "the initial primary was {}; a failover or a command has changed it",
                        self.initial_primary.id
                    );
                    let difference = Change::new(Subject::Role, ChangeClass::Expected, wanted, live);
                    out.push((
                        server.report_index,
                        difference.note(note).with_span(Some(self.deployment.name.span)),
                    ));
                }
                ReportedRole::Primary if is_primary => {}
                ReportedRole::Primary => {
                    let note = "there are two primaries, or the real one is down and this one is empty: compare their data first";
                    let action = Action::Manual(format!(
                        "save its writes, then run `REPLICAOF {address}` and `CONFIG REWRITE`"
                    ));
                    out.push((
                        server.report_index,
                        role_change(self.deployment, &wanted, role).action(action).note(note),
                    ));
                }
                ReportedRole::Replica { up, .. } if self.replicates_from(server, role, primary) => {
                    // If the primary is down, this explains the link, so report the link only if the primary answered.
                    let observed = self.roles.iter().find(|(server, _)| server.node.id == primary.id);
                    if let (false, Some((observed, _))) = (up, observed) {
                        out.push((server.report_index, self.link_down(&wanted, role, server, observed)));
                    } else if *up && failed_over && server.node.id == self.initial_primary.id {
                        let difference = Change::new(
                            Subject::Role,
                            ChangeClass::Expected,
                            ComparedValue::Text("primary".to_owned()),
                            role.to_value(),
                        );
                        let note = format!("{} is the primary now", primary.id);
                        out.push((
                            server.report_index,
                            difference.note(note).with_span(Some(self.deployment.name.span)),
                        ));
                    }
                }
                ReportedRole::Replica { .. } => {
                    let action = Action::Manual(format!(
                        "make sure that {} has all data, then run `REPLICAOF {address}` and `CONFIG REWRITE`: the replica drops its own data",
                        primary.id
                    ));
                    out.push((
                        server.report_index,
                        role_change(self.deployment, &wanted, role).action(action),
                    ));
                }
            }
        }
        out
    }

    /// The current primary: if several servers claim the role, the one with the most replicas, then the initial
    /// one. If no server has the role, one that could not be checked but has replicas.
    fn primary(&self) -> Option<&Node> {
        let replica_count = |node: &Node| {
            self.roles.iter().filter(|(server, role)| self.replicates_from(server, role, node)).count()
        };
        let primaries = self
            .roles
            .iter()
            .filter(|(_, role)| *role == ReportedRole::Primary)
            .map(|(server, _)| server.node);
        let best = primaries.max_by_key(|node| (replica_count(node), node.id == self.initial_primary.id));
        let answered = |node: &&Node| self.roles.iter().any(|(server, _)| server.node.id == node.id);
        let unchecked_nodes = self.deployment.nodes.iter().filter(|node| !answered(node));
        let unreachable =
            unchecked_nodes.filter(|node| replica_count(node) > 0).max_by_key(|node| replica_count(node));
        // A primary without replicas may have restarted empty. Do not choose it if the replicas still point to a server
        // that is down.
        best.filter(|node| replica_count(node) > 0 || unreachable.is_none()).or(unreachable)
    }

    /// Differences if no server of the deployment is a primary.
    fn without_primary(&self) -> Vec<(usize, Change)> {
        let all_answered = self.roles.len() == self.deployment.nodes.len();
        let mut out = Vec::new();
        for (server, role) in self.roles {
            if all_answered && server.node.id == self.initial_primary.id {
                let action =
                    Action::Manual("make one of them the primary: run `REPLICAOF NO ONE` on it".to_owned());
                out.push((
                    server.report_index,
                    role_change(self.deployment, "primary", role).action(action).note("there is no primary"),
                ));
            } else if let ReportedRole::Replica { host, port, .. } = role {
                let known = self.deployment.nodes.iter().any(|node| self.has_address(node, host, *port));
                if !known {
                    let note = "the spec seems to have no server at this address";
                    out.push((
                        server.report_index,
                        role_change(self.deployment, "primary, or replica of one", role).note(note),
                    ));
                }
            }
        }
        out
    }

    fn link_down(
        &self,
        wanted: &str,
        role: &ReportedRole,
        server: &ObservedServer<'_>,
        primary: &ObservedServer<'_>,
    ) -> Change {
        let difference = role_change(self.deployment, wanted, role);
        let is_replica = |host: &str, port| self.has_address(server.node, host, port);
        if is_syncing(&server.reported.info, &primary.reported.info, is_replica) {
            return mark_as_syncing(difference);
        }
        difference.action(broken_link_advice(self.deployment, server, primary, self.reports))
    }

    /// The role of a node at the first start.
    fn initial_role(&self, node: &Node) -> ComparedValue {
        let is_initial_primary = node.id == self.initial_primary.id;
        ComparedValue::Text(if is_initial_primary {
            "primary".into()
        } else {
            format!("replica of {}", self.address(self.initial_primary))
        })
    }

    /// The address of a node for `REPLICAOF`.
    fn address(&self, node: &Node) -> String {
        let announced = text_setting(self.deployment, node, "replica-announce-ip");
        let host = announced.unwrap_or_else(|| self.model.host(node.host).address.value.clone());
        let port = port_setting(self.deployment, node, "replica-announce-port");
        format!("{host} {}", port.unwrap_or_else(|| self.deployment.replication_port(node)))
    }

    /// Whether a server replicates from a node. If its address is not that of any node (a host name, another network),
    /// the replication ID decides.
    fn replicates_from(&self, server: &ObservedServer<'_>, role: &ReportedRole, node: &Node) -> bool {
        let ReportedRole::Replica { host, port, up, .. } = role else { return false };
        if self.has_address(node, host, *port) {
            return true;
        }
        let is_known = self.deployment.nodes.iter().any(|other| self.has_address(other, host, *port));
        let primary = self
            .roles
            .iter()
            .find(|(other, role)| other.node.id == node.id && *role == ReportedRole::Primary);
        let replication_id = |server: &ObservedServer<'_>| server.reported.info.get("master_replid").cloned();
        *up && !is_known
            && primary.is_some_and(|(primary, _)| {
                replication_id(primary).is_some_and(|id| Some(id) == replication_id(server))
            })
    }

    fn has_address(&self, node: &Node, host: &str, port: u16) -> bool {
        hosts(self.model, self.deployment, node).any(|known| same_host(&known, host))
            && ports(self.deployment, node).any(|known| known == port)
    }
}

/// What to do about a link that is down. The cause is probably the login, if it differs from the spec on either side.
pub(crate) fn broken_link_advice(
    deployment: &Deployment,
    replica: &ObservedServer<'_>,
    primary: &ObservedServer<'_>,
    reports: &[NodeReport<'_>],
) -> Action {
    let user = deployment.replication.as_ref().and_then(|login| login.user.as_ref());
    let user = user.map_or("default", |user| user.value.as_str());
    let is_replica_login = |change: &Change| match &change.subject {
        Subject::Setting(name) => {
            change.class.is_drift() && crate::change::REPLICATION_LOGIN.contains(&name.as_str())
        }
        _ => false,
    };
    // Additional users or passwords do not break a login.
    let is_primary_user = |change: &Change| match &change.subject {
        Subject::User(name) => change.class == ChangeClass::Changed && name == user,
        Subject::Setting(name) => change.class.is_drift() && name == "requirepass" && user == "default",
        _ => false,
    };
    let causes_on = |server: &ObservedServer<'_>, is_cause: &dyn Fn(&Change) -> bool| -> Vec<String> {
        let found = reports[server.report_index].differences().iter().filter(|change| is_cause(change));
        found.map(|change| format!("`{}` on {}", change.subject, server.node.id)).collect()
    };
    let mut causes = [causes_on(replica, &is_replica_login), causes_on(primary, &is_primary_user)].concat();
    causes.dedup();
    Action::Manual(if causes.is_empty() {
        "check the logs of both servers: an address, a password or a certificate may be wrong".to_owned()
    } else {
        format!("the primary probably refuses its login: first fix {}", causes.join(" and "))
    })
}

/// The note for a replica that is in its initial sync.
const SYNC_NOTE: &str = "it is copying the data of its primary (first sync)";

/// How many seconds a replica may take after its start to connect to its primary.
const STARTUP_GRACE_SECONDS: i64 = 10;

/// A link that is down because the replica is in its initial sync. This is an expected change.
pub(crate) fn mark_as_syncing(difference: Change) -> Change {
    let live = ComparedValue::Text(format!("{}, sync in progress", difference.wanted));
    let action = Action::Manual("nothing to do: wait until the replica has all data".to_owned());
    Change { class: ChangeClass::Expected, live, ..difference }.action(action).note(SYNC_NOTE)
}

/// Whether a replica is in its initial sync. It reports this only once data arrives. Before that, the
/// primary lists it as waiting, but only if its login succeeded.
pub(crate) fn is_syncing(
    replica: &InfoFields,
    primary: &InfoFields,
    is_replica: impl Fn(&str, u16) -> bool,
) -> bool {
    let is_receiving = replica.get("master_sync_in_progress").is_some_and(|state| state == "1");
    let seconds = |name: &str| replica.get(name).and_then(|text| text.parse::<i64>().ok());
    let times = seconds("uptime_in_seconds").zip(seconds("master_link_down_since_seconds"));
    // Before the first link, the down time is -1, or the time since 1970 on 6.x.
    let just_started =
        times.is_some_and(|(up, down)| up < STARTUP_GRACE_SECONDS && !(0..=up).contains(&down));
    // slave0:ip=10.0.1.12,port=6379,state=wait_bgsave,offset=0,lag=0
    let mut listed = primary.iter().filter(|(name, _)| name.starts_with("slave")).map(|(_, line)| line);
    is_receiving
        || just_started
        || listed.any(|line| {
            let part = |key: &str| line.split(',').find_map(|part| part.strip_prefix(key));
            let is_waiting = part("state=").is_some_and(|state| state != "online");
            let address = part("ip=").zip(part("port=").and_then(|port| port.parse().ok()));
            is_waiting && address.is_some_and(|(host, port)| is_replica(host, port))
        })
}

/// The address in `sentinel monitor`.
pub(crate) fn monitored_address(model: &Model, deployment: &Deployment, node: &Node) -> (String, u16) {
    (model.host(node.host).address.value.clone(), deployment.replication_port(node))
}

/// The hosts that others may know a server by.
pub(crate) fn hosts(model: &Model, deployment: &Deployment, node: &Node) -> impl Iterator<Item = String> {
    let announced = text_setting(deployment, node, "replica-announce-ip");
    std::iter::once(model.host(node.host).address.value.clone()).chain(announced)
}

/// The ports that others may know a server by.
pub(crate) fn ports(deployment: &Deployment, node: &Node) -> impl Iterator<Item = u16> {
    let number = |name| port_setting(deployment, node, name);
    let ports = [Some(node.port), number("port"), number("tls-port"), number("replica-announce-port")];
    ports.into_iter().flatten()
}

/// Whether two strings are the same host. Names are not resolved.
pub(crate) fn same_host(a: &str, b: &str) -> bool {
    match (a.parse::<IpAddr>(), b.parse::<IpAddr>()) {
        (Ok(a), Ok(b)) => a.to_canonical() == b.to_canonical(),
        _ => a.eq_ignore_ascii_case(b),
    }
}
