//! Facts about one server release, as written by `cachewright learn`.

use cachewright_servers::catalog::VersionRange;

use super::common::ConfigTable;
use super::platform::Platform;
use super::sentinels::ServerEngine;
use crate::spec::decode::record;
use crate::spec::scalars::FormatVersion;

record! {
    /// How one server release differs from the releases that cachewright knows.
    "a file of facts"
    pub struct FactsSpec {
        /// The version of the format: 1.
        format: required FormatVersion,
        /// The product.
        engine: required ServerEngine,
        /// The full version of the release: `"8.14.2"`.
        version: required VersionRange,
        /// Settings by name, with the fields of `schemas/directives.toml`; `false` if the release does not have it.
        settings: optional ConfigTable,
        /// Commands by name, with their ACL categories; `false` if the release does not have it.
        commands: optional ConfigTable,
        /// The managed service that `parameters` are for.
        platform: optional Platform,
        /// Its parameters for the family of this version, with the fields of its table in `schemas/`. They replace the
        /// built-in ones.
        parameters: optional ConfigTable,
    }
}
