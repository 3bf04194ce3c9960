//! Detects sentinels with the same `myid`, usually from copying a file that a sentinel has rewritten.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;
use cachewright_model::peers::{Link, LinkKind};

use crate::rule;

rule!("duplicate-sentinel-id", group: Topology, level: Error, enabled: ByDefault, needs: Addresses);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for Link { client, server, .. } in model.links_where(|kind| matches!(kind, LinkKind::Voting { .. })) {
        let (Some(client), Some(server)) = (client.peer(), server.peer()) else { continue };
        let (Some(id), Some(earlier)) = (&client.sentinel_id, &server.sentinel_id) else { continue };
        // Each pair has a link in both directions. Report the later of the two lines.
        if id.value != earlier.value || id.span < earlier.span {
            continue;
        }
        let diagnostic = if client.name == server.name {
            Diagnostic::new(
                RULE,
                id.span,
                format!("all sentinels of `{}` have the same ID", client.name.value),
            )
        } else {
            let title = format!("`{}` has the same ID as `{}`", client.name.value, server.name.value);
            Diagnostic::new(RULE, id.span, title).related(earlier.span, "first used here")
        };
        diagnostics.push(
            diagnostic
                .help("remove the line: a sentinel creates its own ID at its first start")
                .note("they count as one sentinel, so a failover may not get enough votes"),
        );
    }
}
