//! `cachewright explain` for the entries of the catalog: its output and exit codes.

use std::path::Path;

use crate::support::cli::transcript;

macro_rules! snapshots {
    ($($name:ident: $args:expr;)+) => {$(
        #[test]
        fn $name() {
            insta::assert_snapshot!(transcript(Path::new("."), &$args));
        }
    )+};
}

snapshots! {
    a_directive: ["explain", "maxmemory-policy"];
    an_old_name_in_capitals: ["explain", "SLAVEOF", "--engine", "redis"];
    a_directive_that_changed: ["explain", "list-max-ziplist-size", "--engine", "redis"];
    one_version: ["explain", "activedefrag", "--engine", "valkey", "--version", "8.1"];
    a_secret: ["explain", "requirepass", "--version", "7.4"];
    derived: ["explain", "port"];
    a_setting_of_a_module: ["explain", "search-on-oom"];
    clamped: ["explain", "hz", "--engine", "redis"];
    a_sentinel_directive: ["explain", "down-after-milliseconds", "--engine", "redis"];
    a_renamed_sentinel_directive: ["explain", "sentinel master-reboot-down-after-period"];
    an_option_by_its_letter: ["explain", "-m"];
    an_option_that_changed: ["explain", "slab_chunk_max"];
    a_category: ["explain", "@dangerous", "--engine", "redis", "--version", "6.2"];
    a_subcommand: ["explain", "config|get"];
    a_rule: ["explain", "%R~"];
    a_part_of_a_name: ["explain", "maxmem"];
    a_typo: ["explain", "maxmemmory"];
    no_similar_name: ["explain", "qqqqqqqq"];
    not_in_this_version: ["explain", "io-threads-do-reads", "--engine", "valkey", "--version", "9.1"];
    no_such_version: ["explain", "--engine", "redis", "--version", "5.0"];
    all_of_redis_6_0: ["explain", "--engine", "redis", "--version", "6.0"];
    all_of_memcached: ["explain", "--engine", "memcached"];
}
