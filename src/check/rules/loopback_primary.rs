//! Detects a replica or sentinel that looks for its primary on the loopback address of its own container.

use crate::check::access::{Reachability, address_reachability};
use crate::check::rule;
use crate::check::runtime::{HostedServer, Program};
use crate::diagnostic::{Diagnostic, Diagnostics, Spanned};
use crate::model::Model;
use crate::model::runtime::Platform;

rule!("loopback-primary", group: Topology, level: Warning, enabled: ByDefault, needs: Runtime);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    let Some(server) = HostedServer::new(model) else { return };
    // Kubernetes operators start pods like this on purpose, and assign the primary later.
    if server.runtime.platform != Platform::Docker || !server.runtime.is_alone_on_network() {
        return;
    }
    let replicated = server.primary().zip(server.written_at("replicaof"));
    let replicated = replicated
        .map(|(primary, span)| Spanned::new(String::from_utf8_lossy(&primary.host).into_owned(), span));
    let monitored = model.sentinels.iter().flat_map(|set| model.monitored_deployments(set));
    let monitored = monitored.filter_map(|(deployment, primary, _)| {
        Some(model.host(deployment.nodes.get(primary)?.host).address.clone())
    });
    for address in
        monitored.chain(replicated).filter(|address| address_reachability(address) == Reachability::Host)
    {
        let title = format!("{server} cannot reach its primary: a loopback address is its own container");
        diagnostics.push(Diagnostic::new(RULE, address.span, title).help(match server.program {
            Program::Sentinel(_) => {
                "use the name of the primary's service, with `sentinel resolve-hostnames yes`"
            }
            _ => "use the name of the primary's service",
        }));
    }
}
