//! Detects several copies of a standalone server behind one service name. Each copy has its own data, so clients see
//! different keys on each connection.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Spanned};
use cachewright_model::runtime::Workload;
use cachewright_model::{Model, ReadConfig};
use cachewright_servers::names::{CLUSTER_ENABLED, REPLICAOF};

use crate::rule;
use crate::runtime::{HostedServer, Program};

rule!("independent-copies", group: Topology, level: Warning, enabled: ByDefault, needs: Runtime);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(HostedServer::new(model).as_ref().and_then(check_server));
}

fn check_server(server: &HostedServer<'_>) -> Option<Diagnostic> {
    let runtime = server.runtime;
    let copies = runtime.replicas.filter(|copies| copies.value > 1 && !runtime.is_managed)?;
    if matches!(server.program, Program::Memcached(_)) {
        // Clients of memcached spread their keys over all addresses of a name, so only a single address is a fault.
        let help = "set `clusterIP: None` in its Service, and give clients the address of each pod";
        return runtime.has_only_shared_addresses.then(|| finding(server, copies).help(help));
    }
    let has_one_name = match runtime.workload.map(|workload| workload.value) {
        Some(Workload::Deployment | Workload::ReplicaSet | Workload::ReplicationController) => {
            server.published_port().is_some()
        }
        // With a headless Service, the pods of a StatefulSet have their own names, so clients can shard over them.
        _ => runtime.is_on_one_machine() || runtime.has_only_shared_addresses,
    };
    let is_standalone = server.redis()?.bool_equals(CLUSTER_ENABLED, false) && server.is_unset(REPLICAOF);
    if !has_one_name || !is_standalone || super::ignored_variable::may_be_lost(server, REPLICAOF) {
        return None;
    }
    Some(
        finding(server, copies)
            .help("move the data to one server and run only that, or set up replication or a cluster"),
    )
}

fn finding(server: &HostedServer<'_>, copies: Spanned<u32>) -> Diagnostic {
    let title =
        format!("the {} copies of {server} share one service name, but each has its own data", copies.value);
    Diagnostic::new(RULE, copies.span, title)
        .note("each connection reaches any of them, so clients miss keys that they have just written")
}
