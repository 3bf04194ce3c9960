//! Checks that every message that a page in `docs/errors/` explains occurs in a real server's binaries, or in the
//! recorded errors of client libraries.

use cachewright_explain::errors::{PAGES, client_fragments, fragments, server_fragments};
use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::optional;

#[test]
#[ignore = "needs servers: run scripts/test"]
fn every_fragment_is_in_a_server_binary() {
    optional::require("memcached");
    let mut missing: Vec<&str> = PAGES.iter().flat_map(|(_, page)| server_fragments(page)).collect();
    assert!(PAGES.iter().all(|(_, page)| fragments(page).next().is_some()));
    for pattern in [
        "*/bin/*-server",
        "*/bin/*-cli",
        "*/root/usr/bin/*-check-rdb",
        "*/root/usr/bin/memcached",
        "*/lib/libssl.so.3",
        "*/lib/libcrypto.so.3",
    ] {
        for path in glob::glob(&repo_path(".servers").join(pattern).to_string_lossy()).unwrap() {
            let mut grep = std::process::Command::new("grep");
            grep.env("LC_ALL", "C").args(["-aF", "-e", &missing.join("\n")]).arg(path.unwrap());
            let found = String::from_utf8_lossy(&grep.output().unwrap().stdout).into_owned();
            missing.retain(|fragment| !found.contains(fragment));
        }
    }
    assert_eq!(missing, [""; 0]);
}

#[test]
fn client_errors_lead_to_their_pages() {
    let file = std::fs::read_to_string(repo_path("tests/data/client-errors.toml")).unwrap();
    let table: toml::Table = file.parse().unwrap();
    let mut unused: Vec<&str> = PAGES.iter().flat_map(|(_, page)| client_fragments(page)).collect();
    for error in table["error"].as_array().unwrap() {
        let text = error["text"].as_str().unwrap();
        let pages = cachewright_explain::errors::find(text);
        assert!(pages.iter().any(|(name, _)| error["page"].as_str() == Some(name)), "{text}");
        unused.retain(|fragment| !text.contains(fragment));
    }
    assert_eq!(unused, [""; 0]);
}
