//! Detects a cluster with too few primaries to elect a replacement when one fails.

use cachewright_model::failover::MIN_PRIMARIES;
use cachewright_model::{Model, Topology};

use crate::{Context, checks, rule};

rule!("too-few-shards", group: Topology, level: Error, enabled: Always, needs: Shards & SelfManaged);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for deployment in model.servers() {
        let Topology::Cluster { shards } = &deployment.topology else { continue };
        if shards.len() >= MIN_PRIMARIES {
            continue;
        }
        let span = deployment.spec.shards.map_or(deployment.name.span, |shards| shards.span);
        let count = if shards.len() == 1 { "1 shard".to_owned() } else { format!("{} shards", shards.len()) };
        let title = format!(
            "the cluster `{}` has {count}, but needs at least {MIN_PRIMARIES}",
            deployment.name.value
        );
        cx.report(
            cx.finding(span, title)
                .help("write `shards = 3` or more, or use `topology = \"sentinel\"` for one data set")
                .note(
                    "a failover needs a majority of all primaries; redis-cli refuses to create such a cluster",
                )
                .owned_by(&deployment.name),
        );
    }
}
