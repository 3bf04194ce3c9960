//! The script that forms a cluster.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::{Deployment, Shard, Slots};
use serde::Serialize;

use super::bootstrap::{case_arm, client_binary, quote_for_assignment, tls_only};
use super::endpoint::meet_address;
use super::error::RenderErrorKind;
use super::renderer::Renderer;

/// The context of `bootstrap-cluster.sh.j2`.
#[derive(Debug, Clone, Serialize)]
struct ClusterScript<'a> {
    spec: &'a str,
    deployment: &'a str,
    /// The deployment name, quoted for sh.
    deployment_word: String,
    client: &'a str,
    /// Whether clients use TLS by default.
    tls: bool,
    nodes: usize,
    /// The arms of the `case` over the nodes.
    arms: String,
    /// Whether any node has a host name, which must be resolved for `CLUSTER MEET`.
    names: bool,
}

/// Writes a script. Nodes are numbered from 1: every shard's initial primary, then every shard's replicas.
pub(super) fn script(
    renderer: &Renderer<'_>,
    deployment: &Deployment,
    shards: &[Shard],
) -> Result<String, RenderErrorKind> {
    let mut shards: Vec<&Shard> = shards.iter().collect();
    shards.sort_by_key(|shard| shard.id);
    let primaries = shards.iter().map(|shard| (shard.primary, format_slots(&shard.slots), String::new()));
    let replicas = shards.iter().zip(1_usize..).flat_map(|(shard, primary)| {
        shard.replicas.iter().map(move |replica| (*replica, String::new(), primary.to_string()))
    });
    let (mut arms, mut nodes, mut names) = (String::new(), 0, false);
    for (index, slots, primary) in primaries.chain(replicas) {
        let Some(node) = deployment.nodes.get(index) else { continue };
        nodes += 1;
        let host = renderer.model.host(node.host);
        let meet = meet_address(deployment, node);
        let meet_host = meet.address.as_deref().unwrap_or(&host.address.value);
        names |= meet_host.parse::<std::net::IpAddr>().is_err();
        let number = |number: u16| number.to_string();
        arms.push_str(&case_arm(
            nodes,
            &[
                ("name", &node.id.0),
                ("host", &host.address.value),
                ("port", &number(node.port)),
                ("meet_host", meet_host),
                ("meet_port", &number(meet.port)),
                ("meet_bus", &meet.bus_port.map(number).unwrap_or_default()),
                ("slots", &slots),
                ("primary", &primary),
            ],
        )?);
    }
    let data = ClusterScript {
        spec: &comment_text(&renderer.model.name),
        deployment: &comment_text(&deployment.name),
        deployment_word: quote_for_assignment(&deployment.name)?,
        client: client_binary(deployment.target.engine),
        tls: tls_only(deployment),
        nodes,
        arms,
        names,
    };
    renderer.templates.render("bootstrap-cluster.sh.j2", data)
}

/// Slots as CLUSTER NODES prints them.
fn format_slots(slots: &Slots) -> String {
    slots.to_string().replace(',', " ")
}
