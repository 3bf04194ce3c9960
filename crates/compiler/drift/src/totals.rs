//! Counts the results of a `drift` run.

use cachewright_change::running::NodeReport;
use cachewright_change::{ChangeClass, Severity};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct DriftTotals {
    /// All selected nodes.
    pub nodes: usize,
    /// Nodes that could not be checked.
    pub unchecked_nodes: usize,
    /// Differences that count as drift.
    pub differences: usize,
    /// The same differences, in the order of [`Severity::ALL`].
    by_severity: [usize; Severity::ALL.len()],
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
    pub fn new<'r>(reports: impl IntoIterator<Item = &'r NodeReport<'r>>, deny_expected: bool) -> Self {
        let mut totals = DriftTotals::default();
        for report in reports {
            totals.nodes += 1;
            totals.unchecked_nodes += usize::from(report.outcome.is_err());
            totals.accepted_differences += report.accepted.len();
            let before = totals.differences;
            for change in report.differences() {
                match change.class {
                    class if class.counts_as_drift(deny_expected) => {
                        totals.differences += 1;
                        totals.by_severity[change.severity as usize] += 1;
                    }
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

    /// The number of differences of each severity, the worst first.
    pub fn severities(&self) -> impl Iterator<Item = (Severity, usize)> + use<> {
        Severity::ALL.iter().copied().zip(self.by_severity)
    }

    /// Whether a difference has this severity, or a worse one.
    pub fn reaches(&self, threshold: Severity) -> bool {
        self.severities().any(|(severity, count)| severity <= threshold && count > 0)
    }

    /// Nodes and items that could not be checked.
    pub fn unchecked_or_unreadable(&self) -> usize {
        self.unchecked_nodes + self.unreadable_items
    }
}
