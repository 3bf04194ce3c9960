//! Helpers for rules about memcached: the effective options of its servers, and their places.

use super::access::{Reach, reach_of};
use crate::diagnostic::Span;
use crate::model::{HostId, Memcached, Model, Node, Setting};
use crate::servers::catalog::memcached::{OptionFacts, option};
use crate::servers::value::WITHOUT_TLS;

/// A server of a memcached deployment.
#[derive(Debug, Clone, Copy)]
pub(super) struct MemcachedServer<'m> {
    pub(super) deployment: &'m Memcached,
    pub(super) node: &'m Node,
}

impl<'m> MemcachedServer<'m> {
    /// Every server whose options are all valid and read as written. Others prove nothing.
    pub(super) fn all(model: &'m Model) -> impl Iterator<Item = Self> {
        let sound = |deployment: &&Memcached| deployment.invalid.is_empty() && deployment.doubtful.is_empty();
        let deployments = model.memcached.iter().filter(sound);
        deployments.flat_map(|deployment| {
            deployment.nodes.iter().map(move |node| MemcachedServer { deployment, node })
        })
    }

    /// The servers on a machine.
    pub(super) fn on_machine(model: &'m Model, host: HostId) -> impl Iterator<Item = Self> {
        let address = model.machine(host);
        MemcachedServer::all(model).filter(move |server| model.machine(server.node.host) == address)
    }

    /// The name of its deployment.
    pub(super) fn name(&self) -> &'m str {
        &self.deployment.name.value
    }

    /// An option that is given.
    pub(super) fn given(&self, name: &str) -> Option<&'m Setting> {
        self.node.own.get(name)
    }

    /// A number that is given, and its place; the node's place if it is derived.
    pub(super) fn given_number(&self, name: &str) -> Option<(i64, Span)> {
        let option = self.given(name)?;
        Some((option.text()?.parse().ok()?, self.place(option)))
    }

    /// An effective number: given, or the default of the oldest possible version.
    pub(super) fn number(&self, name: &str) -> Option<i64> {
        match self.given(name) {
            Some(option) => option.text()?.parse().ok(),
            None => self.facts(name)?.default?.parse().ok(),
        }
    }

    /// The facts about an option in the oldest possible version.
    pub(super) fn facts(&self, name: &str) -> Option<&'static OptionFacts> {
        option(name)?.at(self.deployment.target.versions.first)
    }

    /// The place of an option.
    pub(super) fn place(&self, option: &Setting) -> Span {
        option.origin.span().unwrap_or(self.node.span)
    }

    /// From where it can be reached, by the addresses that it listens on; `None` if it only listens on a Unix socket.
    pub(super) fn reach(&self, model: &Model) -> Option<Reach> {
        if self.given("unix-socket").is_some() {
            return None;
        }
        let own = model.host(self.node.host).address.value.as_str();
        let reach = |address| {
            if is_everywhere(address) { reach_of(own).max(Reach::Network) } else { reach_of(address) }
        };
        self.addresses().map(reach).max()
    }

    /// The place that makes it listen on all addresses of its host.
    pub(super) fn listens_everywhere(&self) -> Option<&'m Setting> {
        let listen = self.given("listen")?;
        (self.given("unix-socket").is_none() && self.addresses().any(is_everywhere)).then_some(listen)
    }

    /// Whether clients need a login or a certificate.
    pub(super) fn asks_who_it_is(&self) -> bool {
        let logins = ["enable-sasl", "auth-file"].iter().any(|name| self.given(name).is_some());
        // 0 needs no certificate, and with 1 it is optional.
        let verified = self.given_number("ssl_verify_mode").is_some_and(|(mode, _)| mode > 1);
        logins || (self.given("enable-ssl").is_some() && verified && !self.is_reached_without_tls())
    }

    /// Whether other hosts can reach an address without TLS.
    fn is_reached_without_tls(&self) -> bool {
        let mut plain = self.listed().filter_map(|address| address.strip_prefix(WITHOUT_TLS));
        plain.any(|address| reach_of(bare(address)) > Reach::Host)
    }

    /// The addresses that it listens on, without ports and brackets.
    fn addresses(&self) -> impl Iterator<Item = &'m str> {
        self.listed().map(|address| bare(address.strip_prefix(WITHOUT_TLS).unwrap_or(address)))
    }

    /// The addresses that it listens on, as written.
    fn listed(&self) -> impl Iterator<Item = &'m str> {
        let listen = self.given("listen").into_iter().flat_map(Setting::lines);
        let lists = listen.flatten();
        lists.flat_map(|list| list.split([',', ';'])).map(str::trim)
    }
}

/// Whether a server that listens on an address listens on all of its host.
fn is_everywhere(address: &str) -> bool {
    matches!(address, "0.0.0.0" | "::" | "*")
}

/// `10.0.0.1` of `10.0.0.1:11211`, `::1` of `[::1]:11211`.
fn bare(address: &str) -> &str {
    if let Some(inner) = address.strip_prefix('[') {
        return inner.split(']').next().unwrap_or(inner);
    }
    match address.split_once(':') {
        Some((host, port)) if !port.contains(':') => host,
        _ => address,
    }
}

#[cfg(test)]
mod tests {
    use super::bare;

    #[test]
    fn ports_and_brackets_are_removed() {
        for address in ["10.0.0.1", "10.0.0.1:11211"] {
            assert_eq!(bare(address), "10.0.0.1");
        }
        for address in ["::1", "[::1]", "[::1]:11211"] {
            assert_eq!(bare(address), "::1");
        }
        assert_eq!(bare("cache-a"), "cache-a");
    }
}
