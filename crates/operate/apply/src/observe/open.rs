//! The first observation of a fleet, and the options that change it before a run: `--without` and `--restart`.

use cachewright_live::{FleetAccess, NodeState, TrustedServers};
use cachewright_model::{AnyNode, Checked, Model};
use cachewright_plan::{Goal, Operation, Unmet};
use cachewright_render::Artifact;

use super::leftovers::inherit_from_old_units;
use super::obstacles::find_obstacles;
use super::scope::Scope;
use super::undeclared::find_stray_primary;
use crate::Error;
use crate::fleet::Fleet;
use crate::fleet::handshakes::validate_certificates;
use crate::fleet::hosts::{open_hosts, read_hosts, resolve_names, resolve_secrets};
use crate::fleet::logins::logins_for;
use crate::host::Connector;
use crate::node::secrets::find_changes;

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
        inherit_from_old_units(&mut fleet)?;
        resolve_secrets(&mut fleet);
        find_changes(&mut fleet.nodes, access.secrets);
        fleet.logins = fleet.nodes.iter().map(|node| logins_for(&fleet, node)).collect();
        validate_certificates(&mut fleet);
        fleet.observe(&Scope::Everything)?;
        find_stray_primary(&mut fleet)?;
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

    /// Keeps a requested switchover from waiting for unhealthy replicas that it does not promote. Returns those, each
    /// with the name of its group. A switchover stops no server, so unlike a restart it needs no spare copy of the keys.
    pub fn skip_unhealthy_replicas(&mut self, goal: &Goal) -> Vec<(String, Unmet)> {
        let mut skipped = Vec::new();
        if !matches!(goal, Goal::Failover { .. } | Goal::Vacate { .. }) {
            return skipped;
        }
        let mut switchovers = cachewright_plan::plan(&self.groups, goal);
        switchovers.retain(|step| matches!(step.operation, Operation::SwitchOver { .. }));
        for group in &self.groups {
            let own = switchovers.iter().filter(|step| step.group == group.name);
            let targets: Vec<&String> = own.flat_map(|step| &step.nodes).collect();
            if targets.is_empty() {
                continue;
            }
            for member in group.declared().filter(|member| !targets.contains(&&member.name)) {
                if let Some(problem) = member.replica_problem() {
                    skipped.push((group.name.clone(), Unmet { node: member.name.clone(), problem }));
                }
            }
        }
        for server in &mut self.observed {
            if skipped.iter().any(|(group, reason)| *group == server.group && reason.node == server.name)
                && let Some(node) = self.nodes.iter_mut().find(|node| node.is_observed_as(server))
            {
                node.is_absent = true;
                server.is_absent = true;
            }
        }
        self.groups = cachewright_plan::groups(self.model, &self.observed);
        skipped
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
