//! The rule `many-databases`.

use crate::check::nodes::group_by_span;
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::{Model, Running, Servers};
use crate::servers::catalog::{Engine, Version};
use crate::servers::value::{Value, runtime_value};

rule!("many-databases", group: Settings, level: Warning, enabled: ByDefault, needs: Settings);

/// The number from which a directive's databases are reported, and the note about their cost.
struct Cost {
    name: &'static str,
    from: i128,
    note: &'static str,
}

fn costs(servers: &Servers<'_>) -> [Cost; 2] {
    // Valkey 9 creates a database when it is first used.
    let at_first_use =
        servers.target.engine == Engine::Valkey && servers.target.versions.first >= Version::new(9, 0, 0);
    let databases = if at_first_use {
        Cost {
            name: "databases",
            from: 10_000_000,
            note: "each empty one takes 8 bytes, and the server keeps scanning all of them: ten million take a tenth of a CPU on an idle Valkey 9.1",
        }
    } else {
        Cost {
            name: "databases",
            from: 100_000,
            note: "each empty one takes 0.5 to 4 kB: a million take 0.5 GB on Redis 7.0, and 3.7 GB and a startup time of 12 seconds on Redis 8.0",
        }
    };
    let in_cluster = Cost {
        name: "cluster-databases",
        from: 100_000,
        note: "the server scans all of them before it responds: a million take 26 seconds on Valkey 9.1",
    };
    [databases, in_cluster]
}

fn check(model: &Model, findings: &mut Diagnostics) {
    for servers in Servers::all(model) {
        for cost in costs(&servers) {
            findings.append(too_many(&servers, &cost));
        }
    }
}

/// Whether this rule reports a number of databases.
pub(super) fn is_reported(servers: &Servers<'_>, name: &str, number: i128) -> bool {
    // `cluster-databases` means nothing outside a cluster, and `databases` is 1 in some.
    let taken = runtime_value(name, &Value::Integer(number), servers.in_cluster(), servers.target);
    let ignored = name == "cluster-databases" && !servers.in_cluster();
    let from = costs(servers).into_iter().find(|cost| cost.name == name).map(|cost| cost.from);
    !ignored && taken == Value::Integer(number) && from.is_some_and(|from| number >= from)
}

/// One finding for each place where the number is set.
fn too_many(servers: &Servers<'_>, cost: &Cost) -> Diagnostics {
    let mut findings = Diagnostics::default();
    let many = |running: &Running<'_>| {
        let number = running.integer(cost.name)?;
        is_reported(servers, cost.name, number).then(|| running.place_or_node(cost.name))
    };
    for (place, nodes) in group_by_span(*servers, many) {
        let Some(number) = nodes.first().and_then(|running| running.integer(cost.name)) else { continue };
        let title = format!("`{}` of {servers} is {number}, and even empty databases have a cost", cost.name);
        findings.push(
            Diagnostic::new(RULE, place, title)
                .help("write as many as you use")
                .note(cost.note)
                .of(servers.owner()),
        );
    }
    findings
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    fn codes(engine: &str, version: &str, topology: &str, config: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
             [{engine}.s]\nversion = \"{version}\"\n{topology}\nhosts = [\"a\"]\n[{engine}.s.config]\n{config}\n"
        ))
    }

    const ALONE: &str = "topology = \"standalone\"";
    const CLUSTER: &str = "topology = \"cluster\"\nshards = 3\nsurvives = \"nothing\"";

    #[test]
    fn cheap_numbers_are_not_reported() {
        let none: [&str; 0] = [];
        assert_eq!(codes("redis", "7.0", ALONE, "databases = 99_999"), none);
        assert_eq!(codes("redis", "7.0", ALONE, "databases = 100_000"), ["many-databases"]);
        assert_eq!(codes("valkey", "8.1", ALONE, "databases = 100_000"), ["many-databases"]);
        assert_eq!(codes("valkey", "9.1", ALONE, "databases = 1_000_000"), none);
        assert_eq!(codes("valkey", "9.1", ALONE, "databases = 2_147_483_647"), ["many-databases"]);
    }

    #[test]
    fn clusters_have_their_own_number() {
        assert_eq!(codes("valkey", "9.1", CLUSTER, "cluster-databases = 100_000"), ["many-databases"]);
        let no_effect = ["ineffective-setting"];
        assert_eq!(codes("valkey", "9.1", ALONE, "cluster-databases = 100_000"), no_effect);
        // In a cluster it is always 1.
        assert_eq!(codes("redis", "8.0", CLUSTER, "databases = 1_000_000"), no_effect);
    }
}
