//! bootstrap.sh, which forms a cluster from new servers.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::{Deployment, Shard, Slots, Topology};
use cachewright_render::start_script::quote_for_assignment;
use cachewright_render::{
    FileLocation, InstallPolicy, RenderErrorKind, Renderer, SCRIPT_MODE, client_binary, meet_address, scripts,
};
use serde::Serialize;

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

/// Adds the script, if the deployment is a cluster.
pub(super) fn emit(renderer: &mut Renderer<'_>, deployment: &Deployment) {
    let Topology::Cluster { shards } = &deployment.topology else { return };
    renderer.add_scripts([scripts::FORM_CLUSTER]);
    let location = FileLocation { dir: &deployment.name, node: None, file: "bootstrap.sh" };
    match script(renderer, deployment, shards) {
        Ok(text) => {
            renderer.add(location, InstallPolicy::Replace, SCRIPT_MODE, text.into_bytes(), Vec::new());
        }
        Err(error) => renderer.add_error(location, error),
    }
}

/// Writes a script. Nodes are numbered from 1: every shard's initial primary, then every shard's replicas.
fn script(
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
                ("port", &number(deployment.first_port(node))),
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
        tls: deployment.tls.is_some_and(|tls| !tls.has_plain_port),
        nodes,
        arms,
        names,
    };
    renderer.render_template("bootstrap-cluster.sh.j2", data)
}

/// One arm of the script's `case` over its nodes: variables and their values, quoted for sh.
fn case_arm(number: usize, variables: &[(&str, &str)]) -> Result<String, RenderErrorKind> {
    let mut text = format!("        {number})");
    for (name, value) in variables {
        text.push(' ');
        text.push_str(name);
        text.push('=');
        text.push_str(&quote_for_assignment(value)?);
    }
    text.push_str(" ;;\n");
    Ok(text)
}

/// Slots as CLUSTER NODES prints them.
fn format_slots(slots: &Slots) -> String {
    slots.to_string().replace(',', " ")
}
