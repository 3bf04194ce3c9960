//! The rule `cache-refuses-writes`.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, listed};
use crate::model::{Model, Node, Origin, Servers};
use crate::spec::Purpose;

rule!("cache-refuses-writes", group: Memory, level: Warning, enabled: ByDefault, needs: Spec);

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        let Some(purpose) = deployment.spec.purpose.filter(|purpose| purpose.value == Purpose::Cache) else {
            continue;
        };
        let servers = Servers::of_deployment(deployment);
        let refusing: Vec<&Node> = deployment.nodes.iter().filter(|node| refuses(&servers, node)).collect();
        let Some(first) = refusing.first() else { continue };
        let name = &deployment.name.value;
        let title = format!("the cache `{name}` refuses writes when it is full: it evicts nothing");
        let written = servers.on(first).setting("maxmemory-policy").map(|setting| setting.origin);
        let mut finding = match written.and_then(Origin::span) {
            Some(policy) => {
                Diagnostic::new(RULE, policy, title).related(purpose.span, "declared as a cache here")
            }
            None => Diagnostic::new(RULE, purpose.span, title)
                .note("`maxmemory-policy` is `noeviction` by default"),
        };
        if refusing.len() < deployment.nodes.len() {
            let names: Vec<&str> = refusing.iter().map(|node| node.id.0.as_str()).collect();
            finding = finding.note(format!("this affects {}", listed(&names)));
        }
        findings.push(
            finding
                .help("write `maxmemory-policy = \"allkeys-lru\"`, or `\"allkeys-lfu\"` if a few keys stay popular")
                .note("clients then get \"OOM command not allowed when used memory > 'maxmemory'\"")
                .of(name),
        );
    }
}

/// Whether a node is limited and evicts nothing. `unlimited-memory` reports nodes without a limit.
fn refuses<'m>(servers: &Servers<'m>, node: &'m Node) -> bool {
    let limited = servers.on(node).bytes("maxmemory").is_some_and(|bytes| bytes > 0);
    limited && servers.on(node).word("maxmemory-policy") == Some("noeviction")
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    const NONE: [&str; 0] = [];

    fn codes(engine: &str, version: &str, table: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[{engine}.s]\nversion = \"{version}\"\n\
             topology = \"standalone\"\nhosts = [\"a\"]\n{table}"
        ))
    }

    #[test]
    fn only_a_declared_cache_must_evict() {
        let cache = "purpose = \"cache\"\nconfig = { maxmemory = \"1gb\", save = [] }\n";
        for (engine, version) in [("redis", "6.0"), ("redis", "8.0"), ("valkey", "9.1")] {
            assert_eq!(codes(engine, version, cache), ["cache-refuses-writes"]);
        }
        assert_eq!(codes("redis", "7.2", "config = { maxmemory = \"1gb\" }\n"), NONE);
        let queue = "purpose = \"queue\"\nconfig = { maxmemory = \"1gb\", appendonly = true }\n";
        assert_eq!(codes("redis", "7.2", queue), NONE);
        let evicts = cache.replace("save", "maxmemory-policy = \"volatile-ttl\", save");
        assert_eq!(codes("redis", "7.2", &evicts), NONE);
    }

    #[test]
    fn invalid_values_are_reported_once() {
        let broken =
            "purpose = \"cache\"\nconfig = { maxmemory = \"1gb\", maxmemory-policy = \"lru\", save = [] }\n";
        assert_eq!(codes("redis", "7.2", broken), ["invalid-value"]);
    }
}
