//! Changes every setting on a running server, one after the other.

use std::collections::BTreeMap;

use cachewright::change::Subject;
use cachewright::servers::catalog::{Directive, Owner, Shown, directives};

use super::fixes;
use super::mutate::candidates;
use super::observed::{How, declared, differences, drift, render};
use crate::support::site::Site;

use crate::support::port::Port;
use crate::support::running::Running;
use crate::support::servers::{Server, Servers};

const NODE: &str = "one/a";

/// The results for one server.
#[derive(Debug, Default)]
struct Tally {
    tried: usize,
    /// Reverted by suggested commands.
    fixed: usize,
    missed: Vec<String>,
    extra: Vec<String>,
    /// The server accepted no other value.
    refused: Vec<String>,
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn every_changed_setting_is_reported_alone() {
    let mut wrong = 0;
    for server in Servers::redis_and_valkey() {
        let tally = try_all(server);
        println!(
            "{server}: {} settings changed alone, {} fixed by suggested commands, {} missed, {} extra, {} not to be changed",
            tally.tried,
            tally.fixed,
            tally.missed.len(),
            tally.extra.len(),
            tally.refused.len()
        );
        tally.missed.iter().for_each(|story| println!("    missed: {story}"));
        tally.extra.iter().for_each(|story| println!("    extra: {story}"));
        println!("    not to be changed: {}", tally.refused.join(", "));
        wrong += tally.missed.len() + tally.extra.len();

        assert!(tally.fixed * 2 > tally.tried, "{server}: few commands are suggested");
    }
    assert_eq!(wrong, 0);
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
        declared(server)
    )
}

/// A server and its site.
struct Stage {
    site: Site,
    running: Running,
    port: Port,
}

fn start(server: &'static Server) -> Stage {
    let port = Port::reserve();
    let site = render(&spec(server, port.number()));
    let deployment = &site.model.deployments[0];
    let launch = site.launch(server, deployment, &deployment.nodes[0]).login(None, "secret-of-env:P");
    let running = launch.start();
    Stage { site, running, port }
}

fn try_all(server: &'static Server) -> Tally {
    let stage = start(server);
    assert_eq!(differences(&stage.site, &How::default()), [""; 0], "{server}, fresh");
    let mut tally = Tally::default();
    let mut all = Vec::new();
    let mut connection = stage.running.connect().unwrap();
    for directive in directives(stage.site.model.deployments[0].target.engine) {
        let Some(facts) = directive.at(server.catalog_version()) else { continue };
        let shown = matches!(facts.shown, Shown::Listed | Shown::ByAlias | Shown::ByExactName);
        if !facts.runtime || !shown || directive.owner == Owner::Server {
            continue;
        }
        let Some(before) = get(&mut connection, facts.name) else { continue };
        let mut set = |name: &str, value: &str| {
            redis::cmd("CONFIG").arg("SET").arg(name).arg(value).query::<()>(&mut connection)
        };
        let mut changed = None;
        let mut words = Vec::new();
        for candidate in others(directive, facts, &before) {
            match set(facts.name, &candidate) {
                Err(error) => words.push(error.to_string()),
                Ok(()) => {
                    changed = Some(candidate);
                    break;
                }
            }
        }
        let Some(changed) = changed else {
            tally.refused.push(format!("{} ({})", facts.name, words.first().map_or("", String::as_str)));
            continue;
        };
        tally.tried += 1;
        let story = format!("{} {before:?} -> {changed:?}", facts.name);
        check(&stage, facts.name, &changed, &story, &mut tally);
        if facts.name == "port" {
            drop(connection);
            let moved = format!("127.0.0.1:{changed}");
            let client = redis::Client::open(format!("redis://:secret-of-env%3AP@{moved}/")).unwrap();
            connection = client.get_connection().unwrap();
            redis::cmd("CONFIG").arg("SET").arg("port").arg(&before).query::<()>(&mut connection).unwrap();
            drop(connection);
            connection = stage.running.connect().unwrap();
        } else {
            set(facts.name, &before).unwrap_or_else(|error| panic!("{story}, and back: {error}"));
        }
        for extra in differences(&stage.site, &How::default()) {
            tally.extra.push(format!("{story}, and back: {extra}"));
        }
        all.push((facts.name, changed));
    }
    tally.fixed = fix_all(&stage, &all);
    tally
}

/// Settings that would make the server unreachable, or affect things outside its folder.
const ALONE: [&str; 6] = ["bind", "dbfilename", "dir", "port", "requirepass", "watchdog-period"];

/// Changes all settings at once and runs every suggested command: each fixes one. Returns their number.
fn fix_all(stage: &Stage, all: &[(&str, String)]) -> usize {
    let (server, differences) = (stage.running.server(), || differences(&stage.site, &How::default()));
    for (name, value) in all.iter().filter(|(name, _)| !ALONE.contains(name)) {
        stage.running.command(&["CONFIG", "SET", name, value]);
    }
    let before = differences();
    let lines = fixes::suggested(&stage.site, &[]);
    fixes::run(server, &lines.join("\n"));
    let after = differences();
    assert_eq!(after.len() + lines.len(), before.len(), "{server}: {after:#?}\n{lines:#?}");
    lines.len()
}

/// The value of a setting.
fn get(connection: &mut redis::Connection, name: &str) -> Option<String> {
    let rows: Vec<String> = redis::cmd("CONFIG").arg("GET").arg(name).query(connection).unwrap();
    rows.into_iter().nth(1)
}

/// Values other than the current one.
fn others(directive: &Directive, facts: &cachewright::servers::catalog::Facts, now: &str) -> Vec<String> {
    if directive.name == "port" {
        return vec![Port::reserve().number().to_string()];
    }
    candidates(facts, now)
}

/// Whether exactly this setting is reported.
fn check(stage: &Stage, name: &str, value: &str, story: &str, tally: &mut Tally) {
    let mut how = How::default();
    match name {
        "requirepass" => how.login = Some((None, value.to_owned())),
        "port" => {
            let at = format!("127.0.0.1:{}", stage.port.number());
            how.via = BTreeMap::from([(at, format!("127.0.0.1:{value}").parse().unwrap())]);
        }
        _ => {}
    }
    let outcome = drift(&stage.site, &how).remove(NODE).unwrap();
    let differences = match outcome {
        Ok(differences) => differences,
        Err(error) => {
            tally.missed.push(format!("{story}: {error}"));
            return;
        }
    };
    let is_it = |subject: &Subject| *subject == Subject::Setting(name.to_owned());
    if !differences.iter().any(|one| is_it(&one.subject) && one.class.is_drift()) {
        tally.missed.push(story.to_owned());
    }
    // A server without replicas that waits for some refuses all writes, and only this setting causes that.
    let refuses = name == "min-replicas-to-write";
    if refuses && !differences.iter().any(|one| one.subject == Subject::State) {
        tally.missed.push(format!("{story}: it refuses writes"));
    }
    let follows = |subject: &Subject| refuses && *subject == Subject::State;
    for extra in differences.iter().filter(|one| !is_it(&one.subject) && !follows(&one.subject)) {
        tally.extra.push(format!("{story}: {} {} -> {}", extra.subject, extra.wanted, extra.live));
    }
}
