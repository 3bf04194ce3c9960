//! Reads the caches of managed services into the tables of a spec: from Terraform, and from what the services' APIs
//! report. `check`, `import` and `drift` all work on those tables.

mod aws;
mod elasticache;
mod hcl;
mod redis_cloud;
mod resources;

use cachewright_diagnostic::{Span, Spanned};
use cachewright_model::spec::Platform;
use cachewright_model::spec::raw::{RawNode, RawTable, RawValue};
use cachewright_model::{Property, Unknown, UnknownScope};
use cachewright_servers::catalog::Release;

pub use self::aws::{EngineDefaultsError, engine_defaults};
pub(super) use self::elasticache::read;
pub use self::redis_cloud::stack_from_account;
pub(crate) use self::resources::is_elasticache_input;
use super::server::sanitize_name;
use super::set_path_with_span;

/// A replication group of ElastiCache, or a database of Redis Cloud.
#[derive(Debug, Clone)]
pub struct ManagedCache {
    /// Valid as a name in a spec.
    pub name: Spanned<String>,
    pub platform: Platform,
    /// The newest one if the version is unknown.
    pub release: Release,
    /// Its table in a spec.
    pub table: RawTable,
    /// False if it only holds users that belong to no known cache, so that their rules are checked.
    pub is_server: bool,
    /// The scope of a part of the cache is a [`UnknownScope::Setting`] with the name of its `Property`.
    /// One without a reason needs no message: it has its own finding, or only matters to a comparison.
    pub unknowns: Vec<Unknown>,
    /// Where its users are declared.
    user_spans: Vec<Span>,
}

impl ManagedCache {
    fn new(name: Spanned<&str>, platform: Platform, release: Release) -> Self {
        let name = name.map(sanitize_name);
        let mut cache = ManagedCache {
            name,
            platform,
            release,
            table: RawTable::default(),
            is_server: true,
            unknowns: Vec::new(),
            user_spans: Vec::new(),
        };
        cache.set_text(&["platform"], platform.name(), cache.name.span);
        cache
    }

    fn set(&mut self, path: &[&str], value: RawValue, span: Span) {
        set_path_with_span(&mut self.table, path, value, span);
    }

    fn set_text(&mut self, path: &[&str], text: &str, span: Span) {
        self.set(path, RawValue::Text(text.to_owned()), span);
    }

    /// `shards` is `None` outside a cluster.
    fn set_topology(&mut self, shards: Option<Spanned<i64>>, replicas: Spanned<i64>) {
        let topology = match shards {
            Some(_) => "cluster",
            None if replicas.value > 0 => "replicated",
            None => "standalone",
        };
        self.set_text(&["topology"], topology, self.name.span);
        if let Some(shards) = shards {
            self.set(&["shards"], RawValue::Integer(shards.value), shards.span);
        }
        if replicas.value > 0 {
            self.set(&["replicas"], RawValue::Integer(replicas.value), replicas.span);
        }
    }

    fn password(&self, user: &str, number: usize) -> RawValue {
        Self::variable(&self.name, user, number, self.name.span)
    }

    /// We never read the passwords of a service, so each one becomes a new variable.
    fn variable(owner: &str, user: &str, number: usize, span: Span) -> RawValue {
        let suffix = if number == 0 { String::new() } else { format!("_{}", number + 1) };
        let name =
            format!("{owner}_{user}_password{suffix}").replace(|c: char| !c.is_ascii_alphanumeric(), "_");
        let prefix = if name.starts_with(|c: char| c.is_ascii_digit()) { "_" } else { "" };
        let mut table = RawTable::default();
        table.set("env", RawValue::Text(format!("{prefix}{}", name.to_ascii_uppercase())), span);
        RawValue::Table(table)
    }

    fn add_user(&mut self, name: &str, rules: Spanned<&str>, is_enabled: bool, password_count: usize) {
        let span = rules.span;
        self.set_text(&["users", name, "rules"], rules.value, span);
        if !is_enabled {
            self.set(&["users", name, "enabled"], RawValue::Bool(false), span);
        }
        let passwords =
            (0..password_count).map(|number| RawNode { value: self.password(name, number), span });
        if password_count > 0 {
            self.set(&["users", name, "passwords"], RawValue::List(passwords.collect()), span);
        }
    }

    fn unknown(&mut self, name: &str, span: Span, reason: impl Into<String>) {
        self.unknowns.push(Unknown::new(UnknownScope::Setting(name.to_owned()), span, reason));
    }

    /// Whether a [`Property`] or parameter may differ from the table.
    pub fn is_unknown(&self, name: &str) -> bool {
        let is_property = name.parse::<Property>().is_ok();
        self.unknowns.iter().any(|unknown| match &unknown.scope {
            UnknownScope::Setting(other) => other == name,
            UnknownScope::Version => name == Property::Version.name(),
            UnknownScope::AnySetting => !is_property,
            UnknownScope::AnyLine | UnknownScope::Runtime => false,
        })
    }
}
