//! Which servers may get a password, besides those that a spec names.
//!
//! That a server reports a peer proves nothing. The cluster bus has no login, so anyone who reaches it can join with
//! `CLUSTER MEET`. Replicas and sentinels announce any address that they like. Code that connects to a reported
//! address must therefore ask [`TrustedServers`] before it logs in there.

use cachewright_model::peers::same_host;

use super::Address;

/// The addresses that the user has confirmed.
#[derive(Debug, Clone, Default)]
pub struct TrustedServers(Vec<Address>);

impl TrustedServers {
    pub fn addresses(&self) -> &[Address] {
        &self.0
    }

    /// Host names are not resolved: the server that reports a name may also control what it resolves to.
    pub fn contains(&self, host: &str, port: u16) -> bool {
        self.0.iter().any(|trusted| trusted.port == port && same_host(&trusted.host, host))
    }
}

impl FromIterator<Address> for TrustedServers {
    fn from_iter<I: IntoIterator<Item = Address>>(addresses: I) -> Self {
        TrustedServers(addresses.into_iter().collect())
    }
}
