//! The servers' default values.

use std::sync::{Mutex, OnceLock, PoisonError};

use super::config_get::parse_config_get;
use super::value::Value;
use crate::catalog::{Catalog, Directive, VersionRange};

/// The default values for a version range, each parsed on first use.
#[derive(Debug)]
pub struct Defaults {
    catalog: Catalog,
    versions: VersionRange,
    /// One slot per directive, at the directive's `index`.
    values: Vec<OnceLock<Option<Value>>>,
}

impl Defaults {
    /// Cached for the lifetime of the process, because many deployments have the same versions.
    pub fn for_versions(catalog: impl Into<Catalog>, versions: VersionRange) -> &'static Self {
        // A spec has few versions, so a list is faster than a map.
        static CACHE: Mutex<Vec<&'static Defaults>> = Mutex::new(Vec::new());
        let catalog = catalog.into();
        // The list is valid even if another thread panicked.
        let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(cached) =
            cache.iter().find(|cached| cached.catalog == catalog && cached.versions == versions)
        {
            return cached;
        }
        let values = vec![OnceLock::new(); catalog.directive_capacity()];
        let defaults = Box::leak(Box::new(Defaults { catalog, versions, values }));
        cache.push(defaults);
        defaults
    }

    /// The default of one of the engine's directives. `None` if there is none, or if it differs between the versions.
    pub fn get(&self, directive: &Directive) -> Option<&Value> {
        self.values[directive.index].get_or_init(|| self.read(directive)).as_ref()
    }

    fn read(&self, directive: &Directive) -> Option<Value> {
        let default = directive.at(self.versions.last)?.default?;
        let mut defaults = directive.revisions_in(self.versions).map(|facts| facts.default);
        if defaults.any(|other| other != Some(default)) {
            return None;
        }
        parse_config_get(directive, self.catalog.engine(), self.versions.last, default.as_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::{Engine, directive};

    fn default(versions: &str, name: &str) -> Option<&'static Value> {
        Defaults::for_versions(Engine::Redis, versions.parse().unwrap())
            .get(directive(Engine::Redis, name).unwrap())
    }

    #[test]
    fn only_defaults_that_all_versions_share_are_known() {
        assert_eq!(default("7.2", "maxmemory"), Some(&Value::Bytes(0)));
        assert_eq!(default("7.2", "slave-read-only"), Some(&Value::Bool(true)));
        assert_eq!(default("6.2", "maxmemory-clients"), None);
    }
}
