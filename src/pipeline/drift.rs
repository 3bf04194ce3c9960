//! The steps of `drift`: query the servers, compare them with the spec, and apply the baseline.

use std::path::Path;

use crate::change::{self, Baseline, DriftContext, HostFileReader, NodeReport};
use crate::check::Checked;
use crate::diagnostic::Diagnostic;
use crate::files::ConfinedReader;
use crate::live::{self, ConnectionDetails, FleetAccess};
use crate::model::{AnyNode, Model};
use crate::plan::{self, Step};
use crate::spec::Date;

#[derive(Clone, Copy)]
pub(crate) struct DriftOptions<'a> {
    /// Holds copies of the hosts' files, as `HOST/PATH`.
    pub(crate) host_files_dir: Option<&'a Path>,
    pub(crate) baseline: Option<&'a Baseline>,
    pub(crate) today: Date,
}

pub(crate) struct Drift<'m> {
    pub(crate) nodes: Vec<NodeReport<'m>>,
    /// In the same order as `nodes`.
    pub(crate) connection_details: Vec<ConnectionDetails>,
    pub(crate) version_warnings: Vec<Diagnostic>,
    /// Their spans point into the baseline, not the spec.
    pub(crate) baseline_warnings: Vec<Diagnostic>,
    /// What `apply` would do about the differences.
    pub(crate) steps: Vec<Step>,
}

/// Queries the selected nodes and compares them with the model. Calls `on_done` as each node finishes.
pub(crate) fn detect<'m>(
    model: &'m Checked<Model>,
    selected: &[AnyNode<'m>],
    access: &FleetAccess<'_>,
    DriftOptions { host_files_dir: copies_dir, baseline, today }: DriftOptions<'_>,
    on_done: impl Fn(),
) -> Drift<'m> {
    let states = live::observe(model, selected, access, on_done);
    let reader = copies_dir.and_then(|dir| dir.canonicalize().ok()).map(|dir| ConfinedReader::for_dir(&dir));
    let read_copy = |host: &str, path: &str| {
        reader.as_ref()?.read_bytes(&Path::new(host).join(path.trim_start_matches('/'))).ok()
    };
    let copies = copies_dir.is_some().then_some(&read_copy as HostFileReader<'_>);
    let context =
        DriftContext { secrets: access.secrets, host_files: copies, now: time::OffsetDateTime::now_utc() };
    let mut nodes = change::compare(model, &states, &context);
    Drift {
        steps: plan::for_drift(model, &states, &nodes),
        baseline_warnings: baseline
            .map(|baseline| baseline.apply(model, &mut nodes, today))
            .unwrap_or_default(),
        version_warnings: change::version_warnings(model, today, &states),
        connection_details: selected.iter().map(|node| ConnectionDetails::new(model, node, access)).collect(),
        nodes,
    }
}
