//! `cachewright catalog` on the command line: its output and exit codes.

use std::path::Path;
use std::process::Output;

use crate::support::cli::{cachewright, transcript};

fn run(args: &[&str]) -> Output {
    cachewright().args(args).output().unwrap()
}

macro_rules! snapshots {
    ($($name:ident: $args:expr;)+) => {$(
        #[test]
        fn $name() {
            insta::assert_snapshot!(transcript(Path::new("."), &$args));
        }
    )+};
}

snapshots! {
    a_directive: ["catalog", "maxmemory-policy"];
    an_old_name_in_capitals: ["catalog", "SLAVEOF", "--engine", "redis"];
    a_directive_that_changed: ["catalog", "list-max-ziplist-size", "--engine", "redis"];
    one_version: ["catalog", "activedefrag", "--engine", "valkey", "--version", "8.1"];
    a_secret: ["catalog", "requirepass", "--version", "7.4"];
    derived: ["catalog", "port"];
    clamped: ["catalog", "hz", "--engine", "redis"];
    a_sentinel_directive: ["catalog", "down-after-milliseconds", "--engine", "redis"];
    a_renamed_sentinel_directive: ["catalog", "sentinel master-reboot-down-after-period"];
    an_option_by_its_letter: ["catalog", "-m"];
    an_option_that_changed: ["catalog", "slab_chunk_max"];
    a_category: ["catalog", "@dangerous", "--engine", "redis", "--version", "6.2"];
    a_subcommand: ["catalog", "config|get"];
    a_rule: ["catalog", "%R~"];
    a_part_of_a_name: ["catalog", "maxmem"];
    a_typo: ["catalog", "maxmemmory"];
    no_similar_name: ["catalog", "qqqqqqqq"];
    not_in_this_version: ["catalog", "io-threads-do-reads", "--engine", "valkey", "--version", "9.1"];
    no_such_version: ["catalog", "--engine", "redis", "--version", "5.0"];
    all_of_redis_6_0: ["catalog", "--engine", "redis", "--version", "6.0"];
    all_of_memcached: ["catalog", "--engine", "memcached"];
}

#[test]
fn the_default_version_is_printed() {
    let output = run(&["catalog"]);
    assert!(output.status.success());
    let printed = String::from_utf8(output.stderr).unwrap();
    assert!(printed.starts_with("Redis 8.12; ") && printed.lines().count() == 1, "{printed}");
    let valkey = run(&["catalog", "--version", "8.1"]);
    assert!(String::from_utf8(valkey.stderr).unwrap().starts_with("Valkey 8.1; "));
}

#[test]
fn listed_names_have_a_page() {
    for engine in ["redis", "valkey", "memcached"] {
        let list = String::from_utf8(run(&["catalog", "--engine", engine]).stdout).unwrap();
        let names = list.lines().skip(1).filter(|line| !line.starts_with('#') && !line.is_empty());
        // Each run takes some milliseconds, so test only every seventh name.
        for name in names.filter_map(|line| line.split(' ').next()).step_by(7) {
            let output = run(&["catalog", name, "--engine", engine]);
            assert!(output.status.success(), "{engine} {name}");
        }
    }
}
