//! Detects cluster settings outside a cluster, and settings that a cluster ignores.

use cachewright_diagnostic::{Help, Suggestion};
use cachewright_model::{ConfigValue, Doubt, Origin, ServerSet, Setting};
use cachewright_servers::catalog::{DirectiveGroup, SettingOwner};
use cachewright_servers::names::{
    CLUSTER_DATABASES, CLUSTER_ENABLED, CLUSTER_REPLICA_NO_FAILOVER, DATABASES, REPLICA_PRIORITY,
};
use cachewright_servers::value::Value;

use crate::nodes::is_cluster_enabled;
use crate::{Context, checks, rule};

rule!("ineffective-setting", group: Topology, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    if set.is_unknown(&[CLUSTER_ENABLED]) {
        return;
    }
    let Some(first) = set.nodes.first() else { return };
    let per_node = set.nodes.iter().flat_map(|node| node.config.settings.own.list());
    for setting in set.shared_settings.list().chain(per_node) {
        // Only lines written for this deployment count. A profile may also serve deployments that need the setting.
        let (Origin::Deployment(span)
        | Origin::Node(span)
        | Origin::Written(Some(span))
        | Origin::Running(span)) = setting.origin
        else {
            continue;
        };
        // Specs based on a packaged redis.conf are full of lines that only repeat the default.
        if first.config.is_default(setting) || set.doubts.about(&setting.name) == Some(Doubt::Unread) {
            continue;
        }
        let Some(no_effect) = check_setting(set, setting) else { continue };
        let title = format!("`{}` has no effect in {set}: {}", setting.name, no_effect.reason);
        let mut diagnostic = cx.finding(span, title);
        if let Some(note) = no_effect.note {
            diagnostic = diagnostic.note(note);
        }
        diagnostic = match no_effect.help {
            Some(help) => diagnostic.help(help),
            None => diagnostic.help("remove it").fix_by_removing(span),
        };
        if let Some(topology) = set.topology_span {
            diagnostic = diagnostic.related(topology, "the topology is set here");
        }
        cx.report(diagnostic);
    }
}

/// Why a setting has no effect, and what to do instead.
struct NoEffect {
    reason: &'static str,
    /// `None` if the line can simply be removed.
    help: Option<Help>,
    note: Option<&'static str>,
}

/// Why the setting does nothing in this topology. `None` if it takes effect.
fn check_setting(servers: &ServerSet, setting: &Setting) -> Option<NoEffect> {
    let directive = setting.directive?;
    if !is_cluster_enabled(servers) {
        // `SettingOwner::Operator` marks the settings that the user chooses, as opposed to those that cachewright
        // derives.
        let is_cluster_setting =
            directive.group == DirectiveGroup::Cluster && directive.owner == SettingOwner::Operator;
        if !is_cluster_setting || directive.name == CLUSTER_ENABLED {
            return None;
        }
        let help = match directive.name {
            CLUSTER_REPLICA_NO_FAILOVER => {
                Some(Help::new("use the setting that Sentinel reads", Suggestion::set(REPLICA_PRIORITY, 0)))
            }
            CLUSTER_DATABASES => Some("write `databases` instead".into()),
            _ => None,
        };
        return Some(NoEffect { reason: "it is not a cluster", help, note: None });
    }
    match directive.name {
        REPLICA_PRIORITY => Some(NoEffect {
            reason: "only Sentinel reads it",
            help: Some(Help::new(
                "remove it, or keep the node from being promoted",
                Suggestion::set(CLUSTER_REPLICA_NO_FAILOVER, true),
            )),
            note: Some("a cluster promotes the replica with the newest data, even one with priority 0"),
        }),
        DATABASES => check_databases(servers, setting),
        _ => None,
    }
}

fn check_databases(servers: &ServerSet, setting: &Setting) -> Option<NoEffect> {
    let ConfigValue::Known(Value::Integer(number)) = setting.value else { return None };
    if number <= 1 {
        return None;
    }
    Some(if servers.target.has_directive(CLUSTER_DATABASES) {
        NoEffect {
            reason: "in a cluster, `cluster-databases` sets the number, by default 1",
            help: Some("write `cluster-databases`, or remove it".into()),
            note: Some("by default, SELECT 1 is refused: \"DB index is out of range\""),
        }
    } else {
        NoEffect {
            reason: "a cluster has one database",
            help: None,
            note: Some("SELECT 1 is refused: \"SELECT is not allowed in cluster mode\""),
        }
    })
}

#[cfg(test)]
mod tests {
    use crate::testing::{check_standalone, rule_names};

    fn cluster(engine: &str, version: &str, config: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[{engine}.s]\nversion = \"{version}\"\n\
             topology = \"cluster\"\nshards = 3\nsurvives = \"nothing\"\nhosts = [\"a\"]\n{config}\n"
        ))
    }

    fn standalone(config: &str) -> Vec<&'static str> {
        check_standalone("redis", "7.2", config)
    }

    const NONE: [&str; 0] = [];
    const FOUND: [&str; 1] = ["ineffective-setting"];

    #[test]
    fn a_cluster_has_one_database_in_every_version() {
        for (engine, version) in [("redis", "6.0"), ("redis", "8.0"), ("valkey", "8.1"), ("valkey", "9.1")] {
            assert_eq!(cluster(engine, version, "config.databases = 4"), FOUND, "{engine} {version}");
            assert_eq!(cluster(engine, version, "config.databases = 16"), NONE, "{engine} {version}");
            assert_eq!(cluster(engine, version, "config.databases = 1"), NONE, "{engine} {version}");
        }
        assert_eq!(cluster("valkey", "9.1", "config.cluster-databases = 16"), NONE);
    }

    #[test]
    fn each_setting_needs_its_topology() {
        assert_eq!(cluster("redis", "7.2", "config.replica-priority = 0"), FOUND);
        assert_eq!(standalone("config.replica-priority = 0"), NONE);
        assert_eq!(standalone("config.cluster-node-timeout = 5000"), FOUND);
        assert_eq!(
            standalone("config.cluster-node-timeout = 5000\nconfig.cluster-enabled = { override = true }"),
            NONE
        );
        assert_eq!(standalone("nodes.a.config.cluster-migration-barrier = 2"), FOUND);
    }

    #[test]
    fn settings_in_profiles_are_ignored() {
        let profile = "profiles = [\"p\"]\n[profiles.p.config]\ncluster-node-timeout = 5000";
        assert_eq!(standalone(profile), NONE);
    }
}
