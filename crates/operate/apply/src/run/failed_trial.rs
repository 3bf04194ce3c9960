//! Switches the replicas back to their old engine after one has failed its trial. See `steps/migration.rs`.

use std::sync::atomic::Ordering;

use cachewright_live::{Link, SetProblem};
use cachewright_plan::{Condition, Group, Member, Operation, Problem, Unmet};

use super::Run;
use crate::Error;
use crate::fleet::Fleet;
use crate::fleet::command::words;
use crate::fleet::error::StepError;
use crate::fleet::send::send_and_save;
use crate::node::migration_note::ON_TRIAL;

/// Puts a replica on trial again, also for its next start.
fn hold_back(fleet: &Fleet<'_>, group: &str, name: &str) -> Result<(), StepError> {
    let (node, host) = fleet.on_host(group, name)?;
    node.write_migration_note(host, &(node.migration_note().replace(ON_TRIAL, "") + ON_TRIAL))?;
    if fleet.group(group).and_then(|group| group.member(name)).is_some_and(Member::is_running) {
        let settings = ON_TRIAL.lines().filter_map(|line| line.split_once(' '));
        send_and_save(
            fleet,
            group,
            name,
            settings.map(|(name, value)| words(&["CONFIG", "SET", name, value])).collect(),
        )?;
    }
    Ok(())
}

/// The replicas on trial that can safely go back to the old engine. One whose primary is down cannot, because it may have
/// the newest data.
fn returnable_replicas(group: &Group) -> Vec<String> {
    let mut names = Vec::new();
    for member in group.declared() {
        let primary = member.primary().and_then(|name| group.member(name));
        if member.is_migrating && group.is_on_trial(member) && primary.is_some_and(Member::is_running) {
            names.push(member.name.clone());
        }
    }
    names
}

impl Run<'_, Fleet<'_>> {
    /// If `cause` is about a replica on trial, switches all such replicas of its group back to the old engine, and wraps
    /// `cause` in [`Error::Returned`]. Any other error is returned as it is.
    ///
    /// Replicas that have passed go back too: they may still drop writes later, when nothing watches them any more.
    pub(crate) fn return_replicas(&mut self, cause: Error) -> Error {
        let (group, name) = match &cause {
            Error::Failed { step, .. } if matches!(step.operation, Operation::Verify { .. }) => {
                (step.group.clone(), step.nodes[0].clone())
            }
            Error::TimedOut { group, reason } => (group.clone(), reason.node.clone()),
            Error::DidNotStart { node, .. } => {
                let (group, name) = node.split_once('/').unwrap_or_default();
                (group.to_owned(), name.to_owned())
            }
            _ => return cause,
        };
        // Only the operator decides about a run without an approved plan.
        if !self.is_approved() || !self.fleet.refresh() {
            return cause;
        }
        let mut names = self.fleet.group(&group).map_or_default(returnable_replicas);
        if !names.contains(&name) {
            return cause;
        }
        // The replica that has failed goes first.
        names.sort_by_key(|other| *other != name);

        // First keep all of them from being promoted, because they may have dropped the same writes. An error here
        // shows again in `return_replica`.
        for name in &names {
            let _ = hold_back(self.fleet, &group, name);
        }
        let mut nodes = Vec::new();
        let mut problems = Vec::new();
        for name in names {
            match self.return_replica(&group, &name) {
                Ok(()) => nodes.push(format!("{group}/{name}")),
                Err(reason) => {
                    problems.push((name, format!("could not be switched back to its old engine: {reason}")));
                }
            }
        }
        // A primary that has already moved is not switched back, so only report it.
        let members = self.fleet.group(&group).into_iter().flat_map(Group::running);
        for moved in
            members.filter(|member| member.is_primary() && member.is_migrating && !member.work.migrates)
        {
            let text = "is already a primary on the new engine: the cluster runs both engines until \
                        `apply` has finished";
            problems.push((moved.name.clone(), text.to_owned()));
        }
        let problems = problems
            .into_iter()
            .filter_map(|(name, text)| {
                let node = self.fleet.declared(&group, &name)?;
                Some(self.fleet.problem(node, format!("{group}/{name} {text}")))
            })
            .collect();
        Error::Returned { cause: Box::new(cause), nodes, problems }
    }

    /// Switches one replica back to the old engine. Waits until it is in sync again, because the next one to switch
    /// may be the only other replica.
    fn return_replica(&mut self, group: &str, name: &str) -> Result<(), StepError> {
        let fleet = &*self.fleet;
        let members = fleet.group(group).ok_or_else(|| StepError::NotConnected(name.to_owned()))?;
        let (node, host) = fleet.on_host(group, name)?;
        hold_back(fleet, group, name)?;
        fleet.confirm_roles(members, members.member(name).and_then(Member::primary))?;
        node.return_to_old_engine(host)?;
        node.is_verified.store(false, Ordering::Relaxed);

        self.begin_wait();
        self.fleet.refresh();
        loop {
            let members = self.group(group).ok_or_else(|| StepError::NotConnected(name.to_owned()))?;
            let link = members.member(name).and_then(|member| member.role.link());
            let problem = match (members.check(&[Condition::Responds], &[name.to_owned()]), link) {
                (Err(reason), _) => reason.problem,
                (Ok(()), link) => match SetProblem::from_link(link.unwrap_or(Link::Down)) {
                    Some(problem) => Problem::Set(problem),
                    None => return Ok(()),
                },
            };
            match self.pause(group, Unmet { node: name.to_owned(), problem }) {
                Ok(()) => {}
                Err(Error::TimedOut { reason, .. }) => return Err(StepError::TimedOut(reason.to_string())),
                Err(_) => return Err(StepError::NotConnected(name.to_owned())),
            }
        }
    }
}
