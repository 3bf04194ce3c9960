//! Output formats for other programs.

use std::collections::{BTreeMap, BTreeSet};

use super::{Fixture, server};

#[test]
#[ignore = "needs servers: run scripts/test"]
fn metrics_are_valid_and_zero_without_drift() {
    let server = server();
    let mut fixture = Fixture::start(server);
    fixture.servers[0].command(&["CONFIG", "SET", "hz", "20"]);
    let series = parse_prometheus_text(&fixture.drift(&["--format", "prometheus"]).out);
    let metric = |name: &str, index: usize, extra: &str| {
        let node = fixture.node_name(index).replace("one/", "");
        series[&format!("{name}{{spec=\"drift\",deployment=\"one\",node=\"{node}\"{extra}}}")]
    };
    let differences =
        |index, class: &str| metric("cachewright_drift_differences", index, &format!(",class=\"{class}\""));
    assert_eq!((differences(0, "not-in-spec"), differences(1, "not-in-spec")), (1.0, 0.0));
    for index in [0, 1] {
        for class in ["changed", "moved", "unreadable"] {
            assert!(differences(index, class).abs() < 0.5);
        }
        assert!((metric("cachewright_drift_node_observed", index, "") - 1.0).abs() < 0.5);
    }
    assert!(series["cachewright_drift_last_run_timestamp_seconds{spec=\"drift\"}"] > 1_700_000_000.0);
    let gone = fixture.servers.remove(1);
    gone.stop();
    let series = parse_prometheus_text(&fixture.drift(&["--format", "prometheus"]).out);
    let node = fixture.node_name(1).replace("one/", "");
    let stopped_series: Vec<(&String, &f64)> =
        series.iter().filter(|(name, _)| name.contains(&node)).collect();
    assert_eq!(stopped_series.len(), 1, "{stopped_series:?}");
    assert!(stopped_series[0].0.starts_with("cachewright_drift_node_observed") && *stopped_series[0].1 < 0.5);
}

/// Reads Prometheus's text format as strictly as its own parser, for the parts that are used here.
fn parse_prometheus_text(text: &str) -> BTreeMap<String, f64> {
    assert!(text.ends_with('\n'));
    let mut known = BTreeSet::new();
    let mut series = BTreeMap::new();
    let is_name = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
            && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
    };
    let mut current = String::new();
    for line in text.lines() {
        if let Some(rest) = line.strip_prefix("# ") {
            let (kind, rest) = rest.split_once(' ').unwrap();
            let (name, _) = rest.split_once(' ').unwrap();
            assert!(is_name(name), "{line}");
            // Each metric once, HELP and TYPE before its samples, and all samples together.
            assert!(known.insert(format!("{kind} {name}")), "{line}");
            name.clone_into(&mut current);
            continue;
        }
        let end = line.find('{').unwrap();
        let name = &line[..end];
        assert_eq!(name, current, "{line}");
        assert!(known.contains(&format!("HELP {name}")) && known.contains(&format!("TYPE {name}")));
        let mut rest = &line[end + 1..];
        loop {
            let (label, after) = rest.split_once("=\"").unwrap();
            assert!(is_name(label), "{line}");
            let mut escaped = false;
            let close = after.find(|c| {
                let ends = c == '"' && !escaped;
                escaped = c == '\\' && !escaped;
                ends
            });
            rest = &after[close.unwrap() + 1..];
            match rest.strip_prefix(',') {
                Some(extra) => rest = extra,
                None => break,
            }
        }
        let value = rest.strip_prefix("} ").unwrap_or_else(|| panic!("{line}"));
        let (key, _) = line.rsplit_once(' ').unwrap();
        assert!(series.insert(key.to_owned(), value.parse().unwrap()).is_none(), "twice: {line}");
    }
    series
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn annotations_are_at_the_lines_of_the_spec() {
    let server = server();
    let fixture = Fixture::start(server);
    fixture.servers[0].command(&["CONFIG", "SET", "maxmemory", "2gb"]);
    let text = std::fs::read_to_string(fixture.spec_path()).unwrap();
    let line = 1 + text.lines().position(|line| line.starts_with("maxmemory =")).unwrap();
    let run = fixture.drift(&["--format", "github"]);
    let first = run.out.lines().next().unwrap();
    let file = fixture.spec_path().display().to_string();
    assert!(first.starts_with(&format!("::error file={file},line={line},col=")), "{first}");
    assert!(
        first.contains("title=drifted::")
            && first.contains("/a-")
            && first.contains("maxmemory: wanted 1gb, live 2gb"),
        "{first}"
    );
    let lines = run.out.lines().filter(|line| !line.contains("title=exposed-version"));
    assert_eq!(lines.count(), 2, "{}", run.out);
}
