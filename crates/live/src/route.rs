//! The address, login and TLS options that are used to connect to a node.

use std::net::UdpSocket;

use cachewright_model::{AnyNode, Model};

use super::Address;
use super::fleet::{FleetAccess, declared_address, tls_options};
use super::login::{LoginSource, PasswordSource, login};
use super::shell::UserShell;

/// A node's connection details without secrets, for use in reports and suggested commands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionDetails {
    pub address: Address,
    pub origin: AddressOrigin,
    /// The `--via` override, or the socket of a server on this machine.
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
            address_override: via.or_else(|| local_socket(node, &address)),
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

/// The socket of a server without a port, if its host is this machine. On any other, the path would lead to another server.
fn local_socket(node: &AnyNode<'_>, declared: &Address) -> Option<Address> {
    let path = node.only_socket()?;
    // Binding only succeeds for an address of this machine.
    UdpSocket::bind((declared.host.as_str(), 0)).ok()?;
    Some(Address { protocol: declared.protocol, host: path.to_owned(), port: 0 })
}
