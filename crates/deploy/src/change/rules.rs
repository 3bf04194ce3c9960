//! The rules under which the results of `drift`, `diff` and `upgrade` are reported.

use cachewright_diagnostic::declare_rule;

declare_rule!(DRIFTED, "drifted", group: Drift, level: Error, enabled: Always, needs: Measurements);
declare_rule!(EXPECTED_CHANGE, "expected-change", group: Drift, level: Warning, enabled: Always, needs: Measurements);
declare_rule!(ACCEPTED_DRIFT, "accepted-drift", group: Drift, level: Hint, enabled: Always, needs: Measurements);
declare_rule!(BASELINE_EXPIRED, "baseline-expired", group: Drift, level: Warning, enabled: Always, needs: Measurements);
declare_rule!(BASELINE_STALE, "baseline-stale", group: Drift, level: Warning, enabled: Always, needs: Measurements);
declare_rule!(BASELINE_UNKNOWN_NODE, "baseline-unknown-node", group: Drift, level: Warning, enabled: Always, needs: Measurements);
declare_rule!(PLANNED_CHANGE, "planned-change", group: Diff, level: Info, enabled: Always, needs: Measurements);
declare_rule!(RISKY_CHANGE, "risky-change", group: Diff, level: Warning, enabled: Always, needs: Measurements);
declare_rule!(NEEDS_RESTART, "needs-restart", group: Diff, level: Warning, enabled: Always, needs: Measurements, tag: Disruptive);
