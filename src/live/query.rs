//! Sends the login and all requests to a server in one pipeline, so they take one round trip.

use std::collections::BTreeMap;

use ::redis::{Cmd, FromRedisValue, Pipeline, Value, from_redis_value};

use super::connection::{Connection, Limits};
use super::request::Question;
use super::tls::{Served, TlsClient};
use super::{Address, Error};
use crate::servers::text::acl::Sensitive;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Login {
    /// `None` for the default user.
    pub user: Option<String>,
    pub password: Sensitive<Vec<u8>>,
}

/// Everything needed to connect and log in to a server.
#[derive(Debug, Clone)]
pub struct Server {
    pub address: Address,
    pub login: Option<Login>,
    pub tls: Option<TlsClient>,
    /// The `rename-command` map, keyed by the lowercase original name. An empty value means disabled.
    pub renamed: BTreeMap<String, String>,
}

/// Why a single request failed on an otherwise working connection.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("the command was renamed or disabled")]
    Removed,
    /// The server's error reply, with any password removed.
    #[error("{0}")]
    Said(String),
    #[error("the answer could not be parsed")]
    Nonsense,
    /// The caller did not need this data.
    #[error("it was not requested")]
    NotAsked,
}

impl Refusal {
    /// Whether it is an error reply with this code, such as `NOQUORUM`.
    pub fn has_code(&self, code: &str) -> bool {
        matches!(self, Refusal::Said(message) if message.split(' ').next() == Some(code))
    }
}

/// A server's replies, in request order.
pub(super) struct Replies {
    replies: std::vec::IntoIter<Result<Value, Refusal>>,
    pub(super) served: Option<Served>,
}

impl Replies {
    pub(super) fn next<T: FromRedisValue>(&mut self) -> Result<T, Refusal> {
        let reply = self.replies.next().unwrap_or(Err(Refusal::Nonsense))?;
        from_redis_value(reply).map_err(|_| Refusal::Nonsense)
    }

    pub(super) fn text(&mut self) -> Result<String, Refusal> {
        self.next::<Vec<u8>>().map(|text| String::from_utf8_lossy(&text).into_owned())
    }

    /// Parses the next reply as `name:value` lines.
    pub(super) fn fields(&mut self) -> Result<BTreeMap<String, String>, Refusal> {
        self.text().map(|text| fields(&text))
    }
}

/// The `name:value` lines of a text.
pub(super) fn fields(text: &str) -> BTreeMap<String, String> {
    let pairs = text.lines().filter_map(|line| line.split_once(':'));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

pub(super) async fn query(server: &Server, requests: &[Question], limits: Limits) -> Result<Replies, Error> {
    let mut connection = Connection::open(server, limits).await?;
    let replies = log_in_and_query(&mut connection, server, requests).await?.into_iter();
    Ok(Replies { replies, served: connection.served })
}

/// Logs in if there is a login, then sends the requests. The outer error is one that affects the whole server.
pub(super) async fn log_in_and_query(
    connection: &mut Connection,
    server: &Server,
    requests: &[Question],
) -> Result<Vec<Result<Value, Refusal>>, Error> {
    let login = server.login.as_ref().and_then(|login| {
        let mut command = server.command("AUTH")?;
        command.arg(login.user.as_deref()).arg(login.password.0.as_slice());
        Some(command)
    });
    let enabled: Vec<Option<Cmd>> = requests.iter().map(|request| server.encode(request)).collect();
    let mut commands = Pipeline::new();
    for command in login.iter().chain(enabled.iter().flatten()) {
        commands.add_command(command.clone());
    }
    let mut replies = connection.query(&commands).await.into_iter();
    let mut next = || classify_reply(replies.next().unwrap_or(Err(Error::NoAnswer))?, connection);
    if login.is_some() {
        match next()? {
            // Not an error: the comparison of users reports that the server is open.
            Err(Refusal::Said(message)) if message.contains("without any password configured") => {}
            Err(refusal) => return Err(Error::WrongLogin(refusal.to_string())),
            Ok(_) => {}
        }
    }
    enabled.iter().map(|command| if command.is_some() { next() } else { Ok(Err(Refusal::Removed)) }).collect()
}

/// Separates errors that affect the whole server (outer) from those that affect only this request (inner).
pub(super) fn classify_reply(reply: Value, connection: &Connection) -> Result<Result<Value, Refusal>, Error> {
    let Value::ServerError(error) = reply else { return Ok(Ok(reply)) };
    let message = connection.redact_password(error.details().unwrap_or_default());
    match Error::from_reply(error.code(), &message) {
        // A missing permission affects only this request.
        Some(error) if !matches!(error, Error::Forbidden(_)) => Err(error),
        _ => Ok(Err(Refusal::Said(format!("{} {message}", error.code()).trim_end().to_owned()))),
    }
}

impl Server {
    /// A server without a login or TLS.
    pub fn at(address: &Address) -> Self {
        Server { address: address.clone(), login: None, tls: None, renamed: BTreeMap::new() }
    }

    /// Starts a command, honoring `rename-command`. `None` if it is disabled.
    pub(super) fn command(&self, name: &str) -> Option<Cmd> {
        let name = self.renamed.get(&name.to_ascii_lowercase()).map_or(name, String::as_str);
        (!name.is_empty()).then(|| ::redis::cmd(name))
    }

    fn encode(&self, request: &Question) -> Option<Cmd> {
        let args = request.words();
        let mut command = self.command(&args[0])?;
        command.arg(&args[1..]);
        Some(command)
    }
}
