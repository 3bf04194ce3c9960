//! Values for the secrets of a spec.

use cachewright_model::spec::SecretRef;
use cachewright_model::{Secret, SecretSource};

/// Resolves each secret to `secret-of-REFERENCE`, such as `secret-of-env:ADMIN`.
#[derive(Debug, Clone, Default)]
pub struct Passwords {
    /// If set, every secret has this value instead.
    pub fixed_value: Option<String>,
}

impl Passwords {
    pub fn value(&self, reference: &SecretRef) -> String {
        self.fixed_value.clone().unwrap_or_else(|| format!("secret-of-{reference}"))
    }
}

impl SecretSource for Passwords {
    fn get(&self, reference: &SecretRef) -> Option<Secret> {
        Some(Secret(self.value(reference).into_bytes()))
    }
}
