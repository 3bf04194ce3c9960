//! Detects a script or function that has run for so long that the server replies `BUSY`.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::MeasuredNode;

rule!("busy-script", group: Health, level: Error, category: "availability", writes: StopsServer);

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let help = "`SCRIPT KILL` or `FUNCTION KILL` stops the script, unless it has already written data; \
                  see `cachewright explain BUSY`";
    (node.error()?.code()? == "BUSY")
        .then(|| node.diagnostic(RULE, "a long-running script blocks all clients").help(help))
}
