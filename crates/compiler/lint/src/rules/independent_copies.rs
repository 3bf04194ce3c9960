//! Detects several copies of a standalone server behind one service name. Each copy has its own data, so clients see
//! different keys on each connection.

use cachewright_diagnostic::{Diagnostic, Spanned};
use cachewright_model::runtime::Workload;
use cachewright_servers::names::{CLUSTER_ENABLED, REPLICAOF};

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("independent-copies", group: Topology, level: Warning, enabled: ByDefault, needs: Runtime);
checks!(Hosted(check));

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    cx.report_all(check_server(cx, server));
}

fn check_server(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    let runtime = server.runtime;
    let copies = runtime
        .placement
        .replicas
        .filter(|copies| copies.value > 1 && !runtime.is_managed && !runtime.is_partly_read)?;
    if server.set.is_memcached() {
        // Clients of memcached spread their keys over all addresses of a name, so only a single address is a fault.
        let help = "set `clusterIP: None` in its Service, and give clients the address of each pod";
        return runtime.network.has_only_shared_addresses.then(|| finding(cx, server, copies).help(help));
    }
    let has_one_name = match runtime.placement.workload.map(|workload| workload.value) {
        Some(Workload::Deployment | Workload::ReplicaSet | Workload::ReplicationController) => {
            server.published_port().is_some()
        }
        // With a headless Service, the pods of a StatefulSet have their own names, so clients can shard over them.
        _ => runtime.is_on_one_machine() || runtime.network.has_only_shared_addresses,
    };
    let is_standalone = server.redis()?.bool_equals(CLUSTER_ENABLED, false) && server.is_unset(REPLICAOF);
    if !has_one_name || !is_standalone || super::ignored_variable::may_be_lost(server, REPLICAOF) {
        return None;
    }
    Some(
        finding(cx, server, copies)
            .help("move the data to one server and run only that, or set up replication or a cluster"),
    )
}

fn finding(cx: &Context<'_>, server: &HostedServer<'_>, copies: Spanned<u32>) -> Diagnostic {
    let title =
        format!("the {} copies of {server} share one service name, but each has its own data", copies.value);
    cx.finding(copies.span, title)
        .note("each connection reaches any of them, so clients miss keys that they have just written")
}
