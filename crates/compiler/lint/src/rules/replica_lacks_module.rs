//! Detects a replica without a module of its primary. It drops that module's writes, and exits at its next full sync.

use std::collections::BTreeSet;

use cachewright_diagnostic::quoted_list;
use cachewright_model::links::LinkEnd;
use cachewright_servers::names::LOADMODULE;

use crate::{Context, checks, rule};

rule!("replica-lacks-module", group: Durability, level: Warning, enabled: ByDefault, needs: Roles);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    let mut reported = BTreeSet::new();
    #[expect(
        clippy::redundant_closure_for_method_calls,
        reason = "the method is not generic over the lifetime"
    )]
    let links = cx.fleet.links_where(|kind| kind.is_replication());
    for link in links {
        let replica = link.client;
        let primary = link.server;
        let Some((loaded, needed)) = modules(&replica).zip(modules(&primary)) else { continue };
        let missing: Vec<&str> = needed.difference(&loaded).map(String::as_str).collect();
        if missing.is_empty() {
            continue;
        }
        let span = replica.setting_or_node_span(LOADMODULE);
        if !reported.insert(span) {
            continue;
        }
        let is_in_image = primary.runtime().is_some_and(|runtime| runtime.image.known.is_some())
            && primary.config.span(LOADMODULE).is_none();
        let help = if is_in_image {
            "give both the same image, and start both the same way: an image only loads its modules if its own script starts the server"
        } else {
            "load the same modules on all servers of the set"
        };
        let mut diagnostic = cx
            .finding(span, format!("{replica} lacks modules that {primary} loads: {}", quoted_list(&missing)))
            .related(primary.setting_or_node_span(LOADMODULE), "this server loads them")
            .help(help)
            .note("as a replica, it drops their writes without an error, and exits at its next full sync");
        diagnostic.owner = replica.owner();
        cx.report(diagnostic);
    }
}

/// The canonical names of the modules that a server loads. `None` if they are unknown.
fn modules(server: &LinkEnd<'_>) -> Option<BTreeSet<String>> {
    if server.is_unknown(LOADMODULE) {
        return None;
    }
    Some(server.config.known_modules()?.into_keys().collect())
}
