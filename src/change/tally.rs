//! The totals of a run.

use super::NodeReport;
use super::types::ChangeClass;

/// Numbers of nodes and differences.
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
    /// With `deny_moved`, expected changes count as drift.
    pub(crate) fn new(reports: &[NodeReport<'_>], deny_moved: bool) -> Self {
        let mut tally = DriftTotals { nodes: reports.len(), ..DriftTotals::default() };
        for report in reports {
            tally.unobserved += usize::from(report.outcome.is_err());
            tally.accepted += report.accepted.len();
            let before = tally.drift;
            for change in report.differences() {
                match change.class {
                    class if class.counts_as_drift(deny_moved) => tally.drift += 1,
                    ChangeClass::Unreadable => tally.unreadable += 1,
                    ChangeClass::Changed
                    | ChangeClass::NotInSpec
                    | ChangeClass::AtRestart
                    | ChangeClass::Expected => tally.expected += 1,
                }
            }
            tally.drifted += usize::from(tally.drift > before);
        }
        tally
    }

    /// Nodes and items that could not be checked.
    pub(crate) fn unknown(&self) -> usize {
        self.unobserved + self.unreadable
    }
}
