//! Resolves selectors such as `sessions`, `sessions/cache-a1` and `@cache-a1` to nodes.

use cachewright_diagnostic::closest_match;
use cachewright_model::{AnyNode, Deployment, Model};

/// Why selectors do not resolve to nodes.
#[derive(Debug, thiserror::Error)]
pub enum SelectError {
    #[error("the spec declares no server")]
    NoServers,
    #[error("the spec has nothing called `{selector}`; did you mean `{suggestion}`?")]
    Misspelled { selector: String, suggestion: String },
    #[error("the spec has nothing called `{selector}`; its deployments are {}", .groups.join(", "))]
    NotFound { selector: String, groups: Vec<String> },
}

/// The selected nodes, in spec order. An empty list selects all nodes.
pub fn nodes<'m>(model: &'m Model, selectors: &[String]) -> Result<Vec<AnyNode<'m>>, SelectError> {
    // A managed service has one address, so its first node stands for all.
    let is_hidden =
        |node: &AnyNode<'_>| node.deployment.managed.is_some() && node.deployment.nodes[0].id != *node.id();
    let all: Vec<AnyNode<'m>> = AnyNode::all(model).filter(|node| !is_hidden(node)).collect();
    if all.is_empty() {
        return Err(SelectError::NoServers);
    }
    let names = |node: &AnyNode<'_>| {
        [node.group_dir(), node.name(), format!("@{}", model.host(node.host()).name.value)]
    };
    for selector in selectors {
        if !all.iter().any(|node| names(node).contains(selector)) {
            let known: Vec<String> = all.iter().flat_map(names).collect();
            return Err(unknown_selector(selector, &known, &all));
        }
    }
    let wanted =
        |node: &AnyNode<'_>| selectors.is_empty() || names(node).iter().any(|name| selectors.contains(name));
    Ok(all.into_iter().filter(wanted).collect())
}

/// Like [`nodes`], but a deployment also selects the sentinels that monitor it.
pub fn nodes_with_sentinels<'m>(
    model: &'m Model,
    selectors: &[String],
) -> Result<Vec<AnyNode<'m>>, SelectError> {
    let sentinel_sets = model.sentinel_sets().filter(|sentinel_set| {
        model.monitored_deployments(sentinel_set).any(|(deployment, ..)| selectors.contains(&deployment.name))
    });
    let selectors: Vec<String> = sentinel_sets.map(Deployment::dir_name).chain(selectors.to_vec()).collect();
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
            let mut groups: Vec<String> = all.iter().map(AnyNode::group_dir).collect();
            groups.dedup();
            SelectError::NotFound { selector: selector.to_owned(), groups }
        }
    }
}
