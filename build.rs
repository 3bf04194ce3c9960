//! Links debug builds for Linux at a fixed address. Releases stay position-independent.
//!
//! An unoptimized binary has 330,000 addresses that the loader would otherwise patch at each start, and the tests start
//! it thousands of times.

use std::env;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is_debug = env::var("PROFILE").is_ok_and(|profile| profile == "debug");
    if is_debug && env::var("TARGET").is_ok_and(|target| target.ends_with("-linux-gnu")) {
        println!("cargo::rustc-link-arg=-no-pie");
    }
}
