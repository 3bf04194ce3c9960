//! bootstrap.sh, which forms a cluster from new servers, or a set of plain files behind Sentinel.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::{Deployment, Model, Node, Shard, Slots, Topology};
use cachewright_render::start_script::quote_for_assignment;
use cachewright_render::{
    FileLocation, InstallPolicy, RenderErrorKind, Renderer, SCRIPT_MODE, Template, client_binary,
    meet_address, scripts,
};
use serde::Serialize;

pub(crate) const TEMPLATE: Template =
    ("bootstrap.sh.j2", include_str!("../../../../templates/bootstrap.sh.j2"));
pub(crate) const FILE_NAME: &str = "bootstrap.sh";

/// The context of `bootstrap.sh.j2`.
#[derive(Debug, Clone, Serialize)]
struct BootstrapScript<'a> {
    is_cluster: bool,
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
    /// The text of bootstrap-client.sh.
    client_part: &'a str,
    /// The part that is the same for every deployment of this topology.
    body: &'a str,
}

/// Whether the deployment has this script. Behind Sentinel, start.sh gives the servers their first roles, if there is one.
pub(crate) fn is_needed(deployment: &Deployment) -> bool {
    let lacks_roles = deployment.is_monitored() && deployment.platform.has_plain_files();
    deployment.in_cluster() || (lacks_roles && deployment.has_replicas())
}

pub(crate) fn emit(renderer: &mut Renderer<'_>, deployment: &Deployment) {
    if !is_needed(deployment) {
        return;
    }
    let location = FileLocation { dir: &deployment.name, node: None, file: FILE_NAME };
    match script(renderer, deployment) {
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

/// The arms for the nodes of a cluster, and whether any has a host name.
fn cluster_arms(
    model: &Model,
    deployment: &Deployment,
    shards: &[Shard],
) -> Result<(String, bool), RenderErrorKind> {
    let mut arms = String::new();
    let mut has_host_names = false;
    for (member, number) in members(shards).into_iter().zip(1..) {
        let Some(node) = deployment.nodes.get(member.index) else { continue };
        let host = model.host(node.host);
        let meet = meet_address(deployment, node);
        let meet_host = meet.address.as_deref().unwrap_or(&host.address.value);
        has_host_names |= meet_host.parse::<std::net::IpAddr>().is_err();
        arms.push_str(&case_arm(
            number,
            &[
                ("name", &node.id.0),
                ("host", &host.address.value),
                ("port", &node.first_port().to_string()),
                ("meet_host", meet_host),
                ("meet_port", &meet.port.to_string()),
                ("meet_bus", &meet.bus_port.map_or_default(|port| port.to_string())),
                ("slots", &member.slots),
                ("primary", &member.primary),
            ],
        )?);
    }
    Ok((arms, has_host_names))
}

/// The arms for the nodes of a set, whose first node is the initial primary.
fn set_arms(model: &Model, deployment: &Deployment) -> Result<String, RenderErrorKind> {
    let arm = |(node, number): (&Node, usize)| {
        let host = &model.host(node.host).address.value;
        case_arm(
            number,
            &[
                ("name", &node.id.0),
                ("host", host),
                ("port", &node.first_port().to_string()),
                ("meet_host", host),
                ("meet_port", &deployment.replication_port(node).to_string()),
            ],
        )
    };
    deployment.nodes.iter().zip(1..).map(arm).collect()
}

fn script(renderer: &Renderer<'_>, deployment: &Deployment) -> Result<String, RenderErrorKind> {
    let ((arms, has_host_names), body) = match &deployment.topology {
        Topology::Cluster { shards } => {
            (cluster_arms(renderer.model, deployment, shards)?, scripts::FORM_CLUSTER)
        }
        _ => ((set_arms(renderer.model, deployment)?, false), scripts::FORM_SET),
    };
    let data = BootstrapScript {
        is_cluster: deployment.in_cluster(),
        deployment: &comment_text(&deployment.name),
        deployment_word: quote_for_assignment(&deployment.name)?,
        client: client_binary(deployment.target.engine),
        tls: deployment.tls.is_some_and(|tls| !tls.has_plain_port),
        nodes: deployment.nodes.len(),
        arms,
        names: has_host_names,
        tools: scripts::TOOLS.text,
        client_part: scripts::BOOTSTRAP_CLIENT.text,
        body: body.text,
    };
    renderer.render_template("bootstrap.sh.j2", data)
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
