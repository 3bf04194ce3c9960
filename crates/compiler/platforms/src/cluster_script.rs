//! bootstrap.sh, which forms a cluster from new servers.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::{Deployment, Shard, Slots, Topology};
use cachewright_render::start_script::quote_for_assignment;
use cachewright_render::{
    FileLocation, InstallPolicy, RenderErrorKind, Renderer, SCRIPT_MODE, Template, client_binary,
    meet_address, scripts,
};
use serde::Serialize;

pub(crate) const TEMPLATE: Template =
    ("bootstrap-cluster.sh.j2", include_str!("../../../../templates/bootstrap-cluster.sh.j2"));
pub(crate) const FILE_NAME: &str = "bootstrap.sh";

/// The context of `bootstrap-cluster.sh.j2`.
#[derive(Debug, Clone, Serialize)]
struct ClusterScript<'a> {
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
    /// The text of tools.sh.
    tools: &'a str,
    /// The part that is the same for every cluster.
    body: &'a str,
}

/// Adds the script, if the deployment is a cluster.
pub(crate) fn emit(renderer: &mut Renderer<'_>, deployment: &Deployment) {
    let Topology::Cluster { shards } = &deployment.topology else { return };
    let location = FileLocation { dir: &deployment.name, node: None, file: FILE_NAME };
    match script(renderer, deployment, shards) {
        Ok(text) => {
            renderer.add(location, InstallPolicy::Replace, SCRIPT_MODE, text.into_bytes(), Vec::new());
        }
        Err(error) => renderer.add_error(location, error),
    }
}

/// A node in the script.
struct Member {
    /// Its index in the deployment's nodes.
    index: usize,
    /// Empty for a replica.
    slots: String,
    /// The number of its primary in the script. Empty for a primary.
    primary: String,
}

/// The nodes in the order in which the script numbers them, from 1: all initial primaries, then all replicas.
fn members(shards: &[Shard]) -> Vec<Member> {
    let mut shards: Vec<&Shard> = shards.iter().collect();
    shards.sort_by_key(|shard| shard.id);
    let mut members = Vec::new();
    for shard in &shards {
        members.push(Member {
            index: shard.primary,
            slots: format_slots(&shard.slots),
            primary: String::new(),
        });
    }
    for (shard, primary_number) in shards.iter().zip(1_usize..) {
        for &index in &shard.replicas {
            members.push(Member { index, slots: String::new(), primary: primary_number.to_string() });
        }
    }
    members
}

fn script(
    renderer: &Renderer<'_>,
    deployment: &Deployment,
    shards: &[Shard],
) -> Result<String, RenderErrorKind> {
    let mut arms = String::new();
    let mut node_count = 0;
    let mut has_host_names = false;
    for member in members(shards) {
        let Some(node) = deployment.nodes.get(member.index) else { continue };
        node_count += 1;
        let host = renderer.model.host(node.host);
        let meet = meet_address(deployment, node);
        let meet_host = meet.address.as_deref().unwrap_or(&host.address.value);
        has_host_names |= meet_host.parse::<std::net::IpAddr>().is_err();
        arms.push_str(&case_arm(
            node_count,
            &[
                ("name", &node.id.0),
                ("host", &host.address.value),
                ("port", &deployment.first_port(node).to_string()),
                ("meet_host", meet_host),
                ("meet_port", &meet.port.to_string()),
                ("meet_bus", &meet.bus_port.map_or_default(|port| port.to_string())),
                ("slots", &member.slots),
                ("primary", &member.primary),
            ],
        )?);
    }

    let data = ClusterScript {
        deployment: &comment_text(&deployment.name),
        deployment_word: quote_for_assignment(&deployment.name)?,
        client: client_binary(deployment.target.engine),
        tls: deployment.tls.is_some_and(|tls| !tls.has_plain_port),
        nodes: node_count,
        arms,
        names: has_host_names,
        tools: scripts::TOOLS.text,
        body: scripts::FORM_CLUSTER.text,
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
