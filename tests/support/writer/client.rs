//! Finds the server for a key and sends it commands, as the client library of an application does.

use std::collections::BTreeMap;
use std::sync::{Arc, RwLock};
use std::time::Duration;

use redis::{Cmd, Connection, ErrorKind, RedisError, RedisResult, ServerErrorKind, TlsCertificates, Value};

const MAX_REDIRECTS: usize = 8;
const TIMEOUT: Duration = Duration::from_secs(3);
/// Sentinel's guidelines for clients ask for a few hundred milliseconds, because another sentinel can answer.
const SENTINEL_TIMEOUT: Duration = Duration::from_millis(500);

/// How a client finds the server for a key.
#[derive(Clone)]
pub(crate) enum Route {
    /// It asks these sentinels for the primary `name`, and again after each error. Without an `access` for them, it
    /// connects as to the servers, but does not log in.
    Sentinels { addresses: Vec<String>, name: String, access: Option<Access> },
    /// It tries these servers in turn, and follows redirections.
    Servers(Vec<String>),
    /// It asks these servers in turn whether they are the primary, because a replica may accept writes.
    Primary(Vec<String>),
}

impl Route {
    /// Sentinels without a password that monitor `cache`.
    pub(crate) fn sentinels(addresses: Vec<String>) -> Self {
        Route::Sentinels { addresses, name: "cache".to_owned(), access: None }
    }
}

/// What a client needs to connect and log in.
#[derive(Clone)]
pub(crate) struct Access {
    pub(crate) user: String,
    /// Empty for a client that does not log in.
    pub(crate) password: String,
    pub(crate) tls: Option<TlsCertificates>,
    /// Maps host names to addresses, in place of DNS.
    pub(crate) names: Arc<RwLock<BTreeMap<String, String>>>,
}

impl Access {
    /// Connects to `HOST:PORT`. `logs_in` is false for a server without a password, such as a sentinel.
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
        // The certificates of fleets on addresses do not have all of these.
        let name_check = if host.parse::<std::net::IpAddr>().is_ok() { "#insecure" } else { "" };
        let logs_in = logs_in && !self.password.is_empty();
        let login = if logs_in { format!("{}:{}@", self.user, self.password) } else { String::new() };
        let client = match &self.tls {
            Some(tls) => redis::Client::build_with_tls(
                format!("rediss://{login}{host}:{port}/{name_check}"),
                tls.clone(),
            )?,
            None => redis::Client::open(format!("redis://{login}{host}:{port}"))?,
        };
        let connection = client.get_connection_with_timeout(timeout)?;
        connection.set_read_timeout(Some(timeout))?;
        Ok(connection)
    }
}

/// A command that got no reply, or an error.
#[derive(Debug)]
pub(super) struct Failure {
    pub(super) address: String,
    pub(super) error: RedisError,
    was_sent: bool,
}

impl Failure {
    /// Whether the server may have run the command.
    pub(super) fn is_ambiguous(&self) -> bool {
        // An error code comes from a reply, so the server has refused the command.
        self.was_sent && self.error.code().is_none()
    }
}

pub(super) struct Client {
    route: Route,
    access: Access,
    /// How long it waits for a reply. `None` for a client that blocks.
    read_timeout: Option<Duration>,
    /// By address and database.
    connections: BTreeMap<(String, u8), Connection>,
    /// Where to send a key for which `key_owners` has nothing.
    default: Option<String>,
    /// How often `default` was looked up. Each lookup asks the next address of the route.
    lookups: usize,
    /// The server that last served each key.
    key_owners: BTreeMap<Vec<u8>, String>,
    /// The server that sent the last reply.
    pub(super) last_address: String,
    /// Whether a key has left the server that served it before.
    pub(super) has_seen_a_move: bool,
}

impl Client {
    pub(super) fn new(route: Route, access: Access) -> Self {
        Client {
            route,
            access,
            read_timeout: Some(TIMEOUT),
            connections: BTreeMap::new(),
            default: None,
            lookups: 0,
            key_owners: BTreeMap::new(),
            last_address: String::new(),
            has_seen_a_move: false,
        }
    }

    /// A client that waits for a reply as long as its connection is open.
    pub(super) fn blocking(route: Route, access: Access) -> Self {
        Client { read_timeout: None, ..Client::new(route, access) }
    }

    pub(super) fn uses_sentinels(&self) -> bool {
        matches!(self.route, Route::Sentinels { .. })
    }

    /// Sends a command about `key` to the server that has the key, and follows `MOVED` and `ASK` redirections.
    pub(super) fn query(&mut self, database: u8, key: &[u8], command: &Cmd) -> Result<Value, Failure> {
        let known_owner = self.key_owners.get(key).cloned();
        let mut address = match &known_owner {
            Some(owner) => owner.clone(),
            None => self.default_address()?,
        };
        let mut is_asking = false;
        for _ in 0..MAX_REDIRECTS {
            let failure = match self.send(&address, database, is_asking, command) {
                Ok(reply) => {
                    // `ASK` only redirects one command, so the slot's owner has not changed yet.
                    if !is_asking && known_owner.as_ref() != Some(&address) {
                        self.key_owners.insert(key.to_vec(), address.clone());
                    }
                    self.last_address = address;
                    return Ok(reply);
                }
                Err(failure) => failure,
            };
            let Some((to, _)) = failure.error.redirect_node() else {
                self.forget(&address);
                return Err(failure);
            };
            to.clone_into(&mut address);
            is_asking = failure.error.kind() == ErrorKind::Server(ServerErrorKind::Ask);
            self.has_seen_a_move |= known_owner.is_some();
        }
        Err(Failure { address, error: (ErrorKind::Client, "too many redirections").into(), was_sent: false })
    }

    /// Waits for a message on the connection that got the last reply, in database 0.
    pub(super) fn receive(&mut self) -> RedisResult<Value> {
        let address = self.last_address.clone();
        let message = self.connection(&address, 0)?.recv_response();
        self.forget(&address);
        message
    }

    /// Closes the connections to a server, so that the next command looks for its server again.
    fn forget(&mut self, address: &str) {
        self.connections.retain(|(other, _), _| other != address);
        self.key_owners.retain(|_, owner| owner != address);
        self.default = None;
    }

    fn send(
        &mut self,
        address: &str,
        database: u8,
        is_asking: bool,
        command: &Cmd,
    ) -> Result<Value, Failure> {
        let unsent = |error| Failure { address: address.to_owned(), error, was_sent: false };
        let connection = self.connection(address, database).map_err(unsent)?;
        if is_asking {
            redis::cmd("ASKING").exec(connection).map_err(unsent)?;
        }
        command.query(connection).map_err(|error| Failure { was_sent: true, ..unsent(error) })
    }

    /// The server for keys without a known owner. It is looked up once, and again after each error.
    fn default_address(&mut self) -> Result<String, Failure> {
        if let Some(address) = &self.default {
            return Ok(address.clone());
        }
        self.lookups += 1;
        let (Route::Sentinels { addresses, .. } | Route::Servers(addresses) | Route::Primary(addresses)) =
            &self.route;
        let asked = &addresses[self.lookups % addresses.len()];
        let address = self.look_up(asked).map_err(|error| Failure {
            address: asked.clone(),
            error,
            was_sent: false,
        })?;
        Ok(self.default.insert(address).clone())
    }

    /// Asks the server or sentinel at `address` where to send commands.
    fn look_up(&self, address: &str) -> RedisResult<String> {
        match &self.route {
            Route::Servers(_) => Ok(address.to_owned()),
            Route::Primary(_) => {
                let info: String =
                    redis::cmd("INFO").arg("replication").query(&mut self.access.connect(address, true)?)?;
                if info.contains("role:master") {
                    Ok(address.to_owned())
                } else {
                    Err((ErrorKind::Client, "it is a replica").into())
                }
            }
            Route::Sentinels { name, access, .. } => {
                let sentinel_access = access.as_ref().unwrap_or(&self.access);
                let mut sentinel =
                    sentinel_access.connect_within(SENTINEL_TIMEOUT, address, access.is_some())?;
                let (host, port): (String, u16) =
                    redis::cmd("SENTINEL").arg("GET-MASTER-ADDR-BY-NAME").arg(name).query(&mut sentinel)?;
                Ok(format!("{host}:{port}"))
            }
        }
    }

    fn connection(&mut self, address: &str, database: u8) -> RedisResult<&mut Connection> {
        let id = (address.to_owned(), database);
        if !self.connections.contains_key(&id) {
            let mut connection = self.access.connect(address, true)?;
            if database != 0 {
                redis::cmd("SELECT").arg(database).exec(&mut connection)?;
            }
            connection.set_read_timeout(self.read_timeout)?;
            self.connections.insert(id.clone(), connection);
        }
        Ok(self.connections.get_mut(&id).unwrap())
    }
}
