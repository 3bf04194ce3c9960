//! Detects that `apply` is waiting for a replica whose full sync keeps starting over. The rule `resync-loop` of
//! `analyze` only has a primary's counters since its start. A wait is more precise, because it sees the counters grow.

use std::collections::BTreeMap;

use cachewright_live::SetProblem;

use crate::{Group, Problem, Unmet};

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
pub enum ResyncCause {
    #[strum(to_string = " (its output buffer on the primary overflows)")]
    OutputBuffer,
    #[strum(to_string = "")]
    Unknown,
}

/// The counters of each primary when one wait first saw them, by group and name.
#[derive(Debug, Default)]
pub struct ResyncWatch(BTreeMap<(String, String), Counts>);

#[derive(Debug)]
struct Counts {
    full_syncs: u64,
    buffer_overflows: u64,
}

impl ResyncWatch {
    /// Turns `reason` into [`Problem::ResyncLoop`] if its replica keeps starting full syncs. Otherwise `None`.
    pub fn find_loop(&mut self, group: &Group, reason: &Unmet) -> Option<Unmet> {
        if !matches!(
            reason.problem,
            Problem::Set(SetProblem::Syncing | SetProblem::LinkDown | SetProblem::Lagging)
        ) {
            return None;
        }
        let primary = group.primary_of(group.member(&reason.node)?)?;
        if !primary.is_running() {
            return None;
        }
        let now = &primary.data;
        let first = self
            .0
            .entry((group.name.clone(), primary.name.clone()))
            .or_insert(Counts { full_syncs: now.full_syncs, buffer_overflows: now.buffer_overflows });
        // One full sync for each replica is normal. That includes a replica that is loading its data, and so does not
        // count as running.
        let replicas = group.members.iter().filter(|member| member.primary() == Some(&primary.name)).count();
        if now.full_syncs.saturating_sub(first.full_syncs) <= replicas as u64 {
            return None;
        }
        let has_overflowed = now.buffer_overflows > first.buffer_overflows;
        let cause = if has_overflowed { ResyncCause::OutputBuffer } else { ResyncCause::Unknown };
        Some(Unmet { node: reason.node.clone(), problem: Problem::ResyncLoop(cause) })
    }
}
