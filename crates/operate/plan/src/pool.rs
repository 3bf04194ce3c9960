//! Adding or removing the servers of a memcached pool takes the usual steps, but has a risk of its own.

use cachewright_change::Risk;
use cachewright_change::memcached::PoolChange;

use super::group::Group;
use super::step::{Operation, Step, Warning};

/// Warns of the keys that map to another server, on the first step that changes a pool.
pub(super) fn add_risk(group: &Group, steps: &mut [&mut Step]) {
    if !group.is_pool {
        return;
    }
    let added = group.declared().filter(|member| member.is_new).count();
    let removed = group.members.iter().filter(|member| !member.is_declared).count();
    let change = PoolChange { kept: group.declared().count() - added, added, removed };
    if let Some(step) =
        steps.iter_mut().find(|step| step.is_first_start || step.operation == Operation::Remove)
        && let Some(hazard) = change.hazard()
    {
        step.risks([Warning::new(Risk::Eviction, hazard.warning)]);
    }
}
