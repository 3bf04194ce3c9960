//! Would a primary be replaced if it died now? This follows the servers' own steps: who notices, who votes, who can be
//! promoted, whether that server takes writes, whether clients can use it, and whether the others can follow it.
//!
//! Sources: sentinel.c and cluster.c (`cluster_legacy.c` since 7.2). The comments name the functions.
//!
//! [`would_fail_over`] is the entry point. It answers in two parts: the *election* (do enough voters notice and agree?)
//! and the *takeover* (does the shard work with the promoted replica, the *successor*?). Under Sentinel, the *leader*
//! is the sentinel that wins the election and carries out the failover.
//!
//! Each step gives a [`Condition`]: `Ok` if it holds, or a [`Doubt`] if it fails, may fail or is unknown. A node is
//! *unread* if others know of it, but the [`Evidence`] has no data from it.

use std::collections::BTreeSet;
use std::iter::{once, repeat_n};
use std::time::Duration;

use cachewright_diagnostic::pluralize;
use cachewright_servers::names::{
    CLUSTER_NODE_TIMEOUT, CLUSTER_REPLICA_NO_FAILOVER, CLUSTER_REPLICA_VALIDITY_FACTOR, MIN_REPLICAS_MAX_LAG,
    MIN_REPLICAS_TO_WRITE, REPL_PING_REPLICA_PERIOD, REPLICA_PRIORITY,
};

use super::condition::{
    Condition, Doubt, Obstacle, ObstacleKind, Shortfall, all, any, at_least, certainly_fails, whichever,
};
use super::majority;
use crate::failover::MIN_PRIMARIES;

/// A cluster replica waits up to this long before it asks for votes (`clusterHandleSlaveFailover`).
const ELECTION_DELAY_MS: u64 = 1000;

/// The facts about a primary, its replicas and their voters, from a configuration or from running servers. Nodes
/// (servers and sentinels) are identified by numbers that the implementation chooses.
///
/// The methods with a default cover what only running servers show. For a configuration, other rules report each
/// connection between nodes that would not work.
pub trait Evidence {
    /// The name of a node in messages.
    fn name(&self, node: usize) -> String;

    /// A numeric setting of a server, with 0 or 1 for a boolean one.
    fn setting(&self, server: usize, name: &str) -> Result<u64, Doubt>;

    fn replicas(&self, primary: usize) -> Result<Vec<usize>, Doubt>;

    /// Who votes on replacing the primary.
    fn electorate(&self, primary: usize) -> Result<Electorate, Doubt>;

    /// How a sentinel monitors the primary. Fails if the sentinel is down, or does not monitor this primary.
    fn watch(&self, sentinel: usize, primary: usize) -> Result<Watch, Doubt>;

    /// Whether a cluster node runs, and knows the primary.
    fn notices(&self, voter: usize, primary: usize) -> Condition;

    /// Whether a replica runs, and gets the writes of its primary.
    fn is_in_sync(&self, replica: usize) -> Condition;

    /// Whether a replica gets the writes through another replica, and so need not be reconfigured.
    fn is_chained(&self, _replica: usize) -> bool {
        false
    }

    /// Whether `node` knows `peer`, and has a working connection to it.
    fn reaches(&self, node: usize, peer: usize) -> Condition;

    /// Whether a sentinel has a connection to a server, even one that it considers down. It still points such a server
    /// at the new primary (`sentinelFailoverReconfNextSlave`).
    fn is_connected(&self, _sentinel: usize, _server: usize) -> bool {
        false
    }

    /// Whether a voter that is reached would answer a sentinel or a cluster replica that asks for its vote.
    fn accepts_request(&self, _voter: usize, _candidate: usize) -> Condition {
        Ok(())
    }

    /// Whether sentinels get the recent `INFO` from a replica that they need to choose it.
    fn reports_to_sentinels(&self, _replica: usize) -> Condition {
        Ok(())
    }

    /// Whether sentinels can give a server another role.
    fn obeys_sentinels(&self, _server: usize) -> Condition {
        Ok(())
    }

    /// Whether a replica would take writes as a primary with enough replicas.
    fn would_take_writes(&self, _replica: usize) -> Condition {
        Ok(())
    }

    /// Whether the clients of `primary` would find `successor`, and could log in there.
    fn serves_clients(&self, _successor: usize, _primary: usize) -> Condition {
        Ok(())
    }

    /// Whether `replica` could log in to `source`, and copy its data.
    fn can_replicate(&self, _replica: usize, _source: usize) -> Condition {
        Ok(())
    }
}

/// The nodes that vote on a failover.
pub enum Electorate {
    /// Only an operator can start a failover.
    Manual,
    /// All sentinels of the primary, including those that are down or fail to monitor it. Empty if they are unknown.
    Sentinels(Vec<usize>),
    /// The other primaries of a cluster that have slots. Those without slots do not vote.
    Primaries {
        others: Vec<usize>,
        /// How many primaries have slots, including the failing one and those that the evidence lacks.
        total: usize,
        /// How many of the primaries that the evidence lacks seem to work.
        unread: usize,
    },
}

/// How a sentinel monitors a primary.
#[derive(Debug, Clone, Copy)]
pub struct Watch {
    pub quorum: usize,
    /// `down-after-milliseconds`, if it is known.
    pub down_after: Option<Duration>,
    /// How many sentinels this sentinel knows, including itself and those that are gone.
    pub known: usize,
    /// How many sentinels it reaches that the evidence lacks.
    pub unread: usize,
}

/// The answer for one primary.
#[derive(Debug, Clone)]
pub struct Failover {
    /// Whether enough sentinels or primaries would notice, and vote.
    pub election: Condition,
    /// Whether a replica would then take over, and the set would work.
    pub takeover: Condition,
    /// The replicas that may be chosen.
    pub successors: BTreeSet<usize>,
    /// How long it takes to notice. The election adds a second or two.
    pub delay: Option<Duration>,
}

impl Failover {
    /// The answer to "Would it fail over?".
    pub fn answer(&self) -> Condition {
        all([self.election.clone(), self.takeover.clone()])
    }

    fn without_successor(election: Condition, takeover: Condition) -> Self {
        Failover { election, takeover, successors: BTreeSet::new(), delay: None }
    }
}

/// Simulates the failure of `primary`.
pub fn would_fail_over(evidence: &dyn Evidence, primary: usize) -> Failover {
    let replicas = match evidence.replicas(primary) {
        Ok(replicas) => replicas,
        Err(doubt) => return Failover::without_successor(Err(doubt), Ok(())),
    };
    let shard = Shard { evidence, primary, replicas };
    match evidence.electorate(primary) {
        Ok(Electorate::Sentinels(sentinels)) => shard.under_sentinels(&sentinels),
        Ok(Electorate::Primaries { others, total, unread }) => shard.in_cluster(&others, total, unread),
        Ok(Electorate::Manual) => {
            let reason =
                format!("no sentinel is connected to {}, so failover is manual", evidence.name(primary));
            let obstacle = Obstacle::new(primary, ObstacleKind::Manual, reason, "run three sentinels");
            Failover::without_successor(Err(obstacle.certain()), shard.has_working_replica())
        }
        Err(doubt) => Failover::without_successor(Err(doubt), shard.has_working_replica()),
    }
}

/// A primary with its replicas.
struct Shard<'e> {
    evidence: &'e dyn Evidence,
    primary: usize,
    replicas: Vec<usize>,
}

/// A replica that is considered for promotion.
struct Candidate {
    node: usize,
    /// The lowest wins.
    priority: u64,
    eligibility: Condition,
}

/// The order of candidates: the lowest wins. With equal priorities, the replica with the most recent data wins.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    priority: u64,
    is_out_of_sync: bool,
}

/// A sentinel, and how it monitors the primary or why it does not.
type SentinelWatch = (usize, Result<Watch, Doubt>);

/// A sentinel, and whether it would be elected to lead the failover.
type Election = (usize, Condition);

impl Shard<'_> {
    /// The failover under Sentinel. Simulates an election with each sentinel as the one that asks for votes, and then a
    /// promotion by each sentinel that may win.
    fn under_sentinels(&self, sentinels: &[usize]) -> Failover {
        let watches: Vec<SentinelWatch> = sentinels
            .iter()
            .map(|sentinel| (*sentinel, self.evidence.watch(*sentinel, self.primary)))
            .collect();
        let mut elections: Vec<Election> = Vec::new();
        for (sentinel, watch) in &watches {
            if let Ok(watch) = watch {
                elections.push((*sentinel, self.elects_leader(*sentinel, watch, &watches)));
            }
        }

        // Any sentinel that can win may be the first to ask, and each has its own list of replicas.
        let mut successors = BTreeSet::new();
        let takeover = whichever(self.possible_leaders(&elections).into_iter().map(|leader| {
            let candidates = self.replicas.iter().map(|replica| self.sentinel_candidate(leader, *replica));
            self.promote(candidates.collect(), Some(leader), &mut successors)
        }));
        let takeover = all([takeover, self.knows_all_leaders(&watches)]);
        let election = self.elects_any_leader(elections, &watches);

        // The failure is noticed once a quorum of sentinels has timed out.
        let watches: Vec<Watch> = watches.into_iter().filter_map(|(_, watch)| watch.ok()).collect();
        let quorum = watches.iter().map(|watch| watch.quorum).min().unwrap_or(1);
        let delay = nth_shortest(quorum, watches.iter().map(|watch| watch.down_after));
        Failover { election, takeover, successors, delay }
    }

    /// The sentinels that may win their election. If none can, returns the primary instead: sentinels learn of the
    /// replicas from the primary, so its view shows what else would block the failover.
    fn possible_leaders(&self, elections: &[Election]) -> Vec<usize> {
        let may_win = elections.iter().filter(|(_, election)| !certainly_fails(election));
        let leaders: Vec<usize> = may_win.map(|(leader, _)| *leader).collect();
        if leaders.is_empty() { vec![self.primary] } else { leaders }
    }

    /// Whether each sentinel that its peers reach was read. An unread one can win the election too, and it is unknown
    /// which replicas it reaches.
    fn knows_all_leaders(&self, watches: &[SentinelWatch]) -> Condition {
        for (sentinel, watch) in watches {
            let unread = match watch {
                Ok(watch) if watch.unread > 0 => format!("a peer of {}", self.evidence.name(*sentinel)),
                Err(Doubt::Unseen(_))
                    if watches.iter().any(|(peer, _)| self.evidence.reaches(*peer, *sentinel).is_ok()) =>
                {
                    self.evidence.name(*sentinel)
                }
                _ => continue,
            };
            return Err(Doubt::Unseen(format!("{unread} may lead the failover, but could not be checked")));
        }
        Ok(())
    }

    /// Whether some sentinel would be elected. `elections` only has the sentinels that monitor the primary.
    fn elects_any_leader(&self, elections: Vec<Election>, watches: &[SentinelWatch]) -> Condition {
        if watches.is_empty() {
            return Err(Doubt::Unseen("its sentinels were not read".to_owned()));
        }
        // No sentinel monitors the primary. `at_least` then fails, and picks the reason to report.
        if elections.is_empty() {
            let total = watches.len();
            let is_monitoring = watches.iter().map(|(_, watch)| watch.clone().map(drop));
            return at_least(1, is_monitoring, |shortfall| {
                too_few_votes(self.primary, "sentinels", majority(total), total, shortfall)
            });
        }
        let is_unblocked = self.no_loser_blocks_election(&elections, watches);
        all([any(elections.into_iter().map(|(_, election)| election)), is_unblocked])
    }

    /// Whether `leader` would get enough votes (`sentinelGetLeader`). Only a sentinel that monitors the same address
    /// gives its vote.
    fn elects_leader(&self, leader: usize, leader_watch: &Watch, watches: &[SentinelWatch]) -> Condition {
        let own_vote = Ok(());
        let other_votes = watches
            .iter()
            .filter(|(voter, _)| *voter != leader)
            .map(|(voter, watch)| all([watch.clone().map(drop), self.gets_vote(leader, *voter)]));
        let votes = once(own_vote).chain(other_votes).chain(unread_votes(leader_watch.unread));
        let needed = leader_watch.quorum.max(majority(leader_watch.known));
        // A sentinel that does not answer is not counted here: it may only be a second address of another sentinel.
        let total = leader_watch.known.max(watches.iter().filter(|(_, watch)| watch.is_ok()).count());
        at_least(needed, votes, |shortfall| too_few_votes(leader, "sentinels", needed, total, shortfall))
    }

    /// Whether no sentinel that must lose its election can hold up the others.
    ///
    /// A sentinel that sees its quorum asks for votes, even if it knows too many peers to win. Its voters then wait for
    /// twice the `failover-timeout` before they ask themselves (`sentinelVoteLeader`), and it may be first again.
    fn no_loser_blocks_election(&self, elections: &[Election], watches: &[SentinelWatch]) -> Condition {
        for (sentinel, election) in elections {
            let Err(Doubt::No(obstacle)) = election else { continue };
            let ObstacleKind::TooFewVotes { available, .. } = obstacle.kind else { continue };
            let Some((_, Ok(watch))) = watches.iter().find(|(watcher, _)| watcher == sentinel) else {
                continue;
            };
            // `available` includes the sentinel's own vote, so it takes two for another sentinel to be held up.
            if available >= watch.quorum.max(2) {
                let mut obstacle = Obstacle::clone(obstacle);
                obstacle.reason =
                    format!("if {} asks first, {}", self.evidence.name(*sentinel), obstacle.reason);
                return Err(obstacle.possible());
            }
        }
        Ok(())
    }

    fn gets_vote(&self, candidate: usize, voter: usize) -> Condition {
        all([self.evidence.reaches(candidate, voter), self.evidence.accepts_request(voter, candidate)])
    }

    /// How the sentinel `leader` rates a replica (`sentinelSelectSlave`).
    fn sentinel_candidate(&self, leader: usize, replica: usize) -> Candidate {
        let priority = self.evidence.setting(replica, REPLICA_PRIORITY);
        let has_priority = match &priority {
            Ok(0) => {
                Err(self.never_promoted(replica, "`replica-priority` 0", "unless that is intended, raise it"))
            }
            Ok(_) => Ok(()),
            Err(doubt) => Err(doubt.clone()),
        };
        let eligibility = all([
            self.evidence.reaches(leader, replica),
            has_priority,
            self.evidence.reports_to_sentinels(replica),
        ]);
        // An unknown priority may be the best.
        Candidate { node: replica, priority: priority.unwrap_or(0), eligibility }
    }

    /// The failover in a cluster, where the other primaries vote.
    /// `markNodeAsFailingIfNeeded` and `clusterSendFailoverAuthIfNeeded` both need a majority of `total`.
    fn in_cluster(&self, voters: &[usize], total: usize, unread: usize) -> Failover {
        let needed = majority(total);
        // Whether `vote` holds for a majority. This is asked twice: for noticing the failure, and for electing a
        // replica. `asker` is the node that a shortfall is reported for.
        let has_majority = |asker: usize, vote: &dyn Fn(usize) -> Condition| {
            let votes = voters.iter().map(|voter| vote(*voter)).chain(unread_votes(unread));
            at_least(needed, votes, |shortfall| {
                too_few_votes(asker, "primaries with slots", needed, total, shortfall)
            })
        };
        let election = if total < MIN_PRIMARIES {
            let reason = format!(
                "only primaries with slots vote, and a majority needs {MIN_PRIMARIES} of them, but there {}",
                there_are(total)
            );
            let kind = ObstacleKind::TooFewVotes { needed, available: total.saturating_sub(1), total };
            Err(Obstacle::new(self.primary, kind, reason, "spread the slots over at least three primaries")
                .certain())
        } else {
            has_majority(self.primary, &|voter| self.evidence.notices(voter, self.primary))
        };
        let timeouts = voters.iter().map(|voter| self.evidence.setting(*voter, CLUSTER_NODE_TIMEOUT).ok());
        let delay = nth_shortest(needed, timeouts.map(|timeout| timeout.map(Duration::from_millis)));

        let mut candidates = Vec::new();
        for &replica in &self.replicas {
            let wins_votes = match election {
                Ok(()) => has_majority(replica, &|voter| self.gets_vote(replica, voter)),
                // `election` already reports the missing votes.
                Err(_) => Ok(()),
            };
            let is_running = self.evidence.notices(replica, self.primary);
            let eligibility = all([is_running, self.runs_for_election(replica, delay), wins_votes]);
            // A cluster ignores `replica-priority`, so all replicas have the same.
            candidates.push(Candidate { node: replica, priority: 0, eligibility });
        }
        let mut successors = BTreeSet::new();
        let takeover = self.promote(candidates, None, &mut successors);
        Failover { election, takeover, successors, delay }
    }

    /// Whether a cluster replica would ask for votes, `delay` after the failure (`clusterHandleSlaveFailover`).
    fn runs_for_election(&self, replica: usize, delay: Option<Duration>) -> Condition {
        let setting = |name| self.evidence.setting(replica, name);
        if setting(CLUSTER_REPLICA_NO_FAILOVER)? != 0 {
            let help = "unless that is intended, turn it off";
            return Err(self.never_promoted(replica, "`cluster-replica-no-failover`", help));
        }
        let factor = setting(CLUSTER_REPLICA_VALIDITY_FACTOR)?;
        if factor == 0 {
            // The replica then runs however old its data is.
            return Ok(());
        }
        let Some(delay) = delay else { return Ok(()) };

        // The replica measures the age of its data with its own timeout, but the voters decide when it can ask.
        let max_age = setting(CLUSTER_NODE_TIMEOUT)?.saturating_mul(factor.saturating_add(1));
        let max_age = max_age.saturating_add(setting(REPL_PING_REPLICA_PERIOD)?.saturating_mul(1000));
        // Reports of a failure spread within half a timeout.
        if delay.mul_f64(1.5) + Duration::from_millis(ELECTION_DELAY_MS) <= Duration::from_millis(max_age) {
            return Ok(());
        }
        let name = self.evidence.name(replica);
        let reason = format!("{name} may consider its data too old by the time the primaries notice");
        let help =
            "give all nodes the same `cluster-node-timeout`, or raise `cluster-replica-validity-factor`";
        Err(Obstacle::new(replica, ObstacleKind::Broken, reason, help).possible())
    }

    /// Adds the candidates that may be chosen to `successors`, and returns whether the shard would work after that.
    /// `leader` is `None` in a cluster.
    fn promote(
        &self,
        mut candidates: Vec<Candidate>,
        leader: Option<usize>,
        successors: &mut BTreeSet<usize>,
    ) -> Condition {
        if candidates.iter().all(|candidate| certainly_fails(&candidate.eligibility)) {
            // Report why the first replica is ruled out, or that there is no replica.
            let reasons = candidates.into_iter().map(|candidate| candidate.eligibility);
            return all(reasons.chain([Err(self.no_replica())]));
        }
        candidates.retain(|candidate| !certainly_fails(&candidate.eligibility));

        // A candidate cannot win if it ranks behind one that is certainly eligible and in sync.
        let best_certain_rank = candidates
            .iter()
            .filter(|candidate| candidate.eligibility.is_ok())
            .filter(|candidate| self.evidence.is_in_sync(candidate.node).is_ok())
            .map(|candidate| self.best_rank(candidate))
            .min();
        if let Some(best) = best_certain_rank {
            candidates.retain(|candidate| self.best_rank(candidate) <= best);
        }

        successors.extend(candidates.iter().map(|candidate| candidate.node));
        whichever(
            candidates
                .into_iter()
                .map(|candidate| all([candidate.eligibility, self.takes_over(candidate.node, leader)])),
        )
    }

    /// The best rank that the candidate may have.
    fn best_rank(&self, candidate: &Candidate) -> Rank {
        Rank { priority: candidate.priority, is_out_of_sync: !self.may_be_in_sync(candidate.node) }
    }

    /// Also true for a replica that is unread, or whose link comes and goes.
    fn may_be_in_sync(&self, replica: usize) -> bool {
        !certainly_fails(&self.evidence.is_in_sync(replica))
    }

    /// Whether the shard would work with `successor` as its primary. `leader` is the sentinel that carries out the
    /// failover, or `None` in a cluster, whose nodes do that themselves.
    fn takes_over(&self, successor: usize, leader: Option<usize>) -> Condition {
        let evidence = self.evidence;
        let other_replicas = self.replicas.iter().copied().filter(|replica| *replica != successor);

        // The other replicas, and the old primary once it is back, have to replicate from the successor.
        let mut followers: Vec<(usize, Condition)> = Vec::new();
        for replica in other_replicas.clone() {
            // A replica that is already cut off is no fault of the failover.
            if !self.may_be_in_sync(replica) || evidence.is_chained(replica) {
                continue;
            }
            let mut follows = self.follows(replica, successor, leader);
            if evidence.is_in_sync(replica).is_err() {
                // The replica may already be cut off, and then its obstacle does not count.
                follows = follows.map_err(Doubt::uncertain);
            }
            followers.push((replica, follows));
        }
        let old_primary_follows =
            all([self.obeys(self.primary, leader), evidence.can_replicate(self.primary, successor)]);
        followers.push((self.primary, old_primary_follows));

        let steps = [
            evidence.is_in_sync(successor),
            self.obeys(successor, leader),
            evidence.would_take_writes(successor),
            self.has_enough_replicas(
                successor,
                other_replicas.map(|replica| self.follows(replica, successor, leader)),
            ),
            evidence.serves_clients(successor, self.primary),
        ];
        let following = followers.into_iter().map(|(replica, condition)| {
            condition.map_err(|doubt| {
                doubt.map_obstacle(|obstacle| self.explain_following(obstacle, replica, successor))
            })
        });
        all(steps.into_iter().chain(following))
    }

    /// Whether the leading sentinel can change the role of `server`. Always holds in a cluster, which has no leader.
    fn obeys(&self, server: usize, leader: Option<usize>) -> Condition {
        if leader.is_some() { self.evidence.obeys_sentinels(server) } else { Ok(()) }
    }

    /// Whether `replica` would replicate from `successor` after the failover.
    fn follows(&self, replica: usize, successor: usize, leader: Option<usize>) -> Condition {
        let evidence = self.evidence;
        let learns_of_successor = match leader {
            Some(leader) if evidence.is_connected(leader, replica) => Ok(()),
            // A replica that is in sync runs. That the leader does not reach it now is no certain obstacle.
            Some(leader) if self.may_be_in_sync(replica) => {
                evidence.reaches(leader, replica).map_err(Doubt::uncertain)
            }
            Some(leader) => evidence.reaches(leader, replica),
            // The replies to the replica's pings name the new owner of the slots, even if the successor does not know
            // the replica.
            None => evidence.reaches(replica, successor),
        };
        all([learns_of_successor, self.obeys(replica, leader), evidence.can_replicate(replica, successor)])
    }

    /// Rewrites an obstacle of `replica` to say that it only arises after the promotion.
    fn explain_following(&self, obstacle: &mut Obstacle, replica: usize, successor: usize) {
        let replica = self.evidence.name(replica);
        let successor = self.evidence.name(successor);
        obstacle.reason =
            format!("{successor} would take over, but {replica} could not follow it: {}", obstacle.reason);
        // There is a replica to promote, so the problem is the state of the shard afterwards.
        if obstacle.kind == ObstacleKind::NoReplica {
            obstacle.kind = ObstacleKind::Broken;
        }
    }

    /// Whether the successor would meet its `min-replicas-to-write` (`refreshGoodSlavesCount` in replication.c).
    /// The old primary is down, and does not count.
    fn has_enough_replicas(&self, successor: usize, followers: impl Iterator<Item = Condition>) -> Condition {
        let required = self.evidence.setting(successor, MIN_REPLICAS_TO_WRITE)?;
        // Either setting turns the requirement off with 0.
        if required == 0 || self.evidence.setting(successor, MIN_REPLICAS_MAX_LAG)? == 0 {
            return Ok(());
        }
        let required = usize::try_from(required).unwrap_or(usize::MAX);
        at_least(required, followers, |Shortfall { available, doubt }| {
            let reason = format!(
                "{} would take over, but refuse writes: its `min-replicas-to-write` is {required}, and it would have {}{}",
                self.evidence.name(successor),
                pluralize(available, "replica"),
                reason_in_parentheses(doubt.as_ref())
            );
            let help = format!("add a replica, or lower `min-replicas-to-write` to {available}");
            Obstacle::new(successor, ObstacleKind::TooFewReplicas { required, available }, reason, help)
        })
    }

    fn has_working_replica(&self) -> Condition {
        let replicas = self.replicas.iter().map(|replica| self.evidence.is_in_sync(*replica));
        any(replicas.chain([Err(self.no_replica())]))
    }

    fn no_replica(&self) -> Doubt {
        let reason = format!("{} has no working replica", self.evidence.name(self.primary));
        let help = "check that its replicas run, and their logs";
        Obstacle::new(self.primary, ObstacleKind::NoReplica, reason, help).certain()
    }

    fn never_promoted(&self, replica: usize, setting: &str, help: &str) -> Doubt {
        let reason =
            format!("{} has {setting}, and no other replica can be promoted", self.evidence.name(replica));
        Obstacle::new(replica, ObstacleKind::NeverPromoted, reason, help).certain()
    }
}

/// The obstacle for an election that `asker` cannot win. `voters` is a plural noun for the message, such as
/// "sentinels".
fn too_few_votes(asker: usize, voters: &str, needed: usize, total: usize, shortfall: Shortfall) -> Obstacle {
    let Shortfall { available, doubt } = shortfall;
    let reason = if needed > total {
        format!("a failover needs the votes of {needed} {voters}, but there {}", there_are(total))
    } else {
        let cause = reason_in_parentheses(doubt.as_ref());
        format!(
            "a failover needs the votes of {needed} of {total} {voters}, and would get {available}{cause}"
        )
    };
    let help = match doubt.as_ref().and_then(Doubt::obstacle) {
        Some(obstacle) => obstacle.help.clone(),
        None => format!("add {voters}, or correct the quorum; see `cachewright explain no-quorum`").into(),
    };
    Obstacle::new(asker, ObstacleKind::TooFewVotes { needed, available, total }, reason, help)
}

/// The votes of voters that the evidence lacks. Each may or may not be given.
fn unread_votes(count: usize) -> impl Iterator<Item = Condition> {
    repeat_n(Err(Doubt::Unseen("some of the voters were not read".to_owned())), count)
}

/// The time until `count` voters have noticed a failure, given the timeout of each. `None` if too few are known.
fn nth_shortest(count: usize, timeouts: impl Iterator<Item = Option<Duration>>) -> Option<Duration> {
    let mut known: Vec<Duration> = timeouts.flatten().collect();
    known.sort_unstable();
    known.get(count.saturating_sub(1)).copied()
}

fn there_are(count: usize) -> String {
    if count == 1 { "is 1".to_owned() } else { format!("are {count}") }
}

fn reason_in_parentheses(doubt: Option<&Doubt>) -> String {
    doubt.map_or_default(|doubt| format!(" ({})", doubt.reason()))
}

#[cfg(test)]
mod tests;
