//! Compares running servers with a checked model, for `drift` and `apply`. The caller queries the servers.

pub mod certificate;
pub(crate) mod group;
mod notices;
mod server;
pub mod serving;

use std::borrow::Cow;
use std::collections::BTreeMap;

use cachewright_live::{Counters, Error, Identity, NodeState, SentinelState, ServerState};
use cachewright_model::spec::Date;
use cachewright_model::{AnyNode, Checked, Model, NodeKind, Origin, SecretSource, ServerConfig, SettingKey};
use cachewright_servers::names::{BIND, REPLICA_PRIORITY};
use cachewright_servers::value::Value;
use rayon::prelude::*;

use self::certificate::HostCertificates;
pub use self::group::monitor::monitor_commands;
pub use self::group::roles::OUTSIDE_LINK_ADVICE;
pub use self::server::{check_working_dir, compare_version, expect_options_of_units, hidden_settings};
use crate::{Action, Change, ChangeClass, SecretCache, Severity, Subject, managed};

/// The result of the comparison for one node.
#[derive(Debug, Clone)]
pub struct NodeReport<'m> {
    pub node: AnyNode<'m>,
    /// The differences, or why the node could not be checked.
    pub outcome: Result<Vec<Change>, Error>,
    /// Differences that a baseline accepts: `Baseline::apply` moves them here.
    pub accepted: Vec<AcceptedChange>,
    /// What the node has just reported, such as the memory in use. That shows whether a risk applies now.
    pub counters: Counters,
}

impl<'m> NodeReport<'m> {
    /// `state` is `None` if the node was not queried.
    pub fn new(node: AnyNode<'m>, state: Option<&NodeState>, outcome: Result<Vec<Change>, Error>) -> Self {
        let counters = state.and_then(NodeState::observed).map(|observed| observed.counters.clone());
        NodeReport { node, outcome, accepted: Vec::new(), counters: counters.unwrap_or_default() }
    }

    /// Its differences; empty if it could not be checked.
    pub fn differences(&self) -> &[Change] {
        self.outcome.as_deref().unwrap_or_default()
    }
}

/// A difference that a baseline accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AcceptedChange {
    pub difference: Change,
    pub reason: String,
    /// The last day on which it is accepted.
    pub until: Date,
}

/// What the comparison needs besides the spec and the states.
#[derive(Clone, Copy)]
pub struct DriftContext<'a> {
    /// The secrets that the spec refers to.
    pub secrets: &'a dyn SecretSource,
    /// The certificate files on the host. Only `apply` can read them, and it compares one node at a time.
    pub certificates: Option<HostCertificates<'a>>,
    /// The current time, for certificate expiry.
    pub now: time::OffsetDateTime,
}

/// Compares the states of nodes with the model: first each node alone, then what spans nodes (such as roles and what
/// the sentinels monitor), then the certificates. The reports are in the order of `states`.
pub fn compare<'m>(
    model: &'m Checked<Model>,
    states: &[(AnyNode<'m>, NodeState)],
    context: &DriftContext<'_>,
) -> Vec<NodeReport<'m>> {
    let secrets = SecretCache::new(context.secrets);
    let distinct = mark_duplicate_servers(states);
    let states = distinct.as_deref().unwrap_or(states);
    let report = |(node, state): &(AnyNode<'m>, NodeState)| {
        NodeReport::new(*node, Some(state), compare_node(model, node, state, &secrets))
    };
    let mut reports: Vec<NodeReport<'m>> = states.par_iter().map(report).collect();
    group::compare(model, states, &mut reports);
    group::monitor::compare(model, states, &mut reports);
    compare_certificates(model, states, &mut reports, context);
    for report in &mut reports {
        if let Ok(differences) = &mut report.outcome {
            if report.node.platform().has_plain_files() {
                let advice = "run `apply --no-ssh`, which changes this login on all sentinels in the order that keeps \
                              their quorum: see `cachewright explain secrets#logins-of-sentinels`";
                server::withhold_login_commands(
                    differences,
                    &report.node,
                    &Action::Manual(advice.to_owned()),
                );
            }
            differences.sort_by(|a, b| a.subject.cmp(&b.subject));
        }
    }
    reports
}

/// The differences of a node that do not depend on the state of others.
pub fn compare_alone(
    model: &Model,
    node: &AnyNode<'_>,
    state: &NodeState,
    context: &DriftContext<'_>,
) -> Result<Vec<Change>, Error> {
    let states = [(*node, state.clone())];
    let outcome = compare_node(model, node, state, &SecretCache::new(context.secrets));
    let mut reports = [NodeReport::new(*node, Some(state), outcome)];
    group::monitor::compare(model, &states, &mut reports);
    compare_certificates(model, &states, &mut reports, context);
    let [report] = reports;
    report.outcome
}

/// hold.sh gives a restarted replica the priority 0 until it has synced. A command that raises it would let Sentinel promote
/// old data.
fn expect_held_replica(changes: &mut [Change], node: &AnyNode<'_>, reported: &ServerState) {
    let is_held = node.deployment.is_monitored()
        && reported.config.number(REPLICA_PRIORITY) == Some(0)
        && reported.observed.upstream().is_some_and(|upstream| !upstream.is_up);
    for change in changes.iter_mut().filter(|change| is_held && change.is_setting(REPLICA_PRIORITY)) {
        change.class = ChangeClass::Expected;
        change.severity = Severity::Other;
        change.action = None;
        change.note = Some("it has not synced yet, so Sentinel must not promote it".to_owned());
    }
}

/// Compares a single node with the model. `group` has the checks that span nodes.
fn compare_node(
    model: &Model,
    node: &AnyNode<'_>,
    state: &NodeState,
    secrets: &SecretCache<'_>,
) -> Result<Vec<Change>, Error> {
    let unexpected = |identity: &Identity| Err(Error::UnknownServer(identity.to_string()));
    match (node.kind(), state) {
        (_, NodeState::Unknown(error)) => Err(error.clone()),
        (NodeKind::Server, NodeState::Server(reported)) if !reported.identity.is_sentinel => {
            if node.deployment.managed.is_some() {
                return Ok(managed::compare_endpoint(model, node, reported, secrets));
            }
            let mut changes = server::compare(
                model,
                node,
                &reported.identity,
                &reported.config,
                reported.observed.is_primary(),
                secrets,
            );
            // A server that refuses CONFIG GET would refuse CONFIG SET too.
            if reported.settings_error.is_some() {
                for change in
                    changes.iter_mut().filter(|change| matches!(change.subject, Subject::Setting(_)))
                {
                    change.action = None;
                }
            }
            expect_held_replica(&mut changes, node, reported);
            serving::add_changes(&mut changes, reported);
            Ok(changes)
        }
        (NodeKind::Sentinel, NodeState::Sentinel(reported)) if reported.identity.is_sentinel => {
            let config = with_bound_addresses(node, reported);
            let mut changes = server::compare(model, node, &reported.identity, &config, false, secrets);
            if let Some(Err(error)) = &reported.observed.monitored {
                changes.push(Change::unreadable(Subject::AllWatches, format!("SENTINEL MASTERS: {error}")));
            }
            Ok(changes)
        }
        (NodeKind::Memcached, NodeState::Memcached(reported)) => {
            Ok(server::compare(model, node, &reported.identity, &reported.config, true, secrets))
        }
        // Another kind of server answered than the spec has at this address.
        (_, NodeState::Server(reported)) => unexpected(&reported.identity),
        (_, NodeState::Sentinel(reported)) => unexpected(&reported.identity),
        (_, NodeState::Memcached(reported)) => unexpected(&reported.identity),
    }
}

/// The configuration of a sentinel, with the `bind` that its `INFO` shows. Our units and manifests restart a sentinel for
/// any edit, so only plain files can have another one.
fn with_bound_addresses<'s>(node: &AnyNode<'_>, reported: &'s SentinelState) -> Cow<'s, ServerConfig> {
    let mut config = Cow::Borrowed(&reported.config);
    if node.platform().has_plain_files()
        && let Some(addresses) = &reported.observed.bound_addresses
    {
        let value = Value::Addresses(addresses.iter().map(|address| address.as_bytes().to_vec()).collect());
        config.to_mut().set(
            &SettingKey::setting(&reported.config.target, BIND),
            vec![value],
            Origin::Reported,
        );
    }
    config
}

/// Finds nodes whose addresses reach the same process, which shows in an equal run ID. Returns a copy of `states` in
/// which those nodes have errors, because it is unclear which of them the process is. `None` if there are none.
fn mark_duplicate_servers<'m>(states: &[(AnyNode<'m>, NodeState)]) -> Option<Vec<(AnyNode<'m>, NodeState)>> {
    let mut by_run_id: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, (_, state)) in states.iter().enumerate() {
        if let Some(run_id) = state.observed().and_then(|observed| observed.run_id.as_deref()) {
            by_run_id.entry(run_id).or_default().push(index);
        }
    }
    let mut distinct: Option<Vec<(AnyNode<'m>, NodeState)>> = None;
    for indexes in by_run_id.into_values().filter(|indexes| indexes.len() > 1) {
        let all = distinct.get_or_insert_with(|| states.to_vec());
        for index in &indexes {
            let others = indexes.iter().filter(|other| *other != index).map(|other| states[*other].0.name());
            let others: Vec<String> = others.collect();
            let reason = format!(
                "this address reaches the same server as {}: check the addresses and `--via`",
                others.join(", ")
            );
            all[*index].1 = NodeState::Unknown(Error::UnknownServer(reason));
        }
    }
    distinct
}

/// Adds differences of the servers' certificates.
fn compare_certificates(
    model: &Model,
    states: &[(AnyNode<'_>, NodeState)],
    reports: &mut [NodeReport<'_>],
    context: &DriftContext<'_>,
) {
    for ((node, state), report) in states.iter().zip(reports) {
        if let Some(served) = state.certificate()
            && let Ok(differences) = &mut report.outcome
        {
            differences.extend(certificate::compare(model, node, served, context.certificates, context.now));
        }
    }
}
