//! Formats the outcome of a run: why it stopped, what to do next, and the state of the servers.

use std::collections::BTreeSet;
use std::path::Path;

use anstyle::Style;
use cachewright_change::running::OUTSIDE_LINK_ADVICE;
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_diagnostic::output::HumanOptions;
use cachewright_diagnostic::output::table::TextTable;
use cachewright_diagnostic::output::terminal::{BOLD, TerminalText};
use cachewright_live::{Link, Role};
use cachewright_model::spec::command_line;
use cachewright_plan::report::{accept_flag, command_lines, describe};
use cachewright_plan::{
    Activity, Group, GroupKind, Loss, Member, Operation, Problem, ResyncCause, Status, Step,
};

use crate::fleet::error::{Lockout, first_sentence};
use crate::steps::snapshot::UndoInstructions;
use crate::{Error, HostProblem};

/// Formats why a run has stopped, and what the operator can do about it.
pub fn error(error: &Error, invocation: &Invocation<'_>, options: HumanOptions) -> String {
    let mut notes = Vec::new();
    let (title, details, help) = match error {
        // A migration to another engine has failed. Print its cause, and then what became of the replicas.
        Error::Returned { cause, nodes, problems } => {
            return self::error(cause, invocation, options) + &returned(nodes, problems, options);
        }
        Error::Unreachable(problems) => (
            "cannot run commands on some hosts".to_owned(),
            by_host(problems),
            "check that `ssh HOST sudo -n true` works for each host above. If a host is permanently gone, \
             replace it in the spec"
                .to_owned(),
        ),
        Error::HostsDown(problems) => {
            let hosts = problems.iter().map(|problem| problem.host.as_str()).collect::<Vec<_>>().join(",");
            let help = format!(
                "check that `ssh HOST sudo -n true` works for each host above. To continue without hosts that \
                 are down, add `--without={hosts}`. If a host is permanently gone, replace it in the spec"
            );
            ("cannot run commands on some hosts".to_owned(), by_host(problems), help)
        }
        Error::Locked(holder) => (
            format!("another run is changing these servers: {holder}"),
            Vec::new(),
            "wait for the other run to finish, and try again. If that run has lost its connection, its lock \
             expires after 45 seconds"
                .to_owned(),
        ),
        Error::NotReady(problems) => (
            "the hosts are not ready: fix these problems, and run the command again".to_owned(),
            by_host(problems),
            String::new(),
        ),
        Error::Blocked(steps) => {
            let mut details = Vec::new();
            for step in steps {
                if let Operation::Manual(blocker) = &step.operation {
                    details.push(format!("{}/{}: {blocker}", step.group, step.nodes.join(", ")));
                    details.extend(command_lines(step));
                }
            }
            let message = if steps.iter().any(Step::asks_for_two_runs) {
                "this edit takes two runs"
            } else {
                "this needs a manual step first"
            };
            (message.to_owned(), details, String::new())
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
        Error::TimedOut { group, reason } => (
            format!("`{group}` is not healthy: {reason}"),
            Vec::new(),
            timeout_help(&reason.problem, invocation).unwrap_or_default().to_owned(),
        ),
        Error::Failed { step, reason } => {
            (format!("{}: could not {}", step.group, describe(step)), vec![reason.clone()], String::new())
        }
        Error::LockedOut { step, lockout } => return locked_out(step, lockout, options),
        Error::DidNotStart { node, refusal, log, is_running, restored, problems } => {
            notes = rollback_notes(restored, problems);
            (
                failed_start(node, refusal.as_deref(), *is_running),
                log.lines().map(str::to_owned).collect(),
                "fix the cause, and run `apply` again soon. The previous configuration files lack the changes \
                 that `apply` already made on the running servers, so a restart would undo those changes"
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
    // Suggest a failover first, because the other help may be to accept a loss of data.
    page.text += &match error {
        Error::Blocked(steps) | Error::NotAccepted(steps) => invocation.failovers(steps),
        Error::TimedOut { group, reason } if reason.problem == Problem::NotPromoted => {
            invocation.failover(group)
        }
        Error::TimedOut { .. } if help.is_empty() => invocation.drift(),
        _ => String::new(),
    };
    if !help.is_empty() {
        page.paragraph("help: ", &help, Style::new());
    }
    page.text
}

/// A line for each problem, as `HOST: TEXT`.
fn by_host(problems: &[HostProblem]) -> Vec<String> {
    problems.iter().map(|problem| format!("{}: {}", problem.host, problem.text)).collect()
}

/// What has happened to the files of the other nodes after a failed start.
fn rollback_notes(restored: &[String], problems: &[HostProblem]) -> Vec<String> {
    let mut notes = Vec::new();
    if !restored.is_empty() {
        let nodes = restored.join(", ");
        notes.push(format!("these nodes were not restarted, and have their previous files back: {nodes}"));
    }
    for HostProblem { host, text } in problems {
        notes.push(format!(
            "could not restore the previous configuration files on {host}, so its servers may fail at their \
             next start: {text}"
        ));
    }
    notes
}

/// `refusal` and `is_running` are those of [`Error::DidNotStart`].
fn failed_start(node: &str, refusal: Option<&str>, is_running: bool) -> String {
    let cause = match refusal {
        Some(refusal) => format!("locked `apply` out when it started ({})", first_sentence(refusal)),
        None => "did not start".to_owned(),
    };
    let outcome =
        if is_running { "is running again with its previous configuration files" } else { "is down" };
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
        page.paragraph("  ", &format!("the undo failed: {error}"), Style::new());
    }
    let others = if changed.is_empty() {
        "this step was not applied to any other server".to_owned()
    } else {
        format!(
            "these servers already have the change and still accept connections, so they keep the change: \
            {}",
            changed.join(", ")
        )
    };
    page.paragraph("note: ", &others, Style::new());
    if !restored.is_empty() {
        let note = format!("these nodes have their previous files back: {}", restored.join(", "));
        page.paragraph("note: ", &note, Style::new());
    }
    for HostProblem { host, text } in problems {
        page.paragraph(
            "warning: ",
            &format!(
                "could not restore the previous configuration files on {host}, \
            so its servers may get the change at their next start: {text}"
            ),
            BOLD,
        );
    }
    let help = if undo_error.is_none() {
        "fix the spec or change it back, and run `apply` again"
    } else {
        "put back any certificate file that you replaced, and restart this server's systemd unit. The restart \
         loses any writes that the server has neither saved nor replicated"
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

/// The spec and the options of this invocation, so that a suggested command reaches the same servers.
#[derive(Debug)]
pub struct Invocation<'a> {
    pub spec: &'a Path,
    /// Such as `--local` or `--ssh-config=FILE`.
    pub options: Vec<String>,
    /// Those of the options that `drift` has too. It never connects to hosts.
    pub drift_options: Vec<String>,
    /// False if another tool starts the servers, as in containers.
    pub controls_units: bool,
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

    fn drift(&self) -> String {
        let command = command_line("drift", self.spec, self.drift_options.iter().map(String::as_str));
        format!("help: fix the cause, and run this again. For details, run:\n  {command}\n")
    }
}

/// How to undo an irreversible upgrade.
pub fn how_to_undo(UndoInstructions { group, commands }: &UndoInstructions, options: HumanOptions) -> String {
    let mut page = TerminalText::new(options);
    let title = format!(
        "To undo the upgrade of `{group}` (this loses all writes since the snapshots taken \
        before the upgrade):"
    );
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
        "Once you are sure that you will not undo the upgrade, delete the directories that contain these \
         scripts and their snapshots.",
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
        let help = "replication is asynchronous, so a primary that fails or is cut off loses the writes that \
            had not reached a replica yet. The logs of these servers show when that happened";
        page.paragraph("help: ", help, Style::new());
    }
    page.text
}

/// What the operator can do after a wait has timed out with this problem. `None` if there is no specific advice.
fn timeout_help(problem: &Problem, invocation: &Invocation<'_>) -> Option<&'static str> {
    Some(match problem {
        Problem::NoOutsideLink(_) => OUTSIDE_LINK_ADVICE,
        Problem::Unresponsive(_) if !invocation.controls_units => {
            "check that the server runs and can be reached from here, and read its log. If the server needs a \
             password that is not in the spec, set REDISCLI_AUTH to that password, and name its user with `--user`"
        }
        Problem::Unresponsive(_) => {
            "if the server has a broken configuration, stop its systemd unit: the next run starts it with the \
             spec's files. If the server hangs, only `systemctl kill -s KILL UNIT` stops it, which loses any \
             writes that it has neither saved nor replicated. If the server needs a password that is not in \
             the spec, set REDISCLI_AUTH to that password, and name its user with `--user`. If the host is \
             down, add `--without HOST`"
        }
        Problem::ResyncLoop(ResyncCause::OutputBuffer) => {
            "the replica keeps restarting its full sync, and waiting will not help: raise the `replica` \
             limits of `client-output-buffer-limit` in the spec, and run this again. \
             See `cachewright explain resync-loop`"
        }
        Problem::ResyncLoop(ResyncCause::Unknown) => {
            "the replica keeps restarting its full sync, and its log and that of its primary show why. Often \
             `client-output-buffer-limit` or `repl-timeout` is too low: raise that setting in the spec, and \
             run this again. See \
             `cachewright explain resync-loop`"
        }
        Problem::NotPromoted => {
            "if you expect an automatic failover, you can instead wait for it, and then \
            run this again"
        }
        Problem::Stopped => "start the server, or remove it from the spec",
        Problem::Busy(Activity::FailingOver) => {
            "run this again when the failover is over. If the replica that should take over is gone, send \
             `FAILOVER ABORT` to this server"
        }
        Problem::Busy(Activity::Deposed) => {
            "save the writes that only this node has, and repair the network between the cluster's nodes"
        }
        Problem::CannotSave => {
            "free some disk space on the server's host, send `BGSAVE` or `BGREWRITEAOF` to \
            the server, and run this again"
        }
        Problem::Busy(Activity::StartingOrStopping) => {
            "check the server's log and free disk space. If the server only needs more time, run this again \
             with a longer `--wait`. If it hangs, `systemctl kill -s KILL UNIT` stops it, but loses any \
             writes that it has neither saved nor replicated"
        }
        problem if problem.depends_on_data_size() => {
            "the server has stopped making progress, or keeps starting over: check its log and free disk \
             space. If the server only needs more time, run this again with a longer `--wait`"
        }
        _ => return None,
    })
}

/// A table with the role and health of each server.
pub fn state<'g>(groups: impl IntoIterator<Item = &'g Group>, options: HumanOptions) -> String {
    let mut table = TextTable::with_header(["NODE", "ROLE", "STATE"]);
    for group in groups {
        for member in group.members.iter() {
            table.row([format!("{}/{}", group.name, member.name), role(group, member), status(member)]);
        }
    }
    table.render(options.width)
}

/// Like [`state`], for the groups that are unhealthy or have steps left.
pub fn unfinished(groups: &[Group], remaining: &[Step], options: HumanOptions) -> String {
    let unfinished = groups.iter().filter(|group| {
        let is_unhealthy = group.check(group.health(), &[]).is_err();
        is_unhealthy || remaining.iter().any(|step| step.group == group.name)
    });
    state(unfinished, options)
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
        _ if member.is_absent && !member.is_running() => "left out by `--without`".to_owned(),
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
