//! Detects deployments that do not survive the host or zone failure that `survives` declares, by simulating each one.
//!
//! A *failure domain* is one machine or one zone. For each domain, the rule takes its hosts down and looks for an
//! [`Outage`]: a shard without a node that can take over, too few replicas for writes, or too few voters for a
//! failover.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Spanned, builtin, pluralize};
use cachewright_model::failover::{
    ConfiguredSet, Failover, FailureDomain, MIN_PRIMARIES, ObstacleKind, can_be_primary, failure_domains,
    majority,
};
use cachewright_model::spec::Survives;
use cachewright_model::{Fleet, ServerSet, Topology};

use crate::fault_tolerance::{ReplicationGroupsByHost, help_to_spread_primaries, min_replicas_to_write};
use crate::{Context, checks, rule};

rule!(builtin::DOES_NOT_SURVIVE);
checks!(Servers(check));

/// Why a failure is not survived, and what would help.
struct Outage {
    reason: String,
    help: String,
}

fn check(cx: &Context<'_>, deployment: &ServerSet) {
    cx.report_all(check_deployment(cx, deployment));
}

/// Whether this rule reports the deployment. Other rules use it to avoid reporting the same cause again.
pub(super) fn is_violated(cx: &Context<'_>, deployment: &ServerSet) -> bool {
    check_deployment(cx, deployment).is_some()
}

fn check_deployment(cx: &Context<'_>, deployment: &ServerSet) -> Option<Diagnostic> {
    let survives = deployment.intent.survives.filter(|survives| survives.value != Survives::Nothing)?;
    if deployment.all_nodes_resolved { simulate_failures(cx, deployment, survives) } else { None }
}

/// Fails each domain in turn, and reports all outages in one finding.
fn simulate_failures(
    cx: &Context<'_>,
    deployment: &ServerSet,
    survives: Spanned<Survives>,
) -> Option<Diagnostic> {
    let name = &deployment.name.value;
    let kind = survives.value.name();
    let no_failover = match &deployment.topology {
        Topology::Standalone => Some("standalone servers have no replicas"),
        Topology::Replicated { .. } => Some("without Sentinel, failover is manual"),
        // `too-few-shards` reports this.
        Topology::Cluster { shards } if shards.len() < MIN_PRIMARIES => return None,
        Topology::Sentinel { .. } | Topology::Cluster { .. } => None,
    };
    if let Some(reason) = no_failover {
        let title = format!("`{name}` does not survive the failure of a {kind}: {reason}");
        let help = "use `topology = \"sentinel\"` or `\"cluster\"`, or write `survives = \"nothing\"`";
        return Some(cx.finding(survives.span, title).help(help));
    }

    let domains = failure_domains(cx.fleet, deployment, survives.value);
    let outages = find_outages(cx.fleet, deployment, &domains, survives.value);

    // The first outage is the title, and the others become notes.
    let ((domain, outage), other_outages) = outages.split_first()?;
    let title = format!("`{name}` does not survive {}: {}", domain.describe_failure(), outage.reason);
    let mut diagnostic = cx.finding(survives.span, title).help(&outage.help);
    for (reason, domains) in group_by_reason(other_outages) {
        let suffix = if reason == outage.reason { String::new() } else { format!(": {reason}") };
        diagnostic = diagnostic
            .note(format!("it does not survive the failure of {} either{suffix}", domains.join(" or ")));
    }
    Some(diagnostic)
}

/// The first host or zone whose failure a deployment with replicas does not survive, whatever it declares: "does not
/// survive the failure of the host `a`: …". Without Sentinel, it is enough that an operator could fail over.
pub fn first_outage(fleet: &Fleet<'_>, deployment: &ServerSet, kind: Survives) -> Option<String> {
    let domains = failure_domains(fleet, deployment, kind);
    let (domain, outage) = find_outages(fleet, deployment, &domains, kind).into_iter().next()?;
    Some(format!("does not survive {}: {}", domain.describe_failure(), outage.reason))
}

fn find_outages<'d, 'm>(
    fleet: &Fleet<'_>,
    deployment: &ServerSet,
    domains: &'d [FailureDomain<'m>],
    survives: Survives,
) -> Vec<(&'d FailureDomain<'m>, Outage)> {
    let groups = ReplicationGroupsByHost::new(deployment);
    let set = ConfiguredSet::new(fleet, deployment);
    let mut outages = Vec::new();
    for domain in domains {
        let simulation =
            Simulation { fleet, deployment, set: &set, domain, domain_count: domains.len(), survives };
        outages.extend(simulation.find_outage(&groups).map(|outage| (domain, outage)));
    }
    outages
}

/// Groups the names of failure domains by the reason of their outage, in order of appearance.
fn group_by_reason<'b>(outages: &'b [(&FailureDomain<'_>, Outage)]) -> Vec<(&'b str, Vec<String>)> {
    let mut reasons: Vec<(&str, Vec<String>)> = Vec::new();
    for (domain, outage) in outages {
        match reasons.iter_mut().find(|(reason, _)| *reason == outage.reason) {
            Some((_, domains)) => domains.push(domain.to_string()),
            None => reasons.push((&outage.reason, vec![domain.to_string()])),
        }
    }
    reasons
}

/// A deployment while the hosts of one domain are down.
struct Simulation<'s> {
    fleet: &'s Fleet<'s>,
    deployment: &'s ServerSet,
    set: &'s ConfiguredSet<'s>,
    domain: &'s FailureDomain<'s>,
    /// How many domains of this kind there are.
    domain_count: usize,
    survives: Survives,
}

impl Simulation<'_> {
    /// The first reason why the deployment stops working without this domain. `None` if it survives.
    fn find_outage(&self, groups: &ReplicationGroupsByHost) -> Option<Outage> {
        if let Topology::Sentinel { monitor, .. } = &self.deployment.topology {
            let set = self.fleet.whole_sentinel_set(&monitor.sentinel_set)?;
            // The quorum is not reached even without a failure, which `impossible-quorum` reports.
            if !super::impossible_quorum::is_quorum_reachable(monitor, set) {
                return None;
            }
        }

        // A shard that loses its nodes is reported before an election that cannot be won.
        let mut lost_election = None;
        for (index, (primary, replicas)) in groups.affected_by(self.domain) {
            let failover = self.set.failover_without(self.domain, *primary);
            if let Some(outage) = self.shard_outage(index, *primary, replicas, &failover) {
                return Some(outage);
            }
            if lost_election.is_none() && self.needs_election(*primary) {
                lost_election = failover.election.err();
            }
        }
        self.election_outage(lost_election?.obstacle()?.kind)
    }

    fn is_lost(&self, index: usize) -> bool {
        self.deployment.nodes.get(index).is_some_and(|node| self.domain.contains(node))
    }

    /// Whether the failure may take down the server that is primary at that time. `primary` is the initial one.
    fn needs_election(&self, primary: usize) -> bool {
        if self.deployment.in_cluster() {
            return self.is_lost(primary);
        }
        // Under Sentinel, the primary may be any of the servers by the time of the failure.
        self.deployment
            .nodes
            .iter()
            .any(|node| self.domain.contains(node) && can_be_primary(self.deployment, node))
    }

    /// The outage of a shard in which no node is left to take over, or too few are left to accept writes. `index` is
    /// the position of the shard, and `primary` and `replicas` are node indexes.
    fn shard_outage(
        &self,
        index: usize,
        primary: usize,
        replicas: &[usize],
        failover: &Failover,
    ) -> Option<Outage> {
        let deployment = self.deployment;
        let shard = if deployment.in_cluster() { format!("shard {} of ", index + 1) } else { String::new() };
        let subject = format!("{shard}`{}`", deployment.name.value);
        let left = replicas.iter().filter(|replica| !self.is_lost(**replica)).count();

        if !self.is_lost(primary) {
            // The primary survives, but may have lost the replicas that it needs to accept writes.
            let required = min_replicas_to_write(&deployment.server(deployment.nodes.get(primary)?))?;
            let required = usize::try_from(required).ok().filter(|required| *required > left)?;
            return Some(too_few_replicas(&subject, required, left));
        }
        if left == 0 {
            let nodes = replicas.iter().chain([&primary]).filter_map(|index| deployment.nodes.get(*index));
            let machines: BTreeSet<&str> = nodes.map(|node| self.fleet.machine_address(node.host)).collect();
            // `replica-placement` already reports replicas on the machine of their primary.
            if !replicas.is_empty() && machines.len() == 1 {
                return None;
            }
            let reason = format!("all nodes of {subject} run there");
            return Some(Outage { reason, help: "add a replica elsewhere".to_owned() });
        }

        // The primary is lost and replicas are left, so the simulated failover decides.
        let obstacle = failover.takeover.as_ref().err()?.obstacle()?;
        match obstacle.kind {
            ObstacleKind::TooFewReplicas { required, available } => {
                Some(too_few_replicas(&subject, required, available))
            }
            ObstacleKind::NeverPromoted | ObstacleKind::NoReplica => Some(Outage {
                reason: format!("no node is left that can take over {subject}"),
                help: match deployment.topology {
                    Topology::Cluster { .. } => "remove `cluster-replica-no-failover` from a node elsewhere",
                    _ => "give a node elsewhere a `replica-priority` above 0",
                }
                .to_owned(),
            }),
            _ => Some(Outage { reason: obstacle.reason.clone(), help: obstacle.help.text.clone() }),
        }
    }

    /// Too few sentinels or primaries are left to elect a new primary.
    fn election_outage(&self, kind: ObstacleKind) -> Option<Outage> {
        let ObstacleKind::TooFewVotes { needed, available, total } = kind else { return None };
        let are = if available == 1 { "is" } else { "are" };
        let Topology::Sentinel { monitor, .. } = &self.deployment.topology else {
            return Some(Outage {
                reason: format!(
                    "{available} of {total} primaries {are} left, but electing a new one takes {needed}"
                ),
                help: help_to_spread_primaries(total, self.domain_count, self.survives),
            });
        };
        let left = format!("{available} of {total} sentinels {are} left");
        let majority = majority(total);
        Some(if available < majority {
            Outage {
                reason: format!("{left}, but a failover needs {majority}"),
                help: format!(
                    "spread the sentinels of `{}` so that no failure takes half of them",
                    monitor.sentinel_set.value
                ),
            }
        } else {
            Outage {
                reason: format!("{left}, but the quorum is {needed}"),
                help: format!(
                    "lower the quorum to {majority}, or spread the sentinels over more hosts or zones"
                ),
            }
        })
    }
}

fn too_few_replicas(subject: &str, required: usize, left: usize) -> Outage {
    Outage {
        reason: format!(
            "`min-replicas-to-write` is {required}, but {subject} has {} left",
            pluralize(left, "replica")
        ),
        help: "add replicas elsewhere, or lower `min-replicas-to-write`".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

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

    /// The findings for a primary on `a` with replicas on `b` and `c` that must survive a host. `hosts` is the
    /// `[hosts]` table, `sentinels` lists the hosts of the sentinels, and `rest` continues the deployment's table.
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
        assert_eq!(sentinel(ZONES, THREE, "config = { min-replicas-to-write = 1 }\n"), [""; 0]);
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
        // Move the host `b` into the zone of `a`.
        let two = ZONES.replace("\"y\"", "\"x\"");
        assert_eq!(titles(&two, &cluster("host")), [""; 0]);
        let found = titles(&two, &cluster("zone"));
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(found[0].contains("the zone `x`"), "{found:?}");
    }

    #[test]
    fn four_shards_need_a_fourth_zone() {
        let text = format!(
            "format = 1\nname = \"x\"\n{ZONES}[redis.c]\nversion = \"7.2\"\ntopology = \"cluster\"\nhosts = {THREE}\n\
             shards = 4\nreplicas = 1\nsurvives = \"zone\"\n"
        );
        let help = &diagnose(&text)[0].help[0].text;
        assert_eq!(
            help,
            "4 shards need 4 zones, so that no failure takes down half of the primaries; with 3 zones, 3 or 5 shards work"
        );
        assert_eq!(diagnose(&text.replace("shards = 4", "shards = 5")), []);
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
        assert_matches!(&found[..], [only] if only.starts_with("no-promotable-replica"));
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
