//! Detects sentinels with the same `myid`, usually from copying a file that a sentinel has rewritten.

use cachewright_model::links::{Link, LinkKind};

use crate::{Context, checks, rule};

rule!("duplicate-sentinel-id", group: Topology, level: Error, enabled: ByDefault, needs: Addresses);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    for Link { client, server, .. } in cx.fleet.links_where(|kind| matches!(kind, LinkKind::Voting { .. })) {
        let (Some(client), Some(server)) = (client.peer(), server.peer()) else { continue };
        let (Some(id), Some(earlier)) = (&client.sentinel_id, &server.sentinel_id) else { continue };
        // Each pair has a link in both directions. Report the later of the two lines.
        if id.value != earlier.value || id.span < earlier.span {
            continue;
        }
        let diagnostic = if client.name == server.name {
            cx.finding(id.span, format!("all sentinels of `{}` have the same ID", client.name.value))
        } else {
            let title = format!("`{}` has the same ID as `{}`", client.name.value, server.name.value);
            cx.finding(id.span, title).related(earlier.span, "first used here")
        };
        cx.report(
            diagnostic
                .help("remove the line: a sentinel creates its own ID at its first start")
                .note("they count as one sentinel, so a failover may not get enough votes"),
        );
    }
}
