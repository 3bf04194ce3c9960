//! Turns the action for a difference into shell commands that are ready to paste, or into manual instructions.

use cachewright_change::report::human::FixStep;
use cachewright_change::running::NodeReport;
use cachewright_change::{
    Action, Change, ComparedValue, Hazard, PasswordArgument, ServerCommand, Subject, tls_move,
};
use cachewright_diagnostic::escape::escape_controls_inline;
use cachewright_diagnostic::output::help;
use cachewright_live::{ConnectionDetails, LoginSource, PasswordSource, renamed_commands};
use cachewright_model::spec::SecretRef;
use cachewright_model::users::{DEFAULT_USER, evaluate_rules};
use cachewright_model::{NodeKind, SettingValue, User};
use cachewright_render::client_binary;
use cachewright_servers::catalog::Target;
use cachewright_servers::names::{RENAME_COMMAND, REQUIREPASS};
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
    /// The fix for a difference that some nodes of one deployment share.
    pub(super) fn new(report: &DriftReport<'_>, nodes: &[usize], difference: &Change) -> Option<Self> {
        let or_restart =
            |reason| vec![FixStep::Text(format!("{reason}; or {}", restart_instructions(report, nodes)))];
        let check_first =
            |then: &str| ("by-hand", vec![FixStep::Text(format!("check the risk, then {then}"))]);
        let (kind, steps) = match (difference.action.as_ref()?, &difference.hazard) {
            (Action::Manual(text) | Action::ByService(text), _) => {
                ("by-hand", vec![FixStep::Text(text.clone())])
            }
            _ if tls_move::needs_order(difference) => {
                let text =
                    "run `apply`, because the order of these changes matters: see `cachewright explain tls`";
                ("by-hand", vec![FixStep::Text(text.to_owned())])
            }
            (Action::Edit(help, syntax), _) => ("by-hand", vec![FixStep::Text(help::render(help, *syntax))]),
            (Action::Restart, None) => ("restart", vec![FixStep::Text(restart_instructions(report, nodes))]),
            (Action::Restart, Some(_)) => check_first("restart the server"),
            (Action::Commands(commands), None) => match shell_commands(report, nodes, commands) {
                Ok(lines) => ("command", vec![FixStep::Commands(lines)]),
                Err(reason) => ("by-hand", or_restart(reason)),
            },
            (Action::Commands(commands), Some(Hazard { user: Some(user), .. })) => {
                let steps = risky_user_change_steps(report, nodes, user, commands);
                (
                    "by-hand",
                    steps.unwrap_or_else(|reason| or_restart(format!("check the risk, then {reason}"))),
                )
            }
            (Action::Commands(commands), Some(_)) => {
                check_first(&format!("use {}", commands.first()?.name()))
            }
        };
        Some(DriftFix { kind, steps })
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
    let without_login = commands.iter().any(|command| command.skip_auth);
    let list = ServerCommand { args: words, skip_auth: without_login, ..ServerCommand::default() };
    let clients = quote(&format!("user={user}")).map_err(|_| "use ACL SETUSER".to_owned())?.into_owned();
    let list_clients =
        shell_commands(report, nodes, &[list])?.into_iter().map(|line| format!("{line} | grep -F {clients}"));
    Ok(vec![
        FixStep::Text("first see which clients are at risk:".to_owned()),
        FixStep::Commands(list_clients.collect()),
        FixStep::Text("then run:".to_owned()),
        FixStep::Commands(shell_commands(report, nodes, commands)?),
    ])
}

fn restart_instructions(report: &DriftReport<'_>, nodes: &[usize]) -> String {
    let Some(node) = nodes.first().map(|index| &report.nodes[*index].node) else { return String::new() };
    if !report.has_spec() {
        return "restart it with these files. It keeps only the data that it saves, and a primary should hand over first".to_owned();
    }
    if node.deployment.is_memcached() {
        return "roll out the rendered files and restart the server".to_owned();
    }
    let dir = &node.service().install_dir;
    let id = if nodes.len() == 1 { node.id().to_string() } else { "NODE".to_owned() };
    let next = if node.deployment.is_server() {
        "restart the server as in `cachewright explain rollout#restarting-a-set`, so that no data is lost"
    } else {
        "restart it"
    };
    format!("roll out the rendered files, run `{dir}/{id}/start.sh --renew` on the host, then {next}")
}

/// All commands for each node, or why they cannot be written.
fn shell_commands(
    report: &DriftReport<'_>,
    nodes: &[usize],
    commands: &[ServerCommand],
) -> Result<Vec<String>, String> {
    let node_lines = |index: &usize| {
        let index = *index;
        let node = &report.nodes[index];
        commands.iter().map(move |command| shell_command(node, report.connections.get(index), command))
    };
    nodes.iter().flat_map(node_lines).collect()
}

fn shell_command(
    report: &NodeReport<'_>,
    connection: Option<&ConnectionDetails>,
    command: &ServerCommand,
) -> Result<String, String> {
    let node = &report.node;
    let name = command.name();
    let no_user = || format!("run this again with `--user` and a user who may run {name}: the spec has none");
    let connection = connection.ok_or_else(no_user)?;
    let line = match node.kind() {
        NodeKind::Server | NodeKind::Sentinel => {
            redis_cli_command(report, &node.deployment.users, node.target(), connection, command)
        }
        NodeKind::Memcached if !connection.tls_cli_args.is_empty() => {
            return Err(format!("send it `{}` over TLS", command.args.join(" ")));
        }
        // `nc` cannot log in without the password on its command line.
        NodeKind::Memcached if node.has_memcached_login() => {
            return Err(format!("run `apply`, or log in and send it `{}`", command.args.join(" ")));
        }
        NodeKind::Memcached => netcat_command(connection, command),
    };
    let line = line.ok_or_else(no_user)?;
    // A line with control characters would look different in a terminal.
    let is_visible = escape_controls_inline(&line) == line;
    if is_visible { Ok(line) } else { Err(format!("use {name}: the value cannot be shown here")) }
}

/// Builds a redis-cli or valkey-cli command. Arguments are visible to all local users, so they contain no password.
fn redis_cli_command(
    report: &NodeReport<'_>,
    users: &[User],
    target: &Target,
    connection: &ConnectionDetails,
    command: &ServerCommand,
) -> Option<String> {
    let node = &report.node;
    let login = choose_login(report, users, target, connection.login.as_ref(), command)?;
    let mut words = connection.client_command(client_binary(target.engine), login.user.as_deref());
    // `-x` reads the last argument from standard input, which keeps the password out of the process list.
    if command.password.is_some() {
        words.push("-x".to_owned());
    }
    let (first, rest) = command.args.split_first()?;
    let names = renamed_commands(node.setting(RENAME_COMMAND));
    words.push(names.get(&first.to_ascii_lowercase()).unwrap_or(first).clone());
    words.extend_from_slice(rest);
    let words: Option<Vec<_>> = words.iter().map(|word| quote(word).ok()).collect();
    let mut line = words?.join(" ");
    if !command.skip_auth
        && let Some(reference) = &login.password
    {
        line = format!("REDISCLI_AUTH={} {line}", shell_expansion(reference)?);
    }
    if let Some(PasswordArgument { prefix, reference }) = &command.password {
        line = format!("printf '{prefix}%s' {} | {line}", shell_expansion(reference)?);
        // Send nothing if the password is missing: an empty one would let anyone in.
        for reference in command.required_secrets.iter().chain([reference]) {
            let is_set = match reference {
                SecretRef::Env(name) => format!("test -n \"${name}\""),
                SecretRef::File(path) => format!("grep -q . {}", quote(path).ok()?),
            };
            line = format!("{is_set} && {line}");
        }
    }
    Some(line)
}

/// A shell expression that expands to the secret.
fn shell_expansion(reference: &SecretRef) -> Option<String> {
    Some(match reference {
        SecretRef::Env(name) => format!("\"${name}\""),
        SecretRef::File(path) => format!("\"$(cat {})\"", quote(path).ok()?),
    })
}

struct CommandLogin {
    /// The user, or `None` for the default user.
    user: Option<String>,
    /// Where the password is, unless it is in `REDISCLI_AUTH` already or not needed.
    password: Option<SecretRef>,
}

/// A login that may run a command: the one given for this run, or else a user in the spec.
fn choose_login(
    report: &NodeReport<'_>,
    users: &[User],
    target: &Target,
    current_login: Option<&LoginSource>,
    command: &ServerCommand,
) -> Option<CommandLogin> {
    if let Some(LoginSource { user, password: PasswordSource::Override | PasswordSource::Withheld }) =
        current_login
    {
        return Some(CommandLogin { user: user.clone(), password: None });
    }
    if users.is_empty() {
        let password = match report.node.setting(REQUIREPASS).map(|setting| &setting.value) {
            Some(SettingValue::Secret(reference)) => Some(reference.clone()),
            _ => None,
        };
        return Some(CommandLogin { user: None, password });
    }
    let current_login = current_login.and_then(|login| login.user.as_deref());
    let rank = |user: &&User| {
        let name = user.name.value.as_str();
        (Some(name) != current_login, name != DEFAULT_USER)
    };
    // A user that is missing, or whose password on the server differs from the spec's, cannot log in.
    let is_rejected = |user: &User| {
        report.differences().iter().any(|change| {
            let is_same_user = change.subject == Subject::User(user.name.value.clone());
            is_same_user && (change.live == ComparedValue::Absent || change.wanted == ComparedValue::Secret)
        })
    };
    let can_log_in = |user: &&User| Some(user.name.value.as_str()) == current_login || !is_rejected(user);
    let is_allowed = |user: &&User| may_run(user, target, command);
    let user = users.iter().filter(can_log_in).filter(is_allowed).min_by_key(rank)?;
    let name = &user.name.value;
    Some(CommandLogin {
        user: Some(name.clone()).filter(|name| name != DEFAULT_USER),
        password: user.plain_password().cloned(),
    })
}

fn may_run(user: &User, target: &Target, command: &ServerCommand) -> bool {
    let rules = user.rules.iter().map(|rule| &rule.value);
    let permissions = evaluate_rules(rules, target, target.versions.first, true);
    let word =
        |index: usize| command.args.get(index).map(|word| word.to_ascii_lowercase()).unwrap_or_default();
    let can_log_in =
        user.plain_password().is_some() || (permissions.nopass && user.name.value == DEFAULT_USER);
    // The catalog does not list Sentinel commands.
    let is_permitted = permissions.root.has_all_commands() || permissions.allows(&word(0), Some(&word(1)));
    permissions.enabled && can_log_in && is_permitted
}

/// Builds a netcat command.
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
