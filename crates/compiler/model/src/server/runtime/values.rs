//! The input of a chart or an operator.

use super::fingerprint::Fingerprints;

/// The values of a Helm chart or of an operator's resource. All servers that it creates share them.
#[derive(Debug, Clone, Default)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Values {
    /// The values that cachewright interprets. An edit to one mostly shows as a change of the servers.
    pub read: Fingerprints,
    /// The values that cachewright does not interpret.
    pub unread: Fingerprints,
    /// Whether they are the resource of an operator, and not the values of a chart.
    pub is_resource: bool,
    /// Whether the release has one exact chart version, and the chart replaces its pods whenever that changes.
    pub restarts_on_bump: bool,
    /// Whether the release has one exact chart version, and our model has the defaults of that version.
    pub has_known_defaults: bool,
    /// Whether the chart is known to replace its pods whenever their configuration file changes.
    pub restarts_on_config: bool,
    /// The value that sets the type of the `strategy` of the chart's Deployment.
    pub strategy_field: Option<String>,
}

impl Values {
    /// In [`Values::unread`], these say which chart it is: its name, its repository and its version.
    pub const CHART_KEYS: [&'static str; 3] = ["chart", "chart repository", Self::CHART_VERSION];
    pub const CHART_VERSION: &'static str = "chart version";
}
