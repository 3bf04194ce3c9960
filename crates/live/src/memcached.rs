//! Queries memcached over its ASCII protocol.

use std::collections::BTreeMap;

use cachewright_model::ServerConfig;
use cachewright_servers::catalog::{Engine, Version};
use tokio::time::timeout;

use super::blocking::BlockingConnection;
use super::config::memcached_config;
use super::connection::{Connection, Timeouts};
use super::observed::{Observed, Rows};
use super::query::ConnectOptions;
use super::tls::PeerCertificate;
use super::{Address, ClientError, Error, Identity};

/// In older versions, `stats settings` crashes a server that was started with `-N` (observed on 1.6.18 and 1.6.38).
pub const SETTINGS_SAFE_SINCE: Version = Version::new(1, 6, 40);

#[derive(Debug, Clone)]
pub struct MemcachedState {
    pub identity: Identity,
    pub observed: Observed,
    /// Most of it is unknown unless `stats settings` was requested.
    pub config: ServerConfig,
    pub certificate: Option<PeerCertificate>,
}

/// Reads the state that `drift` compares.
///
/// Before [`SETTINGS_SAFE_SINCE`], `stats settings` crashes a server that was started with `-N`. No counter shows whether
/// it was, and the spec may differ from the running server. So old versions are asked for their settings only if the
/// caller knows that they run without `-N` (`without_napi_ids`). `stats` is safe in all versions.
pub async fn observe_memcached(
    server: &ConnectOptions,
    without_napi_ids: bool,
    timeouts: Timeouts,
) -> Result<MemcachedState, Error> {
    let mut connection = Connection::open(server, timeouts).await?;
    let certificate = connection.certificate.take();
    let requests = async {
        connection.send_lines(&["version", "stats"]).await;
        let identity = identity(&mut connection).await?;
        let observed = Observed::from_rows(&Rows(stat_lines(&mut connection).await?));
        let is_safe = identity.version >= SETTINGS_SAFE_SINCE || without_napi_ids;
        let settings = if is_safe { Some(settings(&mut connection).await?) } else { None };
        let config = memcached_config(&identity, &observed, settings.as_ref());
        Ok(MemcachedState { identity, observed, config, certificate })
    };
    timeout(timeouts.reply, requests).await.unwrap_or(Err(Error::Timeout))
}

/// Reads `stats` and `stats slabs`.
pub(super) async fn read_counters(
    server: &ConnectOptions,
    timeouts: Timeouts,
) -> Result<MemcachedState, Error> {
    let mut connection = Connection::open(server, timeouts).await?;
    let requests = async {
        connection.send_lines(&["version", "stats", "stats slabs"]).await;
        let identity = identity(&mut connection).await?;
        let mut stats = stat_lines(&mut connection).await?;
        stats.extend(stat_lines(&mut connection).await?);
        let observed = Observed::from_rows(&Rows(stats));
        let config = memcached_config(&identity, &observed, None);
        Ok(MemcachedState { identity, observed, config, certificate: connection.certificate.take() })
    };
    timeout(timeouts.reply, requests).await.unwrap_or(Err(Error::Timeout))
}

/// A synchronous memcached client.
pub struct MemcachedClient(BlockingConnection);

impl MemcachedClient {
    pub fn connect(address: &Address) -> Result<Self, ClientError> {
        Self::open(&ConnectOptions::new(address))
    }

    pub fn open(server: &ConnectOptions) -> Result<Self, ClientError> {
        BlockingConnection::open(server).map(MemcachedClient)
    }

    /// Sends a command that has a one-line reply.
    pub fn command(&mut self, line: &str) -> Result<String, ClientError> {
        let reply = self.0.block_on(async |connection| {
            connection.send_lines(&[line]).await;
            let reply = connection.read_line().await?;
            connection.log.answered(None);
            Ok(connection.known_secrets.mask(reply).to_string())
        })?;
        let is_error = ["ERROR", "CLIENT_ERROR", "SERVER_ERROR"].iter().any(|word| reply.starts_with(word));
        if is_error { Err(ClientError::Rejected(reply)) } else { Ok(reply) }
    }

    pub fn identity(&mut self) -> Result<Identity, ClientError> {
        self.0.block_on(async |connection| {
            connection.send_lines(&["version"]).await;
            identity(connection).await
        })
    }

    /// Reads `stats settings`. Returns `None` instead if that could crash the server: see [`SETTINGS_SAFE_SINCE`].
    pub fn settings(
        &mut self,
        started_with_napi_ids: bool,
    ) -> Result<Option<BTreeMap<String, String>>, ClientError> {
        if started_with_napi_ids && self.identity()?.version < SETTINGS_SAFE_SINCE {
            return Ok(None);
        }
        self.0.block_on(settings).map(Some)
    }
}

/// Reads the reply to `version`.
async fn identity(connection: &mut Connection) -> Result<Identity, Error> {
    let line = connection.read_line().await?;
    connection.log.answered(None);
    let version = line.strip_prefix("VERSION ").and_then(|version| version.parse().ok());
    let version = version.ok_or_else(|| classify_error(connection, &line))?;
    Ok(Identity { engine: Engine::Memcached, version, fork: None, is_sentinel: false })
}

async fn settings(connection: &mut Connection) -> Result<BTreeMap<String, String>, Error> {
    connection.send_lines(&["stats settings"]).await;
    stat_lines(connection).await
}

/// Reads `STAT` lines up to `END`.
async fn stat_lines(connection: &mut Connection) -> Result<BTreeMap<String, String>, Error> {
    let mut stat_lines = BTreeMap::new();
    loop {
        let line = connection.read_line().await?;
        if line == "END" {
            connection.log.answered(None);
            return Ok(stat_lines);
        }
        let row = line.strip_prefix("STAT ").ok_or_else(|| classify_error(connection, &line))?;
        let (name, value) = row.split_once(' ').unwrap_or((row, ""));
        stat_lines.insert(name.to_owned(), value.to_owned());
    }
}

/// Classifies an unexpected line.
fn classify_error(connection: &Connection, line: &str) -> Error {
    if line.starts_with("CLIENT_ERROR unauthenticated") {
        Error::NoAuth
    } else if line.contains("Too many open connections") {
        Error::ConnectionRejected(connection.known_secrets.mask(line).to_string())
    } else if line.starts_with("SERVER_ERROR") {
        Error::Busy(connection.known_secrets.mask(line).to_string())
    } else {
        connection.unknown_server_error(line)
    }
}
