//! The available servers, installed by `scripts/fetch`.

use std::fmt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::str::FromStr;
use std::sync::OnceLock;

use cachewright_servers::catalog;

use crate::files::repo_path;
use crate::optional;
use crate::sampling::is_exhaustive;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Engine {
    Redis,
    Valkey,
    Redict,
    Memcached,
}

impl Engine {
    const ALL: [Self; 4] = [Self::Redis, Self::Valkey, Self::Redict, Self::Memcached];

    /// The prefix of its programs and directories.
    pub fn name(self) -> &'static str {
        match self {
            Self::Redis => "redis",
            Self::Valkey => "valkey",
            Self::Redict => "redict",
            Self::Memcached => "memcached",
        }
    }

    /// Whether it reads a redis.conf and uses the Redis protocol.
    pub fn is_redis_like(self) -> bool {
        self != Self::Memcached
    }
}

/// A full version, as printed by `--version`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(pub u32, pub u32, pub u32);

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}.{}", self.0, self.1, self.2)
    }
}

impl FromStr for Version {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let numbers: Vec<u32> = text
            .split('.')
            .map(str::parse)
            .collect::<Result<_, _>>()
            .map_err(|_| format!("not a version: {text:?}"))?;
        match numbers[..] {
            [major, minor, patch] => Ok(Self(major, minor, patch)),
            _ => Err(format!("not a version: {text:?}")),
        }
    }
}

/// An installed server binary. `RunningServer` is a process started from it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Server {
    pub engine: Engine,
    pub version: Version,
    pub binary: PathBuf,
    /// The command line client; memcached has none.
    pub client: Option<PathBuf>,
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.engine.name(), self.version)
    }
}

impl Server {
    /// The server in `dir`, if there is one.
    fn from_dir(dir: &Path) -> Option<Self> {
        // The directory name decides, because some Valkey packages also have a `redis-server`.
        let name = dir.file_name()?.to_str()?;
        let engine = Engine::ALL.into_iter().find(|engine| name.starts_with(engine.name()))?;
        let bin = dir.join("bin");
        let binary = if engine.is_redis_like() {
            bin.join(format!("{}-server", engine.name()))
        } else {
            bin.join(engine.name())
        };
        if !binary.is_file() {
            return None;
        }
        let client = engine.is_redis_like().then(|| bin.join(format!("{}-cli", engine.name())));
        Some(Self { engine, version: recorded_version(dir), binary, client })
    }

    /// Its name in `scripts/downloads/items.toml`, such as `redis-7.0`. All versions of memcached share one name.
    fn item(&self) -> String {
        item(self.engine, &self.minor())
    }

    /// Panics for Redict, which is not in the catalog.
    pub fn catalog_engine(&self) -> catalog::Engine {
        match self.engine {
            Engine::Redis => catalog::Engine::Redis,
            Engine::Valkey => catalog::Engine::Valkey,
            Engine::Memcached => catalog::Engine::Memcached,
            Engine::Redict => panic!("{self} is not in the catalog"),
        }
    }

    pub fn catalog_version(&self) -> catalog::Version {
        self.version.to_string().parse().unwrap()
    }

    /// The version without its patch number, such as `7.2`.
    pub fn minor(&self) -> String {
        format!("{}.{}", self.version.0, self.version.1)
    }

    /// Whether its build supports TLS. Such a server complains about a missing certificate; others do not know TLS.
    pub fn has_tls(&self) -> bool {
        let mut binary = Command::new(&self.binary);
        let output =
            binary.args(["--port", "0", "--tls-port", "1"]).current_dir(std::env::temp_dir()).output();
        let printed = output.map_or_default(|output| [output.stdout, output.stderr].concat());
        String::from_utf8_lossy(&printed).contains("tls-cert-file")
    }

    /// Whether values can be tested on a live server: from Redis 7.0 on, CONFIG SET accepts several names and applies
    /// all or none (`configSetCommand` in config.c).
    pub fn has_atomic_config_set(&self) -> bool {
        self.engine.is_redis_like() && self.version >= Version(7, 0, 0)
    }
}

/// The available servers, looked up once per process and sorted by engine and version.
///
/// Behaviour is tested on the oldest and the newest server of each engine, which are [`Servers::selected`], and on
/// specific versions where something changed. `scripts/test --long` uses all of them.
///
/// A machine may lack the servers that only Debian has. Lists of servers then leave them out. A test that cannot do
/// without one is skipped: see [`optional`].
pub struct Servers;

impl Servers {
    /// All servers, for facts that differ between versions. Panics if Redis or Valkey is missing.
    pub fn all() -> &'static [Server] {
        static ALL: OnceLock<Vec<Server>> = OnceLock::new();
        let all = ALL.get_or_init(find_servers);
        for engine in [Engine::Redis, Engine::Valkey] {
            assert!(
                all.iter().any(|server| server.engine == engine),
                "{} is missing: run scripts/fetch",
                engine.name()
            );
        }
        all
    }

    /// The servers for testing behaviour.
    pub fn selected() -> impl Iterator<Item = &'static Server> {
        oldest_and_newest(&Self::all().iter().collect::<Vec<_>>())
    }

    /// The servers for testing TLS.
    pub fn with_tls() -> impl Iterator<Item = &'static Server> {
        let supported = Self::all()
            .iter()
            .filter(|server| server.engine.is_redis_like() && server.engine != Engine::Redict);
        oldest_and_newest(&supported.filter(|server| server.has_tls()).collect::<Vec<_>>())
    }

    /// The selected servers that read a redis.conf: redis, valkey, redict.
    pub fn redis_like() -> impl Iterator<Item = &'static Server> {
        Self::selected().filter(|server| server.engine.is_redis_like())
    }

    /// The selected servers that a spec can declare, so without Redict.
    pub fn supported() -> impl Iterator<Item = &'static Server> {
        Self::selected().filter(|server| server.engine != Engine::Redict)
    }

    /// The selected servers of one engine.
    pub fn by_engine(engine: Engine) -> impl Iterator<Item = &'static Server> {
        if matches!(engine, Engine::Memcached | Engine::Redict) {
            optional::require(engine.name());
        }
        let servers: Vec<_> = Self::selected().filter(|server| server.engine == engine).collect();
        assert!(!servers.is_empty(), "{} is missing: run scripts/fetch", engine.name());
        servers.into_iter()
    }

    /// The selected Redis and Valkey servers.
    pub fn redis_and_valkey() -> impl Iterator<Item = &'static Server> {
        Self::redis_like().filter(|server| server.engine != Engine::Redict)
    }

    /// The oldest Redis and the newest Valkey, for a test that starts a whole fleet on each. All of both in long runs.
    pub fn far_apart() -> Vec<&'static Server> {
        let servers: Vec<_> = Self::redis_and_valkey().collect();
        if is_exhaustive() { servers } else { vec![servers[0], servers[servers.len() - 1]] }
    }

    /// One server for each of these minor versions that is available. At least one must be guaranteed, which means that
    /// every machine can install it, so that a loop over them cannot be empty.
    pub fn get_each(minors: &[(Engine, &str)]) -> Vec<&'static Server> {
        let is_guaranteed = |(engine, minor): &(Engine, &str)| optional::is_guaranteed(&item(*engine, minor));
        assert!(minors.iter().any(is_guaranteed), "a machine may lack all of {minors:?}: use `Servers::get`");
        let mut servers = Vec::new();
        for wanted @ (engine, minor) in minors {
            if is_guaranteed(wanted) {
                servers.push(Self::get(*engine, minor));
            } else {
                servers.extend(Self::find(*engine, minor));
            }
        }
        servers
    }

    /// The newest server of an engine whose version is `prefix` or begins with it: "7.0" finds 7.0.15, not 7.2.1.
    #[track_caller]
    pub fn get(engine: Engine, prefix: &str) -> &'static Server {
        let Some(server) = Self::find(engine, prefix) else {
            panic!("{} {prefix} is missing: run scripts/fetch", engine.name())
        };
        optional::require(&server.item());
        server
    }

    /// A minor version of Redis or Valkey, or the next newer one if that is missing. For a test that prefers an old
    /// server, but is not about that version.
    pub fn get_or_newer(engine: Engine, minor: &str) -> &'static Server {
        if let Some(server) = Self::find(engine, minor) {
            return server;
        }
        let first: Version = format!("{minor}.0").parse().unwrap();
        let mut servers = Self::all().iter();
        servers
            .find(|server| server.engine == engine && server.version >= first)
            .expect("a server: run scripts/fetch")
    }

    /// Like [`Self::get`], for a test that can do without the server.
    pub fn find(engine: Engine, prefix: &str) -> Option<&'static Server> {
        Self::all()
            .iter()
            .filter(|server| server.engine == engine)
            .filter(|server| format!("{}.", server.version).starts_with(&format!("{prefix}.")))
            .max_by_key(|server| server.version)
    }
}

/// The name of a server in `scripts/downloads/items.toml`, the list of what `scripts/fetch` installs.
fn item(engine: Engine, minor: &str) -> String {
    match engine {
        Engine::Redis | Engine::Valkey => format!("{}-{minor}", engine.name()),
        Engine::Redict | Engine::Memcached => engine.name().to_owned(),
    }
}

/// The oldest and the newest server of each engine; all of them in long runs.
fn oldest_and_newest(servers: &[&'static Server]) -> impl Iterator<Item = &'static Server> + use<> {
    let selected: Vec<_> = servers
        .iter()
        .copied()
        .filter(|server| is_exhaustive() || is_oldest_or_newest(server, servers))
        .collect();
    assert!(!selected.is_empty(), "no suitable server: run scripts/fetch");
    selected.into_iter()
}

/// Whether `server` is the first or the last of its engine in the sorted list `servers`.
fn is_oldest_or_newest(server: &Server, servers: &[&Server]) -> bool {
    let same_engine: Vec<&Server> =
        servers.iter().copied().filter(|other| other.engine == server.engine).collect();
    same_engine.first() == Some(&server) || same_engine.last() == Some(&server)
}

fn find_servers() -> Vec<Server> {
    let mut found = find_in(&repo_path(".servers"));
    if is_exhaustive() {
        // Servers from Debian unstable ("sid") change daily, so only long runs use them.
        found.extend(find_in(&repo_path(".servers/sid")));
    }
    found.sort_by_key(|server| (server.engine, server.version));
    // Two items can be the same program from `PATH`.
    found.dedup_by_key(|server| (server.engine, server.version));
    found
}

fn find_in(dir: &Path) -> Vec<Server> {
    let entries = std::fs::read_dir(dir).into_iter().flatten();
    entries.filter_map(|entry| Server::from_dir(&entry.ok()?.path())).collect()
}

/// Parses the output of `--version` that `scripts/fetch` saved: `Redis server v=7.0.15 sha=…` or `memcached 1.6.18`.
fn recorded_version(dir: &Path) -> Version {
    let output = std::fs::read_to_string(dir.join("version.txt")).expect("version.txt: run scripts/fetch");
    output.split_whitespace().find_map(|word| word.trim_start_matches("v=").parse().ok()).expect("a version")
}

/// Runs a test on several servers at a time, because most of the time is spent waiting.
pub fn in_parallel(
    servers: impl IntoIterator<Item = &'static Server>,
    test: impl Fn(&'static Server) + Sync,
) {
    const MAX_THREADS: usize = 5;
    for batch in servers.into_iter().collect::<Vec<_>>().chunks(MAX_THREADS) {
        std::thread::scope(|scope| {
            for server in batch {
                std::thread::Builder::new()
                    .name(server.to_string())
                    .spawn_scoped(scope, || test(server))
                    .unwrap();
            }
        });
    }
}
