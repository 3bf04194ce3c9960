//! The proxy of a deployment behind Sentinel: one address for clients that cannot ask the sentinels.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use cachewright_diagnostic::{Span, Spanned};

use crate::peers::Address;
use crate::spec::DeploymentSpec;
use crate::{Deployment, Login, Model};

/// The user that the proxy's checks log in as, on servers and on sentinels.
pub const PROXY_USER: &str = "proxy";

#[derive(Debug, Clone)]
pub struct Proxy {
    /// The name of its containers and its Service.
    pub name: String,
    pub listen: SocketAddr,
    pub login: Login,
    pub span: Span,
}

impl DeploymentSpec {
    /// `None` without a proxy, or if its password is missing.
    pub(crate) fn proxy_login(&self) -> Option<Login> {
        let table = self.sentinel.as_ref()?.proxy.as_ref()?;
        let user = Spanned::new(PROXY_USER.to_owned(), table.span);
        Some(Login { user: Some(user), password: table.password.clone()? })
    }
}

impl Deployment {
    /// `None` unless it is behind Sentinel and asks for a proxy.
    pub fn proxy(&self) -> Option<Proxy> {
        if !self.is_monitored() {
            return None;
        }
        let table = self.spec.sentinel.as_ref()?.proxy.as_ref()?;
        let ip: IpAddr = match (table.bind.map(|bind| bind.value), self.platform.has_containers()) {
            (Some(ip), false) => ip,
            (None, false) => Ipv4Addr::LOCALHOST.into(),
            // The address of a container changes.
            (Some(ip), true) if ip.is_unspecified() => ip,
            (_, true) => Ipv4Addr::UNSPECIFIED.into(),
        };
        // Clients get the port that the sentinels would give them.
        let server_port = self.replication_port(self.nodes.first()?);
        Some(Proxy {
            name: format!("{}-primary", self.name.value),
            listen: SocketAddr::new(ip, table.port.map_or(server_port, |port| port.value.0)),
            login: self.spec.proxy_login()?,
            span: table.span,
        })
    }
}

impl Model {
    /// Like [`Self::proxy_address`], if clients look for that name in the certificates of the servers.
    pub fn verified_proxy_address(&self, deployment: &Deployment) -> Option<Address> {
        let tls = deployment.tls.as_ref().and(deployment.spec.tls.as_ref())?;
        let verifies_name = deployment.platform.has_containers() && tls.server_name.is_none();
        if verifies_name { self.proxy_address(deployment) } else { None }
    }

    /// Where clients reach the proxy of a deployment. On hosts, that is where it listens, which may be a wildcard.
    pub fn proxy_address(&self, deployment: &Deployment) -> Option<Address> {
        let proxy = deployment.proxy()?;
        let capabilities = deployment.platform.capabilities();
        let namespace = self.namespace.as_ref().map_or("", |name| name.as_str());
        let host = match capabilities.standalone_address.as_ref().or(capabilities.address.as_ref()) {
            Some(pattern) => pattern.replace("{node}", &proxy.name).replace("{namespace}", namespace),
            None => proxy.listen.ip().to_string(),
        };
        Some(Address::new(&host, proxy.listen.port()))
    }
}
