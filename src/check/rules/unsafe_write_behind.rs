//! Detects a write-behind keyspace whose queue can be evicted, or lost in a restart.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::{Model, Running, Servers};

rule!("unsafe-write-behind", group: Keyspaces, level: Error, enabled: Always, needs: Spec);

fn check(model: &Model, findings: &mut Diagnostics) {
    for (keyspace, deployment) in model.stored().filter(|(keyspace, _)| keyspace.queue().is_some()) {
        let servers = Servers::of_deployment(deployment);
        let title = format!(
            "`{}` can lose writes that `{}` has accepted",
            deployment.name.value, keyspace.name.value
        );
        let mut finding = Diagnostic::new(RULE, keyspace.strategy.span, title).of(&deployment.name);
        if let Some(policy) = servers.policy("allkeys") {
            finding = finding
                .related(policy.span, "can evict the queue")
                .help("use a `volatile-…` policy or `noeviction`");
        }
        if let Some(node) = Running::each(servers).find(|node| node.is("appendonly", false)) {
            let help =
                "write `appendonly = true`; `cachewright diff` shows how to turn it on for running servers";
            finding =
                finding.related(node.place_or_node("appendonly"), "keeps no append-only file").help(help);
        }
        if !finding.help.is_empty() {
            findings.push(finding.help("or write `strategy = \"write-through\"`"));
        }
    }
}
