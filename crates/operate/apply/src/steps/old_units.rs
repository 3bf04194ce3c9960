//! Retires and removes the units that are no longer needed.

use cachewright_plan::{Group, RestartReason};

use crate::Console;
use crate::fleet::Fleet;
use crate::fleet::error::StepError;
use crate::node::uninstall::uninstall;

pub(super) fn retire(fleet: &Fleet<'_>, group: &Group, name: &str, unit: &str) -> Result<(), StepError> {
    let (node, host) = fleet.on_host(&group.name, name)?;
    Ok(host.retire(unit, &node.layout.unit)?)
}

pub(super) fn remove(
    fleet: &Fleet<'_>,
    group: &Group,
    name: &str,
    console: &mut dyn Console,
) -> Result<(), StepError> {
    let Some((host, unit)) = fleet.leftovers.get(&(group.name.clone(), name.to_owned())) else {
        return Err(StepError::NotConnected(name.to_owned()));
    };
    for kept in uninstall(&**host, unit, fleet.stop_deadline(group, name, &**host)?)? {
        console.warn(&format!("{name}: {kept}"));
    }
    Ok(())
}

/// The unit that a restart takes over from, if any.
pub(crate) fn replaced_unit(reasons: &[RestartReason]) -> Option<&str> {
    reasons.iter().find_map(|reason| {
        if let RestartReason::Takeover(unit) = reason { Some(unit.as_str()) } else { None }
    })
}
