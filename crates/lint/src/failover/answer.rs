//! Would a primary be replaced if it died now? This follows the servers' own steps: who notices, who votes, who can be
//! promoted, whether that server takes writes, whether clients can use it, and whether the others can follow it.
//!
//! Sources: sentinel.c and cluster.c (`cluster_legacy.c` since 7.2). The comments name the functions.

use std::collections::BTreeSet;
use std::iter::{once, repeat_n};
use std::time::Duration;

use cachewright_diagnostic::pluralize;
use cachewright_model::failover::MIN_PRIMARIES;
use cachewright_servers::names::{
    CLUSTER_NODE_TIMEOUT, CLUSTER_REPLICA_NO_FAILOVER, CLUSTER_REPLICA_VALIDITY_FACTOR, MIN_REPLICAS_MAX_LAG,
    MIN_REPLICAS_TO_WRITE, REPL_PING_REPLICA_PERIOD, REPLICA_PRIORITY,
};

use super::condition::{Condition, Doubt, Obstacle, ObstacleKind, Shortfall, all, any, at_least, whichever};
use super::majority;

/// A cluster replica waits up to this long before it asks for votes (`clusterHandleSlaveFailover`).
const ELECTION_DELAY_MS: u64 = 1000;

/// What an input shows about a set. It numbers the servers and sentinels in any way it likes.
///
/// The conditions with a default are those that only running servers show. For a configuration, the rules about peers
/// report each link that would not work.
pub trait Evidence {
    /// The name of a node in messages.
    fn name(&self, node: usize) -> String;

    /// A numeric setting of a server, with 0 or 1 for a boolean one.
    fn setting(&self, server: usize, name: &str) -> Result<u64, Doubt>;

    fn replicas(&self, primary: usize) -> Result<Vec<usize>, Doubt>;

    fn electorate(&self, primary: usize) -> Result<Electorate, Doubt>;

    /// How a sentinel monitors the primary. Fails if it is down, or does not.
    fn watch(&self, sentinel: usize, primary: usize) -> Result<Watch, Doubt>;

    /// Whether a cluster node runs, and knows the primary.
    fn notices(&self, voter: usize, primary: usize) -> Condition;

    /// Whether a replica runs, and gets the writes of its primary.
    fn is_in_sync(&self, replica: usize) -> Condition;

    /// Whether a replica gets the writes through another replica, and so needs no new orders.
    fn is_chained(&self, _replica: usize) -> bool {
        false
    }

    /// Whether `node` knows `peer`, and has a working connection to it.
    fn reaches(&self, node: usize, peer: usize) -> Condition;

    /// Whether a sentinel has a connection to a server, although it may consider it down. It then still sends it the new
    /// primary (`sentinelFailoverReconfNextSlave`).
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

/// Those who decide on a failover.
pub enum Electorate {
    /// Only an operator can start a failover.
    Manual,
    /// Also those that are down, or should monitor the primary and do not. Empty if it is not known which they are.
    Sentinels(Vec<usize>),
    /// The other primaries of a cluster that have slots. Those without slots do not vote.
    Primaries {
        others: Vec<usize>,
        /// How many primaries have slots, including this one and those that are not among the evidence.
        total: usize,
        /// How many of the latter seem to work.
        unread: usize,
    },
}

/// How a sentinel monitors a primary.
#[derive(Debug, Clone, Copy)]
pub struct Watch {
    pub quorum: usize,
    /// `down-after-milliseconds`, if it is known.
    pub down_after: Option<Duration>,
    /// How many sentinels it knows, including itself and those that are gone.
    pub known: usize,
    /// How many of those it reaches that are not among the evidence.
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

/// A replica, as the one who chooses sees it.
struct Candidate {
    node: usize,
    /// The lowest wins.
    priority: u64,
    eligibility: Condition,
}

impl Shard<'_> {
    fn under_sentinels(&self, sentinels: &[usize]) -> Failover {
        let watches: Vec<(usize, Result<Watch, Doubt>)> = sentinels
            .iter()
            .map(|sentinel| (*sentinel, self.evidence.watch(*sentinel, self.primary)))
            .collect();
        let mut elections = Vec::new();
        for (sentinel, watch) in &watches {
            if let Ok(watch) = watch {
                elections.push((*sentinel, self.elects_leader(*sentinel, watch, &watches)));
            }
        }
        let can_win = |election: &Condition| !election.as_ref().is_err_and(Doubt::is_certain);
        let mut leaders: Vec<usize> =
            elections.iter().filter(|(_, election)| can_win(election)).map(|(leader, _)| *leader).collect();
        if leaders.is_empty() {
            // Sentinels learn of the replicas from the primary, so its list shows what else would be in the way.
            leaders.push(self.primary);
        }
        // Any sentinel that can win may be the first to ask, and each has its own list of replicas.
        let mut successors = BTreeSet::new();
        let takeover = whichever(leaders.into_iter().map(|leader| {
            let candidates = self.replicas.iter().map(|replica| self.sentinel_candidate(leader, *replica));
            self.promote(candidates.collect(), Some(leader), &mut successors)
        }));

        let election = if sentinels.is_empty() {
            Err(Doubt::Unseen("its sentinels were not read".to_owned()))
        } else if elections.is_empty() {
            let total = sentinels.len();
            at_least(1, watches.iter().map(|(_, watch)| watch.clone().map(drop)), |shortfall| {
                too_few_votes(self.primary, "sentinels", majority(total), total, shortfall)
            })
        } else {
            let spoiler = self.spoiler(&elections, &watches);
            all([any(elections.into_iter().map(|(_, election)| election)), spoiler])
        };
        let watches: Vec<Watch> = watches.into_iter().filter_map(|(_, watch)| watch.ok()).collect();
        let quorum = watches.iter().map(|watch| watch.quorum).min().unwrap_or(1);
        let delay = nth_shortest(quorum, watches.iter().map(|watch| watch.down_after));
        Failover { election, takeover, successors, delay }
    }

    /// `sentinelGetLeader`. Only a sentinel that monitors the same address gives its vote.
    fn elects_leader(
        &self,
        leader: usize,
        own: &Watch,
        watches: &[(usize, Result<Watch, Doubt>)],
    ) -> Condition {
        let others = watches
            .iter()
            .filter(|(voter, _)| *voter != leader)
            .map(|(voter, watch)| all([watch.clone().map(drop), self.gets_vote(leader, *voter)]));
        let votes = once(Ok(())).chain(others).chain(unread_votes(own.unread));
        let needed = own.quorum.max(majority(own.known));
        // One that does not answer may only be a second address of another.
        let total = own.known.max(watches.iter().filter(|(_, watch)| watch.is_ok()).count());
        at_least(needed, votes, |shortfall| too_few_votes(leader, "sentinels", needed, total, shortfall))
    }

    /// A sentinel that sees its quorum asks for votes, also if it knows too many peers to win. Those who vote for it then
    /// wait for twice the `failover-timeout` before they ask themselves (`sentinelVoteLeader`), and it may be first again.
    fn spoiler(
        &self,
        elections: &[(usize, Condition)],
        watches: &[(usize, Result<Watch, Doubt>)],
    ) -> Condition {
        for (sentinel, election) in elections {
            let Err(Doubt::No(obstacle)) = election else { continue };
            let ObstacleKind::TooFewVotes { available, .. } = obstacle.kind else { continue };
            let watch =
                watches.iter().find(|(own, _)| own == sentinel).and_then(|(_, watch)| watch.as_ref().ok());
            if watch.is_some_and(|watch| available >= watch.quorum.max(2)) {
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

    /// `sentinelSelectSlave`.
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

    /// `markNodeAsFailingIfNeeded` and `clusterSendFailoverAuthIfNeeded` both need a majority of `total`.
    fn in_cluster(&self, voters: &[usize], total: usize, unread: usize) -> Failover {
        let needed = majority(total);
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

        let candidate = |replica: &usize| {
            let votes = match election {
                Ok(()) => has_majority(*replica, &|voter| self.gets_vote(*replica, voter)),
                // The replica would only repeat what the election has said.
                Err(_) => Ok(()),
            };
            let is_running = self.evidence.notices(*replica, self.primary);
            let eligibility = all([is_running, self.runs_for_election(*replica, delay), votes]);
            Candidate { node: *replica, priority: 0, eligibility }
        };
        let mut successors = BTreeSet::new();
        let takeover = self.promote(self.replicas.iter().map(candidate).collect(), None, &mut successors);
        Failover { election, takeover, successors, delay }
    }

    /// `clusterHandleSlaveFailover`.
    fn runs_for_election(&self, replica: usize, delay: Option<Duration>) -> Condition {
        let setting = |name| self.evidence.setting(replica, name);
        if setting(CLUSTER_REPLICA_NO_FAILOVER)? != 0 {
            let help = "unless that is intended, turn it off";
            return Err(self.never_promoted(replica, "`cluster-replica-no-failover`", help));
        }
        let factor = setting(CLUSTER_REPLICA_VALIDITY_FACTOR)?;
        let (Some(delay), 1..) = (delay, factor) else { return Ok(()) };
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

    /// Adds the candidates that may be chosen to `successors`, and returns whether the set would work after that.
    fn promote(
        &self,
        mut candidates: Vec<Candidate>,
        leader: Option<usize>,
        successors: &mut BTreeSet<usize>,
    ) -> Condition {
        let is_ruled_out =
            |candidate: &Candidate| candidate.eligibility.as_ref().is_err_and(Doubt::is_certain);
        if candidates.iter().all(is_ruled_out) {
            return all(candidates
                .into_iter()
                .map(|candidate| candidate.eligibility)
                .chain([Err(self.no_replica())]));
        }
        candidates.retain(|candidate| !is_ruled_out(candidate));
        // Of replicas with the same priority, the one with the most recent data wins.
        let rank =
            |candidate: &Candidate| (candidate.priority, self.evidence.is_in_sync(candidate.node).is_err());
        let is_safe_choice = |candidate: &&Candidate| candidate.eligibility.is_ok() && !rank(candidate).1;
        let last_rank = candidates.iter().filter(is_safe_choice).map(rank).min();
        candidates.retain(|candidate| last_rank.is_none_or(|last| rank(candidate) <= last));
        successors.extend(candidates.iter().map(|candidate| candidate.node));
        whichever(
            candidates
                .into_iter()
                .map(|candidate| all([candidate.eligibility, self.takes_over(candidate.node, leader)])),
        )
    }

    /// `leader` is the sentinel that carries out the failover. Cluster nodes do that themselves.
    fn takes_over(&self, successor: usize, leader: Option<usize>) -> Condition {
        let evidence = self.evidence;
        let obeys = |server: usize| if leader.is_some() { evidence.obeys_sentinels(server) } else { Ok(()) };
        let follows = |replica: usize| {
            let is_told = match leader {
                Some(leader) if evidence.is_connected(leader, replica) => Ok(()),
                Some(leader) if evidence.is_in_sync(replica).is_ok() => {
                    evidence.reaches(leader, replica).map_err(Doubt::uncertain)
                }
                Some(leader) => evidence.reaches(leader, replica),
                // The replies to its own pings have the new owner of the slots, also if the successor does not know it.
                None => evidence.reaches(replica, successor),
            };
            all([is_told, obeys(replica), evidence.can_replicate(replica, successor)])
        };
        let others = self.replicas.iter().copied().filter(|replica| *replica != successor);
        // A replica that is already cut off is no fault of the failover.
        let working = others
            .clone()
            .filter(|replica| evidence.is_in_sync(*replica).is_ok() && !evidence.is_chained(*replica));
        let mut following: Vec<(usize, Condition)> =
            working.map(|replica| (replica, follows(replica))).collect();
        following.push((
            self.primary,
            all([obeys(self.primary), evidence.can_replicate(self.primary, successor)]),
        ));

        let steps = [
            evidence.is_in_sync(successor),
            obeys(successor),
            evidence.would_take_writes(successor),
            self.has_enough_replicas(successor, others.map(follows)),
            evidence.serves_clients(successor, self.primary),
        ];
        let following = following.into_iter().map(|(replica, condition)| {
            condition.map_err(|doubt| {
                doubt.map_obstacle(|obstacle| self.explain_following(obstacle, replica, successor))
            })
        });
        all(steps.into_iter().chain(following))
    }

    fn explain_following(&self, obstacle: &mut Obstacle, replica: usize, successor: usize) {
        let [replica, successor] = [replica, successor].map(|node| self.evidence.name(node));
        obstacle.reason =
            format!("{successor} would take over, but {replica} could not follow it: {}", obstacle.reason);
        if obstacle.kind == ObstacleKind::NoReplica {
            obstacle.kind = ObstacleKind::Broken;
        }
    }

    /// `refreshGoodSlavesCount` in replication.c. The old primary is down, and does not count.
    fn has_enough_replicas(&self, successor: usize, followers: impl Iterator<Item = Condition>) -> Condition {
        let required = self.evidence.setting(successor, MIN_REPLICAS_TO_WRITE)?;
        if required == 0 || self.evidence.setting(successor, MIN_REPLICAS_MAX_LAG)? == 0 {
            return Ok(());
        }
        let required = usize::try_from(required).unwrap_or(usize::MAX);
        at_least(required, followers, |Shortfall { available, doubt }| {
            let reason = format!(
                "{} would take over, but refuse writes: its `min-replicas-to-write` is {required}, and it would have {}{}",
                self.evidence.name(successor),
                pluralize(available, "replica"),
                parenthesis(doubt.as_ref())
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

fn too_few_votes(asker: usize, voters: &str, needed: usize, total: usize, shortfall: Shortfall) -> Obstacle {
    let Shortfall { available, doubt } = shortfall;
    let reason = if needed > total {
        format!("a failover needs the votes of {needed} {voters}, but there {}", there_are(total))
    } else {
        let cause = parenthesis(doubt.as_ref());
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

fn unread_votes(count: usize) -> impl Iterator<Item = Condition> {
    repeat_n(Err(Doubt::Unseen("some of the voters were not read".to_owned())), count)
}

/// When the `count`th of some voters would notice. `None` if too few timeouts are known.
fn nth_shortest(count: usize, timeouts: impl Iterator<Item = Option<Duration>>) -> Option<Duration> {
    let mut known: Vec<Duration> = timeouts.flatten().collect();
    known.sort_unstable();
    known.get(count.saturating_sub(1)).copied()
}

fn there_are(count: usize) -> String {
    if count == 1 { "is 1".to_owned() } else { format!("are {count}") }
}

fn parenthesis(doubt: Option<&Doubt>) -> String {
    doubt.map(|doubt| format!(" ({})", doubt.reason())).unwrap_or_default()
}
