//! The address, login and TLS options that are used to connect to a node.

use cachewright_model::{AnyNode, Model};

use super::Address;
use super::fleet::{FleetAccess, declared_address, tls_options};
use super::login::{LoginSource, login};

/// A node's connection details without secrets, for use in reports and suggested commands.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConnectionDetails {
    /// The address in the spec.
    pub address: Address,
    /// The `--via` override.
    pub address_override: Option<Address>,
    pub login: Option<LoginSource>,
    /// The options that make redis-cli and valkey-cli use TLS as we do.
    pub tls_cli_args: Vec<String>,
}

impl ConnectionDetails {
    pub fn new(model: &Model, node: &AnyNode<'_>, access: &FleetAccess<'_>) -> Self {
        let address = declared_address(model, node);
        let via = access.address_overrides.get(&address.to_string()).cloned();
        ConnectionDetails {
            address,
            address_override: via,
            login: login(node, access),
            tls_cli_args: tls_options(node, access),
        }
    }

    /// The address to connect to. The protocol always comes from the spec.
    pub fn connect_address(&self) -> Address {
        let address = self.address_override.as_ref().unwrap_or(&self.address);
        Address { protocol: self.address.protocol, ..address.clone() }
    }
}
