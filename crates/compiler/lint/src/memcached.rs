//! Helpers for rules about memcached: the effective options of its servers.

use cachewright_diagnostic::Span;
use cachewright_model::access::{Reachability, address_reachability};
use cachewright_model::{AnyNode, Deployment, HostId, ListenAddress, Model, Node, Setting, is_wildcard};
use cachewright_servers::catalog::memcached::{OptionFacts, option};
use cachewright_servers::names::{
    AUTH_FILE, ENABLE_SASL, ENABLE_SSL, LISTEN, PORT, SSL_VERIFY_MODE, UNIX_SOCKET,
};

/// A server of a memcached deployment.
#[derive(Debug, Clone, Copy)]
pub(super) struct MemcachedServer<'m> {
    pub(super) deployment: &'m Deployment,
    pub(super) node: &'m Node,
}

impl<'m> MemcachedServer<'m> {
    pub(super) fn all(model: &'m Model) -> impl Iterator<Item = Self> {
        model.memcached().flat_map(|deployment| {
            deployment.nodes.iter().map(move |node| MemcachedServer { deployment, node })
        })
    }

    /// The servers on a machine.
    pub(super) fn on_machine(model: &'m Model, host: HostId) -> impl Iterator<Item = Self> {
        let address = model.machine_address(host);
        MemcachedServer::all(model).filter(move |server| model.machine_address(server.node.host) == address)
    }

    pub(super) fn deployment_name(&self) -> &'m str {
        &self.deployment.name.value
    }

    /// Whether one of these options has an error, is not read as written, or could not be read.
    pub(super) fn is_unknown(&self, names: &[&str]) -> bool {
        self.deployment.has_invalid(&["config", "profiles"])
            || self.deployment.has_invalid(names)
            || names.iter().any(|name| self.deployment.misread_options.contains(*name))
    }

    /// `None` if the option is not on the command line, or is unknown.
    pub(super) fn option(&self, name: &str) -> Option<&'m Setting> {
        if self.is_unknown(&[name]) { None } else { self.node.overrides.get(name) }
    }

    /// Whether the option is certainly not on the command line.
    pub(super) fn lacks(&self, name: &str) -> bool {
        !self.is_unknown(&[name]) && self.option(name).is_none()
    }

    /// A numeric option on the command line, with its span.
    pub(super) fn explicit_number(&self, name: &str) -> Option<(i64, Span)> {
        let option = self.option(name)?;
        Some((option.first_arg()?.parse().ok()?, self.span(option)))
    }

    /// An effective number: explicit, or the default of the oldest possible version.
    pub(super) fn effective_number(&self, name: &str) -> Option<i64> {
        match self.option(name) {
            Some(option) => option.first_arg()?.parse().ok(),
            None if self.lacks(name) => self.facts(name)?.default?.parse().ok(),
            None => None,
        }
    }

    /// The catalog entry of an option in the oldest possible version.
    pub(super) fn facts(&self, name: &str) -> Option<&'static OptionFacts> {
        option(name)?.at(self.deployment.target.versions.first)
    }

    /// Where the option is set, or the node's span if it is derived.
    pub(super) fn span(&self, option: &Setting) -> Span {
        option.origin.span().unwrap_or(self.node.span)
    }

    /// How widely it is reachable, based on its `listen` addresses; `None` if they are unknown, or if it only listens
    /// on a Unix socket.
    pub(super) fn reachability(&self, model: &Model) -> Option<Reachability> {
        if !self.listens_on_tcp() {
            return None;
        }
        let host_address = model.host(self.node.host).address.value.as_str();
        let reachabilities = self.addresses().map(|address| {
            // A wildcard is as public as the host's address, and reaches the network even if that address is loopback.
            if is_wildcard(address) {
                address_reachability(host_address).max(Reachability::Network)
            } else {
                address_reachability(address)
            }
        });
        reachabilities.max()
    }

    /// Whether it listens on all addresses, which it also does without `listen`.
    pub(super) fn listens_on_all_interfaces(&self) -> bool {
        self.listens_on_tcp() && self.addresses().any(is_wildcard)
    }

    fn listens_on_tcp(&self) -> bool {
        self.lacks(UNIX_SOCKET) && !self.is_unknown(&[LISTEN])
    }

    /// The one TCP port of the server. `None` if it listens on a Unix socket, or if its addresses have their own ports.
    pub(super) fn only_tcp_port(&self) -> Option<u16> {
        let has_one_port = self.listens_on_tcp()
            && !self.is_unknown(&[PORT])
            && self.listen_entries().all(|entry| entry.port.is_none());
        has_one_port.then_some(self.node.port)
    }

    /// Whether clients need a login or a certificate. `None` if that is unknown.
    pub(super) fn requires_authentication(&self) -> Option<bool> {
        if self.is_unknown(&[ENABLE_SASL, AUTH_FILE, ENABLE_SSL, SSL_VERIFY_MODE]) {
            return None;
        }
        let requires_login = [ENABLE_SASL, AUTH_FILE].iter().any(|name| self.option(name).is_some());
        // With `ssl_verify_mode` 0, no client certificate is requested, and with 1 it is optional.
        let verifies_clients = self.explicit_number(SSL_VERIFY_MODE).is_some_and(|(mode, _)| mode > 1);
        let requires_certificate =
            self.option(ENABLE_SSL).is_some() && verifies_clients && !self.is_reachable_without_tls();
        Some(requires_login || requires_certificate)
    }

    /// Whether other hosts can reach an address without TLS.
    fn is_reachable_without_tls(&self) -> bool {
        self.listen_entries()
            .any(|entry| entry.is_without_tls && address_reachability(entry.host) > Reachability::Host)
    }

    /// The addresses that it listens on, without ports and brackets.
    pub(super) fn addresses(&self) -> impl Iterator<Item = &'m str> {
        let default = if self.lacks(LISTEN) { Some("*") } else { None };
        self.listen_entries().map(|entry| entry.host).chain(default)
    }

    /// Empty if `listen` is not set, or is unknown.
    fn listen_entries(&self) -> impl Iterator<Item = ListenAddress<'m>> {
        let entries =
            self.option(LISTEN).map(|_| AnyNode::new(self.deployment, self.node).listen_addresses());
        entries.into_iter().flatten()
    }
}
