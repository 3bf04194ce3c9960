//! Facts that differ between versions. Consecutive versions with the same value are joined.
//!
//! A catalog entry is a [`Versioned<D, F>`]. `D` is what all versions share, and each [`Revision`] has the facts `F` for a
//! range of versions. A [`VersionScope`] is the engine and the versions that the user has asked about.

use cachewright_servers::catalog::{Revision, Version, Versioned};

use super::{VersionScope, short_version};

/// A value from version `since` up to, but not including, `until`.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Period<T> {
    since: Version,
    until: Option<Version>,
    value: T,
}

/// Joins consecutive periods with the same value.
fn merge_adjacent<T: PartialEq>(all: impl IntoIterator<Item = Period<T>>) -> Vec<Period<T>> {
    let mut runs: Vec<Period<T>> = Vec::new();
    for next in all {
        match runs.last_mut() {
            Some(last) if last.value == next.value && last.until == Some(next.since) => {
                last.until = next.until;
            }
            _ => runs.push(next),
        }
    }
    runs
}

/// Evaluates `value` for each revision in the scope.
fn periods<D, F, T: PartialEq>(
    entry: &Versioned<D, F>,
    scope: VersionScope,
    value: impl Fn(&'static Revision<F>) -> T,
) -> Vec<Period<T>> {
    let facts = entry.revisions_in(scope.versions);
    merge_adjacent(facts.map(|facts| Period { since: facts.since, until: facts.until, value: value(facts) }))
}

/// The versions that have it: `before 7.0; 7.2 and later`, or `None` for all in the scope.
pub(super) fn availability<D, F>(entry: &Versioned<D, F>, scope: VersionScope) -> Option<String> {
    // With the same value everywhere, only the gaps between revisions separate the periods.
    let periods = periods(entry, scope, |_| ());
    let when: Option<Vec<String>> =
        periods.iter().map(|period| format_range(period.since, period.until, scope)).collect();
    when.map(|when| when.join("; "))
}

/// One line per distinct non-empty string, labeled with its versions if they differ.
pub(super) fn describe_by_version<D, F>(
    entry: &Versioned<D, F>,
    scope: VersionScope,
    text: impl Fn(&'static Revision<F>) -> String,
) -> String {
    format_periods(&periods(entry, scope, text), scope)
}

fn format_periods(runs: &[Period<String>], scope: VersionScope) -> String {
    match runs {
        [only] => only.value.clone(),
        runs => {
            let lines =
                runs.iter().filter(|period| !period.value.is_empty()).map(|period| {
                    match format_range(period.since, period.until, scope) {
                        Some(when) => format!("{} ({when})", period.value),
                        None => period.value.clone(),
                    }
                });
            lines.collect::<Vec<_>>().join("\n")
        }
    }
}

/// `before 7.0`, `7.0 and later`, `from 6.2.1, before 7.0`; `None` for all versions in the scope.
fn format_range(since: Version, until: Option<Version>, scope: VersionScope) -> Option<String> {
    let since = Some(since).filter(|since| *since > scope.versions.first).map(short_version);
    let until = until.filter(|until| *until <= scope.versions.last).map(short_version);
    match (since, until) {
        (None, None) => None,
        (Some(since), None) => Some(format!("{since} and later")),
        (None, Some(until)) => Some(format!("before {until}")),
        (Some(since), Some(until)) => Some(format!("from {since}, before {until}")),
    }
}

#[cfg(test)]
mod tests {
    use cachewright_servers::catalog::Engine;

    use super::*;

    fn period(since: (u8, u8), until: Option<(u8, u8)>, value: &str) -> Period<String> {
        let version = |(major, minor)| Version::new(major, minor, 0);
        Period { since: version(since), until: until.map(version), value: value.to_owned() }
    }

    #[test]
    fn versions_are_named_only_if_values_differ() {
        let scope = VersionScope::all(Engine::Redis).unwrap();
        let same = [period((6, 0), Some((7, 0)), "a"), period((7, 0), None, "a")];
        assert_eq!(format_periods(&merge_adjacent(same), scope), "a");
        let three = [
            period((6, 0), Some((6, 2)), "a"),
            period((6, 2), Some((7, 0)), "b"),
            period((7, 0), Some((7, 2)), "c"),
            period((7, 2), None, "c"),
        ];
        assert_eq!(
            format_periods(&merge_adjacent(three), scope),
            "a (before 6.2)\nb (from 6.2, before 7.0)\nc (7.0 and later)"
        );
    }

    #[test]
    fn changes_outside_the_scope_are_not_mentioned() {
        let scope = VersionScope { engine: Engine::Redis, versions: "7.0".parse().unwrap() };
        assert_eq!(format_range(Version::new(6, 2, 0), Some(Version::new(7, 2, 0)), scope), None);
        assert_eq!(scope.title(), "Redis 7.0");
        assert_eq!(VersionScope::all(Engine::Valkey).unwrap().title(), "Valkey 7.2 to 9.2");
    }
}
