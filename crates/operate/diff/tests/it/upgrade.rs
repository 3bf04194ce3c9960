//! Compares the predictions of `upgrade` with real servers: which settings change, and which versions can load each
//! other's data.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use cachewright_change::Subject;
use cachewright_diff::DiffSide;
use cachewright_model::hidden_directives;
use cachewright_servers::catalog;
use cachewright_servers::catalog::{MinorVersion, directive, minor};
use cachewright_test_fleets::local_fleet::{LocalFleet, text_setting};
use cachewright_test_fleets::passwords::Passwords;
use cachewright_test_fleets::spec_files::SpecFiles;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Server, Servers};

/// A server that ran on the files of the same spec, declared for its version.
struct ServerRun {
    server: &'static Server,
    engine: catalog::Engine,
    fleet: LocalFleet,
    /// Its settings, as `CONFIG GET` reported them.
    config: BTreeMap<String, String>,
    /// Its data directory, with a snapshot and an append-only file.
    data_dir: PathBuf,
}

impl ServerRun {
    /// Runs the server once: records its settings, writes four keys, and saves them.
    fn new(server: &'static Server, port: &Port) -> Self {
        let engine = server.catalog_engine();
        let build = format!("{{ tls = {}, defrag = false, systemd = false }}", server.has_tls());
        let spec = format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[{engine}.s]\nversion = \"{}\"\n\
             build = {build}\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = {}\n[{engine}.s.config]\n\
             appendonly = true\nmaxmemory = \"1gb\"\nslave-priority = 50\n",
            server.version,
            port.number()
        );
        let path = Path::new("/upgrade/spec.toml");
        let fleet =
            LocalFleet::render(&SpecFiles::default().with_file(path, spec), path, Some(Passwords::default()));
        let fleet = fleet.unwrap_or_else(|reason| panic!("{server}: {reason}"));
        let deployment = &fleet.model.deployments[0];
        let data = PathBuf::from(text_setting(&deployment.nodes[0], "dir").unwrap());
        let instance = fleet.launch(server, deployment, &deployment.nodes[0]).start();
        let mut config = instance.config_get_all();
        // `CONFIG GET *` leaves these out.
        for name in hidden_directives(&deployment.target) {
            let values =
                redis::from_redis_value::<Vec<String>>(instance.command(&["CONFIG", "GET", name])).unwrap();
            config.extend(values.chunks(2).map(|pair| (pair[0].clone(), pair[1].clone())));
        }
        for command in ["SET k v", "HSET h f v", "XADD s 1-1 f v", "ZADD z 1 m", "SAVE"] {
            instance.command(&command.split(' ').collect::<Vec<_>>());
        }
        ServerRun { server, engine, fleet, config, data_dir: data }
    }

    fn minor(&self) -> &'static MinorVersion {
        minor(self.engine, self.server.catalog_version()).unwrap()
    }

    /// The settings that really differ, by their newest names.
    fn actual_changes(&self, new: &ServerRun) -> BTreeSet<String> {
        let differ =
            |(name, value): &(&String, &String)| new.config.get(*name).is_some_and(|new| new != *value);
        let names = self.config.iter().filter(differ).map(|(name, _)| {
            let facts = directive(new.engine, name).and_then(|found| found.at(new.server.catalog_version()));
            facts.map_or(name.as_str(), |facts| facts.name).to_owned()
        });
        names.collect()
    }

    fn predicted_changes(&self, new: &ServerRun) -> BTreeSet<String> {
        let [old, new] =
            [self, new].map(|run| DiffSide { model: &run.fleet.model, files: &run.fleet.artifacts });
        let changes = cachewright_diff::diff(old, new).nodes.into_iter().flat_map(|node| node.changes);
        let names = changes.filter_map(|change| match change.subject {
            Subject::Setting(name) | Subject::Default(name) => Some(name),
            _ => None,
        });
        names.collect()
    }

    /// Whether it starts with the snapshot of another server, and has its keys.
    fn loads_snapshot_of(&self, other: &ServerRun) -> bool {
        let launch = self.server.launch();
        std::fs::copy(other.data_dir.join("dump.rdb"), launch.dir().join("dump.rdb")).unwrap();
        launch
            .try_start()
            .is_ok_and(|instance| instance.info_field("db0").is_some_and(|keys| keys.starts_with("keys=4,")))
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn predicted_changes_match_real_upgrades() {
    let port = Port::reserve();
    let all: Vec<ServerRun> = Servers::all()
        .iter()
        .filter(|server| matches!(server.engine, Engine::Redis | Engine::Valkey))
        .map(|server| ServerRun::new(server, &port))
        .collect();
    let find_run = |engine: Engine, start: &str| {
        all.iter()
            .find(|run| run.server.engine == engine && run.server.version.to_string().starts_with(start))
    };
    // Test each version against the next, and Redis 7.2, from which Valkey was forked, against Valkey 8 and 9.
    let neighbours = all.windows(2).map(|pair| (&pair[0], &pair[1]));
    let before_valkey = find_run(Engine::Redis, "7.2");
    let migrations = ["8.", "9."].map(|valkey| before_valkey.zip(find_run(Engine::Valkey, valkey)));
    let mut pairs = 0;
    let mut differing = 0;
    for (old, new) in neighbours.chain(migrations.into_iter().flatten()) {
        for (old, new) in [(old, new), (new, old)] {
            let transition = format!("{} to {}", old.server, new.server);
            assert_eq!(old.actual_changes(new), old.predicted_changes(new), "{transition}");
            assert_eq!(
                new.loads_snapshot_of(old),
                new.minor().can_load_data_from(old.minor()),
                "{transition}"
            );
            differing += old.actual_changes(new).len();
            pairs += 1;
        }
    }
    eprintln!("{pairs} upgrades and downgrades, {differing} settings differ as reported");
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn old_servers_ignore_newer_append_only_files() {
    let old = Servers::get(Engine::Redis, "6.2");
    let new = ServerRun::new(Servers::get(Engine::Redis, "7.0"), &Port::reserve());
    let launch = old.launch().line("appendonly yes").line(format!("dir {}", new.data_dir.display()));
    // Redis 7.0 keeps these files in a subdirectory. Redis 6.2 does not look there, and starts without keys.
    assert_eq!(launch.start().info_field("db0"), None);
}
