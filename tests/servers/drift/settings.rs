//! Changes every setting on a running server, one after the other.

use std::collections::BTreeMap;

use cachewright_change::Subject;
use cachewright_servers::catalog::{ConfigGetVisibility, Directive, SettingOwner, directives};
use cachewright_test_fleets::local_fleet::LocalFleet;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Server, Servers};

use super::fixes;
use super::fixture::{DriftOptions, differences, drift, render, version_and_build};
use super::mutate::candidates;

const NODE: &str = "one/a";

/// The results for one server.
#[derive(Debug, Default)]
struct Stats {
    tried: usize,
    /// Reverted by suggested commands.
    fixed: usize,
    missed: Vec<String>,
    false_positives: Vec<String>,
    /// The server accepted no other value.
    refused: Vec<String>,
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn every_changed_setting_is_reported_alone() {
    let mut failures = 0;
    for server in Servers::redis_and_valkey() {
        let stats = change_each_setting(server);
        println!(
            "{server}: {} settings changed alone, {} fixed by suggested commands, {} missed, {} extra, {} not to be changed",
            stats.tried,
            stats.fixed,
            stats.missed.len(),
            stats.false_positives.len(),
            stats.refused.len()
        );
        stats.missed.iter().for_each(|details| println!("    missed: {details}"));
        stats.false_positives.iter().for_each(|details| println!("    extra: {details}"));
        println!("    not to be changed: {}", stats.refused.join(", "));
        failures += stats.missed.len() + stats.false_positives.len();

        assert!(stats.fixed * 2 > stats.tried, "{server}: few commands are suggested");
    }
    assert_eq!(failures, 0);
}

fn spec(server: &Server, port: u16) -> String {
    let engine = server.engine.name();
    let protected =
        if server.catalog_version().major >= 7 { "enable-protected-configs = true\n" } else { "" };
    format!(
        "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
         [{engine}.one]\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = {port}\n{}\
         [{engine}.one.config]\nmaxmemory = \"1gb\"\nmaxclients = 500\nrequirepass = {{ env = \"P\" }}\n\
         masterauth = {{ env = \"M\" }}\n{protected}",
        version_and_build(server)
    )
}

/// A running server and the rendered spec that it was started from.
struct Fixture {
    fleet: LocalFleet,
    instance: RunningServer,
    port: Port,
}

fn start(server: &'static Server) -> Fixture {
    let port = Port::reserve();
    let fleet = render(&spec(server, port.number()));
    let deployment = &fleet.model.deployments[0];
    let launch = fleet.launch(server, deployment, &deployment.nodes[0]).login(None, "secret-of-env:P");
    let instance = launch.start();
    Fixture { fleet, instance, port }
}

fn change_each_setting(server: &'static Server) -> Stats {
    let fixture = start(server);
    assert_eq!(differences(&fixture.fleet, &DriftOptions::default()), [""; 0], "{server}, fresh");
    let mut stats = Stats::default();
    let mut changed_settings = Vec::new();
    let mut connection = fixture.instance.connect().unwrap();
    for directive in directives(fixture.fleet.model.deployments[0].target.engine) {
        let Some(facts) = directive.at(server.catalog_version()) else { continue };
        let shown = matches!(
            facts.shown,
            ConfigGetVisibility::Listed | ConfigGetVisibility::ByAlias | ConfigGetVisibility::ByExactName
        );
        if !facts.runtime || !shown || directive.owner == SettingOwner::Server {
            continue;
        }
        let Some(before) = config_get(&mut connection, facts.name) else { continue };
        let mut config_set = |name: &str, value: &str| {
            redis::cmd("CONFIG").arg("SET").arg(name).arg(value).query::<()>(&mut connection)
        };
        let mut changed = None;
        let mut errors = Vec::new();
        for candidate in other_values(directive, facts, &before) {
            match config_set(facts.name, &candidate) {
                Err(error) => errors.push(error.to_string()),
                Ok(()) => {
                    changed = Some(candidate);
                    break;
                }
            }
        }
        let Some(changed) = changed else {
            stats.refused.push(format!("{} ({})", facts.name, errors.first().map_or("", String::as_str)));
            continue;
        };
        stats.tried += 1;
        let details = format!("{} {before:?} -> {changed:?}", facts.name);
        check_reported_alone(&fixture, facts.name, &changed, &details, &mut stats);
        if facts.name == "port" {
            drop(connection);
            let moved = format!("127.0.0.1:{changed}");
            let client = redis::Client::open(format!("redis://:secret-of-env%3AP@{moved}/")).unwrap();
            connection = client.get_connection().unwrap();
            redis::cmd("CONFIG").arg("SET").arg("port").arg(&before).query::<()>(&mut connection).unwrap();
            drop(connection);
            connection = fixture.instance.connect().unwrap();
        } else {
            config_set(facts.name, &before).unwrap_or_else(|error| panic!("{details}, and back: {error}"));
        }
        for extra in differences(&fixture.fleet, &DriftOptions::default()) {
            stats.false_positives.push(format!("{details}, and back: {extra}"));
        }
        changed_settings.push((facts.name, changed));
    }
    stats.fixed = fix_all(&fixture, &changed_settings);
    stats
}

/// Settings that would make the server unreachable, or affect things outside its directory.
const DISRUPTIVE: [&str; 6] = ["bind", "dbfilename", "dir", "port", "requirepass", "watchdog-period"];

/// Changes all settings at once and runs every suggested command: each fixes one. Returns their number.
fn fix_all(fixture: &Fixture, changed_settings: &[(&str, String)]) -> usize {
    let (server, differences) =
        (fixture.instance.server(), || differences(&fixture.fleet, &DriftOptions::default()));
    for (name, value) in changed_settings.iter().filter(|(name, _)| !DISRUPTIVE.contains(name)) {
        fixture.instance.command(&["CONFIG", "SET", name, value]);
    }
    let before = differences();
    let lines = fixes::suggested(&fixture.fleet, &[]);
    fixes::run(server, &lines.join("\n"));
    let after = differences();
    assert_eq!(after.len() + lines.len(), before.len(), "{server}: {after:#?}\n{lines:#?}");
    lines.len()
}

/// The value of a setting.
fn config_get(connection: &mut redis::Connection, name: &str) -> Option<String> {
    let rows: Vec<String> = redis::cmd("CONFIG").arg("GET").arg(name).query(connection).unwrap();
    rows.into_iter().nth(1)
}

/// Values other than the current one.
fn other_values(
    directive: &Directive,
    facts: &cachewright_servers::catalog::DirectiveFacts,
    current: &str,
) -> Vec<String> {
    if directive.name == "port" {
        return vec![Port::reserve().number().to_string()];
    }
    candidates(facts, current)
}

/// Records in `stats` if drift misses this setting or reports anything else.
fn check_reported_alone(fixture: &Fixture, name: &str, value: &str, details: &str, stats: &mut Stats) {
    let mut options = DriftOptions::default();
    match name {
        "requirepass" => options.login = Some((None, value.to_owned())),
        "port" => {
            let address = format!("127.0.0.1:{}", fixture.port.number());
            options.via = BTreeMap::from([(address, format!("127.0.0.1:{value}").parse().unwrap())]);
        }
        _ => {}
    }
    let outcome = drift(&fixture.fleet, &options).remove(NODE).unwrap();
    let differences = match outcome {
        Ok(differences) => differences,
        Err(error) => {
            stats.missed.push(format!("{details}: {error}"));
            return;
        }
    };
    let matches = |subject: &Subject| *subject == Subject::Setting(name.to_owned());
    if !differences.iter().any(|change| matches(&change.subject) && change.class.is_drift()) {
        stats.missed.push(details.to_owned());
    }
    // A server without replicas that waits for some refuses all writes, and only this setting causes that.
    let refuses = name == "min-replicas-to-write";
    if refuses && !differences.iter().any(|change| change.subject == Subject::State) {
        stats.missed.push(format!("{details}: it refuses writes"));
    }
    let is_side_effect = |subject: &Subject| refuses && *subject == Subject::State;
    for extra in
        differences.iter().filter(|change| !matches(&change.subject) && !is_side_effect(&change.subject))
    {
        stats
            .false_positives
            .push(format!("{details}: {} {} -> {}", extra.subject, extra.wanted, extra.live));
    }
}
