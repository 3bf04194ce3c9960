//! Counts the results of a `drift` run.

use cachewright_change::ChangeClass;
use cachewright_change::running::NodeReport;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DriftTotals {
    /// All selected nodes.
    pub nodes: usize,
    /// Nodes that could not be checked.
    pub unchecked_nodes: usize,
    /// Differences that count as drift.
    pub differences: usize,
    /// Nodes that have such differences.
    pub drifted_nodes: usize,
    /// Expected changes, if they do not count as drift.
    pub expected_changes: usize,
    /// Items that could not be compared, on nodes that answered.
    pub unreadable_items: usize,
    /// Items that no server shows, or whose secret this machine lacks.
    pub skipped_items: usize,
    /// Differences that a baseline accepts.
    pub accepted_differences: usize,
}

impl DriftTotals {
    /// With `deny_expected`, expected changes count as drift.
    pub fn new(reports: &[NodeReport<'_>], deny_expected: bool) -> Self {
        let mut totals = DriftTotals { nodes: reports.len(), ..DriftTotals::default() };
        for report in reports {
            totals.unchecked_nodes += usize::from(report.outcome.is_err());
            totals.accepted_differences += report.accepted.len();
            let before = totals.differences;
            for change in report.differences() {
                match change.class {
                    class if class.counts_as_drift(deny_expected) => totals.differences += 1,
                    ChangeClass::Unreadable => totals.unreadable_items += 1,
                    ChangeClass::Skipped => totals.skipped_items += 1,
                    ChangeClass::Changed | ChangeClass::NotInSpec | ChangeClass::Expected => {
                        totals.expected_changes += 1;
                    }
                }
            }
            totals.drifted_nodes += usize::from(totals.differences > before);
        }
        totals
    }

    /// Nodes and items that could not be checked.
    pub fn unchecked_or_unreadable(&self) -> usize {
        self.unchecked_nodes + self.unreadable_items
    }
}
