//! Rendered files and their metadata.

use cachewright_model::NodeId;
use cachewright_model::spec::{SecretRef, UserPassword};
use serde::{Serialize, Serializer};

use super::bytes::Bytes;

/// One rendered file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Artifact {
    /// Relative to the output directory, with `/` as the separator.
    pub path: String,
    pub bytes: Bytes,
    pub install: InstallPolicy,
    /// Permissions on the server: 0o644, 0o640, 0o600 or 0o755.
    pub mode: u32,
    /// The directory of its deployment or Sentinel set. Empty for files of the whole spec, such as the manifest.
    pub deployment: String,
    /// The node that the file is for. `None` if it is for all nodes of the deployment.
    pub node: Option<NodeId>,
    /// The secrets that the file needs, in the order in which they appear in it.
    pub secrets: Vec<SecretSlot>,
}

impl Artifact {
    /// Whether it contains the value of a secret, or its hash.
    pub fn has_secrets(&self) -> bool {
        self.secrets.iter().any(|slot| slot.filled)
    }

    /// The mode as four octal digits.
    pub fn mode_text(&self) -> String {
        format!("{:04o}", self.mode)
    }
}

pub const WORLD_READABLE_MODE: u32 = 0o644;
pub(super) const GROUP_READABLE_MODE: u32 = 0o640;
pub(super) const PRIVATE_MODE: u32 = 0o600;
pub const SCRIPT_MODE: u32 = 0o755;

/// What to do if the file already exists on the host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum InstallPolicy {
    /// Overwrite it.
    Replace,
    /// Keep it: the rendered file is only installed if there is none yet.
    Seed,
    /// Overwrite it, but keep the state that the server has saved in it.
    Merge,
}

/// A secret that a file needs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SecretSlot {
    pub reference: SecretRef,
    pub location: SecretLocation,
    /// Whether the rendered file contains the value. If not, `start.sh` adds it.
    pub filled: bool,
}

/// Where a secret goes. It is displayed as the words that precede the secret in the file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
pub enum SecretLocation {
    /// The argument of a directive.
    #[strum(to_string = "{0}")]
    Directive(String),
    /// A password of an ACL user.
    #[strum(to_string = "user {0}")]
    User(String),
    /// The SHA-256 of a password of an ACL user.
    #[strum(to_string = "user {0} #")]
    UserHash(String),
    /// The last argument of one of Sentinel's own settings, such as `auth-pass NAME` or `sentinel-pass`.
    #[strum(to_string = "sentinel {0}")]
    Sentinel(String),
}

impl SecretLocation {
    /// The location of one of the passwords of an ACL user.
    pub(super) fn for_password(user: &str, password: &UserPassword) -> Self {
        if password.hashed {
            SecretLocation::UserHash(user.to_owned())
        } else {
            SecretLocation::User(user.to_owned())
        }
    }
}

impl Serialize for SecretSlot {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeStruct;

        let mut record = serializer.serialize_struct("SecretSlot", 3)?;
        record.serialize_field("secret", &self.reference.to_string())?;
        record.serialize_field("place", &self.location.to_string())?;
        record.serialize_field("filled", &self.filled)?;
        record.end()
    }
}
