//! Reads the state of hosts and servers, including those that are no longer in the spec. Nothing here changes a server,
//! or decides when to read it again during a run.
//!
//! [`Fleet::observe`] is the entry point. It finds three kinds of servers:
//!
//! - A *declared* one is a node of the spec.
//! - A *leftover* runs in a systemd unit that an earlier version of the spec installed. Its *successors* are the declared
//!   nodes that take over from it.
//! - Any other one is only known because our servers report its address. It is only contacted if it is trusted.
//!
//! A *way* is one combination of port, TLS and login. A node has several, because its server may still run with older
//! settings than the spec's.

mod applications;
mod declared;
pub(crate) mod leftovers;
mod obstacles;
mod open;
mod probe;
pub(crate) mod progress;
mod remaining;
pub(crate) mod scope;
mod undeclared;
pub(crate) mod warnings;

use std::time::SystemTime;

use cachewright_plan::{Group, ObservedNode, Unmet};

use self::declared::observe_declared;
use self::scope::{Depth, Scope};
use self::undeclared::observe_undeclared;
use crate::Error;
use crate::fleet::{Fleet, related_groups};

impl Fleet<'_> {
    /// Makes the next observation inspect these nodes' hosts again.
    pub(crate) fn forget_inspections(&mut self, is_outdated: impl Fn(&ObservedNode<'_>) -> bool) {
        self.observed
            .iter_mut()
            .filter(|server| is_outdated(server))
            .for_each(|server| server.on_host = None);
    }

    /// Reads all servers and hosts again. Returns whether that was possible.
    pub(crate) fn refresh(&mut self) -> bool {
        self.forget_inspections(|_| true);
        self.observe(&Scope::Everything).is_ok()
    }

    /// Reads the servers in `scope`, and rebuilds [`Fleet::groups`] from all observations. Servers outside the scope
    /// keep their last observation. Undeclared servers are only looked for in groups that are read as a whole.
    pub(crate) fn observe(&mut self, scope: &Scope) -> Result<(), Error> {
        let start = SystemTime::now();
        let related = match scope {
            Scope::Group { group, .. } => related_groups(self.model, group),
            Scope::Everything | Scope::Members { .. } => Vec::new(),
        };
        // Whether all members of a group are read.
        let is_due = |group: &String| *scope == Scope::Everything || related.contains(group);
        match scope {
            Scope::Everything => observe_declared(self, &|_, _| true, Depth::Full)?,
            Scope::Group { depth, .. } => observe_declared(self, &|group, _| is_due(group), *depth)?,
            Scope::Members { group, names, depth } => {
                observe_declared(
                    self,
                    &|other_group, name| other_group == group && names.contains(name),
                    *depth,
                )?;
            }
        }
        // Forget the undeclared servers of these groups, and find them again from what was just read.
        if !matches!(scope, Scope::Members { .. }) {
            for server in
                self.observed.extract_if(.., |server| server.node.is_none() && is_due(&server.group))
            {
                self.connections.remove(&(server.group, server.name));
            }
            self.leftovers.retain(|(group, _), _| !is_due(group));
            observe_undeclared(self, &is_due)?;
        }

        // Declared nodes come first, in the order of the spec.
        self.observed.sort_by_cached_key(|server| {
            let position = self
                .nodes
                .iter()
                .position(|node| node.node.group_dir() == server.group && node.node.id().0 == server.name);
            (position.unwrap_or(usize::MAX), server.name.clone())
        });
        self.groups = cachewright_plan::groups(self.model, &self.observed);
        if let Some((name, address)) = &self.stray_primary
            && let Some(group) = self.groups.iter_mut().find(|group| group.name == *name)
        {
            group.stray_primary = Some(address.clone());
        }
        let observed = self.groups.iter().map(|group| group.name.clone()).filter(is_due);
        self.observed_at.extend(observed.map(|group| (group, start)));
        // Remember the sizes, to show progress while a server does not answer.
        for group in &self.groups {
            let sized = group.running().filter(|member| member.data.dataset_size > 0);
            self.data_sizes.extend(
                sized.map(|member| ((group.name.clone(), member.name.clone()), member.data.dataset_size)),
            );
        }
        Ok(())
    }

    pub fn first_unhealthy(&self) -> Option<(String, Unmet)> {
        first_unhealthy(&self.groups)
    }

    /// Whether a selected server gave no usable reply, although it is not known to be stopped.
    pub fn has_unresponsive_server(&self) -> bool {
        let mut members = self.groups.iter().flat_map(|group| group.members.iter());
        members.any(|member| {
            member.is_selected && matches!(member.status, cachewright_plan::Status::Unresponsive(_))
        })
    }
}

/// The first group whose selected nodes are not healthy, and why.
pub(crate) fn first_unhealthy(groups: &[Group]) -> Option<(String, Unmet)> {
    groups.iter().find_map(|group| {
        let outcome = if group.declared().all(|member| member.is_selected) {
            group.check(group.health(), &[])
        } else {
            group.check_selected_replicas()
        };
        Some((group.name.clone(), outcome.err()?))
    })
}
