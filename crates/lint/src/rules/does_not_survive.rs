//! Detects deployments that do not survive the host or zone failure that `survives` declares, by simulating each one.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Spanned, builtin, pluralize};
use cachewright_model::failover::{MIN_PRIMARIES, can_be_primary, can_be_promoted};
use cachewright_model::spec::Survives;
use cachewright_model::{Deployment, Model, Monitor, Node, Shard, Topology};

use crate::failover::{
    FailureDomain, ReplicationGroupsByHost, failure_domains, majority, min_replicas_to_write,
};
use crate::nodes::sentinel_set;
use crate::rule;

rule!(builtin::DOES_NOT_SURVIVE);

/// Why a failure is not survived, and what would help.
struct Outage {
    reason: String,
    help: String,
}

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers() {
        diagnostics.extend(check_deployment(model, deployment));
    }
}

/// Whether this rule reports the deployment. Other rules use it to avoid reporting the same cause again.
pub(super) fn is_violated(model: &Model, deployment: &Deployment) -> bool {
    check_deployment(model, deployment).is_some()
}

fn check_deployment(model: &Model, deployment: &Deployment) -> Option<Diagnostic> {
    let survives = deployment.spec.survives.filter(|survives| survives.value != Survives::Nothing)?;
    if deployment.all_nodes_resolved { simulate_failures(model, deployment, survives) } else { None }
}

fn simulate_failures(
    model: &Model,
    deployment: &Deployment,
    survives: Spanned<Survives>,
) -> Option<Diagnostic> {
    let name = &deployment.name.value;
    let kind = survives.value.name();
    let no_failover = match &deployment.topology {
        Topology::Standalone => Some("standalone servers have no replicas"),
        Topology::Replicated { .. } => Some("without Sentinel, failover is manual"),
        // `too-few-masters` reports this.
        Topology::Cluster { shards } if shards.len() < MIN_PRIMARIES => return None,
        Topology::Sentinel { .. } | Topology::Cluster { .. } => None,
    };
    if let Some(reason) = no_failover {
        let title = format!("`{name}` does not survive the failure of a {kind}: {reason}");
        let help = "use `topology = \"sentinel\"` or `\"cluster\"`, or write `survives = \"nothing\"`";
        return Some(Diagnostic::new(RULE, survives.span, title).help(help).owned_by(name));
    }
    let groups = ReplicationGroupsByHost::new(deployment);
    let outages: Vec<(FailureDomain<'_>, Outage)> = failure_domains(model, deployment, survives.value)
        .into_iter()
        .filter_map(|domain| find_outage(model, deployment, &groups, &domain).map(|outage| (domain, outage)))
        .collect();
    let ((domain, outage), rest) = outages.split_first()?;
    let title = format!("`{name}` does not survive {}: {}", domain.describe_failure(), outage.reason);
    let mut diagnostic = Diagnostic::new(RULE, survives.span, title).help(&outage.help);
    for (reason, domains) in group_by_reason(rest) {
        let suffix = if reason == outage.reason { String::new() } else { format!(": {reason}") };
        diagnostic = diagnostic
            .note(format!("it does not survive the failure of {} either{suffix}", domains.join(" or ")));
    }
    Some(diagnostic.owned_by(name))
}

/// Groups the names of failure domains by the reason of their outage, in order of appearance.
fn group_by_reason<'b>(outages: &'b [(FailureDomain<'_>, Outage)]) -> Vec<(&'b str, Vec<String>)> {
    let mut reasons: Vec<(&str, Vec<String>)> = Vec::new();
    for (domain, outage) in outages {
        match reasons.iter_mut().find(|(reason, _)| *reason == outage.reason) {
            Some((_, domains)) => domains.push(domain.to_string()),
            None => reasons.push((&outage.reason, vec![domain.to_string()])),
        }
    }
    reasons
}

fn find_outage(
    model: &Model,
    deployment: &Deployment,
    groups: &ReplicationGroupsByHost<'_>,
    domain: &FailureDomain<'_>,
) -> Option<Outage> {
    let outage = groups
        .affected_by(domain)
        .find_map(|(index, group)| shard_outage(model, deployment, domain, index, group));
    match &deployment.topology {
        Topology::Sentinel { monitor, .. } => {
            let set = sentinel_set(model, &monitor.sentinel_set)?;
            // The quorum is not reached even without a failure, which `impossible-quorum` reports.
            if !super::impossible_quorum::is_quorum_reachable(monitor, set) {
                return None;
            }
            outage.or_else(|| sentinel_quorum_lost(deployment, monitor, set, domain))
        }
        Topology::Cluster { shards } => outage.or_else(|| cluster_majority_lost(shards, groups, domain)),
        Topology::Standalone | Topology::Replicated { .. } => None,
    }
}

/// No node of a shard is left to take over, or too few are left to accept writes.
fn shard_outage(
    model: &Model,
    deployment: &Deployment,
    domain: &FailureDomain<'_>,
    index: usize,
    (primary, replicas): &(usize, Vec<usize>),
) -> Option<Outage> {
    let nodes = || std::iter::once(primary).chain(replicas).filter_map(|node| deployment.nodes.get(*node));
    let survivors: Vec<&Node> = nodes().filter(|node| !domain.contains(node)).collect();
    let shard = match deployment.topology {
        Topology::Cluster { .. } => format!("shard {} of ", index + 1),
        _ => String::new(),
    };
    let subject = format!("{shard}`{}`", deployment.name.value);
    let machines: BTreeSet<&str> = nodes().map(|node| model.machine_address(node.host)).collect();
    if survivors.is_empty() && !replicas.is_empty() && machines.len() == 1 {
        // `replica-placement` already reports replicas on the machine of their primary.
        return None;
    }
    if survivors.is_empty() {
        return Some(Outage {
            reason: format!("all nodes of {subject} run there"),
            help: "add a replica elsewhere".to_owned(),
        });
    }
    // A surviving primary keeps its role; otherwise a replica is promoted.
    let surviving_primary = deployment.nodes.get(*primary).filter(|node| !domain.contains(node));
    let primaries: Vec<&Node> = match surviving_primary {
        Some(surviving_primary) => vec![surviving_primary],
        None => survivors.iter().copied().filter(|node| can_be_promoted(deployment, node)).collect(),
    };
    if primaries.is_empty() {
        return Some(Outage {
            reason: format!("no node is left that can take over {subject}"),
            help: match deployment.topology {
                Topology::Cluster { .. } => "remove `cluster-replica-no-failover` from a node elsewhere",
                _ => "give a node elsewhere a `replica-priority` above 0",
            }
            .to_owned(),
        });
    }

    // Any of the candidates may be promoted, so the strictest setting counts.
    let required_by = |node: &&Node| min_replicas_to_write(&deployment.config_for(node));
    let required = primaries.iter().filter_map(required_by).max()?;
    let replica_count = survivors.len() - 1;
    if required <= i128::try_from(replica_count).unwrap_or(i128::MAX) {
        return None;
    }
    Some(Outage {
        reason: format!(
            "`min-replicas-to-write` is {required}, but {subject} has {} left",
            pluralize(replica_count, "replica")
        ),
        help: "add replicas elsewhere, or lower `min-replicas-to-write`".to_owned(),
    })
}

/// Too few sentinels are left to agree or to elect a leader.
fn sentinel_quorum_lost(
    deployment: &Deployment,
    monitor: &Monitor,
    sentinels: &Deployment,
    domain: &FailureDomain<'_>,
) -> Option<Outage> {
    // Sentinels are only needed if the failure can take down the primary.
    if !deployment.nodes.iter().any(|node| domain.contains(node) && can_be_primary(deployment, node)) {
        return None;
    }
    let all = sentinels.nodes.len();
    let survivors = sentinels.nodes.iter().filter(|sentinel| !domain.contains(sentinel)).count();
    let majority = majority(all);
    let quorum = usize::try_from(monitor.quorum.value).unwrap_or(usize::MAX);
    let needed = if survivors < majority {
        format!("a failover needs {majority}")
    } else if survivors < quorum {
        format!("the quorum is {quorum}")
    } else {
        return None;
    };
    let are = if survivors == 1 { "is" } else { "are" };
    Some(Outage {
        reason: format!("{survivors} of {all} sentinels {are} left, but {needed}"),
        help: if survivors < majority {
            format!(
                "spread the sentinels of `{}` so that no failure takes half of them",
                sentinels.name.value
            )
        } else {
            format!("lower the quorum to {majority}, or spread the sentinels over more hosts or zones")
        },
    })
}

/// Too few primaries of a cluster are left to elect a new one.
fn cluster_majority_lost(
    shards: &[Shard],
    groups: &ReplicationGroupsByHost<'_>,
    domain: &FailureDomain<'_>,
) -> Option<Outage> {
    let left = shards.len() - groups.primaries_in(domain);
    let majority = majority(shards.len());
    if left >= majority {
        return None;
    }
    let are = if left == 1 { "is" } else { "are" };
    Some(Outage {
        reason: format!(
            "{left} of {} primaries {are} left, but electing a new one takes {majority}",
            shards.len()
        ),
        help: "spread the primaries over at least three hosts or zones".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use crate::testing::diagnose;

    const ZONES: &str = "[hosts]\na = { address = \"127.0.0.1\", zone = \"x\" }\nb = { address = \"127.0.0.2\", zone = \"y\" }\n\
        c = { address = \"127.0.0.3\", zone = \"z\" }\n";

    fn titles(hosts: &str, rest: &str) -> Vec<String> {
        let text = format!("format = 1\nname = \"x\"\n{hosts}{rest}");
        diagnose(&text)
            .into_iter()
            .map(|diagnostic| format!("{}: {}", diagnostic.rule.name, diagnostic.title))
            .collect()
    }

    fn sentinel(hosts: &str, sentinels: &str, rest: &str) -> Vec<String> {
        titles(
            hosts,
            &format!(
                "[sentinels.m]\nversion = \"7.2\"\nhosts = {sentinels}\n\
                 [redis.s]\nversion = \"7.2\"\ntopology = \"sentinel\"\ninitial-primary = \"a\"\nreplicas = [\"b\", \"c\"]\n\
                 sentinel = {{ set = \"m\", quorum = 2 }}\nsurvives = \"host\"\n{rest}"
            ),
        )
    }

    const THREE: &str = "[\"a\", \"b\", \"c\"]";

    #[test]
    fn three_sentinels_on_three_hosts_survive_a_host_failure() {
        let none: [&str; 0] = [];
        assert_eq!(sentinel(ZONES, THREE, ""), none);
    }

    #[test]
    fn two_of_three_sentinels_on_one_host_are_reported() {
        let found = sentinel(ZONES, "[\"a\", \"a\", \"c\"]", "");
        assert_eq!(
            found,
            [
                "does-not-survive: `s` does not survive the failure of the host `a`: 1 of 3 sentinels is left, \
              but a failover needs 2"
            ]
        );
    }

    #[test]
    fn replicas_that_cannot_be_promoted_do_not_count() {
        let none = "[redis.s.nodes.b.config]\nreplica-priority = 0\n[redis.s.nodes.c.config]\nreplica-priority = 0\n";
        let found = sentinel(ZONES, THREE, none);
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].contains("no node is left that can take over `s`"), "{found:?}");
    }

    #[test]
    fn enough_replicas_must_be_left_for_writes() {
        assert!(sentinel(ZONES, THREE, "config = { min-replicas-to-write = 1 }\n").is_empty());
        let found = sentinel(ZONES, THREE, "config = { min-replicas-to-write = 2 }\n");
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].contains("`min-replicas-to-write` is 2"), "{found:?}");
    }

    #[test]
    fn a_cluster_in_two_zones_does_not_survive_a_zone_failure() {
        let cluster = |survives| {
            format!(
                "[redis.c]\nversion = \"7.2\"\ntopology = \"cluster\"\nhosts = {THREE}\nshards = 3\nreplicas = 1\nsurvives = \"{survives}\"\n"
            )
        };
        assert!(titles(ZONES, &cluster("zone")).is_empty(), "{:?}", titles(ZONES, &cluster("zone")));
        let two = ZONES.replace("\"y\"", "\"x\"");
        assert!(titles(&two, &cluster("host")).is_empty());
        let found = titles(&two, &cluster("zone"));
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].contains("the zone `x`"), "{found:?}");
    }

    #[test]
    fn a_primary_stays_even_if_it_could_not_be_promoted() {
        let cluster = |node: &str| {
            titles(
                ZONES,
                &format!(
                    "[redis.c]\nversion = \"7.2\"\ntopology = \"cluster\"\nhosts = {THREE}\nshards = 3\nreplicas = 1\n\
                     survives = \"host\"\nnodes.{node}.config.cluster-replica-no-failover = true\n"
                ),
            )
        };
        // It survives the first failure. Only the next one finds no replica to promote.
        let found = cluster("a-6379");
        assert!(matches!(&found[..], [only] if only.starts_with("no-promotable-replica")), "{found:?}");
        let found = cluster("a-6380");
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].contains("no node is left that can take over shard"), "{found:?}");
    }

    #[test]
    fn each_failure_is_named_with_its_reason() {
        let text = format!(
            "format = 1\nname = \"x\"\n{ZONES}[sentinels.m]\nversion = \"7.2\"\nhosts = [\"b\", \"b\", \"c\"]\n\
             [redis.s]\nversion = \"7.2\"\ntopology = \"sentinel\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\n\
             sentinel = {{ set = \"m\", quorum = 2 }}\nsurvives = \"host\"\nnodes.b.config.replica-priority = 0\n"
        );
        let first_violation = |text: &str| {
            let found = diagnose(text).into_iter().find(|found| found.rule == super::RULE);
            found.unwrap()
        };
        let found = first_violation(&text);
        assert!(found.title.ends_with("`a`: no node is left that can take over `s`"), "{found:?}");
        assert_eq!(found.notes, [""; 0], "losing a replica that is never promoted costs nothing: {found:?}");
        let found =
            first_violation(&text.replace("priority = 0", "priority = 0\nconfig.min-replicas-to-write = 1"));
        assert_eq!(
            found.notes,
            [
                "it does not survive the failure of the host `b` either: `min-replicas-to-write` is 1, but `s` has 0 replicas left"
            ]
        );
    }
}
