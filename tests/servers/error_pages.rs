//! `explain` finds the page for an error message of a real server.

use crate::support::cli::{cachewright, capture};

/// tests/data/error-lines.tsv has lines that the test servers have printed.
#[test]
fn real_lines_lead_to_their_pages() {
    for row in include_str!("../data/error-lines.tsv").lines() {
        let (name, line) = row.split_once('\t').unwrap();
        let page = capture(cachewright().args(["explain", line])).out;
        assert_eq!(page.lines().next(), Some(format!("# {name}").as_str()), "{line}");
    }
}
