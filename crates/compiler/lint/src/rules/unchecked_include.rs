//! Detects `include`, whose settings cachewright cannot check.

use cachewright_diagnostic::Span;
use cachewright_model::{Server, ServerSet};
use cachewright_servers::names::INCLUDE;

use super::relative_path::first_relative_path;
use crate::nodes::{describe_nodes, group_by_span};
use crate::{Context, checks, rule};

rule!("unchecked-include", group: Operations, level: Warning, enabled: ByDefault, needs: Rendered, tag: Review);
checks!(ServersAndSentinels(check));

fn check(cx: &Context<'_>, servers: &ServerSet) {
    for (span, nodes) in group_by_span(servers, absolute_include_span) {
        let title = format!(
            "cachewright cannot check the settings that `{INCLUDE}` adds to {}",
            describe_nodes(&nodes)
        );
        cx.report(
                cx.finding(span, title)
                    .help("move the settings into the spec: you can share them with profiles and layers (`extends`)")
                    .note("a failover or CONFIG REWRITE writes the included values to the server's own file: changes to the included one then have no effect"),
            );
    }
}

/// The span of `include`, unless it has a relative path, which `relative-path` reports.
fn absolute_include_span(server: &Server<'_>) -> Option<Span> {
    if first_relative_path(server, INCLUDE).is_some() && !server.set.platform.has_plain_files() {
        None
    } else {
        server.config.span(INCLUDE)
    }
}
