//! Detects a `databases` or `cluster-databases` count so high that the empty databases waste memory, CPU or startup
//! time.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::{Deployment, EffectiveConfig, Model};
use cachewright_servers::catalog::{Engine, Version};
use cachewright_servers::names::{CLUSTER_DATABASES, DATABASES};
use cachewright_servers::value::{Value, runtime_value};

use crate::nodes::{group_by_span, is_cluster_enabled};
use crate::rule;

rule!("many-databases", group: Settings, level: Warning, enabled: ByDefault, needs: Settings);

/// This many empty databases take 50 to 400 MB, or delay startup by seconds.
const THRESHOLD: i128 = 100_000;
/// The threshold for versions that allocate databases on first use. Scanning this many takes a tenth of a CPU.
const LAZY_ALLOCATION_THRESHOLD: i128 = 10_000_000;

/// The database count at or above which a directive is reported, and a note on the measured cost.
struct DatabaseLimit {
    name: &'static str,
    threshold: i128,
    note: &'static str,
}

fn limits(servers: &Deployment) -> [DatabaseLimit; 2] {
    // Valkey 9 creates a database when it is first used.
    let allocates_lazily =
        servers.target.engine == Engine::Valkey && servers.target.versions.first >= Version::new(9, 0, 0);
    let databases = if allocates_lazily {
        DatabaseLimit {
            name: DATABASES,
            threshold: LAZY_ALLOCATION_THRESHOLD,
            note: "each empty one takes 8 bytes, and the server keeps scanning all of them: ten million take a tenth of a CPU on an idle Valkey 9.1",
        }
    } else {
        DatabaseLimit {
            name: DATABASES,
            threshold: THRESHOLD,
            note: "each empty one takes 0.5 to 4 kB: a million take 0.5 GB on Redis 7.0, and 3.7 GB and a startup time of 12 seconds on Redis 8.0",
        }
    };
    let in_cluster = DatabaseLimit {
        name: CLUSTER_DATABASES,
        threshold: THRESHOLD,
        note: "the server scans all of them before it responds: a million take 26 seconds on Valkey 9.1",
    };
    [databases, in_cluster]
}

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for servers in model.servers_and_sentinels() {
        for limit in limits(servers) {
            diagnostics.append(check_database_count(servers, &limit));
        }
    }
}

/// Whether this rule reports the directive `name` when it is set to `number`. Lets other rules avoid a duplicate.
pub(super) fn reports_database_count(servers: &Deployment, name: &str, number: i128) -> bool {
    // `cluster-databases` means nothing outside a cluster, and some versions force `databases` to 1 in a cluster.
    let effective =
        runtime_value(name, &Value::Integer(number), is_cluster_enabled(servers), &servers.target);
    let ignored = name == CLUSTER_DATABASES && !is_cluster_enabled(servers);
    let threshold = limits(servers).into_iter().find(|limit| limit.name == name).map(|limit| limit.threshold);
    !ignored && effective == Value::Integer(number) && threshold.is_some_and(|threshold| number >= threshold)
}

/// Reports one finding per spec line that sets the count.
fn check_database_count(servers: &Deployment, limit: &DatabaseLimit) -> Diagnostics {
    let mut diagnostics = Diagnostics::default();
    for (span, nodes) in group_by_span(servers, |server| violation_span(server, limit.name)) {
        let Some(number) = nodes.first().and_then(|server| server.configured_integer(limit.name)) else {
            continue;
        };
        let title =
            format!("`{}` of {servers} is {number}, and even empty databases have a cost", limit.name);
        diagnostics.push(
            Diagnostic::new(RULE, span, title)
                .help("lower it to the number of databases that you use")
                .note(limit.note)
                .owned_by(servers.owner()),
        );
    }
    diagnostics
}

fn violation_span(server: &EffectiveConfig<'_>, name: &str) -> Option<Span> {
    let number = server.configured_integer(name)?;
    reports_database_count(server.deployment, name, number).then(|| server.setting_or_node_span(name))
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    fn check_topology(engine: &str, version: &str, topology: &str, config: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
             [{engine}.s]\nversion = \"{version}\"\n{topology}\nhosts = [\"a\"]\n[{engine}.s.config]\n{config}\n"
        ))
    }

    const STANDALONE: &str = "topology = \"standalone\"";
    const CLUSTER: &str = "topology = \"cluster\"\nshards = 3\nsurvives = \"nothing\"";

    #[test]
    fn counts_below_the_threshold_are_not_reported() {
        let none: [&str; 0] = [];
        assert_eq!(check_topology("redis", "7.0", STANDALONE, "databases = 99_999"), none);
        assert_eq!(check_topology("redis", "7.0", STANDALONE, "databases = 100_000"), ["many-databases"]);
        assert_eq!(check_topology("valkey", "8.1", STANDALONE, "databases = 100_000"), ["many-databases"]);
        assert_eq!(check_topology("valkey", "9.1", STANDALONE, "databases = 1_000_000"), none);
        assert_eq!(
            check_topology("valkey", "9.1", STANDALONE, "databases = 2_147_483_647"),
            ["many-databases"]
        );
    }

    #[test]
    fn clusters_use_cluster_databases() {
        assert_eq!(
            check_topology("valkey", "9.1", CLUSTER, "cluster-databases = 100_000"),
            ["many-databases"]
        );
        let no_effect = ["ineffective-setting"];
        assert_eq!(check_topology("valkey", "9.1", STANDALONE, "cluster-databases = 100_000"), no_effect);
        // In cluster mode, this version forces `databases` to 1.
        assert_eq!(check_topology("redis", "8.0", CLUSTER, "databases = 1_000_000"), no_effect);
    }
}
