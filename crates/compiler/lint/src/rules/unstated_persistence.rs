//! Detects plain files for a server that is no cache, whose spec does not say how it saves.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::{EffectiveConfig, Model, ReadConfig};
use cachewright_servers::names::{APPENDONLY, INCLUDE, MAXMEMORY_POLICY, SAVE};

use crate::nodes::{describe_nodes, matching_nodes};
use crate::rule;

rule!("unstated-persistence", group: Durability, level: Error, enabled: ByDefault, needs: Rendered & SelfManaged, tag: Missing & Unstated);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers().filter(|deployment| deployment.platform().has_plain_files()) {
        let nodes = matching_nodes(deployment, is_unstated);
        // With a mistake in either of these, it may be meant as a cache.
        if nodes.is_empty() || deployment.has_invalid(&["purpose", MAXMEMORY_POLICY]) {
            continue;
        }
        let title =
            format!("{} is no cache, so its spec must say how it saves its keys", describe_nodes(&nodes));
        diagnostics.push(
            Diagnostic::new(RULE, deployment.name.span, title)
                .help("write `appendonly = true` under `config`. If a server has keys, first send it `CONFIG SET appendonly yes`, or it restarts empty")
                .help("or `appendonly = false` for snapshots alone, with which a crash loses up to an hour of writes")
                .help("or declare `purpose = \"cache\"`, which saves nothing")
                .owned_by(&deployment.name),
        );
    }
}

/// A cache has a derived `save`.
fn is_unstated(server: &EffectiveConfig<'_>) -> bool {
    let is_known = server.boolean(APPENDONLY).is_some() && server.save_points().is_some();
    is_known && [APPENDONLY, SAVE, INCLUDE].iter().all(|name| server.setting(name).is_none())
}

#[cfg(test)]
mod tests {
    use crate::testing::is_reported;

    #[test]
    fn any_statement_is_enough() {
        let is_refused =
            |keys: &str| is_reported(super::RULE, &format!("[redis.s]\nversion = '8.0'\n{keys}"));
        for keys in ["", "purpose = 'queue'", "config.maxmemory-policy = 'volatile-lru'"] {
            assert!(is_refused(keys), "{keys}");
        }
        for keys in [
            "purpose = 'cache'",
            "config.maxmemory-policy = 'allkeys-lru'",
            "config.maxmemory-policy = 'allkeys-lur'",
            "config.save = []",
            "config.appendonly = false",
            "nodes.localhost.config.appendonly = true",
            "platform = 'compose'",
        ] {
            assert!(!is_refused(keys), "{keys}");
        }
    }
}
