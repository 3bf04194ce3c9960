//! A client that writes all the time, and notices if an acknowledged write is lost.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, RwLock};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use cachewright_test_servers::wait::until;
use redis::{Cmd, Connection, ErrorKind, FromRedisValue, RedisResult, ServerErrorKind, TlsCertificates};

/// The number of keys that it writes in turn.
const KEY_COUNT: usize = 400;
const MAX_REDIRECTS: usize = 8;
const TIMEOUT: Duration = Duration::from_secs(3);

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
        let connection = client.get_connection_with_timeout(TIMEOUT)?;
        connection.set_read_timeout(Some(TIMEOUT))?;
        Ok(connection)
    }
}

pub(crate) struct Writer {
    stop: Arc<AtomicBool>,
    count: Arc<AtomicUsize>,
    longest_stall: Arc<Mutex<Duration>>,
    thread: Option<JoinHandle<Client>>,
}

#[derive(Debug)]
pub(crate) struct Outcome {
    pub(crate) acknowledged: usize,
    /// The longest time between two acknowledged writes.
    pub(crate) longest_stall: Duration,
}

struct Client {
    route: Route,
    access: Access,
    connections: BTreeMap<String, Connection>,
    /// Where to send a key for which `key_owners` has nothing.
    default: Option<String>,
    attempts: usize,
    /// The node of a cluster that last served each key.
    key_owners: BTreeMap<usize, String>,
    /// The last acknowledged value of each key.
    acknowledged: Vec<usize>,
    lost: Vec<usize>,
    longest_stall: Arc<Mutex<Duration>>,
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
        let longest_stall = Arc::<Mutex<Duration>>::default();
        let (stop, count) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
        let mut client = Client {
            route,
            access,
            connections: BTreeMap::new(),
            default: None,
            attempts: 0,
            key_owners: BTreeMap::new(),
            acknowledged: vec![0; KEY_COUNT],
            lost: Vec::new(),
            longest_stall: Arc::clone(&longest_stall),
        };
        let (must_stop, written) = (Arc::clone(&stop), Arc::clone(&count));
        let thread = std::thread::spawn(move || {
            client.write(&must_stop, &written);
            client
        });
        Writer { stop, count, longest_stall, thread: Some(thread) }
    }

    /// Waits until every key is written once more. Each write checks the previous value of its key.
    pub(crate) fn wait_for_round(&self) {
        let target = self.count.load(Ordering::Relaxed) + KEY_COUNT;
        until("every key is written", || self.count.load(Ordering::Relaxed) > target);
    }

    /// The longest time between two acknowledged writes so far.
    pub(crate) fn longest_stall(&self) -> Duration {
        *self.longest_stall.lock().unwrap()
    }

    /// Panics if an acknowledged write was lost.
    #[track_caller]
    pub(crate) fn finish(mut self) -> Outcome {
        self.wait_for_round();
        self.stop.store(true, Ordering::Relaxed);
        let client = self.thread.take().unwrap().join().unwrap();
        assert!(client.lost.is_empty(), "lost {} acknowledged writes: {:?}", client.lost.len(), client.lost);
        Outcome { acknowledged: self.count.load(Ordering::Relaxed), longest_stall: self.longest_stall() }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
    }
}

impl Client {
    fn write(&mut self, stop: &AtomicBool, count: &AtomicUsize) {
        let (mut value, mut last_success) = (1, None::<Instant>);
        while !stop.load(Ordering::Relaxed) {
            let index = value % KEY_COUNT;
            let reply = self.query::<Option<usize>>(index, redis::cmd("GETSET").arg(key(index)).arg(value));
            if let Ok(previous) = reply {
                self.lost.extend(
                    Some(self.acknowledged[index]).filter(|expected| previous.unwrap_or(0) < *expected),
                );
                self.acknowledged[index] = value;
                let stall =
                    last_success.replace(Instant::now()).map_or(Duration::ZERO, |last| last.elapsed());
                let mut longest = self.longest_stall.lock().unwrap();
                *longest = stall.max(*longest);
                count.store(value, Ordering::Relaxed);
                value += 1;
            }
            // This sets the rate. Without it, the writers of parallel tests would starve the servers.
            std::thread::sleep(Duration::from_millis(if reply.is_ok() { 1 } else { 20 }));
        }
    }

    fn first_address(&mut self) -> RedisResult<String> {
        self.attempts += 1;
        match &self.route {
            Route::Servers(all) => Ok(all[self.attempts % all.len()].clone()),
            Route::Sentinels(all) => {
                let mut sentinel = self.access.connect(&all[self.attempts % all.len()], false)?;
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

/// Keys contain all characters that are difficult for shells and clients.
fn key(index: usize) -> Vec<u8> {
    [format!("key \"{index}'\n $HOME % ").as_bytes(), &[0, 255, b'\\']].concat()
}
