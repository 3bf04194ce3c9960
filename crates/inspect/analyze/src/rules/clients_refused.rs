//! Detects a server that rejected our own connection because of its connection limit.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::MeasuredNode;

rule!("clients-refused", group: Health, level: Error, category: "connections");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    if node.error()?.code()? != "max-clients" {
        return None;
    }
    let title = "all connections are in use, and new clients are refused";
    let help = "run `ss -tn` on the server's host to see which clients hold the connections; see `cachewright explain max-clients`";
    Some(node.diagnostic(RULE, title).help(help))
}
