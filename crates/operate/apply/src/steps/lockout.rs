//! Verifies a change to how clients connect to a server, and undoes the change if it locks them out.
//!
//! A server checks passwords, protected mode, certificates and `maxclients` only when a client connects. So the
//! connection that made a change keeps working, and is the only way to undo it. That connection stays open until a
//! new one has succeeded, which *proves* the change. The planner marks the updates that need this
//! (`Update::affects_access`), and sends them to a replica first.
//!
//! The steps are [`guard`] before the change, and [`prove_or_undo`] after it. The *peers* of a server are
//! its replicas and sentinels. A *way* is one combination of port, TLS and login with which we may reach a server.

use ::redis::Value;
use cachewright_change::ServerCommand;
use cachewright_live::redis::RedisClient;
use cachewright_live::{ClientError, ConnectOptions, Credentials, TrustExceptions, Tunnel};
use cachewright_model::Listeners;
use cachewright_model::users::DEFAULT_USER;
use cachewright_plan::Update;
use cachewright_servers::names::{PORT, REQUIREPASS, TLS_PORT};

use super::previous_files::restore_unproved;
use crate::fleet::Fleet;
use crate::fleet::command::{Words, words};
use crate::fleet::error::{Client, Lockout, Refusal, StepError};
use crate::fleet::logins::peer_logins;
use crate::fleet::send::send_settings_on;
use crate::node::DeclaredNode;
use crate::node::acl::listed_rules;

/// What it takes to verify a change, and to undo it. Read from the server before the change.
pub(super) struct Guard {
    /// The commands that undo the change, in the order in which to send them.
    pub(super) undo: Vec<Words>,
    /// The logins of its peers that must keep working.
    peers: Vec<(Client, Credentials)>,
    /// Whether the change is to its ports or certificates.
    changes_listeners: bool,
}

/// Reads what it takes to undo these updates on the server `name`.
pub(super) fn guard(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    name: &str,
    client: &mut RedisClient,
    updates: &[&Update],
) -> Result<Guard, StepError> {
    let users = client.query_strings(&["ACL", "LIST"])?;
    let mut undo = Vec::new();
    for command in updates.iter().flat_map(|update| &update.commands).rev() {
        undo.extend(undo_commands(command, client, &users)?);
    }
    // Updates that only grant access lock no peer out. The peers' logins may also be new, and trying them before would
    // show in `ACL LOG`.
    let mut peers = Vec::new();
    if !updates.iter().all(|update| update.is_grant()) {
        let options = fleet.options(&node.node.group_dir(), name)?;
        peers = peer_logins(fleet, node);
        // A login that already fails says nothing about the change.
        peers.retain(|(_, login)| log_in(fleet, options, Some(login)).is_ok());
    }
    let changes_listeners = updates.iter().any(|update| update.changes_listeners());
    Ok(Guard { undo, peers, changes_listeners })
}

/// Checks that the server accepts new connections after a change, and undoes the change otherwise. `client` is
/// the connection that made the change, and `changed` are the nodes that have passed this check before.
///
/// Fails with [`StepError::LockedOut`] if a new connection is refused. The server, its working file and the files of
/// all nodes that wait for such a change are then as before, as far as that was possible.
pub(super) fn prove_or_undo(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    name: &str,
    client: &mut RedisClient,
    guard: &Guard,
    changed: &[String],
) -> Result<(), StepError> {
    let Some(refusal) = find_refusal(fleet, node, name, client, guard)? else { return Ok(()) };
    let undo_error = undo(fleet, node, name, client, guard);
    Err(lockout(fleet, &node.node.group_dir(), name, refusal, undo_error, changed))
}

/// Opens new connections to a server that `client` has changed. `None` if they all get in.
pub(super) fn find_refusal(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    name: &str,
    client: &mut RedisClient,
    guard: &Guard,
) -> Result<Option<Refusal>, StepError> {
    let mut options = fleet.options(&node.node.group_dir(), name)?.clone();
    if guard.changes_listeners {
        options = options_after_change(fleet, node, options, read_ports(client)?)?;
    }
    Ok(prove(fleet, node, &options, &guard.peers).err())
}

/// The connection options for after a change of ports or certificates: the first that lead to one of `ports`.
/// They no longer accept an outdated certificate.
pub(super) fn options_after_change(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    before: ConnectOptions,
    ports: Listeners,
) -> Result<ConnectOptions, StepError> {
    let Some(way) = ways(fleet, node).iter().find(|way| way.fits(ports)) else {
        // With `--via`, the ports of the server say nothing about ours.
        let tls = before.tls.as_ref().map(|client| client.with_exceptions(TrustExceptions::default()));
        return Ok(ConnectOptions { tls, ..before });
    };
    // An ssh tunnel leads to one port, so the new port needs its own.
    let tunnel = match (&before.tunnel, &node.host) {
        (Some(Tunnel::Socket(_)), Some(host)) => host.tunnel(&way.address)?.map(Tunnel::Socket),
        (other, _) => other.clone(),
    };
    Ok(ConnectOptions { tunnel, login: before.login, ..way.clone() })
}

/// Undoes a change. Returns `None` if the server accepts connections again, and otherwise the reason.
pub(super) fn undo(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    name: &str,
    client: &mut RedisClient,
    guard: &Guard,
) -> Option<String> {
    let group = node.node.group_dir();
    // Only the proof counts: the undo may have a command that the server refuses, as it has refused the change.
    let sent = send_settings_on(fleet, client, &group, name, guard.undo.clone());
    let refusal = prove(fleet, node, fleet.options(&group, name).ok()?, &guard.peers).err()?;
    Some(match (sent, refusal) {
        (Err(error), _) => error.to_string(),
        (Ok(()), Refusal::Login { client, .. }) => format!(
            "the previous settings were sent to the \
            server, but {client} still cannot log in"
        ),
        (Ok(()), refusal) => refusal.to_string(),
    })
}

/// Gives the nodes that wait for such a change their previous files back, and describes what has happened.
pub(super) fn lockout(
    fleet: &Fleet<'_>,
    group: &str,
    name: &str,
    refusal: Refusal,
    undo_error: Option<String>,
    changed: &[String],
) -> StepError {
    let (restored, problems) = restore_unproved(fleet, group, changed);
    let node = name.to_owned();
    let lockout = Lockout { node, refusal, undo_error, changed: changed.to_vec(), restored, problems };
    StepError::LockedOut(Box::new(lockout))
}

/// The ways to connect to a node, that of the spec first.
fn ways<'f>(fleet: &'f Fleet<'_>, node: &DeclaredNode<'_>) -> &'f [ConnectOptions] {
    let own = fleet.nodes.iter().zip(&fleet.logins).find(|(other, _)| std::ptr::eq(*other, node));
    own.and_then(|(_, ways)| ways.as_deref().ok()).unwrap_or_default()
}

/// Logs in as `apply` and as each peer, only over the port in `options`. A working plain port must not hide that
/// TLS is broken.
fn prove(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    options: &ConnectOptions,
    peers: &[(Client, Credentials)],
) -> Result<(), Refusal> {
    prove_own_login(fleet, node, options).map_err(|error| Refusal::Login { client: Client::Apply, error })?;
    for (client, login) in peers {
        log_in(fleet, options, Some(login)).map_err(|error| Refusal::Login { client: *client, error })?;
    }
    Ok(())
}

/// The change may have replaced our password, so this tries the same logins as the next observation.
fn prove_own_login(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    options: &ConnectOptions,
) -> Result<(), ClientError> {
    let ways = ways(fleet, node);
    let mut outcome = Ok(());
    for way in ways.iter().filter(|way| way.tls.is_some() == options.tls.is_some()) {
        match log_in(fleet, options, way.login.as_ref()).and_then(|mut client| client.config_get(PORT)) {
            Ok(_) => return Ok(()),
            // Keep the first error.
            Err(error) => outcome = outcome.and(Err(error)),
        }
    }
    outcome
}

fn log_in(
    fleet: &Fleet<'_>,
    options: &ConnectOptions,
    login: Option<&Credentials>,
) -> Result<RedisClient, ClientError> {
    RedisClient::open(ConnectOptions { login: login.cloned(), ..options.clone() }, fleet.access.timeouts)
}

/// The ports that a server has now.
fn read_ports(client: &mut RedisClient) -> Result<Listeners, ClientError> {
    let plain_port = read_port(client, PORT)?;
    let tls_port = read_port(client, TLS_PORT)?;
    Ok(Listeners { plain_port, tls_port, ..Listeners::default() })
}

/// `None` if the port is disabled, or if the server lacks the setting.
fn read_port(client: &mut RedisClient, setting: &'static str) -> Result<Option<u16>, ClientError> {
    let port = client.config_get(setting)?.get(setting).and_then(|port| port.parse::<u16>().ok());
    Ok(port.filter(|port| *port != 0))
}

/// The commands that undo `command`. Call this before sending it. `users` is the server's `ACL LIST`.
fn undo_commands(
    command: &ServerCommand,
    client: &mut RedisClient,
    users: &[String],
) -> Result<Vec<Words>, ClientError> {
    // The user in `ACL SETUSER NAME …`, or the first setting in `CONFIG SET NAME VALUE …`.
    let Some(name) = command.args.get(2) else { return Ok(Vec::new()) };
    if command.is(&["ACL"]) {
        return Ok(vec![restore_user(name, users)]);
    }
    if !command.is(&["CONFIG", "SET"]) {
        return Ok(Vec::new());
    }
    let mut set = words(&["CONFIG", "SET"]);
    for setting in command.args[2..].iter().step_by(2) {
        // A password need not be UTF-8.
        let reply = client.command(&["CONFIG", "GET", setting.as_str()])?;
        let value = match reply.as_sequence() {
            Some([_, Value::BulkString(value)]) => value.clone(),
            Some([_, Value::Nil]) => Vec::new(),
            _ => return Err(ClientError::Malformed("CONFIG GET")),
        };
        set.extend([setting.clone().into_bytes(), value]);
    }
    // Setting `requirepass` replaces all passwords of the default user, so restore that user too.
    Ok(if name == REQUIREPASS { vec![set, restore_user(DEFAULT_USER, users)] } else { vec![set] })
}

/// The command that gives a user the rules and passwords that it has in `ACL LIST`.
fn restore_user(name: &str, users: &[String]) -> Words {
    let Some(rules) = listed_rules(users.iter().map(String::as_str), name) else {
        return words(&["ACL", "DELUSER", name]);
    };
    // The server joins the words of a selector again (`ACLMergeSelectorArguments` in acl.c).
    words(&["ACL", "SETUSER", name, "reset"].into_iter().chain(rules.split(' ')).collect::<Vec<_>>())
}
