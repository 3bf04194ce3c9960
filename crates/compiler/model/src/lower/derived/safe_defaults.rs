//! The settings whose default in the server loses data, or serves old data. A written value replaces each of them.

use cachewright_diagnostic::Span;
use cachewright_servers::catalog::Target;
use cachewright_servers::names::{
    APPENDONLY, CLUSTER_NODE_TIMEOUT, CLUSTER_PING_INTERVAL, DBFILENAME, INCLUDE, MAXMEMORY_POLICY,
    MIN_REPLICAS_MAX_LAG, MIN_REPLICAS_TO_WRITE, RDB_DEL_SYNC_FILES, SAVE,
};
use cachewright_servers::value::Value;

use super::{DerivedSetting, setting_from_args};
use crate::lower::config::MergedConfig;
use crate::spec::{DeploymentSpec, Purpose};
use crate::{ConfigValue, Derivation, NodeId, Setting, Topology};

/// After a failover, the new primary has one replica fewer. With fewer than this, it would have none and refuse writes.
const REPLICAS_FOR_WRITE_GUARD: usize = 2;
/// A primary that is cut off acknowledges writes for up to two seconds more than this. Replicas report once a second,
/// so a lower value would refuse writes after one slow command.
const MAX_LAG_SECONDS: &str = "3";
/// A primary that is cut off from the cluster acknowledges writes until a ping has had no reply for this long. The server's
/// default is 15 seconds.
const NODE_TIMEOUT_MILLISECONDS: &str = "5000";
/// The wait for that ping adds to the loss. The server's default is half of the timeout.
const PING_INTERVAL_MILLISECONDS: &str = "1500";

/// What the spec says about a deployment, or about one of its nodes.
#[derive(Clone, Copy)]
pub(in crate::lower) struct Written<'a> {
    pub(in crate::lower) spec: &'a DeploymentSpec,
    /// By precedence, highest first.
    pub(in crate::lower) layers: &'a [&'a MergedConfig],
}

/// How a server keeps its keys over a restart.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::lower) enum Persistence {
    /// The spec, an included file or a managed service decides.
    NotOurs,
    /// The span shows that the server is a cache.
    Nothing(Span),
    AppendOnlyFile,
}

impl Written<'_> {
    fn setting(&self, name: &str) -> Option<&Setting> {
        self.layers.iter().find_map(|layer| layer.settings.get(name))
    }

    fn has_value(&self, name: &str, value: Value) -> bool {
        self.setting(name).is_some_and(|setting| setting.value == ConfigValue::Known(value))
    }

    /// Also true if the value is invalid.
    fn mentions(&self, name: &str) -> bool {
        self.setting(name).is_some() || self.layers.iter().any(|layer| layer.invalid_settings.contains(name))
    }

    /// We cannot read an included file, and must not override what it sets.
    fn takes_defaults(&self) -> bool {
        !self.spec.platform().is_managed() && !self.mentions(INCLUDE)
    }

    /// Where the spec shows that this is a cache: see [`crate::ServerSet::is_cache_node`].
    fn cache_span(&self) -> Option<Span> {
        if let Some(purpose) = self.spec.purpose {
            return (purpose.value == Purpose::Cache).then_some(purpose.span);
        }
        let policy = self.setting(MAXMEMORY_POLICY)?;
        if policy.evicts_any_key() { policy.origin.span() } else { None }
    }

    pub(in crate::lower) fn persistence(&self) -> Persistence {
        if !self.takes_defaults() || self.has_value(APPENDONLY, Value::Bool(true)) {
            return Persistence::NotOurs;
        }
        // A cache that turns its snapshots off itself must not load an old one either.
        let may_save = self.mentions(SAVE) && !self.has_value(SAVE, Value::Save(Vec::new()));
        if !may_save && let Some(span) = self.cache_span() {
            return Persistence::Nothing(span);
        }
        // A server with an AOF ignores its snapshot, and only start.sh converts that. On a plain file, an existing
        // server would start empty, so the rule `unstated-persistence` asks the spec to choose.
        if self.mentions(SAVE) || self.mentions(APPENDONLY) || self.spec.platform().has_plain_files() {
            return Persistence::NotOurs;
        }
        Persistence::AppendOnlyFile
    }

    /// The settings for [`Self::persistence`]. `name` is the span of the deployment's name, and `sharing_node` is set if
    /// this node may share its directory with others.
    pub(in crate::lower) fn persistence_settings(
        &self,
        name: Span,
        sharing_node: Option<&NodeId>,
    ) -> Vec<DerivedSetting> {
        let span = match self.persistence() {
            Persistence::NotOurs => return Vec::new(),
            Persistence::AppendOnlyFile => {
                return vec![setting_from_args(APPENDONLY, ["yes"], Derivation::Durability, name)];
            }
            Persistence::Nothing(span) => span,
        };
        let mut settings = vec![
            setting_from_args(SAVE, [""], Derivation::Cache, span),
            setting_from_args(RDB_DEL_SYNC_FILES, ["yes"], Derivation::Cache, span),
        ];
        // A server loads any snapshot that it finds. start.sh moves an old one away, but a plain file can only avoid its name.
        if self.spec.platform().has_plain_files() {
            let file =
                sharing_node.map_or_else(|| "unsaved.rdb".to_owned(), |id| format!("unsaved-{id}.rdb"));
            settings.push(setting_from_args(DBFILENAME, [file], Derivation::Cache, span));
        }
        settings
    }

    /// The settings that limit how long a primary acknowledges writes after a partition has cut it off. The failover on
    /// the other side loses those writes. `span` is that of the topology.
    pub(in crate::lower) fn partition_settings(
        &self,
        topology: &Topology,
        node_count: usize,
        target: &Target,
        span: Span,
    ) -> Vec<DerivedSetting> {
        let default = |name, value: &str| setting_from_args(name, [value], Derivation::Partitions, span);
        let mut settings = Vec::new();
        if !self.takes_defaults() {
            return settings;
        }
        let replicas = match topology {
            Topology::Standalone | Topology::Replicated { .. } => 0,
            Topology::Sentinel { .. } => node_count.saturating_sub(1),
            Topology::Cluster { shards } => {
                settings.push(default(CLUSTER_NODE_TIMEOUT, NODE_TIMEOUT_MILLISECONDS));
                if target.has_directive(CLUSTER_PING_INTERVAL) && !self.mentions(CLUSTER_NODE_TIMEOUT) {
                    settings.push(default(CLUSTER_PING_INTERVAL, PING_INTERVAL_MILLISECONDS));
                }
                shards.first().map_or(0, |shard| shard.replicas.len())
            }
        };
        let is_turned_off = self.has_value(MIN_REPLICAS_TO_WRITE, Value::Integer(0));
        if replicas >= REPLICAS_FOR_WRITE_GUARD && self.cache_span().is_none() && !is_turned_off {
            settings.extend([
                default(MIN_REPLICAS_TO_WRITE, "1"),
                default(MIN_REPLICAS_MAX_LAG, MAX_LAG_SECONDS),
            ]);
        }
        settings
    }
}

#[cfg(test)]
mod tests {
    use crate::Derivation::{Cache, Durability, Partitions};
    use crate::Origin;
    use crate::testing::lower_spec;

    /// The defaults of each node, in one line for each.
    fn defaults(platform: &str, keys: &str) -> Vec<String> {
        let spec = format!(
            "name = 'x'\nplatform = '{platform}'\nsentinels.main = {{ version = '8.0', hosts = ['10.0.0.1'] }}\n\
             [redis.s]\nversion = '8.0'\n{keys}"
        );
        let model = lower_spec(&spec, &[]).model.unwrap();
        let line = |server: crate::Server<'_>| {
            let chosen = server.config.list().filter(|setting| {
                matches!(setting.origin, Origin::Derived(Cache | Durability | Partitions, _))
            });
            chosen.map(|setting| format!("{}={}", setting.name, setting.value)).collect::<Vec<_>>().join(" ")
        };
        model.deployment("s").unwrap().servers().map(line).collect()
    }

    fn standalone(platform: &str, keys: &str) -> String {
        defaults(platform, &format!("hosts = ['10.0.0.1']\n{keys}")).remove(0)
    }

    const UNSAVED: &str = "rdb-del-sync-files=yes save=";

    #[test]
    fn a_cache_saves_nothing() {
        for keys in [
            "purpose = 'cache'",
            "config.maxmemory-policy = 'allkeys-lfu'",
            "purpose = 'cache'\nconfig.appendonly = false",
        ] {
            assert_eq!(standalone("hosts", keys), UNSAVED, "{keys}");
            assert_eq!(standalone("files", keys), format!("dbfilename=unsaved.rdb {UNSAVED}"), "{keys}");
        }
    }

    #[test]
    fn a_cache_that_writes_the_default_gets_the_same_protection() {
        let keys = "purpose = 'cache'\nconfig.save = []";
        assert_eq!(standalone("files", keys), "dbfilename=unsaved.rdb rdb-del-sync-files=yes");
    }

    #[test]
    fn everything_else_gets_an_append_only_file_where_a_script_converts_its_snapshot() {
        for keys in [
            "",
            "config.maxmemory-policy = 'volatile-lru'",
            "purpose = 'store'\nconfig.maxmemory-policy = 'allkeys-lru'",
        ] {
            assert_eq!(standalone("hosts", keys), "appendonly=yes", "{keys}");
            assert_eq!(standalone("kubernetes", keys), "appendonly=yes", "{keys}");
            assert_eq!(standalone("files", keys), "", "{keys}");
        }
    }

    #[test]
    fn a_written_choice_stays() {
        for keys in [
            "config.save = []",
            "config.save = ['60 1']",
            "config.appendonly = false",
            "config.include = '/etc/redis/local.conf'",
            "purpose = 'cache'\nconfig.save = ['60 1']",
            "purpose = 'cache'\nconfig.appendonly = true",
        ] {
            assert_eq!(standalone("hosts", keys), "", "{keys}");
        }
    }

    #[test]
    fn each_node_gets_what_fits_its_own_settings() {
        let keys = "hosts = ['10.0.0.1', '10.0.0.2', '10.0.0.3']\nconfig.maxmemory-policy = 'allkeys-lru'\n\
                    nodes.'10.0.0.2'.config.maxmemory-policy = 'noeviction'\nnodes.'10.0.0.3'.config.save = ['60 1']";
        assert_eq!(defaults("hosts", keys), [UNSAVED, "appendonly=yes", ""]);
    }

    #[test]
    fn only_a_store_that_keeps_a_replica_after_a_failover_needs_one_to_write() {
        const TIMERS: &str = "cluster-node-timeout=5000 cluster-ping-interval=1500";
        const GUARD: &str = "min-replicas-max-lag=3 min-replicas-to-write=1";
        let first = |keys: &str| defaults("compose", &format!("config.save = []\n{keys}")).remove(0);
        let watched = "topology = 'sentinel'\nsentinel = { set = 'main', quorum = 1 }\nreplicas =";
        assert_eq!(first(&format!("{watched} 2")), GUARD);
        assert_eq!(
            first(&format!("{watched} 2\nconfig.min-replicas-max-lag = 10")),
            "min-replicas-to-write=1"
        );
        for rest in
            ["1", "2\npurpose = 'cache'\nconfig.appendonly = true", "2\nconfig.min-replicas-to-write = 0"]
        {
            assert_eq!(first(&format!("{watched} {rest}")), "", "{rest}");
        }
        assert_eq!(first("topology = 'replicated'\nreplicas = 2"), "");
        let cluster = "topology = 'cluster'\nshards = 3\nreplicas =";
        assert_eq!(first(&format!("{cluster} 1")), TIMERS);
        assert_eq!(first(&format!("{cluster} 1\nconfig.cluster-node-timeout = 15000")), "");
        assert_eq!(first(&format!("{cluster} 2")), format!("{TIMERS} {GUARD}"));
    }
}
