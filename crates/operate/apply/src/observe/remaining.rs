//! Compares the observed servers with the spec as `drift` does, to find what a run leaves.

use std::time::{Duration, Instant};

use cachewright_change::running::{DriftContext, NodeReport, compare};
use cachewright_drift::{add_backup_changes, add_client_changes, add_placement_changes};
use cachewright_live::Error;
use cachewright_model::spec::SecretRef;
use cachewright_model::{AnyNode, Secret, SecretSource};
use cachewright_plan::{Goal, Remaining};

use super::scope::Scope;
use crate::Options;
use crate::fleet::{Fleet, related_groups};
use crate::node::DeclaredNode;

/// Sentinels ask each server for its role every ten seconds (`SENTINEL_INFO_PERIOD` in sentinel.c).
const SETTLE_TIME: Duration = Duration::from_secs(15);
const SETTLE_INTERVAL: Duration = Duration::from_millis(500);

/// The secrets of the nodes of one group, in which a name has one value.
struct GroupSecrets<'n, 'm>(Vec<&'n DeclaredNode<'m>>);

impl SecretSource for GroupSecrets<'_, '_> {
    fn get(&self, reference: &SecretRef) -> Option<Secret> {
        self.0.iter().find_map(|node| node.secrets.get(reference))
    }

    fn hash_only(&self, reference: &SecretRef) -> Option<String> {
        self.0.iter().find_map(|node| node.secrets.hash_only(reference))
    }
}

impl<'a> Fleet<'a> {
    /// What `drift` would report for the last observation. `skipped` names the nodes that `--without` has taken out of the
    /// selection. Empty for a failover, which does not promise that the servers match the spec.
    pub fn remaining(&self, goal: &Goal, skipped: &[String]) -> Remaining<'a> {
        let mut remaining = Remaining::default();
        if !matches!(goal, Goal::Everything | Goal::WithoutHosts) {
            return remaining;
        }
        let selected = self.nodes.iter().filter(|node| node.is_selected);
        remaining.is_partial = selected.count() < AnyNode::all(self.model).count();
        for report in self.groups.iter().flat_map(|group| self.compare_group(&group.name)) {
            let Some(server) = self.observed(&report.node.group_dir(), &report.node.id().0) else { continue };
            if skipped.contains(&report.node.name()) {
                continue;
            }
            // A selected memcached that cannot be read is not reported: the plan has checked the options that its
            // unit started with instead.
            if !server.is_selected {
                remaining.add_unselected(&report);
            } else if !server.is_checked_by_stamp() {
                remaining.add_selected(report);
            }
        }
        if *goal == Goal::WithoutHosts {
            remaining.add_restarts(&self.groups);
        }
        for node in AnyNode::all(self.model).filter(|node| skipped.contains(&node.name())) {
            remaining.add_left_out(node);
        }
        remaining
    }

    /// Like [`Self::remaining`], after steps. It gives the servers and sentinels some time to learn of the last one.
    pub fn remaining_once_settled(&mut self, options: &Options, skipped: &[String]) -> Remaining<'a> {
        let start = Instant::now();
        loop {
            let remaining = self.remaining(&options.goal, skipped);
            if !remaining.may_settle() || start.elapsed() > SETTLE_TIME.min(options.wait) {
                return remaining;
            }
            std::thread::sleep(SETTLE_INTERVAL);
            if self.observe(&Scope::Everything).is_err() {
                return remaining;
            }
        }
    }

    /// The differences of the nodes of one group. Groups are compared one at a time, because a secret with the same
    /// name can have another value on the hosts of another group.
    fn compare_group(&self, group: &str) -> Vec<NodeReport<'a>> {
        let related = related_groups(self.model, group);
        let servers = self.observed.iter().filter(|server| related.contains(&server.group));
        let states: Vec<_> =
            servers.filter_map(|server| Some((server.node?, server.state.clone()))).collect();
        let secrets = GroupSecrets(self.nodes.iter().filter(|node| node.node.group_dir() == group).collect());
        // No certificate files are passed: a certificate that differs from its file already has a step in the plan.
        let context =
            DriftContext { secrets: &secrets, certificates: None, now: time::OffsetDateTime::now_utc() };
        let mut reports = compare(self.model, &states, &context);
        add_client_changes(self.model, self.access, &states, &mut reports);
        reports.retain(|report| report.node.group_dir() == group);
        add_placement_changes(self.model, self.access, &states, &mut reports);
        let connect = |nodes: &[AnyNode<'_>]| {
            let options = |node: &AnyNode<'_>| {
                self.options(group, &node.id().0)
                    .cloned()
                    .map_err(|error| Error::NoConnection(error.to_string()))
            };
            nodes.iter().map(options).collect()
        };
        add_backup_changes(self.model, self.access, &states, &connect, &mut reports);
        reports
    }
}
