//! The Prometheus text format, for the textfile collector of the node exporter.

use std::fmt::Write as _;

/// Writes the two lines that precede the series of a gauge.
pub fn gauge_header(out: &mut String, name: &str, help: &str) {
    let _ = writeln!(out, "# HELP {name} {help}\n# TYPE {name} gauge");
}
