//! The values of secrets. A spec only has references to them.

use std::path::PathBuf;

pub use cachewright_servers::secret::{Secret, SecretDamage};

use crate::spec::SecretRef;

/// Resolves references to secrets.
pub trait SecretSource: Sync {
    /// The secret; `None` if there is no such variable or file.
    fn get(&self, reference: &SecretRef) -> Option<Secret>;

    /// The SHA-256 of a password that [`Self::get`] does not have.
    fn hash_only(&self, _reference: &SecretRef) -> Option<String> {
        None
    }

    /// Where [`Self::get`] finds the value of a variable.
    fn origin(&self, _name: &str) -> SecretOrigin {
        SecretOrigin::Environment
    }

    /// Whether the input has the secret itself, so that the reference is only our name for it and means nothing to users.
    fn is_literal(&self, _reference: &SecretRef) -> bool {
        false
    }
}

/// Where the value of a secret comes from.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SecretOrigin {
    #[error("your environment")]
    Environment,
    #[error("the file {0}")]
    File(PathBuf),
    #[error("a secrets file that an earlier run has installed")]
    Installed,
}

/// Resolves nothing, so that secrets are only known by their references.
pub struct NoSecrets;

impl SecretSource for NoSecrets {
    fn get(&self, _: &SecretRef) -> Option<Secret> {
        None
    }
}
