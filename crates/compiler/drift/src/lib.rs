//! The command `drift`: it queries the servers, compares them with the spec, and applies the baseline.
//!
//! The queries are in `cachewright-live`, and the comparison in [`cachewright_change::running`].
//!
//! # Where to change what
//!
//! | to change | edit |
//! |---|---|
//! | accepted drift | `baseline/` |
//! | the reports; the commands that fix a difference | `report/`; `report/fix.rs` |
//! | the comparison of a server with its own file, or with its peers | the crate `cachewright-drift-url` |
//! | whether backups fail, or are overdue | `backups.rs` |
//! | whether the current roles break `survives` | `placement.rs` |
//! | whether Services and proxies lead to the primary | `clients.rs` |
//! | the severity of a setting or user | `severity.rs` in `cachewright-change` |
//! | which differences keep a deployment from failing over | `failover.rs` |
//! | the warnings about running versions | `versions.rs` |

pub mod audit;
mod backups;
pub mod baseline;
mod clients;
mod failover;
mod placement;
pub mod report;
mod rules;
mod totals;
mod versions;

use cachewright_change::managed::{Cache, OldSide};
use cachewright_change::running::{DriftContext, NodeReport};
use cachewright_change::{Action, Change, ServerCommand};
use cachewright_diagnostic::{Diagnostic, Diagnostics, Sources};
use cachewright_live::shell::renamed;
use cachewright_live::{
    ConnectionDetails, Error, FleetAccess, NodeState, ServiceError, connect_options, observe,
};
use cachewright_model::spec::{Date, Platform};
use cachewright_model::{
    AnyNode, Checked, Deployment, ExistingCache, Model, NoSecrets, Property, lower_cache,
};
use cachewright_servers::catalog::api::ApiError;

pub use self::backups::add_changes as add_backup_changes;
pub use self::clients::add_changes as add_client_changes;
pub use self::failover::FailoverAnswers;
pub use self::placement::add_changes as add_placement_changes;
pub use self::totals::DriftTotals;
use crate::baseline::Baseline;

#[derive(Clone, Copy)]
pub struct DriftOptions<'a> {
    pub baseline: Option<&'a Baseline>,
    pub today: Date,
    /// What the APIs of managed services report. Nodes on these platforms are compared with that, and are not queried.
    pub services: &'a [ServiceReport],
    pub failover_answers: FailoverAnswers<'a>,
}

/// The caches of one platform, or why they could not be read.
pub struct ServiceReport {
    pub platform: Platform,
    pub caches: Result<ReportedCaches, ApiError>,
}

pub struct ReportedCaches {
    pub caches: Vec<ExistingCache>,
    /// What the spans of `caches` point into.
    pub sources: Sources,
}

/// The result of [`detect`].
pub struct Drift<'m> {
    pub nodes: Vec<NodeReport<'m>>,
    /// In the same order as `nodes`.
    pub connection_details: Vec<ConnectionDetails>,
    pub version_warnings: Vec<Diagnostic>,
    /// Expired or stale entries. Their spans point into the baseline, not the spec.
    pub baseline_warnings: Vec<Diagnostic>,
    /// What each queried server has answered.
    pub states: Vec<(AnyNode<'m>, NodeState)>,
    /// How each of `states` differs from the spec, before a baseline accepts anything. `apply` would start from these.
    pub server_reports: Vec<NodeReport<'m>>,
}

/// Queries the selected nodes and compares them with the model. Calls `on_done` as each node finishes.
pub fn detect<'m>(
    model: &'m Checked<Model>,
    selected: &[AnyNode<'m>],
    access: &FleetAccess<'_>,
    DriftOptions { baseline, today, services, failover_answers }: DriftOptions<'_>,
    on_done: impl Fn() + Sync,
) -> Drift<'m> {
    // The API of a managed service has already reported on its nodes. Only the others are queried.
    let service = |node: &AnyNode<'_>| services.iter().find(|report| report.platform == node.platform());
    let (reported, queried): (Vec<AnyNode<'m>>, Vec<_>) =
        selected.iter().partition(|node| service(node).is_some());
    let states = observe(model, &queried, access, on_done);
    let context =
        DriftContext { secrets: access.secrets, certificates: None, now: time::OffsetDateTime::now_utc() };
    let mut nodes = cachewright_change::running::compare(model, &states, &context);
    placement::add_changes(model, access, &states, &mut nodes);
    let server_reports = nodes.clone();

    for report in &mut nodes {
        if let Ok(changes) = &mut report.outcome {
            restart_if_disabled(&report.node, changes);
        }
    }
    for node in reported {
        let Some(report) = service(&node) else { continue };
        let outcome = compare_reported(node.deployment, report).map_err(Error::Service);
        nodes.push(NodeReport::new(node, None, outcome));
    }
    failover::mark_causes(model, access.secrets, failover_answers, &states, &mut nodes);
    backups::add_changes(model, access, &states, &|nodes| connect_options(model, nodes, access), &mut nodes);
    clients::add_changes(model, access, &states, &mut nodes);

    let baseline_warnings = match baseline {
        Some(baseline) => baseline.apply(model, &mut nodes, today),
        None => Vec::new(),
    };
    let version_warnings = versions::version_warnings(model, today, &states);
    let connection_details =
        nodes.iter().map(|report| ConnectionDetails::new(model, &report.node, access)).collect();
    Drift { nodes, connection_details, version_warnings, baseline_warnings, states, server_reports }
}

/// A change needs a restart if `rename-command` has disabled its command.
pub fn restart_if_disabled(node: &AnyNode<'_>, changes: &mut [Change]) {
    let is_disabled =
        |command: &ServerCommand| renamed(node, &command.args).first().is_some_and(String::is_empty);
    for change in changes {
        if matches!(&change.action, Some(Action::Commands(commands)) if commands.iter().any(is_disabled)) {
            change.action = Some(Action::Restart);
        }
    }
}

/// Finds the one cache of a managed service that a deployment describes.
fn find_cache<'s>(
    deployment: &Deployment,
    platform: Platform,
    caches: &'s [ExistingCache],
) -> Result<&'s ExistingCache, ServiceError> {
    let subscription = deployment.spec.managed.as_ref().and_then(|details| details.subscription);
    let matching = caches.iter().filter(|cache| {
        // The subscription only rules a cache out if both sides state one.
        let is_in_subscription = subscription
            .zip(cache.details.subscription)
            .is_none_or(|(wanted, actual)| wanted.value == actual.value);
        cache.is_server
            && cache.platform == platform
            && cache.name.eq_ignore_ascii_case(&deployment.name)
            && is_in_subscription
    });
    match matching.collect::<Vec<_>>()[..] {
        [cache] => Ok(cache),
        [] => Err(ServiceError::NotFound(platform)),
        _ if subscription.is_none() && platform.has(Property::Subscription) => {
            Err(ServiceError::AmbiguousSubscription)
        }
        _ => Err(ServiceError::Ambiguous),
    }
}

/// Compares a deployment with what the API of its managed service reports.
fn compare_reported(deployment: &Deployment, report: &ServiceReport) -> Result<Vec<Change>, ServiceError> {
    let ReportedCaches { caches, sources } = report.caches.as_ref().map_err(Clone::clone)?;
    let cache = find_cache(deployment, report.platform, caches)?;

    // Turn the API's report into a deployment, so that both sides have the same form.
    let mut diagnostics = Diagnostics::default();
    let model = lower_cache(cache, sources, &mut diagnostics);
    let reported = model.deployments.first().and_then(|reported| Cache::new(reported, &NoSecrets));
    // Lints do not matter here. Any other diagnostic means that the report is invalid.
    let error = diagnostics.iter().find(|diagnostic| !diagnostic.rule.is_lint());
    match (reported, Cache::new(deployment, &NoSecrets), error) {
        (Some(reported), Some(wanted), None) => {
            let mut changes = Vec::from_iter(cache.outage.map(cachewright_change::managed::outage));
            changes.extend(cachewright_change::managed::compare(reported, wanted, OldSide::Reported));
            Ok(changes)
        }
        _ => Err(ServiceError::InvalidReport { title: error.map(|error| error.title.clone()) }),
    }
}
