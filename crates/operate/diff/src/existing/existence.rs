//! Servers that are no longer declared, and workloads with another number of replicas.

use std::collections::BTreeSet;

use cachewright_change::risks::{Harm, removal_hazard};
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Hazard, Subject};
use cachewright_model::AnyNode;
use cachewright_scan::existing::Fleet;
use cachewright_servers::catalog::Release;

use super::data::limit_data_risks;
use super::side::Side;
use crate::NodeDiff;

pub(crate) const REPLICAS: Subject = Subject::Runtime("replicas");

/// The change of the number of copies that a workload or service has.
pub(super) fn replicas_change(old: &Side<'_>, new: &Side<'_>) -> Option<Change> {
    if old.copies == new.copies {
        return None;
    }
    let [before, after] = [old, new].map(|side| ComparedValue::Text(side.copies.to_string()));
    let replicas = new.server.runtime.as_ref().and_then(|runtime| runtime.placement.replicas);
    let span = new.sources().resolve(replicas.map_or(new.server.declaration.span, |replicas| replicas.span));
    let is_lowered = new.copies < old.copies;
    let effect = if is_lowered { "servers stop" } else { "servers start" };
    let change = Change::new(REPLICAS, ChangeClass::Changed, after, before);
    let mut change = change.action(Action::ByService(effect.to_owned())).with_span(Some(span));
    change.hazard = is_lowered.then(|| stop_hazard(&old.node, new.copies > 0));
    limit_data_risks(&mut change, old.keeps_data());
    Some(change)
}

/// The risk of a server that no longer runs. `has_successors` is true if its deployment still has servers.
fn stop_hazard(node: &AnyNode<'_>, has_successors: bool) -> Hazard {
    let deployment = node.deployment;
    if deployment.is_server() && (deployment.is_standalone() || !has_successors) {
        // The files of a server outlive its declaration, on its host or in its volume.
        Harm::UndeclaredServer.hazard()
    } else if deployment.in_cluster() {
        // Files do not say which nodes own slots, and no tool moves the slots off a removed node.
        Harm::PossiblyLostShard.hazard()
    } else {
        removal_hazard(deployment, has_successors)
    }
}

/// Says of each removed node what it was, and adapts its risk to what is known about its data. `added` has the newly
/// declared servers, one of which may be meant to replace it.
pub(super) fn adapt_removals<'m>(
    old: &'m Fleet,
    nodes: &mut [NodeDiff<'m>],
    kept_deployments: &BTreeSet<String>,
    added: &[Side<'m>],
    release: Option<Release>,
) {
    for NodeDiff { node, changes, .. } in nodes {
        let [removal @ Change { subject: Subject::Server, wanted: ComparedValue::Absent, .. }] =
            &mut changes[..]
        else {
            continue;
        };
        let side = Side::new(old, node);
        // A new deployment of the same name is not what remains of this one.
        let is_replaced = added.iter().any(|other| {
            other.node.deployment.nodes[0].id == *other.node.id()
                && other.node.group_dir() == node.group_dir()
        });
        let has_successors = kept_deployments.contains(&node.group_dir()) && !is_replaced;
        removal.hazard = Some(stop_hazard(node, has_successors));
        limit_data_risks(removal, side.keeps_data());

        let mut servers = added.iter().filter(|other| other.node.deployment.is_server()).peekable();
        let is_left_behind = servers.peek().is_some() && !servers.any(|other| other.may_load_data_of(&side));
        // An anonymous volume comes with the image, and says nothing about what the data is worth.
        let has_data = node.deployment.is_server()
            && side.saves_to_volume() == Some(true)
            && !side.has_anonymous_volume();
        if is_left_behind && has_data && !has_successors {
            removal.hazard = removal.hazard.take().map(|hazard| Harm::LeftBehindData.hazard().and(hazard));
        }
        let (_, login) = side.addresses_and_login();
        removal.note = Some(format!("no longer declared: {}; {}", side.outline(release), login.describe()));
    }
}
