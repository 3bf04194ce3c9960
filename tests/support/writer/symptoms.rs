//! Decides which of a client's errors are harm. Any switchover closes connections and causes a few errors, and a busy
//! machine causes timeouts. So nothing here depends on a duration.

use std::collections::BTreeMap;

use redis::ErrorKind;

use super::client::Failure;
use super::load::Listener;

/// A switchover never causes this many errors in a row. They take at least five seconds, and longer on a machine that is slow for
/// the servers too.
const MAX_ERRORS_IN_A_ROW: usize = 250;
/// How many errors in a row may pass before `CLUSTERDOWN` counts as an outage. A node that learns that a primary has
/// become a replica, before it learns who has the slots now, reports the cluster as down. That lasted 33 ms on Valkey
/// 9.1, and 101 ms on Redis 6.2. This many errors take at least half a second.
const MAX_ERRORS_IN_GOSSIP: usize = 25;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Symptom {
    /// A server refused the login, or a permission.
    Denied,
    OutOfMemory,
    /// A server was down or refused writes, and no other took its place.
    Outage,
    /// No server took a write, try after try.
    Stuck,
    /// A write has run, but its connection was closed before the reply. What it popped is lost, and a retry repeats it.
    LostReply,
    /// The listener waits on a server on which its message does not arrive.
    LeftBehind(Listener),
}

#[derive(Default)]
pub(super) struct Symptoms {
    /// Each symptom so far, with the first error that showed it.
    pub(super) seen: BTreeMap<Symptom, String>,
    /// The servers that were out of service since the last acknowledged write, with their errors.
    unavailable: BTreeMap<String, String>,
    errors_in_a_row: usize,
}

impl Symptoms {
    pub(super) fn is_stuck(&self) -> bool {
        self.errors_in_a_row >= MAX_ERRORS_IN_A_ROW
    }

    /// Forgets the current run of errors, after a success or for a new client.
    pub(super) fn reset_attempts(&mut self) {
        self.errors_in_a_row = 0;
        self.unavailable.clear();
    }

    pub(super) fn note_failure(&mut self, Failure { address, error, .. }: &Failure) {
        let text = format!("{address}: {error}");
        self.errors_in_a_row += 1;
        let is_cluster_down =
            error.code() == Some("CLUSTERDOWN") && self.errors_in_a_row > MAX_ERRORS_IN_GOSSIP;
        let is_unavailable = error.is_connection_refusal()
            || matches!(error.code(), Some("LOADING" | "NOREPLICAS" | "MISCONF"))
            || is_cluster_down;
        // This is not an outage yet, because another server may take over. `note_success` decides that.
        if is_unavailable {
            self.unavailable.insert(address.clone(), text.clone());
        }
        let symptom = match error.code() {
            Some("NOAUTH" | "WRONGPASS" | "NOPERM" | "DENIED") => Symptom::Denied,
            _ if error.kind() == ErrorKind::AuthenticationFailed => Symptom::Denied,
            Some("OOM") => Symptom::OutOfMemory,
            _ if self.is_stuck() => Symptom::Stuck,
            _ => return,
        };
        // This server may have taken the place of the others. A client that it locks out cannot tell.
        if symptom == Symptom::Denied {
            self.unavailable.retain(|other, _| other == address);
        }
        self.seen.entry(symptom).or_insert(text);
    }

    pub(super) fn note_success(&mut self, address: &str) {
        // The write had to wait for the same server to come back, so no other server took its place.
        if let Some(text) = self.unavailable.remove(address) {
            self.seen.entry(Symptom::Outage).or_insert(text);
        }
        self.reset_attempts();
    }
}
