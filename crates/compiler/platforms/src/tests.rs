//! Tests that render a whole model.
//!
//! Most start from `shop_model`, and edit the model directly. That skips the lint rules, so the renderer also gets
//! values that `check` would reject.

use std::io;
use std::path::Path;
use std::sync::Arc;

use cachewright_diagnostic::{Diagnostics, Span, Spanned};
use cachewright_model::spec::{DeploymentSpec, FileReader, SecretRef, Spec, UserPassword};
use cachewright_model::users::{AclDialect, Password};
use cachewright_model::{
    Checked, ConfigValue, Deployment, Derivation, HostId, Login, Model, Node, NodeId, NodeKind, Origin,
    Secret, SecretSource, ServerConfig, ServerSet, Setting, SettingKey, Settings, Shard, ShardId, SlotRange,
    Slots, Topology, User, lower, spec,
};
use cachewright_render::{
    Artifact, Bytes, MANIFEST, RenderErrorKind, RenderOptions, password_index, sha256_hex,
};
use cachewright_servers::catalog;
use cachewright_servers::catalog::{Engine, Target};
use cachewright_servers::text::acl::{AclFile, AclRule, read_rules};
use cachewright_servers::text::conf::{ConfDirective, ConfDoc};
use cachewright_servers::text::memcached_conf::MemcachedConfFile;
use cachewright_servers::value::Value;

use crate::{render_all, render_file};

const SHOP: &str = r#"
format = 1
name   = "shop"

[hosts]
a = { address = "10.0.1.11", zone = "z1" }
b = { address = "10.0.2.11", zone = "z2" }
c = { address = "10.0.3.11", zone = "z3" }

[sentinels.main]
version = "7.2"
hosts   = ["a"]
auth    = { user = "sentinel", password = { env = "SENTINEL_PASSWORD" } }

[redis.sessions]
version  = "7.2"
topology = "sentinel"
initial-primary = "a"
replicas = ["b", "c"]
sentinel = { set = "main", quorum = 2 }
replication = { user = "replica", password = { env = "REPLICA_PASSWORD" } }

[redis.sessions.config]
maxmemory  = "4gb"
appendonly = true
save       = ["900 1", "300 10"]
client-output-buffer-limit = ["normal 0 0 0", "pubsub 32mb 8mb 60"]
proc-title-template = "{title} \"{listen-addr}\""

[redis.sessions.nodes.c.config]
replica-priority = 0

[valkey.jobs]
version  = "8.0"
topology = "replicated"
port     = 6400
initial-primary = "b"
replicas = ["c"]
replication = { password = { file = "/run/secrets/jobs" } }

[redis.catalog]
version  = "7.2"
topology = "standalone"
hosts    = ["a", "a", "b", "b"]
port     = 7000

[memcached.fragments]
version = "1.6.18"
hosts   = ["a"]
"#;

/// A file system in which every path has this text.
struct Text(&'static str);

impl FileReader for Text {
    fn read(&self, _: &Path) -> io::Result<String> {
        Ok(self.0.to_owned())
    }
}

/// Compiles a spec without running the rules, and ignores its findings.
fn lowered(text: &'static str) -> (Spec, Model) {
    let mut diagnostics = Diagnostics::default();
    let layers = spec::load(Path::new("shop.toml"), &Text(text), &mut diagnostics);
    let spec = spec::decode(&layers, &mut diagnostics).unwrap();
    let model = lower(&spec, &layers, &mut diagnostics);
    (spec, model)
}

fn spanned<T>(value: T) -> Spanned<T> {
    Spanned::new(value, Span::default())
}

fn env(name: &str) -> SecretRef {
    SecretRef::Env(name.into())
}

/// A redis.conf setting.
fn setting(target: &Target, name: &str, value: ConfigValue) -> Setting {
    let origin = Origin::Derived(Derivation::Topology, Span::default());
    Setting::new(&SettingKey::setting(target, name), target, value, origin)
}

fn text(value: &str) -> ConfigValue {
    ConfigValue::Known(Value::Text(value.into()))
}

/// `passwords` are the names of environment variables.
fn user(target: &Target, name: &str, passwords: &[&str], rules: &str) -> User {
    let passwords = passwords.iter().map(|name| Password {
        reference: Some(UserPassword { secret: env(name), hashed: false }),
        hash: None,
        span: Span::default(),
    });
    let rules = read_rules(rules).without_spans().into_iter().map(spanned).collect();
    let dialect = AclDialect::new(target.catalog, target.versions.first, None);
    User::new(spanned(name.into()), passwords.collect(), rules, None, dialect)
}

fn slots(first: u16, last: u16) -> SlotRange {
    SlotRange { first, last }
}

/// Turns the four standalone servers of the `catalog` deployment into a cluster with two shards.
fn make_cluster(deployment: &mut Deployment) {
    // `primary` and `replica` are indexes of nodes.
    let shard = |id, primary, replica, slots| Shard {
        id: ShardId(id),
        primary,
        replicas: vec![replica],
        slots: Slots(slots),
        has_pinned_slots: true,
    };
    deployment.topology = Topology::Cluster {
        shards: vec![
            shard(1, 0, 3, vec![slots(0, 8000), slots(9000, 9000)]),
            shard(2, 2, 1, vec![slots(8001, 8999), slots(9001, 16383)]),
        ],
    };
    let target = deployment.target;
    let mut shared = Settings::clone(&deployment.shared_settings);
    shared.set(setting(&target, "cluster-enabled", ConfigValue::Known(Value::Bool(true))));
    deployment.share_settings(shared);
    deployment.nodes[1].config.settings.own.set(setting(
        &target,
        "cluster-announce-bus-port",
        ConfigValue::Known(Value::Integer(20000)),
    ));
}

/// A setting of Sentinel or memcached, with at most one argument.
fn worded(key: &SettingKey, target: &Target, value: Option<&str>) -> Setting {
    Setting::from_words(key, target, vec![value.into_iter().map(Into::into).collect()], Origin::Default)
}

/// A deployment with the one node `a`.
fn with_node(kind: NodeKind, name: &str, target: Target, port: u16, spec: DeploymentSpec) -> Deployment {
    let mut set = ServerSet::new(kind, spanned(name.into()), target, Span::default());
    let config = ServerConfig::new(kind, target);
    set.nodes.push(Node {
        id: NodeId("a".into()),
        host: HostId(0),
        span: Span::default(),
        port,
        config,
        runtime: None,
    });
    Deployment::new(set, spec)
}

fn settings<const N: usize>(all: [Setting; N]) -> Settings {
    let mut settings = Settings::default();
    for setting in all {
        settings.set(setting);
    }
    settings
}

fn sentinel_set(spec: &Spec, target: Target) -> Deployment {
    let record = spec.sentinels.get("main").unwrap().value.clone().into();
    let mut set = with_node(NodeKind::Sentinel, "main", target, 26379, record);
    set.share_settings(settings([setting(&target, "port", ConfigValue::Known(Value::Integer(26379)))]));
    set.auth =
        Some(Login { user: Some(spanned("sentinel".into())), password: spanned(env("SENTINEL_PASSWORD")) });

    let key = |name| SettingKey::sentinel(&target, name, None);
    let config = &mut set.nodes[0].config;
    config.settings.own.set(setting(&target, "dir", text("/var/lib/sentinel main")));
    let directives = config.sentinel_directives_mut();
    directives.shared = Arc::new(settings([
        worded(&key("resolve-hostnames"), &target, Some("yes")),
        worded(&key("announce-hostnames"), &target, Some("no")),
        Setting::new(
            &key("sentinel-pass"),
            &target,
            ConfigValue::from_reference(env("PEERS")),
            Origin::Default,
        ),
    ]));
    directives.own.set(worded(&key("announce-hostnames"), &target, Some("yes")));
    set
}

fn memcached(spec: &Spec) -> Deployment {
    let versions = "1.6.18".parse().unwrap();
    let build = catalog::Build {
        tls: false,
        defrag: false,
        systemd: false,
        compression: false,
        modules: catalog::Modules::NONE,
    };
    let target = Target::new(Engine::Memcached, versions, build);
    let record = spec.memcached.get("fragments").unwrap().value.clone().into();
    let mut pool = with_node(NodeKind::Memcached, "fragments", target, 11211, record);
    let option = |name, value| worded(&SettingKey::setting(&target, name), &target, value);
    pool.nodes[0].config.settings.own = settings([
        option("port", Some("11211")),
        option("memory-limit", Some("1024")),
        option("listen", Some("10.0.1.11")),
        option("D", Some(":")),
        option("verbose", Some("2")),
        option("disable-cas", None),
        option("ext_path", Some("/data/x:5G")),
        option("ext_page_size", Some("8")),
        option("no_lru_crawler", None),
        option("hash_algorithm", Some("murmur3")),
    ]);
    pool
}

/// A model with every kind of deployment: `SHOP`, with its users, shards, sentinels and memcached filled in by hand.
fn shop_model() -> Model {
    let (spec, mut model) = lowered(SHOP);
    for deployment in &mut model.deployments {
        match deployment.name.value.as_str() {
            "catalog" => make_cluster(deployment),
            "sessions" => {
                let target = deployment.target;
                let option = |name, value| {
                    worded(&SettingKey::sentinel(&target, name, Some("sessions")), &target, value)
                };
                deployment.users = Arc::new([
                    user(
                        &target,
                        "app",
                        &["NEW_PASSWORD", "OLD_PASSWORD"],
                        "on ~session:* +@read +@write -@dangerous",
                    ),
                    user(&target, "default", &[], "off"),
                    user(&target, "replica", &["REPLICA_PASSWORD"], "on +psync +replconf +ping"),
                ]);
                let Topology::Sentinel { monitor, .. } = &mut deployment.topology else { panic!() };
                monitor.settings = settings([
                    option("parallel-syncs", Some("2")),
                    option("down-after-milliseconds", Some("5000")),
                ]);
            }
            _ => {}
        }
    }
    let target = model.servers().find(|deployment| deployment.name.value == "sessions").unwrap().target;
    model.deployments.retain(|deployment| deployment.is_server());
    model.deployments.extend([sentinel_set(&spec, target), memcached(&spec)]);
    model
}

fn sessions_mut(model: &mut Model) -> &mut Deployment {
    model.deployments.iter_mut().find(|deployment| deployment.name.value == "sessions").unwrap()
}

fn checked(model: Model) -> Checked<Model> {
    Checked::new(model, &Diagnostics::default()).unwrap()
}

fn files(model: Model) -> Vec<Artifact> {
    render_all(&checked(model), &RenderOptions::default()).unwrap()
}

/// The text of one file of `shop_model`, without secrets.
fn file(path: &str) -> String {
    let artifact = render_file(&checked(shop_model()), &RenderOptions::default(), path).unwrap().unwrap();
    String::from_utf8(artifact.bytes.to_vec()).unwrap()
}

/// Derives each value from its reference, as in `value-of-env:NAME`.
struct NamedSecrets;

impl SecretSource for NamedSecrets {
    fn get(&self, reference: &SecretRef) -> Option<Secret> {
        Some(Secret(format!("value-of-{reference}").into_bytes()))
    }
}

struct FixedSecret(&'static [u8]);

impl SecretSource for FixedSecret {
    fn get(&self, _: &SecretRef) -> Option<Secret> {
        Some(Secret(self.0.to_vec()))
    }
}

struct NoSecrets;

impl SecretSource for NoSecrets {
    fn get(&self, _: &SecretRef) -> Option<Secret> {
        None
    }
}

/// Values that need quotes, odd options and secrets. Usual files are in `tests/it/rendered_examples.rs`.
#[test]
fn unusual_values_in_whole_files() {
    let options = RenderOptions { secrets: Some(&NamedSecrets), ..RenderOptions::default() };
    let artifacts = render_all(&checked(shop_model()), &options).unwrap();
    let shown = [
        ("sessions/c/redis.conf", 0o600),
        ("sessions/a/users.acl", 0o600),
        ("sentinels-main/a/sentinel.conf", 0o600),
        ("fragments/a/memcached.argv", 0o644),
    ];
    for (path, mode) in shown {
        let artifact = artifacts.iter().find(|artifact| artifact.path == path).unwrap();
        assert_eq!(artifact.mode, mode, "{path}");
        insta::assert_snapshot!(path.replace('/', "+"), String::from_utf8_lossy(&artifact.bytes));
    }
    assert!(file("catalog/bootstrap.sh").contains("slots='0-8000 9000'"));
}

#[test]
fn output_does_not_depend_on_model_order() {
    let first = files(shop_model());
    let mut model = shop_model();
    model.deployments.reverse();
    for deployment in &mut model.deployments {
        Arc::make_mut(&mut deployment.users).reverse();
        if let Topology::Cluster { shards } = &mut deployment.topology {
            shards.reverse();
        }
    }
    assert_eq!(first, files(shop_model()));
    assert_eq!(first, files(model));
}

#[test]
fn the_manifest_lists_every_file() {
    let artifacts = files(shop_model());
    assert!(artifacts.is_sorted_by(|a, b| a.path < b.path));
    let manifest = artifacts.iter().find(|artifact| artifact.path == MANIFEST).unwrap();
    let json: serde_json::Value = serde_json::from_slice(&manifest.bytes).unwrap();
    let listed: Vec<&str> =
        json["files"].as_array().unwrap().iter().map(|file| file["path"].as_str().unwrap()).collect();
    let rest: Vec<&str> =
        artifacts.iter().map(|file| file.path.as_str()).filter(|path| *path != MANIFEST).collect();
    assert_eq!(listed, rest);
    assert!(manifest.bytes.ends_with(b"}\n"));

    assert_eq!((&json["format"], &json["spec"]), (&1.into(), &"shop".into()));
    let path = "sessions/c/redis.conf";
    let position = listed.iter().position(|listed| *listed == path).unwrap();
    let sha256 = sha256_hex(&artifacts.iter().find(|artifact| artifact.path == path).unwrap().bytes);
    let record = serde_json::json!({
        "path": path,
        "sha256": sha256,
        "mode": "0640",
        "install": "merge",
        "deployment": "sessions",
        "node": "c",
        "secrets": [{ "secret": "env:REPLICA_PASSWORD", "place": "masterauth", "filled": false }],
    });
    assert_eq!(json["files"][position], record);
}

#[test]
fn all_nodes_have_the_same_users_file() {
    let users: Vec<Bytes> = files(shop_model())
        .into_iter()
        .filter(|file| file.path.ends_with("users.acl"))
        .map(|file| file.bytes)
        .collect();
    assert!(users.len() > 1 && users.iter().all(|bytes| *bytes == users[0]));
}

#[test]
fn a_single_file_matches_the_full_rendering() {
    let model = checked(shop_model());
    for artifact in render_all(&model, &RenderOptions::default()).unwrap() {
        let single = render_file(&model, &RenderOptions::default(), &artifact.path).unwrap();
        assert_eq!(single.as_ref(), Some(&artifact));
    }
    for path in ["nothing", "sessions/x/redis.conf", ""] {
        assert_eq!(render_file(&model, &RenderOptions::default(), path).unwrap(), None, "{path}");
    }
}

/// The name and arguments of each directive, sorted.
fn parse_directives(bytes: &[u8]) -> Vec<(String, Vec<Vec<u8>>)> {
    let doc = ConfDoc::parse(bytes.to_vec());
    assert_eq!(doc.errors().count(), 0);
    let line = |directive: &ConfDirective| {
        (
            directive.lowercase_name().into_owned(),
            directive.args.iter().map(|arg| arg.value.clone()).collect(),
        )
    };
    let mut lines: Vec<_> = doc.directives().map(|(_, directive)| line(directive)).collect();
    lines.sort();
    lines
}

#[test]
fn conf_files_parse_back_to_the_model() {
    let model = shop_model();
    let options = RenderOptions { secrets: Some(&NamedSecrets), ..RenderOptions::default() };
    let artifacts = render_all(&checked(model.clone()), &options).unwrap();
    let mut compared = 0;
    for deployment in model.servers() {
        for node in &deployment.nodes {
            let mut expected: Vec<(String, Vec<Vec<u8>>)> = Vec::new();
            for setting in node.config.list() {
                let lines = match &setting.value {
                    ConfigValue::Known(value) => value.to_lines(),
                    ConfigValue::Secret { reference: Some(secret), .. } => {
                        vec![vec![NamedSecrets.get(secret).unwrap().0]]
                    }
                    _ => panic!("{}", setting.name),
                };
                expected.extend(lines.into_iter().map(|args| (setting.name.clone(), args)));
            }
            expected.sort();
            let found = artifacts.iter().find(|file| {
                file.deployment == deployment.name.value
                    && file.node.as_ref() == Some(&node.id)
                    && (file.path.ends_with("redis.conf") || file.path.ends_with("valkey.conf"))
            });
            let mut directives = parse_directives(&found.unwrap().bytes);
            directives.retain(|(_, args)| *args != [cachewright_render::START_GUARD.as_bytes()]);
            assert_eq!(directives, expected);
            compared += 1;
        }
    }
    // Three nodes of `sessions`, two of `jobs` and four of `catalog`.
    assert_eq!(compared, 9);
}

#[test]
fn users_file_round_trips() {
    let options = RenderOptions { secrets: Some(&NamedSecrets), ..RenderOptions::default() };
    let path = "sessions/b/users.acl";
    let bytes = render_file(&checked(shop_model()), &options, path).unwrap().unwrap().bytes;
    let file = AclFile::parse(bytes.to_vec());
    assert_eq!(file.errors().count(), 0);
    let users: Vec<_> = file.users().map(|(_, user)| user.name.to_string_lossy().into_owned()).collect();
    assert_eq!(users, ["default", "app", "replica"]);
    let (_, app) = file.users().nth(1).unwrap();
    let hashes = app.rules.without_spans().iter().filter(|rule| matches!(rule, AclRule::AddHash(_))).count();
    assert_eq!(hashes, 2);
}

#[test]
fn memcached_conf_and_argv_have_the_same_arguments() {
    let argv = file("fragments/a/memcached.argv");
    let conf = MemcachedConfFile::parse(file("fragments/a/memcached.conf"));
    assert_eq!(conf.errors(), []);
    let words: Vec<_> = conf.words().iter().map(|word| word.to_string_lossy().into_owned()).collect();
    let mut expected: Vec<_> = argv.lines().map(str::to_owned).collect();
    expected.push("--user=memcache".into());
    assert_eq!(words, expected);
}

#[test]
fn no_secret_without_a_source() {
    for artifact in files(shop_model()) {
        let text = String::from_utf8(artifact.bytes.to_vec()).unwrap();
        assert!(!text.contains("value-of"), "{}", artifact.path);
        assert!(artifact.secrets.iter().all(|slot| !slot.filled));
        assert_ne!(artifact.mode, 0o600);
    }
}

#[test]
fn unrepresentable_secrets_are_named_but_not_shown() {
    let options = RenderOptions { secrets: Some(&FixedSecret(b"hunter two")), ..RenderOptions::default() };
    let errors = render_all(&checked(shop_model()), &options).unwrap_err();
    let texts: Vec<String> = errors.iter().map(ToString::to_string).collect();
    let cause = "a value cannot be written to sentinel.conf, which Sentinel rewrites without quotes: \
               it contains a space or a tab, so it would be read as two arguments (byte 7)";
    let expected = [
        format!(
            "sentinels-main/*/sentinel.conf: `sentinel auth-pass sessions` (the secret env:SENTINEL_PASSWORD): {cause}"
        ),
        format!("sentinels-main/a/sentinel.conf: `sentinel sentinel-pass` (the secret env:PEERS): {cause}"),
    ];
    assert_eq!(texts, expected);
    assert!(!format!("{errors:?}").contains("hunter"));

    // A NUL byte is rejected in more places than a space.
    let errors = render_all(
        &checked(shop_model()),
        &RenderOptions { secrets: Some(&FixedSecret(b"a\0")), ..RenderOptions::default() },
    )
    .unwrap_err();
    assert_eq!(errors.len(), 5, "{errors:?}");
}

#[test]
fn redis_6_0_rejects_a_password_that_needs_quotes() {
    let mut model = shop_model();
    let sessions = sessions_mut(&mut model);
    sessions.target.versions = "6.0.16".parse().unwrap();
    sessions.nodes.truncate(1);
    let target = sessions.target;
    sessions.nodes[0].config.settings.own.set(setting(
        &target,
        "requirepass",
        ConfigValue::from_reference(env("ALL")),
    ));
    let options = RenderOptions { secrets: Some(&FixedSecret(b"a b")), ..RenderOptions::default() };
    let errors = |model| {
        let errors = render_all(&checked(model), &options).unwrap_err();
        errors.into_iter().filter(|error| error.artifact == "sessions/a/redis.conf").count()
    };
    assert_eq!(errors(model.clone()), 1);
    for deployment in model.deployments.iter_mut().filter(|deployment| deployment.is_server()) {
        deployment.target.versions = "6.2.14".parse().unwrap();
    }
    assert_eq!(errors(model), 0);
}

#[test]
fn deployment_credentials_override_those_of_the_sentinel_set() {
    let mut model = shop_model();
    let sessions = sessions_mut(&mut model);
    let target = sessions.target;
    let Topology::Sentinel { monitor, .. } = &mut sessions.topology else { panic!() };
    let key = |name| SettingKey::sentinel(&target, name, Some("sessions"));
    monitor.settings.set(worded(&key("auth-user"), &target, Some("someone")));
    monitor.settings.set(Setting::new(
        &key("auth-pass"),
        &target,
        ConfigValue::from_reference(env("OWN")),
        Origin::Default,
    ));
    let artifacts = render_all(
        &checked(model),
        &RenderOptions { secrets: Some(&NamedSecrets), ..RenderOptions::default() },
    )
    .unwrap();
    let file = artifacts.iter().find(|file| file.path == "sentinels-main/a/sentinel.conf").unwrap();
    let lines: Vec<String> = String::from_utf8_lossy(&file.bytes)
        .lines()
        .filter(|line| line.contains(" auth-"))
        .map(str::to_owned)
        .collect();
    let expected = ["sentinel auth-pass sessions value-of-env:OWN", "sentinel auth-user sessions someone"];
    assert_eq!(lines, expected);
    let locations: Vec<String> = file.secrets.iter().map(|slot| slot.location.to_string()).collect();
    assert_eq!(locations, ["sentinel sentinel-pass", "sentinel auth-pass sessions"]);
}

#[test]
fn a_missing_secret_is_an_error() {
    let errors = render_all(
        &checked(shop_model()),
        &RenderOptions { secrets: Some(&NoSecrets), ..RenderOptions::default() },
    )
    .unwrap_err();
    let first = errors.iter().map(ToString::to_string).min().unwrap();
    assert_eq!(
        first,
        "jobs/*/valkey.conf: the secret file:/run/secrets/jobs for `primaryauth` is missing or empty"
    );
}

#[test]
fn names_cannot_traverse_paths_or_inject_lines() {
    for name in ["../x", "a/b", "a\nport 1", ".", ""] {
        let mut model = shop_model();
        model.deployments[1].name.value = name.into();
        let errors = render_all(&checked(model), &RenderOptions::default()).unwrap_err();
        let unsafe_name = RenderErrorKind::UnsafeName { name: name.into() };
        assert!(errors.iter().all(|error| error.kind == unsafe_name), "{errors:?}");
    }
    let mut model = shop_model();
    model.name = "a\nport 1".into();
    for artifact in files(model).iter().filter(|artifact| artifact.path.ends_with("redis.conf")) {
        assert!(!parse_directives(&artifact.bytes).contains(&("port".into(), vec![b"1".to_vec()])));
    }
}

#[test]
fn duplicate_paths_are_an_error() {
    let mut model = shop_model();
    let mut duplicate = model.deployments[0].clone();
    duplicate.nodes.truncate(1);
    model.deployments.push(duplicate);
    let errors = render_all(&checked(model), &RenderOptions::default()).unwrap_err();
    assert!(errors.iter().all(|error| error.kind == RenderErrorKind::DuplicatePath));
}

#[test]
fn roles_are_skipped_and_literal_secrets_rejected() {
    let mut model = shop_model();
    let sessions = sessions_mut(&mut model);
    let args = Value::Args(vec![b"10.0.0.1".to_vec(), b"6379".to_vec()]);
    let target = sessions.target;
    sessions.nodes[0].config.settings.own.set(setting(&target, "replicaof", ConfigValue::Known(args)));
    let bytes =
        files(model.clone()).into_iter().find(|file| file.path == "sessions/a/redis.conf").unwrap().bytes;
    assert!(!String::from_utf8(bytes.to_vec()).unwrap().contains("replicaof"));

    let sessions = sessions_mut(&mut model);
    let target = sessions.target;
    sessions.nodes[0].config.settings.own.set(setting(&target, "requirepass", text("hunter2")));
    let errors = render_all(&checked(model), &RenderOptions::default()).unwrap_err();
    assert_eq!(errors.len(), 1);
    assert!(!format!("{errors:?} {}", errors[0]).contains("hunter2"));
}

#[test]
fn passwords_come_after_rules_that_reset_them() {
    let index = |rules: &str| password_index(&read_rules(rules).without_spans());
    assert_eq!(index("on ~a +get"), 1);
    assert_eq!(index("~a on"), 0);
    assert_eq!(index(""), 0);
    assert_eq!(index("on resetpass ~a"), 2);
    assert_eq!(index("on ~a nopass +get"), 3);
}

/// Each script that runs is checked together with those that it loads, so that an unset variable shows.
#[test]
#[ignore = "needs tools: run scripts/test"]
fn shellcheck_finds_nothing_in_the_scripts() {
    use std::io::Write as _;
    use std::process::{Command, Stdio};

    let dir = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");
    let read = |names: &str| -> Vec<u8> {
        let file = |name| std::fs::read(format!("{dir}/templates/scripts/{name}.sh")).unwrap();
        names.split(' ').flat_map(file).collect()
    };
    let rendered = files(shop_model());
    let bootstrap = rendered.iter().find(|file| file.path == "catalog/bootstrap.sh").unwrap();
    let programs = [
        bootstrap.bytes.to_vec(),
        read(
            "common secrets secret-files data-dir host data-files roles sentinel peers crashes cluster start",
        ),
        read("common container handover handover-watched container-peers container-watched"),
        read("common container handover handover-cluster container-peers container-cluster"),
        read("common stop"),
        read("common container container-sentinel"),
        read("container-namespace"),
        read("tools backup"),
    ];
    for program in programs {
        let mut child = Command::new(format!("{dir}/.tools/shellcheck/bin/shellcheck"))
            // It cannot follow `.`, and so also not see that a part replaces a step, or who else uses a variable.
            .args(["--shell=sh", "--exclude=SC1090,SC1091,SC1128,SC2034,SC2317", "-"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("shellcheck is missing: run scripts/fetch");
        child.stdin.take().unwrap().write_all(&program).unwrap();
        let output = child.wait_with_output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stdout));
    }
}

#[test]
fn an_output_has_each_script_once() {
    let artifacts = files(shop_model());
    let scripts = artifacts.iter().filter(|file| file.path.rsplit('.').next() == Some("sh"));
    let others: Vec<&str> =
        scripts.map(|file| file.path.as_str()).filter(|path| !path.starts_with("scripts/")).collect();
    assert_eq!(others, ["catalog/bootstrap.sh"]);
    assert!(artifacts.iter().all(|file| !file.path.contains("container")));
}
