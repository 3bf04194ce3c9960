//! The options of a memcached server, as far as they are certain.

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::memcached::{OptionFacts, option};
use cachewright_servers::names::{LISTEN, PORT, UNIX_SOCKET};
use cachewright_servers::value::option_value;

use super::Server;
use crate::{ListenAddress, Setting, is_wildcard};

impl<'m> Server<'m> {
    /// `None` if the option is not on the command line, or is in doubt.
    pub fn option(&self, name: &str) -> Option<&'m Setting> {
        if self.config.is_unknown(&[name]) { None } else { self.config.setting(name) }
    }

    /// A numeric option on the command line, with its span.
    pub fn explicit_number(&self, name: &str) -> Option<(i64, Span)> {
        let option = self.option(name)?;
        Some((option.number()?.try_into().ok()?, self.span_of(option)))
    }

    /// An effective number: explicit, or the default of the oldest possible version.
    pub fn effective_number(&self, name: &str) -> Option<i64> {
        if !self.config.is_unset(name) {
            return Some(self.explicit_number(name)?.0);
        }
        let facts = self.option_facts(name)?;
        option_value(facts, facts.default?).as_number()?.try_into().ok()
    }

    /// The catalog entry of an option in the oldest possible version.
    pub fn option_facts(&self, name: &str) -> Option<&'static OptionFacts> {
        option(name)?.at(self.config.target.versions.first)
    }

    /// Where an option is set, or else the node's span.
    pub fn span_of(&self, option: &Setting) -> Span {
        option.origin.span().unwrap_or(self.node.span)
    }

    /// Whether it listens on all addresses, which it also does without `listen`.
    pub fn listens_on_all_interfaces(&self) -> bool {
        self.listens_on_tcp() && self.addresses().any(is_wildcard)
    }

    pub(crate) fn listens_on_tcp(&self) -> bool {
        self.config.is_unset(UNIX_SOCKET) && !self.config.is_unknown(&[LISTEN])
    }

    /// The one TCP port of the server. `None` if it listens on a Unix socket, or if its addresses have their own ports.
    pub fn only_tcp_port(&self) -> Option<u16> {
        let has_one_port = self.listens_on_tcp()
            && !self.config.is_unknown(&[PORT])
            && self.listen_entries().all(|entry| entry.port.is_none());
        has_one_port.then_some(self.node.port)
    }

    /// The addresses that it listens on, without ports and brackets.
    pub fn addresses(&self) -> impl Iterator<Item = &'m str> {
        let default = if self.config.is_unset(LISTEN) { Some("*") } else { None };
        self.listen_entries().map(|entry| entry.host).chain(default)
    }

    /// Empty if `listen` is not set, or is unknown.
    pub(crate) fn listen_entries(&self) -> impl Iterator<Item = ListenAddress<'m>> {
        let entries = self.option(LISTEN).map(|_| self.listen_addresses());
        entries.into_iter().flatten()
    }
}
