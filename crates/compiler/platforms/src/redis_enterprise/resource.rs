//! Writes and reads the `RedisEnterpriseDatabase` resource.
//!
//! That is the custom resource of the Kubernetes operator. [`emit`] renders one for each deployment, and [`Resources`]
//! reads existing manifests as caches.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::str::FromStr;

use cachewright_diagnostic::{Span, Spanned, Syntax, escape};
use cachewright_files::yaml::Yaml;
use cachewright_model::{
    CacheResource, Deployment, ExistingCache, KeyEffect, Managed, OtherKey, Persistence, Property,
};
use cachewright_render::{Renderer, WORLD_READABLE_MODE};
use serde_json::json;

use super::NAME;
use super::database::{Database, known};
use crate::managed::{POLICY, caches, config_commands, requested_modules};
use crate::{CacheFiles, InputFile, Reading};

pub(super) const TEMPLATE: &str = "redis-enterprise.yaml.j2";
/// The smallest `memorySize`, which is also its default.
pub(super) const MIN_MEGABYTES: u64 = 100;
const KIND: &str = "RedisEnterpriseDatabase";
/// The keys of its `spec` that the model always covers.
const KEYS: [&str; 11] = [
    "databasePort",
    "defaultUser",
    "evictionPolicy",
    "memorySize",
    "ossCluster",
    "persistence",
    "redisVersion",
    "replication",
    "rolesPermissions",
    "tlsMode",
    "type",
];
const PERSISTENCE: [(Persistence, &str); 6] = [
    (Persistence::None, "disabled"),
    (Persistence::AofEverySecond, "aofEverySecond"),
    (Persistence::AofEveryWrite, "aofAlways"),
    (Persistence::SnapshotHourly, "snapshotEvery1Hour"),
    (Persistence::SnapshotEvery6Hours, "snapshotEvery6Hour"),
    (Persistence::SnapshotEvery12Hours, "snapshotEvery12Hour"),
];

/// `memorySize`, which covers all shards and their replicas. `None` without `maxmemory`.
pub(super) fn megabytes(deployment: &Deployment, managed: &Managed) -> Option<u64> {
    let total = deployment.total_memory()?.saturating_mul(1 + managed.replicas as u64);
    (total > 0).then(|| total.div_ceil(1 << 20))
}

pub(super) fn emit(renderer: &mut Renderer<'_>, deployments: &[&Deployment]) {
    for (deployment, managed) in caches(deployments) {
        let name = &deployment.name.value;
        let policy = managed.printed_parameters().find(|(parameter, _)| parameter.name == POLICY);
        let persistence = PERSISTENCE.iter().find(|(mode, _)| Some(*mode) == managed.persistence);
        let data = json!({
            "name": name,
            "spec": escape::comment_text(&renderer.model.name),
            "namespace": renderer.model.namespace,
            "version": managed.version.version.to_string(),
            "megabytes": megabytes(deployment, managed).unwrap_or(MIN_MEGABYTES),
            "policy": policy.map(|(_, value)| value),
            "persistence": persistence.unwrap_or(&PERSISTENCE[0]).1,
            "has_replica": managed.replicas > 0,
            "shards": deployment.in_cluster().then_some(managed.shards),
            "port": deployment.spec.port.map(|port| port.value.0),
            "has_tls": deployment.tls.is_some(),
            "modules": requested_modules(deployment, managed),
        });
        let text = renderer.render_template(TEMPLATE, data);
        renderer.try_add_global(&format!("{NAME}/{name}.yaml"), WORLD_READABLE_MODE, text);
        let commands = config_commands(managed);
        if !commands.is_empty() {
            renderer.add_global(&format!("{NAME}/{name}.redis"), WORLD_READABLE_MODE, commands);
        }
    }
}

pub(super) struct Resources;

impl CacheFiles for Resources {
    fn recognizes(&self, _: &Path, text: &str) -> bool {
        let is_kind = |line: &str| {
            line.strip_prefix("kind:").is_some_and(|kind| kind.trim().trim_matches(['"', '\'']) == KIND)
        };
        // A template of Helm is not YAML.
        text.contains(KIND) && text.lines().any(is_kind) && !text.contains("{{")
    }

    fn read(&self, files: &[&InputFile], reading: &mut Reading<'_>) -> Vec<ExistingCache> {
        let mut caches = Vec::new();
        for file in files {
            (reading.mark_passwords)(file.text.span().source, reading.sources);
            // The reader of manifests gets the same file, and reports its syntax errors.
            let documents = Yaml::parse(&file.text).unwrap_or_default();
            let databases = documents.iter().filter(|document| document["kind"].as_str() == Some(KIND));
            caches.extend(databases.filter_map(cache));
        }
        caches
    }

    fn syntax(&self) -> Syntax {
        Syntax::RedisConf
    }
}

/// Reads one resource. The second argument of `text` and `parse` is the default of the operator. `None` for a memcached
/// database, or without a name.
fn cache(document: &Yaml) -> Option<ExistingCache> {
    let name = &document["metadata"]["name"];
    let spec = &document["spec"];
    let fields = Fields { spec, name_span: name.span };
    if fields.text("type", "redis").value == Some("memcached") {
        return None;
    }
    let modules = spec["modulesList"].items().iter().map(|module| &module["name"]);
    let database = Database {
        name: Spanned::new(name.as_str()?, name.span),
        version: fields.text("redisVersion", "major"),
        total_bytes: fields.text("memorySize", "100MB").map(|text| parse_size(text?)),
        policy: fields.text("evictionPolicy", "volatile-lru"),
        persistence: fields.text("persistence", "disabled").map(|text| parse_persistence(text?)),
        has_replica: fields.parse("replication", "false"),
        is_cluster: fields.parse("ossCluster", "false"),
        shards: fields.parse("shardCount", "1"),
        has_tls: fields.text("tlsMode", "disabled").map(|mode| Some(mode? == "enabled")),
        has_default_user: fields.parse("defaultUser", "true"),
        roles: spec["rolesPermissions"].items().first().map(|role| role.span),
        modules: modules.filter_map(|name| Some(Spanned::new(name.as_str()?, name.span))).collect(),
    };
    let mut cache = database.into_cache()?;
    // The port has no default, so it is only read if it is there.
    if !spec["databasePort"].is_null() {
        cache.port = known(&mut cache, fields.parse("databasePort", ""), Property::Port);
    }
    cache.resource = Some(CacheResource {
        address: Spanned::new(format!("{KIND}/{}", cache.name.value), name.span),
        former_addresses: Vec::new(),
        other_keys: other_keys(spec, &cache),
        is_generated: false,
    });
    Some(cache)
}

/// The `spec` of a resource.
struct Fields<'a> {
    spec: &'a Yaml,
    /// Where findings about a missing field point.
    name_span: Span,
}

impl<'a> Fields<'a> {
    /// The text of a field, or `default` if it is missing. `None` if it is not a scalar, or has a `$` placeholder.
    fn text(&self, key: &str, default: &'static str) -> Spanned<Option<&'a str>> {
        let field = &self.spec[key];
        if field.is_null() {
            return Spanned::new(Some(default), self.name_span);
        }
        Spanned::new(field.as_str().filter(|text| !text.contains('$')), field.span)
    }

    fn parse<T: FromStr>(&self, key: &str, default: &'static str) -> Spanned<Option<T>> {
        self.text(key, default).map(|text| text?.parse().ok())
    }
}

fn parse_persistence(text: &str) -> Option<Persistence> {
    PERSISTENCE.iter().find(|(_, word)| *word == text).map(|(mode, _)| *mode)
}

/// A fingerprint of each key that the model does not cover, so that `diff` sees when one changes.
fn other_keys(spec: &Yaml, cache: &ExistingCache) -> BTreeMap<String, OtherKey> {
    let mut other_keys = BTreeMap::new();
    for (key, value) in spec.entries() {
        // Three keys are only covered with some values: those that the model has, or that `emit` would write.
        let is_covered = match key.as_str() {
            "shardCount" => cache.shards.is_some() || value.as_str() == Some("1"),
            "databaseSecretName" => value.as_str() == Some(&format!("redb-{}", cache.name.value)),
            "modulesList" => value.items().iter().all(|module| module["config"].is_null()),
            key => KEYS.contains(&key),
        };
        if is_covered {
            continue;
        }
        let mut hasher = DefaultHasher::new();
        hash(value, &mut hasher);
        let fingerprint = Spanned::new(hasher.finish(), key.span());
        other_keys.insert(
            key.as_str().to_owned(),
            OtherKey { fingerprint, effect: KeyEffect::InPlace, is_name: false },
        );
    }
    other_keys
}

fn hash(value: &Yaml, hasher: &mut DefaultHasher) {
    value.as_str().hash(hasher);
    value.items().iter().for_each(|item| hash(item, hasher));
    for (key, value) in value.entries() {
        key.as_str().hash(hasher);
        hash(value, hasher);
    }
}

/// Reads `100MB` and `0.5GB`, as powers of 1024.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the range is checked")]
fn parse_size(text: &str) -> Option<u64> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let shift = match unit.to_ascii_uppercase().trim_end_matches('B').trim_end_matches('I') {
        "M" => 20,
        "G" => 30,
        "T" => 40,
        _ => return None,
    };
    let number: f64 = number.trim().parse().ok()?;
    (0.0..1e6).contains(&number).then(|| (number * 2_f64.powi(shift)) as u64)
}
