//! The rendered files of the examples, for reviewers: the complete files of one node of each kind, and the
//! permissions and checksums of all files.

use std::fmt::Write as _;

use cachewright_render::{Artifact, sha256_hex};
use cachewright_test_fleets::spec_files::SpecFiles;
use cachewright_test_servers::files::repo_path;

/// The complete files in the snapshots of `examples/shop/production.toml`: directories of nodes, and scripts for whole
/// deployments.
const SNAPSHOT_PATH_PREFIXES: [&str; 6] = [
    "catalog/bootstrap.sh",
    "catalog/cache-a1-7000/",
    "fragments/cache-a1/",
    "rate-limits/cache-a1/valkey.conf",
    "sentinels-main/cache-a1/",
    "sessions/cache-b1/",
];

/// Every file of an example, without secrets.
fn render(example: &str) -> Vec<Artifact> {
    let path = repo_path("examples").join(example);
    SpecFiles::default().render(&path)
}

#[test]
fn one_node_of_each_kind() {
    let artifacts = render("shop/production.toml");
    for shown in SNAPSHOT_PATH_PREFIXES {
        let mut files = artifacts.iter().filter(|artifact| artifact.path.starts_with(shown)).peekable();
        assert!(files.peek().is_some(), "{shown} is not rendered");
        for artifact in files {
            insta::assert_snapshot!(
                artifact.path.replace('/', "+"),
                String::from_utf8_lossy(&artifact.bytes)
            );
        }
    }
}

fn count_lines(files: &[Artifact]) -> usize {
    files.iter().map(|file| String::from_utf8_lossy(&file.bytes).lines().count()).sum()
}

fn count_rendered_lines(spec: &str) -> usize {
    count_lines(&cachewright_test_fleets::spec_files::render(spec))
}

/// A colleague must be able to review the output.
#[test]
fn outputs_stay_short() {
    let shop = count_lines(&render("shop/production.toml"));
    assert!(shop <= 4700, "{shop}");

    let cache = count_rendered_lines(
        "format = 1\nname = 'x'\nplatform = 'kubernetes'\n[redis.cache]\nversion = '7.4'\ntopology = 'standalone'\n\
         purpose = 'cache'\nconfig = { maxmemory = '1gb', maxmemory-policy = 'allkeys-lru', save = [] }\n\
         users.app = { password.env = 'P', rules = '~* +@all' }",
    );
    assert!(cache <= 730, "{cache}");

    // One more shard must add few lines.
    for platform in ["hosts", "compose", "kubernetes"] {
        let [three, four] = [3, 4].map(|shards| {
            count_rendered_lines(&format!(
                "format = 1\nname = 'x'\nplatform = '{platform}'\n\
                 hosts = {{ a.address = '10.0.0.1', b.address = '10.0.0.2', c.address = '10.0.0.3' }}\n\
                 [redis.cache]\nversion = '7.4'\ntopology = 'cluster'\nhosts = ['a', 'b', 'c']\nshards = {shards}\nreplicas = 1\n\
                 replication = {{ user = 'replica', password.env = 'R' }}\nusers.app = {{ password.env = 'P', rules = '~* +@all' }}"
            ))
        });
        assert!(four - three <= 400, "{platform}: {three} and {four}");
    }
}

#[test]
fn all_files() {
    let mut list = String::new();
    for example in ["minimal.toml", "local/local.toml", "shop/staging.toml", "shop/production.toml"] {
        writeln!(list, "{example}").unwrap();
        for artifact in render(example) {
            let sha256 = sha256_hex(&artifact.bytes);
            writeln!(list, "    {} {} {}", artifact.mode_text(), &sha256[..12], artifact.path).unwrap();
        }
    }
    insta::assert_snapshot!(list);
}
