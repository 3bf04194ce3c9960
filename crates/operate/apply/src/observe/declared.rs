//! Reads the nodes of the spec, and compares each with its declaration.

use std::sync::atomic::Ordering;

use cachewright_change::running::compare_alone;
use cachewright_live::{NodeState, declared_address};
use cachewright_plan::ObservedNode;

use super::probe::{accepts_requirepass, is_monitored, probe};
use super::scope::Depth;
use crate::Error;
use crate::fleet::Fleet;
use crate::fleet::parallel::in_parallel;

/// Reads the declared nodes for which `is_due(group, name)` holds.
pub(super) fn observe_declared(
    fleet: &mut Fleet<'_>,
    is_due: &dyn Fn(&String, &String) -> bool,
    depth: Depth,
) -> Result<(), Error> {
    let probe = probe(fleet);
    let model = fleet.model;
    let overrides = &fleet.access.address_overrides;

    // Move the previous observation and the connection of each node into its job, for use on another thread.
    let mut due = Vec::new();
    let mut jobs = Vec::new();
    for (node, ways) in fleet.nodes.iter().zip(&fleet.logins) {
        let key = (node.node.group_dir(), node.node.id().0.clone());
        if !is_due(&key.0, &key.1) {
            continue;
        }
        let index = fleet
            .observed
            .iter()
            .position(|server| server.node.is_some_and(|other| std::ptr::eq(other.node, node.node.node)));
        let previous = index.map(|index| fleet.observed.remove(index));
        jobs.push((node, ways, previous, fleet.connections.remove(&key), fleet.kept.remove(&key)));
        due.push((node, key));
    }

    let results = in_parallel(jobs, fleet.access.concurrency, |(node, ways, previous, options, mut kept)| {
        // The quick read needs the previous inspection of the host, which a step may have discarded.
        if depth == Depth::State
            && let Some(previous) = &previous
            && let Some(options) = options
            && previous.on_host.is_some() == node.host.is_some()
            && let Some(state) = probe.refresh_state(previous, &options, &mut kept)
        {
            return (Ok(((state, Some(options)), previous.on_host.clone())), kept);
        }
        let is_direct = overrides.contains_key(&declared_address(model, &node.node).to_string());
        (probe.read_declared(node, ways, is_direct, previous.as_ref()), kept)
    });

    for ((node, key), (result, kept)) in due.into_iter().zip(results) {
        fleet.kept.extend(kept.map(|kept| (key.clone(), kept)));
        let ((state, options), on_host) = result.map_err(|error| fleet.host_error(node, &error))?;
        let mut server = match compare_alone(model, &node.node, &state, &node.drift_context(on_host.as_ref()))
        {
            Ok(changes) => ObservedNode::new(model, node.node, state, changes),
            Err(error) => ObservedNode::new(model, node.node, NodeState::Unknown(error), Vec::new()),
        };
        server.accepts_requirepass = accepts_requirepass(&server.state, node);
        server.is_verified = node.is_verified.load(Ordering::Relaxed);
        // The spec has no replication here, but the server is still a replica. Sentinels from an earlier spec may
        // still monitor it.
        if node.node.deployment.is_standalone()
            && server.upstream().is_some()
            && let Some(options) = &options
        {
            server.has_former_sentinels = is_monitored(options, probe.timeouts);
        }
        node.leave_refused_to_restart(&mut server.changes);
        server.obstacles.clone_from(&node.obstacles);
        server.certificate_fault.clone_from(&node.certificates.fault);
        let resolved = fleet.addresses.get(&server.host);
        server.endpoint.addresses.extend(resolved.into_iter().flatten().cloned());
        fleet.connections.extend(options.map(|options| (key, options)));
        fleet.observed.push(ObservedNode {
            is_selected: node.is_selected,
            is_absent: node.is_absent,
            on_host,
            ..server
        });
    }
    Ok(())
}
