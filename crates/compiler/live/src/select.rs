//! Resolves selectors such as `sessions`, `sessions/cache-a1` and `@cache-a1` to nodes.

use cachewright_diagnostic::closest_match;
use cachewright_model::peers::same_host;
use cachewright_model::{AnyNode, Model};

use crate::{Address, declared_address};

/// Why selectors do not resolve to nodes.
#[derive(Debug, thiserror::Error)]
pub enum SelectError {
    #[error("the spec declares no server")]
    NoServers,
    #[error("the spec has nothing called `{selector}`; did you mean `{suggestion}`?")]
    Misspelled { selector: String, suggestion: String },
    #[error("the spec has nothing called `{selector}`; its deployments are {}", .groups.join(", "))]
    NotFound { selector: String, groups: Vec<String> },
    #[error("cannot tell which node of the spec runs at {address}: name one of {} after the spec", .nodes.join(", "))]
    Ambiguous { address: Address, nodes: Vec<String> },
    #[error(
        "the spec has no such server as {0}: write `redis://` for Redis, Valkey and sentinels, and `memcached://` for memcached"
    )]
    OtherProtocol(Address),
}

/// The selected nodes, in spec order. An empty list selects all nodes.
pub fn nodes<'m>(model: &'m Model, selectors: &[String]) -> Result<Vec<AnyNode<'m>>, SelectError> {
    let all: Vec<AnyNode<'m>> = AnyNode::all(model).filter(is_selectable).collect();
    if all.is_empty() {
        return Err(SelectError::NoServers);
    }
    if selectors.is_empty() {
        return Ok(all);
    }

    let known: Vec<String> = all.iter().flat_map(|node| selectors_of(model, node)).collect();
    if let Some(selector) = selectors.iter().find(|selector| !known.contains(selector)) {
        return Err(unknown_selector(selector, &known, &all));
    }
    Ok(all
        .into_iter()
        .filter(|node| selectors_of(model, node).iter().any(|name| selectors.contains(name)))
        .collect())
}

/// The one of `nodes` that a server is: the one with its address, or else the only one with its protocol, as behind a tunnel.
pub fn node_at<'m>(
    model: &Model,
    nodes: &[AnyNode<'m>],
    address: &Address,
) -> Result<AnyNode<'m>, SelectError> {
    let mut candidates = nodes.to_vec();
    candidates.retain(|node| declared_address(model, node).protocol == address.protocol);
    if let Some(node) = candidates.iter().find(|node| listens_at(model, node, address)) {
        return Ok(*node);
    }
    match candidates[..] {
        [] => Err(SelectError::OtherProtocol(address.clone())),
        [node] => Ok(node),
        _ => Err(SelectError::Ambiguous {
            address: address.clone(),
            nodes: candidates.iter().map(|node| node.name()).collect(),
        }),
    }
}

/// Whether the spec gives a node this host, and this as one of its ports.
pub fn listens_at(model: &Model, node: &AnyNode<'_>, address: &Address) -> bool {
    let host = if address.host == "localhost" { "127.0.0.1" } else { &address.host };
    same_host(model.machine_address(node.host()), host) && node.ports().contains(&address.port)
}

/// A managed service has one address, so its first node represents all of them.
fn is_selectable(node: &AnyNode<'_>) -> bool {
    node.deployment.managed.is_none() || node.deployment.nodes[0].id == *node.id()
}

/// The selectors that match a node: its deployment, its own name, and `@` with its host.
fn selectors_of(model: &Model, node: &AnyNode<'_>) -> [String; 3] {
    [node.group_dir(), node.name(), format!("@{}", model.host(node.host()).name.value)]
}

/// Like [`nodes`], but a deployment also selects the sentinels that monitor it.
pub fn nodes_with_sentinels<'m>(
    model: &'m Model,
    selectors: &[String],
) -> Result<Vec<AnyNode<'m>>, SelectError> {
    let sentinel_sets = model.sentinel_sets().filter(|sentinel_set| {
        model.monitored_deployments(sentinel_set).any(|(deployment, ..)| selectors.contains(&deployment.name))
    });
    let selectors: Vec<String> =
        sentinel_sets.map(|deployment| deployment.dir_name()).chain(selectors.to_vec()).collect();
    nodes(model, &selectors)
}

fn unknown_selector(selector: &str, known: &[String], all: &[AnyNode<'_>]) -> SelectError {
    // `cache-a1` may be meant as the host `@cache-a1` or the node `sessions/cache-a1`.
    let as_host = format!("@{selector}");
    let node_suffix = format!("/{selector}");
    let exact = known.iter().find(|name| **name == as_host || name.ends_with(&node_suffix));
    let suggestion =
        exact.map(String::as_str).or_else(|| closest_match(selector, known.iter().map(String::as_str)));
    match suggestion {
        Some(suggestion) => {
            SelectError::Misspelled { selector: selector.to_owned(), suggestion: suggestion.to_owned() }
        }
        None => {
            let mut groups: Vec<String> = all.iter().map(|node| node.group_dir()).collect();
            groups.dedup();
            SelectError::NotFound { selector: selector.to_owned(), groups }
        }
    }
}
