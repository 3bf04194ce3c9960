//! Checks of the repository itself.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use cachewright_test_servers::files::tree;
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

/// ARCHITECTURE.md has the order. Files import most types from the top of the crate, so a name stands for its directory.
#[test]
fn each_directory_of_model_only_uses_those_before_it() {
    const ORDER: [&str; 5] = ["spec", "server", "declared", "analysis", "lower"];
    let src = Path::new(env!("CARGO_MANIFEST_DIR")).join("../crates/compiler/model/src");
    let words = |text: &str| -> BTreeSet<String> {
        text.split(|c: char| !c.is_alphanumeric() && c != '_')
            .filter(|word| !word.is_empty())
            .map(str::to_owned)
            .collect()
    };
    // What each directory gives to the top of the crate: its name, its public modules, and its exported types.
    let exports = ORDER.map(|dir| {
        let text = std::fs::read_to_string(src.join(dir).join("mod.rs")).unwrap();
        let mut names = BTreeSet::from([dir.to_owned()]);
        for statement in
            text.split(';').filter_map(|statement| statement.rsplit_once("\npub").map(|(_, rest)| rest))
        {
            let is_module = statement.starts_with(" mod ");
            let is_export = |word: &String| {
                if is_module {
                    word != "mod"
                } else {
                    statement.contains("use self::") && word.starts_with(char::is_uppercase)
                }
            };
            names.extend(words(statement).into_iter().filter(is_export));
        }
        names
    });
    assert!(exports[2].contains("Deployment") && exports[3].contains("failover"));
    for (index, dir) in ORDER.iter().enumerate() {
        for (path, bytes) in tree(&src.join(dir)).into_iter().filter(|(path, _)| {
            path.extension().is_some_and(|end| end == "rs") && !path.ends_with("tests.rs")
        }) {
            let text = String::from_utf8(bytes).unwrap();
            let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
            for import in code.split("use crate::").skip(1).filter_map(|rest| rest.split(';').next()) {
                let first = if import.starts_with('{') { import } else { import.split("::").next().unwrap() };
                let is_later = |name: &String| {
                    exports[..=index].iter().all(|names| !names.contains(name))
                        && exports[index + 1..].iter().any(|names| names.contains(name))
                };
                let later: Vec<String> = words(first).into_iter().filter(is_later).collect();
                assert!(later.is_empty(), "{dir}/{} uses {later:?}", path.display());
            }
        }
    }
}
