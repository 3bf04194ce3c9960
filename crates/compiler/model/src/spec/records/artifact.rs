//! Files that teams render from custom templates.

use cachewright_diagnostic::Spanned;

use crate::spec::decode::{choice, record};
use crate::spec::scalars::{ArtifactPath, FileMode};

record! {
    /// A file rendered from a custom template, once or for each node or deployment.
    "an artifact"
    pub struct ArtifactSpec {
        /// The template: a file in the `templates` directory.
        template: required String,
        /// Whether there is one file for each node, deployment or user, or one in total.
        per: required ArtifactScope,
        /// The file's name, or its path below the directory of the node, the deployment, the user, or the whole output.
        path: required ArtifactPath,
        /// Its permissions (`"0644"` if absent).
        mode: optional FileMode,
        /// Only render it for these kinds of servers (all if absent).
        engines: optional Vec<Spanned<ArtifactEngine>>,
        /// Only render it for these deployments (all if absent). This leaves out sets of sentinels.
        deployments: optional Vec<Spanned<String>>,
    }
}

choice! {
    /// What a file is rendered for.
    "a scope of artifacts"
    pub enum ArtifactScope {
        /// One file for each node, in the node's directory.
        Node = "node",
        /// One file for each deployment and set of sentinels, in its directory.
        Deployment = "deployment",
        /// A single file at the top of the output.
        Architecture = "architecture",
        /// One file for each user with keyspaces, in `clients/USER/`.
        User = "user",
    }
}

choice! {
    /// Kinds of servers, for artifacts.
    "a kind of servers"
    pub enum ArtifactEngine {
        /// Redis.
        Redis = "redis",
        /// Valkey.
        Valkey = "valkey",
        /// memcached.
        Memcached = "memcached",
        /// Sentinels of Redis and Valkey.
        Sentinel = "sentinel",
    }
}
