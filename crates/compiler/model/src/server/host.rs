//! The machine, container or node of a managed service on which a server runs.

use cachewright_diagnostic::Spanned;

use crate::peers::is_loopback;
use crate::spec::{HostSpec, Platform};

/// A host, by its index in the hosts of its model.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct HostId(pub usize);

#[derive(Debug, Clone)]
pub struct Host {
    pub name: Spanned<String>,
    /// The address that others use: an IP address or a host name.
    pub address: Spanned<String>,
    pub spec: HostSpec,
    pub platform: Platform,
}

/// The suffix of the made-up address of a node that only its managed service can reach. RFC 2606 reserves it.
pub(crate) const NO_ADDRESS_SUFFIX: &str = ".invalid";

impl Host {
    /// The host of a server whose input does not say where it runs.
    pub fn unknown(name: Spanned<String>) -> Self {
        let address = Spanned::new(String::new(), name.span);
        Host { name, address, spec: HostSpec::default(), platform: Platform::default() }
    }

    /// Identifies its machine: hosts with the same address are one machine. Different loopback addresses count as
    /// different machines, so that a deployment can be tried locally.
    pub fn machine_address(&self) -> &str {
        match self.address.as_str() {
            "localhost" => "127.0.0.1",
            address => address,
        }
    }

    /// False for the nodes of a managed service, except the one that represents its `endpoint`.
    pub fn has_address(&self) -> bool {
        !(self.platform.is_managed() && self.address.ends_with(NO_ADDRESS_SUFFIX))
    }

    pub fn zone(&self) -> Option<&str> {
        self.spec.zone.as_ref().map(|zone| zone.value.as_str())
    }

    /// The address, if it is an IP address.
    pub fn ip(&self) -> Option<std::net::IpAddr> {
        self.address.value.parse().ok()
    }

    pub fn is_loopback(&self) -> bool {
        is_loopback(&self.address)
    }

    /// The IP address that its servers listen on by default. `None` if it only has a name. A name is never bound, because
    /// Debian and Ubuntu resolve a host's own name to 127.0.1.1.
    pub(crate) fn listen_ip(&self) -> Option<&str> {
        match self.ip() {
            Some(_) => Some(&self.address),
            None if self.is_loopback() => Some("127.0.0.1"),
            None => None,
        }
    }
}
