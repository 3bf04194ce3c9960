//! Finds the units that an earlier version of the spec has installed, and what they mean for the declared nodes.

use std::collections::btree_map::Entry;
use std::sync::Arc;

use cachewright_model::AnyNode;
use cachewright_plan::{UnitState, takes_place_of};
use cachewright_render::NodeLayout;

use crate::Error;
use crate::fleet::Fleet;
use crate::fleet::leftover::Leftover;
use crate::host::{Host, UnitLabel};
use crate::node::DeclaredNode;
use crate::node::secret_history::SecretHistory;
use crate::node::secrets::{secrets_of_old_unit, transport_of_old_unit};
use crate::node::secrets_file::Secrets;

/// The name of the member that runs in the unit which a node had before its port changed.
pub(crate) fn member_on_old_port<'f>(fleet: &'f Fleet<'_>, node: &DeclaredNode<'_>) -> Option<&'f str> {
    let group = node.node.group_dir();
    let on_host = fleet.old_units.get(&fleet.model.host(node.node.host()).address.value)?;
    let old = on_host.iter().find(|old| old.group == group && old.node == node.node.id().0)?;
    let mut members = fleet.leftovers.iter();
    let ((_, name), _) =
        members.find(|(_, (host, unit))| Arc::ptr_eq(host, &old.host) && *unit == old.unit)?;
    Some(name)
}

/// Gives each node the ways into an old unit on its port. That unit answers there until the node has taken over.
/// A node also inherits the history of the secrets of each unit that it replaces.
pub(super) fn inherit_from_old_units(fleet: &mut Fleet<'_>) -> Result<(), Error> {
    find_leftovers(fleet)?;
    for node in &mut fleet.nodes {
        for old in
            fleet.old_units.values().flatten().filter(|old| old.is_replaced_by(fleet.model, &node.node))
        {
            node.secrets.history.merge(&old.history);
            if node.is_on(&old.host) {
                node.secrets.inherit(&old.secrets);
            }
        }
        for old in fleet.old_units.values().flatten().filter(|old| old.has_port_of(fleet.model, &node.node)) {
            node.secrets.previous_logins.extend(old.logins.iter().cloned());
            if old.transport.is_some() {
                node.inherited_transport.clone_from(&old.transport);
            }
            node.inherited_data_dir = node
                .other_data_dir(&*old.host, &old.text)
                .map_err(|error| Error::unreachable(&old.address, &error))?;
        }
    }
    Ok(())
}

/// Fills [`Fleet::old_units`] for the hosts that have not been searched yet, and notes which nodes another spec had
/// there. That holds for the rest of the run.
pub(super) fn find_leftovers(fleet: &mut Fleet<'_>) -> Result<(), Error> {
    for (address, host) in fleet.hosts.iter().filter_map(|(address, host)| Some((address, host.as_ref()?))) {
        let Entry::Vacant(entry) = fleet.old_units.entry(address.clone()) else { continue };
        let is_here = |node: &AnyNode<'_>| fleet.model.host(node.host()).address.value == *address;
        let declared: Vec<String> = AnyNode::all(fleet.model)
            .filter(is_here)
            .map(|node| NodeLayout::new(fleet.model, &node).unit)
            .collect();
        let units = host.rendered_units().map_err(|error| Error::unreachable(address, &error))?;
        let mut leftovers = Vec::new();
        for (unit, text) in units {
            let Some(UnitLabel { spec, group, node, ports }) = UnitLabel::parse(&text) else { continue };
            let mut is_ours = spec == fleet.model.name;
            if !is_ours {
                for successor in fleet.nodes.iter_mut().filter(|successor| is_here(&successor.node)) {
                    let has_port = takes_place_of(fleet.model, &successor.node, address, &ports);
                    if has_port || successor.shares_files_with(&unit, &text) {
                        successor.other_spec = Some(spec.clone());
                    }
                    // The takeover must remove such a unit even if it is stopped, or both would start at boot.
                    is_ours |= has_port;
                }
            }
            if is_ours && !declared.contains(&unit) {
                leftovers.push(Leftover {
                    spec,
                    host: Arc::clone(host),
                    address: address.clone(),
                    unit,
                    text,
                    group,
                    node,
                    ports,
                    logins: Vec::new(),
                    history: SecretHistory::default(),
                    secrets: Secrets::new(),
                    transport: None,
                });
            }
        }

        for leftover in &mut leftovers {
            let successor = fleet.nodes.iter().find(|node| leftover.is_replaced_by(fleet.model, &node.node));
            let Some(successor) = successor else { continue };
            let secrets = secrets_of_old_unit(&**host, &leftover.unit, &leftover.text, successor)
                .map_err(|error| Error::unreachable(address, &error))?;
            leftover.logins = secrets.previous_logins;
            leftover.history = secrets.history;
            leftover.secrets = secrets.on_host;
            for login in &leftover.logins {
                fleet.known_secrets.add(&login.password);
            }
            let unit = host.unit(&leftover.unit).map_err(|error| Error::unreachable(address, &error))?;
            if unit.state != UnitState::Stopped {
                leftover.transport = transport_of_old_unit(&**host, &leftover.text, successor, fleet.access);
            }
        }
        entry.insert(leftovers);
    }
    Ok(())
}

/// Marks the nodes on `host` that would write the same data files as the server of an old unit that still runs.
pub(super) fn note_shared_data_dirs(
    fleet: &mut Fleet<'_>,
    host: &Arc<dyn Host>,
    unit: &str,
    unit_text: &str,
) {
    for node in &fleet.nodes {
        if !node.is_on(host) || !node.would_overwrite(unit_text) {
            continue;
        }
        let server = fleet.observed.iter_mut().find(|server| node.is_observed_as(server));
        if let Some(on_host) = server.and_then(|server| server.on_host.as_mut()) {
            on_host.shares_data_dir_with = Some(unit.to_owned());
        }
    }
}
