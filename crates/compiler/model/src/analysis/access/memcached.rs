//! From where a memcached is reachable, and whether its clients must authenticate.

use cachewright_servers::names::{AUTH_FILE, ENABLE_SASL, ENABLE_SSL, SSL_VERIFY_MODE};

use super::{Reachability, address_reachability};
use crate::{Host, Server, is_wildcard};

impl Server<'_> {
    /// How widely it is reachable, based on its `listen` addresses; `None` if they are unknown, or if it only listens
    /// on a Unix socket.
    pub fn memcached_reachability(&self, host: &Host) -> Option<Reachability> {
        if !self.listens_on_tcp() {
            return None;
        }
        let host_address = host.address.as_str();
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

    /// Whether clients need a login or a certificate. `None` if that is unknown.
    pub fn requires_authentication(&self) -> Option<bool> {
        if self.config.is_unknown(&[ENABLE_SASL, AUTH_FILE, ENABLE_SSL, SSL_VERIFY_MODE]) {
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
}
