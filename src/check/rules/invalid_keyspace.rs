//! The rule `invalid-keyspace`.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::{Model, Topology};
use crate::servers::catalog::Feature;
use crate::spec::DataType;

rule!("invalid-keyspace", group: Keyspaces, level: Error, enabled: Always, needs: Spec);

fn check(model: &Model, findings: &mut Diagnostics) {
    for (keyspace, deployment) in model.stored() {
        let mut report = |span, what: &str, help: &str| {
            let title = format!("`{}` {what}", keyspace.name.value);
            findings.push(Diagnostic::new(RULE, span, title).help(help).of(&deployment.name));
        };
        let (kind, strategy) = (keyspace.kind, keyspace.strategy);
        if keyspace.is_cached() && !matches!(kind.value, DataType::String | DataType::Hash) {
            let what = format!("is a {}, but {} needs a string or a hash", kind.name(), strategy.name());
            report(strategy.span, &what, "write `strategy = \"none\"`, and send your own commands");
        }
        if kind.value == DataType::Json && !deployment.target.build.has(Feature::Json) {
            report(
                kind.span,
                "needs the JSON module",
                "if the servers load it, write `build.modules = [\"json\"]`",
            );
        }
        let is_alone = deployment.complete && deployment.invalid.is_empty() && !deployment.has_replicas();
        if let Some(waits) = keyspace.spec.wait_for_replica.filter(|waits| waits.value && is_alone) {
            report(waits.span, "waits for a replica, but there is none", "remove it, or add replicas");
        }
        if keyspace.is_cached()
            && matches!(deployment.topology, Topology::Standalone)
            && deployment.nodes.len() > 1
        {
            let help = "use a cluster to spread its keys, or write `strategy = \"none\"`";
            report(keyspace.deployment.span, "is on several independent servers", help);
        }
        for tag in &keyspace.tags {
            if !keyspace.is_cached() {
                report(tag.key.span, "has a tag, but no strategy that uses it", "remove the tag");
            } else if tag.key.parameters().any(|own| keyspace.key.parameters().all(|other| other != own)) {
                let help = format!("use the names and types of `{}`", keyspace.key.value);
                report(tag.key.span, "has a tag with a parameter that its key lacks", &help);
            }
        }
    }
}
