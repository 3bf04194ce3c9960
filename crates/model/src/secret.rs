//! The values of secrets. A spec only has references to them.

use std::fmt;

use crate::spec::SecretRef;

/// The value of a secret. `Debug` does not show it, and there is no `Display`.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(pub Vec<u8>);

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret(***)")
    }
}

/// Resolves references to secrets.
pub trait SecretSource: Sync {
    /// The secret; `None` if there is no such variable or file.
    fn get(&self, reference: &SecretRef) -> Option<Secret>;
}

/// Resolves nothing, so that secrets are only known by their references.
pub struct NoSecrets;

impl SecretSource for NoSecrets {
    fn get(&self, _: &SecretRef) -> Option<Secret> {
        None
    }
}
