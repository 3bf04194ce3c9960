//! The sequences of operations to test.

use std::fmt;

use cachewright_test_servers::random::{self, Random};
use cachewright_test_servers::sampling::is_exhaustive;

use super::operation::Operation;
use super::testbed::AuthMode;

/// How many times the longest random sequence contains each operation.
const MAX_ROUNDS: usize = 2;

#[derive(Debug, Clone)]
pub(crate) struct Sequence {
    pub(crate) auth: AuthMode,
    pub(crate) operations: Vec<Operation>,
}

impl fmt::Display for Sequence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?} {:?}", self.auth, self.operations)
    }
}

/// How many sequences are tested on one testbed, one after the other.
const BATCH_SIZE: usize = 24;

/// Sequences that share a testbed.
pub(crate) struct Batch {
    pub(crate) auth: AuthMode,
    pub(crate) sequences: Vec<Sequence>,
}

/// The sequences for the server with this index, for each auth mode.
///
/// A normal run has one random sequence of two *rounds*, where a round is every operation once. A long run adds a
/// sequence of one round, and every ordered pair of operations; with `SEQUENCES=all`, every triple instead.
pub(crate) fn batches(server: u64) -> Vec<Batch> {
    let length = if std::env::var("SEQUENCES").is_ok_and(|sequences| sequences == "all") { 3 } else { 2 };
    let seed = random::seed();
    let mut batches = Vec::new();
    for (index, auth) in AuthMode::ALL.into_iter().enumerate() {
        // The auth modes split the permutations between them.
        let mut operations: Vec<Vec<Operation>> = if is_exhaustive() {
            permutations(length).into_iter().skip(index).step_by(AuthMode::ALL.len()).collect()
        } else {
            Vec::new()
        };
        // Another seed for each server and auth mode.
        let mut random = Random::new(seed + 10 * server + index as u64);
        let min_rounds = if is_exhaustive() { 1 } else { MAX_ROUNDS };
        operations.extend(
            (min_rounds..=MAX_ROUNDS).map(|rounds| (0..rounds).flat_map(|_| shuffled(&mut random)).collect()),
        );
        let sequences: Vec<Sequence> =
            operations.into_iter().map(|operations| Sequence { auth, operations }).collect();
        batches.extend(
            sequences.chunks(BATCH_SIZE).map(|sequences| Batch { auth, sequences: sequences.to_vec() }),
        );
    }
    batches
}

/// Every ordered selection of `length` distinct operations.
fn permutations(length: usize) -> Vec<Vec<Operation>> {
    let mut found: Vec<Vec<Operation>> = vec![Vec::new()];
    for _ in 0..length {
        let mut longer = Vec::new();
        for start in &found {
            for next in Operation::ALL.into_iter().filter(|next| !start.contains(next)) {
                longer.push([start.as_slice(), &[next]].concat());
            }
        }
        found = longer;
    }
    found
}

/// Every operation once, in random order.
fn shuffled(random: &mut Random) -> Vec<Operation> {
    let mut left = Operation::ALL.to_vec();
    let mut shuffled = Vec::new();
    while !left.is_empty() {
        shuffled.push(left.remove(random.below(left.len())));
    }
    shuffled
}
