//! Detects a host or zone that holds so many sentinels or cluster primaries that its failure leaves no majority for a
//! failover.
//!
//! A *failure domain* (or *place*) is one machine or one zone, and `kind` says which. This rule is mainly for
//! deployments that do not declare `survives`. For those that do, it only reports what `does-not-survive` does not see:
//! a cluster of pods, and sentinels that fail without any server.

use cachewright_diagnostic::{Diagnostic, Fact, Span};
use cachewright_model::access::{Reachability, address_reachability};
use cachewright_model::failover::{
    ConfiguredSet, Failover, FailureDomain, MIN_PRIMARIES, ObstacleKind, can_be_primary, failure_domains,
    majority,
};
use cachewright_model::spec::Survives;
use cachewright_model::{Fleet, ServerSet, Topology};

use crate::fault_tolerance::{
    FaultTolerance, MIN_SENTINELS, ReplicationGroupsByHost, fault_tolerance, help_to_spread_primaries,
    sentinel_hosts_span,
};
use crate::{Context, checks, rule};

rule!("majority-in-one-place", group: Topology, level: Warning, enabled: ByDefault, needs: Roles);
checks!(Servers(check));

fn check(cx: &Context<'_>, deployment: &ServerSet) {
    if !is_placement_known(cx.fleet, deployment) {
        return;
    }
    cx.report_all(check_deployment(cx, deployment));
}

/// Whether the input shows which machine each node runs on.
fn is_placement_known(fleet: &Fleet<'_>, deployment: &ServerSet) -> bool {
    if fleet.knowledge.known.has(Fact::Hosts) {
        return deployment.all_nodes_resolved;
    }
    // Without declared hosts, the addresses have to show the machines. Some servers may then be missing from the input:
    // only the sentinels have to be complete.
    deployment.nodes.len() > 1 && deployment.nodes.iter().all(|node| fleet.is_host_known(node))
}

/// Reports the first host or zone whose failure leaves no majority. Hosts come first, because they are more specific.
fn check_deployment(cx: &Context<'_>, deployment: &ServerSet) -> Option<Diagnostic> {
    let tolerance = fault_tolerance(deployment);
    if tolerance == FaultTolerance::Nothing {
        return None;
    }
    if deployment.in_cluster() && deployment.platform.has_pods() {
        return check_scheduled_cluster(cx, deployment);
    }
    let mut kinds = vec![Survives::Host];
    // A deployment that declares `survives` has already said whether zones matter.
    if tolerance == FaultTolerance::Undeclared {
        kinds.push(Survives::Zone);
    }
    kinds.into_iter().find_map(|kind| {
        let diagnostic = check_domains(cx, deployment, kind, tolerance)?;
        Some(suggest_lower_survives(diagnostic, kind))
    })
}

/// Simulates the failure of each host or each zone, depending on `kind`, and reports the first that leaves no majority.
fn check_domains(
    cx: &Context<'_>,
    deployment: &ServerSet,
    kind: Survives,
    tolerance: FaultTolerance,
) -> Option<Diagnostic> {
    let domains = failure_domains(cx.fleet, deployment, kind);
    match &deployment.topology {
        Topology::Sentinel { monitor, .. } => {
            let sentinels = cx.fleet.whole_sentinel_set(&monitor.sentinel_set)?;
            domains
                .iter()
                .find_map(|domain| check_sentinels(cx, deployment, sentinels, domain, kind, tolerance))
        }
        // Clusters that declare `survives` are left to the rule `does-not-survive`.
        Topology::Cluster { .. } if tolerance == FaultTolerance::Undeclared => {
            let set = ConfiguredSet::new(cx.fleet, deployment);
            let groups = ReplicationGroupsByHost::new(deployment);
            domains.iter().find_map(|domain| {
                check_single_machine(cx, deployment, domain, kind)
                    .or_else(|| check_primaries(cx, deployment, &set, &groups, domain, kind, domains.len()))
            })
        }
        _ => None,
    }
}

/// Reports a cluster of pods that declares `survives`. The manifests keep the pods of a shard apart, but the scheduler
/// does not know which pods are primaries, and each rollout changes that.
fn check_scheduled_cluster(cx: &Context<'_>, deployment: &ServerSet) -> Option<Diagnostic> {
    let survives = deployment.intent.survives?;
    let name = &deployment.name.value;
    let kind = survives.value.name();
    let platform = deployment.platform.title();
    let title = format!(
        "on {platform}, most primaries of `{name}` can end up in one {kind}, whose failure stops the cluster"
    );
    let diagnostic = cx.finding(survives.span, title)
        .help("run `analyze` after each rollout and drain: it reports when this happens, and the failover that spreads the primaries again")
        .help("then allow this rule in `[lints]`; or use `topology = \"sentinel\"`, which meets `survives` without manual steps")
        .note(format!("each shard still has its data in another {kind}, where `failover` can promote it"));
    Some(diagnostic)
}

/// Reports a domain whose failure leaves less than a majority of the sentinels in `set`.
fn check_sentinels(
    cx: &Context<'_>,
    deployment: &ServerSet,
    set: &ServerSet,
    domain: &FailureDomain<'_>,
    kind: Survives,
    tolerance: FaultTolerance,
) -> Option<Diagnostic> {
    let total = set.nodes.len();
    let count_in_domain = set.nodes.iter().filter(|sentinel| domain.contains(sentinel)).count();
    // `few-sentinels` reports a set that is too small to begin with.
    if total < MIN_SENTINELS || total - count_in_domain >= majority(total) {
        return None;
    }
    // A candidate is a server that is or can become the primary.
    let mut candidates = deployment.nodes.iter().filter(|node| can_be_primary(deployment, node));
    let candidate_in_domain = candidates.clone().find(|node| domain.contains(node));
    let has_candidate_elsewhere = candidates.any(|node| !domain.contains(node));
    let name = &deployment.name.value;
    let (title, note) = match candidate_in_domain {
        // The primary may fail together with the sentinels, and a replica elsewhere could have replaced it.
        Some(node) if has_candidate_elsewhere && tolerance == FaultTolerance::Undeclared => (
            format!(
                "{} takes down {count_in_domain} of {total} sentinels and `{}` of `{name}`, so there is no failover",
                domain.describe_failure(),
                node.id
            ),
            "without them, no replica elsewhere is promoted",
        ),
        // Only sentinels fail.
        None => (
            format!(
                "{} takes down {count_in_domain} of {total} sentinels, so `{name}` has no failover until they are back",
                domain.describe_failure()
            ),
            "the primary keeps working unless it fails too",
        ),
        // Either no node is left to promote, or `does-not-survive` checks the deployment.
        Some(_) => return None,
    };
    let diagnostic = cx
        .finding(sentinel_hosts_span(set), title)
        .help(format!("spread them over three {}s, so that no failure takes down half of them", kind.name()))
        .note(format!("a failover needs {} of {total} votes; {note}", majority(total)));
    Some(diagnostic)
}

/// Reports a cluster on a single machine, unless its loopback address marks it as a development or test setup.
fn check_single_machine(
    cx: &Context<'_>,
    deployment: &ServerSet,
    domain: &FailureDomain<'_>,
    kind: Survives,
) -> Option<Diagnostic> {
    let host = deployment.nodes.first()?.host;
    let is_single_machine =
        kind == Survives::Host && deployment.nodes.iter().all(|node| domain.contains(node));
    if !is_single_machine || address_reachability(cx.fleet.machine_address(host)) == Reachability::Host {
        return None;
    }
    let name = &deployment.name.value;
    let host = &cx.fleet.host(host).name.value;
    let title = format!("the whole cluster `{name}` is on `{host}` and fails with it");
    let diagnostic = cx
        .finding(hosts_span(deployment), title)
        .help("list three or more hosts, so that no failure takes down half of the primaries");
    Some(diagnostic)
}

fn hosts_span(deployment: &ServerSet) -> Span {
    deployment.listed_hosts.map_or(deployment.name.span, |hosts| hosts.span)
}

/// Reports a domain with so many cluster primaries that the others cannot elect a replacement. `places` is the
/// number of domains of this kind.
fn check_primaries(
    cx: &Context<'_>,
    deployment: &ServerSet,
    set: &ConfiguredSet<'_>,
    groups: &ReplicationGroupsByHost,
    domain: &FailureDomain<'_>,
    kind: Survives,
    places: usize,
) -> Option<Diagnostic> {
    let is_lost = |primary: &usize| deployment.nodes.get(*primary).is_some_and(|node| domain.contains(node));
    let lost: Vec<usize> =
        groups.affected_by(domain).map(|(_, (primary, _))| *primary).filter(is_lost).collect();
    // A large cluster has hundreds of hosts that leave a majority, and each simulation would ask all primaries.
    let primaries = deployment.primary_count();
    if primaries - lost.len() >= majority(primaries) {
        return None;
    }
    // All primaries in the domain have the same voters left, so the first election speaks for all.
    let mut failovers = lost.iter().map(|primary| set.failover_without(domain, *primary)).peekable();
    let ObstacleKind::TooFewVotes { needed, available, total } =
        failovers.peek()?.election.as_ref().err()?.obstacle()?.kind
    else {
        return None;
    };
    // The lost majority only matters if there is a replica that it could have promoted.
    let has_candidate = |failover: Failover| failover.successors.iter().any(|replica| !is_lost(replica));
    if total < MIN_PRIMARIES || !failovers.any(has_candidate) {
        return None;
    }
    let name = &deployment.name.value;
    let title = format!(
        "{} takes down {} of {total} primaries of `{name}`, so no replica elsewhere is promoted",
        domain.describe_failure(),
        total - available
    );
    let diagnostic = cx
        .finding(hosts_span(deployment), title)
        .help(help_to_spread_primaries(total, places, kind))
        .note(format!("a replica needs the votes of {needed} of {total} primaries"));
    Some(diagnostic)
}

fn suggest_lower_survives(diagnostic: Diagnostic, kind: Survives) -> Diagnostic {
    diagnostic.help_for_spec(match kind {
        Survives::Zone => {
            "or write `survives = \"host\"` if it does not need to survive the failure of a zone"
        }
        Survives::Host | Survives::Nothing => "or write `survives = \"nothing\"` if this is intended",
    })
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::diagnose;

    fn titles(spec: &str) -> Vec<String> {
        diagnose(spec)
            .iter()
            .map(|diagnostic| format!("{}: {}", diagnostic.rule.name, diagnostic.title))
            .collect()
    }

    /// The findings for the rule's passing example with the sentinels on `hosts`, its three hosts in `zones`, and the
    /// lines `more` added to the deployment.
    fn sentinels(hosts: &str, zones: [&str; 3], more: &str) -> Vec<String> {
        let spec = &Example::passing(super::RULE).spec;
        let mut spec =
            spec.replace("hosts = [\"cache-a\", \"cache-b\", \"cache-c\"]", &format!("hosts = {hosts}"));
        for (old, new) in ["a", "b", "c"].iter().zip(zones) {
            spec = spec.replace(&format!("zone = \"{old}\""), &format!("zone = \"{new}\""));
        }
        titles(&spec.replace("quorum = 2 }", &format!("quorum = 2 }}{more}")))
    }

    const THREE_HOSTS: &str = "[\"cache-a\", \"cache-b\", \"cache-c\"]";
    const TWO_ON_ONE_HOST: &str = "[\"cache-a\", \"cache-a\", \"cache-b\"]";
    const NONE: [&str; 0] = [];

    #[test]
    fn the_title_names_the_host_and_what_fails_with_it() {
        assert_eq!(
            sentinels(TWO_ON_ONE_HOST, ["a", "b", "c"], ""),
            [
                "majority-in-one-place: the failure of the host `cache-a` takes down 2 of 3 sentinels and `cache-a` of \
              `sessions`, so there is no failover"
            ]
        );
        assert_eq!(sentinels(TWO_ON_ONE_HOST, ["a", "b", "c"], "\nsurvives = \"nothing\""), NONE);
        let with_survives = sentinels(TWO_ON_ONE_HOST, ["a", "b", "c"], "\nsurvives = \"host\"");
        assert_eq!(with_survives.len(), 1, "{with_survives:?}");
        assert!(with_survives[0].starts_with("does-not-survive"), "{with_survives:?}");
    }

    #[test]
    fn zones_count_if_they_are_declared_and_must_survive() {
        let zones = ["x", "x", "z"];
        let found = sentinels(THREE_HOSTS, zones, "");
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].contains("the failure of the zone `x` takes down 2 of 3 sentinels"), "{found:?}");
        assert_eq!(sentinels(THREE_HOSTS, zones, "\nsurvives = \"host\""), NONE);
        // All in one zone: nothing elsewhere could take over.
        assert_eq!(sentinels(THREE_HOSTS, ["x", "x", "x"], ""), NONE);
    }

    #[test]
    fn sentinels_on_a_host_of_their_own_count_too() {
        let spec =
            Example::passing(super::RULE).spec.replace(THREE_HOSTS, "[\"watch\", \"watch\", \"watch\"]");
        let spec = spec.replace("[hosts]", "[hosts]\nwatch = { address = \"10.0.9.1\", zone = \"a\" }");
        let found = titles(&spec);
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].contains("takes down 3 of 3 sentinels, so `sessions` has no failover"), "{found:?}");
        assert_eq!(titles(&spec.replace("quorum = 2 }", "quorum = 2 }\nsurvives = \"host\"")).len(), 1);
    }

    #[test]
    fn with_two_hosts_one_has_a_majority_of_primaries() {
        let cluster = |hosts: &str, replicas: u8| {
            titles(&format!(
                "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
                 c = {{ address = \"127.0.0.3\" }}\n[lints]\nunused-host = \"allow\"\nunused-lint-level = \"allow\"\n\
                 [redis.s]\nversion = \"7.2\"\ntopology = \"cluster\"\nhosts = {hosts}\nshards = 3\nreplicas = {replicas}\n"
            ))
        };
        let found = cluster("[\"a\", \"b\"]", 1);
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].contains("takes down 2 of 3 primaries of `s`"), "{found:?}");
        assert_eq!(cluster("[\"a\", \"b\"]", 0), NONE);
        assert_eq!(cluster("[\"a\", \"b\", \"c\"]", 1), NONE);
        assert_eq!(cluster("[\"a\"]", 1), NONE);
    }

    #[test]
    fn a_cluster_on_one_machine_is_reported_once_unless_it_is_local() {
        let cluster = |address: &str, more: &str| {
            titles(&format!(
                "format = 1\nname = \"x\"\nhosts.a = {{ address = \"{address}\" }}\n[redis.s]\nversion = \"7.2\"\n\
                 topology = \"cluster\"\nhosts = [\"a\"]\nshards = 3\n{more}\n\
                 replication = {{ password = {{ env = \"P\" }} }}\n"
            ))
        };
        let found = ["majority-in-one-place: the whole cluster `s` is on `a` and fails with it"];
        assert_eq!(cluster("10.0.0.1", "replicas = 1"), found);
        assert_eq!(cluster("10.0.0.1", "replicas = 0"), found);
        assert_eq!(cluster("10.0.0.1", "replicas = 1\nsurvives = \"nothing\""), NONE);
        assert_eq!(cluster("127.0.0.1", "replicas = 1"), NONE);
    }
}
