//! The output formats of `drift` for other programs: Prometheus metrics and GitHub annotations.

use std::collections::{BTreeMap, BTreeSet};

use super::{Fixture, server};

#[test]
#[ignore = "needs servers: run scripts/test"]
fn metrics_are_valid_and_zero_without_drift() {
    let server = server();
    let mut fixture = Fixture::start(server);
    fixture.servers[0].command(&["CONFIG", "SET", "hz", "20"]);

    let series = parse_prometheus_text(&fixture.drift(&["--format", "prometheus"]).out);
    // The value of a metric for the node with this index. `extra` has more labels, each after a comma.
    let metric = |name: &str, index: usize, extra: &str| {
        let node = fixture.node_name(index).replace("one/", "");
        series[&format!("{name}{{spec=\"drift\",deployment=\"one\",node=\"{node}\"{extra}}}")]
    };
    let differences =
        |index, class: &str| metric("cachewright_drift_differences", index, &format!(",class=\"{class}\""));
    assert_eq!((differences(0, "not-in-spec"), differences(1, "not-in-spec")), (1.0, 0.0));
    // The values are floats, so they are compared with a margin.
    for index in [0, 1] {
        for class in ["changed", "expected", "unreadable"] {
            assert!(differences(index, class).abs() < 0.5);
        }
        assert!((metric("cachewright_drift_node_checked", index, "") - 1.0).abs() < 0.5);
    }
    assert!(series["cachewright_drift_last_run_timestamp_seconds{spec=\"drift\"}"] > 1_700_000_000.0);

    // A node that is down has only one series, which says that it was not observed.
    let gone = fixture.servers.remove(1);
    gone.stop();
    let series = parse_prometheus_text(&fixture.drift(&["--format", "prometheus"]).out);
    let node = fixture.node_name(1).replace("one/", "");
    let stopped_series: Vec<(&String, &f64)> =
        series.iter().filter(|(name, _)| name.contains(&node)).collect();
    assert_eq!(stopped_series.len(), 1, "{stopped_series:?}");
    assert!(stopped_series[0].0.starts_with("cachewright_drift_node_checked") && *stopped_series[0].1 < 0.5);
}

/// Reads Prometheus's text format as strictly as its own parser, for the parts that are used here. Returns the value of
/// each series, by `NAME{LABELS}`.
fn parse_prometheus_text(text: &str) -> BTreeMap<String, f64> {
    assert!(text.ends_with('\n'));
    // `HELP NAME` and `TYPE NAME`.
    let mut headers = BTreeSet::new();
    let mut series = BTreeMap::new();
    let mut current_metric = "";
    for line in text.lines() {
        if let Some(header) = line.strip_prefix("# ") {
            let (kind, name_and_text) = header.split_once(' ').unwrap();
            let (name, _) = name_and_text.split_once(' ').unwrap();
            assert!(is_valid_name(name), "{line}");
            // Each metric once, HELP and TYPE before its samples, and all samples together.
            assert!(headers.insert(format!("{kind} {name}")), "{line}");
            current_metric = name;
            continue;
        }

        let (name, labels_and_value) = line.split_once('{').unwrap();
        assert_eq!(name, current_metric, "{line}");
        assert!(headers.contains(&format!("HELP {name}")) && headers.contains(&format!("TYPE {name}")));
        let value = skip_labels(labels_and_value).strip_prefix("} ").unwrap_or_else(|| panic!("{line}"));
        let (key, _) = line.rsplit_once(' ').unwrap();
        assert!(series.insert(key.to_owned(), value.parse().unwrap()).is_none(), "twice: {line}");
    }
    series
}

fn is_valid_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// Checks the labels at the start of `text`, such as `a="1",b="2"`, and returns what follows them.
fn skip_labels(mut text: &str) -> &str {
    loop {
        let (label, quoted) = text.split_once("=\"").unwrap();
        assert!(is_valid_name(label), "{text}");
        let mut is_escaped = false;
        let closing_quote = quoted.find(|c| {
            let is_end = c == '"' && !is_escaped;
            is_escaped = c == '\\' && !is_escaped;
            is_end
        });
        let after_label = &quoted[closing_quote.unwrap() + 1..];
        match after_label.strip_prefix(',') {
            Some(more_labels) => text = more_labels,
            None => return after_label,
        }
    }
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
    let lines = run.out.lines().filter(|line| !line.contains("title=vulnerable-version"));
    assert_eq!(lines.count(), 2, "{}", run.out);
}
