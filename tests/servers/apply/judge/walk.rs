//! A walk starts a fleet and applies one edit after another, either random ones or those of a script. `laws` judges
//! each edit, and this module prints what it takes to reproduce a violation.
//!
//! A `Draft` is one version of the spec, and the `Fleet` is the servers that run it. A *violation* is a broken promise
//! of `apply`. One promise is the *way back*: the previous spec can be applied again, unless the plan said
//! `irreversible`.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;

use cachewright_test_servers::random::Random;
use cachewright_test_servers::servers::Server;
use serde_json::Value;

use super::clients::Fill;
use super::draft::{Draft, Login, Shape};
use super::fleet::Fleet;
use super::laws::{self, Ending, Verdict, Violation};
use super::remote::Remote;
use super::script::{self, Script};
use super::tally::Tally;
use super::two_runs::next_spec;
use super::{failover, schema, settings, structure};
use crate::numbered::WALK_VARIABLE;

/// After one edit in this many, the previous spec is applied again. After the others, it is only planned.
const WAY_BACK_ONE_IN: usize = 4;
/// Before one edit in this many, `failover` changes the roles, so that they differ from those in the spec.
const SWITCHOVER_ONE_IN: usize = 5;
/// One fleet in this many starts with TLS, so that short walks also edit certificates.
const TLS_ONE_IN: usize = 3;

/// What happens after the last edit of a walk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Finale {
    Nothing,
    KillPrimary,
}

#[derive(Debug, Clone)]
pub(super) enum Edits {
    /// This many random edits, not counting those without effect.
    Random(usize),
    Given(Script),
}

#[derive(Debug, Clone)]
pub(super) struct Walk {
    pub(super) server: &'static Server,
    pub(super) shape: Shape,
    pub(super) edits: Edits,
    pub(super) finale: Finale,
    /// Whether it runs on test hosts, and not with `--local`.
    pub(super) uses_ssh: bool,
}

/// The state of a running [`Walk`].
struct Walker<'t> {
    /// How to run this walk alone.
    label: String,
    tally: &'t Mutex<Tally>,
    random: Random,
    /// The edits since the fleet was started, one line each.
    history: Vec<String>,
}

impl Walk {
    /// Carries out the walk, and adds its results to `tally`. If a random edit breaks the fleet, the remaining edits
    /// go to a new one.
    pub(super) fn run(&self, seed: u64, number: usize, tally: &Mutex<Tally>) {
        let mut walker = Walker {
            label: format!(
                "PROPTEST_RNG_SEED={seed} {WALK_VARIABLE}={number} ({}, {:?})",
                self.server, self.shape
            ),
            tally,
            random: Random::new(Random::new(seed).next().wrapping_add(number as u64)),
            history: Vec::new(),
        };
        match &self.edits {
            Edits::Given(script) => walker.catch_panic(|walker| walker.follow_script(self, script)),
            Edits::Random(count) => {
                let mut left = *count;
                while left > 0 {
                    let before = left;
                    walker.catch_panic(|walker| walker.edit_randomly(self, &mut left));
                    // Each fleet uses up at least one edit. Otherwise a fleet that never starts would be tried
                    // forever.
                    left = left.min(before - 1);
                }
            }
        }
    }
}

impl Walker<'_> {
    fn catch_panic(&mut self, work: impl FnOnce(&mut Self)) {
        if catch_unwind(AssertUnwindSafe(|| work(self))).is_err() {
            self.fail(&Violation::Panic);
        }
    }

    fn start(&mut self, walk: &Walk, login: Login) -> Fleet {
        let mut draft = Draft::new(walk.server, walk.shape, login);
        if matches!(walk.edits, Edits::Random(_)) && self.random.one_in(TLS_ONE_IN) {
            structure::tls(&mut draft, &mut self.random);
        }
        self.history = vec![format!("start with {login:?}{}", if draft.has_tls() { " and TLS" } else { "" })];
        Fleet::start(draft, walk.uses_ssh.then(Remote::start))
    }

    fn follow_script(&mut self, walk: &Walk, script: &Script) {
        let mut fleet = self.start(walk, script.login);
        let mut previous = fleet.draft.clone();
        for layer in &script.edits {
            let can_go_on = match layer.as_str() {
                Some("failover") => self.switch_over(&mut fleet),
                Some("back") => self.go_back(&mut fleet, &previous),
                _ => {
                    previous = fleet.draft.clone();
                    self.apply_layer(&mut fleet, layer, script.fill)
                }
            };
            if !can_go_on {
                return;
            }
        }
    }

    /// Returns whether the walk can go on.
    fn apply_layer(&mut self, fleet: &mut Fleet, layer: &Value, fill: Fill) -> bool {
        let old = fleet.draft.clone();
        let mut new = old.clone();
        script::edit(&mut new, layer);
        let warnings = fleet.check(&mut new).unwrap_or_else(|| panic!("`check` rejects {layer}"));
        fleet.prepare_migration(&mut new);
        let mut verdict = self.try_edit(fleet, &new, &warnings, fill);
        assert_ne!(verdict.ending, Ending::NotTried);
        // A script is meant to reach the code that it is about, so show why it has not.
        if verdict.ending == Ending::Refused && !verdict.takes_two_runs {
            println!("{}", fleet.transcript);
        }
        self.tally.lock().unwrap().add(old.server.to_string(), &verdict);
        if verdict.must_have_way_back()
            && !next_spec(fleet, &old).is_some_and(|next| laws::has_way_back(fleet, &next))
        {
            verdict.violations.push(Violation::NoWayBack);
        }
        self.report(fleet, &old, &new, &verdict)
            && (!verdict.takes_two_runs || self.apply_in_parts(fleet, &new, fill))
    }

    /// Makes the edits that `plan` advises in place of `new`, and judges each. Returns whether the walk can go on.
    fn apply_in_parts(&mut self, fleet: &mut Fleet, new: &Draft, fill: Fill) -> bool {
        while let Some(part) = next_spec(fleet, new) {
            let old = fleet.draft.clone();
            let warnings = fleet.check(&mut part.clone()).unwrap();
            let verdict = self.try_edit(fleet, &part, &warnings, fill);
            if !self.report(fleet, &old, &part, &verdict) {
                return false;
            }
            if fleet.draft == *new {
                self.tally.lock().unwrap().applied_in_parts += 1;
                return true;
            }
            // Like any edit, a part can be refused for a reason of its own, or taken back.
            if fleet.draft != part {
                break;
            }
        }
        println!("{}: the parts of the edit were not all applied\n{}", self.label, fleet.transcript);
        true
    }

    /// Starts a fleet, and makes random edits until none is `left` or the fleet is of no further use.
    fn edit_randomly(&mut self, walk: &Walk, left: &mut usize) {
        let login = *self.random.pick(&[Login::Users, Login::Users, Login::OnePassword, Login::Open]);
        let mut fleet = self.start(walk, login);
        while *left > 0 {
            let switches_over = self.random.one_in(SWITCHOVER_ONE_IN) && failover::is_possible(&fleet);
            if switches_over && !self.switch_over(&mut fleet) {
                return;
            }

            let old = fleet.draft.clone();
            let (new, warnings) = self.draw(&mut fleet);
            let fill = *self.random.pick(&[Fill::Light, Fill::Light, Fill::Crowded]);
            let verdict = self.try_edit(&mut fleet, &new, &warnings, fill);
            let is_counted = self.tally.lock().unwrap().add(old.server.to_string(), &verdict);
            if is_counted {
                *left -= 1;
            }

            if !self.report(&fleet, &old, &new, &verdict)
                || (verdict.takes_two_runs && !self.apply_in_parts(&mut fleet, &new, fill))
            {
                return;
            }
            // Check the way back: mostly by planning it, and sometimes by applying it. That is also the only way to check
            // one that takes two runs.
            let goes_back = self.random.one_in(WAY_BACK_ONE_IN);
            if verdict.must_have_way_back()
                && (goes_back || !laws::has_way_back(&mut fleet, &old))
                && !self.go_back(&mut fleet, &old)
            {
                return;
            }
        }

        if walk.finale == Finale::KillPrimary && failover::is_possible(&fleet) {
            self.tally.lock().unwrap().failovers += 1;
            if !failover::happens(&fleet) {
                let verdict = Verdict { violations: vec![Violation::NoFailover], ..Verdict::default() };
                self.history.push("kill a primary".to_owned());
                self.report(&fleet, &fleet.draft, &fleet.draft, &verdict);
            }
        }
    }

    /// Makes one to three random changes that `check` accepts. Returns the new spec, and the rules that `check` reports
    /// for it.
    fn draw(&mut self, fleet: &mut Fleet) -> (Draft, BTreeSet<String>) {
        let random = &mut self.random;
        let nodes: Vec<String> = fleet.servers.keys().cloned().collect();
        let mut accepted = fleet.draft.clone();
        let mut accepted_warnings = BTreeSet::new();
        let mut left = 1 + random.below(3);
        while left > 0 {
            let mut draft = accepted.clone();
            let node = random.pick(&nodes);
            match random.below(5) {
                0 | 1 => structure::edit(&mut draft, random),
                2 | 3 => settings::edit(&mut draft, node, random),
                _ => schema::edit(&mut draft, node, random),
            }
            if draft == accepted {
                continue;
            }
            match fleet.check(&mut draft) {
                Some(warnings) => {
                    accepted = draft;
                    accepted_warnings = warnings;
                    left -= 1;
                }
                None => self.tally.lock().unwrap().rejected += 1,
            }
        }
        fleet.prepare_migration(&mut accepted);
        (accepted, accepted_warnings)
    }

    /// Applies and judges `new`, and adds the edit to the history.
    fn try_edit(
        &mut self,
        fleet: &mut Fleet,
        new: &Draft,
        warnings: &BTreeSet<String>,
        fill: Fill,
    ) -> Verdict {
        fleet.transcript.clear();
        self.history.push(describe(&fleet.draft, new));
        let verdict = laws::judge(fleet, new, warnings, fill);
        self.log(&verdict);
        verdict
    }

    /// Adds the result to the last line of the history.
    fn log(&mut self, verdict: &Verdict) {
        let harms: Vec<_> = verdict.experience.harms.keys().collect();
        let line = self.history.last_mut().unwrap();
        *line += &format!(" -> {:?}, risks {:?}, harm {harms:?}", verdict.ending, verdict.risks);
        println!("{}: {line}", self.label);
    }

    /// Returns whether the walk can go on.
    fn switch_over(&mut self, fleet: &mut Fleet) -> bool {
        fleet.transcript.clear();
        self.history.push("failover".to_owned());
        let verdict = laws::judge_switchover(fleet);
        self.log(&verdict);
        self.tally.lock().unwrap().switchovers += usize::from(verdict.ending == Ending::Applied);
        self.report(fleet, &fleet.draft, &fleet.draft, &verdict)
    }

    /// Returns whether the walk can go on.
    fn go_back(&mut self, fleet: &mut Fleet, old: &Draft) -> bool {
        loop {
            // Without a valid first part, the whole edit is tried, and its refusal is reported.
            let next = next_spec(fleet, old).unwrap_or_else(|| old.clone());
            let can_go_on = self.step_back(fleet, &next);
            if !can_go_on || next == *old || fleet.draft != next {
                return can_go_on;
            }
        }
    }

    /// Judges a run of the way back like any edit, except that it must not be refused. Returns whether the walk can go on.
    fn step_back(&mut self, fleet: &mut Fleet, old: &Draft) -> bool {
        let new = fleet.draft.clone();
        let warnings = fleet.check(&mut old.clone()).unwrap();
        let mut verdict = self.try_edit(fleet, old, &warnings, Fill::Light);
        if verdict.ending == Ending::Refused {
            verdict.violations.push(Violation::NoWayBack);
        }
        self.tally.lock().unwrap().ways_back += 1;
        self.report(fleet, &new, old, &verdict)
    }

    /// Prints what it takes to reproduce a violation. Returns whether the walk can go on with this fleet.
    fn report(&self, fleet: &Fleet, old: &Draft, new: &Draft, verdict: &Verdict) -> bool {
        if verdict.violations.is_empty() {
            return !matches!(verdict.ending, Ending::Broken | Ending::NotTried);
        }
        fleet.keep_logs();
        let violations: String =
            verdict.violations.iter().map(|violation| format!("{violation}\n")).collect();
        eprintln!(
            "=== {}\n{violations}--- edits\n{}\n--- the spec before\n{}{}--- the last edit\n{}\n--- commands\n{}===",
            self.label,
            self.history.join("\n"),
            old.text(),
            old.pins,
            describe(old, new),
            fleet.transcript
        );
        verdict.violations.iter().for_each(|violation| self.fail(violation));
        false
    }

    fn fail(&self, violation: &Violation) {
        let edit = self.history.last().unwrap();
        self.tally.lock().unwrap().failures.push(format!("{}: {violation}\n    after {edit}", self.label));
    }
}

/// The keys that differ, such as `redis.cache.shards = 4; -redis.cache.port`.
fn describe(old: &Draft, new: &Draft) -> String {
    let old_keys = old.keys();
    let new_keys = new.keys();
    let mut parts = Vec::new();
    for (key, value) in &new_keys {
        if old_keys.get(key) != Some(value) {
            parts.push(format!("{key} = {value}"));
        }
    }
    for key in old_keys.keys() {
        if !new_keys.contains_key(key) {
            parts.push(format!("-{key}"));
        }
    }
    if old.certificates != new.certificates {
        parts.push(format!("{:?}", new.certificates));
    }
    parts.join("; ")
}
