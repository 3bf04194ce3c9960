//! Remembers which values a server's secrets have had, so that an outdated secrets file cannot undo a rotation unnoticed.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};
use std::sync::LazyLock;

use cachewright_model::sha256_hex;
use cachewright_model::spec::SecretRef;

use super::secrets_file::{SecretValue, Secrets};

/// Beside the secrets file, and as private. It has a line `SALT HASH` for each retired value. The dot keeps it from
/// counting as a data file.
pub(super) const RETIRED_FILE: &str = ".retired-secrets";

/// One for the whole run, so that all nodes write the same line for a value.
static SALT: LazyLock<String> = LazyLock::new(|| format!("{:016x}", RandomState::new().hash_one(())));

#[derive(Clone, Default)]
pub(crate) struct SecretHistory {
    /// The values that were installed when the run began.
    pub(super) current: Secrets,
    retired: BTreeSet<String>,
}

impl SecretHistory {
    pub(super) fn new(current: Secrets, retired_file: &[u8]) -> Self {
        let retired = String::from_utf8_lossy(retired_file).lines().map(str::to_owned).collect();
        SecretHistory { current, retired }
    }

    /// Adds what only `other` knows.
    pub(crate) fn merge(&mut self, other: &SecretHistory) {
        for (reference, value) in &other.current {
            self.current.entry(reference.clone()).or_insert_with(|| value.clone());
        }
        self.retired.extend(other.retired.iter().cloned());
    }

    pub(super) fn is_retired(&self, name: &str, value: &SecretValue) -> bool {
        let mut records = self.retired.iter().filter_map(|line| line.split_once(' '));
        records.any(|(salt, recorded)| hash(salt, name, value) == recorded)
    }

    /// The text of [`RETIRED_FILE`] once the `wanted` values are installed.
    pub(super) fn retired_file(&self, wanted: &Secrets) -> String {
        let mut lines = self.retired.clone();
        for (reference, old) in &self.current {
            if let SecretRef::Env(name) = reference
                && wanted.get(reference).is_some_and(|new| new != old)
                && !self.is_retired(name, old)
            {
                lines.insert(format!("{} {}", *SALT, hash(&SALT, name, old)));
            }
        }
        lines.into_iter().map(|line| line + "\n").collect()
    }
}

/// The name counts, because a rotation may pass a value from one variable to another.
fn hash(salt: &str, name: &str, value: &SecretValue) -> String {
    sha256_hex(format!("{salt} {name}={}", value.sha256()).as_bytes())
}
