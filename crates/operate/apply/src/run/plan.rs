//! Calls the planner, and gives it the sizes of the slots that it wants to move.

use cachewright_plan::{Goal, Step, unmeasured_slots};

use crate::fleet::Fleet;
use crate::steps::slots::sizes::weigh;

/// The steps towards a goal, from the last observation.
///
/// Only a plan shows which slots move, and their sizes can change that plan. So this plans, measures the moving
/// slots that this run has not measured yet, and plans again until there are none.
pub(crate) fn plan(fleet: &mut Fleet<'_>, goal: &Goal) -> Vec<Step> {
    for group in &mut fleet.groups {
        group.slot_sizes = fleet.slot_sizes.get(&group.name).cloned().unwrap_or_default();
    }
    let steps = cachewright_plan::plan(&fleet.groups, goal);
    let mut has_weighed = false;
    for unweighed in unmeasured_slots(&fleet.groups, &steps) {
        match weigh(fleet, &unweighed) {
            Ok(sizes) => {
                fleet.slot_sizes.entry(unweighed.group).or_default().extend(sizes);
                has_weighed = true;
            }
            // The server is probably down. The slots then count as average ones, until the next plan.
            Err(error) => tracing::debug!("could not weigh the slots of {}: {error}", unweighed.owner),
        }
    }
    if has_weighed { plan(fleet, goal) } else { steps }
}
