//! Counts what the trials did. An `analyze` that always answered "unknown" would break no law.

use std::collections::BTreeMap;
use std::fmt;

use super::trial::Outcome;

/// So many more than its share may a count have, because a short run can be unlucky.
const SLACK: usize = 3;

#[derive(Default)]
pub(super) struct Tally {
    trials: usize,
    /// By the answer on failover, and whether the set failed over.
    failovers: BTreeMap<(String, bool), usize>,
    hidden_causes: BTreeMap<&'static str, usize>,
    fixes: usize,
    /// The numbers of the trials.
    flaky: Vec<usize>,
    failed: Vec<usize>,
}

impl Tally {
    pub(super) fn add(&mut self, number: usize, outcome: &Outcome) {
        self.trials += 1;
        if let Some(failover) = &outcome.failover {
            *self.failovers.entry(failover.clone()).or_default() += 1;
        }
        if let Some(cause) = outcome.hidden_cause {
            *self.hidden_causes.entry(cause).or_default() += 1;
        }
        self.fixes += usize::from(outcome.has_pasted_fix);
        self.flaky.extend(outcome.is_flaky.then_some(number));
        self.failed.extend((!outcome.violations.is_empty()).then_some(number));
    }

    fn answers(&self, answer: &str) -> usize {
        self.failovers.iter().filter(|((own, _), _)| own == answer).map(|(_, count)| count).sum()
    }

    pub(super) fn assert_passed(&self) {
        assert!(self.failed.is_empty(), "see above");
        let killed: usize = self.failovers.values().sum();
        assert!(self.answers("unknown") <= killed / 10 + SLACK, "too many answers on failover are unknown");
        assert!(self.flaky.len() <= self.trials / 30 + 1, "too many trials only passed the second time");
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let killed: usize = self.failovers.values().sum();
        writeln!(
            f,
            "{} trials: {} sets took no writes, {} got a fix",
            self.trials,
            self.trials - killed,
            self.fixes
        )?;
        for ((answer, has_failed_over), count) in &self.failovers {
            let truth = if *has_failed_over { "failed over" } else { "did not fail over" };
            writeln!(f, "  {answer}, and {truth}: {count}")?;
        }
        writeln!(f, "causes that no reading shows: {:?}", self.hidden_causes)?;
        write!(f, "passed only the second time: {:?}\nfailed: {:?}", self.flaky, self.failed)
    }
}
