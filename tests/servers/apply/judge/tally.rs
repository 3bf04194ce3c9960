//! Statistics over all walks, with upper bounds. The laws alone are not enough: an `apply` that refused every edit, or
//! named every risk, would break none of them.

use std::collections::BTreeMap;
use std::fmt;

use super::clients::Experience;
use super::laws::{Ending, Verdict};

/// The risks that the clients would notice. `removal` and `irreversible` only state facts, so they are no false
/// alarms.
const NOTICEABLE: [&str; 6] = ["data-loss", "downtime", "eviction", "exposure", "lockout", "unchecked"];
/// How far a count may exceed its allowed share of the edits, because a short run can be unlucky.
const SLACK: usize = 3;

/// How often plans have named a risk, and how often it then happened.
#[derive(Default)]
struct RiskCount {
    named: usize,
    happened: usize,
}

#[derive(Default)]
pub(super) struct Tally {
    /// The edits that `apply` had to carry out or refuse, by server.
    edits: BTreeMap<String, usize>,
    refused: usize,
    not_tried: usize,
    without_effect: usize,
    /// The edits whose plan had noticeable risks, none of which happened.
    false_alarms: usize,
    risks: BTreeMap<String, RiskCount>,
    /// The edits that `check` has rejected.
    pub(super) rejected: usize,
    /// The edits that were refused because they take two runs, and those of them that were then applied in parts.
    with_two_runs: usize,
    pub(super) applied_in_parts: usize,
    /// How often the previous spec was applied again.
    pub(super) ways_back: usize,
    pub(super) switchovers: usize,
    /// How often a primary was killed at the end of a walk.
    pub(super) failovers: usize,
    /// One line each.
    pub(super) failures: Vec<String>,
}

impl Tally {
    /// Returns whether the edit counts toward the length of its walk. It does not if it had no effect or was not tried.
    pub(super) fn add(&mut self, server: String, verdict: &Verdict) -> bool {
        match verdict.ending {
            Ending::NothingToDo => {
                self.without_effect += 1;
                return false;
            }
            Ending::NotTried => {
                self.not_tried += 1;
                return false;
            }
            Ending::Refused => {
                self.refused += 1;
                self.with_two_runs += usize::from(verdict.takes_two_runs);
            }
            Ending::Applied | Ending::TakenBack | Ending::Broken => self.add_risks(verdict),
        }
        *self.edits.entry(server).or_default() += 1;
        true
    }

    fn add_risks(&mut self, Verdict { risks, experience, .. }: &Verdict) {
        let named: Vec<&str> = NOTICEABLE.into_iter().filter(|risk| risks.contains(*risk)).collect();
        for risk in &named {
            let counts = self.risks.entry((*risk).to_owned()).or_default();
            counts.named += 1;
            counts.happened += usize::from(has_happened(risk, experience));
        }
        if !named.is_empty() && !named.iter().any(|risk| has_happened(risk, experience)) {
            self.false_alarms += 1;
        }
    }

    fn total(&self) -> usize {
        self.edits.values().sum()
    }

    /// Most risks are about other clients and more data than the judge has, so a part of them never happens here.
    pub(super) fn assert_bounds(&self) {
        let total = self.total();
        assert!(self.refused <= total / 6 + SLACK, "too many edits were refused");
        assert!(self.false_alarms <= total * 2 / 5 + SLACK, "too many plans had risks that did not happen");
        assert!(self.not_tried <= total / 10 + SLACK, "too many edits found clients that did not work");
    }
}

/// Whether the clients have suffered what this risk warns of. For `downtime`, a write that had to be retried is
/// enough.
fn has_happened(risk: &str, experience: &Experience) -> bool {
    if risk == "downtime" && experience.had_errors {
        return true;
    }
    experience.harms.keys().any(|harm| harm.risks().contains(&risk))
}

impl fmt::Display for Tally {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{} edits: {:?}", self.total(), self.edits)?;
        writeln!(f, "  {} refused, {} with risks of which none happened", self.refused, self.false_alarms)?;
        writeln!(
            f,
            "  {} take two runs, of which {} were then applied",
            self.with_two_runs, self.applied_in_parts
        )?;
        for (risk, RiskCount { named, happened }) in &self.risks {
            writeln!(f, "  {risk}: named {named} times, happened {happened} times")?;
        }
        writeln!(
            f,
            "also {} ways back, {} switchovers and {} killed primaries",
            self.ways_back, self.switchovers, self.failovers
        )?;
        writeln!(
            f,
            "not counted: {} rejected by `check`, {} without effect, {} not tried",
            self.rejected, self.without_effect, self.not_tried
        )?;
        write!(f, "{} failures\n{}", self.failures.len(), self.failures.join("\n"))
    }
}
