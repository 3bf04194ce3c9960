//! The directives of redis.conf and valkey.conf, by engine.

use super::directive::{Directive, DirectiveGroup};
use super::handle::Catalog;
use super::minor::MinorVersion;
use super::version::Version;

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
pub fn directives(catalog: impl Into<Catalog>) -> &'static [Directive] {
    &catalog.into().tables.directives
}

/// The directive with this name, alias or old name in any version of the engine (case-insensitive).
pub fn directive(catalog: impl Into<Catalog>, name: &str) -> Option<&'static Directive> {
    directive_and_spelling(catalog, name).map(|(directive, _)| directive)
}

/// Like [`directive`], together with the matching name in lower case.
pub(crate) fn directive_and_spelling(
    catalog: impl Into<Catalog>,
    name: &str,
) -> Option<(&'static Directive, &'static str)> {
    let tables = catalog.into().tables;
    // Names are nearly always in lower case.
    let found = tables.directive_index_by_name.get_key_value(name);
    let found =
        found.or_else(|| tables.directive_index_by_name.get_key_value(name.to_ascii_lowercase().as_str()));
    found.map(|(spelling, index)| (&tables.directives[usize::from(*index)], *spelling))
}

/// The directives of one section of the configuration file, sorted by name.
pub(crate) fn directives_in_group(
    catalog: impl Into<Catalog>,
    group: DirectiveGroup,
) -> impl Iterator<Item = &'static Directive> {
    directives(catalog).iter().filter(move |directive| directive.group == group)
}
