//! The rule `maxmemory-too-small`.

use crate::check::footprint::shards;
use crate::check::nodes::matching_nodes;
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::{Deployment, Model, Running, Servers};
use crate::servers::value::rounded;

rule!("maxmemory-too-small", group: Memory, level: Error, enabled: ByDefault, needs: Settings);

/// The least that an empty server uses: 787 kB on Redis 8.0.6, more on all others that were measured.
const EMPTY: u64 = 700 << 10;

/// The same in a cluster: 1.47 MB on Redis 6.2.14, more on all others.
const EMPTY_IN_CLUSTER: u64 = 1400 << 10;

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        let servers = Servers::of_deployment(deployment);
        if matching_nodes(servers, |running| lacking(running, true).is_some()).is_empty() {
            continue;
        }
        let mut reported: Vec<Span> = Vec::new();
        for shard in shards(deployment) {
            for running in shard.iter().map(|node| servers.on(node)) {
                let place = running.place_or_node("maxmemory");
                if reported.contains(&place) {
                    continue;
                }
                if let Some(finding) = too_small(deployment, &running, shard.len() > 1) {
                    reported.push(place);
                    findings.push(finding);
                }
            }
        }
    }
}

/// A limit that leaves no room for data, and what the server uses without any.
struct Lacking {
    limit: u64,
    /// The server itself.
    empty: u64,
    /// The replication backlog.
    backlog: u64,
}

fn lacking(running: &Running<'_>, has_peers: bool) -> Option<Lacking> {
    let limit = running.bytes("maxmemory").filter(|bytes| *bytes > 0)?;
    let empty = if running.servers.in_cluster() { EMPTY_IN_CLUSTER } else { EMPTY };
    let backlog = running.bytes("repl-backlog-size").filter(|_| has_peers).unwrap_or(0);
    (limit < empty.saturating_add(backlog)).then_some(Lacking { limit, empty, backlog })
}

fn too_small(deployment: &Deployment, running: &Running<'_>, has_peers: bool) -> Option<Diagnostic> {
    let Lacking { limit, empty, backlog } = lacking(running, has_peers)?;
    let needed = empty.saturating_add(backlog);
    let name = &deployment.name.value;
    let place = running.place_or_node("maxmemory");
    let without_key = if limit < empty {
        "an empty server uses more".to_owned()
    } else {
        format!("the replication backlog takes {} and the server itself the rest", rounded(backlog))
    };
    let title = format!("`maxmemory` of `{name}` is {}, but {without_key}", in_bytes(limit));
    let mut finding = Diagnostic::new(RULE, place, title);
    let set = running.place("repl-backlog-size");
    if let Some(set) = set.filter(|_| limit >= empty) {
        finding = finding.related(set, "the backlog");
    }
    finding = match limit {
        ..=1024 => finding.help(format!("add the unit, such as `\"{limit}gb\"`: a bare number means bytes")),
        _ => finding.help(format!("write more than the {} that an empty server uses", rounded(needed))),
    };
    Some(
        finding
            .note("every write fails with \"OOM command not allowed when used memory > 'maxmemory'\"")
            .of(name),
    )
}

/// A size with its unit, or in bytes if it is below 1 kB.
fn in_bytes(bytes: u64) -> String {
    if bytes < 1024 { format!("{bytes} bytes") } else { rounded(bytes) }
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    const NONE: [&str; 0] = [];
    const FOUND: [&str; 1] = ["maxmemory-too-small"];

    fn codes(target: &str, topology: &str, config: &str) -> Vec<&'static str> {
        let hosts = ["a", "b", "c"].into_iter().enumerate();
        let used = hosts.filter(|(_, name)| topology.contains(&format!("\"{name}\"")));
        let hosts: Vec<String> =
            used.map(|(at, name)| format!("{name} = {{ address = \"127.0.0.{}\" }}", at + 1)).collect();
        let hosts = hosts.join("\n");
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\n{hosts}\n{target}\n{topology}\nconfig = {{ {config} }}\n"
        ))
    }

    const REDIS: &str = "[redis.s]\nversion = \"7.2\"";
    const VALKEY: &str = "[valkey.s]\nversion = \"8.1\"";
    const ALONE: &str = "topology = \"standalone\"\nhosts = [\"a\"]";
    const PAIR: &str = "topology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]";
    const CLUSTER: &str = "topology = \"cluster\"\nhosts = [\"a\", \"b\", \"c\"]\nshards = 3";

    #[test]
    fn an_empty_server_needs_memory() {
        assert_eq!(codes(REDIS, ALONE, "maxmemory = 4"), FOUND);
        assert_eq!(codes(REDIS, ALONE, "maxmemory = \"699kb\""), FOUND);
        assert_eq!(codes(REDIS, ALONE, "maxmemory = \"700kb\""), NONE);
        assert_eq!(codes(REDIS, CLUSTER, "maxmemory = \"1mb\""), FOUND);
        assert_eq!(codes(REDIS, CLUSTER, "maxmemory = \"2mb\""), NONE);
        assert_eq!(codes(REDIS, ALONE, "maxmemory = 0"), NONE);
    }

    #[test]
    fn the_backlog_counts_if_there_are_replicas() {
        assert_eq!(codes(REDIS, PAIR, "maxmemory = \"1mb\""), FOUND);
        assert_eq!(codes(REDIS, PAIR, "maxmemory = \"2mb\""), NONE);
        assert_eq!(codes(VALKEY, PAIR, "maxmemory = \"10mb\""), FOUND);
        assert_eq!(codes(VALKEY, ALONE, "maxmemory = \"10mb\""), NONE);
        assert_eq!(codes(REDIS, PAIR, "maxmemory = \"64mb\", repl-backlog-size = \"64mb\""), FOUND);
    }
}
