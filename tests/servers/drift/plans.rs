//! Checks that diffs are correct, by changing every setting in the spec. Live changes are applied to a real server,
//! which must then have no drift from the new spec; the server must refuse changes that need a restart. After all
//! live changes, the server must be the same as one restarted with the new files.

use std::sync::Arc;

use cachewright_change::{Action, Change, Subject};
use cachewright_diagnostic::Diagnostics;
use cachewright_diff::DiffSide;
use cachewright_model::{Checked, Model, Origin, Setting, SettingValue};
use cachewright_platforms::render_all;
use cachewright_render::{Artifact, RenderOptions};
use cachewright_servers::catalog::{ConfigGetVisibility, Directive, SettingOwner, directives};
use cachewright_servers::value::parse_config_get;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Server, Servers, in_parallel};

use super::fixture::{DriftOptions, differences, render, standalone_spec};
use super::mutate::candidates;

/// Settings that send signals, the port that these tests use, and the data directory, whose files must move first.
const EXCLUDED: [&str; 3] = ["dir", "port", "watchdog-period"];

/// Settings that need a certificate, or a build feature that no package has.
const UNAVAILABLE: [&str; 6] =
    ["activedefrag", "rdma-bind", "rdma-port", "tls-cluster", "tls-port", "tls-replication"];

/// A spec and its files.
struct Spec {
    model: Checked<Model>,
    files: Vec<Artifact>,
}

impl Spec {
    fn new(model: Model) -> Self {
        let model = Checked::new(model, &Diagnostics::default()).unwrap();
        let files = render_all(&model, &RenderOptions::default()).unwrap();
        Spec { model, files }
    }

    /// The spec with these settings.
    fn with_settings(&self, settings: &[Setting]) -> Self {
        let mut model: Model = (*self.model).clone();
        let deployment = &mut model.deployments[0];
        for setting in settings {
            deployment.nodes[0].overrides.remove(&setting.name);
            Arc::make_mut(&mut deployment.shared_settings).set(setting.clone());
        }
        Spec::new(model)
    }

    /// The changes from this spec to `new`, except those to rendered files and stored data.
    fn changes_to(&self, new: &Spec) -> Vec<Change> {
        let [old, new] = [self, new].map(|spec| DiffSide { model: &spec.model, files: &spec.files });
        let nodes = cachewright_diff::diff(old, new).nodes.into_iter();
        let changes = nodes.flat_map(|node| node.changes);
        changes
            .filter(|change| !matches!(change.subject, Subject::File(_) | Subject::Files | Subject::Data))
            .collect()
    }
}

/// Runs the commands of a change on the server. Returns `None` if the change has no commands.
fn apply_live_change(instance: &RunningServer, change: &Change) -> Option<Result<(), String>> {
    let Some(Action::Commands(commands)) = &change.action else { return None };
    Some(commands.iter().try_for_each(|command| {
        let words: Vec<&str> = command.args.iter().map(String::as_str).collect();
        instance.try_command(&words).map(drop).map_err(|error| format!("{words:?}: {error}"))
    }))
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn diffs_are_correct() {
    in_parallel(Servers::redis_and_valkey(), |server| {
        let port = Port::reserve();
        let mut fleet = render(&standalone_spec(
            server,
            port.number(),
            "config = { maxmemory = \"1gb\", maxclients = 500 }",
        ));
        let node = &fleet.model.deployments[0].nodes[0];
        let instance = fleet.launch(server, &fleet.model.deployments[0], node).start();
        let old = Spec::new((*fleet.model).clone());
        let engine = old.model.deployments[0].target.engine;
        let (mut live, mut restarts, mut failures) = (Vec::new(), 0, Vec::new());
        // A server without TLS accepts any key. With TLS, it refuses one that does not match its current certificate.
        for directive in directives(engine).iter().filter(|directive| !directive.name.ends_with("-key-file"))
        {
            match try_setting(server, &instance, &old, directive) {
                None => {}
                Some(Ok(Some(setting))) => live.push(setting),
                Some(Ok(None)) => restarts += 1,
                Some(Err(reason)) => failures.push(reason),
            }
        }
        println!("{server}: {} settings change live, {restarts} take a restart", live.len());
        assert!(failures.is_empty() && live.len() > 50 && restarts > 10, "{server}: {failures:#?}");

        // All at once, in the order of the diff. A server that waits for replicas refuses writes, which counts as
        // drift.
        live.retain(|setting| setting.name != "min-replicas-to-write");
        let new = old.with_settings(&live);
        for change in old.changes_to(&new) {
            if let Some(Err(reason)) = apply_live_change(&instance, &change) {
                panic!("{server}, all at once: {reason}");
            }
        }
        fleet.model = Checked::new((*new.model).clone(), &Diagnostics::default()).unwrap();
        assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}, all at once");
        let changed = instance.config_get_all();
        drop(instance);
        let file = format!("{}.conf", engine.name());
        let artifact = new.files.iter().find(|artifact| artifact.path.ends_with(&file)).unwrap();
        std::fs::write(fleet.root().join("out").join(&artifact.path), &artifact.bytes[..]).unwrap();
        let deployment = &fleet.model.deployments[0];
        let restarted = fleet.launch(server, deployment, &deployment.nodes[0]).start().config_get_all();
        let differ = changed.iter().filter(|(name, value)| restarted.get(*name) != Some(value));
        assert_eq!(differ.collect::<Vec<_>>(), [], "{server}: changed live, and restarted");
    });
}

/// Changes one setting. Returns it if that works live, and `None` if it needs a restart. Settings that cannot be set
/// here are skipped.
fn try_setting(
    server: &Server,
    instance: &RunningServer,
    old: &Spec,
    directive: &'static Directive,
) -> Option<Result<Option<Setting>, String>> {
    let version = server.catalog_version();
    let facts = directive.at(version)?;
    let shown = matches!(
        facts.shown,
        ConfigGetVisibility::Listed | ConfigGetVisibility::ByAlias | ConfigGetVisibility::ByExactName
    );
    if !shown
        || directive.owner == SettingOwner::Server
        // `diff` must also be right for the later patches of the declared version.
        || directive.at(old.model.deployments[0].target.versions.last).is_some_and(|last| last.runtime != facts.runtime)
        || directive.secret
        || EXCLUDED.contains(&directive.name)
    {
        return None;
    }
    let rows: Vec<String> =
        redis::from_redis_value(instance.command(&["CONFIG", "GET", facts.name])).unwrap();
    let before = rows.into_iter().nth(1)?;
    let mut refused = None;
    for candidate in candidates(facts, &before) {
        let engine = old.model.deployments[0].target.engine;
        let Some(value) = parse_config_get(directive, engine, version, candidate.as_bytes()) else {
            continue;
        };
        let setting = Setting {
            name: facts.name.to_owned(),
            directive: Some(directive),
            value: SettingValue::Value(value),
            origin: Origin::Default,
            value_span: None,
            line_spans: Vec::new(),
            overridden: Vec::new(),
        };
        let changes = old.changes_to(&old.with_settings(std::slice::from_ref(&setting)));
        let change = match changes.as_slice() {
            [] => continue,
            [change] => change,
            // A cluster has one database.
            [change, _] if facts.name == "cluster-enabled" => change,
            _ => return Some(Err(format!("{} = {candidate:?}: {changes:?}", facts.name))),
        };
        let config_set = |value: &str| instance.try_command(&["CONFIG", "SET", facts.name, value]);
        match apply_live_change(instance, change) {
            Some(Ok(())) => {
                config_set(&before).unwrap_or_else(|error| panic!("{server}: {} back: {error}", facts.name));
                return Some(Ok(Some(setting)));
            }
            // Another value may work: the valid range of this one depends on the machine.
            Some(Err(reason)) => refused = Some(reason),
            None if config_set(&candidate).is_err() => return Some(Ok(None)),
            None => {
                let _ = config_set(&before);
                return Some(Err(format!(
                    "{} = {candidate:?} is taken live: {:?}",
                    facts.name, change.action
                )));
            }
        }
    }
    if UNAVAILABLE.contains(&facts.name) {
        return None;
    }
    refused.map(Err)
}
