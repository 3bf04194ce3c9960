//! Compares the roles of a deployment's servers: which one is the primary, and whether the others replicate from it.
//!
//! The spec only names the initial primary. After a failover another server is the primary, which is an
//! expected change, unless the rendered files have the roles.

use cachewright_live::{Link, MAX_SILENCE_SECONDS, ObservedSet, Role, ServerState, SetProblem};
use cachewright_model::peers::Address;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{Deployment, Model, Node, Topology};
use cachewright_render::{conf_file_name, replica_address};
use cachewright_servers::names::{REPL_PING_REPLICA_PERIOD, REQUIREPASS};

use crate::running::NodeReport;
use crate::{Action, Change, ChangeClass, ComparedValue, ServerCommand, Severity, State, Subject};

/// What to do about a replica that has no link to a primary outside the spec. Only the replica connects there.
pub const OUTSIDE_LINK_ADVICE: &str = "see the log of the replica: the address, the login or TLS may be wrong. If the \
    primary forbids `PSYNC`, as most managed services do, remove `replica-of`, and copy the keys with `cachewright \
    restore --from`";

/// For a server that should be the primary, but replicates from one outside the spec.
const CUT_OVER: &str = "to cut over, run `apply`. To stay a replica, name the primary in `replica-of`";

/// In seconds, for a server that hides its settings.
const DEFAULT_PING_PERIOD: u64 = 10;

/// A server that answered.
#[derive(Clone, Copy)]
pub(crate) struct ObservedServer<'s> {
    /// The index of its `NodeReport` in the `reports` that the functions here get.
    pub(crate) report_index: usize,
    pub(crate) node: &'s Node,
    pub(crate) reported: &'s ServerState,
}

impl ObservedServer<'_> {
    /// The role that it reports, for the report.
    fn live_role(&self, role: &Role) -> ComparedValue {
        let Some(upstream) = self.reported.observed.upstream() else {
            return ComparedValue::Primary;
        };
        let primary = Address::new(&upstream.host, upstream.port);
        ComparedValue::Replica { primary, is_link_down: role.is_disconnected() }
    }
}

/// Compares the roles of a deployment's servers. Returns each difference with the index of its node in `reports`.
pub(crate) fn compare(
    model: &Model,
    deployment: &Deployment,
    servers: &[ObservedServer<'_>],
    set: &ObservedSet<'_>,
    reports: &[NodeReport<'_>],
) -> Vec<(usize, Change)> {
    let mut out = Vec::new();
    let mut roles: Vec<(ObservedServer<'_>, Role)> = Vec::new();
    for server in servers {
        match set.role(&server.node.id.0) {
            Some(role) => roles.push((*server, role)),
            None => out.push((server.report_index, Change::unreadable(Subject::Role, "INFO has no role"))),
        }
    }
    if let Some(primary) = &deployment.replica_of {
        for (server, role) in &roles {
            let difference = compare_with_outside_primary(deployment, primary, set, server, role);
            out.extend(difference.map(|difference| (server.report_index, difference)));
        }
        return out;
    }
    match &deployment.topology {
        Topology::Standalone => {
            for (server, role) in roles.iter().filter(|(_, role)| *role != Role::Primary) {
                let difference = role_change(deployment, "primary", server.live_role(role));
                let difference = difference.severity(Severity::WritesFail);
                out.push((server.report_index, difference.action(Action::Manual(CUT_OVER.to_owned()))));
            }
        }
        Topology::Replicated { primary } | Topology::Sentinel { primary, .. } => {
            if let Some(initial_primary) = deployment.nodes.get(*primary) {
                let roles = &roles;
                out.extend(
                    ReplicationComparison { model, deployment, initial_primary, set, roles, reports }
                        .compare(),
                );
            }
        }
        // Roles in a cluster are compared in `cluster.rs`.
        Topology::Cluster { .. } => {}
    }
    out
}

/// Compares the role of a server whose deployment has `replica-of`.
fn compare_with_outside_primary(
    deployment: &Deployment,
    primary: &Address,
    set: &ObservedSet<'_>,
    server: &ObservedServer<'_>,
    role: &Role,
) -> Option<Change> {
    let name = format!("{} {}", primary.host, primary.port);
    let difference = role_change(deployment, &format!("replica of {name}"), server.live_role(role));
    if !server.reported.observed.replicates_from(primary) {
        let action = "after a cut-over, remove `replica-of` from the spec. Otherwise run `apply`, which replaces the keys \
                      of this server";
        return Some(difference.action(Action::Manual(action.to_owned())));
    }
    explain_link(difference, set, name, server, || Action::Manual(OUTSIDE_LINK_ADVICE.to_owned()))
}

fn role_change(deployment: &Deployment, wanted: &str, live: ComparedValue) -> Change {
    let wanted = ComparedValue::Text(wanted.to_owned());
    Change::new(Subject::Role, ChangeClass::Changed, wanted, live).with_span(Some(deployment.name.span))
}

/// A primary and its replicas.
struct ReplicationComparison<'s> {
    model: &'s Model,
    deployment: &'s Deployment,
    initial_primary: &'s Node,
    set: &'s ObservedSet<'s>,
    roles: &'s [(ObservedServer<'s>, Role)],
    /// The differences of each server.
    reports: &'s [NodeReport<'s>],
}

impl ReplicationComparison<'_> {
    fn compare(&self) -> Vec<(usize, Change)> {
        let primary = self.set.primary().and_then(|primary| self.deployment.node(&primary.name));
        let is_disputed = self.set.is_disputed();
        let mut differences = Vec::new();
        for (server, role) in self.roles {
            let difference = match primary {
                _ if is_disputed => self.rival(role),
                Some(primary) => self.compare_with_primary(server, role, primary),
                None => self.compare_without_primary(server, role),
            };
            differences.extend(difference.map(|difference| (server.report_index, difference)));
        }
        differences
    }

    /// Compares one server's role, given that `primary` is the current primary. `None` if the role is as in the spec.
    fn compare_with_primary(
        &self,
        server: &ObservedServer<'_>,
        role: &Role,
        primary: &Node,
    ) -> Option<Change> {
        let address = self.address(primary);
        let should_be_replica =
            || role_change(self.deployment, &format!("replica of {address}"), server.live_role(role));
        let is_initial_primary = server.node.id == self.initial_primary.id;
        match SetProblem::from_role(&server.node.id.0, role, Some(&primary.id.0)) {
            Some(SetProblem::SecondPrimary) => {
                Some(self.second_primary(should_be_replica(), server, primary))
            }
            Some(SetProblem::WrongPrimary) => {
                let action = format!(
                    "make sure that {} has all data, then run `REPLICAOF {address}` and `CONFIG REWRITE`: the replica \
                     drops its own data",
                    primary.id
                );
                Some(should_be_replica().severity(Severity::DataAtRisk).action(Action::Manual(action)))
            }
            _ if let Some(change) = self.broken_link(should_be_replica(), server, primary) => Some(change),
            _ if self.has_lost_all_replicas(server) => Some(self.lone_primary()),
            _ if primary.id == self.initial_primary.id => None,
            _ if *role == Role::Primary => Some(self.new_primary(server)),
            _ if is_initial_primary => Some(
                self.expected_change(server, role, "primary")
                    .note(format!("{} is the primary now", primary.id)),
            ),
            _ => None,
        }
    }

    /// Completes the difference of a replica that does not get the writes of `primary`. `None` if it does.
    fn broken_link(&self, change: Change, server: &ObservedServer<'_>, primary: &Node) -> Option<Change> {
        // That the primary is down is reported already, and explains the link.
        if self.report_of(primary).is_some_and(|report| report.outcome.is_err()) {
            return None;
        }
        let advice = || broken_link_advice(self.deployment, server, self.observed(primary), self.reports);
        explain_link(change, self.set, self.address(primary), server, advice)
    }

    /// `None` if the node was not selected.
    fn report_of(&self, node: &Node) -> Option<&NodeReport<'_>> {
        self.reports.iter().find(|report| std::ptr::eq(report.node.node, node))
    }

    /// Whether a primary has no replica, which only shows here because the others were not selected.
    fn has_lost_all_replicas(&self, server: &ObservedServer<'_>) -> bool {
        let observed = &server.reported.observed;
        let mut others = self.deployment.nodes.iter().filter(|node| node.id != server.node.id).peekable();
        observed.is_primary()
            && !observed
                .replicas()
                .iter()
                .any(|replica| replica.is_online && replica.lag_seconds <= Some(MAX_SILENCE_SECONDS))
            && others.peek().is_some()
            && others.all(|node| self.report_of(node).is_none())
    }

    fn lone_primary(&self) -> Change {
        role_change(self.deployment, "a primary with replicas", State::WithoutReplicas.into())
            .severity(Severity::DataAtRisk)
            .note("its writes have no copy, and another server may have replaced it")
            .action(Action::Manual("check the whole deployment, and not only this node".to_owned()))
    }

    /// Reports each of several primaries, if any of them may have writes that the others lack. It names no command, because
    /// `REPLICAOF` drops those writes.
    fn rival(&self, role: &Role) -> Option<Change> {
        let advice = "find out which one your clients write to, and back up the others before you make them its replicas: \
                      see `cachewright explain several-primaries`";
        (*role == Role::Primary).then(|| {
            role_change(self.deployment, "the only primary, or a replica", ComparedValue::Primary)
                .severity(Severity::DataAtRisk)
                .note("there are several primaries, and each may have writes that the others lack")
                .action(Action::Manual(advice.to_owned()))
        })
    }

    /// `None` if the node did not answer.
    fn observed(&self, node: &Node) -> Option<&ObservedServer<'_>> {
        self.roles.iter().map(|(server, _)| server).find(|server| server.node.id == node.id)
    }

    /// Completes the difference of a server that acts as a primary, although `primary` is the real one.
    fn second_primary(&self, change: Change, server: &ObservedServer<'_>, primary: &Node) -> Change {
        let note = if self.deployment.is_monitored() && self.deployment.platform.has_plain_files() {
            "a server starts as a primary on a new file. The sentinels make it a replica within 20 seconds, unless \
             they do not know it yet"
        } else {
            "there are two primaries, or the real primary is down and this server is empty: compare their data first"
        };
        let Address { host, port } = replica_address(self.model, self.deployment, primary);
        let observed = &server.reported.observed;
        let has_nothing_to_lose =
            !observed.has_keys() && !observed.is_loading && observed.replicas().is_empty();
        let action = if has_nothing_to_lose && self.observed(primary).is_some() {
            let replicate = ServerCommand::new(["REPLICAOF", &host, &port.to_string()]);
            Action::Commands(vec![replicate, ServerCommand::new(["CONFIG", "REWRITE"])])
        } else {
            Action::Manual(format!(
                "save the writes that only this server has, then send it `REPLICAOF {host} {port}` and `CONFIG REWRITE`"
            ))
        };
        change.severity(Severity::DataAtRisk).action(action).note(note)
    }

    /// Reports the current primary after a failover. That is only drift if the rendered files would undo it.
    fn new_primary(&self, server: &ObservedServer<'_>) -> Change {
        let old = &self.initial_primary.id;
        let wanted = format!("replica of {}", self.address(self.initial_primary));
        let change = self.expected_change(server, &Role::Primary, &wanted);
        if !self.deployment.has_roles_in_files() {
            return change.note(format!(
                "the initial primary was {old}; a failover or a command has changed the primary"
            ));
        }
        let file = conf_file_name(self.deployment.target.engine).to_owned();
        let action = format!(
            "in the spec, make {} the `initial-primary` and list {old} under `replicas`. Then render the files again",
            server.node.id
        );
        Change { subject: Subject::File(file), class: ChangeClass::Changed, ..change }
            .severity(Severity::DataAtRisk)
            .note("the rendered files are outdated: installing them makes this primary a replica, which loses writes")
            .action(Action::Manual(action))
    }

    /// A role that differs from the initial one after a failover, which is not drift.
    fn expected_change(&self, server: &ObservedServer<'_>, role: &Role, wanted: &str) -> Change {
        Change {
            class: ChangeClass::Expected,
            ..role_change(self.deployment, wanted, server.live_role(role))
        }
    }

    /// Compares one server's role if no current primary was found.
    fn compare_without_primary(&self, server: &ObservedServer<'_>, role: &Role) -> Option<Change> {
        let changed = |wanted: &str| role_change(self.deployment, wanted, server.live_role(role));
        let all_answered = self.roles.len() == self.deployment.nodes.len();
        // A server that did not answer may be the primary. If all did, report the lack once, on the initial primary.
        if all_answered && server.node.id == self.initial_primary.id {
            let action = if matches!(role, Role::Replica { primary: None, link: Link::Up }) {
                CUT_OVER
            } else {
                "run `REPLICAOF NO ONE` on the node with the highest `master_repl_offset`"
            };
            return Some(
                changed("primary")
                    .severity(Severity::WritesFail)
                    .action(Action::Manual(action.to_owned()))
                    .note("there is no primary"),
            );
        }
        // The address that it replicates from belongs to no known server.
        matches!(role, Role::Replica { primary: None, .. }).then(|| {
            changed("primary, or replica of one")
                .severity(Severity::DataAtRisk)
                .note("the spec seems to have no server at this address")
        })
    }

    /// The address of a node as `REPLICAOF` takes it: `HOST PORT`.
    fn address(&self, node: &Node) -> String {
        let Address { host, port } = replica_address(self.model, self.deployment, node);
        format!("{host} {port}")
    }
}

/// Completes the difference of a replica that lacks the data of its primary, or gets no more of it. `None` for any other
/// server. `primary_name` is how the report names its primary, and `advice` is for a link that is broken.
///
/// A sync ends by itself, but counts as drift too: until then, a reboot of the primary loses keys.
pub(super) fn explain_link(
    difference: Change,
    set: &ObservedSet<'_>,
    primary_name: String,
    replica: &ObservedServer<'_>,
    advice: impl FnOnce() -> Action,
) -> Option<Change> {
    let name = &replica.node.id.0;
    let difference = difference.severity(Severity::DataAtRisk);
    let wait =
        || Action::Manual("wait until the replica has all data, and leave its primary running".to_owned());
    Some(match set.role(name)?.link()? {
        Link::Syncing => Change { live: State::Syncing(primary_name).into(), ..difference }
            .action(wait())
            .note("its primary has the only complete copy of the keys"),
        Link::Down if replica.reported.observed.is_connecting() => difference
            .action(wait())
            .note("the replica has just started, and has not connected to its primary yet"),
        Link::Down => difference.action(advice()),
        Link::Lagging | Link::Up => {
            set.silence(
                name,
                replica.reported.config.number_as(REPL_PING_REPLICA_PERIOD).unwrap_or(DEFAULT_PING_PERIOD),
            )?;
            let advice = "check the network between the two servers, and whether one of them is overloaded";
            Change { live: State::CutOff(primary_name).into(), ..difference }
                .action(Action::Manual(advice.to_owned()))
                .note("the link is open, but has been silent for too long, so the replica may lack the last writes")
        }
    })
}

/// What to do about a link that is down. The cause is probably the login, if it differs from the spec on either side.
pub(super) fn broken_link_advice(
    deployment: &Deployment,
    replica: &ObservedServer<'_>,
    primary: Option<&ObservedServer<'_>>,
    reports: &[NodeReport<'_>],
) -> Action {
    let user = deployment.replication_user().unwrap_or(DEFAULT_USER);
    let mut causes = Vec::new();
    for change in reports[replica.report_index].differences() {
        if changes_replication_login(change) {
            causes.push(format!("`{}` on {}", change.subject, replica.node.id));
        }
    }
    if let Some(primary) = primary {
        let changes = reports[primary.report_index].differences().iter();
        let breaking = changes.filter(|change| may_break_login_of(user, change));
        causes.extend(breaking.map(|change| format!("`{}` on {}", change.subject, primary.node.id)));
    }
    causes.dedup();
    Action::Manual(if causes.is_empty() {
        "check the logs of both servers: an address, a password or a certificate may be wrong".to_owned()
    } else {
        format!("the primary probably refuses the replica's login: first fix {}", causes.join(" and "))
    })
}

/// Whether a replica logs in to its primary in another way than the spec says.
fn changes_replication_login(change: &Change) -> bool {
    change.class.is_drift() && crate::REPLICATION_LOGIN.iter().any(|name| change.is_setting(name))
}

/// Whether a difference on a primary can keep `user` from logging in. Additional users or passwords cannot.
pub(super) fn may_break_login_of(user: &str, change: &Change) -> bool {
    match &change.subject {
        Subject::User(name) => change.class == ChangeClass::Changed && name == user,
        Subject::Setting(name) => change.class.is_drift() && name == REQUIREPASS && user == DEFAULT_USER,
        _ => false,
    }
}

/// The address in `sentinel monitor`.
pub(crate) fn monitored_address(model: &Model, deployment: &Deployment, node: &Node) -> (String, u16) {
    (model.host(node.host).address.value.clone(), deployment.replication_port(node))
}
