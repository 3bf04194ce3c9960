//! Detects a cluster that redirects clients by host name while some nodes announce none.

use cachewright_diagnostic::{Diagnostic, Diagnostics, quoted_list};
use cachewright_model::{Deployment, Model, Node, SettingValue};
use cachewright_servers::names::{CLUSTER_ANNOUNCE_HOSTNAME, CLUSTER_PREFERRED_ENDPOINT_TYPE};
use cachewright_servers::value::Value;

use crate::rule;

rule!("unannounced-hostname", group: Topology, level: Error, enabled: ByDefault, needs: Roles);

/// The title names up to this many nodes, and otherwise says how many there are.
const MAX_LISTED_NODES: usize = 3;

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for servers in model.clusters() {
        if !servers.has_invalid(&[
            CLUSTER_PREFERRED_ENDPOINT_TYPE,
            CLUSTER_ANNOUNCE_HOSTNAME,
            "config",
            "profiles",
        ]) {
            diagnostics.extend(check_cluster(servers));
        }
    }
}

fn value<'s>(servers: &'s Deployment, node: &'s Node, name: &str) -> Option<&'s SettingValue> {
    node.overrides.get(name).or_else(|| servers.shared_settings.get(name)).map(|setting| &setting.value)
}

fn check_cluster(servers: &Deployment) -> Option<Diagnostic> {
    let prefers_hostname = |node: &&Node| {
        value(servers, node, CLUSTER_PREFERRED_ENDPOINT_TYPE)
            == Some(&SettingValue::Value(Value::Enum("hostname")))
    };
    let redirecting = servers.nodes.iter().find(prefers_hostname)?;
    let lacks_hostname = |node: &&Node| match value(servers, node, CLUSTER_ANNOUNCE_HOSTNAME) {
        Some(SettingValue::Value(Value::Text(text))) => text.is_empty(),
        Some(_) => false,
        None => true,
    };
    let unannounced: Vec<&str> =
        servers.nodes.iter().filter(lacks_hostname).map(|node| node.id.0.as_str()).collect();
    let first = unannounced.first()?;
    let reason = match unannounced.len() {
        all if all == servers.nodes.len() => "no node announces one".to_owned(),
        1..=MAX_LISTED_NODES => {
            format!(
                "{} announce{} none",
                quoted_list(&unannounced),
                if unannounced.len() == 1 { "s" } else { "" }
            )
        }
        many => format!("{many} nodes announce none"),
    };
    let title = format!("clients of {servers} are redirected to `?` instead of a host name: {reason}");
    Some(
        Diagnostic::new(
            RULE,
            servers.config_for(redirecting).setting_or_node_span(CLUSTER_PREFERRED_ENDPOINT_TYPE),
            title,
        )
        .help(format!("set `{CLUSTER_ANNOUNCE_HOSTNAME}` for each node, such as `{first}`"))
        .help(format!("or remove `{CLUSTER_PREFERRED_ENDPOINT_TYPE}`: clients then get IP addresses"))
        .note("clients get \"MOVED 15495 ?:7000\": nodes only know the names that others announce")
        .owned_by(servers.owner()),
    )
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    const FOUND: [&str; 1] = ["unannounced-hostname"];

    #[test]
    fn every_node_has_to_announce_its_name() {
        let (fails, passes) = (&Example::failing(super::RULE).spec, &Example::passing(super::RULE).spec);
        assert_eq!(rule_names(&passes.replacen("cache-c.example.org", "", 1)), FOUND);
        assert_eq!(rule_names(&fails.replace("\"hostname\"", "\"ip\"")), [""; 0]);
        assert_eq!(rule_names(&fails.replace("\"hostname\"", "\"unknown-endpoint\"")), [""; 0]);
        assert_eq!(rule_names(&fails.replace("\"hostname\"", "\"name\"")), ["invalid-value"]);
    }
}
