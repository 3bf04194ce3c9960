//! Values for the secrets of a spec.

use cachewright::render::{Secret, SecretSource};
use cachewright::spec::SecretRef;

/// Every secret has its own name as its value, unless a common one is set.
#[derive(Debug, Clone, Default)]
pub(crate) struct Passwords {
    /// The value of all of them.
    pub(crate) all: Option<String>,
}

impl Passwords {
    pub(crate) fn value(&self, reference: &SecretRef) -> String {
        self.all.clone().unwrap_or_else(|| format!("secret-of-{reference}"))
    }
}

impl SecretSource for Passwords {
    fn get(&self, reference: &SecretRef) -> Option<Secret> {
        Some(Secret(self.value(reference).into_bytes()))
    }
}
