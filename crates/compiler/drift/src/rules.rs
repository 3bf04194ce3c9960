//! The rules under which the results of `drift` are reported.

use cachewright_diagnostic::declare_rule;

declare_rule!(DRIFTED, "drifted", group: Drift, level: Error, enabled: Always, needs: Measurements);
declare_rule!(EXPECTED_CHANGE, "expected-change", group: Drift, level: Warning, enabled: Always, needs: Measurements);
declare_rule!(ACCEPTED_DRIFT, "accepted-drift", group: Drift, level: Hint, enabled: Always, needs: Measurements);
declare_rule!(BASELINE_EXPIRED, "baseline-expired", group: Drift, level: Warning, enabled: Always, needs: Measurements);
declare_rule!(BASELINE_STALE, "baseline-stale", group: Drift, level: Warning, enabled: Always, needs: Measurements);
declare_rule!(BASELINE_UNKNOWN_NODE, "baseline-unknown-node", group: Drift, level: Warning, enabled: Always, needs: Measurements);
