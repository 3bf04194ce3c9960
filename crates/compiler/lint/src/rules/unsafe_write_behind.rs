//! Detects a write-behind keyspace whose queue can be evicted, or lost in a restart.

use cachewright_model::Model;
use cachewright_servers::names::APPENDONLY;

use crate::{Context, checks, rule};

rule!("unsafe-write-behind", group: Keyspaces, level: Error, enabled: Always, needs: Keyspaces);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for (keyspace, deployment) in
        model.keyspaces_with_deployments().filter(|(keyspace, _)| keyspace.queue_key().is_some())
    {
        let title = format!(
            "`{}` can lose writes that `{}` has accepted",
            deployment.name.value, keyspace.name.value
        );
        let mut diagnostic = cx.finding(keyspace.strategy.span, title).owned_by(&deployment.name);
        if let Some(policy) = deployment.find_eviction_policy("allkeys") {
            diagnostic = diagnostic
                .related(policy.span, "can evict the queue")
                .help("use a `volatile-…` policy or `noeviction`");
        }
        if let Some(node) = deployment.servers().find(|node| node.config.bool_equals(APPENDONLY, false)) {
            let help =
                "write `appendonly = true`; `cachewright diff` shows how to turn it on for running servers";
            diagnostic = diagnostic
                .related(node.setting_or_node_span(APPENDONLY), "keeps no append-only file")
                .help(help);
        }
        if !diagnostic.help.is_empty() {
            cx.report(diagnostic.help("or write `strategy = \"write-through\"`"));
        }
    }
}
