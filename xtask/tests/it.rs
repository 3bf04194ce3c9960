//! Checks of the repository itself.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

#[test]
fn generated_files_are_up_to_date() {
    let output = Command::new(env!("CARGO_BIN_EXE_xtask")).args(["generate", "--check"]).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Cargo adds the features that dev-dependencies need only for tests. Any such feature of a shared dependency makes
/// `cargo test` compile that dependency, and all our crates, a second time.
#[test]
fn tests_reuse_what_cargo_run_has_built() {
    // Build scripts and macros have their own copies of dependencies, which can hide a change of the others.
    for edges in ["normal,build", "normal,no-proc-macro"] {
        let for_run = packages(edges);
        let for_tests = packages(&format!("{edges},dev"));
        let changed: Vec<_> = for_run.difference(&for_tests).collect();
        assert!(
            changed.is_empty(),
            "add the tests' features to crates/testing/test-servers/Cargo.toml: {changed:#?}"
        );
    }
}

/// ARCHITECTURE.md promises this. It also holds for tests, so that a part can be tested without building those above it.
#[test]
fn each_part_only_uses_the_parts_below_it() {
    let parts = ["testing", "compiler", "inspect", "operate"];
    let allowed = |user: &str, used: &str| {
        let rank = |part| parts.iter().position(|name| *name == part).unwrap();
        // The test support renders specs, and so uses the compiler.
        rank(used) <= rank(user).max(rank("compiler"))
    };
    let part_of =
        |path: &Value| Some(path.as_str()?.rsplit_once("/crates/")?.1.split_once('/')?.0.to_owned());

    let metadata: Value =
        serde_json::from_str(&cargo(&["metadata", "--no-deps", "--format-version=1"])).unwrap();
    let mut parts_seen = BTreeSet::new();
    for package in metadata["packages"].as_array().unwrap() {
        // The binary and `xtask` are in no part, and may use all.
        if ["cachewright", "xtask"].contains(&package["name"].as_str().unwrap()) {
            continue;
        }
        let user = part_of(&package["manifest_path"]).unwrap();
        for dependency in package["dependencies"].as_array().unwrap() {
            if dependency["path"].is_string() {
                let is_allowed = part_of(&dependency["path"]).is_some_and(|used| allowed(&user, &used));
                assert!(is_allowed, "{} must not use {}", package["name"], dependency["name"]);
            }
        }
        parts_seen.insert(user);
    }
    assert_eq!(parts_seen.len(), parts.len());
}

#[test]
fn the_files_that_the_architecture_page_names_exist() {
    let top = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let page = std::fs::read_to_string(top.join("ARCHITECTURE.md")).unwrap();
    let paths: Vec<&str> = page.split('`').filter(|text| text.starts_with("crates/")).collect();
    assert!(paths.len() > 10);
    for path in paths {
        assert!(top.join(path).exists(), "{path}");
    }
}

/// Each package with its features that `cargo tree` reaches over these kinds of dependencies.
fn packages(edges: &str) -> BTreeSet<String> {
    let tree = cargo(&["tree", "--prefix=none", "--format={p} {f}", "--edges", edges]);
    tree.lines().map(|line| line.replace(" (*)", "")).collect()
}

/// The output of a cargo command in the workspace.
#[allow(clippy::unwrap_used, reason = "a helper of tests")]
fn cargo(args: &[&str]) -> String {
    let output = Command::new(env!("CARGO"))
        .args(args)
        .arg("--frozen")
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}
