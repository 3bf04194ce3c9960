//! Detects a server close to its connection limit. Cluster bus connections count towards it.

use cachewright_diagnostic::Diagnostic;
use cachewright_servers::names::{CONN_LIMIT, MAXCLIENTS};

use super::rule;
use crate::MeasuredNode;

rule!("clients-near-limit", group: Health, level: Warning, category: "connections");

/// Fraction of the limit. One burst of reconnects can use up the rest.
const NEARLY_FULL: f64 = 0.9;

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let clients = node.clients()? + node.info_number("cluster_connections").unwrap_or(0.0);
    let limit = node.max_clients()?;
    if clients < NEARLY_FULL * limit {
        return None;
    }
    let setting = if node.is_memcached() { CONN_LIMIT } else { MAXCLIENTS };
    let help = "find out which clients hold the connections; see `cachewright explain max-clients`";
    let title =
        format!("{clients} of {limit} connections are in use: at the limit, new clients will be refused");
    Some(node.diagnostic_at_setting(RULE, setting, title).help(help))
}
