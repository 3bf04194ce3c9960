//! A catalog entry whose facts depend on the server version. `D` has the fields that all versions share, and `F` those
//! of one revision.

use std::ops::Deref;

use serde::Deserialize;

use super::directive::SettingOwner;
use super::version::{Version, VersionRange};

/// A directive, an option or a command, with facts for every supported version. It dereferences to its
/// version-independent fields, `D`.
#[derive(Debug)]
pub struct Versioned<D, F: 'static> {
    /// Its name in the newest version.
    pub name: &'static str,
    /// A one-line description without a final period; empty for commands.
    pub about: &'static str,
    /// Who controls its value on a running fleet.
    pub owner: SettingOwner,
    /// The value must never be shown.
    pub secret: bool,
    /// The key of the spec that sets it, optionally with an explanation; `None` if it can only be set by name.
    pub from_spec: Option<&'static str>,
    pub(super) details: D,
    /// Facts by version: sorted by [`Revision::since`], without overlaps. Gaps mean that it does not exist.
    pub revisions: &'static [Revision<F>],
}

/// The facts about an entry for a range of versions. It dereferences to the version-dependent fields, `F`.
#[derive(Debug)]
pub struct Revision<F: 'static> {
    /// The first version with these facts.
    pub since: Version,
    /// The first version without them.
    pub until: Option<Version>,
    /// Its name in these versions: [`Versioned::name`], or the old name before it was renamed.
    pub name: &'static str,
    /// The new name in later versions, if [`Revision::name`] is an old one.
    pub renamed: Option<&'static str>,
    /// Other names that are accepted in a file.
    pub aliases: &'static [&'static str],
    pub(super) facts: F,
}

/// The type for `D` or `F` when an entry has no version-independent or no per-revision fields.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NoFields {}

impl<D, F> Versioned<D, F> {
    /// The facts for a version.
    pub fn at(&self, version: Version) -> Option<&'static Revision<F>> {
        self.revisions.iter().find(|facts| facts.covers(version))
    }

    /// All facts that apply to a version in the range, oldest first.
    pub fn revisions_in(
        &self,
        versions: VersionRange,
    ) -> impl Iterator<Item = &'static Revision<F>> + use<D, F> {
        self.revisions.iter().filter(move |facts| {
            facts.since <= versions.last && facts.until.is_none_or(|until| versions.first < until)
        })
    }

    /// Its names and aliases in all versions, possibly with duplicates.
    pub fn names(&self) -> impl Iterator<Item = &'static str> + use<D, F> {
        self.revisions.iter().flat_map(Revision::names)
    }
}

impl<F> Revision<F> {
    /// The name, followed by the aliases.
    pub fn names(&self) -> impl Iterator<Item = &'static str> + use<F> {
        std::iter::once(self.name).chain(self.aliases.iter().copied())
    }

    /// Whether `spelling` is the name or an alias in this revision (case-insensitive).
    pub fn has_name(&self, spelling: &str) -> bool {
        self.names().any(|name| name.eq_ignore_ascii_case(spelling))
    }

    /// Whether the facts apply to a version.
    pub fn covers(&self, version: Version) -> bool {
        self.since <= version && self.until.is_none_or(|until| version < until)
    }
}

impl<D, F> Deref for Versioned<D, F> {
    type Target = D;

    fn deref(&self) -> &D {
        &self.details
    }
}

impl<F> Deref for Revision<F> {
    type Target = F;

    fn deref(&self) -> &F {
        &self.facts
    }
}
