//! The outcome of a run as text: why it stopped, the way out, and the state that it left.

use std::collections::BTreeSet;
use std::path::Path;

use anstyle::Style;
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::table::TextTable;
use cachewright_diagnostic::output::terminal::{BOLD, TerminalText};
use cachewright_live::{Link, Role};
use cachewright_plan::report::{accept_flag, command_lines, describe};
use cachewright_plan::{
    Activity, Group, GroupKind, Loss, Member, Operation, Problem, ResyncCause, Status, Step,
};
use cachewright_platforms::command_line;

use crate::lockout::first_sentence;
use crate::{Error, HostProblem, Lockout, WayBack};

/// Why a run has stopped, and the way out.
pub fn error(error: &Error, invocation: &Invocation<'_>, options: HumanOptions) -> String {
    let by_host = |problems: &[HostProblem]| -> Vec<String> {
        problems.iter().map(|problem| format!("{}: {}", problem.host, problem.text)).collect()
    };
    let mut notes = Vec::new();
    let (title, details, help) = match error {
        Error::Returned { cause, nodes, problems } => {
            return self::error(cause, invocation, options) + &returned(nodes, problems, options);
        }
        Error::Unreachable(problems) => (
            "cannot work on all hosts".to_owned(),
            by_host(problems),
            "`ssh HOST sudo -n true` must work. If a host is gone for good, replace it in the spec"
                .to_owned(),
        ),
        Error::HostsDown(problems) => {
            let hosts = problems.iter().map(|problem| problem.host.as_str()).collect::<Vec<_>>().join(",");
            let help = format!(
                "`ssh HOST sudo -n true` must work. To go on without a host that is down, add `--without={hosts}`. If it is \
                 gone for good, replace it in the spec"
            );
            ("cannot work on all hosts".to_owned(), by_host(problems), help)
        }
        Error::Locked(holder) => (
            format!("another run is changing these servers: {holder}"),
            Vec::new(),
            "wait until it ends. If it has lost its connection, that takes 45 seconds".to_owned(),
        ),
        Error::NotReady(problems) => ("the hosts are not ready".to_owned(), by_host(problems), String::new()),
        Error::Blocked(steps) => {
            let mut details = Vec::new();
            for step in steps {
                if let Operation::Manual(blocker) = &step.operation {
                    details.push(format!("{}/{}: {blocker}", step.group, step.nodes.join(", ")));
                    details.extend(command_lines(step));
                }
            }
            ("this needs a manual step first".to_owned(), details, String::new())
        }
        Error::NotAccepted(steps) => {
            let help = format!(
                "if you accept the risks marked with `!`, add `{}`",
                accept_flag(steps).unwrap_or_default()
            );
            ("the plan has risks that you have not accepted".to_owned(), Vec::new(), help)
        }
        Error::Declined => (
            "the plan was not confirmed".to_owned(),
            Vec::new(),
            "without a terminal, pass `--yes`".to_owned(),
        ),
        Error::TimedOut { group, reason } => {
            (format!("`{group}` is not healthy: {reason}"), Vec::new(), way_out(&reason.problem).to_owned())
        }
        Error::Failed { step, reason } => {
            (format!("{}: could not {}", step.group, describe(step)), vec![reason.clone()], String::new())
        }
        Error::LockedOut { step, lockout } => return locked_out(step, lockout, options),
        Error::DidNotStart { node, refusal, log, is_running, restored, problems } => {
            if !restored.is_empty() {
                let nodes = restored.join(", ");
                notes.push(format!(
                    "these nodes have not restarted, and have their previous files back: {nodes}"
                ));
            }
            for HostProblem { host, text } in problems {
                notes.push(format!("{host} may still have files that cannot start: {text}"));
            }
            (
                failed_start(node, refusal.as_deref(), *is_running),
                log.lines().map(str::to_owned).collect(),
                "fix the cause, and run `apply` again soon: previous files lack the changes that were already made live"
                    .to_owned(),
            )
        }
    };
    let mut page = TerminalText::new(options);
    page.paragraph("error: ", &title, BOLD);
    for line in &details {
        page.line(&format!("  {}", escape_controls_inline(line)));
    }
    for note in &notes {
        page.paragraph("note: ", note, Style::new());
    }
    // Before the other help, which may be to accept a loss.
    page.text += &match error {
        Error::Blocked(steps) | Error::NotAccepted(steps) => invocation.failovers(steps),
        Error::TimedOut { group, reason } if reason.problem == Problem::NotPromoted => {
            invocation.failover(group)
        }
        _ => String::new(),
    };
    if !help.is_empty() {
        page.paragraph("help: ", &help, Style::new());
    }
    page.text
}

/// `refusal` and `is_running` are those of [`Error::DidNotStart`].
fn failed_start(node: &str, refusal: Option<&str>, is_running: bool) -> String {
    let cause = match refusal {
        Some(refusal) => format!("locked `apply` out when it started ({})", first_sentence(refusal)),
        None => "did not start".to_owned(),
    };
    let outcome = if is_running { "it runs again with its previous files" } else { "it is down" };
    format!("{node} {cause}, and {outcome}. The end of its log:")
}

fn locked_out(step: &Step, lockout: &Lockout, options: HumanOptions) -> String {
    let Lockout { node, refusal, undo_error, changed, restored, problems } = lockout;
    let mut page = TerminalText::new(options);
    let outcome =
        if undo_error.is_none() { "so the change was undone" } else { "and the change could not be undone" };
    let title = format!("{}/{node} refused new connections, {outcome}", step.group);
    page.paragraph("error: ", &title, BOLD);
    page.paragraph("  ", &format!("the step: {}", describe(step)), Style::new());
    page.paragraph("  ", &refusal.to_string(), Style::new());
    if let Some(error) = undo_error {
        page.paragraph("  ", &format!("the undo: {error}"), Style::new());
    }
    let others = if changed.is_empty() {
        "no other server has got this step".to_owned()
    } else {
        format!("these servers accept connections with the change, and keep it: {}", changed.join(", "))
    };
    page.paragraph("note: ", &others, Style::new());
    if !restored.is_empty() {
        let note = format!("these nodes have their previous files back: {}", restored.join(", "));
        page.paragraph("note: ", &note, Style::new());
    }
    for HostProblem { host, text } in problems {
        page.paragraph("warning: ", &format!("{host} may still have files with the change: {text}"), BOLD);
    }
    let help = if undo_error.is_none() {
        "fix the spec or change it back, and run `apply` again"
    } else {
        "put back any certificate file that you have replaced, and restart the unit of this server. That loses what it has \
         neither saved nor replicated"
    };
    page.paragraph("help: ", help, Style::new());
    page.text
}

/// What has become of the replicas of a migration that failed.
fn returned(nodes: &[String], problems: &[HostProblem], options: HumanOptions) -> String {
    let mut page = TerminalText::new(options);
    if !nodes.is_empty() {
        let note = format!("these replicas run their old engine again: {}", nodes.join(", "));
        page.paragraph("note: ", &note, Style::new());
    }
    for HostProblem { host, text } in problems {
        page.paragraph("warning: ", &format!("{host}: {text}"), BOLD);
    }
    page.text
}

/// How the user has named the servers, so that a suggested command reaches the same ones.
#[derive(Debug)]
pub struct Invocation<'a> {
    pub spec: &'a Path,
    /// Such as `--local` or `--ssh-config=FILE`.
    pub options: Vec<String>,
}

impl Invocation<'_> {
    /// The `failover` commands that avoid some of these steps. Empty if there are none.
    pub fn failovers(&self, steps: &[Step]) -> String {
        let avoidable = steps.iter().filter(|step| step.is_avoided_by_failover);
        let groups: BTreeSet<&str> = avoidable.map(|step| step.group.as_str()).collect();
        groups.into_iter().map(|group| self.failover(group)).collect()
    }

    fn failover(&self, group: &str) -> String {
        let arguments = [group].into_iter().chain(self.options.iter().map(String::as_str));
        // Not wrapped, so that it can be pasted.
        let command = command_line("failover", self.spec, arguments);
        format!("help: to keep the most data, promote a replica:\n  {command}\n")
    }
}

/// How to undo an irreversible upgrade.
pub fn way_back(WayBack { group, commands }: &WayBack, options: HumanOptions) -> String {
    let mut page = TerminalText::new(options);
    let title = format!("To undo the upgrade of `{group}`, which drops the writes since its snapshots:");
    page.paragraph("", &title, BOLD);
    page.line("  1. Stop the upgraded servers, and restore their data:");
    for command in commands {
        // Not wrapped, so that it can be pasted.
        page.line(&format!("       {command}"));
    }
    page.line("  2. Change the spec back, and install the old version again.");
    page.line("  3. Run `apply` with `--accept unchecked,data-loss`.");
    page.paragraph(
        "",
        "Once you no longer need them, delete the directories of these scripts.",
        Style::new(),
    );
    page.text
}

/// The events of a run in which the servers may have dropped writes. Empty if there are none.
pub fn losses(losses: &[Loss], options: HumanOptions) -> String {
    let mut page = TerminalText::new(options);
    if !losses.is_empty() {
        page.paragraph("warning: ", "acknowledged writes may have been lost during this run", BOLD);
        for loss in losses {
            page.line(&format!("  {}", escape_controls_inline(&loss.to_string())));
            page.paragraph("    ", &loss.evidence.to_string(), Style::new());
        }
        let help = "replication is asynchronous, so a primary that fails or is cut off takes its last writes along. The \
                    logs of these servers show when it happened";
        page.paragraph("help: ", help, Style::new());
    }
    page.text
}

fn way_out(problem: &Problem) -> &'static str {
    match problem {
        Problem::Unresponsive(_) => {
            "if it has a broken configuration, stop its unit: the next run starts it with the spec's files. If it hangs, it does not \
             stop until `systemctl kill -s KILL UNIT`, which loses what it has neither saved nor replicated. If it has a password \
             that is not in the spec, put that into REDISCLI_AUTH, with `--user` for its user. If its host is down, add \
             `--without HOST`"
        }
        Problem::ResyncLoop(ResyncCause::OutputBuffer) => {
            "this is a resync loop, and waiting does not end it: raise the `replica` limits of `client-output-buffer-limit` in \
             the spec, and run this again. See `cachewright explain resync-loop`"
        }
        Problem::ResyncLoop(ResyncCause::Unknown) => {
            "this is a resync loop, and the logs of the replica and its primary have the reason. Often it is \
             `client-output-buffer-limit` or `repl-timeout`: raise that in the spec, and run this again. See \
             `cachewright explain resync-loop`"
        }
        Problem::NotPromoted => "or, if a failover is still coming, run this again afterwards",
        Problem::Stopped => "start it, or remove it from the spec",
        Problem::Busy(Activity::FailingOver) => {
            "run this again when the failover is over. If its replica is gone, send the server `FAILOVER ABORT`"
        }
        Problem::CannotSave => "free some space, send it `BGSAVE` or `BGREWRITEAOF`, and run this again",
        Problem::Busy(Activity::StartingOrStopping) => {
            "check its log and its free disk space. If it only needs more time, run this again with a longer `--wait`. If it \
             hangs, `systemctl kill -s KILL UNIT` ends it, and loses what it has neither saved nor replicated"
        }
        problem if problem.depends_on_data_size() => {
            "it has stopped making progress, or keeps starting over: check its log and its free disk space. If it only needs more \
             time, run this again with a longer `--wait`"
        }
        _ => "`drift` shows more. Fix the cause, and run this again",
    }
}

/// A table with the role and health of each server.
pub fn state<'g>(groups: impl IntoIterator<Item = &'g Group>, options: HumanOptions) -> String {
    let mut table = TextTable::with_header(["NODE", "ROLE", "STATE"]);
    for group in groups {
        for member in &group.members {
            table.row([format!("{}/{}", group.name, member.name), role(group, member), status(member)]);
        }
    }
    table.render(options.width)
}

/// Like [`state`], for the groups that are unhealthy or have steps left.
pub fn unfinished(groups: &[Group], remaining: &[Step], options: HumanOptions) -> String {
    let is_done = |group: &Group| {
        group.check(group.health(), &[]).is_ok() && remaining.iter().all(|step| step.group != group.name)
    };
    state(groups.iter().filter(|group| !is_done(group)), options)
}

fn role(group: &Group, member: &Member) -> String {
    match (&group.kind, &member.role) {
        _ if member.status != Status::Running => String::new(),
        (GroupKind::Sentinels, _) => "sentinel".to_owned(),
        _ if group.is_former_sentinel_set() => "sentinel".to_owned(),
        (GroupKind::Memcached, _) => "memcached".to_owned(),
        (_, Role::Primary) => "primary".to_owned(),
        (_, Role::Replica { primary, .. }) => {
            format!("replica of {}", primary.as_deref().unwrap_or("an unknown server"))
        }
    }
}

fn status(member: &Member) -> String {
    let state = match (&member.status, &member.role) {
        _ if member.is_absent => "left out by `--without`".to_owned(),
        (Status::Stopped, _) => "stopped".to_owned(),
        (Status::Busy(activity), _) => activity.to_string(),
        (Status::Unresponsive(error), _) => error.clone(),
        (Status::Untrusted(_), _) => "not contacted".to_owned(),
        (_, Role::Replica { link: Link::Down, .. }) => "link down".to_owned(),
        (_, Role::Replica { link: Link::Syncing, .. }) => "syncing".to_owned(),
        (_, Role::Replica { link: Link::Lagging, .. }) => "lagging".to_owned(),
        _ => "up".to_owned(),
    };
    match &member.work {
        _ if !member.is_declared => state + ", not in the spec",
        work if !work.restart.is_empty() => state + ", needs a restart",
        work if !work.updates.is_empty() => state + ", needs live changes",
        _ => state,
    }
}
