//! `cachewright drift --audit`: the table of `check --audit`, from running servers.

use cachewright_check::audit::AuditRow;
use cachewright_drift::{Drift, FailoverAnswers, audit};
use cachewright_live::NodeState;

use crate::cli::spec::LoadedSpec;

pub(super) fn rows<'m>(
    spec: &'m LoadedSpec,
    drift: &Drift<'m>,
    failover: FailoverAnswers<'_>,
) -> Vec<AuditRow> {
    let mut answers = audit::answers(&spec.model, &drift.states, failover).into_iter();
    let mut rows = Vec::new();
    // The nodes that only the API of a managed service has reported come last, and have no state.
    for (index, report) in drift.nodes.iter().enumerate() {
        let identity = drift.states.get(index).map(|(_, state)| state).and_then(NodeState::identity);
        rows.push(AuditRow {
            file: spec.path().to_string_lossy().into_owned(),
            name: report.node.group_dir(),
            node: Some(report.node.id().to_string()),
            copies: 1,
            version: identity.map(|identity| match identity.fork {
                Some(_) => identity.to_string(),
                None => identity.target().release().to_string(),
            }),
            audit: answers.next().unwrap_or_default(),
        });
    }
    rows
}
