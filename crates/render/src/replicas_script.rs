//! The script that connects replicas to the initial primary.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::Deployment;
use serde::Serialize;

use super::bootstrap::{case_arm, client_binary, quote_for_assignment, tls_only};
use super::error::RenderErrorKind;
use super::renderer::Renderer;

/// The context of `bootstrap-replicas.sh.j2`.
#[derive(Debug, Clone, Serialize)]
struct ReplicasScript<'a> {
    spec: &'a str,
    deployment: &'a str,
    /// The deployment name, quoted for sh.
    deployment_word: String,
    client: &'a str,
    /// Whether clients use TLS by default.
    tls: bool,
    /// The number of nodes; the first is the initial primary.
    nodes: usize,
    /// The arms of the `case` over the nodes.
    arms: String,
}

/// Writes the script. Nodes are numbered from 1, the initial primary first.
pub(super) fn script(
    renderer: &Renderer<'_>,
    deployment: &Deployment,
    primary: usize,
) -> Result<String, RenderErrorKind> {
    let replicas = (0..deployment.nodes.len()).filter(|index| *index != primary);
    let (mut arms, mut nodes) = (String::new(), 0);
    for index in std::iter::once(primary).chain(replicas) {
        let Some(node) = deployment.nodes.get(index) else { continue };
        nodes += 1;
        let address = renderer.model.host(node.host).address.value.as_str();
        arms.push_str(&case_arm(
            nodes,
            &[
                ("name", &node.id.0),
                ("host", address),
                ("port", &node.port.to_string()),
                ("link_port", &deployment.replication_port(node).to_string()),
            ],
        )?);
    }
    let data = ReplicasScript {
        spec: &comment_text(&renderer.model.name),
        deployment: &comment_text(&deployment.name),
        deployment_word: quote_for_assignment(&deployment.name)?,
        client: client_binary(deployment.target.engine),
        tls: tls_only(deployment),
        nodes,
        arms,
    };
    renderer.templates.render("bootstrap-replicas.sh.j2", data)
}
