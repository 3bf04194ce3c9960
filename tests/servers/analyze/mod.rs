//! Tests `analyze` on real servers that are driven into each state, and the graph, monitoring and MCP integrations.

mod alerts;
mod integrations;
mod judge;
mod keys;
mod lints;
mod metrics;
mod one_url;
mod outsiders;
mod problems;
mod recommendations;

use std::process::Command;
use std::thread;

use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::Engine;
use cachewright_test_servers::wait;
use serde_json::Value;

use crate::support::cli::cachewright;

fn cachewright_with_args(args: &[&str]) -> Command {
    let mut command = cachewright();
    command.args(args);
    command
}

/// The `--url=…` argument for a server.
fn url_arg(instance: &RunningServer) -> String {
    let scheme = if instance.server().engine == Engine::Memcached { "memcached" } else { "redis" };
    format!("--url={scheme}://{}", instance.socket_addr())
}

/// Runs `cachewright analyze`, and returns its exit code and the JSON report of the first deployment.
fn analyze(args: &[&str]) -> (i32, Value) {
    let output =
        cachewright_with_args(&["analyze", "--for=200ms", "--format=json"]).args(args).output().unwrap();
    let document = serde_json::from_slice::<Value>(&output.stdout);
    let mut document = document.unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&output.stderr)));
    (output.status.code().unwrap(), document["deployments"][0].take())
}

/// The problems and recommendations in the report of one deployment.
fn findings(result: &Value) -> impl Iterator<Item = &Value> {
    ["problems", "recommendations"].into_iter().flat_map(|list| result[list].as_array().unwrap())
}

/// Repeats `analyze` with these arguments until a finding of `rule` has `text` in its JSON. Returns the exit code.
#[track_caller]
fn assert_fires_with(args: &[&str], rule: &str, text: &str) -> i32 {
    let found = wait::try_until(wait::HANG_TIMEOUT, || {
        let (code, result) = analyze(args);
        findings(&result)
            .any(|finding| finding["rule"] == rule && finding.to_string().contains(text))
            .then_some(code)
    });
    found.unwrap_or_else(|| panic!("no {rule} with `{text}`: {:#}", analyze(args).1))
}

/// Like [`assert_fires_with`], for the URL of one server.
#[track_caller]
fn assert_fires(instance: &RunningServer, rule: &str, text: &str) -> i32 {
    assert_fires_with(&[&url_arg(instance)], rule, text)
}

/// Waits until `analyze` exits with 0, and has no findings except those of the configuration rules of `check`.
#[track_caller]
fn assert_healthy(instance: &RunningServer) {
    let url = url_arg(instance);
    let healthy = wait::try_until(wait::HANG_TIMEOUT, || {
        let (code, result) = analyze(&[&url]);
        let is_healthy = code == 0 && findings(&result).all(|finding| finding["category"] == "configuration");
        is_healthy.then_some(())
    });
    assert!(healthy.is_some(), "{:#}", analyze(&[&url]).1);
}

/// Pipelines `command` `times` times, with `#` replaced by the iteration number.
fn run_repeatedly(instance: &RunningServer, times: u32, command: &str) {
    let mut commands = redis::pipe();
    for number in 0..times {
        commands
            .add_command(redis::Cmd::new())
            .arg(command.replace('#', &number.to_string()).split(' ').collect::<Vec<_>>());
    }
    commands.exec(&mut instance.connect().unwrap()).unwrap();
}

/// Sends a command whose arguments are separated by spaces.
fn run(instance: &RunningServer, command: &str) {
    instance.command(&command.split(' ').collect::<Vec<_>>());
}

/// Runs `test` on another thread, and calls `load` again and again until `test` has finished.
fn under_load(mut load: impl FnMut(), test: impl FnOnce() + Send) {
    thread::scope(|scope| {
        let test = scope.spawn(test);
        while !test.is_finished() {
            load();
        }
    });
}

/// Writes `shop.toml`, a spec for this server with `extra` appended. Returns its directory and its path.
fn spec_for(instance: &RunningServer, extra: &str) -> (tempfile::TempDir, String) {
    let dir = tempfile::tempdir().unwrap();
    let engine = instance.server().engine.name();
    let version = instance.server().version;
    let port = instance.port();
    let text = format!(
        "format = 1\nname = \"shop\"\nhosts.a.address = \"127.0.0.1\"\n[{engine}.pages]\nversion = \"{version}\"\n\
         topology = \"standalone\"\nhosts = [\"a\"]\nport = {port}\n{extra}"
    );
    let path = dir.path().join("shop.toml");
    std::fs::write(&path, text).unwrap();
    (dir, path.display().to_string())
}
