//! Looks up an engine's supported versions, and the directives of its redis.conf or valkey.conf.

use super::directive::Directive;
use super::handle::Catalog;
use super::minor::MinorVersion;
use super::version::{Target, Version};

/// The supported minor versions of an engine, oldest first.
pub fn supported_minors(catalog: impl Into<Catalog>) -> &'static [MinorVersion] {
    &catalog.into().tables.minors
}

/// The minor version that contains `version`, or the nearest older one.
pub fn minor(catalog: impl Into<Catalog>, version: Version) -> Option<&'static MinorVersion> {
    supported_minors(catalog).iter().rfind(|minor| minor.range.first <= version)
}

/// Every directive of an engine in any supported version, sorted by name; empty for memcached, whose options are in
/// [`super::memcached`].
pub fn directives(catalog: impl Into<Catalog>) -> &'static [&'static Directive] {
    catalog.into().tables.directives.all()
}

/// The directive with this name, alias or old name in any version of the engine (case-insensitive).
pub fn directive(catalog: impl Into<Catalog>, name: &str) -> Option<&'static Directive> {
    let table = &catalog.into().tables.directives;
    // Most names are in lower case already, and this runs for each node, so try without a copy first.
    table.find(name).or_else(|| table.find(&name.to_ascii_lowercase())).map(|(directive, _)| directive)
}

impl Target {
    /// Whether its oldest version has this directive.
    pub fn has_directive(&self, name: &str) -> bool {
        directive(self, name).is_some_and(|directive| directive.at(self.versions.first).is_some())
    }
}

/// Like [`directive`], together with the matching name in lower case.
pub fn directive_and_spelling(
    catalog: impl Into<Catalog>,
    name: &str,
) -> Option<(&'static Directive, &'static str)> {
    catalog.into().tables.directives.find(&name.to_ascii_lowercase())
}
