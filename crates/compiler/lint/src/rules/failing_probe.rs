//! Detects a health check that uses a port or protocol which the server does not answer.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::runtime::{Probe, ProbeAction, Runtime};
use cachewright_servers::names::PORT;

use crate::runtime::{HostedServer, Listeners};
use crate::{Context, checks, rule};

rule!("failing-probe", group: Operations, level: Warning, enabled: ByDefault, needs: Runtime);
checks!(Hosted(check));

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    cx.report_all(check_server(cx, server));
}

fn check_server(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    // The port may be in a variable or file that the server never reads, which another rule reports.
    if super::ignored_variable::may_be_lost(server, PORT) {
        return None;
    }
    let listeners = server.listeners()?;
    let mut failing = server
        .runtime
        .probes
        .iter()
        .filter_map(|probe| Some((probe, mismatch(probe, listeners, server.runtime)?)));
    let (probe, (reason, help)) = failing.next()?;
    let title = format!("the {} of {server} always fails: {reason}", probe.kind);
    let mut diagnostic = cx.finding(probe.span, title).help(help).note(probe.kind.effect_of_failure());
    for (other, _) in failing {
        diagnostic = diagnostic.related(other.span, "this one fails too");
    }
    Some(diagnostic)
}

/// Why a probe fails, and what to do.
fn mismatch(probe: &Probe, listeners: Listeners, runtime: &Runtime) -> Option<(String, &'static str)> {
    let (ProbeAction::Tcp { port } | ProbeAction::Http { port } | ProbeAction::Cli { port, .. }) =
        probe.action;
    if !listeners.contains(port) {
        // Another process on the same network may listen on that port.
        let may_be_for_exporter =
            !runtime.placement.sidecars.is_empty() && matches!(probe.action, ProbeAction::Http { .. });
        if !runtime.is_alone_on_network() || may_be_for_exporter {
            return None;
        }
        let reason = format!("it connects to port {port}, but the server listens on {listeners}");
        return Some((reason, "point it at the server's port or socket"));
    }
    let is_tls_port = listeners.tls == Some(port);
    let (reason, help) = match probe.action {
        ProbeAction::Http { .. } => ("does not speak HTTP", "use `tcpSocket` or `exec`"),
        ProbeAction::Cli { uses_tls: false, .. } if is_tls_port => {
            ("needs TLS", "add `--tls` and the certificates to the probe")
        }
        ProbeAction::Cli { uses_tls: true, .. } if !is_tls_port => {
            ("does not use TLS", "remove `--tls` from the probe")
        }
        _ => return None,
    };
    Some((format!("port {port} {reason}"), help))
}
