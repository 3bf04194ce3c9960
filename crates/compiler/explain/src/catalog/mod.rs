//! Formats the entries of the catalog as pages, tables and hover text.

mod acl;
mod directive;
mod eviction;
mod hover;
mod kinds;
mod list;
mod lookup;
mod memcached;
mod page;
mod periods;
mod sentinel;

use cachewright_servers::catalog::{Catalog, Engine, Version, VersionRange, supported_minors};

use self::acl::{category_page, command_page, rule_page};
use self::directive::directive_page;
pub(crate) use self::hover::{directive_hover, option_hover, sentinel_hover};
use self::list::{SearchMatch, search_results_table, settings_table};
pub use self::lookup::VersionFilter;
pub(crate) use self::lookup::{describe, engine_with, list, search, similar_names, supported_versions};
use self::memcached::option_page;
use self::sentinel::sentinel_page;

/// Which versions of an engine a page or table is about.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct VersionScope {
    pub engine: Engine,
    pub versions: VersionRange,
}

impl VersionScope {
    /// All supported versions of an engine; `None` if the catalog has no version of it.
    pub(crate) fn all(catalog: impl Into<Catalog>) -> Option<Self> {
        let catalog = catalog.into();
        let engine = catalog.engine();
        let minors = supported_minors(catalog);
        let versions = VersionRange { first: minors.first()?.range.first, last: minors.last()?.range.last };
        Some(VersionScope { engine, versions })
    }

    /// `Redis 7.2`, `Redis 6.0 to 8.0`.
    pub(crate) fn title(&self) -> String {
        let VersionRange { first, last } = self.versions;
        let engine = self.engine.title();
        if (first.major, first.minor) == (last.major, last.minor) {
            format!("{engine} {}", self.versions)
        } else {
            format!("{engine} {} to {}.{}", short_version(first), last.major, last.minor)
        }
    }
}

/// A version in its shortest form: `7.0` for 7.0.0.
fn short_version(version: Version) -> String {
    if version.patch == 0 { format!("{}.{}", version.major, version.minor) } else { version.to_string() }
}
