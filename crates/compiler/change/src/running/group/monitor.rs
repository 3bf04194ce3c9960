//! Compares how sentinels monitor each deployment: the address and the state of the primary, and the replicas and other
//! sentinels that they know. Their options are settings like any other.
//!
//! An *instance* is a server or sentinel as a sentinel lists it. A *part* names what a difference is about, such as
//! `address` or `replica cache-b`. [`monitor_commands`] builds the commands that make a sentinel monitor a
//! deployment.

use cachewright_live::{Instance, Monitored, MonitoredPeers, NodeState, ObservedSet, Role, SetMember};
use cachewright_model::peers::Endpoint;
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{AnyNode, ConfigValue, Deployment, Model, Monitor, Node, Server, Setting, User};
use cachewright_servers::catalog::sentinel::directive;
use cachewright_servers::names::{
    AUTH_PASS, AUTH_USER, DENY_SCRIPTS_RECONFIG, PARALLEL_SYNCS, REPLICA_ANNOUNCED,
};
use cachewright_servers::text::conf::quote_conf;
use cachewright_servers::value::Value;

use super::instances::{InstanceMatches, match_instances};
use super::roles::{may_break_login_of, monitored_address};
use super::states::StateIndex;
use crate::running::{NodeReport, serving};
use crate::state::DownFlags;
use crate::{Action, Change, ChangeClass, ComparedValue, ServerCommand, Severity, State, Subject};

/// Adds the differences for each deployment that a sentinel should monitor.
pub(crate) fn compare(model: &Model, states: &[(AnyNode<'_>, NodeState)], reports: &mut [NodeReport<'_>]) {
    let by_name = StateIndex::new(states);
    for (index, (node, state)) in states.iter().enumerate() {
        let AnyNode { deployment: set, server: Server { node: sentinel, .. } } = *node;
        let NodeState::Sentinel(reported) = state else { continue };
        let Some(Ok(monitored)) = &reported.observed.monitored else { continue };
        let mut found = Vec::new();
        for (deployment, primary, monitor) in model.monitored_deployments(set) {
            let Some(initial_primary) = deployment.nodes.get(primary) else { continue };
            let comparison = MonitorComparison {
                model,
                sentinel_set: set,
                sentinel,
                endpoint: Endpoint::from_node(model.host(node.host()), node),
                deployment,
                initial_primary,
                monitor,
                states: &by_name,
                servers: ObservedSet::from_spec(model, deployment, |node| by_name.observed(node)),
            };
            let monitored = monitored.get(&monitor.master_name);
            comparison.compare(monitored, &mut found);
            found.extend(monitored.and_then(|_| comparison.password_change(reports)));
        }
        if let Ok(differences) = &mut reports[index].outcome {
            differences.extend(found);
        }
    }
}

/// One sentinel's view of one deployment.
struct MonitorComparison<'s> {
    model: &'s Model,
    sentinel_set: &'s Deployment,
    sentinel: &'s Node,
    /// The sentinel's endpoint. The addresses that it reports are as seen from there.
    endpoint: Endpoint,
    deployment: &'s Deployment,
    initial_primary: &'s Node,
    monitor: &'s Monitor,
    states: &'s StateIndex<'s>,
    servers: ObservedSet<'s>,
}

/// The node that a sentinel considers to be the primary.
enum PrimaryMatch<'s> {
    Node(&'s Node),
    /// Probably one of the nodes, but host names cannot be compared with addresses.
    Unclear,
    /// None of the nodes.
    NotInSpec,
}

impl<'s> MonitorComparison<'s> {
    fn compare(&self, monitored: Option<&Monitored>, out: &mut Vec<Change>) {
        let Some(monitored) = monitored else {
            out.push(self.not_monitored_change());
            return;
        };
        let primary = self.known_primary(&monitored.primary);
        out.extend(self.compare_primary_address(&monitored.primary, &primary));
        out.extend(self.check_primary_state(&monitored.primary));
        let Some(peers) = &monitored.peers else { return };
        if let PrimaryMatch::Node(primary) = primary {
            self.compare_replicas(primary, peers, out);
        }
        self.compare_sentinels(peers, out);
        out.extend(self.check_failover_quorum(monitored));
    }

    /// Sets the sentinel's password again if its user changes on the servers. A sentinel does not show its password, and its
    /// open connections outlive the old one, so the mistake would only show at the next failover. On other platforms,
    /// a restart gives it the new password.
    fn password_change(&self, reports: &[NodeReport<'_>]) -> Option<Change> {
        if !self.deployment.platform.has_plain_files() {
            return None;
        }
        let settings = &self.monitor.settings;
        let login = self.sentinel_set.login_for(self.monitor);
        let password =
            settings.get(AUTH_PASS).and_then(Setting::secret).or(login.map(|login| &login.password.value))?;
        let user = settings.get(AUTH_USER).and_then(Setting::first_word);
        let user =
            user.or(login.and_then(|login| Some(login.user.as_ref()?.as_str()))).unwrap_or(DEFAULT_USER);
        let servers = reports.iter().filter(|report| report.node.owner() == self.deployment.owner());
        let changes_password = |change: &Change| {
            let is_about_passwords = change.access.as_ref().is_none_or(|access| {
                access.nopass.is_some()
                    || !access.added_passwords.is_empty()
                    || !access.removed_passwords.is_empty()
            });
            is_about_passwords && may_break_login_of(user, change)
        };
        if !servers.flat_map(NodeReport::differences).any(changes_password) {
            return None;
        }
        // A command would have to log in with the password that it replaces, and the spec no longer has that.
        let is_own_login = self.sentinel_set.admin().and_then(User::plain_password) == Some(password);
        let action = if is_own_login {
            let advice = "give the sentinels a new password before you revoke the old one: see `cachewright explain \
                          secrets#rotate-a-password`";
            Action::Manual(advice.to_owned())
        } else {
            let command = sentinel_set_command(&self.monitor.master_name, AUTH_PASS);
            Action::Commands(vec![command.password("", password)])
        };
        let live = ComparedValue::Text("(not shown)".to_owned());
        let change = Change::new(self.subject(AUTH_PASS), ChangeClass::Changed, ComparedValue::Secret, live)
            .note(format!("the user `{user}` changes on the servers. If the sentinels do not follow, the next failover may fail"))
            .with_span(Some(self.monitor.sentinel_set.span));
        Some(change.action(action))
    }

    /// The subject for a part of the monitored deployment.
    fn subject(&self, part: &str) -> Subject {
        Subject::watch(&self.monitor.master_name, Some(part))
    }

    fn changed(&self, part: &str, wanted: impl Into<String>, live: State) -> Change {
        Change::new(self.subject(part), ChangeClass::Changed, ComparedValue::Text(wanted.into()), live.into())
            .with_span(Some(self.monitor.sentinel_set.span))
    }

    fn not_monitored_change(&self) -> Change {
        let subject = Subject::watch(&self.monitor.master_name, None);
        Change::new(
            subject,
            ChangeClass::Changed,
            ComparedValue::Text("watched".to_owned()),
            ComparedValue::Absent,
        )
        .action(self.monitor_action(&[]))
        .with_span(Some(self.monitor.sentinel_set.span))
    }

    /// Commands that make the sentinel monitor the current primary with the options in the spec, after those in `preceding`.
    fn monitor_action(&self, preceding: &[ServerCommand]) -> Action {
        let primary = self.servers.undisputed_primary();
        let Some(primary) = primary.and_then(|primary| self.deployment.node(&primary.name)) else {
            let advice = "find out which server is the primary: there must be exactly one, and all servers must be \
            reachable. Then run this again";
            return Action::Manual(advice.to_owned());
        };
        let (host, port) = monitored_address(self.model, self.deployment, primary);
        let commands =
            monitor_commands(self.sentinel_set, self.sentinel, self.monitor, &host, &port.to_string());
        Action::Commands([preceding, &commands].concat())
    }

    fn known_primary(&self, instance: &Instance) -> PrimaryMatch<'s> {
        let member = self.servers.known_as(&self.endpoint, instance);
        if let Some(node) = member.and_then(|member| self.deployment.node(&member.name)) {
            return PrimaryMatch::Node(node);
        }
        let needs_dns =
            self.servers.members().iter().any(|member| member.endpoint.needs_dns_for(&instance.address()));
        if needs_dns { PrimaryMatch::Unclear } else { PrimaryMatch::NotInSpec }
    }

    /// Compares the address of the primary. A completed failover is an expected change.
    fn compare_primary_address(&self, instance: &Instance, primary: &PrimaryMatch<'_>) -> Option<Change> {
        let monitored = match primary {
            PrimaryMatch::Node(node) => node,
            PrimaryMatch::Unclear => return None,
            PrimaryMatch::NotInSpec => {
                let change =
                    self.address_change(self.initial_primary, instance).action(self.monitor_again_action());
                return Some(
                    change.severity(Severity::WritesFail).note("the spec has no server at this address"),
                );
            }
        };

        // The sentinel monitors a server that is not the primary. During a failover that is no drift, because it takes a
        // moment until every sentinel knows the new primary.
        if let Some(actual) = self.servers.primary().and_then(|primary| self.deployment.node(&primary.name))
            && actual.id != monitored.id
            && self.has_answered(actual)
            && self.has_answered(monitored)
            && !instance.is_failing_over
            && !self.servers.is_disputed()
        {
            let note = format!("{} is the primary, but this sentinel monitors another server", actual.id);
            // A second primary takes the writes, but loses them when it becomes a replica.
            let is_replica = self.servers.role(&monitored.id.0) != Some(Role::Primary);
            let severity = if is_replica { Severity::WritesFail } else { Severity::DataAtRisk };
            return Some(
                self.address_change(actual, instance)
                    .severity(severity)
                    .action(self.monitor_again_action())
                    .note(note),
            );
        }
        if monitored.id == self.initial_primary.id {
            return None;
        }
        let note =
            format!("the initial primary was {}; sentinels may choose another one", self.initial_primary.id);
        Some(Change {
            class: ChangeClass::Expected,
            ..self.address_change(self.initial_primary, instance).note(note)
        })
    }

    /// Reports that the sentinel monitors the address of `instance`, and not that of `wanted`.
    fn address_change(&self, wanted: &Node, instance: &Instance) -> Change {
        let (host, port) = monitored_address(self.model, self.deployment, wanted);
        self.changed("address", format!("{host} {port}"), State::Address(instance.address()))
    }

    /// Commands that make the sentinel forget the deployment, and then monitor its current primary.
    fn monitor_again_action(&self) -> Action {
        self.monitor_action(&[ServerCommand::new(["SENTINEL", "REMOVE", &self.monitor.master_name])])
    }

    fn has_answered(&self, node: &Node) -> bool {
        self.servers.role(&node.id.0).is_some()
    }

    /// Reports a primary that the sentinel cannot reach, or that is failing over.
    fn check_primary_state(&self, instance: &Instance) -> Option<Change> {
        if let Some(down) = serving::monitored_primary(&self.monitor.master_name, instance) {
            return Some(down.with_span(Some(self.monitor.sentinel_set.span)));
        }
        instance.is_failing_over.then(|| {
            let difference = self.changed("state", "up", State::FailingOver);
            Change { class: ChangeClass::Expected, ..difference }
        })
    }

    /// Reports the replicas that the sentinel does not know, cannot reach, or knows although they are not in the
    /// spec.
    fn compare_replicas(&self, primary: &Node, peers: &MonitoredPeers, out: &mut Vec<Change>) {
        let known = match &peers.replicas {
            Ok(known) => known,
            Err(error) => {
                out.push(Change::unreadable(self.subject("replicas"), format!("SENTINEL SLAVES: {error}")));
                return;
            }
        };
        let nodes: Vec<&Node> = self.deployment.nodes.iter().filter(|node| node.id != primary.id).collect();
        let declared = members_except(&self.servers, primary);
        let InstanceMatches { missing, extra, matched } =
            match_instances(&self.servers, &self.endpoint, known, &declared);
        let part = |node: &Node| format!("replica {}", node.id);
        for index in missing {
            if self.should_know_replica(nodes[index], primary) {
                out.push(self.missing_instance_change(&part(nodes[index])));
            }
        }
        for (instance, index) in matched {
            let check_failed = self.states.has_failed(&AnyNode::new(self.deployment, nodes[index]));
            out.extend(self.unreachable_instance_change(&part(nodes[index]), instance, check_failed));
        }
        out.extend(extra.into_iter().map(|instance| self.extra_instance_change("replica", instance)));
    }

    /// Whether a sentinel should know a replica. Not if the replica is not announced, or if a problem with it is
    /// reported already: it could not be checked, or does not replicate from the primary.
    fn should_know_replica(&self, node: &Node, primary: &Node) -> bool {
        let announced = node.config.setting(REPLICA_ANNOUNCED);
        if announced.is_some_and(|setting| setting.value == NOT_ANNOUNCED) {
            return false;
        }
        let declared = AnyNode::new(self.deployment, node);
        let Some(observed) = self.states.observed(&declared) else {
            return !self.states.has_failed(&declared);
        };
        let Some(role) = self.servers.role(&node.id.0) else { return false };
        let Some(upstream) = observed.upstream() else { return false };
        let Some(primary) = self.servers.member(&primary.id.0) else { return false };
        let may_replicate_from_primary = match role.primary() {
            Some(name) => name == primary.name,
            None => primary.endpoint.needs_dns_for(&upstream.address()),
        };
        !role.is_disconnected() && may_replicate_from_primary
    }

    /// Like [`Self::compare_replicas`], for the other sentinels.
    fn compare_sentinels(&self, peers: &MonitoredPeers, out: &mut Vec<Change>) {
        let known = match &peers.sentinels {
            Ok(known) => known,
            Err(error) => {
                let reason = format!("SENTINEL SENTINELS: {error}");
                out.push(Change::unreadable(self.subject("sentinels"), reason));
                return;
            }
        };
        let others: Vec<&Node> =
            self.sentinel_set.nodes.iter().filter(|peer| peer.id != self.sentinel.id).collect();
        // By address only: a sentinel's ID is not its run ID, and two may share one by mistake.
        let sentinels = ObservedSet::from_spec(self.model, self.sentinel_set, |_| None);
        let declared = members_except(&sentinels, self.sentinel);
        let InstanceMatches { missing, extra, matched } =
            match_instances(&sentinels, &self.endpoint, known, &declared);
        let part = |peer: &Node| format!("sentinel {}", peer.id);
        for index in missing {
            // If we cannot reach the other sentinel, or it does not monitor the deployment, this is reported already.
            let peer = AnyNode::new(self.sentinel_set, others[index]);
            let is_expected = match self.states.observed(&peer) {
                Some(observed) => observed.monitor(&self.monitor.master_name).is_some(),
                None => !self.states.has_failed(&peer),
            };
            if is_expected {
                out.push(self.missing_instance_change(&part(others[index])));
            }
        }
        for (instance, index) in matched {
            let check_failed = self.states.has_failed(&AnyNode::new(self.sentinel_set, others[index]));
            out.extend(self.unreachable_instance_change(&part(others[index]), instance, check_failed));
        }
        out.extend(extra.into_iter().map(|instance| self.extra_instance_change("sentinel", instance)));
    }

    /// A replica or a sentinel that this sentinel does not know.
    fn missing_instance_change(&self, part: &str) -> Change {
        let wanted = ComparedValue::Text("known".to_owned());
        let action = format!(
            "wait a minute. If that does not help, `SENTINEL RESET {}` makes this sentinel search again. Run that \
             command only while the primary is up, and on one sentinel at a time",
            quote_arg(&self.monitor.master_name)
        );
        Change::new(self.subject(part), ChangeClass::Changed, wanted, ComparedValue::Absent)
            .action(Action::Manual(action))
            .note("after its start, a sentinel needs a few seconds to find the others")
            .with_span(Some(self.monitor.sentinel_set.span))
    }

    /// A declared node that this sentinel considers down. `check_failed` is whether we could not read that node
    /// either, which is reported already.
    fn unreachable_instance_change(
        &self,
        part: &str,
        instance: &Instance,
        check_failed: bool,
    ) -> Option<Change> {
        if check_failed {
            return None;
        }
        let change = serving::unreachable_instance(self.subject(part), instance)?;
        Some(
            change
                .note("this sentinel cannot reach that node")
                .with_span(Some(self.monitor.sentinel_set.span)),
        )
    }

    /// A replica or a sentinel that is not in the spec. Sentinels never forget these on their own.
    fn extra_instance_change(&self, kind: &str, instance: &Instance) -> Change {
        let reset = format!("`SENTINEL RESET {}`", quote_arg(&self.monitor.master_name));
        let (live, action) = match DownFlags::from_instance(instance) {
            Some(down) => {
                let action = format!(
                    "run {reset} on one sentinel after the other to make them forget this {kind}. Do this only while \
                     the primary is up, and wait each time until the sentinel knows all replicas again"
                );
                (State::Down(down), action)
            }
            None => (
                State::Up,
                format!(
                    "add this {kind} to the spec, or stop it and then run {reset} on one sentinel after the other"
                ),
            ),
        };
        let subject = self.subject(&format!("{kind} {}:{}", instance.host, instance.port));
        Change::new(subject, ChangeClass::NotInSpec, ComparedValue::Absent, live.into())
            .action(Action::Manual(action))
            .with_span(Some(self.monitor.sentinel_set.span))
    }

    /// Whether there are enough sentinels for a failover. If the quorum differs, this is reported already.
    fn check_failover_quorum(&self, monitored: &Monitored) -> Option<Change> {
        let error = monitored.quorum_error()?;
        if !error.has_code("NOQUORUM") {
            return Some(Change::unreadable(self.subject("failover"), format!("SENTINEL CKQUORUM: {error}")));
        }
        let is_as_declared = monitored.quorum == usize::try_from(self.monitor.quorum.value).ok();
        is_as_declared.then(|| {
            self.changed("failover", "possible", State::FailoverImpossible)
                .severity(Severity::NoFailover)
                .note(error.to_string())
        })
    }
}

/// The commands that make a sentinel monitor the primary at an address, with the options in the spec.
pub fn monitor_commands(
    sentinel_set: &Deployment,
    sentinel: &Node,
    monitor: &Monitor,
    host: &str,
    port: &str,
) -> Vec<ServerCommand> {
    let name = monitor.master_name.as_str();
    let quorum = monitor.quorum.value.to_string();
    let mut commands = vec![ServerCommand::new(["SENTINEL", "MONITOR", name, host, port, &quorum])];
    // Settings of the deployment take precedence over the credentials of the sentinel set.
    let is_overridden = |option: &str| monitor.settings.get(option).is_some();
    if let Some(login) = sentinel_set.login_for(monitor) {
        if !is_overridden(AUTH_USER)
            && let Some(user) = &login.user
        {
            commands.push(ServerCommand::new(["SENTINEL", "SET", name, AUTH_USER, &user.value]));
        }
        if !is_overridden(AUTH_PASS) {
            commands.push(sentinel_set_command(name, AUTH_PASS).password("", &login.password.value));
        }
    }
    let target = sentinel_set.target;
    for setting in monitor.settings.list() {
        let facts =
            directive(target, &setting.name).and_then(|directive| directive.at(target.versions.first));
        let Some(option) = facts.and_then(|facts| facts.sentinel_set) else { continue };
        // `SENTINEL SET` refuses a `parallel-syncs` below 1, but a file may have it.
        // So it remains a difference until the sentinel restarts.
        let is_below_one = setting.number().is_some_and(|number| number < 1);
        if setting.name == PARALLEL_SYNCS && is_below_one {
            continue;
        }
        if let Some(secret) = setting.secret() {
            commands.push(sentinel_set_command(name, option).password("", secret));
        } else if scripts_allowed(sentinel) || !facts.is_some_and(|facts| facts.scripts_must_be_allowed) {
            commands.extend(setting.words.iter().map(|arguments| {
                let words = [sentinel_set_command(name, option).args, arguments.clone()].concat();
                ServerCommand { args: words, ..ServerCommand::default() }
            }));
        }
    }
    commands
}

/// `SENTINEL SET`, still without the value.
fn sentinel_set_command(master_name: &str, option: &str) -> ServerCommand {
    ServerCommand::new(["SENTINEL", "SET", master_name, option])
}

fn scripts_allowed(sentinel: &Node) -> bool {
    sentinel
        .config
        .sentinel_directive(DENY_SCRIPTS_RECONFIG)
        .is_some_and(|setting| setting.is(&Value::Bool(false)))
}

/// `replica-announced no`.
const NOT_ANNOUNCED: ConfigValue = ConfigValue::Known(Value::Bool(false));

/// The members other than `node`, in the order of the spec.
fn members_except<'m, 'a>(set: &'m ObservedSet<'a>, node: &Node) -> Vec<&'m SetMember<'a>> {
    set.members().iter().filter(|member| member.name != node.id.0).collect()
}

/// A name, quoted for redis-cli.
fn quote_arg(name: &str) -> String {
    quote_conf(name.as_bytes()).map_or_else(|_| name.to_owned(), std::borrow::Cow::into_owned)
}
