//! One trial, and the laws that must hold in it.

use std::collections::BTreeSet;
use std::fmt;
use std::process::Command;
use std::time::Duration;

use cachewright_test_servers::random::Random;

use super::changes;
use super::claims::{Claim, Fix, Report, check_files};
use super::experiment::{self, Stop};
use super::lab::{Lab, Node, PASSWORD};
use crate::support::cli::capture;

const CHANGE_VARIABLE: &str = "CACHEWRIGHT_CHANGE";
/// One of so many sets uses TLS on all links.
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
    /// Why a law did not hold, if no reading or file can show that.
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

/// A seed does not fix who wins an election, or when. So a trial only fails if it does so twice.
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

fn attempt(seed: u64, number: usize) -> Outcome {
    let mut outcome = Outcome::default();
    let mut trial = Trial::new(seed, number, &mut outcome);
    let fixes = trial.measure();
    drop(trial);
    if fixes > 0 {
        let mut twin = Outcome::default();
        let mut trial = Trial::new(seed, number, &mut twin);
        trial.paste_fixes();
        trial.measure();
        drop(trial);
        outcome.has_pasted_fix = twin.has_pasted_fix;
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
        let mut names = std::env::var(CHANGE_VARIABLE).ok();
        let wants_tls = number % TLS_ONE_IN == TLS_ONE_IN - 1 || names.as_deref() == Some("certificate");
        let mut lab = Lab::start(&mut random, wants_tls);
        lab.save_settings();
        // The files of a cluster do not show which node is a replica of which.
        let mut first_findings = (!lab.is_cluster()).then(|| check_files(&lab));
        let mut title = format!("{}, {lab}", lab.nodes[0].server);
        for _ in 0..*random.pick(&[1, 2, 2]) {
            let Some((kind, what)) = changes::make(&mut lab, names.take().as_deref(), &mut random) else {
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

    /// A report during which the set has not changed, if it ever rests.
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
        if !self.outcome.log[0].contains("cluster forget") {
            let left: Vec<Fix> =
                self.report().fixes().into_iter().filter(|fix| fixes.contains(fix)).collect();
            for fix in left {
                self.violate(&format!("this is still there: {}: {}", fix.rule, fix.issue));
            }
        }
    }

    /// Asks, runs the experiments, and compares. Returns how many problems have commands.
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
        let written = experiment::write(&self.lab);
        let primary =
            written.clone().unwrap_or_else(|_| self.lab.servers().position(Node::is_primary).unwrap_or(0));
        // Clients ask the sentinels, which may have been pointed at a server outside the set.
        let entry = match self.lab.sentinels().next() {
            Some(sentinel) if written.is_err() && report.is_apart(sentinel, &self.lab.nodes[primary]) => {
                sentinel
            }
            _ => &self.lab.nodes[primary],
        };
        let claim = report.claim(entry, "takesWrites");
        // The `PUBLISH` of a sentinel waits in a pause, and shows it. A cluster of the lab has no such writer.
        if written.is_err() && claim.answer == "yes" && self.lab.is_cluster() && self.has_hidden_pause() {
            self.outcome.hidden_cause = Some("a paused primary without writers");
        } else {
            self.compare("takes writes", &claim, &written.clone().map(drop), &report);
        }
        self.check_access(&report, primary);
        if written.is_ok() && experiment::owns_first_key(&self.lab.nodes[primary]) {
            self.check_failover(&report, primary, new_findings.as_ref());
            self.check_restart();
        }
        report.fixes().len()
    }

    fn compare(&mut self, question: &str, claim: &Claim, truth: &Result<(), String>, report: &Report) {
        let line = format!("{question}: {} ({}); in truth {truth:?}", claim.answer, claim.reason);
        if claim.answer == if truth.is_ok() { "no" } else { "yes" } {
            self.violate(&line);
        } else if truth.is_err() && report.exit_code == 0 {
            self.violate(&format!("the exit code is 0, but {line}"));
        } else if claim.answer != "yes" {
            self.log(&line);
        }
    }

    fn check_access(&mut self, report: &Report, primary: usize) {
        let claim = report.claim(&self.lab.nodes[primary], "whoGetsIn");
        let peers = report.peers_of(&self.lab.nodes[primary]);
        let is_open = experiment::lets_anyone_in(
            self.lab.servers().filter(|node| peers.contains(&node.address().as_str())),
        );
        if claim.answer == if is_open { "users" } else { "anyone" } {
            self.violate(&format!("who gets in: {} ({}), but open is {is_open}", claim.answer, claim.reason));
        }
    }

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

    /// What no reading shows, and can stop a failover.
    fn hidden_cause(&self) -> Option<&'static str> {
        if experiment::has_outdated_sentinel_login(&self.lab) {
            return Some("the password of a sentinel");
        }
        if experiment::has_unusable_sentinel_epoch(&self.lab) {
            return Some("the current epoch of a sentinel");
        }
        self.has_hidden_pause().then_some("a paused replica")
    }

    /// Only Valkey 8.1 and later report a pause. On other servers, only writers that wait show it.
    fn has_hidden_pause(&self) -> bool {
        self.outcome.log[0].contains("client pause")
            && self.lab.servers().any(|node| node.info("paused_actions").is_none())
    }

    fn check_restart(&mut self) {
        self.lab.save_settings();
        let Ok(primary) = experiment::write(&self.lab) else { return };
        let report = Report::new(&self.lab);
        // It has said that writes may get lost, restart or not.
        if report.claim(&self.lab.nodes[primary], "takesWrites").answer != "yes" {
            return;
        }
        let claim = report.claim(&self.lab.nodes[primary], "restartKeeps");
        let stop = if claim.answer == "everything" { Stop::Crash } else { Stop::Clean };
        let Some(truth) = experiment::restart(&mut self.lab, stop) else { return };
        if claim.answer != "unknown" && truth.is_ok() == (claim.answer == "nothing") {
            self.violate(&format!("restart keeps: {} ({}); in truth {truth:?}", claim.answer, claim.reason));
        }
    }
}
