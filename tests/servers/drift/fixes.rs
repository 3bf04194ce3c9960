//! Runs the commands that the binary suggests, exactly as printed.

use std::process::Command;

use crate::support::cli::{cachewright, combined};
use crate::support::servers::Server;
use crate::support::site::Site;
use crate::support::tools::tool;

/// The file of a site's spec, with the layer that gives every node a directory.
pub(crate) const SPEC: &str = "on-this-machine.toml";

/// The variables with passwords in the specs of these tests.
const VARIABLES: [&str; 10] =
    ["P", "M", "ADMIN", "OLD", "NEW", "S", "REPLICA", "SENTINEL", "WATCH", "OBSERVER"];

/// The suggested commands for a site, as shell lines.
pub(crate) fn suggested(site: &Site, args: &[&str]) -> Vec<String> {
    let report = report(site, args);
    commands(&report).unwrap_or_else(|| panic!("{report}"))
}

/// The commands to run after checking the clients, with the command that lists them.
pub(crate) fn after_check(site: &Site, args: &[&str]) -> Vec<String> {
    let report = report(site, args);
    let texts = fixes(&report, "by-hand").unwrap_or_else(|| panic!("{report}"));
    let parts = texts.iter().filter_map(|text| text.split_once("\nthen run:\n"));
    let lines = parts.flat_map(|(check, then)| check.lines().skip(1).chain(then.lines()));
    lines.map(str::to_owned).collect()
}

fn report(site: &Site, args: &[&str]) -> String {
    let mut cli = with_passwords(cachewright());
    cli.arg("drift").arg(site.root().join(SPEC)).args(["--format", "json"]).args(args);
    String::from_utf8(cli.output().unwrap().stdout).unwrap()
}

/// The commands in a report as JSON.
pub(crate) fn commands(report: &str) -> Option<Vec<String>> {
    fixes(report, "command")
}

/// The fixes of a kind in a report as JSON.
fn fixes(report: &str, kind: &str) -> Option<Vec<String>> {
    let report: serde_json::Value = serde_json::from_str(report).ok()?;
    let nodes = report["nodes"].as_array()?.iter();
    let differences = nodes.flat_map(|node| node["differences"].as_array().into_iter().flatten());
    let fixes = differences.map(|change| &change["fix"]).filter(|fix| fix["kind"] == kind);
    fixes.map(|fix| fix["text"].as_str().map(str::to_owned)).collect()
}

/// Runs printed lines with the client of a server.
#[track_caller]
pub(crate) fn run(server: &Server, lines: &str) {
    let dir = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(tool("busybox"), dir.path().join("nc")).unwrap();
    let programs = server.binary.parent().unwrap().display();
    let path = format!("{programs}:{}:/usr/bin:/bin", dir.path().display());
    let mut shell = with_passwords(Command::new("sh"));
    let output = shell.arg("-c").arg(lines).env("PATH", path).output().unwrap();
    let printed = combined(&output);
    assert!(output.status.success(), "{server}: {lines}: {printed}");
    assert!(
        !["ERR", "NOAUTH", "NOPERM", "WRONGPASS"].iter().any(|word| printed.contains(word)),
        "{lines}: {printed}"
    );
}

fn with_passwords(mut command: Command) -> Command {
    command.env_remove("REDISCLI_AUTH");
    command.envs(VARIABLES.map(|name| (name, format!("secret-of-env:{name}"))));
    command
}
