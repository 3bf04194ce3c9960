//! Checks that each deployment still survives what its `survives` declares. `check` has verified that for the first roles,
//! but failovers and the servers' own migrations change them.

use std::collections::BTreeMap;

use cachewright_change::running::NodeReport;
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Severity, Subject};
use cachewright_live::shell::UserShell;
use cachewright_live::{FleetAccess, NodeState, ObservedSet, Place, PlacedServer, Placement, SetProblem};
use cachewright_model::failover::can_be_promoted;
use cachewright_model::spec::Survives;
use cachewright_model::{AnyNode, Deployment, Model, Topology};

/// Reports roles that break `survives` once for each deployment, with a primary that could not be replaced. Skips a
/// deployment unless all of its servers were read.
pub fn add_changes(
    model: &Model,
    access: &FleetAccess<'_>,
    states: &[(AnyNode<'_>, NodeState)],
    reports: &mut [NodeReport<'_>],
) {
    let states: BTreeMap<String, &NodeState> =
        states.iter().map(|(node, state)| (node.name(), state)).collect();
    for deployment in
        model.servers().filter(|deployment| deployment.in_cluster() || deployment.is_monitored())
    {
        let Some(survives) = deployment.spec.survives else { continue };
        let set = ObservedSet::from_spec(model, deployment, |node| states.get(&node.name())?.observed());
        let mut domains = survives.domains().iter();
        let Some((primary, change)) = domains.find_map(|kind| check(model, deployment, &set, *kind, access))
        else {
            continue;
        };
        let name = format!("{}/{primary}", deployment.dir_name());
        if let Some(NodeReport { outcome: Ok(changes), .. }) =
            reports.iter_mut().find(|report| report.node.name() == name)
        {
            changes.push(change.with_span(Some(survives.span)));
        }
    }
}

/// The name of a primary that would not be replaced if its host or zone failed, and the difference to report.
fn check(
    model: &Model,
    deployment: &Deployment,
    set: &ObservedSet<'_>,
    kind: Survives,
    access: &FleetAccess<'_>,
) -> Option<(String, Change)> {
    let places = |deployment: &Deployment| -> BTreeMap<String, Place> {
        let nodes = deployment.nodes.iter().map(|node| AnyNode::new(deployment, node));
        nodes.map(|node| (node.id().to_string(), Place::new(model, &node, access))).collect()
    };
    let servers = places(deployment);
    let sentinels = model.sentinels_of(deployment).map_or_default(places);
    let subject = Subject::SURVIVES;
    if servers.values().chain(sentinels.values()).any(|place| place.failure_domain(kind).is_none()) {
        let change = Change::unreadable(subject, format!("the {} of some nodes is unknown", kind.name()));
        return Some((
            deployment.nodes.first()?.id.to_string(),
            Change { class: ChangeClass::Skipped, ..change },
        ));
    }

    let mut placement = Placement::from_set(
        set,
        |name| servers.get(name)?.failure_domain(kind),
        |name| deployment.node(name).is_some_and(|node| can_be_promoted(deployment, node)),
    )?;
    if let Topology::Sentinel { monitor, .. } = &deployment.topology {
        placement.sentinels = sentinels.values().filter_map(|place| place.failure_domain(kind)).collect();
        placement.quorum = usize::try_from(monitor.quorum.value).ok()?;
    }
    let (primary, problem) =
        placement.primaries().find_map(|primary| Some((primary, placement.problem(primary)?)))?;

    let [wanted, live] = [kind, Survives::Nothing].map(|kind| ComparedValue::Text(kind.name().to_owned()));
    let note = format!(
        "if the {} `{}` fails, no replica takes over: this primary {problem}",
        kind.name(),
        primary.domain
    );
    let action = remedy(deployment, &placement, primary, problem, &access.shell);
    Some((
        primary.name.to_owned(),
        Change::new(subject, ChangeClass::Changed, wanted, live)
            .severity(Severity::NoFailover)
            .note(note)
            .action(action),
    ))
}

fn remedy(
    deployment: &Deployment,
    placement: &Placement<'_>,
    primary: &PlacedServer<'_>,
    problem: SetProblem,
    shell: &UserShell,
) -> Action {
    if problem == SetProblem::NoSuccessor && deployment.in_cluster() && deployment.platform.has_hosts() {
        return Action::Run {
            purpose: "move each replica back to its shard".to_owned(),
            command: shell.apply_roles(deployment),
        };
    }
    match placement.better_primary(primary.domain) {
        Some(replica) if problem != SetProblem::NoSuccessor => Action::Run {
            purpose: "switch over to a replica elsewhere".to_owned(),
            command: shell.cachewright("failover", &[&deployment.name, "--to", replica.name]),
        },
        _ => Action::Manual(format!("move a replica of this primary away from `{}`", primary.domain)),
    }
}
