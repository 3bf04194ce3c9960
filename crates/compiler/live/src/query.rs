//! Sends the login and all requests to a server in one pipeline, so they take one round trip.

use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

use ::redis::{Cmd, FromRedisValue, Pipeline, Value, from_redis_value};
use cachewright_model::Listeners;
use cachewright_servers::secret::Secret;

use super::certificate::Certificate;
use super::connection::{Connection, Reply, Timeouts};
use super::error::ReplyKind;
use super::kubectl::Kubectl;
use super::observed::{ClusterView, Rows};
use super::request::Request;
use super::tls::TlsClient;
use super::{Address, Error, KnownSecrets, Masked};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Credentials {
    /// `None` for the default user.
    pub user: Option<String>,
    pub password: Secret,
}

/// A tunnel to a server that this machine cannot reach directly.
#[derive(Debug, Clone)]
pub enum Tunnel {
    /// A Unix socket that ssh forwards.
    Socket(PathBuf),
    /// The pod with this name.
    Pod(Arc<Kubectl>, String),
    /// The host of the server, with `--via ssh`.
    Ssh(Arc<dyn Forwarder>),
}

/// Opens tunnels through one host.
pub trait Forwarder: Send + Sync {
    /// Blocks while it connects to the host.
    fn forward(&self, address: &Address) -> Result<Forwarded, Error>;
}

impl fmt::Debug for dyn Forwarder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Forwarder")
    }
}

/// A tunnel for one connection.
pub struct Forwarded {
    pub socket: PathBuf,
    /// ssh accepts a connection first, and closes it if it cannot reach the server. After that, this returns the reason.
    pub failure: Box<dyn Fn() -> Option<Error> + Send + Sync>,
}

/// Everything needed to connect and log in to a server.
#[derive(Debug, Clone)]
pub struct ConnectOptions {
    pub address: Address,
    pub tunnel: Option<Tunnel>,
    pub login: Option<Credentials>,
    pub tls: Option<TlsClient>,
    /// The `rename-command` map, keyed by the lowercase original name. An empty value means disabled.
    pub renamed_commands: BTreeMap<String, String>,
    /// Whether the spec or the file starts this memcached with `-N`, so that old versions must not get `stats settings`.
    pub has_napi_ids: bool,
    /// What to mask in its errors. A connection adds the password of `login`.
    pub known_secrets: KnownSecrets,
}

/// Why a single request failed on an otherwise working connection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum RequestError {
    #[error("the command was renamed or disabled")]
    Disabled,
    #[error("{0}")]
    ErrorReply(Masked),
    #[error("the answer could not be parsed")]
    Malformed,
    /// The caller did not need this data.
    #[error("it was not requested")]
    NotRequested,
}

impl RequestError {
    /// Whether it is an error reply with this code, such as `NOQUORUM`.
    pub fn has_code(&self, code: &str) -> bool {
        matches!(self, RequestError::ErrorReply(message) if message.split(' ').next() == Some(code))
    }

    /// Whether the server does not have the command.
    pub fn is_unknown_command(&self) -> bool {
        matches!(self, RequestError::ErrorReply(message) if message.starts_with("ERR unknown command"))
    }
}

/// A server's replies, in request order.
pub(super) struct Replies {
    replies: std::vec::IntoIter<Result<Value, RequestError>>,
    pub(super) certificate: Option<Certificate>,
}

impl Replies {
    pub(super) fn new(replies: Vec<Result<Value, RequestError>>, certificate: Option<Certificate>) -> Self {
        Replies { replies: replies.into_iter(), certificate }
    }

    pub(super) fn next<T: FromRedisValue>(&mut self) -> Result<T, RequestError> {
        let reply = self.replies.next().unwrap_or(Err(RequestError::Malformed))?;
        from_redis_value(reply).map_err(|_| RequestError::Malformed)
    }

    pub(super) fn next_text(&mut self) -> Result<String, RequestError> {
        self.next::<Vec<u8>>().map(String::from_utf8_lossy_owned)
    }

    /// Parses the next reply as `name:value` lines.
    pub(super) fn next_rows(&mut self) -> Result<Rows, RequestError> {
        self.next_text().map(|text| Rows::from_lines(&text))
    }

    /// Parses the next two replies, to `CLUSTER NODES` and `CLUSTER INFO`.
    pub(super) fn next_cluster_view(&mut self) -> ClusterView {
        let nodes = self.next_text();
        ClusterView::parse(nodes, self.next_rows())
    }
}

pub(super) async fn query(
    server: &ConnectOptions,
    requests: &[Request],
    timeouts: Timeouts,
) -> Result<Replies, Error> {
    let mut connection = Connection::open(server, timeouts).await?;
    let replies = log_in_and_query(&mut connection, server, requests).await?;
    Ok(Replies::new(replies, connection.certificate))
}

/// Logs in if there is a login, then sends the requests. The outer error is one that affects the whole server.
pub(super) async fn log_in_and_query(
    connection: &mut Connection,
    server: &ConnectOptions,
    requests: &[Request],
) -> Result<Vec<Result<Value, RequestError>>, Error> {
    let login = server.auth_command();
    // `None` for a request whose command is disabled. It is not sent, so it has no reply.
    let commands: Vec<Option<Cmd>> = requests.iter().map(|request| server.encode(request)).collect();
    let mut pipeline = Pipeline::new();
    for command in login.iter().chain(commands.iter().flatten()) {
        pipeline.add_command(command.clone());
    }

    let mut replies = connection.query(&pipeline).await.into_iter();
    let mut next_reply = || replies.next().unwrap_or(Err(Error::Timeout));
    if login.is_some()
        && let Err(refusal) = next_reply()?
        // If the server requires no password, `drift` reports that when it compares the ACL users.
        && refusal.kind != ReplyKind::NeedlessLogin
    {
        return Err(refusal.server_error().unwrap_or_else(|| Error::WrongPass(refusal.text.to_string())));
    }

    let mut results = Vec::new();
    for command in &commands {
        results.push(match command {
            Some(_) => classify_reply(next_reply()?)?,
            None => Err(RequestError::Disabled),
        });
    }
    Ok(results)
}

/// Separates errors that affect the whole server (outer) from those that affect only this request (inner).
pub(super) fn classify_reply(reply: Reply) -> Result<Result<Value, RequestError>, Error> {
    match reply {
        Ok(value) => Ok(Ok(value)),
        Err(error) => match error.server_error() {
            Some(error) => Err(error),
            None => Ok(Err(RequestError::ErrorReply(error.text))),
        },
    }
}

impl ConnectOptions {
    /// A server without a login or TLS.
    pub fn new(address: &Address) -> Self {
        ConnectOptions {
            address: address.clone(),
            tunnel: None,
            login: None,
            tls: None,
            renamed_commands: BTreeMap::new(),
            has_napi_ids: false,
            known_secrets: KnownSecrets::default(),
        }
    }

    /// The same options for another server.
    #[must_use]
    pub fn at(&self, host: &str, port: u16) -> Self {
        let tls = self.tls.clone().map(|tls| tls.with_default_name(host));
        ConnectOptions {
            address: Address { host: host.to_owned(), port, ..self.address },
            tunnel: None,
            tls,
            ..self.clone()
        }
    }

    /// Whether a server with these listeners accepts this connection: the port must match, and so must the use of TLS.
    pub fn fits(&self, listeners: Listeners) -> bool {
        listeners.port(self.tls.is_some()) == Some(self.address.port)
    }

    /// Starts a command, honoring `rename-command`. `None` if it is disabled.
    pub(super) fn command(&self, name: &str) -> Option<Cmd> {
        self.wire_name(name).map(::redis::cmd)
    }

    /// The name that `rename-command` gives a command. `None` if it disables the command.
    pub(super) fn wire_name<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        let name = self.renamed_commands.get(&name.to_ascii_lowercase()).map_or(name, String::as_str);
        (!name.is_empty()).then_some(name)
    }

    /// `None` if there is no login, or if `AUTH` is disabled.
    fn auth_command(&self) -> Option<Cmd> {
        let login = self.login.as_ref()?;
        let mut command = self.command("AUTH")?;
        command.arg(login.user.as_deref()).arg(login.password.0.as_slice());
        Some(command)
    }

    fn encode(&self, request: &Request) -> Option<Cmd> {
        let args = request.args();
        let mut command = self.command(&args[0])?;
        command.arg(&args[1..]);
        Some(command)
    }
}
