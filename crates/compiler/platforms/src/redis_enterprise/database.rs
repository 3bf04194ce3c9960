//! Converts a Redis Enterprise database into a cache. `resource` and `api` each fill in a [`Database`] from their
//! format.

use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{ExistingCache, Persistence, Property};
use cachewright_servers::catalog::{Engine, VersionRange};

use super::{platform, service};
use crate::managed::POLICY;

/// `None` in a field means that it could not be read. A reader fills in the defaults.
pub(super) struct Database<'a> {
    pub name: Spanned<&'a str>,
    pub version: Spanned<Option<&'a str>>,
    /// For all shards and their replicas.
    pub total_bytes: Spanned<Option<u64>>,
    pub policy: Spanned<Option<&'a str>>,
    pub persistence: Spanned<Option<Persistence>>,
    pub has_replica: Spanned<Option<bool>>,
    /// Whether clients see a cluster. Otherwise, a proxy hides the shards.
    pub is_cluster: Spanned<Option<bool>>,
    pub shards: Spanned<Option<u16>>,
    pub has_tls: Spanned<Option<bool>>,
    pub has_default_user: Spanned<Option<bool>>,
    /// Where it gives access to roles, if it does.
    pub roles: Option<Span>,
    pub modules: Vec<Spanned<&'a str>>,
}

/// The value of a field. If it has none, `property` is recorded as unknown.
pub(super) fn known<T>(
    cache: &mut ExistingCache,
    field: Spanned<Option<T>>,
    property: Property,
) -> Option<Spanned<T>> {
    if field.value.is_none() {
        cache.add_unknown(property, field.span, format!("its {} cannot be read", property.noun()));
    }
    Some(Spanned::new(field.value?, field.span))
}

impl Database<'_> {
    /// Converts the database. Each field that could not be read is marked as unknown, so that rules skip it.
    pub(super) fn into_cache(self) -> Option<ExistingCache> {
        // It may also be `latest`, `major` or missing, and then depends on the cluster.
        let version: Option<VersionRange> = self.version.value.and_then(|text| text.parse().ok());
        let offered = version.and_then(|version| service().version(Engine::Redis, version.first));
        // A cache needs some version, so assume the newest and mark it as unknown.
        let assumed = Spanned::new(offered.or(service().versions.last())?, self.version.span);
        let mut cache = ExistingCache::new(self.name, platform(), service(), assumed);
        if offered.is_none() {
            let reason = version.map_or("its version depends on the cluster".to_owned(), |version| {
                format!("its version is {version}, which cachewright does not know")
            });
            cache.add_unknown(Property::Version, self.version.span, reason);
        }

        if known(&mut cache, self.is_cluster, Property::Topology).is_some_and(|is_cluster| is_cluster.value) {
            let shards = known(&mut cache, self.shards, Property::Shards);
            cache.shards = Some(shards.unwrap_or(self.is_cluster.map(|_| 1)).map(|shards| shards.max(1)));
        }
        if let Some(has_replica) = known(&mut cache, self.has_replica, Property::Replicas) {
            cache.replicas = has_replica.map(u16::from);
        }
        let processes =
            u64::from(cache.shards.map_or(1, |shards| shards.value)) * u64::from(1 + cache.replicas.value);
        // `memory` is for one process. The total is first rounded up to whole megabytes, as `render` writes it.
        cache.memory = known(&mut cache, self.total_bytes, Property::Size)
            .map(|total| total.map(|bytes| bytes.div_ceil(1 << 20).saturating_mul(1 << 20) / processes));
        cache.persistence = known(&mut cache, self.persistence, Property::Persistence);
        // TLS is on by default in a spec, so it is only recorded if it is off.
        cache.details.tls = known(&mut cache, self.has_tls, Property::Tls).filter(|has_tls| !has_tls.value);
        match self.policy.value {
            Some(policy) => cache.set_parameter(POLICY, policy, self.policy.span),
            None => {
                cache.add_unknown_parameter(POLICY, self.policy.span, format!("its {POLICY} cannot be read"));
            }
        }
        for module in self.modules {
            cache.add_module(module.value, module.span);
        }

        let password = ExistingCache::password_variable(&cache.name, DEFAULT_USER, 0);
        match known(&mut cache, self.has_default_user, Property::Users) {
            // The default user is turned off.
            Some(Spanned { value: false, span }) => {
                cache.add_user(DEFAULT_USER, Spanned::new("-@all", span), false, Vec::new());
            }
            _ => cache.password = Some(Spanned::new(password, self.name.span)),
        }
        if let Some(span) = self.roles {
            cache.add_unknown(
                Property::Users,
                span,
                "its other users are defined in the cluster, and a spec cannot have them",
            );
        }
        Some(cache)
    }
}
