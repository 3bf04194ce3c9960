//! The rules under which the results of `diff` and `upgrade` are reported.

use cachewright_diagnostic::declare_rule;

declare_rule!(PLANNED_CHANGE, "planned-change", group: Diff, level: Info, enabled: Always, needs: Measurements);
declare_rule!(RISKY_CHANGE, "risky-change", group: Diff, level: Warning, enabled: Always, needs: Measurements);
declare_rule!(NEEDS_RESTART, "needs-restart", group: Diff, level: Warning, enabled: Always, needs: Measurements, tag: Disruptive);
