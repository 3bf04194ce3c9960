//! The *ways* to connect to a node of the spec: each login that it may accept, on each port that it may listen on.
//!
//! During a change, a server may have the old or the new password, user or port. Each password is only sent for the user
//! that it belongs to, and only for users that may change the server. An application's user is never tried.

use std::collections::BTreeMap;
use std::path::Path;

use cachewright_live::{
    Address, ConnectOptions, Credentials, Error, FleetAccess, connect_options, declared_address,
    local_address,
};
use cachewright_model::links::{LinkKind, PeerCredentials};
use cachewright_model::users::{DEFAULT_USER, User};
use cachewright_model::{Secret, SecretSource, ServerConfig};
use cachewright_servers::names::{AUTH_FILE, MASTERAUTH, PRIMARYAUTH, REQUIREPASS};

use super::Fleet;
use super::error::Client;
use crate::node::DeclaredNode;
use crate::node::working_file::Transport;

/// The first `USER:PASSWORD` in a memcached's auth file. Sending it reveals nothing, because it comes from that
/// server's own host.
fn first_login_in_auth_file(node: &DeclaredNode<'_>) -> Option<Credentials> {
    let text = String::from_utf8(node.read(node.node.option_word(AUTH_FILE)?)?).ok()?;
    let (user, password) = text.lines().next()?.split_once(':')?;
    Some(Credentials { user: Some(user.to_owned()), password: Secret(password.into()) })
}

/// The ways to connect to a node, the most likely first: all of [`candidate_logins`] at the address in the
/// spec, and then at each of [`other_listeners`].
pub(crate) fn logins_for(fleet: &Fleet<'_>, node: &DeclaredNode<'_>) -> Result<Vec<ConnectOptions>, Error> {
    // TLS files are read from the node's host, or else from this machine.
    let read_file = |path: &Path| node.read(path.to_str()?).or_else(|| (fleet.access.read_file)(path));
    let mut address_overrides = fleet.access.address_overrides.clone();
    if let Some(local) = local_address(fleet.model, &node.node)
        && node.host.is_some()
    {
        // The host forwards the connection, so its socket or loopback address is in reach.
        let declared = declared_address(fleet.model, &node.node).to_string();
        address_overrides.entry(declared).or_insert(local);
    }
    // The settings of this run, but as the admin and with the secrets of this node.
    let access = |login| FleetAccess {
        login,
        as_admin: true,
        tls: fleet.access.tls.clone(),
        tls_cli_args: Vec::new(),
        shell: fleet.access.shell.clone(),
        address_overrides: address_overrides.clone(),
        // A run that opens the hosts has its own tunnels.
        ssh: if fleet.connector.is_some() { BTreeMap::new() } else { fleet.access.ssh.clone() },
        kubectl: fleet.access.kubectl.clone(),
        // memcached's files do not contain the password of its monitoring login, so that is not among the node's
        // secrets.
        secrets: if node.node.deployment.is_memcached() { fleet.access.secrets } else { &node.secrets },
        read_file: &read_file,
        ..*fleet.access
    };
    let options = |login| connect_options(fleet.model, &[node.node], &access(login)).remove(0);
    let base = ConnectOptions { known_secrets: fleet.known_secrets.clone(), ..options(None)? };
    let from_cli = fleet.access.login.clone().and_then(|login| options(Some(login)).ok()?.login);

    let logins = candidate_logins(fleet, node, from_cli, &base);
    let others = other_listeners(fleet, node, &base);

    let mut ways = Vec::new();
    for listener in [base].into_iter().chain(others) {
        for login in &logins {
            ways.push(ConnectOptions { login: login.clone(), ..listener.clone() });
        }
    }
    Ok(ways)
}

/// The logins to try, without duplicates. The last one is `None`, for a server without a password. `base` is the
/// connection that the spec describes.
fn candidate_logins(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    from_cli: Option<Credentials>,
    base: &ConnectOptions,
) -> Vec<Option<Credentials>> {
    let mut candidates: Vec<Credentials> = from_cli.into_iter().chain(base.login.clone()).collect();
    candidates.extend(logins_without_user(fleet, node));
    candidates.extend(first_login_in_auth_file(node));
    candidates.extend(node.secrets.previous_logins.iter().cloned());
    candidates.extend(old_logins(fleet, node));
    // A server that we take over may have no users yet, only a `requirepass` that becomes the admin's password.
    // It learns nothing from this: it has just been sent the same password.
    if node.may_be_foreign
        && let Some(admin) = &base.login
    {
        candidates.push(Credentials { user: None, password: admin.password.clone() });
    }
    // A sentinel that does not have its own user yet gives all permissions to its clients.
    if node.node.deployment.is_sentinel() {
        let password = node.node.setting(REQUIREPASS).and_then(|setting| node.secrets.get(setting.secret()?));
        candidates.extend(password.map(|password| Credentials { user: None, password }));
    }

    let mut logins: Vec<Option<Credentials>> = Vec::new();
    for login in candidates.into_iter().map(Some).chain([None]) {
        if !logins.contains(&login) {
            logins.push(login);
        }
    }

    logins
}

/// The logins of the admin and of `requirepass`, with the passwords that they had before a rotation. Only the owner of
/// plain files knows those.
fn old_logins(fleet: &Fleet<'_>, node: &DeclaredNode<'_>) -> Vec<Credentials> {
    if !node.node.platform().has_plain_files() {
        return Vec::new();
    }
    let admin = node.node.deployment.admin();
    let of_admin = admin.and_then(|admin| Some((Some(admin.name.value.clone()), admin.plain_password()?)));
    let of_default = node.node.setting(REQUIREPASS).and_then(|setting| Some((None, setting.secret()?)));
    of_admin
        .into_iter()
        .chain(of_default)
        .filter_map(|(user, secret)| {
            Some(Credentials { user, password: fleet.access.secrets.get(&secret.old())? })
        })
        .collect()
}

/// Where a node may listen instead of at `declared`, because the spec turns TLS on or off or gives it another port.
fn other_listeners(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    declared: &ConnectOptions,
) -> Vec<ConnectOptions> {
    if node.node.deployment.is_memcached() {
        // The running memcached may still use plain TCP.
        let mut address = declared.address.clone();
        if address.socket_path().is_some() {
            address = declared_address(fleet.model, &node.node);
        }
        if declared.tls.is_none() && address == declared.address {
            return Vec::new();
        }
        return vec![ConnectOptions { address, tls: None, ..declared.clone() }];
    }

    // The working file, on which the server runs, has the ports from before the change.
    let own = || Transport::new(&node.current_working_file(), fleet.access, |path| node.read(path));
    let current = node.inherited_transport.clone().or_else(own);
    let at_port = |port, tls| ConnectOptions {
        address: Address { port, ..declared.address.clone() },
        tls,
        ..declared.clone()
    };
    let declared_port = node.node.client_port();
    let mut ways = Vec::new();

    // The spec has TLS, but the server may still have a plain port: if its working file or the spec has one, or if
    // it runs in a unit that we have yet to take over. Otherwise, any user of the host could be listening there.
    let own_port = node.node.node.port;
    let may_be_plain = match &current {
        Some(current) if current.listeners.plain_port.is_some() => true,
        _ => node.node.ports().len() > 1 || node.may_be_foreign && !node.owns_port && node.host.is_some(),
    };
    if declared.tls.is_some() && may_be_plain {
        ways.push(at_port(own_port, None));
    }

    // The server has a TLS port, but the spec turns TLS off or has another port. Without TLS in the spec, only the
    // working file names the certificates.
    let Some(current) = current else { return ways };
    let Some(port) = current.listeners.tls_port else { return ways };
    if declared.tls.is_none() {
        let host = &fleet.model.host(node.node.host()).address;
        ways.extend(current.tls.map(|client| at_port(port, Some(client.with_default_name(host)))));
    } else if port != declared_port {
        ways.push(at_port(port, declared.tls.clone()));
    }
    ways
}

/// Without `--user`, `REDISCLI_AUTH` is a password of the admin or of the default user.
fn logins_without_user(fleet: &Fleet<'_>, node: &DeclaredNode<'_>) -> Vec<Credentials> {
    let login = fleet.access.login.as_ref().filter(|login| login.user.is_none());
    let Some(password) = login.and_then(|login| login.password_for(&node.node)) else {
        return Vec::new();
    };
    let admin = node.node.deployment.admin().map(|admin| admin.name.value.clone());
    [admin, None].map(|user| Credentials { user, password: password.clone() }).into()
}

/// Whether a server with these users would refuse the replicas or sentinels of a node. False if its users are unknown.
pub(crate) fn refuses_peers_of(
    fleet: &Fleet<'_>,
    node: &DeclaredNode<'_>,
    ServerConfig { users, .. }: &ServerConfig,
) -> bool {
    if users.incomplete_reason().is_some() {
        return false;
    }
    let sends_password = [MASTERAUTH, PRIMARYAUTH].into_iter().any(|name| node.node.setting(name).is_some());
    let is_open = users.get(DEFAULT_USER).is_some_and(User::is_open);
    if !sends_password && !is_open {
        return true;
    }
    peer_logins(fleet, node).iter().any(|(_, login)| {
        let user = users.get(login.user.as_deref().unwrap_or(DEFAULT_USER));
        !user.is_some_and(|user| user.has_password(&login.password.0))
    })
}

/// The logins that replicas and sentinels have in the spec.
pub(crate) fn peer_logins(fleet: &Fleet<'_>, node: &DeclaredNode<'_>) -> Vec<(Client, Credentials)> {
    if node.node.deployment.is_standalone() {
        return Vec::new();
    }
    // A deployment without replicas has no replication link, but a new server still replicates from the one it
    // replaces.
    let of_replicas = node.node.directives().map(PeerCredentials::for_replication);
    let monitoring = fleet.model.fleet().links().into_iter().find(|link| {
        matches!(link.kind, LinkKind::Monitoring(_)) && std::ptr::eq(link.server.set, node.node.set)
    });
    let of_sentinels = monitoring.and_then(|link| link.credentials());
    // The sentinels' secret may be known only to them, and they are not among the nodes of every run.
    let sentinel = monitoring.and_then(|link| fleet.declared_at(link.client));
    let secret_value = |secret| node.secrets.get(secret).or_else(|| sentinel?.secrets.get(secret));

    let mut logins = Vec::new();
    for (client, credentials) in [(Client::Replicas, of_replicas), (Client::Sentinels, of_sentinels)] {
        if let Some(PeerCredentials { user, password: Some(password) }) = credentials
            && let Some(password) = secret_value(password.secret)
        {
            logins.push((client, Credentials { user: user.map(|user| user.value.to_owned()), password }));
        }
    }
    logins
}
