//! Fixes that an operator can use: complete lines for a shell, or what to do by hand.

use crate::change::{Action, Change, Command, NodeReport, PasswordWord, Side, Subject};
use crate::escape::visible_line;
use crate::live::{LoginSource, PasswordSource, Route, renamed};
use crate::model::users::rights;
use crate::model::{AnyNode, Assigned, User};
use crate::render::client;
use crate::servers::catalog::Target;
use crate::servers::text::shell::quote;
use crate::spec::SecretRef;

use super::Report;

/// The user of a connection that has not logged in.
const DEFAULT: &str = "default";

/// How to fix a difference.
pub(super) struct Fix {
    /// `command`, `restart` or `by-hand`, for programs.
    pub(super) kind: &'static str,
    /// What to read and what to run, in this order.
    pub(super) steps: Vec<Step>,
}

/// A part of a fix.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// Text for people.
    Words(String),
    /// Lines for a shell, which must not be wrapped.
    Commands(Vec<String>),
}

impl Fix {
    /// The fix of a difference that some nodes of one deployment share.
    pub(super) fn of(report: &Report<'_>, nodes: &[usize], difference: &Change) -> Option<Self> {
        let or_restart = |why| vec![Step::Words(format!("{why}; or {}", restart(report, nodes)))];
        let (kind, steps) = match difference.action.as_ref()? {
            Action::ByHand(text) => ("by-hand", vec![Step::Words(text.clone())]),
            Action::Restart => ("restart", vec![Step::Words(restart(report, nodes))]),
            Action::Commands(commands) => match lines(report, nodes, commands) {
                Ok(lines) => ("command", vec![Step::Commands(lines)]),
                Err(why) => ("by-hand", or_restart(why)),
            },
            Action::AfterCheck { risk, user: Some(user), commands } => {
                let steps = after_check(report, nodes, risk, user, commands);
                ("by-hand", steps.unwrap_or_else(|why| or_restart(format!("{risk}; then {why}"))))
            }
            Action::AfterCheck { risk, user: None, commands } => {
                let then = commands
                    .first()
                    .map_or("restart the server".to_owned(), |one| format!("use {}", one.name()));
                ("by-hand", vec![Step::Words(format!("check first, then {then}: {risk}"))])
            }
        };
        Some(Fix { kind, steps })
    }

    /// All steps, line by line.
    pub(super) fn text(&self) -> String {
        let lines = self.steps.iter().flat_map(|step| match step {
            Step::Words(text) => std::slice::from_ref(text),
            Step::Commands(lines) => lines,
        });
        lines.map(String::as_str).collect::<Vec<_>>().join("\n")
    }
}

/// First a command that lists a user's clients, then those that may disconnect them.
fn after_check(
    report: &Report<'_>,
    nodes: &[usize],
    check: &str,
    user: &str,
    commands: &[Command],
) -> Result<Vec<Step>, String> {
    let words = ["CLIENT", "LIST"].map(str::to_owned).to_vec();
    let without_login = commands.iter().any(|command| command.without_login);
    let list = Command { words, without_login, ..Command::default() };
    let clients = quote(&format!("user={user}")).map_err(|_| "use ACL SETUSER".to_owned())?.into_owned();
    let look = lines(report, nodes, &[list])?.into_iter().map(|line| format!("{line} | grep -F {clients}"));
    Ok(vec![
        Step::Words(format!("{check}:")),
        Step::Commands(look.collect()),
        Step::Words("then run:".to_owned()),
        Step::Commands(lines(report, nodes, commands)?),
    ])
}

fn restart(report: &Report<'_>, nodes: &[usize]) -> String {
    let Some(node) = nodes.first().map(|at| &report.nodes[*at].node) else { return String::new() };
    let folder = match node {
        AnyNode::Server(deployment, _) => &deployment.service.install_dir,
        AnyNode::Sentinel(set, _) => &set.service.install_dir,
        AnyNode::Memcached(..) => return "roll out the rendered files and restart the server".to_owned(),
    };
    let id = if nodes.len() == 1 { node.id().to_string() } else { "NODE".to_owned() };
    let next = match node {
        AnyNode::Server(..) => "restart the server as docs/rollout.md describes, so that no data is lost",
        _ => "restart it",
    };
    format!("roll out the rendered files, run `{folder}/{id}/start.sh --renew` on the host, then {next}")
}

/// All commands for each node, or why they cannot be written.
fn lines(report: &Report<'_>, nodes: &[usize], commands: &[Command]) -> Result<Vec<String>, String> {
    let of_node = |at: &usize| {
        let at = *at;
        let node = &report.nodes[at];
        commands.iter().map(move |command| line(node, report.routes.get(at), command))
    };
    nodes.iter().flat_map(of_node).collect()
}

fn line(report: &NodeReport<'_>, route: Option<&Route>, command: &Command) -> Result<String, String> {
    let node = &report.node;
    let name = command.words.iter().take(2).map(String::as_str).collect::<Vec<_>>().join(" ");
    let no_user = || format!("run this again with `--user` and a user who may run {name}: the spec has none");
    let route = route.ok_or_else(no_user)?;
    let line = match node {
        AnyNode::Server(deployment, _) => {
            client_line(report, &deployment.users, &deployment.target, route, command)
        }
        AnyNode::Sentinel(set, _) => client_line(report, &set.users, &set.target, route, command),
        AnyNode::Memcached(..) if !route.tls_options.is_empty() => {
            return Err(format!("send it `{}` over TLS", command.words.join(" ")));
        }
        AnyNode::Memcached(..) => memcached_line(route, command),
    };
    let line = line.ok_or_else(no_user)?;
    // A line with control characters would look different in a terminal.
    let is_visible = visible_line(&line) == line;
    if is_visible { Ok(line) } else { Err(format!("use {name}: the value cannot be shown here")) }
}

/// For redis-cli or valkey-cli. Everyone on the machine can read its arguments, so they contain no password.
fn client_line(
    report: &NodeReport<'_>,
    users: &[User],
    target: &Target,
    route: &Route,
    command: &Command,
) -> Option<String> {
    let node = &report.node;
    let login = login(report, users, target, route.login.as_ref(), command)?;
    let address = route.asked();
    let mut words = vec![client(target.engine).to_owned(), "-h".to_owned(), address.host];
    words.extend(["-p".to_owned(), address.port.to_string()]);
    words.extend(login.user.into_iter().flat_map(|user| ["--user".to_owned(), user]));
    words.extend(route.tls_options.iter().cloned());
    words.extend(command.password.as_ref().map(|_| "-x".to_owned()));
    let (first, rest) = command.words.split_first()?;
    let names = renamed(node.setting("rename-command"));
    words.push(names.get(&first.to_ascii_lowercase()).unwrap_or(first).clone());
    words.extend_from_slice(rest);
    let words: Option<Vec<_>> = words.iter().map(|word| quote(word).ok()).collect();
    let mut line = words?.join(" ");
    if let Some(reference) = login.password.as_ref().filter(|_| !command.without_login) {
        line = format!("REDISCLI_AUTH={} {line}", value(reference)?);
    }
    if let Some(PasswordWord { prefix, reference }) = &command.password {
        line = format!("printf '{prefix}%s' {} | {line}", value(reference)?);
        // Send nothing if the password is missing: an empty one would let anyone in.
        for reference in command.needs.iter().chain([reference]) {
            let is_set = match reference {
                SecretRef::Env(name) => format!("test -n \"${name}\""),
                SecretRef::File(path) => format!("grep -q . {}", quote(path).ok()?),
            };
            line = format!("{is_set} && {line}");
        }
    }
    Some(line)
}

/// A secret as a word of sh.
fn value(reference: &SecretRef) -> Option<String> {
    Some(match reference {
        SecretRef::Env(name) => format!("\"${name}\""),
        SecretRef::File(path) => format!("\"$(cat {})\"", quote(path).ok()?),
    })
}

/// The login for a command.
struct Login {
    /// The user, or `None` for the default user.
    user: Option<String>,
    /// Where the password is, unless it is in `REDISCLI_AUTH` already or not needed.
    password: Option<SecretRef>,
}

/// A login that may run a command: the one given for this run, or else a user in the spec.
fn login(
    report: &NodeReport<'_>,
    users: &[User],
    target: &Target,
    asked_as: Option<&LoginSource>,
    command: &Command,
) -> Option<Login> {
    if let Some(LoginSource { user, password: PasswordSource::Given }) = asked_as {
        return Some(Login { user: user.clone(), password: None });
    }
    if users.is_empty() {
        let password = match report.node.setting("requirepass").map(|setting| &setting.value) {
            Some(Assigned::Secret(reference)) => Some(reference.clone()),
            _ => None,
        };
        return Some(Login { user: None, password });
    }
    let asked_as = asked_as.and_then(|login| login.user.as_deref());
    let rank = |user: &&User| {
        let name = user.name.value.as_str();
        (Some(name) != asked_as, name != DEFAULT)
    };
    // A user that is missing, or does not accept its password in the spec, cannot log in.
    let is_rejected = |user: &User| {
        report.differences().iter().any(|one| {
            let is_it = one.subject == Subject::User(user.name.value.clone());
            is_it && (one.live == Side::Absent || one.wanted == Side::Secret)
        })
    };
    let can_log_in = |user: &&User| Some(user.name.value.as_str()) == asked_as || !is_rejected(user);
    let is_allowed = |user: &&User| may_run(user, target, command);
    let user = users.iter().filter(can_log_in).filter(is_allowed).min_by_key(rank)?;
    let name = &user.name.value;
    Some(Login {
        user: Some(name.clone()).filter(|name| name != DEFAULT),
        password: user.plain_password().cloned(),
    })
}

fn may_run(user: &User, target: &Target, command: &Command) -> bool {
    let rules = user.rules.iter().map(|rule| &rule.value);
    let rights = rights(rules, target, target.versions.first, true);
    let word = |at: usize| command.words.get(at).map(|word| word.to_ascii_lowercase()).unwrap_or_default();
    let can_log_in = user.plain_password().is_some() || (rights.free && user.name.value == DEFAULT);
    // The catalogue has no commands of sentinels.
    let may = rights.root.has_all_commands() || rights.may(&word(0), Some(&word(1)));
    rights.enabled && can_log_in && may
}

/// For netcat.
fn memcached_line(route: &Route, command: &Command) -> Option<String> {
    let address = route.asked();
    let host = quote(&address.host).ok()?.into_owned();
    let command = quote(&command.words.join(" ")).ok()?.into_owned();
    Some(format!("printf '%s\\r\\n' {command} quit | nc {host} {}", address.port))
}
