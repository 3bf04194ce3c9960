//! Detects a write-behind keyspace whose queue can be evicted, or lost in a restart.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::{EffectiveConfig, Model, NodeGroup};

use crate::rule;

rule!("unsafe-write-behind", group: Keyspaces, level: Error, enabled: Always, needs: Spec);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for (keyspace, deployment) in
        model.keyspaces_with_deployments().filter(|(keyspace, _)| keyspace.queue_key().is_some())
    {
        let servers = NodeGroup::from_deployment(deployment);
        let title = format!(
            "`{}` can lose writes that `{}` has accepted",
            deployment.name.value, keyspace.name.value
        );
        let mut diagnostic = Diagnostic::new(RULE, keyspace.strategy.span, title).owned_by(&deployment.name);
        if let Some(policy) = servers.find_eviction_policy("allkeys") {
            diagnostic = diagnostic
                .related(policy.span, "can evict the queue")
                .help("use a `volatile-…` policy or `noeviction`");
        }
        if let Some(node) =
            EffectiveConfig::for_group(servers).find(|node| node.bool_equals("appendonly", false))
        {
            let help =
                "write `appendonly = true`; `cachewright diff` shows how to turn it on for running servers";
            diagnostic = diagnostic
                .related(node.setting_or_node_span("appendonly"), "keeps no append-only file")
                .help(help);
        }
        if !diagnostic.help.is_empty() {
            diagnostics.push(diagnostic.help("or write `strategy = \"write-through\"`"));
        }
    }
}
