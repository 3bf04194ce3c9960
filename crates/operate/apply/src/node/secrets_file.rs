//! Reads and writes the file from which `start.sh` takes its secrets.
//!
//! A line is `NAME=value`, or `NAME.sha256=hash` for a password that the server only has to recognize.

use std::collections::BTreeMap;

use cachewright_files::parse_secrets;
use cachewright_model::Secret;
use cachewright_model::spec::SecretRef;
use cachewright_model::users::password_hash;

/// Its name in a data directory.
pub(super) const SECRETS_FILE: &str = "secrets.env";
const HASH_SUFFIX: &str = ".sha256";

/// Values by their reference: the name of a variable, or the path of a file.
pub(crate) type Secrets = BTreeMap<SecretRef, SecretValue>;

/// What is known of a secret. A value is equal to its hash.
#[derive(Clone)]
pub(crate) enum SecretValue {
    Plain(Secret),
    /// The SHA-256, in hexadecimal.
    Hashed(String),
}

impl SecretValue {
    pub(crate) fn plain(&self) -> Option<&Secret> {
        match self {
            SecretValue::Plain(secret) => Some(secret),
            SecretValue::Hashed(_) => None,
        }
    }

    pub(crate) fn sha256(&self) -> String {
        match self {
            SecretValue::Plain(secret) => password_hash(&secret.0),
            SecretValue::Hashed(hash) => hash.clone(),
        }
    }
}

impl PartialEq for SecretValue {
    fn eq(&self, other: &Self) -> bool {
        self.sha256() == other.sha256()
    }
}

/// As in `start.sh`, a value takes precedence over a hash.
pub(super) fn parse(text: &[u8]) -> Secrets {
    let mut secrets = Secrets::new();
    for (name, value) in parse_secrets(text) {
        if let Some(name) = name.strip_suffix(HASH_SUFFIX) {
            let hash = SecretValue::Hashed(String::from_utf8_lossy(&value.0).into_owned());
            secrets.entry(SecretRef::Env(name.to_owned())).or_insert(hash);
        } else {
            secrets.insert(SecretRef::Env(name), SecretValue::Plain(value));
        }
    }
    secrets
}

/// Secrets that are files of their own are left out.
pub(super) fn to_file(secrets: &Secrets) -> Vec<u8> {
    let mut text = Vec::new();
    for (reference, value) in secrets {
        let SecretRef::Env(name) = reference else { continue };
        match value {
            SecretValue::Plain(secret) => text.extend([name.as_bytes(), b"=", &secret.0, b"\n"].concat()),
            SecretValue::Hashed(hash) => text.extend(format!("{name}{HASH_SUFFIX}={hash}\n").bytes()),
        }
    }
    text
}
