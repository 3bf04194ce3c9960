//! The `backup` table of a deployment.

use std::fmt;

use crate::spec::decode::{Decode, Decoder, record, report_invalid, report_wrong_type};
use crate::spec::host_paths::HostPath;
use crate::spec::raw::{RawNode, RawValue};
use crate::spec::shape::{DescribeSyntax, Scalar, ScalarSyntax, Shape};
use crate::spec::{Seconds, SecretRef};

record! {
    /// Where backups go, how often they are made, and how long they are kept.
    "a backup table"
    pub struct BackupSpec {
        /// The restic repository. It is required, except on a managed service, which has its own storage.
        to: optional Repository,
        /// Allows a directory on the file system of the data, which is lost together with it (`false` if absent).
        same_disk: optional bool,
        /// The password that encrypts the backups. No server gets it. It is required with `to`.
        password: optional SecretRef,
        /// The password of the ACL user `backup`, which fetches the snapshots. It is required if the servers need a login.
        user_password: optional SecretRef,
        /// The time between two backups: one that divides an hour or a day, such as `"15m"` or `"6h"`, or `"7d"`
        /// (`"1d"` if absent).
        every: optional Seconds,
        /// How long a backup is kept, in whole hours (`"14d"` if absent). The two newest are always kept.
        keep: optional Seconds,
        /// S3: the ID of the access key (the role of the machine if absent).
        access_key_id: optional SecretRef,
        /// S3: the secret of the access key.
        secret_access_key: optional SecretRef,
    }
}

/// A restic repository. restic has more kinds, but those run a program that the spec would choose.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Repository {
    /// An absolute path.
    Directory(String),
    /// The server and the bucket, as they follow `s3:`.
    S3(String),
}

impl Repository {
    /// Reads what [`Display`](fmt::Display) writes. `None` for any text that would need quotes in a rendered file.
    pub fn parse(text: &str) -> Option<Self> {
        let Some(location) = text.strip_prefix("s3:") else {
            return HostPath::is_valid(text).then(|| Repository::Directory(text.to_owned()));
        };
        let without_scheme = location
            .strip_prefix("https://")
            .or_else(|| location.strip_prefix("http://"))
            .unwrap_or(location);
        let (server, bucket) = without_scheme.split_once('/')?;
        // `@` is not allowed, so the location cannot contain a password.
        let is_plain = location.chars().all(|c| c.is_ascii_alphanumeric() || "-_.:/[]".contains(c));
        let is_complete = !server.is_empty() && bucket.starts_with(|c: char| c.is_ascii_alphanumeric());
        (is_plain && is_complete).then(|| Repository::S3(location.to_owned()))
    }

    pub fn directory(&self) -> Option<&str> {
        match self {
            Repository::Directory(path) => Some(path),
            Repository::S3(_) => None,
        }
    }
}

/// The form that restic expects in `RESTIC_REPOSITORY`.
impl fmt::Display for Repository {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Repository::Directory(path) => f.write_str(path),
            Repository::S3(location) => write!(f, "s3:{location}"),
        }
    }
}

impl Decode for Repository {
    const EXPECTED: &'static str = "a directory or an S3 bucket, such as \"s3:s3.amazonaws.com/BUCKET\"";

    fn decode(node: &RawNode, decoder: &mut Decoder<'_>) -> Option<Self> {
        let RawValue::Text(text) = &node.value else {
            return report_wrong_type(node, Self::EXPECTED, decoder);
        };
        Repository::parse(text).or_else(|| {
            // The text is not repeated, because it may be a URL with a password.
            let title = "backups can only go to a directory or to an S3 bucket".to_owned();
            let help = "write an absolute path without spaces or special characters, `s3:s3.amazonaws.com/BUCKET` or `s3:https://SERVER:PORT/BUCKET`. The keys \
                        for S3 go into `access-key-id` and `secret-access-key`";
            report_invalid(node.span, title, help, decoder)
        })
    }
}

impl DescribeSyntax for Repository {
    fn shape() -> Shape {
        Shape::Scalar(&Scalar {
            name: "repository",
            doc: "An absolute path, or an S3 bucket with an optional path in it: `\"s3:s3.amazonaws.com/BUCKET/PATH\"`, \
                  `\"s3:https://SERVER:PORT/BUCKET\"`.",
            forms: &[ScalarSyntax::Text(Some("^(/|s3:)"))],
        })
    }
}

impl BackupSpec {
    pub const DEFAULT_KEEP: Seconds = Seconds(14 * Seconds::DAY);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repository_is_a_directory_or_a_bucket() {
        for text in ["/srv/backups", "s3:s3.amazonaws.com/b", "s3:http://[::1]:8333/b/path"] {
            assert_eq!(Repository::parse(text).unwrap().to_string(), text);
        }
        let others = [
            "backups",
            "/a/../b",
            "/a b",
            "s3://b/path",
            "s3:b",
            "s3:https://h/",
            "s3:https://u:p@h/b",
            "sftp:h:/b",
        ];
        assert_eq!(others.map(Repository::parse), [const { None }; 8]);
    }
}
