//! The ports of a server, and which of its connections use TLS.

use cachewright_servers::names::{PORT, TLS_CLUSTER, TLS_PORT, TLS_REPLICATION};

use crate::ReadConfig;

/// The settings that the peers and clients of a server must agree with. A closed port is `None`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Listeners {
    pub plain_port: Option<u16>,
    pub tls_port: Option<u16>,
    pub tls_replication: bool,
    pub tls_cluster: bool,
}

impl Listeners {
    /// `None` if the ports are unknown. A build without TLS has no TLS port.
    pub fn from_config(config: &impl ReadConfig) -> Option<Self> {
        let plain_port: u16 = config.number_as(PORT)?;
        Some(Listeners {
            plain_port: Some(plain_port).filter(|port| *port != 0),
            tls_port: config.number_as(TLS_PORT).filter(|port| *port != 0),
            tls_replication: config.bool_equals(TLS_REPLICATION, true),
            tls_cluster: config.bool_equals(TLS_CLUSTER, true),
        })
    }

    /// The port for connections with or without TLS.
    pub fn port(self, uses_tls: bool) -> Option<u16> {
        if uses_tls { self.tls_port } else { self.plain_port }
    }

    /// The port that its replicas and sentinels connect to.
    pub fn replication_port(self) -> Option<u16> {
        self.port(self.tls_replication)
    }

    /// Whether it accepts or opens any connection with TLS.
    pub fn uses_tls(self) -> bool {
        self.tls_port.is_some() || self.tls_replication || self.tls_cluster
    }
}
