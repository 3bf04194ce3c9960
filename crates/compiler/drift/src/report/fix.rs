//! Turns the action for a difference into shell commands that are ready to paste, or into manual instructions.

use cachewright_change::report::human::FixStep;
use cachewright_change::running::NodeReport;
use cachewright_change::{
    Action, Change, ComparedValue, Hazard, PasswordArgument, ServerCommand, Subject, tls_move,
};
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_diagnostic::output::help;
use cachewright_live::shell::{CommandLogin, renamed};
use cachewright_live::{AddressOrigin, ConnectionDetails};
use cachewright_model::{Model, NodeKind, User};
use cachewright_render::client_binary;
use cachewright_servers::names::TIMEOUT;
use cachewright_servers::text::shell::quote;

use super::DriftReport;
use super::usage::Usage;

/// How to fix a difference.
pub(super) struct DriftFix {
    /// `command`, `restart` or `by-hand`, for programs.
    pub(super) kind: &'static str,
    /// Instructions and commands, in order.
    pub(super) steps: Vec<FixStep>,
}

impl DriftFix {
    /// The fix for a difference that some nodes of one kind and platform share. `nodes` are indexes in `report.nodes`.
    /// `None` if the difference has no action.
    ///
    /// A difference with a hazard is always fixed `by-hand`, so that a person reads the risk first.
    pub(super) fn new(report: &DriftReport<'_>, nodes: &[usize], difference: &Change) -> Option<Self> {
        let by_hand = |text: String| DriftFix { kind: "by-hand", steps: vec![FixStep::Text(text)] };
        let has_units = report.has_spec() && report.nodes[*nodes.first()?].node.platform().has_units();
        Some(match (difference.action.as_ref()?, &difference.hazard) {
            (Action::Manual(text) | Action::ByService(text), _) => by_hand(text.clone()),
            (Action::Run { purpose, command }, _) => DriftFix {
                kind: "by-hand",
                steps: vec![FixStep::Text(format!("{purpose}:")), FixStep::Commands(vec![command.clone()])],
            },
            // Part of a move to or from TLS, which cannot be fixed one setting at a time.
            _ if tls_move::needs_order(difference) => {
                let start = if has_units { "run `apply`, because " } else { "" };
                by_hand(format!("{start}the order of these changes matters: see `cachewright explain tls`"))
            }
            (Action::Edit(help, syntax), _) => by_hand(help::render(help, *syntax)),
            (Action::Restart, None) => DriftFix { kind: "restart", steps: restart_steps(report, nodes) },
            (Action::Restart, Some(_)) => {
                let check = FixStep::Text("check the risk first".to_owned());
                DriftFix { kind: "by-hand", steps: [vec![check], restart_steps(report, nodes)].concat() }
            }
            (Action::Commands(commands), None) => match shell_commands(report, nodes, commands) {
                Ok(lines) => DriftFix { kind: "command", steps: vec![FixStep::Commands(lines)] },
                Err(advice) => by_hand(advice),
            },
            (Action::Commands(commands), Some(hazard)) => {
                match risky_steps(report, nodes, difference, hazard, commands) {
                    Ok(steps) => DriftFix { kind: "by-hand", steps },
                    Err(advice) => by_hand(format!("check the risk first; {advice}")),
                }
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

/// The steps for commands that have a hazard. A command that would lose data or open a server is not printed, so that it
/// cannot be pasted by mistake.
fn risky_steps(
    report: &DriftReport<'_>,
    nodes: &[usize],
    difference: &Change,
    hazard: &Hazard,
    commands: &[ServerCommand],
) -> Result<Vec<FixStep>, String> {
    let name = commands.first().map_or_default(ServerCommand::name);
    let mut steps = Vec::new();
    if let Some(usage) = Usage::highest(nodes.iter().map(|index| &report.nodes[*index]), difference) {
        if usage.is_near_limit() {
            return Ok(vec![FixStep::Text(format!(
                "{usage}, so the risk applies now. To accept it, use {name}"
            ))]);
        }
        steps.push(FixStep::Text(format!("{usage}, so you can run:")));
    } else if hazard.user.is_some() || difference.is_setting(TIMEOUT) {
        steps.push(FixStep::Text("first see which clients are at risk:".to_owned()));
        steps.push(FixStep::Commands(list_clients(report, nodes, hazard.user.as_deref(), commands)?));
        steps.push(FixStep::Text("then run:".to_owned()));
    } else if hazard.risks.is_empty() {
        steps.push(FixStep::Text("check the risk, then run:".to_owned()));
    } else {
        return Ok(vec![FixStep::Text(format!("check the risk, then use {name}"))]);
    }
    steps.push(FixStep::Commands(shell_commands(report, nodes, commands)?));
    Ok(steps)
}

/// The lines that list the clients that `commands` may disconnect: those of `user`, or else all.
fn list_clients(
    report: &DriftReport<'_>,
    nodes: &[usize],
    user: Option<&str>,
    commands: &[ServerCommand],
) -> Result<Vec<String>, String> {
    // If a command must be sent without a login, the server has no password yet. That holds for `CLIENT LIST` too.
    let skip_auth = commands.iter().any(|command| command.skip_auth);
    let list = ServerCommand { skip_auth, ..ServerCommand::new(["CLIENT", "LIST"]) };
    let lines = shell_commands(report, nodes, &[list])?;
    let Some(user) = user else { return Ok(lines) };
    let pattern = quote(&format!("user={user}")).map_err(|_| "use ACL SETUSER".to_owned())?.into_owned();
    Ok(lines.into_iter().map(|line| format!("{line} | grep -F {pattern}")).collect())
}

/// How to restart nodes of one kind and platform.
fn restart_steps(report: &DriftReport<'_>, nodes: &[usize]) -> Vec<FixStep> {
    let first = nodes.first().and_then(|index| report.nodes.get(*index).zip(report.connections.get(*index)));
    let mut groups: Vec<String> = nodes.iter().map(|index| report.deployment_name(*index)).collect();
    groups.dedup();
    let groups: Vec<&str> = groups.iter().map(String::as_str).collect();
    match first {
        // `apply` restarts no container.
        Some((NodeReport { node, .. }, _)) if report.has_spec() && node.platform().has_containers() => vec![FixStep::Text(
            "roll out the rendered files. If the container already has them, restart it. That loses all data that is neither saved nor replicated"
                .to_owned(),
        )],
        Some((NodeReport { node, .. }, connection)) if report.has_spec() && !node.platform().has_plain_files() => vec![
            FixStep::Text("the server must restart; this command shows a plan for the restart, and asks before it starts:".to_owned()),
            FixStep::Commands(vec![connection.shell.cachewright("apply", &groups)]),
        ],
        Some((NodeReport { node, .. }, _)) if node.deployment.is_memcached() => {
            vec![FixStep::Text("restart the server with these flags. A restart loses its items".to_owned())]
        }
        Some((NodeReport { node, .. }, _)) if node.deployment.is_sentinel() => vec![FixStep::Text(
            "on one sentinel at a time: stop it, change this in its sentinel.conf, and start it. Do not replace the file, which has the current roles"
                .to_owned(),
        )],
        _ => vec![FixStep::Text(
            "stop the server, install its new file, and start it. That loses all data that is not saved to disk, so if the server is a primary, fail over first"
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
            lines.push(shell_command(
                report.model,
                &report.nodes[index],
                report.connections.get(index),
                command,
            )?);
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
    model: &Model,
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
    let words = command.args.join(" ");
    // Pasted here, a command for a loopback address would go to a server of this machine.
    if connection.origin == AddressOrigin::Spec
        && connection.address_override.is_none()
        && node.local_address(model.host(node.host())).is_some()
        && node.listens_only_locally()
    {
        let rest = if command.password.is_some() { ", with the password as its last argument" } else { "" };
        return Err(format!("on its host, send the server `{words}`{rest}"));
    }
    let line = match node.kind() {
        NodeKind::Server | NodeKind::Sentinel => redis_cli_command(report, connection, command),
        NodeKind::Memcached if !connection.tls_cli_args.is_empty() => {
            return Err(format!("send the server `{words}` over TLS"));
        }
        // `nc` cannot log in without the password on its command line.
        NodeKind::Memcached if node.has_memcached_login() => {
            return Err(format!("log in to the server and send `{words}`"));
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
