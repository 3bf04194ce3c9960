//! Detects plain files for a server that is no cache, whose spec does not say how it saves.

use cachewright_model::{Server, ServerSet};
use cachewright_servers::names::{APPENDONLY, INCLUDE, MAXMEMORY_POLICY, SAVE};

use crate::nodes::{describe_nodes, matching_nodes};
use crate::{Context, checks, rule};

rule!("unstated-persistence", group: Durability, level: Error, enabled: ByDefault, needs: Rendered & SelfManaged, tag: Missing & Unstated);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    if !set.platform.has_plain_files() {
        return;
    }
    let nodes = matching_nodes(set, is_unstated);
    // With a mistake in either of these, it may be meant as a cache.
    if nodes.is_empty() || set.is_unknown(&["purpose", MAXMEMORY_POLICY]) {
        return;
    }
    let title = format!("{} is no cache, so its spec must say how it saves its keys", describe_nodes(&nodes));
    cx.report(
            cx.finding(set.name.span, title)
                .help("write `appendonly = true` under `config`. If a server has keys, first send it `CONFIG SET appendonly yes`, or it restarts empty")
                .help("or `appendonly = false` for snapshots alone, with which a crash loses up to an hour of writes")
                .help("or declare `purpose = \"cache\"`, which saves nothing"),
        );
}

/// A cache has a derived `save`.
fn is_unstated(server: &Server<'_>) -> bool {
    let is_known = server.config.boolean(APPENDONLY).is_some() && server.config.save_points().is_some();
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
