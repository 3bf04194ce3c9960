//! Detects a server that rejects commands because it is loading its data.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::Error;

use super::rule;
use crate::MeasuredNode;

rule!("still-loading", group: Health, level: Error, category: "availability", writes: StopsServer);

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    let is_loading = node.observed().is_some_and(|observed| observed.is_loading)
        || node.error().and_then(Error::code) == Some("LOADING");
    if !is_loading {
        return None;
    }
    let done = node.info_number("loading_loaded_perc").map_or_default(|done| format!(" ({done:.0}% done)"));

    let title = format!("this server is loading its data{done}, and refuses reads and writes");
    let help = "wait until it has finished: a restart would load the data from the beginning; see `cachewright explain LOADING`";
    Some(node.diagnostic(RULE, title).help(help))
}
