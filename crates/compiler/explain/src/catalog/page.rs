//! The page of a setting: a table with a row for each fact.

use cachewright_diagnostic::output::table::TextTable;
use cachewright_servers::catalog::{Revision, Version, VersionRange, Versioned, supported_minors};

use super::VersionScope;
use super::periods::{availability, describe_by_version};

/// The page of a setting in the versions of one engine. `D` is the part of the setting's catalog entry that all versions
/// share, and `F` the facts that can differ between them.
pub(super) struct Page<D: 'static, F: 'static> {
    entry: &'static Versioned<D, F>,
    scope: VersionScope,
    table: TextTable,
    /// Where the facts come from, if not from the releases of the server that were tried.
    pub(super) other_source: Option<&'static str>,
}

impl<D, F> Page<D, F> {
    pub(super) fn new(entry: &'static Versioned<D, F>, scope: VersionScope) -> Self {
        Page { entry, scope, table: TextTable::new(), other_source: None }
    }

    /// Adds a row, unless `text` is empty.
    pub(super) fn row(&mut self, name: &str, text: impl Into<String>) {
        let text = text.into();
        if !text.is_empty() {
            self.table.row([format!("  {name}"), text]);
        }
    }

    /// Adds a row whose text may differ between versions.
    pub(super) fn versioned_row(&mut self, name: &str, text: impl Fn(&'static Revision<F>) -> String) {
        self.row(name, describe_by_version(self.entry, self.scope, text));
    }

    /// The page for a terminal of `width` columns.
    pub(super) fn render(mut self, name: &str, width: Option<usize>) -> String {
        self.row("sources", self.other_source.map_or_else(|| self.sources(), str::to_owned));
        format!("{name}  {}\n{}\n{}", self.entry.about, self.scope.title(), self.table.render(width))
    }

    /// The releases on which the facts were confirmed. The catalog's facts were *measured* on some releases, and *verified*
    /// on some with `cargo xtask verify-catalog`. A release that is both is only listed as verified.
    fn sources(&self) -> String {
        let minors = supported_minors(self.scope.engine)
            .iter()
            .filter(|minor| overlaps(minor.range, self.scope.versions));
        let mut verified = Vec::new();
        let mut measured = Vec::new();
        for minor in minors {
            let with_entry = |versions: &'static [Version]| {
                versions.iter().filter(|version| self.entry.at(**version).is_some())
            };
            verified.extend(with_entry(minor.verified).map(ToString::to_string));
            let unverified = with_entry(minor.measured).filter(|version| !minor.verified.contains(version));
            measured.extend(unverified.map(ToString::to_string));
        }
        let all = [("checked on", verified), ("measured on", measured)];
        let parts = all.into_iter().filter(|(_, list)| !list.is_empty());
        parts.map(|(label, list)| format!("{label} {}", list.join(", "))).collect::<Vec<_>>().join("; ")
    }
}

fn overlaps(a: VersionRange, b: VersionRange) -> bool {
    a.first <= b.last && b.first <= a.last
}

/// The versions that have a setting.
pub(super) fn availability_text<D, F>(entry: &Versioned<D, F>, scope: VersionScope) -> String {
    availability(entry, scope).unwrap_or_else(|| format!("all of {}", scope.title()))
}

/// Formats a default as inline code.
pub(super) fn inline_code(default: Option<&str>) -> String {
    match default {
        Some("") => "empty".to_owned(),
        Some(text) => format!("`{text}`"),
        None => String::new(),
    }
}
