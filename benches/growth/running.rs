//! The ways in which running servers can be many or large.

use crate::axes::{Axis, Files, axis, repeat};

/// A server runs on each file whose name ends with this.
pub(crate) const SUFFIX: &str = ".running.conf";
/// Below the ports that the kernel gives to clients.
const FIRST_PORT: usize = 21_000;

const DRIFT: &str = "drift old.toml";
const PLAN: &str = "plan old.toml --no-ssh";
const APPLY: &str = "apply old.toml --no-ssh --yes";
const ANALYZE: &str = "analyze --url redis://127.0.0.1:21000 --for 100ms";
const IMPORT: &str = "import --url redis://127.0.0.1:21000";

pub(crate) const AXES: &[Axis] = &[
    axis("running-servers", 20, servers, &[DRIFT, PLAN, APPLY, "analyze old.toml --for 100ms"]),
    axis("running-users", 100, users, &[DRIFT, PLAN, ANALYZE, IMPORT]),
    Axis { has_errors: true, ..axis("running-sentinel-sets", 50, sentinel_sets, &[ANALYZE]) },
];

fn conf(port: usize, lines: &str) -> (String, String) {
    (format!("{port}{SUFFIX}"), format!("port {port}\nbind 127.0.0.1\nsave ''\n{lines}"))
}

/// A spec from which each server differs in a live setting.
fn spec(count: usize, keys: &str) -> (String, String) {
    let hosts = format!("hosts = ['127.0.0.1:[{FIRST_PORT}-{}]']", FIRST_PORT + count - 1);
    let config = "config = { maxmemory = 0, hz = 20, save = '' }";
    ("old.toml".to_owned(), format!("[redis.r]\nversion = '7.4'\n{hosts}\n{config}\n{keys}"))
}

fn servers(count: usize) -> Files {
    (FIRST_PORT..).take(count).map(|port| conf(port, "")).chain([spec(count, "")]).collect()
}

fn users(count: usize) -> Files {
    let lines = repeat(count, |index| format!("user u{index} on #{index:064x} ~t{index}:* +@read\n"));
    vec![conf(FIRST_PORT, &lines), spec(1, "")]
}

/// One sentinel, whose primaries are all down.
fn sentinel_sets(count: usize) -> Files {
    let lines =
        repeat(count, |index| format!("sentinel monitor s{index} 127.0.0.1 {} 1\n", FIRST_PORT + 1 + index));
    vec![(format!("sentinel{SUFFIX}"), format!("port {FIRST_PORT}\nbind 127.0.0.1\n{lines}"))]
}
