//! Folds the steps of a plan into lines, so that a plan for 48 nodes is about as long as one for three.
//!
//! This only changes how a plan is shown. `apply` still takes one step at a time, and JSON lists each of them.

use std::ops::Range;

use crate::report::involved_nodes;
use crate::{Operation, Step};

/// The longest pattern that repeats is the restart of a primary: switch over, restart, switch back, and reset the priority.
const MAX_PATTERN_LENGTH: usize = 4;
/// A primary and its successor. A pattern with more nodes would start in one shard and end in the next.
const MAX_PATTERN_NODES: usize = 2;
/// A line that refers to other steps is harder to read than one repetition in full.
const MIN_FOLDED_REPETITIONS: usize = 2;

/// One line of a plan. The ranges are indexes of its steps.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Line {
    /// One step, or several that differ only in their nodes.
    Steps(Range<usize>),
    /// Steps that repeat the ones in `pattern` several times, for other nodes.
    Repetitions { pattern: Range<usize>, steps: Range<usize> },
}

impl Line {
    pub(crate) fn steps(&self) -> Range<usize> {
        let (Line::Steps(steps) | Line::Repetitions { steps, .. }) = self;
        steps.clone()
    }
}

/// Every step is in exactly one line, and they keep their order.
pub(crate) fn fold(steps: &[Step]) -> Vec<Line> {
    let mut lines = Vec::new();
    let mut start = 0;
    while start < steps.len() {
        let rest = &steps[start..];
        // How many steps from here on have the same operation, and so fit on one line.
        let run_length = 1 + rest[1..].iter().take_while(|step| can_share_line(&rest[0], step)).count();
        match find_pattern(rest) {
            // Such a line is preferred. Otherwise, show a pattern once in full, and its repetitions on one line.
            Some((length, repetitions)) if run_length == 1 => {
                let pattern = start..start + length;
                let end = pattern.end + length * repetitions;
                lines.extend(pattern.clone().map(|index| Line::Steps(index..index + 1)));
                lines.push(Line::Repetitions { steps: pattern.end..end, pattern });
                start = end;
            }
            _ => {
                lines.push(Line::Steps(start..start + run_length));
                start += run_length;
            }
        }
    }
    lines
}

/// The length of the shortest pattern at the start that is worth folding, and how often it repeats after its first time.
fn find_pattern(steps: &[Step]) -> Option<(usize, usize)> {
    (1..=MAX_PATTERN_LENGTH).find_map(|length| {
        let mut chunks = steps.chunks_exact(length);
        let pattern = chunks.next()?;
        if involved_nodes(pattern).len() > MAX_PATTERN_NODES {
            return None;
        }
        let repetitions =
            chunks.take_while(|chunk| pattern.iter().zip(*chunk).all(|(a, b)| is_same_kind(a, b))).count();
        (repetitions >= MIN_FOLDED_REPETITIONS).then_some((length, repetitions))
    })
}

fn can_share_line(a: &Step, b: &Step) -> bool {
    is_same_kind(a, b) && a.operation == b.operation
}

/// Whether two steps differ only in their nodes, peers and slots. Folding thus never hides a risk or a note.
fn is_same_kind(a: &Step, b: &Step) -> bool {
    let is_same_operation = match (&a.operation, &b.operation) {
        // Each of these has numbers of its own.
        (Operation::Restore(_) | Operation::MoveSlots { .. }, _) => false,
        (Operation::SwitchOver { .. }, Operation::SwitchOver { .. })
        | (Operation::Replicate { .. }, Operation::Replicate { .. })
        | (Operation::Verify { .. }, Operation::Verify { .. })
        | (Operation::AssignSlots(_), Operation::AssignSlots(_)) => true,
        (a, b) => a == b,
    };
    is_same_operation
        && a.group == b.group
        && a.risks == b.risks
        && a.note == b.note
        && a.remarks == b.remarks
}

#[cfg(test)]
mod tests {
    use cachewright_change::Risk;
    use cachewright_diagnostic::output::HumanOptions;

    use super::*;
    use crate::step::Warning;
    use crate::{RestartReason, report};

    fn step(node: &str, operation: Operation) -> Step {
        Step::new("cache", vec![node.to_owned()], operation)
    }

    fn restart(node: &str) -> Step {
        step(node, Operation::Restart(vec![RestartReason::Requested]))
    }

    fn switch_over(from: &str, to: &str) -> Step {
        step(to, Operation::SwitchOver { from: from.to_owned(), is_temporary: false })
    }

    /// The replicas `r1`, `r2` and so on, and then their primaries.
    fn rolling_restart(shards: usize) -> Vec<Step> {
        let mut steps: Vec<Step> = (1..=shards).map(|shard| restart(&format!("r{shard}"))).collect();
        for shard in 1..=shards {
            let primary = format!("p{shard}");
            let replica = format!("r{shard}");
            steps.extend([
                switch_over(&primary, &replica),
                restart(&primary),
                switch_over(&replica, &primary),
            ]);
        }
        steps
    }

    #[test]
    fn more_shards_need_no_more_lines() {
        assert_eq!(fold(&rolling_restart(24)).len(), fold(&rolling_restart(3)).len());
        insta::assert_snapshot!(report::human("Plan", &rolling_restart(4), HumanOptions::default()), @r"
        Plan:
           1-4. cache: restart r1, r2, r3, r4 (one at a time) for `--restart`
             5. cache: switch the primary from p1 to r1
             6. cache: restart p1 for `--restart`
             7. cache: switch the primary from r1 to p1
          8-16. cache: repeat steps 5-7 for each of: p2 and r2; p3 and r3; p4 and r4
        ");
    }

    #[test]
    fn a_line_counts_the_nodes_that_it_has_no_room_for() {
        let text = report::markdown(&rolling_restart(700));
        assert!(text.contains("r50 and 650 more") && text.contains("p51 and r51; and 649 more"), "{text}");
    }

    #[test]
    fn a_step_with_a_risk_of_its_own_is_shown_wherever_it_is() {
        let plan = rolling_restart(6);
        for index in 0..plan.len() {
            let mut steps = plan.clone();
            steps[index].risks.push(Warning::new(Risk::Downtime, "it is slow"));
            let lines = fold(&steps);
            assert!(lines.contains(&Line::Steps(index..index + 1)), "{lines:?}");
            assert!(lines.iter().flat_map(Line::steps).eq(0..steps.len()), "{lines:?}");
        }
    }
}
