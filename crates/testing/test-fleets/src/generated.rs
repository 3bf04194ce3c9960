//! Small fleets in every topology, each of which can be written as a spec for every platform that has the topology.

use std::fmt::Write as _;

use cachewright_test_servers::random;
use cachewright_test_servers::sampling::is_exhaustive;
use proptest::prelude::*;
use proptest::sample::{select, subsequence};
use proptest::strategy::ValueTree;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

pub const PLATFORMS: [&str; 6] = ["hosts", "files", "compose", "kubernetes", "elasticache", "redis-cloud"];
pub const TOPOLOGIES: [&str; 4] = ["standalone", "replicated", "sentinel", "cluster"];

/// Settings that managed services have too.
const PORTABLE_SETTINGS: [&str; 2] =
    ["maxmemory-policy = \"allkeys-lru\"", "notify-keyspace-events = \"Ex\""];

/// Settings that are left out on managed services. Some of them trigger lint findings, so that property tests have
/// findings to compare.
const OTHER_SETTINGS: [&str; 6] = [
    "appendonly = true",
    "save = []",
    "hz = 200",
    "timeout = 300",
    "slowlog-log-slower-than = 5000",
    "stop-writes-on-bgsave-error = false",
];

const APP_RULES: [&str; 3] =
    ["~app:* +@read +@write +@connection -@dangerous", "~* +@read +@connection", "~a:* ~b:* +set +del +ping"];

/// One deployment, named `cache`, with its sentinels and perhaps a memcached.
#[derive(Debug, Clone)]
pub struct Fleet {
    pub topology: &'static str,
    pub engine: &'static str,
    pub version: &'static str,
    /// The number of replicas of each primary. Ignored for a standalone server.
    pub replicas: usize,
    /// Lines of the `config` table.
    pub settings: Vec<&'static str>,
    /// The ACL rules of the user `app`. Without them, the deployment has no users and no passwords.
    pub app_rules: Option<&'static str>,
    pub has_memcached: bool,
}

/// A strategy for fleets of one topology.
pub fn fleet(topology: &'static str) -> impl Strategy<Value = Fleet> {
    let servers = select(vec![("redis", "6.2"), ("redis", "7.2"), ("redis", "7.4"), ("valkey", "8.0")]);
    let mut settings = [&PORTABLE_SETTINGS[..], &OTHER_SETTINGS].concat();
    // A replicated deployment has no failover. In a container, a primary that saves nothing could therefore not
    // restart, so that combination is left out.
    settings.retain(|setting| topology != "replicated" || *setting != "save = []");
    let app_rules = proptest::option::weighted(0.75, select(&APP_RULES[..]));
    (servers, 1..=2_usize, subsequence(settings, 0..=4), app_rules, any::<bool>()).prop_map(
        move |((engine, version), replicas, settings, app_rules, has_memcached)| Fleet {
            topology,
            engine,
            version,
            replicas,
            settings,
            app_rules,
            has_memcached,
        },
    )
}

/// Fleets of every topology. `PROPTEST_RNG_SEED` picks others, and `scripts/test --long` takes more.
pub fn sample() -> Vec<Fleet> {
    // `ChaCha` needs a seed of 32 bytes.
    let seed = random::seed().to_le_bytes().repeat(4);
    let mut runner =
        TestRunner::new_with_rng(Config::default(), TestRng::from_seed(RngAlgorithm::ChaCha, &seed));
    let count = if is_exhaustive() { 25 } else { 2 };
    let mut fleets = Vec::new();
    for topology in TOPOLOGIES {
        for _ in 0..count {
            fleets.push(fleet(topology).new_tree(&mut runner).unwrap().current());
        }
    }
    fleets
}

impl Fleet {
    /// The spec for one of [`PLATFORMS`]. `None` if the platform cannot have this topology or engine. Managed services
    /// get only the settings that they have, and their nearest version.
    pub fn spec(&self, platform: &str) -> Option<String> {
        let is_managed = matches!(platform, "elasticache" | "redis-cloud");
        let lacks_topology = is_managed && self.topology == "sentinel";
        let lacks_engine = platform == "redis-cloud" && self.engine == "valkey";
        if lacks_topology || lacks_engine {
            return None;
        }
        let on_hosts = matches!(platform, "hosts" | "files");
        let mut spec = format!("format = 1\nname = \"generated\"\nplatform = \"{platform}\"\n");
        if on_hosts {
            spec.push_str("\n[hosts]\n");
            for (number, name) in (1..).zip(["a", "b", "c"]) {
                writeln!(spec, "{name} = {{ address = \"10.0.{number}.11\", zone = \"{name}\" }}").unwrap();
            }
        }
        if self.topology == "sentinel" {
            self.write_sentinels(&mut spec, on_hosts);
        }
        self.write_deployment(&mut spec, platform, is_managed);
        if self.has_memcached && !is_managed {
            let place = if on_hosts { "hosts = [\"a\"]" } else { "count = 1" };
            writeln!(spec, "\n[memcached.fragments]\nversion = \"1.6\"\n{place}\nconfig.memory-limit = 128")
                .unwrap();
            if platform != "compose" {
                spec.push_str("lints.open-memcached = \"allow\"\n");
            }
        }
        Some(spec)
    }

    fn write_sentinels(&self, spec: &mut String, on_hosts: bool) {
        let Self { engine, version, .. } = self;
        writeln!(spec, "\n[sentinels.main]\nengine = \"{engine}\"\nversion = \"{version}\"").unwrap();
        if on_hosts {
            spec.push_str("hosts = [\"a\", \"b\", \"c\"]\n");
        }
        if self.app_rules.is_some() {
            spec.push_str(
                "auth = { user = \"sentinel\", password = { env = \"SENTINEL_LOGIN_PASSWORD\" } }\n",
            );
            spec.push_str("config.requirepass = { env = \"SENTINEL_PASSWORD\" }\n");
        }
    }

    fn write_deployment(&self, spec: &mut String, platform: &str, is_managed: bool) {
        let Self { engine, topology, .. } = self;
        let version = match (platform, self.version) {
            ("elasticache", "7.2" | "7.4") => "7.1",
            (_, version) => version,
        };
        writeln!(spec, "\n[{engine}.cache]\nversion = \"{version}\"\ntopology = \"{topology}\"").unwrap();
        writeln!(spec, "{}", self.placement(platform)).unwrap();
        if *topology == "sentinel" {
            spec.push_str("sentinel = { set = \"main\", quorum = 2 }\n");
        }
        if platform == "elasticache" {
            spec.push_str("managed.node-type = \"cache.m7g.large\"\n");
        }
        if platform == "files" {
            spec.push_str("data-dir = \"/var/lib/cache\"\n");
        }
        if self.app_rules.is_some() && *topology == "cluster" && !is_managed && platform != "compose" {
            spec.push_str("lints.open-cluster-bus = \"allow\"\n");
        }
        if self.app_rules.is_some() && *topology != "standalone" {
            spec.push_str(
                "replication = { user = \"replica\", password = { env = \"REPLICA_PASSWORD\" } }\n",
            );
        }

        writeln!(spec, "\n[{engine}.cache.config]\nmaxmemory = \"256mb\"").unwrap();
        for setting in &self.settings {
            if !is_managed || PORTABLE_SETTINGS.contains(setting) {
                writeln!(spec, "{setting}").unwrap();
            }
        }
        // Plain files must say how they save.
        if platform == "files" && !self.settings.iter().any(|setting| setting.starts_with("appendonly")) {
            spec.push_str("appendonly = false\n");
        }
        if self.app_rules.is_none() && !is_managed {
            // Otherwise the servers would refuse each other.
            spec.push_str("protected-mode = false\n");
        }
        if let Some(rules) = self.app_rules {
            writeln!(spec, "\n[{engine}.cache.users]").unwrap();
            spec.push_str("admin = { password = { env = \"ADMIN_PASSWORD\" }, rules = \"~* +@all\" }\n");
            writeln!(spec, "app = {{ password = {{ env = \"APP_PASSWORD\" }}, rules = \"{rules}\" }}")
                .unwrap();
        }
    }

    /// The keys that say how many nodes there are, and where.
    fn placement(&self, platform: &str) -> String {
        // Redis Cloud has at most one replica.
        let replicas = if platform == "redis-cloud" { 1 } else { self.replicas };
        match (self.topology, platform) {
            ("standalone", "hosts" | "files") => "hosts = [\"a\"]".to_owned(),
            ("standalone", _) => String::new(),
            ("cluster", "hosts" | "files") => {
                format!("hosts = [\"a\", \"b\", \"c\"]\nport = 7000\nshards = 3\nreplicas = {replicas}")
            }
            ("cluster", _) => format!("shards = 3\nreplicas = {replicas}"),
            (_, "hosts" | "files") => {
                format!("initial-primary = \"a\"\nreplicas = {:?}", &["b", "c"][..replicas])
            }
            _ => format!("replicas = {replicas}"),
        }
    }
}
