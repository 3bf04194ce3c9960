//! A constant for each name of a directive, a Sentinel directive or a memcached option, in any version. `build.rs`
//! generates them from the catalog.
//!
//! Code names a setting with these, and not with a string. A misspelled constant does not compile, but a misspelled
//! string would read as a setting whose value is unknown.

include!(concat!(env!("OUT_DIR"), "/names.rs"));

/// Whether the catalog has a setting with exactly this name, in any engine and version.
pub fn exists(name: &str) -> bool {
    ALL.binary_search(&name).is_ok()
}
