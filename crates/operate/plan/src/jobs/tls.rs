//! The steps that turn TLS on or off in a running deployment. [`TlsMove`](cachewright_change::tls_move::TlsMove) says which
//! setting changes when.
//!
//! | topology | after the new ports are open |
//! |---|---|
//! | replicated | all servers switch, and the replicas connect again |
//! | Sentinel | the same, while the sentinels are stopped: they would send the replicas back to the old port |
//! | cluster | all nodes switch, and announce their old bus port until a rolling restart has moved it |
//!
//! The *switch* is the one step in which all servers change how they connect to each other.

use cachewright_change::Risk;
use cachewright_change::tls_move::Direction;
use cachewright_live::Link;

use super::nodes::is_start_due;
use crate::group::{Group, Member, Status};
use crate::step::{Blocker, Operation, Warning};
use crate::{Condition, Planner};

const NO_SENTINELS: &str = "until the sentinels have started again, there is no automatic failover, and clients that \
                            query the sentinels get no answer";

impl Group {
    /// `None` if no switch is due, or if a stopped server must first start and show its role.
    fn due_switch(&self) -> Option<Direction> {
        if self.has_roles() && self.members.iter().any(|member| is_start_due(member) && !member.is_new) {
            return None;
        }
        self.members.iter().filter(|member| member.is_selected).find_map(|member| member.work.tls_switch)
    }

    /// Whether no server has switched yet, and all links are up. Otherwise, the switch may be what makes it healthy.
    fn is_untouched(&self) -> bool {
        self.declared().all(|member| is_switch_due(member) && !member.has_link(Link::Down))
    }
}

impl Planner<'_> {
    /// Refuses a switch that would leave a server or a sentinel behind.
    pub(crate) fn refuse_partial_switch(&mut self) {
        let nodes: Vec<&Member> =
            self.group().members.iter().chain(self.sentinels()).filter(|node| node.is_declared).collect();
        let is_partial =
            nodes.iter().any(|node| node.is_selected) && !nodes.iter().all(|node| node.is_selected);
        if is_partial && self.group().has_roles() {
            self.block_all(self.names(|member| member.work.tls_switch.is_some()), Blocker::PartialTlsSwitch);
        }
    }

    pub(crate) fn stop_sentinels(&mut self) {
        if self.group().due_switch().is_none() {
            return;
        }
        let running = self.watchers(|watcher| watcher.status != Status::Stopped);
        let mut risks = vec![Warning::new(Risk::Downtime, NO_SENTINELS)];
        // They start with their new files, so the stop replaces their restart, and gets its risks.
        risks.extend(self.sentinels().flat_map(|sentinel| sentinel.work.restart_risks.clone()));
        let mut requires = vec![Condition::NoFailover];
        if self.group().is_untouched() {
            requires.push(Condition::Synchronized);
        }
        self.add(running, Operation::StopSentinels).requires(&requires).risks(risks);
    }

    /// Adds the step that switches all servers at once, if any is due.
    pub(crate) fn switch_tls(&mut self) {
        let Some(direction) = self.group().due_switch() else { return };
        let has_roles = self.group().has_roles();
        // A server that has switched already, by a restart, may still follow the old port of its primary.
        let mut members = self.members(|member| {
            let may_have_switched = has_roles && member.is_declared && member.is_running();
            is_switch_due(member) || may_have_switched
        });
        // If the switch locks everyone out, `apply` notices that on the first server.
        members.sort_by_key(Member::is_primary);
        let updates = members.iter().flat_map(|member| member.work.switch_updates());
        let mut risks: Vec<Warning> = updates.flat_map(|update| update.risks.clone()).collect();
        risks.extend(self.group().risk_of_reconnecting());

        // Do not wait for health while the sentinels are stopped: that would prolong the time without failover.
        let expects_health = self.group().is_untouched() && self.group().watchers.is_empty();
        let requires = if expects_health { self.group().health() } else { &[Condition::Responds] };
        let names = members.into_iter().map(|member| member.name);
        let step = self.add(names, Operation::SwitchTls(direction));
        step.requires(requires).until(&[Condition::Responds]).risks(risks);
    }
}

fn is_switch_due(member: &Member) -> bool {
    member.is_selected && member.work.tls_switch.is_some()
}
