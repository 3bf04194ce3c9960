//! A client that writes all the time, and notices if an acknowledged write is lost.
//!
//! Each write adds a new number to a set, so no later write hides the loss of an earlier one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use cachewright_test_servers::wait::{self, try_until, until};
use redis::{Cmd, Connection, ErrorKind, FromRedisValue, RedisResult, ServerErrorKind, TlsCertificates};

const MAX_REDIRECTS: usize = 8;
const TIMEOUT: Duration = Duration::from_secs(3);
/// Sentinel's guidelines for clients ask for a few hundred milliseconds, because another sentinel can answer.
const SENTINEL_TIMEOUT: Duration = Duration::from_millis(500);
const RETRY_DELAY: Duration = Duration::from_millis(20);

/// Shared by all writers, because one may find the sets of another.
static NEXT_NUMBER: AtomicUsize = AtomicUsize::new(1);

/// What a client writes.
pub(crate) struct Load {
    /// It writes to them in turn.
    pub(crate) keys: Vec<Vec<u8>>,
    /// The time between two writes. Without it, the writers of parallel tests would starve the servers.
    pub(crate) pause: Duration,
}

impl Default for Load {
    /// The keys contain all characters that are difficult for shells and clients.
    fn default() -> Self {
        let key = |index| [format!("key \"{index}'\n $HOME % ").as_bytes(), &[0, 255, b'\\']].concat();
        Load { keys: (0..400).map(key).collect(), pause: Duration::from_millis(1) }
    }
}

/// How a client finds the server for a key.
#[derive(Clone)]
pub(crate) enum Route {
    /// It asks these sentinels for the primary `cache`, and again after each error.
    Sentinels(Vec<String>),
    /// It tries these servers in turn, and follows redirections.
    Servers(Vec<String>),
}

#[derive(Clone)]
pub(crate) struct Access {
    pub(crate) user: String,
    pub(crate) password: String,
    pub(crate) tls: Option<TlsCertificates>,
    /// The addresses of host names.
    pub(crate) names: Arc<RwLock<BTreeMap<String, String>>>,
}

impl Access {
    pub(crate) fn connect(&self, address: &str, logs_in: bool) -> RedisResult<Connection> {
        self.connect_within(TIMEOUT, address, logs_in)
    }

    pub(crate) fn connect_within(
        &self,
        timeout: Duration,
        address: &str,
        logs_in: bool,
    ) -> RedisResult<Connection> {
        let (host, port) = address.rsplit_once(':').unwrap();
        let host = self.names.read().unwrap().get(host).map_or(host, String::as_str).to_owned();
        let login = if logs_in { format!("{}:{}@", self.user, self.password) } else { String::new() };
        let client = match &self.tls {
            Some(tls) => redis::Client::build_with_tls(
                format!("rediss://{login}{host}:{port}/#insecure"),
                tls.clone(),
            )?,
            None => redis::Client::open(format!("redis://{login}{host}:{port}"))?,
        };
        let connection = client.get_connection_with_timeout(timeout)?;
        connection.set_read_timeout(Some(timeout))?;
        Ok(connection)
    }
}

pub(crate) struct Writer {
    progress: Arc<Progress>,
    key_count: usize,
    thread: Option<JoinHandle<Client>>,
}

/// What a [`Writer`] shares with its thread.
#[derive(Default)]
struct Progress {
    must_stop: AtomicBool,
    acknowledged: AtomicUsize,
    longest_stall: Mutex<Duration>,
}

#[derive(Debug)]
pub(crate) struct Write {
    pub(crate) number: usize,
    pub(crate) sent: Instant,
    pub(crate) acknowledged: Instant,
}

#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) acknowledged: usize,
    /// The acknowledged writes that the servers no longer have, oldest first.
    pub(crate) lost: Vec<Write>,
    /// The longest time between two acknowledged writes.
    pub(crate) longest_stall: Duration,
}

struct Client {
    route: Route,
    access: Access,
    load: Load,
    connections: BTreeMap<String, Connection>,
    /// Where to send a key for which `key_owners` has nothing.
    default: Option<String>,
    attempts: usize,
    /// The node of a cluster that last served each key.
    key_owners: BTreeMap<usize, String>,
    acknowledged: Vec<Write>,
}

impl Writer {
    /// Returns once every key has a value.
    pub(crate) fn start(route: Route, access: Access) -> Self {
        let writer = Self::spawn(route, access);
        writer.wait_for_round();
        writer
    }

    /// The servers need not run yet.
    pub(crate) fn spawn(route: Route, access: Access) -> Self {
        Self::with_load(route, access, Load::default())
    }

    pub(crate) fn with_load(route: Route, access: Access, load: Load) -> Self {
        let (progress, key_count) = (Arc::<Progress>::default(), load.keys.len());
        let mut client = Client {
            route,
            access,
            load,
            connections: BTreeMap::new(),
            default: None,
            attempts: 0,
            key_owners: BTreeMap::new(),
            acknowledged: Vec::new(),
        };
        let shared = Arc::clone(&progress);
        let thread = std::thread::spawn(move || {
            client.write(&shared);
            client
        });
        Writer { progress, key_count, thread: Some(thread) }
    }

    /// Returns a condition that holds once every key has been written once more.
    pub(crate) fn next_round(&self) -> impl Fn() -> bool {
        let count = || self.progress.acknowledged.load(Ordering::Relaxed);
        let target = count() + self.key_count;
        move || count() > target
    }

    #[track_caller]
    pub(crate) fn wait_for_round(&self) {
        until("every key is written", self.next_round());
    }

    /// The longest time between two acknowledged writes so far.
    pub(crate) fn longest_stall(&self) -> Duration {
        *self.progress.longest_stall.lock().unwrap()
    }

    /// Stops writing, and looks for every acknowledged write on the primaries.
    #[track_caller]
    pub(crate) fn check(mut self) -> Outcome {
        self.wait_for_round();
        self.progress.must_stop.store(true, Ordering::Relaxed);
        let mut client = self.thread.take().unwrap().join().unwrap();
        let mut kept = BTreeSet::new();
        for index in 0..self.key_count {
            kept.extend(try_until(wait::TIMEOUT, || client.read(index).ok()).expect("a key cannot be read"));
        }
        Outcome {
            acknowledged: client.acknowledged.len(),
            lost: client.acknowledged.into_iter().filter(|write| !kept.contains(&write.number)).collect(),
            longest_stall: self.longest_stall(),
        }
    }

    /// Panics if an acknowledged write was lost.
    #[track_caller]
    pub(crate) fn finish(self) -> Outcome {
        let outcome = self.check();
        let Outcome { acknowledged, lost, .. } = &outcome;
        assert!(lost.is_empty(), "lost {} of {acknowledged} acknowledged writes", lost.len());
        outcome
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.progress.must_stop.store(true, Ordering::Relaxed);
    }
}

impl Client {
    fn write(&mut self, progress: &Progress) {
        while !progress.must_stop.load(Ordering::Relaxed) {
            let index = self.acknowledged.len() % self.load.keys.len();
            let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
            let sent = Instant::now();
            if self.add(index, number).is_err() {
                std::thread::sleep(RETRY_DELAY);
                continue;
            }
            if let Some(previous) = self.acknowledged.last() {
                let mut longest = progress.longest_stall.lock().unwrap();
                *longest = previous.acknowledged.elapsed().max(*longest);
            }
            self.acknowledged.push(Write { number, sent, acknowledged: Instant::now() });
            progress.acknowledged.store(self.acknowledged.len(), Ordering::Relaxed);
            std::thread::sleep(self.load.pause);
        }
    }

    fn add(&mut self, index: usize, number: usize) -> RedisResult<()> {
        let key = self.load.keys[index].clone();
        self.query(index, redis::cmd("SADD").arg(key).arg(number))
    }

    fn read(&mut self, index: usize) -> RedisResult<Vec<usize>> {
        // A replica would answer the read, but refuses this write.
        self.add(index, 0)?;
        let key = self.load.keys[index].clone();
        self.query(index, redis::cmd("SMEMBERS").arg(key))
    }

    fn first_address(&mut self) -> RedisResult<String> {
        self.attempts += 1;
        match &self.route {
            Route::Servers(all) => Ok(all[self.attempts % all.len()].clone()),
            Route::Sentinels(all) => {
                let address = &all[self.attempts % all.len()];
                let mut sentinel = self.access.connect_within(SENTINEL_TIMEOUT, address, false)?;
                let (host, port): (String, u16) = redis::cmd("SENTINEL")
                    .arg("GET-MASTER-ADDR-BY-NAME")
                    .arg("cache")
                    .query(&mut sentinel)?;
                Ok(format!("{host}:{port}"))
            }
        }
    }

    fn query<T: FromRedisValue>(&mut self, index: usize, command: &Cmd) -> RedisResult<T> {
        if self.default.is_none() {
            self.default = Some(self.first_address()?);
        }
        let (mut address, mut asking) =
            (self.key_owners.get(&index).or(self.default.as_ref()).unwrap().clone(), false);
        for _ in 0..MAX_REDIRECTS {
            let reply = self.connection(&address).and_then(|connection| {
                if asking {
                    redis::cmd("ASKING").exec(connection)?;
                }
                command.query(connection)
            });
            let Err(error) = reply else { return reply };
            let Some((to, _)) = error.redirect_node() else {
                self.connections.remove(&address);
                self.key_owners.retain(|_, owner| *owner != address);
                self.default = None;
                return Err(error);
            };
            to.clone_into(&mut address);
            asking = error.kind() == ErrorKind::Server(ServerErrorKind::Ask);
            if !asking {
                self.key_owners.insert(index, address.clone());
            }
        }
        Err((ErrorKind::Client, "too many redirections").into())
    }

    fn connection(&mut self, address: &str) -> RedisResult<&mut Connection> {
        if !self.connections.contains_key(address) {
            self.connections.insert(address.to_owned(), self.access.connect(address, true)?);
        }
        Ok(self.connections.get_mut(address).unwrap())
    }
}
