//! The rules for running servers, one in each file. A rule's `mod` line here registers it, and its page is
//! `docs/rules/NAME.md`.

mod backup_stopped;
mod big_keys;
mod busy_script;
mod cannot_evict;
mod certificate_expiring;
mod clients_near_limit;
mod clients_refused;
mod cluster_down;
mod commands_failing;
mod commands_refused;
mod compromised_server;
mod connection_churn;
mod data_evicted;
mod evicted_unread;
mod fragmented_memory;
mod hot_keys;
mod incomplete_sentinel_set;
mod keys_without_ttl;
mod keyspace_mismatch;
mod no_memory_limit;
mod no_primary;
mod open_slot;
mod outgrown_encoding;
mod peer_down;
mod primaries_concentrated;
mod primary_down;
mod replica_lagging;
mod replication_broken;
mod resync_loop;
mod save_failed;
mod several_primaries;
mod slot_conflict;
mod slow_commands;
mod stale_address;
mod still_loading;
mod undeclared_keys;
mod uneven_shards;
mod unexplained_memory;
mod unused_memory;
mod wasted_slabs;
mod work_dropped;
mod writes_dropped;
mod writes_paused;
mod writes_refused;

use cachewright_diagnostic::{Diagnostic, Level, Rule, RuleGroup, Tag};

use super::{MeasuredNode, MeasuredSet};

const MB: f64 = 1024.0 * 1024.0;

/// A rule with the function that checks it.
pub(super) struct NodeCheck {
    pub(super) rule: &'static Rule,
    category: &'static str,
    /// What its findings mean for writes. A slice with at most one element, which is easier for `rule!` than an
    /// `Option`.
    writes: &'static [WriteEffect],
    /// Takes a node, and all measured nodes of its deployment.
    pub(super) run: fn(&MeasuredNode<'_>, &MeasuredSet<'_>) -> Option<Diagnostic>,
}

inventory::collect!(NodeCheck);

/// Declares a file's `RULE` and registers its `check` function. A rule that needs the other nodes of the deployment
/// passes its function as `check:`. One whose findings affect writes names a [`WriteEffect`] as `writes:`.
macro_rules! rule {
    ($name:literal, group: $group:ident, level: $level:ident, category: $category:literal $(, writes: $writes:ident)?) => {
        rule!($name, group: $group, level: $level, category: $category $(, writes: $writes)?, check: |node, _| check(node));
    };
    ($name:literal, group: $group:ident, level: $level:ident, category: $category:literal $(, writes: $writes:ident)?, check: $run:expr) => {
        cachewright_diagnostic::declare_rule!(
            RULE, $name, group: $group, level: $level, enabled: ByDefault, needs: Measurements
        );
        inventory::submit!(super::NodeCheck {
            rule: RULE,
            category: $category,
            writes: &[$(super::WriteEffect::$writes)?],
            run: $run,
        });
    };
}
use rule;

/// A rule's `category` in the JSON report.
pub(crate) fn category(rule: &Rule) -> &'static str {
    let fallback = if rule.group == RuleGroup::Health { "availability" } else { "configuration" };
    inventory::iter::<NodeCheck>().find(|check| check.rule == rule).map_or(fallback, |check| check.category)
}

/// What a finding means for the writes of clients.
#[derive(Clone, Copy)]
pub(crate) enum WriteEffect {
    /// No node of the set takes writes.
    StopsSet,
    /// This node takes no writes, which matters if it is a primary.
    StopsServer,
    /// Some writes may fail or get lost.
    MayFail,
}

pub(crate) fn effect_on_writes(rule: &Rule) -> Option<WriteEffect> {
    inventory::iter::<NodeCheck>().find(|check| check.rule == rule)?.writes.first().copied()
}

/// Whether a diagnostic fails the run. All others are recommendations.
pub(crate) fn is_problem(rule: &Rule, level: Level) -> bool {
    level == Level::Error
        || (level == Level::Warning && (rule.group == RuleGroup::Health || rule.has_tag(Tag::Disruptive)))
}

/// Rounds up to whole megabytes.
#[allow(clippy::cast_possible_truncation, reason = "the value is rounded, and the cast saturates")]
fn ceil_megabytes(bytes: f64) -> i128 {
    (bytes / MB).ceil() as i128
}
