//! The steps that concern one node at a time: files, settings, starting and removing.

use cachewright_change::Risk;
use cachewright_live::Link;

use super::crashes::StartVerdict;
use crate::group::{Activity, Group, GroupKind, Member, Status};
use crate::stages::Stage;
use crate::step::{Operation, Remark, Step, Warning};
use crate::work::Update;
use crate::{Condition, Goal, Planner, Unpredictable};

const MORE_MAY_FOLLOW: &str = "the role and data of a stopped server are only known once it runs, so more steps may \
                               follow. `apply` stops before any step with a risk that you have not accepted";
/// The step names an address, and after a takeover a server of the spec runs there.
const ALREADY_STOPPED: &str =
    "this only removes old units that are stopped, not a server that now runs at the same address";

/// A server that migrates only gets its files right before its restart. Its old unit may restart at any time, and would
/// fail with the files of the other engine.
fn is_install_due(member: &Member) -> bool {
    member.is_selected && member.work.needs_install && !member.work.migrates
}

pub(crate) fn is_start_due(member: &Member) -> bool {
    member.is_declared && member.is_selected && member.status == Status::Stopped
}

/// The risk of giving new files to a stopped server that has data.
fn unchecked_install_risk(member: &Member) -> Warning {
    let name = &member.name;
    let reason = if member.has_abandoned_files {
        format!("{name} starts with the data files left in its directory from earlier, which may be outdated")
    } else {
        format!(
            "{name} is stopped, so the effect of the new files on its data and clients is unknown. To see the effect, \
             start its systemd unit first"
        )
    };
    Warning::new(Risk::Unchecked, reason)
}

/// Makes `Install` require a healthy group if the step after it does. `apply` then refuses an unhealthy group before it
/// replaces any files. `group` is the state before its `steps`.
pub(crate) fn check_health_first(group: &Group, steps: &mut [&mut Step]) {
    // Starting its sentinels may make the group healthy, but those steps belong to another group.
    if group.watchers.iter().any(|watcher| watcher.is_selected && watcher.status == Status::Stopped) {
        return;
    }
    let next = steps.iter().find(|step| !matches!(step.operation, Operation::Install | Operation::Snapshot));
    // Any other kind of step, such as a start or a new password, may be what makes the group healthy.
    if next.is_some_and(|next| next.is_disruptive() && next.requires == group.health())
        && let Some(install) = steps.iter_mut().find(|step| step.operation == Operation::Install)
    {
        install.requires = group.health().to_vec();
    }
}

impl Planner<'_> {
    /// Ends the plan early if the state of a server is not known yet.
    pub(crate) fn settle(&mut self) -> Result<(), Unpredictable> {
        let can_start = *self.goal == Goal::Everything;
        // `Promote` replaces a primary that is down, so it must not wait for servers that are down.
        let expects_all = !matches!(self.goal, Goal::Promote { .. });
        let unsettled = self.names(|member| match member.status {
            Status::Running | Status::Untrusted(_) => false,
            Status::Stopped | Status::Unresponsive(_) if !expects_all => false,
            Status::Busy(_) => true,
            // If we may start it, that is a step of its own.
            Status::Stopped => member.is_selected && member.is_declared && !can_start,
            Status::Unresponsive(_) => member.is_selected && member.is_declared,
        });
        self.wait(unsettled, &[Condition::Responds])?;

        // Roles are about to change, so any plan would be outdated.
        let in_failover =
            self.group().watchers.iter().any(|watcher| watcher.status == Status::Busy(Activity::FailingOver));
        if in_failover {
            self.wait(self.names(|member| member.is_declared), &[Condition::NoFailover])?;
        }
        Ok(())
    }

    pub(crate) fn install(&mut self) {
        let stopped_with_data = self.members(|member| {
            is_install_due(member) && member.status == Status::Stopped && member.data.has_keys
        });
        let unchecked = stopped_with_data.iter().map(unchecked_install_risk);
        let due = self.names(|member| is_install_due(member) && !self.installs_after_sync(member));
        self.add(due, Operation::Install).risks(unchecked);
    }

    /// Installs the files that [`Planner::install`] has left out.
    pub(crate) fn install_after_sync(&mut self) {
        let due = self.names(is_install_due);
        self.add(due, Operation::Install).requires(&[Condition::Synchronized]);
    }

    /// Installs the files of a server that is about to restart on another engine; see [`is_install_due`].
    pub(crate) fn install_before_restart(&mut self, member: &Member) {
        if member.work.needs_install && member.work.migrates {
            // With a broken link the group is never healthy, so do not wait for that.
            let requires = if member.has_link(Link::Up) { self.group().health() } else { &[] };
            self.add([&member.name], Operation::Install).requires(requires);
        }
    }

    /// Whether a primary gets its new files only once its new replicas have the data.
    ///
    /// After a crash, `start.sh` only asks the replicas that the primary's files name. So those files keep the name of a
    /// leaving replica for now, unless the primary needs its new files for something else.
    fn installs_after_sync(&self, member: &Member) -> bool {
        let loses_replica = self.group().replicas_of(&member.name).any(|replica| !replica.is_declared);
        loses_replica
            && member.is_running()
            && member.work.restart.is_empty()
            && member.work.updates.is_empty()
    }

    /// Makes the live updates of the current stage, in one step for all nodes that need the same ones.
    pub(crate) fn update_live(&mut self) {
        let mut batches: Vec<(Vec<Update>, Vec<String>)> = Vec::new();
        let mut members = self.members(|member| member.is_selected && !member.work.updates.is_empty());
        for member in &mut members {
            // A switch to or from TLS stops the sentinels, and the ports only change together with it.
            let skips_listeners = *self.goal == Goal::WithoutHosts && member.work.tls_switch.is_some();
            member.work.updates.retain(|update| {
                update.stage == self.stage && !(skips_listeners && update.changes_listeners())
            });
        }
        // If an update locks everyone out, `apply` stops at the first server. That should not be a primary.
        if members.iter().any(|member| member.work.changes_access()) {
            members.sort_by_key(Member::is_primary);
        }
        for Member { name, work, .. } in members {
            match batches.iter_mut().find(|(updates, _)| *updates == work.updates) {
                Some((_, nodes)) => nodes.push(name),
                None if work.updates.is_empty() => {}
                None => batches.push((work.updates, vec![name])),
            }
        }
        for (updates, nodes) in batches {
            let mut risks: Vec<Warning> = updates.iter().flat_map(|update| update.risks.clone()).collect();
            if updates.iter().any(|update| update.disconnects_replicas) {
                risks.extend(self.group().risk_of_reconnecting());
            }
            let note = updates.iter().find_map(|update| update.note);
            // An old port only closes once the peers are connected through the new one.
            let requires = if self.stage == Stage::Finish { self.group().health() } else { &[] };
            let remark = self.group().renews_sentinel_login(&updates).then_some(Remark::SentinelLogin);
            let step = self.add(nodes, Operation::Configure(updates)).requires(requires).risks(risks);
            step.note = note;
            step.remarks.extend(remark);
        }
    }

    pub(crate) fn start_servers(&mut self) -> Result<(), Unpredictable> {
        if self.group().kind == GroupKind::Sentinels { Ok(()) } else { self.start_nodes() }
    }

    /// Starts the stopped nodes: first those that have run before, then the new ones. If the former have roles, the
    /// plan ends here.
    pub(crate) fn start_nodes(&mut self) -> Result<(), Unpredictable> {
        let (new, existing): (Vec<_>, Vec<_>) =
            self.members(is_start_due).into_iter().partition(|member| member.is_new);
        // All starts are judged by the observed state, because what a server loads is only known once it runs.
        let verdicts = existing.iter().map(|member| (member, self.group().judge_start(member)));
        let (primaries, replicas) = verdicts.partition(|(member, _)| member.is_primary());
        // Replicas go first: `start.sh` only lets a former primary start once it can ask them whether they have keys.
        self.start_again(replicas);
        self.start_again(primaries);

        let mut new: Vec<String> = new.into_iter().map(|member| member.name).collect();
        // On the first start, the initial primary gets a step of its own, so that it answers before its replicas
        // start. If some servers have run before, one of them may be the primary instead.
        if let GroupKind::Replicated { initial_primary } = &self.group().kind
            && self.group().primary().is_none()
            && existing.is_empty()
        {
            let first: Vec<String> = new.extract_if(.., |name| name == initial_primary).collect();
            self.add(first, Operation::Start).until(&[Condition::Responds]).is_first_start = true;
        }
        let transfer =
            self.group().primary().and_then(|primary| self.group().full_sync(&primary.name, new.len()));
        let step = self.add(new, Operation::Start).until(&[Condition::Responds]);
        step.is_first_start = true;
        step.transfer = transfer;

        // The real role and data of a server that has run before are unknown until it is up again.
        if !self.group().has_roles() || existing.is_empty() {
            return Ok(());
        }
        let group = self.group().name.clone();
        if let Some(step) =
            self.last_step().filter(|step| step.group == group && step.operation == Operation::Start)
        {
            step.note = Some(MORE_MAY_FOLLOW);
        }
        Err(Unpredictable)
    }

    /// Starts servers that have run before. A start that may lose data, or has to wait, gets a step of its own.
    fn start_again(&mut self, verdicts: Vec<(&Member, StartVerdict)>) {
        let mut safe = Vec::new();
        for (member, verdict) in verdicts {
            let name = vec![member.name.clone()];
            match verdict {
                StartVerdict::Safe => safe.push(&member.name),
                StartVerdict::AfterStartOf(replicas) => {
                    self.expect_failover(replicas, &[Condition::Responds]);
                }
                StartVerdict::AfterFailover => self.expect_failover(name, &[Condition::Replaced]),
                // A step of its own, because it overrules `start.sh` for all of its nodes.
                StartVerdict::Loses(loss) => {
                    self.add(name, Operation::Start).until(&[Condition::Responds]).risks([loss]);
                }
                StartVerdict::LosesWithoutFailover(loss) => {
                    let step = self.add(name, Operation::Start);
                    step.until(&[Condition::Responds]).risks([loss]).is_avoided_by_failover = true;
                }
            }
        }
        self.add(safe, Operation::Start).until(&[Condition::Responds]);
    }

    /// Stops and uninstalls the members that have left the spec.
    pub(crate) fn remove_units(&mut self) {
        if !self.group().is_fully_selected() {
            return;
        }
        for member in self.members(|member| !member.is_declared && member.has_unit) {
            self.remove_unit(member);
        }
    }

    /// Adds the step that stops and uninstalls a server, with the risks for its keys and clients.
    fn remove_unit(&mut self, member: Member) {
        let mut risks = Vec::from_iter(self.loss_by_removal(&member));
        risks.extend(member.work.removal_risks.clone());
        if self.group().kind == GroupKind::Standalone && member.is_primary() {
            // Its clients may go to any of the others.
            for risk in member.work.handover_risks.values().flatten() {
                if !risks.contains(risk) {
                    risks.push(risk.clone());
                }
            }
        }
        if member.status == Status::Stopped {
            self.add([member.name], Operation::Remove).risks(risks).note = Some(ALREADY_STOPPED);
            return;
        }
        let reason = "clients that use this server's address can no longer connect";
        risks.insert(0, Warning::new(Risk::Removal, reason));
        self.add_disruptive(&member.name, Operation::Remove).risks(risks);
    }

    /// The risk that keys are lost with a removed server. In a set or a cluster, a server normally only leaves once
    /// others have its keys. But a standalone server at a new address starts empty, and so does a deployment that
    /// replaces one with another name.
    fn loss_by_removal(&self, member: &Member) -> Option<Warning> {
        let group = self.group();
        let loses_keys = match (&group.kind, &member.status) {
            (GroupKind::Sentinels | GroupKind::Memcached, _) => false,
            // Its clients have done without it, but would now get an empty server.
            (GroupKind::Standalone, Status::Stopped) => group.declared().any(|other| other.is_new),
            (GroupKind::Standalone, _) => {
                member.data.has_keys && (member.is_primary() || group.declared().next().is_none())
            }
            // No server had the keys when the new ones started.
            (_, Status::Stopped) => {
                group.declared().all(|other| other.is_new)
                    && !group.members.iter().any(|other| other.data.has_keys)
            }
            // It is still a primary with keys, so it was never part of the set or cluster.
            (_, Status::Running) => member.data.has_keys && member.is_primary() && member.cluster.is_none(),
            _ => false,
        };
        let reason = "no server in the spec has the keys of this server, and any new server starts empty";
        loses_keys.then(|| Warning::new(Risk::DataLoss, reason))
    }
}
