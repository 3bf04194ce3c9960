//! The first observation of a fleet, and the options that change it before a run: `--without` and `--restart`.

use cachewright_live::{FleetAccess, NodeState, TrustedServers};
use cachewright_model::{AnyNode, Checked, Model};
use cachewright_render::Artifact;

use super::leftovers::inherit_from_old_units;
use super::obstacles::find_obstacles;
use super::scope::Scope;
use crate::Error;
use crate::fleet::Fleet;
use crate::fleet::handshakes::validate_certificates;
use crate::fleet::hosts::{open_hosts, read_hosts, resolve_names, resolve_secrets};
use crate::fleet::logins::logins_for;
use crate::host::Connector;

impl<'a> Fleet<'a> {
    /// Connects to the hosts and locks them, then reads the state of all servers.
    pub fn open(
        model: &'a Checked<Model>,
        rendered: &[Artifact],
        selected: &[AnyNode<'a>],
        access: &'a FleetAccess<'a>,
        trusted: &'a TrustedServers,
        connector: Option<&'a Connector<'a>>,
    ) -> Result<Self, Error> {
        let mut fleet = Fleet::new(model, rendered, selected, access, trusted, connector);
        open_hosts(&mut fleet)?;
        resolve_names(&mut fleet);
        read_hosts(&mut fleet)?;
        resolve_secrets(&mut fleet);
        inherit_from_old_units(&mut fleet)?;
        fleet.logins = fleet.nodes.iter().map(|node| logins_for(&fleet, node)).collect();
        validate_certificates(&mut fleet);
        fleet.observe(&Scope::Everything)?;
        find_obstacles(&mut fleet)?;
        Ok(fleet)
    }

    /// Implements `--without`: stops querying, and waiting for, the unreachable servers on the hosts with these
    /// addresses. A server that has answered remains an unselected member of its group.
    pub fn leave_out(&mut self, addresses: &[&str]) -> Result<(), Error> {
        for (node, logins) in self.nodes.iter_mut().zip(&mut self.logins) {
            if let Some(server) = self.observed.iter().find(|server| node.is_observed_as(server))
                && addresses.contains(&server.host.as_str())
                && let NodeState::Unknown(error) = &server.state
            {
                // Each observation would wait for the timeout again.
                *logins = Err(error.clone());
                node.is_absent = true;
            }
        }
        self.observe(&Scope::Everything)
    }

    /// Implements `--restart`: makes a restart due for every selected server that is running. The request is only
    /// recorded on the hosts right before the first step.
    pub fn request_restart(&mut self) -> Result<(), Error> {
        for node in &mut self.nodes {
            node.has_unsaved_restart_request = node.is_selected;
        }
        self.forget_inspections(|_| true);
        self.observe(&Scope::Everything)
    }
}
