//! Chooses the replica that takes over from a running primary, and plans that switchover.
//!
//! In a rolling restart without Sentinel, that replica is only a *temporary primary*: it gives the role back once the
//! old primary has restarted. A replica is *on trial* while it runs another engine than its primary; see
//! `migration.rs`.

use cachewright_change::Risk;
use cachewright_live::{Link, SetProblem};

use crate::group::{Group, GroupKind, Member};
use crate::step::{Operation, Warning};
use crate::{Condition, Goal, Planner, Problem};

/// Marks a temporary primary: its `replica-priority` is this number, plus the index of the member that gets the role
/// back.
///
/// `apply` has no state file, so this is how it continues after an interruption. The setting is free for that, because
/// only Sentinel reads it, and deployments with Sentinel have no temporary primaries.
const TEMPORARY_PRIORITY_BASE: u32 = 900_000;

/// How long the target of a switchover stays the primary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Tenure {
    Permanent,
    /// Until the old primary has restarted.
    Temporary,
}

/// Why `failover` has no node to promote.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum TargetError {
    #[error(
        "`{0}` is a memcached pool, whose servers are independent of each other, so there is nothing to fail over"
    )]
    Memcached(String),
    #[error("a cluster has several primaries: name the replica to promote with `--to`. Its replicas are {0}")]
    Ambiguous(String),
    #[error("the deployment has no running replica that may become the primary")]
    NoReplica,
    #[error(
        "neither a primary nor a replica responds: see `cachewright explain apply#if-the-primary-is-down`"
    )]
    NoPrimary,
    #[error(
        "the deployment replicates from {0}. To take over from it, remove `replica-of` from the spec, and run `apply`"
    )]
    OutsidePrimary(String),
    #[error("the deployment has no node `{0}`; its nodes are {1}")]
    Unknown(String, String),
    #[error("`{0}` has `replica-priority 0`, so Sentinel never promotes it")]
    NeverPromoted(String),
}

impl Member {
    /// Why a replica would make a bad primary. Lag does not count: it comes and goes, and a switchover waits for it.
    pub fn replica_problem(&self) -> Option<Problem> {
        let link = self.role.link()?;
        if self.data.cannot_save {
            return Some(Problem::CannotSave);
        }
        SetProblem::from_link(link).filter(|problem| *problem != SetProblem::Lagging).map(Problem::Set)
    }
}

impl Group {
    /// The priority that marks the temporary replacement of a primary.
    pub fn temporary_primary_priority(&self, primary: &str) -> u32 {
        let mut numbered = (TEMPORARY_PRIORITY_BASE..).zip(self.members.iter());
        numbered
            .find(|(_, member)| member.name == primary)
            .map_or(TEMPORARY_PRIORITY_BASE, |(priority, _)| priority)
    }

    /// The replica that should take over from a primary: the one that Sentinel would choose.
    pub(crate) fn successor<'g>(&'g self, primary: &'g str) -> Option<&'g Member> {
        self.successor_among(primary, |_| true)
    }

    /// The best replica that passes `is_wanted`: if possible, one that is not on trial, has a priority above 0, and is
    /// healthy. Among those, the lowest priority wins.
    pub(crate) fn successor_among<'g>(
        &'g self,
        primary: &'g str,
        is_wanted: impl Fn(&Member) -> bool,
    ) -> Option<&'g Member> {
        // Only Sentinel refuses to promote a replica with priority 0. Without Sentinel, such a replica just comes last.
        self.replicas_of(primary)
            .filter(|member| is_wanted(member))
            .filter(|member| member.is_declared && (self.watchers.is_empty() || member.wanted_priority > 0))
            .min_by_key(|member| {
                // In a cluster, a host with most of the primaries would take the majority along when it fails.
                let primaries_on_host =
                    self.running().filter(|other| other.has_slots() && other.host == member.host).count();
                (
                    self.is_on_trial(member),
                    member.wanted_priority == 0,
                    member.replica_problem().is_some(),
                    primaries_on_host,
                    member.wanted_priority,
                )
            })
    }

    /// The name of the node that `failover` makes a primary. `requested` is the value of `--to`.
    pub fn failover_target(&self, requested: Option<&str>) -> Result<String, TargetError> {
        if let Some(primary) = &self.replica_of {
            return Err(TargetError::OutsidePrimary(primary.clone()));
        }
        let Some(name) = requested else { return self.default_failover_target() };
        let Some(member) = self.declared().find(|member| member.name == self.strip_group_name(name)) else {
            return Err(TargetError::Unknown(name.to_owned(), join_names(self.declared())));
        };
        if !self.has_roles() {
            return Err(self.no_replica_error());
        }
        if member.wanted_priority == 0 && !self.watchers.is_empty() {
            return Err(TargetError::NeverPromoted(name.to_owned()));
        }
        Ok(member.name.clone())
    }

    fn default_failover_target(&self) -> Result<String, TargetError> {
        match (&self.kind, self.primary()) {
            (GroupKind::Cluster(_), _) => {
                Err(TargetError::Ambiguous(join_names(self.declared().filter(|member| !member.is_primary()))))
            }
            (_, Some(primary)) => {
                self.successor(&primary.name).map(|member| member.name.clone()).ok_or(TargetError::NoReplica)
            }
            (GroupKind::Replicated { .. }, None) => Err(TargetError::NoPrimary),
            _ => Err(self.no_replica_error()),
        }
    }

    /// Whether clients learn of a new primary by themselves, from the sentinels or from the cluster.
    fn redirects_clients(&self) -> bool {
        !self.watchers.is_empty() || self.is_cluster()
    }

    fn no_replica_error(&self) -> TargetError {
        match self.kind {
            GroupKind::Memcached => TargetError::Memcached(self.name.clone()),
            _ => TargetError::NoReplica,
        }
    }

    /// Users may name a node as `node` or as `group/node`. Returns `node` for both.
    pub(crate) fn strip_group_name<'n>(&self, name: &'n str) -> &'n str {
        name.trim_prefix(&format!("{}/", self.name))
    }

    /// If `primary` is only temporary, the running replica that gets the role back.
    pub(crate) fn original_primary(&self, primary: &Member) -> Option<&Member> {
        let index = usize::try_from(primary.priority.checked_sub(TEMPORARY_PRIORITY_BASE)?).ok()?;
        let member = self.members.get(index)?;
        (member.is_declared && member.is_running() && member.primary() == Some(&primary.name))
            .then_some(member)
    }
}

fn join_names<'g>(members: impl Iterator<Item = &'g Member>) -> String {
    members.map(|member| member.name.as_str()).collect::<Vec<_>>().join(", ")
}

impl Planner<'_> {
    pub(crate) fn successor(&self, primary: &str) -> Option<String> {
        self.group().successor(primary).map(|member| member.name.clone())
    }

    pub(crate) fn fail_over(&mut self, to: &str) {
        let primary = self.group().member(to).and_then(|to| self.group().primary_of(to)).cloned();
        if let Some(primary) = primary {
            self.switch_over(&primary, to, Tenure::Permanent);
        }
    }

    /// Adds a step that makes the replica `to` the primary in place of `primary`.
    pub(crate) fn switch_over(&mut self, primary: &Member, to: &str, tenure: Tenure) {
        if let Some(replica) =
            self.group().member(to).filter(|to| self.group().needs_verification(to)).cloned()
        {
            self.verify(&replica);
        }
        let risks = self.switchover_risks(primary, to);
        let health = self.group().health();
        let is_temporary = tenure == Tenure::Temporary;

        let step =
            self.add_disruptive(to, Operation::SwitchOver { from: primary.name.clone(), is_temporary });
        // The step is done once the group is healthy again, except for `Synchronized`, which is `health[0]`. A replica
        // that has not followed the new primary is left to the next plan.
        step.until(&[Condition::Primary]).until(&health[1..]).risks(risks);
    }

    fn switchover_risks(&self, primary: &Member, to: &str) -> Vec<Warning> {
        let from = &primary.name;
        let is_cluster = self.group().is_cluster();
        let is_return = self.group().original_primary(primary).is_some_and(|original| original.name == to);
        let is_requested = matches!(self.goal, Goal::Failover { .. });

        let mut risks = Vec::new();
        if *self.goal == Goal::Everything
            || (*self.goal == Goal::WithoutHosts && self.group().is_outside(from))
        {
            risks.extend(primary.work.handover_risks.get(to).cloned().unwrap_or_default());
        }
        // With `Goal::Everything`, the restarts of the migration already have this risk.
        if *self.goal != Goal::Everything
            && self.group().member(to).is_some_and(|to| self.group().is_on_trial(to))
        {
            risks.push(Warning::new(
                Risk::Irreversible,
                format!("{to} runs another engine, so {from} may be unable to replicate from it"),
            ));
        }
        // Giving the role back ends these errors, and with `failover` the user has asked for the new primary.
        if !self.group().redirects_clients() && !is_return && !is_requested {
            let reason =
                format!("without Sentinel, clients that write to {from} get errors while it is a replica");
            risks.push(Warning::new(Risk::Downtime, reason));
        }
        if self.group().has_manual_proxy && self.group().member(to).is_some_and(|to| to.is_new) {
            let reason = format!("a proxy finds no primary until you install a haproxy.cfg that lists {to}");
            risks.push(Warning::new(Risk::Downtime, reason));
        }
        // `CLUSTER FAILOVER` pauses writes in every version, but `FAILOVER` only exists since 6.2.
        if !is_cluster && !primary.has_failover_command {
            let reason =
                "Redis 6.0 has no `FAILOVER` command, so the last writes before the switchover may be lost";
            risks.push(Warning::new(Risk::DataLoss, reason));
        }
        // With `FAILOVER`, the old primary is a replica from the start. All others connect after the promotion, which took
        // 44 ms in a cluster on Redis 8.8.
        let replicas_at_once = usize::from(!is_cluster && primary.has_failover_command);
        risks.extend(self.group().member(to).and_then(|to| to.risk_with_replicas(replicas_at_once)));
        // A cluster redirects such writes.
        if !is_cluster && primary.takes_writes_as_replica {
            let reason = format!(
                "with `replica-read-only no`, {from} goes on acknowledging writes as a replica, and those writes are \
                 lost"
            );
            risks.push(Warning::new(Risk::DataLoss, reason));
        }
        risks
    }

    /// Removes the marks of temporary primaries. A server that kept its mark would give the role back after any later
    /// switchover to it.
    pub(crate) fn end_temporary_roles(&mut self) {
        self.set_priorities(|member| member.priority >= TEMPORARY_PRIORITY_BASE);
    }

    /// Sets each `replica-priority` to the spec's value. This comes last, because switchovers change priorities.
    pub(crate) fn restore_priorities(&mut self) {
        self.set_priorities(|member| member.is_selected);
    }

    fn set_priorities(&mut self, is_due: impl Fn(&Member) -> bool) {
        let due = self.members(|member| {
            let differs =
                member.is_declared && member.is_running() && member.priority != member.wanted_priority;
            // A priority of 0 keeps a replica on trial from being promoted, and must stay until the trial ends.
            // So must that of a restarted replica, until it has synced: see hold.sh.
            let is_held =
                member.priority == 0 && (member.has_link(Link::Down) || member.has_link(Link::Syncing));
            differs && is_due(member) && !self.group().is_on_trial(member) && !is_held
        });
        for member in due {
            let ends_temporary_role = member.priority >= TEMPORARY_PRIORITY_BASE;
            self.add(
                [member.name],
                Operation::SetPriority { priority: member.wanted_priority, ends_temporary_role },
            );
        }
    }
}
