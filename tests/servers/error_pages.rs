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

#[test]
fn a_log_on_standard_input_leads_to_the_pages_of_all_its_errors() {
    let log = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&log, b"starting \xff\nError: getaddrinfo ENOTFOUND redis\n  at main\nNOAUTH Authentication required.\nbye\n").unwrap();
    let page = capture(cachewright().args(["explain", "-"]).stdin(log.reopen().unwrap())).out;
    assert!(page.starts_with("# NOAUTH\n"), "{page}");
    assert!(page.lines().last().unwrap().starts_with("- `cachewright explain unknown-host`"), "{page}");
}
