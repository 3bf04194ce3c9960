//! Builds help with a complete example of how to add sentinels to a deployment. That takes keys in two tables, and
//! reporting one missing key at a time would cost the user four runs.

use cachewright_diagnostic::Help;

use crate::spec::{DeploymentSpec, Spec, is_name};

/// The smallest number of sentinels that can still fail over after one of them is lost.
const SENTINELS: usize = 3;

/// Help with the lines that `deployment` and the spec still lack, ready to paste.
pub(super) fn help(spec: &Spec, deployment: &DeploymentSpec) -> Vec<Help> {
    let named = deployment.sentinel.as_ref().and_then(|table| table.sentinel_set.as_ref());
    // The set that the deployment names, or else one that the spec already has.
    let set = named.map(|name| name.as_str()).filter(|name| is_name(name));
    let set = set.or(spec.sentinels.names().next()).unwrap_or("main");

    let mut keys = Vec::new();
    if named.is_none() {
        keys.push(format!("sentinel = {{ set = \"{set}\", quorum = 2 }}"));
    }
    if deployment.replication.is_none() {
        keys.push(r#"replication = { user = "replica", password.env = "REPLICA_PASSWORD" }"#.to_owned());
    }

    let mut help = Vec::new();
    if !keys.is_empty() {
        help.push(Help::with_commands("write this in the deployment's table:", keys));
    }
    if !spec.sentinels.declares(set) {
        help.push(Help::with_commands(
            "declare the sentinels at the end of the file:",
            table(spec, deployment, set),
        ));
    }
    help
}

/// The lines of a `[sentinels.SET]` table that fits the deployment.
fn table(spec: &Spec, deployment: &DeploymentSpec, set: &str) -> Vec<String> {
    let mut lines = vec![format!("[sentinels.{}]", toml_edit::Key::new(set))];
    lines.extend(deployment.version.map(|version| format!("version = \"{}\"", version.value)));
    match deployment.platform {
        Some(platform) if !platform.has_hosts() => lines.push(format!("platform = \"{}\"", platform.name())),
        _ => {
            let hosts: toml_edit::Array = spec.hosts.names().cycle().take(SENTINELS).collect();
            lines.push(format!("hosts = {hosts}"));
        }
    }
    lines.push(r#"auth = { user = "sentinel", password.env = "SENTINEL_PASSWORD" }"#.to_owned());
    lines.push(r#"config.requirepass.env = "SENTINEL_CLIENT_PASSWORD""#.to_owned());
    lines
}
