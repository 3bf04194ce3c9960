//! `cachewright failover @HOST`: moves all primaries off a host, such as before its reboot.

use cachewright_live::select;
use cachewright_model::AnyNode;
use cachewright_plan::Goal;

use super::{HostArgs, Job, Mode, run};
use crate::cli::exit::Exit;
use crate::cli::output::Output;
use crate::cli::spec::LoadedSpec;

/// Moves the primaries of all deployments off the host that `selector` names.
pub(super) fn vacate(
    spec: &LoadedSpec,
    selector: &str,
    hosts: &HostArgs,
    mode: Mode<'_>,
    output: &mut Output,
) -> Exit {
    let address_of = |node: &AnyNode<'_>| spec.model.host(node.host()).address.value.clone();
    let mut selectors = vec![selector.to_owned()];
    let address = match select::nodes(&spec.model, &selectors) {
        Ok(nodes) => address_of(&nodes[0]),
        Err(error) => return output.usage_error(error),
    };

    // Compare addresses, because the spec may have several names for one machine.
    let (movable, without_replica): (Vec<_>, Vec<_>) = AnyNode::all(&spec.model)
        .filter(|node| address_of(node) == address && !node.deployment.is_sentinel())
        .partition(|node| node.deployment.is_server() && !node.deployment.is_standalone());
    for node in without_replica {
        output.eprint(format!(
            "warning: {} has no replica, so it is unavailable while its host is down\n",
            node.name()
        ));
    }
    if !movable.is_empty() {
        selectors = movable.iter().map(|node| node.group_dir()).collect();
    }

    let goal = Goal::Vacate { host: address };
    let job = Job {
        selectors: &selectors,
        hosts,
        mode,
        restart: false,
        only_changes_roles: true,
        goal: &|_| Ok(goal.clone()),
    };
    run(spec, &job, output)
}
