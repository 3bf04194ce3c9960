//! Clients that write all the time, and notice what a change does to them and to their data.
//!
//! A [`Load`] says what they write. `key` is the checker, and `symptoms` judges their errors. None of this uses code of
//! the product.
//!
//! A round is one write to every key. Ballast is large keys that are written once, before the first round. The late
//! database stays empty until a change is under way, and then gets a copy of every key. Listeners are clients that
//! block until the final check sends them a message.

mod client;
mod key;
mod listeners;
mod load;
pub(crate) mod memcached;
mod symptoms;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use cachewright_test_servers::wait::{self, try_until, until};

use self::client::{Client, Failure};
use self::key::Key;
use self::listeners::Listening;
use self::symptoms::Symptoms;
#[allow(unused_imports, reason = "each test binary uses a part")]
pub(crate) use self::{
    client::{Access, Route},
    key::{Damage, Write},
    load::{Ballast, Kind, Listener, Load},
    symptoms::Symptom,
};

const RETRY_DELAY: Duration = Duration::from_millis(20);

/// A client that writes in a thread of its own, until the test checks or drops it.
pub(crate) struct Writer {
    progress: Arc<Progress>,
    listeners: Vec<Listening>,
    thread: Option<JoinHandle<Worker>>,
}

/// What a [`Writer`] shares with its thread.
#[derive(Default)]
struct Progress {
    must_stop: AtomicBool,
    is_late_database_open: AtomicBool,
    /// Set by [`Writer::reconnect`]. The thread switches to this client before its next write.
    next_client: Mutex<Option<Client>>,
    /// How many keys are written in turn. It grows when the late database opens.
    key_count: AtomicUsize,
    acknowledged: AtomicUsize,
    errors: AtomicUsize,
    longest_stall: Mutex<Duration>,
    symptoms: Mutex<Symptoms>,
}

#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) acknowledged: usize,
    /// The acknowledged writes whose effect the servers no longer have, oldest first. That includes deletions and TTLs.
    pub(crate) lost: Vec<Write>,
    /// The longest time between two acknowledged writes.
    pub(crate) longest_stall: Duration,
    /// How often a write had to be sent again.
    pub(crate) errors: usize,
    /// The harm that the client has seen, each kind with the first error that showed it.
    pub(crate) symptoms: BTreeMap<Symptom, String>,
}

impl Outcome {
    /// For each kind of damage, the number of writes and the first key that has it.
    pub(crate) fn damage(&self) -> BTreeMap<Damage, (usize, &str)> {
        let mut counts = BTreeMap::new();
        for write in &self.lost {
            counts.entry(write.damage).or_insert((0, write.key.as_str())).0 += 1;
        }
        counts
    }
}

/// The state of the thread that writes.
struct Worker {
    client: Client,
    load: Load,
    /// The keys of the late database come last.
    keys: Vec<Key>,
    progress: Arc<Progress>,
    /// From when to when the ballast was written.
    loading: std::ops::Range<Instant>,
}

impl Writer {
    /// Returns once every key has a value.
    pub(crate) fn start(route: Route, access: Access) -> Self {
        let writer = Self::spawn(route, access);
        writer.wait_for_round();
        writer
    }

    /// Like [`Self::start`], but returns at once, so the servers need not run yet.
    pub(crate) fn spawn(route: Route, access: Access) -> Self {
        Self::with_load(route, access, Load::default())
    }

    pub(crate) fn with_load(route: Route, access: Access, load: Load) -> Self {
        let progress = Arc::new(Progress { key_count: load.keys.len().into(), ..Progress::default() });
        let listen = |listener: &Listener| Listening::start(*listener, route.clone(), access.clone());
        let listeners = load.listeners.iter().map(listen).collect();
        let mut worker = Worker {
            client: Client::new(route, access),
            keys: keys(&load),
            load,
            progress: Arc::clone(&progress),
            loading: Instant::now()..Instant::now(),
        };
        let thread = std::thread::spawn(move || {
            worker.run();
            worker
        });
        Writer { progress, listeners, thread: Some(thread) }
    }

    /// Starts the writes to [`Load::late_database`].
    pub(crate) fn open_late_database(&self) {
        self.progress.is_late_database_open.store(true, Ordering::Relaxed);
    }

    /// Closes the connections of the client that writes, and goes on with these addresses and this login.
    pub(crate) fn reconnect(&self, route: Route, access: Access) {
        *self.progress.next_client.lock().unwrap() = Some(Client::new(route, access));
        until("the client has reconnected", || self.progress.next_client.lock().unwrap().is_none());
    }

    /// Leaves the listeners out of the check, for a change after which they cannot be expected to get their message.
    pub(crate) fn stop_listeners(&mut self) {
        self.listeners.clear();
    }

    /// Returns a condition that holds once every key has been written once more.
    pub(crate) fn next_round(&self) -> impl Fn() -> bool {
        let count = || self.progress.acknowledged.load(Ordering::Relaxed);
        let start = count();
        move || count() > start + self.progress.key_count.load(Ordering::Relaxed)
    }

    #[track_caller]
    pub(crate) fn wait_for_round(&self) {
        until("every key is written", self.next_round());
    }

    /// Waits until every key has been written once more, or the servers keep refusing. Returns whether it was.
    pub(crate) fn can_write(&self) -> bool {
        let has_written = self.next_round();
        let is_decided = || has_written() || self.progress.symptoms.lock().unwrap().is_stuck();
        try_until(wait::TIMEOUT * 2, || is_decided().then_some(()));
        has_written()
    }

    /// The longest time between two acknowledged writes so far.
    pub(crate) fn longest_stall(&self) -> Duration {
        *self.progress.longest_stall.lock().unwrap()
    }

    pub(crate) fn symptoms(&self) -> BTreeMap<Symptom, String> {
        self.progress.symptoms.lock().unwrap().seen.clone()
    }

    /// Stops writing, and compares each key on the primaries with what it may hold. Afterwards, the servers have all keys
    /// of the load, but no ballast and nothing in the late database.
    #[track_caller]
    pub(crate) fn check(mut self) -> Outcome {
        self.wait_for_round();
        self.progress.must_stop.store(true, Ordering::Relaxed);
        let mut worker = self.thread.take().unwrap().join().unwrap();
        let mut lost = worker.check();
        lost.sort_by_key(|write| write.acknowledged);
        let mut symptoms = self.symptoms();
        if let Some(key) = worker.keys.iter().find(|key| key.has_lost_reply()) {
            symptoms.insert(Symptom::LostReply, key.label());
        }
        for listening in &self.listeners {
            if !listening.is_reached(&mut worker.client) {
                symptoms.insert(Symptom::LeftBehind(listening.listener), "it got no message".to_owned());
            }
        }
        Outcome {
            acknowledged: self.progress.acknowledged.load(Ordering::Relaxed),
            lost,
            longest_stall: self.longest_stall(),
            errors: self.progress.errors.load(Ordering::Relaxed),
            symptoms,
        }
    }

    /// Stops writing, and keeps what the servers must hold from now on.
    #[track_caller]
    pub(crate) fn stop(mut self) -> Written {
        self.wait_for_round();
        self.progress.must_stop.store(true, Ordering::Relaxed);
        Written(self.thread.take().unwrap().join().unwrap())
    }

    /// Panics if an acknowledged write or a reply was lost, or a listener was left behind.
    #[track_caller]
    pub(crate) fn finish(self) -> Outcome {
        let outcome = self.finish_after_fault();
        assert!(!outcome.symptoms.contains_key(&Symptom::LostReply), "{outcome:?}");
        outcome
    }

    /// Like [`Self::finish`], after a crash or a stop that was not planned. Those can lose a reply.
    #[track_caller]
    pub(crate) fn finish_after_fault(self) -> Outcome {
        let outcome = self.check();
        let Outcome { acknowledged, lost, symptoms, .. } = &outcome;
        let damage = outcome.damage();
        assert!(lost.is_empty(), "lost {} of {acknowledged} acknowledged writes: {damage:?}", lost.len());
        assert!(!symptoms.keys().any(|symptom| matches!(symptom, Symptom::LeftBehind(_))), "{symptoms:?}");
        outcome
    }
}

/// The writes of a [`Writer`] that has stopped.
pub(crate) struct Written(Worker);

impl Written {
    /// Panics unless these servers, which may be other ones, have the effect of every acknowledged write.
    #[track_caller]
    pub(crate) fn assert_on(&mut self, route: Route, access: Access) {
        self.0.client = Client::new(route, access);
        // The check itself writes, and other servers will not have that.
        let keys = self.0.keys.clone();
        let lost = self.0.check();
        self.0.keys = keys;
        assert!(lost.is_empty(), "{} writes are missing, such as {:?}", lost.len(), lost[0]);
    }
}

impl Drop for Writer {
    /// Waits for the thread, because its writes would look like damage to the next writer.
    fn drop(&mut self) {
        self.progress.must_stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            // Its panic has been printed.
            let _ = thread.join();
        }
    }
}

/// The keys of a load, followed by their copies in the late database.
fn keys(load: &Load) -> Vec<Key> {
    let Load { kinds, databases, .. } = load;
    let mut early = Vec::new();
    let mut late = Vec::new();
    for (index, prefix) in load.keys.iter().enumerate() {
        let kind = kinds[index % kinds.len()];
        // Each database gets each kind.
        early.push(Key::new(prefix, databases[index / kinds.len() % databases.len()], kind));
        late.extend(load.late_database.map(|database| Key::new(prefix, database, kind)));
    }
    early.extend(late);
    early
}

/// Repeats a part of the check until it succeeds. Panics with its error after the timeout.
#[track_caller]
fn retry<T>(mut attempt: impl FnMut() -> Result<T, Failure>) -> T {
    let result = try_until(wait::TIMEOUT, || attempt().ok());
    result.unwrap_or_else(|| attempt().expect("a key cannot be checked"))
}

impl Worker {
    /// Writes the ballast, and then all keys in turn until the writer must stop. Records the longest time between two
    /// acknowledged writes, and adds the keys of the late database once that opens.
    fn run(&mut self) {
        for ballast in self.load.ballast.clone() {
            for command in ballast.commands() {
                self.repeat(|client, _| client.query(0, ballast.key().as_bytes(), &command).map(drop));
            }
        }
        self.loading.end = Instant::now();

        let progress = Arc::clone(&self.progress);
        let mut previous: Option<Instant> = None;
        let mut index = 0;
        while self.repeat(|client, keys| keys[index].write(client)) {
            if let Some(previous) = previous.replace(Instant::now()) {
                let mut longest = progress.longest_stall.lock().unwrap();
                *longest = previous.elapsed().max(*longest);
            }
            index += 1;
            // The first round has no pauses, because the test waits for it.
            let is_after_first_round =
                progress.acknowledged.fetch_add(1, Ordering::Relaxed) >= self.load.keys.len();
            if is_after_first_round {
                std::thread::sleep(self.load.pause);
                // A key that has moved shows that a change is under way.
                if self.client.has_seen_a_move {
                    progress.is_late_database_open.store(true, Ordering::Relaxed);
                }
            }
            let is_open = progress.is_late_database_open.load(Ordering::Relaxed);
            let has_just_opened =
                is_open && progress.key_count.swap(self.keys.len(), Ordering::Relaxed) < self.keys.len();
            if has_just_opened {
                // Write the keys of the late database next, because the change may be over soon.
                index = self.load.keys.len();
            }
            index %= progress.key_count.load(Ordering::Relaxed);
        }
    }

    /// Repeats a write until a server acknowledges it. Returns false if the writer must stop first.
    fn repeat(&mut self, mut write: impl FnMut(&mut Client, &mut [Key]) -> Result<(), Failure>) -> bool {
        let progress = &self.progress;
        while !progress.must_stop.load(Ordering::Relaxed) {
            // The lock is held until the old client's errors are forgotten.
            let mut next_client = progress.next_client.lock().unwrap();
            if let Some(client) = next_client.take() {
                self.client = client;
                progress.symptoms.lock().unwrap().reset_attempts();
            }
            drop(next_client);
            let Err(failure) = write(&mut self.client, &mut self.keys) else {
                progress.symptoms.lock().unwrap().note_success(&self.client.last_address);
                return true;
            };
            progress.symptoms.lock().unwrap().note_failure(&failure);
            // Errors in the first round do not count, because the client is still looking for the primary. A later
            // error shows that a change is under way.
            if progress.acknowledged.load(Ordering::Relaxed) > self.load.keys.len() {
                progress.errors.fetch_add(1, Ordering::Relaxed);
                progress.is_late_database_open.store(true, Ordering::Relaxed);
            }
            std::thread::sleep(RETRY_DELAY);
        }
        false
    }

    /// Returns the writes that the servers have lost. Deletes the ballast and the keys of the late database.
    #[track_caller]
    fn check(&mut self) -> Vec<Write> {
        let client = &mut self.client;
        let mut lost = Vec::new();
        for key in &mut self.keys[..self.progress.key_count.load(Ordering::Relaxed)] {
            retry(|| key.check(client));
            lost.append(&mut key.lost);
            if Some(key.database) == self.load.late_database {
                retry(|| key.remove(client));
            }
        }
        for ballast in &self.load.ballast {
            let key = ballast.key();
            if !retry(|| ballast.is_complete(client)) {
                let std::ops::Range { start: sent, end: acknowledged } = self.loading;
                lost.push(Write {
                    key: format!("0/{key}"),
                    has_ttl: matches!(ballast, Ballast::Bytes { .. }),
                    damage: Damage::Missing,
                    sent,
                    acknowledged,
                });
            }
            retry(|| client.query(0, key.as_bytes(), redis::cmd("UNLINK").arg(key)));
        }
        lost
    }
}
