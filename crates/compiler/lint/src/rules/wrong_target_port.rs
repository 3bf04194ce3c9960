//! Detects a container whose published ports all miss the server.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::runtime::{DEFAULT_PORTS, PortScope};
use cachewright_servers::names::CLUSTER_ENABLED;
use cachewright_servers::value::BUS_PORT_OFFSET;

use crate::runtime::{HostedServer, Listeners};
use crate::{Context, checks, rule};

rule!("wrong-target-port", group: Topology, level: Warning, enabled: ByDefault, needs: Runtime);
checks!(Hosted(check));

/// Redis Insight, which some images run beside the server.
const INSIGHT_PORT: u16 = 8001;

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    cx.report_all(check_server(cx, server));
}

fn check_server(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    let runtime = server.runtime;
    let listeners = server.listeners()?;
    // An unused file probably has the intended port.
    if !runtime.is_alone_on_network()
        || server.published_port().is_some()
        || !runtime.files.unused_config_files.is_empty()
    {
        return None;
    }
    let port = runtime
        .network
        .ports
        .iter()
        .find(|port| !port.is_udp && !has_other_purpose(server, listeners, port.target))?;
    let title = format!(
        "connections are forwarded to port {} of {server}, but it listens on {listeners}",
        port.target
    );
    let help = match listeners.plain.or(listeners.tls) {
        Some(server_port)
            if port.scope >= PortScope::AllInterfaces && server.requires_login() != Some(true) =>
        {
            format!("remove the port, or set a password and then forward it to {server_port}")
        }
        Some(server_port) => format!("forward them to port {server_port} of the container"),
        None => "remove the port".to_owned(),
    };
    Some(cx.finding(port.span, title).help(help))
}

/// Whether a port of the container is meant for something other than the server's clients.
fn has_other_purpose(server: &HostedServer<'_>, listeners: Listeners, port: u16) -> bool {
    let may_be_cluster = server.redis().is_some_and(|config| !config.bool_equals(CLUSTER_ENABLED, false));
    let is_cluster_bus = may_be_cluster && listeners.contains(port.saturating_sub(BUS_PORT_OFFSET));
    // A Service may lead to an exporter on any port, but not on the default one of the server.
    let is_for_sidecar = !server.runtime.placement.sidecars.is_empty() && !DEFAULT_PORTS.contains(&port);
    port == INSIGHT_PORT || is_cluster_bus || is_for_sidecar
}
