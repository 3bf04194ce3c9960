//! The name of the deployment that a server belongs to. It does not depend on settings, so two versions of an input can
//! be compared.

use std::path::Path;

use super::{ExistingServer, sanitize_name};

pub const UNNAMED_CLUSTER: &str = "cluster";

/// Words that tell the members of one deployment apart.
const ROLE_WORDS: [&str; 10] =
    ["master", "primary", "leader", "slave", "replica", "follower", "node", "m", "s", "r"];

/// Words in file and directory names that say nothing about the deployment.
const GENERIC_WORDS: [&str; 14] = [
    "redis",
    "valkey",
    "memcached",
    "sentinel",
    "server",
    "conf",
    "config",
    "etc",
    "default",
    "local",
    "node",
    "cluster",
    "master",
    "slave",
];

/// The name of a container's service or workload, or else one from the server's file.
pub fn deployment_name(server: &ExistingServer, fallback: &str) -> String {
    match server.path().iter().next() {
        Some(workload) if server.is_named_container() => {
            without_roles(sanitize_name(&workload.to_string_lossy()).split('-'), fallback)
        }
        _ => sanitize_name(&name_from_path(server, fallback)),
    }
}

/// What the names of a cluster's numbered containers have in common.
pub(crate) fn cluster_name(node: &ExistingServer) -> String {
    let name = if node.is_named_container() { deployment_name(node, UNNAMED_CLUSTER) } else { String::new() };
    let words = name.split(['-', '_']).map(|word| word.trim_end_matches(|c: char| c.is_ascii_digit()));
    without_roles(words, UNNAMED_CLUSTER)
}

fn without_roles<'a>(words: impl Iterator<Item = &'a str>, fallback: &str) -> String {
    let words: Vec<&str> = words.filter(|word| !word.is_empty() && !ROLE_WORDS.contains(word)).collect();
    let name = words.join("-");
    if name.contains(char::is_alphabetic) { sanitize_name(&name) } else { fallback.to_owned() }
}

/// Derives a name from the file name or else its directory, ignoring numbers and generic words.
fn name_from_path(server: &ExistingServer, fallback: &str) -> String {
    let path = server.path();
    let parts = [path.file_stem(), path.parent().and_then(Path::file_name)];
    let mut names = parts.into_iter().flatten().map(|part| specific_words(&part.to_string_lossy()));
    names.find(|name| !name.is_empty()).unwrap_or_else(|| fallback.to_owned())
}

/// `shop-eu` for `Redis_Shop_EU_6379`.
fn specific_words(name: &str) -> String {
    let name = name.to_ascii_lowercase();
    let words: Vec<&str> = name
        .split(|c: char| !c.is_ascii_alphanumeric())
        .filter(|word| !GENERIC_WORDS.contains(word) && !word.bytes().all(|byte| byte.is_ascii_digit()))
        .collect();
    words.join("-")
}
