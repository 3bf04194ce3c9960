//! Counts the results of a `drift` run.

use super::NodeReport;
use super::types::ChangeClass;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct DriftTotals {
    /// All selected nodes.
    pub nodes: usize,
    /// Nodes that could not be checked.
    pub unobserved: usize,
    /// Differences that count as drift.
    pub drift: usize,
    /// Nodes that have such differences.
    pub drifted: usize,
    /// Expected changes, if they do not count as drift.
    pub expected: usize,
    /// Items that could not be compared, on nodes that answered.
    pub unreadable: usize,
    /// Differences that a baseline accepts.
    pub accepted: usize,
}

impl DriftTotals {
    /// With `deny_expected`, expected changes count as drift.
    pub(crate) fn new(reports: &[NodeReport<'_>], deny_expected: bool) -> Self {
        let mut totals = DriftTotals { nodes: reports.len(), ..DriftTotals::default() };
        for report in reports {
            totals.unobserved += usize::from(report.outcome.is_err());
            totals.accepted += report.accepted.len();
            let before = totals.drift;
            for change in report.differences() {
                match change.class {
                    class if class.counts_as_drift(deny_expected) => totals.drift += 1,
                    ChangeClass::Unreadable => totals.unreadable += 1,
                    ChangeClass::Changed
                    | ChangeClass::NotInSpec
                    | ChangeClass::AtRestart
                    | ChangeClass::Expected => totals.expected += 1,
                }
            }
            totals.drifted += usize::from(totals.drift > before);
        }
        totals
    }

    /// Nodes and items that could not be checked.
    pub(crate) fn unknown(&self) -> usize {
        self.unobserved + self.unreadable
    }
}
