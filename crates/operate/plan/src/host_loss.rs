//! Tells whether a deployment survives the loss of a host or a zone. `check` cannot: it only knows the initial roles.

use std::collections::BTreeMap;

use cachewright_live::{PlacedServer, Placement};
use cachewright_model::spec::Survives;

use crate::{Group, Member, Remark, Status, Step};

impl Group {
    /// Whether a cluster has a primary that would not be replaced after the failure that its `survives` declares.
    pub(crate) fn breaks_survives(&self) -> bool {
        let mut kinds = self.survives.into_iter().flat_map(Survives::domains);
        self.members.iter().all(Member::is_running)
            && kinds.any(|kind| irreplaceable_primary(&placement(self, &[], *kind)).is_some())
    }
}

/// Says so if a deployment survives the loss of any one host before a plan, but not after it.
/// The remark goes to the last step of the deployment or its sentinels.
pub(crate) fn add_remarks(before: &[Group], after: &[Group], steps: &mut [Step]) {
    let outcomes: BTreeMap<&String, &Group> = after.iter().map(|group| (&group.name, group)).collect();
    for old in before.iter().filter(|group| group.has_roles()) {
        let Some(new) = outcomes.get(&old.name) else { continue };
        let is_related = |name: &String| *name == old.name || old.sentinel_group.as_ref() == Some(name);
        let old_placement = placement(old, before, Survives::Host);
        if old_placement.primaries().next().is_some()
            && irreplaceable_primary(&old_placement).is_none()
            && let Some(primary) = irreplaceable_primary(&placement(new, after, Survives::Host))
            && let Some(step) = steps.iter_mut().rfind(|step| is_related(&step.group))
        {
            step.remarks.push(Remark::SinglePointOfFailure { group: old.name.clone(), primary });
        }
    }
}

fn irreplaceable_primary(placement: &Placement<'_>) -> Option<String> {
    let primary = placement.primaries().find(|primary| placement.problem(primary).is_some())?;
    Some(primary.name.to_owned())
}

/// The hosts or zones of a group and of its sentinels. It only has the primaries that a cluster or sentinels are meant to replace.
fn placement<'g>(group: &'g Group, all: &'g [Group], kind: Survives) -> Placement<'g> {
    let domain = |member: &'g Member| match &member.zone {
        Some(zone) if kind == Survives::Zone => zone.as_str(),
        _ => member.host.as_str(),
    };
    let monitored = if group.watchers.is_empty() { None } else { group.primary() };
    let servers = group.members.iter().map(|member| {
        let can_be_promoted = member.is_running() && (group.is_cluster() || member.priority > 0);
        PlacedServer {
            name: &member.name,
            domain: domain(member),
            is_primary: member.has_slots() || monitored.is_some_and(|primary| primary.name == member.name),
            successor_of: if can_be_promoted { member.primary() } else { None },
        }
    });
    let sentinels =
        all.iter().filter(|set| group.may_be_monitored_by(set)).flat_map(|set| set.members.iter());
    let sentinels = sentinels.filter(|sentinel| sentinel.status != Status::Stopped);
    Placement {
        servers: servers.collect(),
        sentinels: sentinels.map(domain).collect(),
        quorum: group.watchers.iter().map(|watcher| watcher.quorum).max().unwrap_or(0),
    }
}
