//! Adds the commit to `--version`, and links debug builds for Linux at a fixed address.

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let version = env!("CARGO_PKG_VERSION");
    match commit() {
        Some(commit) => println!("cargo::rustc-env=CACHEWRIGHT_VERSION={version} ({commit})"),
        None => println!("cargo::rustc-env=CACHEWRIGHT_VERSION={version}"),
    }

    // An unoptimized binary has 330,000 addresses that the loader would otherwise patch at each start, and the tests
    // start it thousands of times. Releases stay position-independent.
    let is_debug = env::var("PROFILE").is_ok_and(|profile| profile == "debug");
    if is_debug && env::var("TARGET").is_ok_and(|target| target.ends_with("-linux-gnu")) {
        println!("cargo::rustc-link-arg=-no-pie");
    }
}

/// The short hash and the date of the checked-out commit. `None` without git, or outside a checkout.
fn commit() -> Option<String> {
    // A new commit or a checkout changes one of these.
    for name in ["HEAD", "refs/heads", "reftable"] {
        let path = git(&["rev-parse", "--git-path", name])?;
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    git(&["log", "-1", "--no-show-signature", "--abbrev=8", "--format=%h %cs"])
}

fn git(args: &[&str]) -> Option<String> {
    // Without `--git-dir`, unpacked sources would get the commit of a repository around them.
    let output = Command::new("git").arg("--git-dir=.git").args(args).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
