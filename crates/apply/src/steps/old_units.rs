//! Retires and removes the units that are no longer needed.

use cachewright_plan::{Group, RestartReason};

use crate::fleet::Fleet;
use crate::fleet::error::StepError;

pub(super) fn retire(fleet: &Fleet<'_>, group: &Group, name: &str, unit: &str) -> Result<(), StepError> {
    let (node, host) = fleet.on_host(&group.name, name)?;
    Ok(host.retire(unit, &node.layout.unit)?)
}

pub(super) fn remove(fleet: &Fleet<'_>, group: &Group, name: &str) -> Result<(), StepError> {
    match fleet.leftovers.get(&(group.name.clone(), name.to_owned())) {
        Some((host, unit)) => Ok(host.remove(unit, fleet.stop_deadline(group, name, &**host)?)?),
        None => Err(StepError::NotConnected(name.to_owned())),
    }
}

/// The unit that a restart takes over from, if any.
pub(crate) fn replaced_unit(reasons: &[RestartReason]) -> Option<&str> {
    reasons.iter().find_map(|reason| {
        if let RestartReason::Takeover(unit) = reason { Some(unit.as_str()) } else { None }
    })
}
