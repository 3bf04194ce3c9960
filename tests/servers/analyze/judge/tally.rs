//! Counts the outcomes of all trials. The laws alone are not enough: an `analyze` that always answered "unknown" would
//! break none, so the totals have limits too.

use std::collections::BTreeMap;
use std::fmt;

use super::trial::Outcome;

/// How many "unknown" answers are allowed on top of one in four, because a short run can be unlucky.
const SLACK: usize = 3;

#[derive(Default)]
pub(super) struct Tally {
    trials: usize,
    /// The number of trials, by the answer of `analyze` on failover and by whether the set really failed over.
    failovers: BTreeMap<(String, bool), usize>,
    /// How often an answer was wrong for a reason that `analyze` cannot see, by that reason.
    hidden_causes: BTreeMap<&'static str, usize>,
    /// The number of trials that ran the commands of a fix.
    fixes: usize,
    /// The numbers of the trials that only passed when they were repeated.
    flaky: Vec<usize>,
    /// The numbers of the trials that violated a law twice.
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
        if outcome.is_flaky {
            self.flaky.push(number);
        }
        if !outcome.violations.is_empty() {
            self.failed.push(number);
        }
    }

    /// How often `analyze` gave this answer on failover.
    fn answers(&self, answer: &str) -> usize {
        self.failovers.iter().filter(|((given, _), _)| given == answer).map(|(_, count)| count).sum()
    }

    pub(super) fn assert_passed(&self) {
        assert!(self.failed.is_empty(), "see above");
        let killed_primaries: usize = self.failovers.values().sum();
        assert!(
            self.answers("unknown") <= killed_primaries / 4 + SLACK,
            "too many answers on failover are unknown"
        );
        assert!(self.flaky.len() <= self.trials / 30 + 1, "too many trials only passed the second time");
    }
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let killed_primaries: usize = self.failovers.values().sum();
        writeln!(
            f,
            "{} trials: {} sets took no writes, {} got a fix",
            self.trials,
            self.trials - killed_primaries,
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
