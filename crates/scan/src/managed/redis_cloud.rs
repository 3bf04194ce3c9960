//! Converts what the REST API of Redis Cloud reports into caches.

use cachewright_diagnostic::{Span, Spanned};
use cachewright_live::redis_cloud::{Account, Database};
use cachewright_model::Persistence;
use cachewright_model::spec::is_name;
use cachewright_model::spec::raw::{RawNode, RawValue};
use cachewright_model::users::DEFAULT_USER;
use cachewright_servers::catalog::managed::REDIS_CLOUD;
use cachewright_servers::catalog::{Engine, Release, VersionRange};

use super::{ManagedCache, Property};
use crate::Stack;

const MEGABYTES_PER_GIGABYTE: f64 = 1024.0;

/// One cache for each database that speaks the Redis protocol. Their spans are in one empty source.
pub fn stack_from_account(account: &Account) -> Stack {
    let databases =
        account.databases.iter().filter(|database| database.protocol.as_deref() != Some("memcached"));
    let mut stack = Stack {
        caches: databases.filter_map(|database| cache(account, database)).collect(),
        ..Stack::default()
    };
    stack.sources.add(&REDIS_CLOUD.title, "");
    stack
}

impl ManagedCache {
    fn reported<T>(&mut self, value: Option<T>, name: &str) -> Option<T> {
        if value.is_none() {
            self.unknown(name, Span::default(), format!("the API does not report its {name}"));
        }
        value
    }

    fn put(&mut self, path: &[&str], value: RawValue) {
        self.set(path, value, Span::default());
    }
}

fn text(text: impl Into<String>) -> RawValue {
    RawValue::Text(text.into())
}

fn cache(account: &Account, database: &Database) -> Option<ManagedCache> {
    let nowhere = |number| Spanned::new(number, Span::default());
    let reported = database
        .redis_version
        .as_ref()
        .and_then(|version| version.split('.').take(2).collect::<Vec<_>>().join(".").parse().ok());
    let known =
        reported.filter(|version: &VersionRange| REDIS_CLOUD.version(Engine::Redis, version.first).is_some());
    let versions = known.or(Some(REDIS_CLOUD.versions.last()?.version))?;
    let mut cache = ManagedCache::new(
        Spanned::new(&database.name, Span::default()),
        cachewright_platforms::redis_cloud::platform(),
        Release { engine: Engine::Redis, versions },
    );
    if known.is_none() {
        let version = reported.map_or("not reported".to_owned(), |version| {
            format!("{version}, which cachewright does not know")
        });
        cache.unknown(Property::Version.name(), Span::default(), format!("its version is {version}"));
    }
    cache.put(&["version"], text(versions.to_string()));
    let is_cluster =
        cache.reported(database.support_oss_cluster_api, Property::Topology.name()) == Some(true);
    let shards = is_cluster.then(|| {
        database.clustering.as_ref().and_then(|clustering| clustering.number_of_shards).unwrap_or(1).max(1)
    });
    let has_replica = cache.reported(database.replication, Property::Replicas.name()) == Some(true);
    cache.set_topology(shards.map(|shards| nowhere(shards.into())), nowhere(has_replica.into()));

    cache.put(&["managed", "subscription"], RawValue::Integer(database.subscription_id));
    cache.put(&["managed", "database"], RawValue::Integer(database.database_id));
    if database.is_essentials {
        cache.put(&["managed", "essentials"], RawValue::Bool(true));
    }
    let endpoint = database
        .public_endpoint
        .as_ref()
        .or(database.private_endpoint.as_ref())
        .and_then(|endpoint| endpoint.rsplit_once(':'));
    if let Some((host, port)) = cache
        .reported(endpoint.and_then(|(host, port)| Some((host, port.parse().ok()?))), Property::Port.name())
    {
        cache.put(&["managed", "endpoint"], text(host));
        cache.put(&["port"], RawValue::Integer(port));
    }
    let security = database.security.as_ref();
    if cache.reported(security.and_then(|security| security.enable_tls), Property::Tls.name()) == Some(false)
    {
        cache.put(&["managed", "tls"], RawValue::Bool(false));
    }
    if let Some(megabytes) = cache.reported(dataset_megabytes(database), Property::Size.name()) {
        cache.put(
            &["config", "maxmemory"],
            text(format!("{}mb", (megabytes / f64::from(shards.unwrap_or(1))).ceil())),
        );
    }
    if let Some(policy) = cache.reported(database.data_eviction_policy.as_ref(), "maxmemory-policy") {
        cache.put(&["config", "maxmemory-policy"], text(policy));
    }
    let persistence = database.data_persistence.as_ref().and_then(|word| word.parse().ok());
    if let Some(persistence) = cache.reported(persistence, Property::Persistence.name()) {
        set_persistence(&mut cache, persistence);
    }
    let has_default_user =
        cache.reported(security.and_then(|security| security.enable_default_user), Property::Users.name());
    add_users(&mut cache, account, database, has_default_user != Some(false));
    Some(cache)
}

fn dataset_megabytes(database: &Database) -> Option<f64> {
    let copies = if database.replication? { 2.0 } else { 1.0 };
    let unit = if database.memory_limit_measurement_unit.as_deref() == Some("MB") {
        1.0
    } else {
        MEGABYTES_PER_GIGABYTE
    };
    let of_plan = database
        .plan_dataset_size
        .or(database.plan_memory_limit.map(|limit| limit / copies))
        .map(|size| size * unit);
    let own = database.dataset_size_in_gb.or(database.memory_limit_in_gb.map(|limit| limit / copies));
    own.map(|gigabytes| gigabytes * MEGABYTES_PER_GIGABYTE).or(of_plan)
}

fn set_persistence(cache: &mut ManagedCache, persistence: Persistence) {
    let snapshots = Persistence::SNAPSHOTS.into_iter().filter(|(other, _)| *other == persistence);
    let points =
        snapshots.map(|(_, seconds)| RawNode { value: text(format!("{seconds} 1")), span: Span::default() });
    cache.put(&["config", "save"], RawValue::List(points.collect()));
    if matches!(persistence, Persistence::AofEverySecond | Persistence::AofEveryWrite) {
        cache.put(&["config", "appendonly"], RawValue::Bool(true));
    }
    if persistence == Persistence::AofEveryWrite {
        cache.put(&["config", "appendfsync"], text("always"));
    }
}

/// A user has a role, which has a rule for each of its databases.
fn add_users(cache: &mut ManagedCache, account: &Account, database: &Database, has_default_user: bool) {
    fn nowhere(rules: &str) -> Spanned<&str> {
        Spanned::new(rules, Span::default())
    }
    for user in &account.users {
        let roles = account.roles.iter().filter(|role| role.name == user.role);
        let mut grants = roles
            .flat_map(|role| &role.redis_rules)
            .filter(|grant| grant.databases.iter().any(|other| other.database_id == database.database_id));
        let Some(grant) = grants.next() else { continue };
        let has_one_grant = grants.next().is_none();
        match account.rules.iter().find(|rule| rule.name == grant.rule_name) {
            Some(rule) if has_one_grant && is_name(&user.name) => {
                cache.add_user(&user.name, nowhere(&rule.acl), true, 0);
                // It is the same for all databases of the account.
                let password = ManagedCache::variable("redis-cloud", &user.name, 0, Span::default());
                cache.put(&["users", &user.name, "passwords"], password);
            }
            _ => cache.unknown(
                Property::Users.name(),
                Span::default(),
                format!("cannot express the user `{}`", user.name.escape_debug()),
            ),
        }
    }
    match (has_default_user, cache.table.get("users").is_some()) {
        (true, false) => cache.put(&["config", "requirepass"], cache.password(DEFAULT_USER, 0)),
        (true, true) => cache.add_user(DEFAULT_USER, nowhere("~* &* +@all"), true, 1),
        (false, false) => cache.add_user(DEFAULT_USER, nowhere("-@all"), false, 0),
        (false, true) => {}
    }
}
