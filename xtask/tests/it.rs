//! Checks of the repository itself.

use std::collections::BTreeSet;
use std::process::Command;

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

/// Each package with its features that `cargo tree` reaches over these kinds of dependencies.
#[allow(clippy::unwrap_used, reason = "a helper of tests")]
fn packages(edges: &str) -> BTreeSet<String> {
    let output = Command::new(env!("CARGO"))
        .args(["tree", "--frozen", "--prefix=none", "--format={p} {f}", "--edges", edges])
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/.."))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap().lines().map(|line| line.replace(" (*)", "")).collect()
}
