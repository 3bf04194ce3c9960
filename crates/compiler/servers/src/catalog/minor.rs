//! The supported minor versions of an engine, and facts that apply to all directives of a minor version.

use std::ops::Range;

use serde::Deserialize;

use super::reader::list;
use super::version::{Version, VersionRange};

/// A release series, such as 7.2.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct MinorVersion {
    /// All its patch releases, including those after [`MinorVersion::last_known`].
    #[serde(skip)]
    pub range: VersionRange,
    /// The last patch release for which the facts are known.
    pub last_known: Version,
    /// The releases on which the facts were measured.
    #[serde(deserialize_with = "list")]
    pub measured: &'static [Version],
    /// The releases checked with `cargo xtask verify-catalog`.
    #[serde(deserialize_with = "list")]
    pub verified: &'static [Version],
    #[serde(rename = "unknown-directives")]
    pub unknown_directives: UnknownDirectivePolicy,
    /// The RDB format version that it writes, in snapshots and AOF preambles; 0 for memcached.
    #[serde(default)]
    pub rdb: u8,
    /// Whether it has `rdb-version-check relaxed`, with which it tries to load snapshots of the other engine.
    #[serde(default)]
    pub(super) tries_foreign_rdb: bool,
    /// Whether it saves streams in a format that the other engine lacks.
    #[serde(default)]
    pub has_own_streams: bool,
}

/// RDB versions that Redis uses since 7.4 and that Valkey cannot load (`RDB_FOREIGN_VERSION_MIN`, rdb.h).
const REDIS_ONLY_RDB_VERSIONS: Range<u8> = 12..80;

impl MinorVersion {
    /// Whether its servers load the data files of another minor version. If not, they refuse to start; only append-only
    /// files of 7.0 and later are silently ignored by 6.x.
    pub fn can_load_data_from(&self, other: &MinorVersion) -> bool {
        self.can_load_rdb(other.rdb)
    }

    /// Whether its servers load a snapshot with this RDB format version.
    pub fn can_load_rdb(&self, rdb: u8) -> bool {
        // Valkey's own format versions are above the range that Redis uses, so comparing the numbers is not enough.
        let writes_valkey_format = self.rdb >= REDIS_ONLY_RDB_VERSIONS.end;
        let is_foreign = writes_valkey_format && REDIS_ONLY_RDB_VERSIONS.contains(&rdb);
        rdb <= self.rdb && !is_foreign
    }

    /// Whether its servers try to load the other engine's data files with `rdb-version-check relaxed`. That only succeeds
    /// if they know all data types in the files.
    pub fn can_try_data_from(&self, other: &MinorVersion) -> bool {
        self.tries_foreign_rdb && REDIS_ONLY_RDB_VERSIONS.contains(&other.rdb)
    }
}

/// How a server treats a line with an unknown directive (`loadServerConfigFromString` in config.c).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UnknownDirectivePolicy {
    /// It refuses to start and reports the line.
    Fatal,
    /// It treats dotted names as module settings, and fails later if no module registers them. It rejects other names
    /// immediately.
    DottedAreQueued,
    /// It treats every unknown name that has an argument as a module setting.
    AllAreQueued,
}
