//! Queries memcached. `session` speaks its two protocols.

mod session;

use std::collections::BTreeMap;

use cachewright_model::ServerConfig;
use cachewright_servers::catalog::Version;
use tokio::runtime::Runtime;
use tokio::time::timeout;

use self::session::Session;
use super::blocking::runtime;
use super::certificate::Certificate;
use super::config::memcached_config;
use super::connection::Timeouts;
use super::observed::{Observed, Rows};
use super::query::ConnectOptions;
use super::{Address, ClientError, Error, Identity, TIMEOUT};

/// In older versions, `stats settings` crashes a server that was started with `-N` (observed on 1.6.18 and 1.6.38).
pub const SETTINGS_SAFE_SINCE: Version = Version::new(1, 6, 40);

#[derive(Debug, Clone)]
pub struct MemcachedState {
    pub identity: Identity,
    pub observed: Observed,
    /// Most of it is unknown unless `stats settings` was requested.
    pub config: ServerConfig,
    pub certificate: Option<Certificate>,
    /// Whether it has asked us to log in.
    pub requires_login: bool,
}

/// Reads the state that `drift` compares.
///
/// The settings stay unknown if reading them would crash the server: see [`SETTINGS_SAFE_SINCE`].
pub async fn observe_memcached(server: &ConnectOptions, timeouts: Timeouts) -> Result<MemcachedState, Error> {
    let mut session = Session::open(server, timeouts).await?;
    let requests = async {
        let stats = session.stats("").await?;
        // Only with `-N` does a server count the connections that have no NAPI ID, or an unexpected one. Those on
        // loopback have none, but a network card may give each connection its ID (measured on 1.6.18 and 1.6.38).
        let is_counted = |name| stats.get(name).is_some_and(|count| count != "0");
        let has_napi_ids =
            server.has_napi_ids || is_counted("round_robin_fallback") || is_counted("unexpected_napi_ids");
        let would_crash = has_napi_ids && session.identity.version < SETTINGS_SAFE_SINCE;
        let settings = if would_crash { None } else { Some(session.stats("settings").await?) };
        Ok(MemcachedState::new(session, stats, settings.as_ref()))
    };
    timeout(timeouts.reply, requests).await.unwrap_or(Err(Error::Timeout))
}

/// Reads `stats`, and the counters of each slab class.
pub(super) async fn read_counters(
    server: &ConnectOptions,
    timeouts: Timeouts,
) -> Result<MemcachedState, Error> {
    let mut session = Session::open(server, timeouts).await?;
    let requests = async {
        let mut stats = BTreeMap::new();
        for group in ["", "slabs", "items"] {
            stats.extend(session.stats(group).await?);
        }
        Ok(MemcachedState::new(session, stats, None))
    };
    timeout(timeouts.reply, requests).await.unwrap_or(Err(Error::Timeout))
}

impl MemcachedState {
    fn new(
        session: Session,
        stats: BTreeMap<String, String>,
        settings: Option<&BTreeMap<String, String>>,
    ) -> Self {
        let observed = Observed::from_rows(&Rows(stats));
        MemcachedState {
            config: memcached_config(&session.identity, &observed, settings),
            observed,
            identity: session.identity,
            certificate: session.connection.certificate,
            requires_login: session.requires_login,
        }
    }
}

/// A synchronous memcached client.
pub struct MemcachedClient {
    runtime: Runtime,
    session: Session,
}

impl MemcachedClient {
    pub fn connect(address: &Address) -> Result<Self, ClientError> {
        Self::open(&ConnectOptions::new(address))
    }

    /// Logs in if the server asks for that.
    pub fn open(server: &ConnectOptions) -> Result<Self, ClientError> {
        let runtime = runtime().map_err(Error::from)?;
        let timeouts = Timeouts { connect: TIMEOUT, reply: TIMEOUT, retries: 0 };
        let session = runtime.block_on(Session::open(server, timeouts))?;
        Ok(MemcachedClient { runtime, session })
    }

    pub fn identity(&self) -> Identity {
        self.session.identity.clone()
    }

    /// Sends a command that has a one-line reply. Only the text protocol has such commands.
    pub fn command(&mut self, line: &str) -> Result<String, ClientError> {
        let reply = self.block_on(async |session| session.command(line).await)?;
        // Failures also start with words such as `BUSY` or `MEMLIMIT_ADJUST_FAILED`.
        if reply.starts_with("OK") || reply.starts_with("STAT ") {
            Ok(reply)
        } else {
            Err(ClientError::Rejected(reply))
        }
    }

    /// Reads `stats settings`, which can crash a server that was started with `-N`: see [`SETTINGS_SAFE_SINCE`].
    pub fn settings(&mut self) -> Result<BTreeMap<String, String>, ClientError> {
        self.block_on(async |session| session.stats("settings").await)
    }

    fn block_on<T>(
        &mut self,
        work: impl AsyncFnOnce(&mut Session) -> Result<T, Error>,
    ) -> Result<T, ClientError> {
        let work = async { timeout(TIMEOUT, work(&mut self.session)).await };
        Ok(self.runtime.block_on(work).unwrap_or(Err(Error::Timeout))?)
    }
}
