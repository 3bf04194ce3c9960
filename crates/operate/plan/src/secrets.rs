//! Names the secrets whose values change. An edit of the spec gets a review, but a secrets file does not.

use cachewright_change::Risk;
use cachewright_model::SecretOrigin;

use crate::{Group, Operation, Remark, Step, Warning};

/// A variable whose value differs from the installed one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SecretChange {
    pub name: String,
    pub origin: SecretOrigin,
    /// Whether the variable has had this value before.
    pub is_retired: bool,
}

/// Puts the changes of a group on the first of its `steps` that can pass a secret on.
pub(crate) fn name_changes(group: &Group, steps: &mut [&mut Step]) {
    let first = steps.iter_mut().find(|step| {
        matches!(
            step.operation,
            Operation::Configure(_) | Operation::Install | Operation::ScheduleBackups { .. }
        )
    });
    let Some(step) = first else { return };
    let selected = group.members.iter().filter(|member| member.is_selected);
    for SecretChange { name, origin, is_retired } in selected.flat_map(|member| &member.work.secrets) {
        let remark = Remark::ChangedSecret { name: name.clone(), origin: origin.clone() };
        if *is_retired {
            let reason = format!(
                "the secret {name} goes back to a retired value, from {origin}. To keep the installed value, \
                 remove {name} there"
            );
            step.risks([Warning::new(Risk::Exposure, reason)]);
        } else if !step.remarks.contains(&remark) {
            step.remarks.push(remark);
        }
    }
}
