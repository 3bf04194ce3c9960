//! Turns the action for a difference into shell commands that are ready to paste, or into manual instructions.

use cachewright_change::report::human::FixStep;
use cachewright_change::running::NodeReport;
use cachewright_change::{
    Action, Change, ComparedValue, Hazard, PasswordArgument, ServerCommand, Subject, tls_move,
};
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_diagnostic::output::help;
use cachewright_live::ConnectionDetails;
use cachewright_live::shell::{CommandLogin, renamed};
use cachewright_model::{NodeKind, User};
use cachewright_render::client_binary;
use cachewright_servers::text::shell::quote;

use super::DriftReport;

/// How to fix a difference.
pub(super) struct DriftFix {
    /// `command`, `restart` or `by-hand`, for programs.
    pub(super) kind: &'static str,
    /// Instructions and commands, in order.
    pub(super) steps: Vec<FixStep>,
}

impl DriftFix {
    /// The fix for a difference that some nodes of one deployment share. `nodes` are indexes in `report.nodes`.
    /// `None` if the difference has no action.
    ///
    /// A difference with a hazard is always fixed `by-hand`, so that a person checks the risk first.
    pub(super) fn new(report: &DriftReport<'_>, nodes: &[usize], difference: &Change) -> Option<Self> {
        let by_hand = |text: String| DriftFix { kind: "by-hand", steps: vec![FixStep::Text(text)] };
        Some(match (difference.action.as_ref()?, &difference.hazard) {
            (Action::Manual(text) | Action::ByService(text), _) => by_hand(text.clone()),
            // Part of a move to or from TLS, which cannot be fixed one setting at a time.
            _ if tls_move::needs_order(difference) => by_hand(
                "run `apply`, because the order of these changes matters: see `cachewright explain tls`"
                    .to_owned(),
            ),
            (Action::Edit(help, syntax), _) => by_hand(help::render(help, *syntax)),
            (Action::Restart, None) => DriftFix { kind: "restart", steps: restart_steps(report, nodes) },
            (Action::Restart, Some(_)) => by_hand("check the risk, then restart the server".to_owned()),
            (Action::Commands(commands), None) => match shell_commands(report, nodes, commands) {
                Ok(lines) => DriftFix { kind: "command", steps: vec![FixStep::Commands(lines)] },
                Err(advice) => by_hand(advice),
            },
            (Action::Commands(commands), Some(Hazard { user: Some(user), .. })) => {
                match risky_user_change_steps(report, nodes, user, commands) {
                    Ok(steps) => DriftFix { kind: "by-hand", steps },
                    Err(advice) => by_hand(format!("check the risk first; {advice}")),
                }
            }
            // A command that may do harm is not printed, so that it cannot be pasted by mistake.
            (Action::Commands(commands), Some(_)) => {
                by_hand(format!("check the risk, then use {}", commands.first()?.name()))
            }
        })
    }

    /// All steps, line by line.
    pub(super) fn text(&self) -> String {
        let lines = self.steps.iter().flat_map(|step| match step {
            FixStep::Text(text) => std::slice::from_ref(text),
            FixStep::Commands(lines) => lines,
        });
        lines.map(String::as_str).collect::<Vec<_>>().join("\n")
    }
}

/// The steps for a risky change to an ACL user: first list its connected clients, then run the commands that may
/// disconnect them.
fn risky_user_change_steps(
    report: &DriftReport<'_>,
    nodes: &[usize],
    user: &str,
    commands: &[ServerCommand],
) -> Result<Vec<FixStep>, String> {
    let words = ["CLIENT", "LIST"].map(str::to_owned).to_vec();
    // If a command must be sent without a login, the server has no password yet. That holds for `CLIENT LIST` too.
    let without_login = commands.iter().any(|command| command.skip_auth);
    let list = ServerCommand { args: words, skip_auth: without_login, ..ServerCommand::default() };
    let pattern = quote(&format!("user={user}")).map_err(|_| "use ACL SETUSER".to_owned())?.into_owned();
    let list_clients =
        shell_commands(report, nodes, &[list])?.into_iter().map(|line| format!("{line} | grep -F {pattern}"));
    Ok(vec![
        FixStep::Text("first see which clients are at risk:".to_owned()),
        FixStep::Commands(list_clients.collect()),
        FixStep::Text("then run:".to_owned()),
        FixStep::Commands(shell_commands(report, nodes, commands)?),
    ])
}

/// How to restart nodes of one deployment.
fn restart_steps(report: &DriftReport<'_>, nodes: &[usize]) -> Vec<FixStep> {
    let first = nodes.first().and_then(|index| report.nodes.get(*index).zip(report.connections.get(*index)));
    match first {
        Some((NodeReport { node, .. }, connection)) if report.has_spec() && !node.platform().has_plain_files() => vec![
            FixStep::Text("the server must restart; this command shows a plan for the restart, and asks before it starts:".to_owned()),
            FixStep::Commands(vec![connection.shell.cachewright("apply", &[&node.group_dir()])]),
        ],
        Some((NodeReport { node, .. }, _)) if node.deployment.is_memcached() => {
            vec![FixStep::Text("restart the server with these flags. A restart loses its items".to_owned())]
        }
        _ => vec![FixStep::Text(
            "restart the server with these files. A restart loses all data that is not saved to disk, so if the server is a primary, fail over first"
                .to_owned(),
        )],
    }
}

/// All commands for each node. If they cannot be written, the error says what to do instead.
fn shell_commands(
    report: &DriftReport<'_>,
    nodes: &[usize],
    commands: &[ServerCommand],
) -> Result<Vec<String>, String> {
    let mut lines = Vec::new();
    for &index in nodes {
        for command in commands {
            lines.push(shell_command(&report.nodes[index], report.connections.get(index), command)?);
        }
    }
    Ok(lines)
}

fn no_user_advice(command: &ServerCommand) -> String {
    format!(
        "no user in the spec is allowed to run {}: to get a command to paste, run `drift` again with `--user` and a user that has this permission",
        command.name()
    )
}

/// The shell line that sends one command to one node. If there is none, the error says what to do instead.
fn shell_command(
    report: &NodeReport<'_>,
    connection: Option<&ConnectionDetails>,
    command: &ServerCommand,
) -> Result<String, String> {
    let node = &report.node;
    if command.is_incomplete {
        return Err(format!(
            "use {} with the values in your file; the command is not shown, because it needs a secret",
            command.name()
        ));
    }
    let connection = connection.ok_or_else(|| no_user_advice(command))?;
    let line = match node.kind() {
        NodeKind::Server | NodeKind::Sentinel => redis_cli_command(report, connection, command),
        NodeKind::Memcached if !connection.tls_cli_args.is_empty() => {
            return Err(format!("run `apply`, or send the server `{}` over TLS", command.args.join(" ")));
        }
        // `nc` cannot log in without the password on its command line.
        NodeKind::Memcached if node.has_memcached_login() => {
            return Err(format!(
                "run `apply`, or log in to the server and send `{}`",
                command.args.join(" ")
            ));
        }
        NodeKind::Memcached => netcat_command(connection, command),
    };
    let line = line.ok_or_else(|| no_user_advice(command))?;
    // A line with control characters would look different in a terminal.
    let is_visible = escape_controls_inline(&line) == line;
    if is_visible {
        Ok(line)
    } else {
        Err(format!(
            "use {}; the full command is not shown, because it contains control characters",
            command.name()
        ))
    }
}

/// A command line for redis-cli or valkey-cli. `None` if no user may run the command, or a word cannot be quoted.
fn redis_cli_command(
    report: &NodeReport<'_>,
    connection: &ConnectionDetails,
    command: &ServerCommand,
) -> Option<String> {
    let node = &report.node;
    let shell = &connection.shell;
    let login = CommandLogin::choose(node, connection.login.as_ref(), &command.args, |user| {
        is_rejected(report, user)
    })?;

    let client = shell.client_path(node, client_binary(node.target().engine));
    let mut words = connection.client_command(&client, login.user.as_deref());
    // `-x` reads the last argument from standard input, which keeps the password out of the process list.
    if command.password.is_some() {
        words.push("-x".to_owned());
    }
    words.extend(renamed(node, &command.args));
    let words: Option<Vec<_>> = words.iter().map(|word| quote(word).ok()).collect();
    let mut line = words?.join(" ");

    if !command.skip_auth {
        line = login.with_password(line, shell)?;
    }
    if let Some(PasswordArgument { prefix, reference }) = &command.password {
        line = format!("printf '{prefix}%s' {} | {line}", shell.expand_secret(reference)?);
        // Send nothing if a password is missing: an empty one would let anyone in. `test` and `printf` are built into
        // the shell, so their arguments are not in the process list.
        for reference in command.required_secrets.iter().chain([reference]) {
            line = format!("test -n {} && {line}", shell.expand_secret(reference)?);
        }
    }
    Some(line)
}

/// Whether a user of the spec cannot log in, because the server lacks the user or has another password for it.
fn is_rejected(report: &NodeReport<'_>, user: &User) -> bool {
    let subject = Subject::User(user.name.value.clone());
    report.differences().iter().any(|change| {
        change.subject == subject
            && (change.live == ComparedValue::Absent || change.wanted == ComparedValue::Secret)
    })
}

/// A shell line that sends a command to memcached with `nc`. `None` if a word cannot be quoted.
fn netcat_command(connection: &ConnectionDetails, command: &ServerCommand) -> Option<String> {
    let address = connection.connect_address();
    let host = quote(&address.host).ok()?.into_owned();
    let target = if address.socket_path().is_some() {
        format!("-U {host}")
    } else {
        format!("{host} {}", address.port)
    };
    let command = quote(&command.args.join(" ")).ok()?.into_owned();
    Some(format!("printf '%s\\r\\n' {command} quit | nc {target}"))
}
