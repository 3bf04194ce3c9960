//! The servers and tools that only Debian has, which a machine may lack.
//!
//! nextest cannot skip a test once it runs. So `scripts/test` filters such tests out by name, using the table `[skips]`
//! of `scripts/downloads/items.toml`. This module fails a test that is missing from that table.
//!
//! An item is a server or tool that `scripts/fetch` installs, such as `redis-7.0` or `memcached`.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;

static ITEMS: LazyLock<Items> = LazyLock::new(|| {
    toml::from_str(&std::fs::read_to_string(crate::files::repo_path(TABLE)).unwrap()).unwrap()
});

const TABLE: &str = "scripts/downloads/items.toml";

#[derive(Deserialize)]
struct Items {
    servers: BTreeMap<String, toml::Table>,
    tools: BTreeMap<String, toml::Table>,
    skips: BTreeMap<String, Vec<String>>,
}

/// Whether the item can be installed on every machine, because it comes from conda-forge, crates.io or this repository.
pub(crate) fn is_guaranteed(item: &str) -> bool {
    let keys = ITEMS.servers.get(item).or_else(|| ITEMS.tools.get(item));
    keys.is_some_and(|keys| ["conda", "crate", "commit"].iter().any(|key| keys.contains_key(*key)))
}

/// Declares that the current test cannot run without an item. Panics if the item is optional and `scripts/test` would not
/// skip this test without it. That also happens on a machine that has the item, where the mistake would go unnoticed.
#[track_caller]
pub fn require(item: &str) {
    // Benchmarks and `cargo test` skip nothing.
    let Ok(test) = std::env::var("NEXTEST_TEST_NAME") else { return };
    let mut patterns = ITEMS.skips.get(item).into_iter().flatten();
    assert!(
        is_guaranteed(item) || patterns.any(|pattern| contains_pattern(&test, pattern)),
        "{test} needs {item}, which a machine may lack: list the test under `{item}` in [skips] of {TABLE}"
    );
}

/// `*` in the pattern matches any text.
fn contains_pattern(name: &str, pattern: &str) -> bool {
    let mut rest = name;
    for part in pattern.split('*') {
        let Some((_, after)) = rest.split_once(part) else { return false };
        rest = after;
    }
    true
}
