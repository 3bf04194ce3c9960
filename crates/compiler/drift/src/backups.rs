//! Checks that the backups of each deployment neither fail nor are overdue. That needs only the servers, on which the
//! job records its result. The repository is asked too if this machine has its secrets.

use std::time::SystemTime;

use cachewright_change::backup::{Recorded, compare_stored};
use cachewright_change::running::NodeReport;
use cachewright_live::backups::{LocalRestic, Restic};
use cachewright_live::{ConnectOptions, Error, FleetAccess, NodeState, read_backup_status, run_concurrently};
use cachewright_model::{AnyNode, Deployment, Model};

/// How to connect to each of some nodes.
type Connect<'a> = &'a dyn Fn(&[AnyNode<'_>]) -> Vec<Result<ConnectOptions, Error>>;

/// Reports failed and overdue backups once for each deployment, with the first of its nodes that could be read.
pub fn add_changes(
    model: &Model,
    access: &FleetAccess<'_>,
    states: &[(AnyNode<'_>, NodeState)],
    connect: Connect<'_>,
    reports: &mut [NodeReport<'_>],
) {
    for deployment in model.servers() {
        let Some(backup) = &deployment.backup else { continue };
        let mut node_reports =
            reports.iter_mut().filter(|report| std::ptr::eq(report.node.deployment, deployment));
        let Some(changes) = node_reports.find_map(|report| report.outcome.as_mut().ok()) else { continue };
        let recorded = read_recorded(deployment, access, states, connect);
        let name = deployment.backup_name(&model.name);
        let stored = LocalRestic::new(backup, access.secrets).and_then(|restic| restic.list());
        let newest = stored.as_ref().map(|all| all.iter().rfind(|stored| stored.name == name));
        changes.extend(compare_stored(backup, &recorded, newest, SystemTime::now()));
    }
}

fn read_recorded<'s>(
    deployment: &Deployment,
    access: &FleetAccess<'_>,
    states: &'s [(AnyNode<'_>, NodeState)],
    connect: Connect<'_>,
) -> Vec<Recorded<'s>> {
    let mut nodes = Vec::new();
    let mut servers = Vec::new();
    for (node, state) in states.iter().filter(|(node, _)| std::ptr::eq(node.deployment, deployment)) {
        if let NodeState::Server(server) = state {
            nodes.push(*node);
            servers.push(server);
        }
    }
    let targets = servers.into_iter().zip(connect(&nodes));
    let replies = run_concurrently(targets, access.concurrency, async |(server, options)| {
        let status = read_backup_status(&options?, server, access.timeouts).await?;
        Ok(Recorded { status, counters: &server.observed.counters })
    });
    // Without any record, `compare_stored` says that backups were not compared.
    replies.into_iter().flatten().collect()
}
