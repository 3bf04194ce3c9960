//! One trial: it changes a lab, and compares the claims of `analyze` and `check` with the results of the experiments.
//!
//! A *lab* is a running Sentinel set or cluster. A *claim* is an answer of `analyze`, such as "yes, it would fail
//! over". An *experiment* finds out the truth, for example by killing the primary. Where the two disagree, the trial
//! records a *violation* of a law. The parent module lists the laws.

use std::collections::BTreeSet;
use std::fmt;
use std::process::Command;
use std::time::Duration;

use cachewright_test_servers::random::Random;
use cachewright_test_servers::wait::{self, try_until};

use super::changes;
use super::claims::{Claim, Fix, Report, check_files};
use super::experiment::{self, Stop};
use super::lab::{Lab, Node, PASSWORD};
use crate::support::cli::capture;

const CHANGE_VARIABLE: &str = "CACHEWRIGHT_CHANGE";
/// Every fourth lab uses TLS on all links.
const TLS_ONE_IN: usize = 4;

#[derive(Debug, Default)]
pub(super) struct Outcome {
    /// The set, its changes, and what happened.
    log: Vec<String>,
    /// The answer on failover, and whether the set failed over. `None` if it took no writes to begin with.
    pub(super) failover: Option<(String, bool)>,
    pub(super) has_pasted_fix: bool,
    /// The laws that did not hold.
    pub(super) violations: Vec<String>,
    /// Why an answer was wrong, if the cause is one that `analyze` cannot see. That is not a violation.
    pub(super) hidden_cause: Option<&'static str>,
    /// Whether a law did not hold at first, but did when the trial was repeated.
    pub(super) is_flaky: bool,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.log.join("\n    "))?;
        self.violations.iter().try_for_each(|violation| write!(f, "\n    VIOLATION: {violation}"))
    }
}

/// Runs a trial. The seed does not decide who wins an election, or when, so a trial must fail twice to count as failed.
pub(super) fn run(seed: u64, number: usize) -> Outcome {
    let first = attempt(seed, number);
    if first.violations.is_empty() {
        return first;
    }
    let mut second = attempt(seed, number);
    second.is_flaky = second.violations.is_empty();
    if second.is_flaky {
        second.log.push(format!("FLAKY, at first: {first}"));
    }
    second
}

/// Measures a changed lab. If `analyze` prints fixes, it also runs them on an identical lab, the twin, and measures that.
fn attempt(seed: u64, number: usize) -> Outcome {
    let mut outcome = Outcome::default();
    let mut trial = Trial::new(seed, number, &mut outcome);
    let fix_count = trial.measure();
    drop(trial);

    if fix_count > 0 {
        let mut twin = Outcome::default();
        // The experiments have destroyed the first lab. The same seed and number build it again.
        let mut trial = Trial::new(seed, number, &mut twin);
        trial.paste_fixes();
        trial.measure();
        drop(trial);

        outcome.has_pasted_fix = twin.has_pasted_fix;
        // The first entry describes the lab and its changes, which are the same for the twin.
        outcome.log.extend(twin.log.into_iter().skip(1).map(|line| format!("twin: {line}")));
        outcome
            .violations
            .extend(twin.violations.into_iter().map(|violation| format!("after the fix, {violation}")));
    }
    outcome
}

struct Trial<'o> {
    lab: Lab,
    /// What `check` reports before the changes. `None` if the files do not show all that has happened since.
    first_findings: Option<BTreeSet<String>>,
    outcome: &'o mut Outcome,
}

impl<'o> Trial<'o> {
    /// Starts a set, and changes it.
    fn new(seed: u64, number: usize, outcome: &'o mut Outcome) -> Self {
        let mut random = Random::new(Random::new(seed).next() ^ number as u64);
        let mut kind_names = std::env::var(CHANGE_VARIABLE).ok();
        let wants_tls = number % TLS_ONE_IN == TLS_ONE_IN - 1 || kind_names.as_deref() == Some("certificate");
        let mut lab = Lab::start(&mut random, wants_tls);
        lab.save_settings();
        if try_until(wait::TIMEOUT, || Report::new(&lab).unknown_claims().is_empty().then_some(())).is_none()
        {
            outcome.violations.push(format!(
                "the healthy set has unknown answers: {:?}",
                Report::new(&lab).unknown_claims()
            ));
        }
        // The files of a cluster do not show which node is a replica of which.
        let mut first_findings = (!lab.is_cluster()).then(|| check_files(&lab));

        let mut title = format!("{}, {lab}", lab.nodes[0].server);
        for _ in 0..*random.pick(&[1, 2, 2]) {
            // `CACHEWRIGHT_CHANGE` only restricts the first change.
            let Some((kind, what)) = changes::make(&mut lab, kind_names.take().as_deref(), &mut random)
            else {
                break;
            };
            title += &format!("\n    [{}] {what}", kind.name);
            if !kind.is_in_files {
                first_findings = None;
            }
        }
        outcome.log.push(title);
        Trial { lab, first_findings, outcome }
    }

    fn log(&mut self, line: &str) {
        self.outcome.log.push(self.lab.with_names(line));
    }

    fn violate(&mut self, law: &str) {
        self.outcome.violations.push(self.lab.with_names(law));
    }

    /// Whether the description of the trial's changes, which is the first entry of the log, has this text.
    fn changes_mention(&self, text: &str) -> bool {
        self.outcome.log[0].contains(text)
    }

    /// Runs `analyze` once the lab has settled, and a second time if the topology changed while it ran.
    fn report(&self) -> Report {
        let mut tries = 0;
        loop {
            self.lab.settle();
            self.lab.save_settings();
            let views = self.lab.views();
            let report = Report::new(&self.lab);
            tries += 1;
            if tries == 2 || views == self.lab.views() {
                return report;
            }
        }
    }

    /// Runs the commands that `analyze` prints, and checks that their findings are gone afterwards.
    fn paste_fixes(&mut self) {
        let fixes = self.report().fixes();
        let binaries =
            self.lab.nodes.iter().map(|node| node.server.binary.parent().unwrap().display().to_string());
        let path = binaries.chain(std::env::var("PATH")).collect::<Vec<_>>().join(":");
        for line in fixes.iter().flat_map(|fix| &fix.commands).collect::<BTreeSet<_>>() {
            let run = capture(
                Command::new("sh").args(["-c", line]).env("PATH", &path).env("REDISCLI_AUTH", PASSWORD),
            );
            self.log(&format!("$ {line}: {}", run.combined_output().lines().last().unwrap_or_default()));
            self.outcome.has_pasted_fix = true;
        }

        // After `CLUSTER FORGET`, the advice is to wait for a minute.
        if !self.changes_mention("cluster forget") {
            let left: Vec<Fix> =
                self.report().fixes().into_iter().filter(|fix| fixes.contains(fix)).collect();
            for fix in left {
                self.violate(&format!("this is still there: {}: {}", fix.rule, fix.issue));
            }
        }
    }

    /// Runs `check`, `analyze` and the experiments, and compares them. Returns how many problems have commands to fix them.
    fn measure(&mut self) -> usize {
        let new_findings = self.first_findings.clone().map(|first| {
            self.lab.save_settings();
            &check_files(&self.lab) - &first
        });
        let report = self.report();
        self.log(&format!(
            "exit code {}, {:?}; `check` has the new findings {new_findings:?}",
            report.exit_code,
            report.rules()
        ));
        for claim in report.unknown_claims() {
            if claim.reason.is_empty() || report.exit_code == 0 {
                self.violate(&format!("an unknown answer has no reason, or the exit code 0: {claim:?}"));
            }
        }

        let written = experiment::write(&self.lab);
        // The server that took the write. If none did, any primary, or else node 0.
        let primary =
            written.clone().unwrap_or_else(|_| self.lab.servers().position(Node::is_primary).unwrap_or(0));
        self.check_writes(&report, primary, &written.clone().map(drop));
        self.check_access(&report, primary);
        // These experiments need a primary that takes writes. They kill servers, so they come last.
        if written.is_ok() && experiment::owns_first_key(&self.lab.nodes[primary]) {
            self.check_failover(&report, primary, new_findings.as_ref());
            self.check_restart();
        }
        report.fixes().len()
    }

    /// Compares the claim that the set takes writes with the result of the write experiment.
    fn check_writes(&mut self, report: &Report, primary: usize, written: &Result<(), String>) {
        // Clients ask the sentinels, which may have been pointed at a server outside the set.
        let entry = match self.lab.sentinels().next() {
            Some(sentinel) if written.is_err() && self.changes_mention("sentinel monitor") => sentinel,
            _ => &self.lab.nodes[primary],
        };
        let claim = report.claim(entry, "takesWrites");
        // While writes are paused, the `PUBLISH` of a sentinel blocks, which reveals the pause. The lab's clusters have
        // no such writer.
        if written.is_err() && claim.answer == "yes" && self.lab.is_cluster() && self.has_hidden_pause() {
            self.outcome.hidden_cause = Some("a paused primary without writers");
        } else {
            self.compare("takes writes", &claim, written, report);
        }
    }

    /// Records a violation if the experiment contradicts the claim, or if it failed although `analyze` exited with 0.
    fn compare(&mut self, question: &str, claim: &Claim, truth: &Result<(), String>, report: &Report) {
        let line = format!("{question}: {} ({}); in truth {truth:?}", claim.answer, claim.reason);
        let wrong_answer = if truth.is_ok() { "no" } else { "yes" };
        if claim.answer == wrong_answer {
            self.violate(&line);
        } else if truth.is_err() && report.exit_code == 0 {
            self.violate(&format!("the exit code is 0, but {line}"));
        } else if claim.answer != "yes" {
            self.log(&line);
        }
    }

    /// Compares the claim on who can log in (`anyone`, or only `users`) with logins that use a wrong password.
    fn check_access(&mut self, report: &Report, primary: usize) {
        let claim = report.claim(&self.lab.nodes[primary], "whoGetsIn");
        let peers = report.peers_of(&self.lab.nodes[primary]);
        let is_open = experiment::accepts_wrong_password(
            self.lab.servers().filter(|node| peers.contains(&node.address().as_str())),
        );
        let wrong_answer = if is_open { "users" } else { "anyone" };
        if claim.answer == wrong_answer {
            self.violate(&format!("who gets in: {} ({}), but open is {is_open}", claim.answer, claim.reason));
        }
    }

    /// Kills the primary, and compares the result with the claim of `analyze`, and with the findings that `check` has
    /// gained through the changes.
    fn check_failover(&mut self, report: &Report, primary: usize, new_findings: Option<&BTreeSet<String>>) {
        let (claim, delay) = report.failover(&self.lab.nodes[primary]);
        let hidden_cause = self.hidden_cause();
        let truth = experiment::fail_over(&mut self.lab, primary, Duration::from_secs_f64(delay));
        self.outcome.failover = Some((claim.answer.clone(), truth.is_ok()));
        if truth.is_err() && claim.answer == "yes" && hidden_cause.is_some() {
            self.outcome.hidden_cause = hidden_cause;
            self.log(&format!("fails over: yes; in truth {truth:?}, because of {hidden_cause:?}"));
        } else {
            self.compare("fails over", &claim, &truth, report);
        }

        // `check` is only tested if the files show all changes.
        let Some(new_findings) = new_findings else { return };
        match truth {
            Err(error) if new_findings.is_empty() => {
                self.violate(&format!("`check` has no new finding, but {error}"));
            }
            Ok(()) if new_findings.contains("impossible-quorum") => {
                self.violate("`check` says that no failover would start");
            }
            _ => {}
        }
    }

    /// A state that can prevent a failover, and that `analyze` cannot see.
    fn hidden_cause(&self) -> Option<&'static str> {
        if experiment::has_outdated_sentinel_login(&self.lab) {
            return Some("the password of a sentinel");
        }
        if experiment::has_unusable_sentinel_epoch(&self.lab) {
            return Some("the current epoch of a sentinel");
        }
        self.has_hidden_pause().then_some("a paused replica")
    }

    /// Whether a change sent `CLIENT PAUSE`, and some server would not report that. Only Valkey 8.1 and later do. On
    /// other servers, only blocked writers show a pause.
    fn has_hidden_pause(&self) -> bool {
        self.changes_mention("client pause")
            && self.lab.servers().any(|node| node.info("paused_actions").is_none())
    }

    /// Restarts the primaries, and compares what they keep with the claim of a new `analyze`: the failover has changed
    /// the roles since the last report.
    fn check_restart(&mut self) {
        self.lab.save_settings();
        let Ok(primary) = experiment::write(&self.lab) else { return };
        let report = Report::new(&self.lab);
        // `analyze` has already said that writes may get lost, with or without a restart.
        if report.claim(&self.lab.nodes[primary], "takesWrites").answer != "yes" {
            return;
        }
        let claim = report.claim(&self.lab.nodes[primary], "restartKeeps");
        // The claim `everything` must even hold for a crash. Other claims are tested with a clean stop.
        let stop = if claim.answer == "everything" { Stop::Crash } else { Stop::Clean };
        let Some(truth) = experiment::restart(&mut self.lab, stop) else { return };
        let claims_data_loss = claim.answer == "nothing";
        let has_lost_data = truth.is_err();
        if claim.answer != "unknown" && claims_data_loss != has_lost_data {
            self.violate(&format!("restart keeps: {} ({}); in truth {truth:?}", claim.answer, claim.reason));
        }
    }
}
