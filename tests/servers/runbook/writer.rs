//! A client that constantly writes to a cluster, and remembers which writes were acknowledged.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use redis::{
    Cmd, Connection, ErrorKind, IntoConnectionInfo, RedisConnectionInfo, RedisResult, ServerErrorKind,
};

/// The number of keys that it writes in turn.
const KEY_COUNT: usize = 400;
const MAX_REDIRECTS: usize = 8;

pub(crate) struct ClusterWriter {
    login: RedisConnectionInfo,
    /// A node that stays in the cluster.
    seed_node: String,
    connections: BTreeMap<String, Connection>,
    /// The node that last served each key.
    key_owners: Vec<String>,
    /// The last acknowledged value of each key.
    acknowledged: Vec<usize>,
}

impl ClusterWriter {
    pub(crate) fn new(seed_node: String, user: &str, password: &str) -> Self {
        let login = RedisConnectionInfo::default().set_username(user).set_password(password);
        let key_owners = vec![seed_node.clone(); KEY_COUNT];
        ClusterWriter {
            login,
            seed_node,
            connections: BTreeMap::new(),
            key_owners,
            acknowledged: vec![0; KEY_COUNT],
        }
    }

    /// Writes increasing values until it must stop. Panics if a key has lost an acknowledged value.
    pub(crate) fn write(mut self, stop: &AtomicBool) -> Self {
        for value in 1.. {
            let key_index = value % KEY_COUNT;
            match self.query::<Option<usize>>(key_index, redis::cmd("GETSET").arg(key(key_index)).arg(value))
            {
                Ok(found) => {
                    self.assert_not_lost(key_index, found);
                    self.acknowledged[key_index] = value;
                }
                // It may have been written anyway.
                Err(_) => std::thread::sleep(Duration::from_millis(1)),
            }
            if stop.load(Ordering::Relaxed) {
                break;
            }
        }
        self
    }

    /// The number of written keys. Panics if one has lost an acknowledged value.
    #[track_caller]
    pub(crate) fn verify(mut self) -> usize {
        for key_index in 0..KEY_COUNT {
            let found: Option<usize> = self.query(key_index, redis::cmd("GET").arg(key(key_index))).unwrap();
            self.assert_not_lost(key_index, found);
        }
        self.acknowledged.iter().filter(|value| **value > 0).count()
    }

    #[track_caller]
    fn assert_not_lost(&self, key_index: usize, found: Option<usize>) {
        let acknowledged = self.acknowledged[key_index];
        assert!(found.unwrap_or(0) >= acknowledged, "key {key_index}: {found:?}, not {acknowledged}");
    }

    /// Sends a command to the node that has the key, following redirections.
    fn query<T: redis::FromRedisValue>(&mut self, key_index: usize, command: &Cmd) -> RedisResult<T> {
        let (mut address, mut asking) = (self.key_owners[key_index].clone(), false);
        for _ in 0..MAX_REDIRECTS {
            let reply = self.connection(&address).and_then(|connection| {
                if asking {
                    redis::cmd("ASKING").exec(connection)?;
                }
                command.query(connection)
            });
            let Err(error) = reply else {
                return reply;
            };
            let Some((to, _)) = error.redirect_node() else {
                self.connections.remove(&address);
                self.key_owners[key_index].clone_from(&self.seed_node);
                return Err(error);
            };
            to.clone_into(&mut address);
            asking = error.kind() == ErrorKind::Server(ServerErrorKind::Ask);
            if !asking {
                self.key_owners[key_index].clone_from(&address);
            }
        }
        Err((ErrorKind::Client, "too many redirections").into())
    }

    fn connection(&mut self, address: &str) -> RedisResult<&mut Connection> {
        if !self.connections.contains_key(address) {
            let info =
                format!("redis://{address}").into_connection_info()?.set_redis_settings(self.login.clone());
            let connection =
                redis::Client::open(info)?.get_connection_with_timeout(Duration::from_secs(5))?;
            connection.set_read_timeout(Some(Duration::from_secs(5)))?;
            self.connections.insert(address.to_owned(), connection);
        }
        Ok(self.connections.get_mut(address).unwrap())
    }
}

/// Keys contain all characters that are difficult for shells and clients.
fn key(key_index: usize) -> Vec<u8> {
    [format!("key \"{key_index}'\n $HOME % ").as_bytes(), &[0, 255, b'\\']].concat()
}
