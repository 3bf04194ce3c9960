//! Files for other tools, rendered on request.

use crate::spec::decode::record;

record! {
    /// Files that `render` adds for other tools.
    "a table of integrations"
    pub struct IntegrationsSpec {
        /// Targets, alerts and recording rules for Prometheus, and a dashboard for Grafana, in `monitoring/` (false if
        /// absent).
        monitoring: optional bool,
        /// An `.mcp.json` for coding assistants.
        mcp: optional McpSpec,
    }
}

record! {
    /// What coding assistants get.
    "an MCP table"
    pub struct McpSpec {
        /// The directory with the specs, relative to where the assistant starts (`"."` if absent).
        dir: optional String,
        /// A user that can only read. Each deployment that has it also gets the official Redis MCP server.
        user: optional String,
    }
}
