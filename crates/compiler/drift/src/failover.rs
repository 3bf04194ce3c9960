//! Finds the differences that keep a deployment from failing over.
//!
//! The failover answer only says whether the servers as a whole would fail over. To find the cause, this asks again for
//! servers on which some of the differences are undone.

use std::collections::BTreeMap;

use cachewright_change::risks::is_harmless;
use cachewright_change::running::NodeReport;
use cachewright_change::{Change, ComparedValue, Severity, Subject};
use cachewright_live::NodeState;
use cachewright_model::failover::{Condition, Doubt};
use cachewright_model::users::{DEFAULT_USER, User, Users, UsersOrigin};
use cachewright_model::{
    AnyNode, Deployment, Model, Origin, SecretSource, ServerConfig, Setting, SettingKey, Topology,
};
use cachewright_servers::names::REQUIREPASS;

/// Whether each primary of a deployment would be replaced. It gets the states of the deployment's servers, followed by
/// those of their sentinels. `cachewright-analyze` has the evidence for that, so the caller supplies this.
pub type FailoverAnswers<'a> = &'a dyn Fn(&[(AnyNode<'_>, NodeState)]) -> Vec<Condition>;

/// A setting or user with a wrong value, on any number of servers.
type Suspect = (Subject, ComparedValue);

/// The positions of a deployment's nodes in `states`: first its servers, then their sentinels.
pub(crate) fn positions<'m>(
    model: &'m Model,
    states: &[(AnyNode<'m>, NodeState)],
) -> Vec<(&'m Deployment, Vec<usize>)> {
    let mut by_group: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (index, (node, _)) in states.iter().enumerate() {
        by_group.entry(node.group_dir()).or_default().push(index);
    }
    let of_deployment = |deployment: &'m Deployment| {
        let servers = by_group.get(&deployment.dir_name())?;
        let sentinels = model.sentinels_of(deployment).and_then(|set| by_group.get(&set.dir_name()));
        Some((deployment, servers.iter().chain(sentinels.into_iter().flatten()).copied().collect()))
    };
    model.servers().filter_map(of_deployment).collect()
}

/// Gives those differences the severity [`Severity::NoFailover`]. `reports` start with those of `states`.
pub(crate) fn mark_causes<'m>(
    model: &'m Model,
    secrets: &dyn SecretSource,
    answers: FailoverAnswers<'_>,
    states: &[(AnyNode<'m>, NodeState)],
    reports: &mut [NodeReport<'m>],
) {
    for (deployment, positions) in positions(model, states) {
        if !(deployment.is_monitored() || deployment.in_cluster()) || !deployment.has_replicas() {
            continue;
        }
        let mut suspects: Vec<Suspect> = Vec::new();
        let mut has_faulty_state = false;
        for report in positions.iter().map(|index| &reports[*index]) {
            for change in report.differences() {
                has_faulty_state |= is_faulty_state(deployment, change);
                suspects.extend(suspect(&report.node, change).filter(|found| !suspects.contains(found)));
            }
        }
        if suspects.is_empty() && !has_faulty_state {
            continue;
        }

        // The obstacles that remain if only the suspects that `keep` selects are left.
        let obstacles = |keep: &dyn Fn(&Suspect) -> bool| -> Vec<Doubt> {
            let undone = |index: &usize| undo(model, secrets, &states[*index], &reports[*index], keep);
            let doubts = answers(&positions.iter().map(undone).collect::<Vec<_>>())
                .into_iter()
                .filter_map(Result::err);
            doubts.filter(|doubt| doubt.obstacle().is_some()).collect()
        };
        let now = obstacles(&|_| true);
        if now.is_empty() {
            continue;
        }
        let of_state = obstacles(&|_| false);
        let mut causes = Vec::new();
        for one in &suspects {
            // It is a cause if it does harm alone, or together with others.
            let alone = obstacles(&|other| other == one).into_iter().find(|doubt| !of_state.contains(doubt));
            let cause = alone.or_else(|| {
                let without = obstacles(&|other| other != one);
                now.iter().find(|doubt| !without.contains(doubt)).cloned()
            });
            causes.extend(cause.map(|doubt| (one, doubt)));
        }

        for index in positions {
            let NodeReport { node, outcome: Ok(changes), .. } = &mut reports[index] else { continue };
            for change in changes {
                let cause = match suspect(node, change) {
                    Some(own) => causes.iter().find(|(other, _)| **other == own).map(|(_, doubt)| doubt),
                    None if is_faulty_state(deployment, change) => of_state.first(),
                    None => None,
                };
                if let Some(doubt) = cause {
                    let verb = if doubt.is_certain() { "would" } else { "may" };
                    change.raise(
                        Severity::NoFailover,
                        &format!("a failover {verb} not complete: {}", doubt.reason()),
                    );
                }
            }
        }
    }
}

fn suspect(node: &AnyNode<'_>, change: &Change) -> Option<Suspect> {
    let can_matter = match &change.subject {
        Subject::User(_) => true,
        Subject::Setting(name) => !is_harmless(&SettingKey::setting(node.target(), name)),
        _ => false,
    };
    (can_matter && change.class.is_drift() && node.deployment.is_server())
        .then(|| (change.subject.clone(), change.live.clone()))
}

/// Whether a difference is about the roles and links of `deployment`, or about what its sentinels know of it.
fn is_faulty_state(deployment: &Deployment, change: &Change) -> bool {
    change.class.is_drift()
        && match (&change.subject, &deployment.topology) {
            (Subject::Role | Subject::Cluster, _) => true,
            (Subject::Watch { primary, .. }, Topology::Sentinel { monitor, .. }) => {
                *primary == monitor.master_name
                    && matches!(change.live, ComparedValue::State(_) | ComparedValue::Absent)
            }
            _ => false,
        }
}

/// The state that a node would have with the values of the spec, except for the suspects that `keep` selects.
fn undo<'m>(
    model: &Model,
    secrets: &dyn SecretSource,
    (node, state): &(AnyNode<'m>, NodeState),
    report: &NodeReport<'_>,
    keep: &dyn Fn(&Suspect) -> bool,
) -> (AnyNode<'m>, NodeState) {
    let mut state = state.clone();
    let suspects = report.differences().iter().filter_map(|change| suspect(node, change));
    let undone: Vec<Suspect> = suspects.filter(|found| !keep(found)).collect();
    if let NodeState::Server(server) = &mut state
        && !undone.is_empty()
    {
        let config = &mut server.config;
        let wanted = ServerConfig::from_node(model, node, config.target, secrets);
        for (subject, _) in undone {
            match &subject {
                Subject::Setting(name) => {
                    let key = SettingKey::setting(&config.target, name);
                    config.insert(&key, Setting { origin: Origin::Reported, ..wanted.get(&key) });
                    if name == REQUIREPASS {
                        restore_user(config, &wanted, DEFAULT_USER);
                    }
                }
                Subject::User(name) => restore_user(config, &wanted, name),
                _ => {}
            }
        }
    }
    (*node, state)
}

fn restore_user(config: &mut ServerConfig, wanted: &ServerConfig, name: &str) {
    let others = config.users.known().iter().filter(|user| user.name.value != name);
    let mut users: Vec<User> = others.chain(wanted.users.get(name)).cloned().collect();
    users.sort_by(|a, b| a.name.value.cmp(&b.name.value));
    config.users = Users::new(UsersOrigin::Reported, users);
}
