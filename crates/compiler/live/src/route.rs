//! The address, login and TLS options that are used to connect to a node.

use std::net::{IpAddr, SocketAddr, ToSocketAddrs, UdpSocket};

use cachewright_model::{AnyNode, Model, is_loopback};

use super::Address;
use super::fleet::{FleetAccess, declared_address, tls_options};
use super::login::{LoginSource, PasswordSource, login};
use super::shell::UserShell;

/// A node's connection details without secrets, for use in reports and suggested commands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionDetails {
    pub address: Address,
    pub origin: AddressOrigin,
    /// The `--via` override, or the [`local_address`] of a server on this machine.
    pub address_override: Option<Address>,
    pub login: Option<LoginSource>,
    /// The options that make redis-cli and valkey-cli use TLS as we do.
    pub tls_cli_args: Vec<String>,
    pub shell: UserShell,
}

/// Where the address of a node comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddressOrigin {
    Spec,
    /// The user, with `--url`.
    Url,
    /// Another server.
    Peer,
}

impl ConnectionDetails {
    pub fn new(model: &Model, node: &AnyNode<'_>, access: &FleetAccess<'_>) -> Self {
        let address = declared_address(model, node);
        let via = access.address_overrides.get(&address.to_string()).cloned();
        ConnectionDetails {
            origin: AddressOrigin::Spec,
            address_override: via
                .or_else(|| local_address(model, node).filter(|local| is_here(&address, local))),
            login: login(node, access),
            tls_cli_args: tls_options(node, access),
            shell: access.shell.clone(),
            address,
        }
    }

    /// The address to connect to. The protocol always comes from the spec.
    pub fn connect_address(&self) -> Address {
        let address = self.address_override.as_ref().unwrap_or(&self.address);
        Address { protocol: self.address.protocol, ..address.clone() }
    }

    /// The words that make `binary`, redis-cli or valkey-cli, connect to the node as `user`. They are not quoted.
    pub fn client_command(&self, binary: &str, user: Option<&str>) -> Vec<String> {
        let address = self.connect_address();
        let mut words = Vec::new();
        if self.login.as_ref().is_some_and(|login| login.password == PasswordSource::Withheld) {
            words.extend(["env", "-u", "REDISCLI_AUTH"]);
        }
        let port = address.port.to_string();
        match address.socket_path() {
            Some(_) => words.extend([binary, "-s", &address.host]),
            None => words.extend([binary, "-h", &address.host, "-p", &port]),
        }
        if let Some(user) = user {
            words.extend(["--user", user]);
        }
        words.into_iter().map(str::to_owned).chain(self.tls_cli_args.iter().cloned()).collect()
    }
}

/// Where a client on its own host connects to a node that does not listen on the address of that host.
pub fn local_address(model: &Model, node: &AnyNode<'_>) -> Option<Address> {
    let declared = declared_address(model, node);
    let port = if node.only_socket().is_some() { 0 } else { declared.port };
    Some(Address { host: node.local_address(model.host(node.host()))?.to_owned(), port, ..declared })
}

/// Whether a node runs on this machine. On any other, its `local` address may lead to another server.
fn is_here(declared: &Address, local: &Address) -> bool {
    // Looking up each name of a fleet would take too long. The IP address that a named host binds is its own.
    let is_named = declared.host.parse::<IpAddr>().is_err();
    let is_routable = local.socket_path().is_none() && !is_loopback(&local.host);
    let host = if is_named && is_routable { &local.host } else { &declared.host };
    let Ok(mut peers) = (host.as_str(), declared.port).to_socket_addrs() else { return false };
    peers.any(|peer| peer.ip().is_loopback() || source_address(peer) == Some(peer.ip()))
}

/// The address from which this machine would connect. This only asks the routing table, and sends nothing.
fn source_address(peer: SocketAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind(if peer.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" }).ok()?;
    socket.connect(peer).ok()?;
    Some(socket.local_addr().ok()?.ip())
}
