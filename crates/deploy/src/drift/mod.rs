//! The steps of `drift`: query the servers, compare them with the spec, and apply the baseline.

pub mod baseline;
pub mod report;

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_live::redis_cloud::CloudError;
use cachewright_live::{ConnectionDetails, Error, FleetAccess, ServiceError, observe};
use cachewright_model::spec::{Date, Platform};
use cachewright_model::{AnyNode, Checked, Deployment, Model};
use cachewright_scan::Stack;
use cachewright_scan::existing::managed;

use crate::change;
use crate::change::managed::OldSide;
use crate::change::{Change, DriftContext, NodeReport};
use crate::drift::baseline::Baseline;
use crate::plan::{self, Step};

#[derive(Clone, Copy)]
pub struct DriftOptions<'a> {
    pub baseline: Option<&'a Baseline>,
    pub today: Date,
    /// What the APIs of managed services report. They are then not asked at their endpoints.
    pub services: &'a [ServiceReport],
}

/// The caches of one platform, or why they could not be read.
pub struct ServiceReport {
    pub platform: Platform,
    pub caches: Result<Stack, CloudError>,
}

pub struct Drift<'m> {
    pub nodes: Vec<NodeReport<'m>>,
    /// In the same order as `nodes`.
    pub connection_details: Vec<ConnectionDetails>,
    pub version_warnings: Vec<Diagnostic>,
    /// Their spans point into the baseline, not the spec.
    pub baseline_warnings: Vec<Diagnostic>,
    /// What `apply` would do about the differences.
    pub steps: Vec<Step>,
}

/// Queries the selected nodes and compares them with the model. Calls `on_done` as each node finishes.
pub fn detect<'m>(
    model: &'m Checked<Model>,
    selected: &[AnyNode<'m>],
    access: &FleetAccess<'_>,
    DriftOptions { baseline, today, services }: DriftOptions<'_>,
    on_done: impl Fn(),
) -> Drift<'m> {
    let service = |node: &AnyNode<'_>| services.iter().find(|report| report.platform == node.platform());
    let (reported, queried): (Vec<_>, Vec<_>) = selected.iter().partition(|node| service(node).is_some());
    let states = observe(model, &queried, access, on_done);
    let context = DriftContext {
        secrets: access.secrets,
        certificate_file: None,
        now: time::OffsetDateTime::now_utc(),
    };
    let mut nodes = change::compare(model, &states, &context);
    // Before the managed caches are added, because it pairs each report with one of `states`.
    let steps = plan::for_drift(model, &states, &nodes);
    nodes.extend(reported.into_iter().filter_map(|node: AnyNode<'m>| {
        Some(NodeReport {
            node,
            outcome: compare_reported(node.deployment, service(&node)?).map_err(Error::Service),
            accepted: Vec::new(),
        })
    }));
    Drift {
        steps,
        baseline_warnings: baseline
            .map(|baseline| baseline.apply(model, &mut nodes, today))
            .unwrap_or_default(),
        version_warnings: change::version_warnings(model, today, &states),
        connection_details: nodes
            .iter()
            .map(|report| ConnectionDetails::new(model, &report.node, access))
            .collect(),
        nodes,
    }
}

fn compare_reported(deployment: &Deployment, report: &ServiceReport) -> Result<Vec<Change>, ServiceError> {
    let stack = report.caches.as_ref().map_err(Clone::clone)?;
    let subscription = |deployment: &Deployment| Some(deployment.spec.managed.as_ref()?.subscription?.value);
    let named = stack
        .caches
        .iter()
        .filter(|cache| cache.is_server && cache.name.eq_ignore_ascii_case(&deployment.name));
    let lower = |cache| {
        let mut diagnostics = Diagnostics::default();
        let found = managed::lower(cache, &stack.sources, &mut diagnostics)
            .and_then(|mut model| model.deployments.pop());
        match (found, diagnostics.iter().find(|diagnostic| !diagnostic.rule.is_lint())) {
            (Some(found), None) => Ok((cache, found)),
            (_, error) => Err(ServiceError::InvalidReport { title: error.map(|error| error.title.clone()) }),
        }
    };
    let mut found = named.map(lower).collect::<Result<Vec<_>, _>>()?;
    found.retain(|(_, other)| {
        subscription(deployment).is_none_or(|id| subscription(other).is_none_or(|other| other == id))
    });
    match found.as_slice() {
        [(cache, reported)] => Ok(change::managed::compare(
            reported,
            deployment,
            OldSide::Reported(&|name| cache.is_unknown(name)),
        )),
        [] => Err(ServiceError::NotFound(report.platform)),
        _ => Err(ServiceError::Ambiguous),
    }
}
