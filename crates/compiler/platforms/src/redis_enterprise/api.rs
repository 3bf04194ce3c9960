//! Reads the databases of a Redis Enterprise cluster from its REST API, which calls them `bdbs`.
//!
//! The response contains passwords: no type here has a field for them, and no error quotes it.

use cachewright_diagnostic::Span;
use cachewright_model::{ExistingCache, Persistence, Property};
use cachewright_servers::catalog::api::ApiError;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::database::Database;
use crate::managed::{reported, unspanned};
use crate::{CacheApi, Get};

const PATH: &str = "/v1/bdbs";

#[derive(Deserialize)]
struct Bdb {
    name: String,
    #[serde(rename = "type")]
    protocol: Option<String>,
    redis_version: Option<String>,
    memory_size: Option<u64>,
    eviction_policy: Option<String>,
    data_persistence: Option<String>,
    aof_policy: Option<String>,
    #[serde(default)]
    snapshot_policy: Vec<SnapshotRule>,
    replication: Option<bool>,
    oss_cluster: Option<bool>,
    shards_count: Option<u16>,
    tls_mode: Option<String>,
    default_user: Option<bool>,
    #[serde(default)]
    roles_permissions: Vec<IgnoredAny>,
    #[serde(default)]
    module_list: Vec<Module>,
    #[serde(default)]
    endpoints: Vec<Endpoint>,
}

#[derive(Deserialize)]
struct SnapshotRule {
    secs: i64,
}

#[derive(Deserialize)]
struct Module {
    module_name: String,
}

#[derive(Deserialize)]
struct Endpoint {
    dns_name: Option<String>,
    port: Option<u16>,
}

/// One cache for each database that speaks the Redis protocol.
pub(super) struct Databases;

impl CacheApi for Databases {
    fn read(&self, get: &Get<'_>) -> Result<Vec<ExistingCache>, ApiError> {
        let all = Vec::<Bdb>::deserialize(get(PATH)?)
            .map_err(|_| ApiError::UnexpectedResponse { path: PATH.to_owned() })?;
        Ok(all
            .iter()
            .filter(|bdb| bdb.protocol.as_deref() != Some("memcached"))
            .filter_map(Bdb::cache)
            .collect())
    }
}

impl Bdb {
    fn cache(&self) -> Option<ExistingCache> {
        let database = Database {
            name: unspanned(&self.name),
            version: unspanned(self.redis_version.as_deref()),
            // 0 means no limit, which the resource cannot have.
            total_bytes: unspanned(self.memory_size.filter(|bytes| *bytes > 0)),
            policy: unspanned(self.eviction_policy.as_deref()),
            persistence: unspanned(self.persistence()),
            has_replica: unspanned(self.replication),
            is_cluster: unspanned(self.oss_cluster),
            shards: unspanned(self.shards_count),
            // `replica_ssl` only covers the links between clusters.
            has_tls: unspanned(self.tls_mode.as_ref().map(|mode| mode == "enabled")),
            has_default_user: unspanned(self.default_user),
            roles: (!self.roles_permissions.is_empty()).then(Span::default),
            modules: self.module_list.iter().map(|module| unspanned(module.module_name.as_str())).collect(),
        };
        let mut cache = database.into_cache()?;
        let endpoint =
            self.endpoints.iter().find_map(|endpoint| endpoint.dns_name.clone().zip(endpoint.port));
        if let Some((host, port)) = reported(&mut cache, endpoint, Property::Port) {
            cache.details.endpoint = Some(unspanned(host));
            cache.port = Some(unspanned(port));
        }
        Some(cache)
    }

    fn persistence(&self) -> Option<Persistence> {
        match (self.data_persistence.as_deref()?, self.aof_policy.as_deref(), self.snapshot_policy.as_slice())
        {
            ("disabled", ..) => Some(Persistence::None),
            ("aof", Some("appendfsync-every-sec"), _) => Some(Persistence::AofEverySecond),
            ("aof", Some("appendfsync-always"), _) => Some(Persistence::AofEveryWrite),
            ("snapshot", _, [rule]) => Persistence::SNAPSHOTS
                .into_iter()
                .find(|(_, seconds)| *seconds == rule.secs)
                .map(|(persistence, _)| persistence),
            _ => None,
        }
    }
}
