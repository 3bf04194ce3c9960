//! Applies the `[lints]` tables of a spec, which silence rules or change the level of their findings.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Level, Owner, Rule, Span};
use cachewright_model::Model;
use cachewright_model::spec::{Date, Lint, LintLevel, NameMap};

use super::rules::expired_lint;
use super::rules::invalid_lint::lint_tables;
use super::rules::unused_lint_level::check_unused_allows;

/// Applies the `[lints]` tables to `diagnostics`:
///
/// 1. Reports entries that have expired by `today`. They set no level.
/// 2. Gives each finding its configured level, or removes it if it is silenced. A deployment's table overrides the
///    spec's, and an entry for a rule overrides one for its group.
/// 3. Removes the findings whose `cause` is still reported as an error.
/// 4. Reports `allow` entries that silenced nothing.
pub fn apply_lints(model: &Model, today: Date, diagnostics: &mut Diagnostics) {
    expired_lint::check(model, today, diagnostics);
    let mut silenced = BTreeSet::new();
    diagnostics.retain_mut(|diagnostic| apply_level(model, today, diagnostic, &mut silenced));

    drop_consequences(diagnostics);

    // A rule that is not a lint is always an error. After one, the model may be incomplete and rules may have been
    // skipped, so an entry that silenced nothing may still be needed.
    if diagnostics.iter().any(|diagnostic| !diagnostic.rule.is_lint()) {
        return;
    }
    let mut unused = check_unused_allows(model, today, &silenced);
    // The findings about unused entries have configurable levels too.
    unused.retain_mut(|diagnostic| apply_level(model, today, diagnostic, &mut BTreeSet::new()));
    diagnostics.append(unused);
}

/// Drops the findings whose cause is an error too. This must come after the levels: a cause that is silenced or lowered
/// must not hide what follows from it.
pub fn drop_consequences(diagnostics: &mut Diagnostics) {
    let errors: BTreeSet<(&'static Rule, Span)> = diagnostics
        .iter()
        .filter(|diagnostic| diagnostic.level == Level::Error)
        .filter_map(|diagnostic| Some((diagnostic.rule, diagnostic.span()?)))
        .collect();
    diagnostics.retain_mut(|diagnostic| diagnostic.cause.is_none_or(|cause| !errors.contains(&cause)));
}

/// A rule's level for a deployment or sentinel set, or `None` if the rule is off there.
pub fn lint_level(model: &Model, today: Date, rule: &'static Rule, owner: Owner<&str>) -> Option<Level> {
    effective_level(model, today, rule, Some(owner))
}

/// Without an owner, only the table of the whole spec counts.
fn effective_level(
    model: &Model,
    today: Date,
    rule: &'static Rule,
    owner: Option<Owner<&str>>,
) -> Option<Level> {
    match configured_level(model, today, rule, owner) {
        None => Some(rule.level),
        Some(ConfiguredLevel::Allow { .. }) => None,
        Some(ConfiguredLevel::Report(level)) => Some(level),
    }
}

/// Whether an edit lowers a warning or an error of the rule or group `name` for `owner`, on any day. So a later `until`
/// counts too.
pub fn is_entry_lowered(old: &Model, new: &Model, owner: Option<Owner<&str>>, name: &str) -> bool {
    // Levels only change after the last day of an entry, so these days stand for all others.
    let entries = lint_tables(old).chain(lint_tables(new)).flat_map(|(_, lints)| lints.iter());
    let mut days: BTreeSet<Date> = entries.filter_map(|(_, lint)| Some(lint.until?.value)).collect();
    days.insert(Date::MAX);

    let is_lowered_on = |day: Date, rule: &'static Rule| {
        let Some(before) = effective_level(old, day, rule, owner) else { return false };
        // Levels are ordered from the most severe to the least.
        before <= Level::Warning && effective_level(new, day, rule, owner).is_none_or(|after| after > before)
    };
    Rule::all()
        .filter(|rule| rule.name == name || rule.group.name() == name)
        .any(|rule| days.iter().any(|day| is_lowered_on(*day, rule)))
}

/// The warnings and errors that [`apply_lints`] removes, or lowers to a level that a review does not show.
pub fn lowered_by_lints(model: &Model, today: Date, diagnostics: &Diagnostics) -> Diagnostics {
    diagnostics.iter().filter(|diagnostic| is_lowered(model, today, diagnostic)).cloned().collect()
}

fn is_lowered(model: &Model, today: Date, diagnostic: &Diagnostic) -> bool {
    // Levels are ordered from the most severe to the least.
    let owner = diagnostic.owner.as_ref().map(Owner::as_deref);
    let is_quiet = match configured_level(model, today, diagnostic.rule, owner) {
        None => false,
        Some(ConfiguredLevel::Allow { .. }) => true,
        Some(ConfiguredLevel::Report(level)) => level > Level::Warning,
    };
    is_quiet && diagnostic.level <= Level::Warning
}

/// Sets the level of a diagnostic. Returns false if it is silenced, and adds the responsible entry to `silenced`.
fn apply_level(
    model: &Model,
    today: Date,
    diagnostic: &mut Diagnostic,
    silenced: &mut BTreeSet<Span>,
) -> bool {
    match configured_level(model, today, diagnostic.rule, diagnostic.owner.as_ref().map(Owner::as_deref)) {
        None => {}
        Some(ConfiguredLevel::Allow { entry }) => {
            silenced.insert(entry);
            return false;
        }
        Some(ConfiguredLevel::Report(level)) => diagnostic.level = level,
    }
    true
}

enum ConfiguredLevel {
    Report(Level),
    /// `entry` is the key in `[lints]` that silences the rule.
    Allow {
        entry: Span,
    },
}

/// What the spec sets for a rule. `None` if the rule's default applies.
fn configured_level(
    model: &Model,
    today: Date,
    rule: &'static Rule,
    owner: Option<Owner<&str>>,
) -> Option<ConfiguredLevel> {
    if !rule.is_lint() {
        return None;
    }

    let owner_table = lint_tables(model).find(|(table_owner, _)| owner.is_some() && *table_owner == owner);
    let owner_level = owner_table.and_then(|(_, lints)| level_in_table(lints, rule, today));
    owner_level.or_else(|| level_in_table(&model.lints, rule, today))
}

/// The level that one `lints` table sets for the rule, or else for its group.
fn level_in_table(lints: &NameMap<Lint>, rule: &Rule, today: Date) -> Option<ConfiguredLevel> {
    level_of_entry(lints, rule.name, today).or_else(|| level_of_entry(lints, rule.group.name(), today))
}

/// `None` if the table has no entry called `name`, or if the entry has expired.
fn level_of_entry(lints: &NameMap<Lint>, name: &str, today: Date) -> Option<ConfiguredLevel> {
    let (key, lint) = lints.iter().find(|(key, _)| key.value == name)?;
    if lint.is_expired(today) {
        return None;
    }
    Some(match lint.level?.value {
        LintLevel::Error => ConfiguredLevel::Report(Level::Error),
        LintLevel::Warn => ConfiguredLevel::Report(Level::Warning),
        LintLevel::Info => ConfiguredLevel::Report(Level::Info),
        LintLevel::Hint => ConfiguredLevel::Report(Level::Hint),
        LintLevel::Allow => ConfiguredLevel::Allow { entry: key.span },
    })
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::{Diagnostic, Level, Owner};

    use crate::testing::diagnose;

    /// The findings for a spec with an unused host and these lint levels.
    fn findings(lints: &str) -> Vec<(&'static str, Level)> {
        let spec = format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
             [redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n{lints}"
        );
        diagnose(&spec).iter().map(|diagnostic| (diagnostic.rule.name, diagnostic.level)).collect()
    }

    #[test]
    fn rules_override_their_group() {
        assert_eq!(findings(""), [("unused-host", Level::Warning)]);
        assert_eq!(findings("[lints]\ntopology = \"error\"\n"), [("unused-host", Level::Error)]);
        assert_eq!(findings("[lints]\ntopology = \"allow\"\n"), []);
        assert_eq!(
            findings("[lints]\ntopology = \"allow\"\nunused-host = \"warn\"\n"),
            [("unused-host", Level::Warning), ("unused-lint-level", Level::Warning)]
        );
    }

    #[test]
    fn sentinels_and_deployments_with_one_name_have_separate_levels() {
        // Silences the rule in `table`, and returns the owners of the findings that are left.
        let owners_left = |table: &str| {
            let spec = "format = 1\nname = \"x\"\nhosts.a = { address = \"10.0.0.1\" }\n\
                [sentinels.s]\nversion = \"7.2\"\nhosts = [\"a\"]\nconfig.tcp-keepalive = 0\n\
                [redis.s]\nversion = \"7.2\"\ntopology = \"sentinel\"\ninitial-primary = \"a\"\nsurvives = \"nothing\"\n\
                sentinel = { set = \"s\", quorum = 1 }\nconfig.tcp-keepalive = 0\n";
            let lints = "lints.no-keepalive = \"allow\"";
            let findings = diagnose(&spec.replace(table, &format!("{table}\n{lints}")));
            let owner = |diagnostic: &Diagnostic| diagnostic.owner.clone().unwrap();
            findings
                .iter()
                .filter(|diagnostic| diagnostic.rule.name == "no-keepalive")
                .map(owner)
                .collect::<Vec<_>>()
        };
        assert_eq!(owners_left("[redis.s]"), [Owner::Sentinels("s".to_owned())]);
        assert_eq!(owners_left("[sentinels.s]"), [Owner::Deployment("s".to_owned())]);
    }

    #[test]
    fn unused_levels_are_reported_at_their_own_level() {
        let unused = "[lints]\nunused-host = \"allow\"\nunused-profile = \"allow\"\n";
        assert_eq!(findings(unused), [("unused-lint-level", Level::Warning)]);
        assert_eq!(
            findings(&format!("{unused}unused-lint-level = \"error\"\n")),
            [("unused-lint-level", Level::Error)]
        );
        assert_eq!(findings(&format!("{unused}lints = \"allow\"\n")), []);
    }

    #[test]
    fn levels_are_not_reported_as_unused_after_errors() {
        let spec = "[lints]\nunused-profile = \"allow\"\n[redis.s.config]\nhz = \"many\"\n";
        let rules: Vec<_> = findings(spec).into_iter().map(|(rule, _)| rule).collect();
        assert_eq!(rules, ["unused-host", "invalid-value"]);
    }
}
