//! Checks that diffs are correct, by changing every setting in the spec. Live changes are applied to a real server,
//! which must then have no drift from the new spec; the server must refuse changes that need a restart. After all
//! live changes, the server must be the same as one restarted with the new files.

use cachewright_change::{Action, Change, Subject};
use cachewright_diagnostic::{Diagnostics, Span};
use cachewright_diff::DiffSide;
use cachewright_model::{Checked, ConfigValue, Model, Origin, Setting, SettingKey, Settings};
use cachewright_platforms::render_all;
use cachewright_render::{Artifact, RenderOptions};
use cachewright_servers::catalog::{Directive, DirectiveFacts, SettingOwner, directives};
use cachewright_servers::value::parse_config_get;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Server, Servers, in_parallel};

use super::fixture::{DriftOptions, differences, render, standalone_spec};
use super::mutate::{candidates, is_shown_by_config_get};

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
        let mut shared = Settings::clone(&deployment.shared_settings);
        for setting in settings {
            deployment.nodes[0].config.settings.own.remove(&setting.name);
            shared.set(setting.clone());
        }
        deployment.share_settings(shared);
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

        // One setting at a time.
        let mut live = Vec::new();
        let mut restarts = 0;
        let mut failures = Vec::new();
        // A server without TLS accepts any key. With TLS, it refuses one that does not match its current certificate.
        for directive in directives(engine).iter().filter(|directive| !directive.name.ends_with("-key-file"))
        {
            match try_setting(server, &instance, &old, directive) {
                Outcome::Skipped => {}
                Outcome::Live(setting) => live.push(*setting),
                Outcome::NeedsRestart => restarts += 1,
                Outcome::Failed(reason) => failures.push(reason),
            }
        }
        println!("{server}: {} settings change live, {restarts} take a restart", live.len());
        // The minimum counts fail the test if most settings were skipped.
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
        // From here on, `differences` compares the server with the new spec.
        fleet.model = Checked::new((*new.model).clone(), &Diagnostics::default()).unwrap();
        assert_eq!(differences(&fleet, &DriftOptions::default()), [""; 0], "{server}, all at once");

        // A restart with the new file must give the same settings.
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

/// The result of changing one setting.
enum Outcome {
    /// The setting cannot be tested here.
    Skipped,
    /// The diff has commands for this new value, and the server accepts them.
    Live(Box<Setting>),
    /// The diff has no commands, and the server indeed refuses `CONFIG SET`.
    NeedsRestart,
    /// The diff is wrong, for this reason.
    Failed(String),
}

fn is_testable(old: &Spec, directive: &'static Directive, facts: &DirectiveFacts) -> bool {
    // `diff` must also be right for the later patches of the declared version.
    let last_patch = directive.at(old.model.deployments[0].target.versions.last);
    let differs_in_last_patch = last_patch.is_some_and(|last| last.runtime != facts.runtime);
    is_shown_by_config_get(facts)
        && directive.owner != SettingOwner::Server
        && !differs_in_last_patch
        && !directive.secret
        && !EXCLUDED.contains(&directive.name)
}

/// Changes one setting in the spec, tests the diff on the server, and restores the old value there.
///
/// Tries one candidate value after another, until the server accepts the diff's commands or the diff has no commands.
/// No commands means that a restart is needed, which is only right if the server refuses `CONFIG SET`.
fn try_setting(
    server: &Server,
    instance: &RunningServer,
    old: &Spec,
    directive: &'static Directive,
) -> Outcome {
    let version = server.catalog_version();
    let Some(facts) = directive.at(version) else { return Outcome::Skipped };
    if !is_testable(old, directive, facts) {
        return Outcome::Skipped;
    }
    let rows: Vec<String> =
        redis::from_redis_value(instance.command(&["CONFIG", "GET", facts.name])).unwrap();
    let Some(before) = rows.into_iter().nth(1) else { return Outcome::Skipped };

    let mut refused = None;
    for candidate in candidates(facts, &before) {
        let engine = old.model.deployments[0].target.engine;
        let Some(value) = parse_config_get(directive, engine, version, candidate.as_bytes()) else {
            continue;
        };
        let target = &old.model.deployments[0].target;
        let setting = Setting::new(
            &SettingKey::setting(target, facts.name),
            target,
            ConfigValue::Known(value),
            Origin::Deployment(Span::default()),
        );
        let changes = old.changes_to(&old.with_settings(std::slice::from_ref(&setting)));
        let change = match changes.as_slice() {
            // The candidate means the same as the old value.
            [] => continue,
            [change] => change,
            // This also changes the number of databases, because a cluster has only one.
            [change, _] if facts.name == "cluster-enabled" => change,
            _ => return Outcome::Failed(format!("{} = {candidate:?}: {changes:?}", facts.name)),
        };

        let config_set = |value: &str| instance.try_command(&["CONFIG", "SET", facts.name, value]);
        match apply_live_change(instance, change) {
            Some(Ok(())) => {
                config_set(&before).unwrap_or_else(|error| panic!("{server}: {} back: {error}", facts.name));
                return Outcome::Live(Box::new(setting));
            }
            // Another value may work: the valid range of this one depends on the machine.
            Some(Err(reason)) => refused = Some(reason),
            None if config_set(&candidate).is_err() => return Outcome::NeedsRestart,
            None => {
                let _ = config_set(&before);
                return Outcome::Failed(format!(
                    "{} = {candidate:?} is taken live: {:?}",
                    facts.name, change.action
                ));
            }
        }
    }

    match refused {
        // The diff had commands, but the server refused them for every candidate.
        Some(reason) if !UNAVAILABLE.contains(&facts.name) => Outcome::Failed(reason),
        _ => Outcome::Skipped,
    }
}
