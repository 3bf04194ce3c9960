//! Applies one edit of the spec while clients write, and reports which laws it broke.
//!
//! A *law* is a promise of `apply` or `diff`, and each `Violation` is a broken one. The parent module lists them. A
//! *risk* is a warning in a plan, such as `data-loss`, and a *harm* is what the clients really suffered. The main law
//! is that each harm was named as a risk. The *way back* is applying the previous spec again.

use std::collections::BTreeSet;
use std::fmt;

use cachewright_test_servers::wait::{self, try_until};
use serde_json::Value;

use super::clients::{Clients, Experience, Fill, Harm};
use super::draft::Draft;
use super::fleet::{Fleet, Plan};
use super::logins::{Outcomes, risks_in};
use super::two_runs::next_spec;
use super::{failover, host_loss};
use crate::support::cli::Run;
use crate::support::spec_risks::SpecRisks;
use crate::support::writer::Symptom;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Ending {
    /// The edit changes no server.
    #[default]
    NothingToDo,
    /// The clients did not work before the edit, so it was not tried.
    NotTried,
    /// The command failed without changing anything, which breaks no law.
    Refused,
    Applied,
    /// The clients could not work with the new spec, so the judge went back to the old one.
    TakenBack,
    /// The fleet is of no further use.
    Broken,
}

#[derive(Debug)]
pub(super) enum Violation {
    Unfinished,
    Drift,
    UnnamedHarm(Harm, String),
    /// A risk that `diff` has missed, and the evidence for it.
    NotInDiff(String, String),
    UndeclaredRisk(String),
    StuckReplica(String),
    NoFailover,
    SinglePointOfFailure(String),
    NoWayBack,
    UnpredictedRestart,
    UnpredictedRuns,
    Panic,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unfinished => write!(f, "`apply` changed something, and then failed"),
            Self::Drift => write!(f, "the servers should match the spec, but there is drift"),
            Self::UnnamedHarm(harm, example) => write!(f, "the plan has no risk for {harm:?} ({example})"),
            Self::NotInDiff(risk, example) => write!(f, "`diff` does not name {risk} ({example})"),
            Self::UndeclaredRisk(risk) => {
                write!(f, "schemas/spec-risks.toml lacks {risk} for the edited keys")
            }
            Self::StuckReplica(address) => {
                write!(f, "the replica {address} does not apply its primary's writes")
            }
            Self::NoFailover => write!(f, "a dead primary is no longer replaced, and nothing said so"),
            Self::SinglePointOfFailure(host) => {
                write!(f, "the fleet no longer survives the loss of {host}, and the plan did not say so")
            }
            Self::NoWayBack => write!(f, "the previous spec cannot be applied again"),
            Self::UnpredictedRestart => write!(f, "the plan has a restart, but `diff` has none"),
            Self::UnpredictedRuns => {
                write!(f, "`diff` and `plan` disagree on whether the edit takes two runs")
            }
            Self::Panic => write!(f, "the test panicked"),
        }
    }
}

#[derive(Default)]
pub(super) struct Verdict {
    pub(super) ending: Ending,
    /// Whether it was refused because it takes two runs.
    pub(super) takes_two_runs: bool,
    /// The risks that the plan has named.
    pub(super) risks: BTreeSet<String>,
    pub(super) experience: Experience,
    pub(super) violations: Vec<Violation>,
}

impl Verdict {
    fn end(mut self, ending: Ending, violation: Option<Violation>) -> Self {
        self.ending = ending;
        self.violations.extend(violation);
        self
    }

    /// Counts each harm as a violation. This is for a run after which the servers have the same spec as before.
    fn expect_no_harm(&mut self, mut clients: Clients, fleet: &Fleet, draft: &Draft) {
        self.experience =
            if clients.recover(fleet) { clients.check(fleet, [draft; 2]) } else { clients.give_up() };
        for (harm, example) in &self.experience.harms {
            self.violations.push(Violation::UnnamedHarm(*harm, example.clone()));
        }
    }

    pub(super) fn must_have_way_back(&self) -> bool {
        self.ending == Ending::Applied && !self.is_irreversible()
    }

    fn is_irreversible(&self) -> bool {
        self.risks.contains("irreversible")
    }
}

/// Applies the spec `new` to the fleet, and checks all laws. `warnings` are the rules that `check` reports for `new`.
///
/// 1. Record what works before the edit, and start the clients.
/// 2. Run `plan`, and then `apply` with all risks of that plan accepted.
/// 3. If `apply` failed, it must have changed nothing. If it succeeded, there must be no drift.
/// 4. Compare the predictions of `diff` with the plan, and with the logins that work now.
/// 5. Check that a risk excuses each harm, and that the set can still fail over.
pub(super) fn judge(fleet: &mut Fleet, new: &Draft, warnings: &BTreeSet<String>, fill: Fill) -> Verdict {
    let mut verdict = Verdict::default();
    let old = fleet.draft.clone();
    let diff = fleet.diff(new);
    // `diff` exits with 0 if no server changes, but it cannot see certificate files.
    if diff.code == Some(0) && new.certificates == old.certificates {
        return expect_no_change(fleet, new);
    }

    // Record the state before the edit.
    let could_fail_over = failover::is_possible(fleet);
    let survived_host_loss = host_loss::is_survived(fleet);
    let was_open = fleet.is_open();
    let logins_before = Outcomes::new(fleet, [&old, new]);
    let Some(mut clients) = Clients::start(fleet, new, fill) else {
        return verdict.end(Ending::NotTried, None);
    };

    let plan = fleet.plan(new);
    if plan.as_ref().is_some_and(Plan::is_empty) {
        // The check removes the large keys that the clients have written.
        clients.check(fleet, [&old, new]);
        return expect_no_change(fleet, new);
    }
    let put_off = plan.as_ref().and_then(Plan::advice_for_two_runs);
    verdict.takes_two_runs = put_off.is_some();
    // A blocker that only the servers show comes before that refusal.
    let is_comparable = verdict.takes_two_runs || plan.as_ref().is_some_and(|plan| !plan.has("manual"));
    if is_comparable && Plan::parse(&diff).is_some_and(|predicted| predicted.advice_for_two_runs() != put_off)
    {
        verdict.violations.push(Violation::UnpredictedRuns);
    }
    // `apply` accepts all risks of the plan, but only those about this run excuse harm.
    verdict.risks = plan.as_ref().map_or_default(Plan::risks);
    let mut excusing_risks = plan.as_ref().map_or_default(Plan::risks_of_this_run);

    let has_succeeded = fleet.apply(new, &verdict.risks);
    let has_no_drift = has_succeeded && fleet.adopt(new);
    // The risk `eviction` has come true, and `drift` reports a server that refuses writes. That breaks no law.
    if !has_no_drift && excusing_risks.contains("eviction") && fleet.is_only_out_of_memory(new) {
        verdict.experience.harms.insert(Harm::Client(Symptom::OutOfMemory), "it is drift".to_owned());
        let has_way_back = verdict.is_irreversible() || go_back(fleet, &old, &mut excusing_risks);
        return verdict.end(Ending::Broken, if has_way_back { None } else { Some(Violation::NoWayBack) });
    }
    if !has_succeeded {
        let has_changed_nothing = fleet.plan(&old).is_some_and(|plan| plan.is_empty());
        if !has_changed_nothing {
            // `apply` stopped halfway. Also try to go back, so that the report shows whether that works.
            if !go_back(fleet, &old, &mut BTreeSet::new()) && !verdict.is_irreversible() {
                verdict.violations.push(Violation::NoWayBack);
            }
            return verdict.end(Ending::Broken, Some(Violation::Unfinished));
        }
        verdict.expect_no_harm(clients, fleet, &old);
        return verdict.end(Ending::Refused, None);
    }
    if !has_no_drift {
        return verdict.end(Ending::Broken, Some(Violation::Drift));
    }

    // The edit is applied. Check what `diff` has predicted.
    let plan = plan.expect("`plan` accepts what `apply` does");
    let is_exposed = !was_open && fleet.is_open();
    verdict.violations.extend(check_predictions(fleet, &diff, &plan, &logins_before, [&old, new]));

    // Check what the clients have noticed. If they cannot work with the new spec, go back to the old one first.
    verdict.ending = Ending::Applied;
    if !clients.recover(fleet) {
        verdict.ending = Ending::Broken;
        if !verdict.is_irreversible() {
            // The data is checked after both runs, so either plan may name its loss.
            if go_back(fleet, &old, &mut excusing_risks) && clients.recover(fleet) {
                verdict.ending = Ending::TakenBack;
            } else {
                verdict.violations.push(Violation::NoWayBack);
            }
        }
    }
    verdict.experience =
        if verdict.ending == Ending::Broken { clients.give_up() } else { clients.check(fleet, [&old, new]) };
    if is_exposed {
        verdict.experience.harms.insert(Harm::Exposure, "DBSIZE needs no login".to_owned());
    }
    for (harm, example) in &verdict.experience.harms {
        if !is_excused(*harm, &excusing_risks, &plan, new) {
            verdict.violations.push(Violation::UnnamedHarm(*harm, example.clone()));
        }
    }

    if verdict.ending == Ending::Applied {
        verdict.violations.extend(failover::stuck_replica(fleet).map(Violation::StuckReplica));
        if survived_host_loss {
            verdict.violations.extend(host_loss::check(fleet));
        }
    }
    // A set that could fail over before must be able to do so again soon.
    if verdict.ending == Ending::Applied
        && could_fail_over
        && !may_lose_failover(&old, new, warnings)
        && try_until(wait::TIMEOUT, || failover::is_possible(fleet).then_some(())).is_none()
    {
        verdict.violations.push(Violation::NoFailover);
    }
    verdict
}

/// Checks that `diff`, which does not look at the servers, has predicted the restarts and risks of the applied plan, and
/// each login that has gained or lost access.
fn check_predictions(
    fleet: &Fleet,
    diff: &Run,
    plan: &Plan,
    logins_before: &Outcomes,
    [old, new]: [&Draft; 2],
) -> Vec<Violation> {
    let mut violations = Vec::new();
    // `diff` cannot see certificate files, for which sentinels restart.
    if plan.has("restart")
        && new.certificates == old.certificates
        && Plan::parse(diff).is_some_and(|predicted| !predicted.has("restart"))
    {
        violations.push(Violation::UnpredictedRestart);
    }

    if let Ok(report) = serde_json::from_str::<Value>(&diff.out) {
        let logins_after = Outcomes::new(fleet, [old, new]);
        for (risk, example) in logins_before.unannounced(&logins_after, &report) {
            violations.push(Violation::NotInDiff(risk.to_owned(), example));
        }
        violations.extend(compare_risks(&risks_in(&report), &plan.risks_on_real_hosts(), [old, new]));
    }
    violations
}

/// Whether the plan has warned of this harm.
fn is_excused(harm: Harm, excusing_risks: &BTreeSet<String>, plan: &Plan, new: &Draft) -> bool {
    // `unchecked` covers any risk, but only on a stopped server.
    if excusing_risks.contains("unchecked") && new.cache()["topology"] == "standalone" {
        return true;
    }
    // A cache that restarts only gets a note.
    if harm == Harm::ColdCache && plan.has_note() {
        return true;
    }
    harm.risks().iter().any(|risk| excusing_risks.contains(*risk))
}

/// Whether `check` warns that the new spec does not fail over, or the edit itself asks for that.
fn may_lose_failover(old: &Draft, new: &Draft, warnings: &BTreeSet<String>) -> bool {
    failover::WARNINGS.iter().any(|rule| warnings.contains(*rule))
        || new.cache()["topology"] != old.cache()["topology"]
        || new.cache()["replicas"] == 0
}

/// Compares the risks of `diff` with those of the plan, and with those that the edited keys declare.
fn compare_risks(
    diff_risks: &BTreeSet<String>,
    plan_risks: &BTreeSet<String>,
    [old, new]: [&Draft; 2],
) -> Vec<Violation> {
    /// `diff` must find these risks without looking at the servers.
    const WITHOUT_LIVE_DATA: [&str; 3] = ["exposure", "irreversible", "lockout"];
    /// Any restart can have these risks, so no key needs to declare them.
    const RESTART_RISKS: [&str; 2] = ["data-loss", "downtime"];

    let mut violations = Vec::new();
    for risk in plan_risks.difference(diff_risks) {
        if WITHOUT_LIVE_DATA.contains(&risk.as_str()) {
            violations.push(Violation::NotInDiff(risk.clone(), "the plan has it".to_owned()));
        }
    }
    let declared = declared_risks(old, new);
    for risk in diff_risks {
        if !declared.contains(risk) && !RESTART_RISKS.contains(&risk.as_str()) {
            violations.push(Violation::UndeclaredRisk(risk.clone()));
        }
    }
    violations
}

/// The risks that schemas/spec-risks.toml declares for the keys that differ between two specs.
fn declared_risks(old: &Draft, new: &Draft) -> BTreeSet<String> {
    let spec_risks = SpecRisks::read();
    let before = old.keys();
    let after = new.keys();
    let mut edited_keys: Vec<&str> = before
        .keys()
        .chain(after.keys())
        .filter(|key| before.get(*key) != after.get(*key))
        .map(String::as_str)
        .collect();
    // The pins are in a file of their own, so one of their keys represents them.
    if old.pins != new.pins {
        edited_keys.push("redis.cache.pins.node.host");
    }

    let mut declared = BTreeSet::new();
    for key in edited_keys {
        let (_, risks) = spec_risks.find(key).unwrap_or_else(|| panic!("{key}"));
        declared.extend(risks.iter().cloned());
    }
    declared
}

/// Runs `failover` without accepting a risk, so it must do no harm. `apply` alone would always restart or remove the old
/// primary, which hides the clients that it has left there.
pub(super) fn judge_switchover(fleet: &mut Fleet) -> Verdict {
    let mut verdict = Verdict::default();
    let draft = fleet.draft.clone();
    let Some(clients) = Clients::start(fleet, &draft, Fill::Light) else {
        return verdict.end(Ending::NotTried, None);
    };
    // A cluster hands over the primaries of one host.
    let selector = if draft.is_cluster() {
        format!("@{}", draft.cache()["hosts"][0].as_str().unwrap())
    } else {
        "cache".to_owned()
    };
    let survived_host_loss = host_loss::is_survived(fleet);
    let run = fleet.run(&draft, &["failover", &selector, "--yes"]);
    verdict.expect_no_harm(clients, fleet, &draft);
    if !fleet.adopt(&draft) {
        return verdict.end(Ending::Broken, Some(Violation::Drift));
    }
    if survived_host_loss {
        verdict.violations.extend(host_loss::check(fleet));
    }
    verdict.end(if run.code == Some(0) { Ending::Applied } else { Ending::Refused }, None)
}

/// Judges an edit whose diff or plan is empty: the servers must already match `new`.
fn expect_no_change(fleet: &mut Fleet, new: &Draft) -> Verdict {
    if fleet.adopt(new) {
        Verdict::default()
    } else {
        Verdict::default().end(Ending::Broken, Some(Violation::Drift))
    }
}

/// Adds the risks of the way back to `risks`, and returns whether the servers match `old` again.
fn go_back(fleet: &mut Fleet, old: &Draft, risks: &mut BTreeSet<String>) -> bool {
    while let Some(draft) = next_spec(fleet, old) {
        let Some(plan) = fleet.plan(&draft) else { return false };
        risks.extend(plan.risks_of_this_run());
        if !fleet.apply(&draft, &plan.risks()) || !fleet.adopt(&draft) {
            return false;
        }
        if draft == *old {
            return true;
        }
    }
    false
}

/// Whether `apply` would accept the old spec again in one run. Planning that is much cheaper than applying it.
pub(super) fn has_way_back(fleet: &mut Fleet, old: &Draft) -> bool {
    let has_way = fleet.plan(old).is_some_and(|plan| !plan.has("manual"));
    if !has_way {
        // For the transcript.
        fleet.run(old, &["plan"]);
    }
    has_way
}
