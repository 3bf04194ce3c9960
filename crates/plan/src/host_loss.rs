//! Says so if a deployment survives the loss of any one host before a plan, but not after it. `check` cannot: it only
//! knows the initial roles.

use crate::{Group, Member, Remark, Status, Step};

/// The remark goes to the last step of the deployment or its sentinels.
pub(crate) fn add_remarks(before: &[Group], after: &[Group], steps: &mut [Step]) {
    for old in before {
        let Some(new) = after.iter().find(|group| group.name == old.name) else { continue };
        let is_related = |name: &String| *name == old.name || old.sentinel_group.as_ref() == Some(name);
        if let Some(step) = steps.iter_mut().rfind(|step| is_related(&step.group))
            && !primaries(old).is_empty()
            && irreplaceable_primary(old, before).is_none()
            && let Some(primary) = irreplaceable_primary(new, after)
        {
            step.remarks.push(Remark::SinglePointOfFailure {
                group: old.name.clone(),
                primary: primary.name.clone(),
            });
        }
    }
}

/// The primaries that a cluster or sentinels are meant to replace.
fn primaries(group: &Group) -> Vec<&Member> {
    if group.watchers.is_empty() {
        group.members.iter().filter(|member| member.has_slots()).collect()
    } else {
        Vec::from_iter(group.primary())
    }
}

/// A primary whose host takes its last usable replica along, or too many of the votes for a failover.
fn irreplaceable_primary<'g>(group: &'g Group, all: &[Group]) -> Option<&'g Member> {
    let primaries = primaries(group);
    let voters: Vec<&Member> = if group.is_cluster() {
        primaries.clone()
    } else {
        let sentinels = all.iter().filter(|set| group.may_be_monitored_by(set)).flat_map(|set| &set.members);
        sentinels.filter(|sentinel| sentinel.status != Status::Stopped).collect()
    };
    let quorum = group.watchers.iter().map(|watcher| watcher.quorum).max().unwrap_or(0);
    let needed = quorum.max(voters.len() / 2 + 1);
    primaries.into_iter().find(|primary| {
        let votes = voters.iter().filter(|voter| voter.host != primary.host).count();
        let has_successor = group
            .replicas_of(&primary.name)
            .any(|replica| replica.host != primary.host && (group.is_cluster() || replica.priority > 0));
        votes < needed || !has_successor
    })
}
