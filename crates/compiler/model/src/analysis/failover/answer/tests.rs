//! Missing evidence must never lead to a wrong "yes" or "no". Real servers judge the answers themselves, in
//! `tests/servers/analyze/judge`.

use super::*;

/// The replicas are the nodes 0 and 1.
const PRIMARY: usize = 2;
const VOTERS: [usize; 3] = [3, 4, 5];

#[derive(Debug, Clone)]
struct Replica {
    priority: u64,
    min_replicas_to_write: u64,
    is_in_sync: Condition,
    is_reachable: Condition,
    takes_writes: Condition,
    can_replicate: Condition,
}

/// A primary with two replicas and healthy voters.
#[derive(Debug, Clone)]
struct Facts {
    is_cluster: bool,
    replicas: [Replica; 2],
}

impl Evidence for Facts {
    fn name(&self, node: usize) -> String {
        node.to_string()
    }

    fn setting(&self, server: usize, name: &str) -> Result<u64, Doubt> {
        Ok(match name {
            REPLICA_PRIORITY => self.replicas[server].priority,
            MIN_REPLICAS_TO_WRITE => self.replicas[server].min_replicas_to_write,
            MIN_REPLICAS_MAX_LAG => 10,
            _ => 0,
        })
    }

    fn replicas(&self, _primary: usize) -> Result<Vec<usize>, Doubt> {
        Ok(vec![0, 1])
    }

    fn electorate(&self, _primary: usize) -> Result<Electorate, Doubt> {
        Ok(if self.is_cluster {
            Electorate::Primaries { others: VOTERS.to_vec(), total: VOTERS.len() + 1, unread: 0 }
        } else {
            Electorate::Sentinels(VOTERS.to_vec())
        })
    }

    fn watch(&self, _sentinel: usize, _primary: usize) -> Result<Watch, Doubt> {
        Ok(Watch { quorum: 2, down_after: None, known: VOTERS.len(), unread: 0 })
    }

    fn notices(&self, _voter: usize, _primary: usize) -> Condition {
        Ok(())
    }

    fn is_in_sync(&self, replica: usize) -> Condition {
        self.replicas[replica].is_in_sync.clone()
    }

    fn reaches(&self, _node: usize, peer: usize) -> Condition {
        self.replicas.get(peer).map_or(Ok(()), |replica| replica.is_reachable.clone())
    }

    fn would_take_writes(&self, replica: usize) -> Condition {
        self.replicas[replica].takes_writes.clone()
    }

    fn can_replicate(&self, replica: usize, _source: usize) -> Condition {
        self.replicas.get(replica).map_or(Ok(()), |replica| replica.can_replicate.clone())
    }
}

fn obstacle() -> Obstacle {
    Obstacle::new(0, ObstacleKind::Broken, "", "")
}

fn holds_if(is_true: bool) -> Condition {
    is_true.ok_or_else(|| obstacle().certain())
}

/// All combinations of two values for each field.
fn all_replicas() -> impl Iterator<Item = Replica> {
    (0..64).map(|bits: u8| Replica {
        priority: if bits & 1 == 0 { 100 } else { 10 },
        min_replicas_to_write: u64::from(bits & 2 != 0),
        is_in_sync: holds_if(bits & 4 == 0),
        is_reachable: holds_if(bits & 8 == 0),
        takes_writes: holds_if(bits & 16 == 0),
        can_replicate: holds_if(bits & 32 == 0),
    })
}

/// `None` if the answer is "unknown".
fn fails_over(facts: &Facts) -> Option<bool> {
    match would_fail_over(facts, PRIMARY).answer() {
        Ok(()) => Some(true),
        Err(doubt) => doubt.is_certain().then_some(false),
    }
}

/// Replaces each condition of the first replica with `doubt`. The answer must stay the same, or become unknown.
fn assert_no_guess(facts: &Facts, doubt: &Doubt) {
    let expected = fails_over(facts);
    let [known, other] = &facts.replicas;
    for doubtful in [
        Replica { is_in_sync: Err(doubt.clone()), ..known.clone() },
        Replica { is_reachable: Err(doubt.clone()), ..known.clone() },
        Replica { takes_writes: Err(doubt.clone()), ..known.clone() },
        Replica { can_replicate: Err(doubt.clone()), ..known.clone() },
    ] {
        let partial = Facts { replicas: [doubtful, other.clone()], ..*facts };
        let answer = fails_over(&partial);
        assert!(
            answer.is_none() || answer == expected,
            "{answer:?} for {partial:?}, but {expected:?} for {facts:?}"
        );
    }
}

#[test]
fn a_doubt_about_a_replica_keeps_the_answer_or_makes_it_unknown() {
    for is_cluster in [true, false] {
        for first in all_replicas() {
            for second in all_replicas() {
                let facts = Facts { is_cluster, replicas: [first.clone(), second] };
                assert_no_guess(&facts, &Doubt::Unseen(String::new()));
                assert_no_guess(&facts, &obstacle().possible());
            }
        }
    }
}
