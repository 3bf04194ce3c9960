//! The risks that `schemas/spec-risks.toml` declares for the keys of a spec.

use cachewright_test_servers::files::repo_path;
use serde::Deserialize;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct SpecRisks {
    group: Vec<Group>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Group {
    risks: Vec<String>,
    keys: Vec<String>,
}

impl SpecRisks {
    pub(crate) fn read() -> Self {
        toml::from_str(&std::fs::read_to_string(repo_path("schemas/spec-risks.toml")).unwrap()).unwrap()
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &str> {
        self.group.iter().flat_map(|group| &group.keys).map(String::as_str)
    }

    /// The declared key for a dotted path in a spec, such as `redis.cache.users.app.rules`, and its risks.
    pub(crate) fn find(&self, path: &str) -> Option<(&str, &[String])> {
        // The file writes `deployment` for the engine and the name of any deployment.
        let parts: Vec<&str> = match path.split('.').collect::<Vec<_>>()[..] {
            ["redis" | "valkey" | "memcached" | "sentinels" | "profiles", _, ref rest @ ..] => {
                [&["deployment"], rest].concat()
            }
            ref all => all.to_vec(),
        };
        let declared =
            self.group.iter().flat_map(|group| group.keys.iter().map(|key| (key.as_str(), &group.risks[..])));
        // A key that ends with a wildcard only applies if no other key does.
        declared.filter(|(key, _)| covers(key, &parts)).min_by_key(|(key, _)| key.ends_with('*'))
    }
}

/// Whether a dotted key, in which `*` matches any one part, is `path` or a table above it.
fn covers(key: &str, path: &[&str]) -> bool {
    key.split('.').count() <= path.len()
        && key.split('.').zip(path).all(|(pattern, part)| pattern == "*" || pattern == *part)
}
