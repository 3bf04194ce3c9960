//! What is known about a running server, besides what all existing servers have.

use cachewright_live::Observed;
use cachewright_model::spec::Purpose;
use cachewright_model::{ServerConfig, peers};
use cachewright_servers::catalog::Target;

/// What is known about a running server.
#[derive(Debug, Clone)]
pub struct LiveServerInfo {
    /// What it would have to be configured with: its users, and the settings that differ from their defaults.
    pub config: ServerConfig,
    /// False if it only has the default user that every server starts with.
    pub declares_users: bool,
    /// The port that we connected to.
    pub port: u16,
    pub observed: Observed,
    /// Set if the server is a second primary in its set: the primary that it should replicate from.
    pub actual_primary: Option<peers::Address>,
    pub intent: Intent,
}

/// What a spec says that a running server is for. Rules are stricter or more lenient because of it.
#[derive(Debug, Clone, Copy, Default)]
pub struct Intent {
    pub purpose: Option<Purpose>,
    /// Whether the spec has `survives = "nothing"`, and so expects no failover.
    pub survives_nothing: bool,
}

impl LiveServerInfo {
    pub fn target(&self) -> Target {
        self.config.target
    }

    /// The lowest node ID in its cluster, which tells clusters apart.
    pub fn cluster_id(&self) -> Option<&String> {
        self.observed.cluster_nodes()?.all().iter().map(|node| &node.id).min()
    }
}
