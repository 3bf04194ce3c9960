//! Detects copies of a standalone server behind one name.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::runtime::Workload;
use cachewright_model::{Model, ReadConfig};
use cachewright_servers::names::{CLUSTER_ENABLED, REPLICAOF};

use crate::rule;
use crate::runtime::HostedServer;

rule!("independent-copies", group: Topology, level: Warning, enabled: ByDefault, needs: Runtime);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(HostedServer::new(model).as_ref().and_then(check_server));
}

fn check_server(server: &HostedServer<'_>) -> Option<Diagnostic> {
    let runtime = server.runtime;
    let copies = runtime.replicas.filter(|copies| copies.value > 1 && !runtime.is_managed)?;
    // The pods of a StatefulSet have their own names, so clients can shard over them.
    let has_one_name = match runtime.workload.map(|workload| workload.value) {
        Some(Workload::Deployment | Workload::ReplicaSet | Workload::ReplicationController) => {
            server.published_port().is_some()
        }
        _ => runtime.is_on_one_machine(),
    };
    let is_standalone = server.redis()?.bool_equals(CLUSTER_ENABLED, false) && server.is_unset(REPLICAOF);
    if !has_one_name || !is_standalone || super::ignored_variable::may_be_lost(server, REPLICAOF) {
        return None;
    }
    let title = format!("the {} copies of {server} share a name, but not their data", copies.value);
    Some(
        Diagnostic::new(RULE, copies.span, title)
            .help("move the data to one server and run only that, or set up replication or a cluster")
            .note("each connection reaches any of them, so clients miss keys that they have just written"),
    )
}
