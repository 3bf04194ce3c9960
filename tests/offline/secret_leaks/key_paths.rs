//! Every key that can hold a secret. The list is derived from the declarations of the language and the catalog, so new
//! ones cannot be forgotten.

use std::collections::BTreeSet;

use cachewright_model::spec::Spec;
use cachewright_model::spec::shape::{Field, Shape};
use cachewright_servers::catalog;
use cachewright_servers::catalog::sentinel::{self, SentinelScope};
use cachewright_servers::catalog::{Engine, VersionRange};

/// The keys from the root to a value, with `*` for user-chosen names.
pub(crate) type KeyPath = Vec<String>;

/// Every key path that can hold a secret for this engine and these versions.
pub(crate) fn secret_key_paths(engine: Engine, versions: VersionRange) -> BTreeSet<KeyPath> {
    let mut paths = BTreeSet::new();
    // A spec has tables for both engines. Skip those of the other one, such as `[valkey.*]` for Redis.
    let other_engine = [Engine::Redis, Engine::Valkey].into_iter().find(|other| *other != engine);
    walk_fields(Spec::RECORD.fields, &mut Vec::new(), &mut |path, kind| {
        if path.first().map(String::as_str) == other_engine.map(Engine::name) {
            return;
        }
        match kind {
            SecretKind::Reference => {
                paths.insert(path.to_vec());
            }
            SecretKind::Directives(scope) => {
                for name in secret_directives_in_table(engine, versions, scope, path) {
                    paths.insert([path, &[name]].concat());
                }
            }
        }
    });
    paths
}

/// How a key holds secrets: as one secret reference, or as a table of directives, some of which are secret.
#[derive(Clone, Copy, Debug)]
enum SecretKind {
    Reference,
    Directives(Scope),
}

/// Which directives a table contains: those of a `config` table, or Sentinel's settings for a monitored primary.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Scope {
    Config,
    MonitoredPrimary,
}

fn walk_fields(fields: &[Field], path: &mut KeyPath, visit: &mut dyn FnMut(&[String], SecretKind)) {
    for field in fields {
        path.push(field.key.to_owned());
        walk(&(field.shape)(), path, visit);
        path.pop();
    }
}

/// Calls `visit` for every key under `shape` that can hold a secret. The `match` has no wildcard arm, so whoever adds a
/// `Shape` must decide whether it can contain secrets.
fn walk(shape: &Shape, path: &mut KeyPath, visit: &mut dyn FnMut(&[String], SecretKind)) {
    match shape {
        // A secret reference, such as `{ env = "NAME" }`.
        Shape::ExactlyOneKey(_) => visit(path, SecretKind::Reference),
        Shape::Record(record) | Shape::Profile(record) => walk_fields(record.fields, path, visit),
        Shape::WithSentinelSettings(record) => {
            walk_fields(record.fields, path, visit);
            visit(path, SecretKind::Directives(Scope::MonitoredPrimary));
        }
        Shape::Config => visit(path, SecretKind::Directives(Scope::Config)),
        // List items have the key path of their list.
        Shape::List(item) => walk(item, path, visit),
        Shape::NameMap(item) => {
            path.push("*".to_owned());
            walk(item, path, visit);
            path.pop();
        }
        Shape::AnyOf(choices) => choices.iter().for_each(|choice| walk(choice, path, visit)),
        Shape::Scalar(_) | Shape::Keywords(_) | Shape::Lints(_) | Shape::KernelSettings => {}
    }
}

/// The secret directives that a table can have.
fn secret_directives_in_table(
    engine: Engine,
    versions: VersionRange,
    scope: Scope,
    path: &[String],
) -> BTreeSet<String> {
    match (scope, path.first().map(String::as_str)) {
        (Scope::MonitoredPrimary, _) => secret_sentinel_directives(engine, versions, SentinelScope::Primary),
        // memcached has no secret options: see the test below.
        (Scope::Config, Some("memcached")) => BTreeSet::new(),
        // A directive among the parameters of a managed service is an error.
        (Scope::Config, _) if path.last().is_some_and(|key| key == "parameters") => BTreeSet::new(),
        // The `config` of a sentinel takes both server directives and Sentinel's global ones.
        (Scope::Config, Some("sentinels")) => {
            let mut names = secret_directives(engine, versions);
            names.extend(secret_sentinel_directives(engine, versions, SentinelScope::Global));
            names
        }
        (Scope::Config, _) => secret_directives(engine, versions),
    }
}

/// The secret `sentinel …` directives of one scope, with their names in these versions.
fn secret_sentinel_directives(
    engine: Engine,
    versions: VersionRange,
    scope: SentinelScope,
) -> BTreeSet<String> {
    let secret =
        sentinel::directives(engine).iter().filter(|directive| directive.secret && directive.scope == scope);
    secret.flat_map(|directive| directive.revisions_in(versions).map(|facts| facts.name.to_owned())).collect()
}

/// The secret directives of a server, with their names in these versions.
pub(crate) fn secret_directives(engine: Engine, versions: VersionRange) -> BTreeSet<String> {
    let secret = catalog::directives(engine).iter().filter(|directive| directive.secret);
    secret.flat_map(|directive| directive.revisions_in(versions).map(|facts| facts.name.to_owned())).collect()
}

#[test]
fn known_key_paths_are_included() {
    let minor = catalog::supported_minors(Engine::Redis).last().unwrap();
    let paths: Vec<String> =
        secret_key_paths(Engine::Redis, minor.range).iter().map(|key_path| key_path.join(".")).collect();
    for known in [
        "profiles.*.config.requirepass",
        "redis.*.config.masterauth",
        "redis.*.nodes.*.config.tls-key-file-pass",
        "redis.*.replication.password",
        "redis.*.sentinel.auth-pass",
        "redis.*.tls.key-file-password",
        "redis.*.users.*.password",
        "sentinels.*.auth.password",
        "sentinels.*.config.sentinel-pass",
    ] {
        assert!(paths.iter().any(|key_path| key_path == known), "{known} in {paths:#?}");
    }
    assert!(!catalog::memcached::options().iter().any(|option| option.name.contains("pass")));
}
