//! The values of secrets. A spec only has references to them.

pub use cachewright_servers::secret::Secret;

use crate::spec::SecretRef;

/// Resolves references to secrets.
pub trait SecretSource: Sync {
    /// The secret; `None` if there is no such variable or file.
    fn get(&self, reference: &SecretRef) -> Option<Secret>;

    /// Whether the input has the secret itself, so that the reference is only our name for it and means nothing to users.
    fn is_literal(&self, _reference: &SecretRef) -> bool {
        false
    }
}

/// Resolves nothing, so that secrets are only known by their references.
pub struct NoSecrets;

impl SecretSource for NoSecrets {
    fn get(&self, _: &SecretRef) -> Option<Secret> {
        None
    }
}
