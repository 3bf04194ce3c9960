//! Secrets for comparisons. Each is looked up only once.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use cachewright_model::spec::SecretRef;
use cachewright_model::{Secret, SecretSource};

pub(crate) struct SecretCache<'s> {
    source: &'s dyn SecretSource,
    cache: Mutex<BTreeMap<SecretRef, Option<Secret>>>,
}

impl<'s> SecretCache<'s> {
    pub(crate) fn new(source: &'s dyn SecretSource) -> Self {
        SecretCache { source, cache: Mutex::new(BTreeMap::new()) }
    }

    /// The value of a reference, or `None` if the variable or file is missing or empty.
    pub(crate) fn get(&self, reference: &SecretRef) -> Option<Secret> {
        // The map is valid even if another thread panicked.
        let mut cache = self.cache.lock().unwrap_or_else(PoisonError::into_inner);
        let look_up = || self.source.get(reference).filter(|secret| !secret.0.is_empty());
        cache.entry(reference.clone()).or_insert_with(look_up).clone()
    }
}

impl SecretSource for SecretCache<'_> {
    fn get(&self, reference: &SecretRef) -> Option<Secret> {
        SecretCache::get(self, reference)
    }

    fn hash_only(&self, reference: &SecretRef) -> Option<String> {
        self.source.hash_only(reference)
    }
}

/// Explains which secret is missing.
pub(super) fn missing_secret_reason(reference: &SecretRef) -> String {
    match reference {
        SecretRef::Env(name) => {
            format!("the environment variable {name} is not set on this machine")
        }
        SecretRef::File(path) => format!("{path} cannot be read on this machine, or is empty"),
    }
}
