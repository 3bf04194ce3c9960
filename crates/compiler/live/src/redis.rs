//! A synchronous client for Redis, Valkey and Sentinel.

use std::collections::BTreeMap;
use std::time::Duration;

use ::redis::{Pipeline, Value};

use super::CommandStats;
use super::blocking::BlockingConnection;
use super::connection::Reply;
use super::error::ErrorReply;
use super::observed::{ClusterNodes, Observed, Replication, Rows};
pub use super::query::Credentials;
use super::query::{ConnectOptions, Replies, log_in_and_query};
use super::{Address, ClientError, Error, Identity, Request, ServerState, TIMEOUT, Timeouts};

pub struct RedisClient {
    pub(super) connection: BlockingConnection,
    pub(super) server: ConnectOptions,
}

impl RedisClient {
    pub fn connect(address: &Address, login: Option<&Credentials>) -> Result<Self, ClientError> {
        let server = ConnectOptions { login: login.cloned(), ..ConnectOptions::new(address) };
        Self::open(server, Timeouts { connect: TIMEOUT, reply: TIMEOUT, retries: 0 })
    }

    pub fn open(server: ConnectOptions, timeouts: Timeouts) -> Result<Self, ClientError> {
        let mut connection = BlockingConnection::with_timeouts(&server, timeouts)?;
        connection.block_on(async |connection| log_in_and_query(connection, &server, &[]).await)?;
        Ok(RedisClient { connection, server })
    }

    pub fn set_reply_timeout(&mut self, limit: Duration) {
        self.connection.set_reply_timeout(limit);
    }

    /// Raises the limit for the replies to one pipeline, for a caller that reads large values.
    pub fn allow_replies_of(&mut self, bytes: u64) {
        self.connection.allow_replies_of(bytes);
    }

    /// Sends an empty line, which has no reply but resets the server's `timeout`. The next command reports any error.
    pub fn keep_alive(&mut self) {
        let _ = self.send_bytes(b"\r\n");
    }

    pub(super) fn send_bytes(&mut self, bytes: &[u8]) -> Result<(), ClientError> {
        self.connection.block_on(async |connection| {
            connection.send(bytes).await;
            Ok(())
        })
    }

    pub fn command<A: AsRef<[u8]>>(&mut self, arguments: &[A]) -> Result<Value, ClientError> {
        self.pipeline([arguments])?.pop().ok_or(ClientError::Malformed("a command"))
    }

    /// Sends all commands at once, under the names that `rename-command` gives them. The server runs each of them, even
    /// after one has failed. Returns the first error.
    pub fn pipeline<A: AsRef<[u8]>>(
        &mut self,
        commands: impl IntoIterator<Item = impl AsRef<[A]>>,
    ) -> Result<Vec<Value>, ClientError> {
        self.send(commands, usize::MAX)
    }

    /// Like [`Self::pipeline`], but only waits for the first `count` replies. If the server answers the other commands,
    /// the connection cannot be used for queries afterwards.
    pub fn send<A: AsRef<[u8]>>(
        &mut self,
        commands: impl IntoIterator<Item = impl AsRef<[A]>>,
        count: usize,
    ) -> Result<Vec<Value>, ClientError> {
        self.exchange(commands, count)?.into_iter().collect()
    }

    /// Like [`Self::pipeline`], for commands that may fail one by one. Only a lost connection fails all of them.
    pub fn pipeline_each<A: AsRef<[u8]>>(
        &mut self,
        commands: impl IntoIterator<Item = impl AsRef<[A]>>,
    ) -> Result<Vec<Result<Value, ClientError>>, ClientError> {
        let replies = self.exchange(commands, usize::MAX)?;
        match replies.iter().find(|reply| matches!(reply, Err(ClientError::ConnectionLost(_)))) {
            Some(Err(error)) => Err(error.clone()),
            _ => Ok(replies),
        }
    }

    /// Sends the commands, and returns a result for each of the first `count`. `usize::MAX` means all of them.
    fn exchange<A: AsRef<[u8]>>(
        &mut self,
        commands: impl IntoIterator<Item = impl AsRef<[A]>>,
        count: usize,
    ) -> Result<Vec<Result<Value, ClientError>>, ClientError> {
        let mut pipeline = Pipeline::new();
        for words in commands {
            let Some((name, arguments)) = words.as_ref().split_first() else { continue };
            let name = String::from_utf8_lossy(name.as_ref());
            let mut command = ::redis::cmd(self.wire_name(&name)?);
            for argument in arguments {
                command.arg(argument.as_ref());
            }
            pipeline.add_command(command);
        }
        let count = count.min(pipeline.len());
        let replies = self
            .connection
            .block_on(async |connection| Ok(connection.query_first(&pipeline, count).await))?;
        Ok(replies.into_iter().map(|reply| self.check_reply(reply)).collect())
    }

    pub(super) fn wire_name<'a>(&'a self, name: &'a str) -> Result<&'a str, ClientError> {
        let disabled = || ClientError::Rejected(format!("{name} is disabled by `rename-command`"));
        self.server.wire_name(name).ok_or_else(disabled)
    }

    /// Turns an error reply into an error. That includes the reply to `EXEC`, which contains the errors of its commands.
    fn check_reply(&self, reply: Result<Reply, Error>) -> Result<Value, ClientError> {
        let value = reply?.map_err(|error| rejection(&error))?;
        for item in value.as_sequence().unwrap_or_default() {
            if let Value::ServerError(error) = item {
                let details = error.details().unwrap_or_default();
                return Err(rejection(&ErrorReply::new(error.code(), details, &self.server.known_secrets)));
            }
        }
        Ok(value)
    }

    /// Runs a command and flattens its reply into strings.
    pub fn query_strings<A: AsRef<[u8]>>(&mut self, arguments: &[A]) -> Result<Vec<String>, ClientError> {
        let mut texts = Vec::new();
        flatten(self.command(arguments)?, &mut texts);
        Ok(texts)
    }

    /// Runs a command whose reply alternates names and values.
    pub fn query_map<A: AsRef<[u8]>>(
        &mut self,
        arguments: &[A],
    ) -> Result<BTreeMap<String, String>, ClientError> {
        let mut texts = self.query_strings(arguments)?.into_iter();
        let mut pairs = BTreeMap::new();
        while let Some(name) = texts.next() {
            pairs.insert(name, texts.next().ok_or(ClientError::Malformed("a command that returns pairs"))?);
        }
        Ok(pairs)
    }

    pub fn identity(&mut self) -> Result<Identity, ClientError> {
        let rows = Rows::from_lines(&self.query_strings(&["INFO"])?.concat());
        Identity::from_info(&rows).ok_or(ClientError::Malformed("INFO"))
    }

    /// What `INFO` shows.
    pub fn info(&mut self) -> Result<Observed, ClientError> {
        Ok(Observed::from_rows(&Rows::from_lines(&self.query_strings(&["INFO"])?.concat())))
    }

    /// Like [`Self::info`], with the statistics of commands from the same moment.
    pub fn info_all(&mut self) -> Result<Observed, ClientError> {
        Ok(Observed::from_rows(&Rows::from_lines(&self.query_strings(&["INFO", "all"])?.concat())))
    }

    /// Reads the state of the server again, and keeps the settings, users and certificate of `recent`. `None` if it has
    /// restarted since.
    pub fn refresh(&mut self, recent: &ServerState) -> Result<Option<ServerState>, ClientError> {
        // The connection has logged in already, so do not send `AUTH` again.
        let logged_in = ConnectOptions { login: None, ..self.server.clone() };
        let requests = recent.state_requests(Request::Info);
        let replies = self
            .connection
            .block_on(async |connection| log_in_and_query(connection, &logged_in, &requests).await)?;
        Ok(recent.with_state(Replies::new(replies, recent.certificate.clone()))?)
    }

    /// Its `INFO commandstats`: the commands that were called at least once.
    pub fn command_stats(&mut self) -> Result<BTreeMap<String, CommandStats>, ClientError> {
        let rows = Rows::from_lines(&self.query_strings(&["INFO", "commandstats"])?.concat());
        Ok(Observed::from_rows(&rows).counters.commands)
    }

    /// Its role, links and offset. Fails if the role is unknown.
    pub fn replication(&mut self) -> Result<Replication, ClientError> {
        let rows = Rows::from_lines(&self.query_strings(&["INFO", "replication"])?.concat());
        Replication::from_rows(&rows).ok_or(ClientError::Malformed("INFO replication"))
    }

    pub fn cluster_nodes(&mut self) -> Result<ClusterNodes, ClientError> {
        let text = self.query_strings(&["CLUSTER", "NODES"])?.concat();
        ClusterNodes::parse(&text).ok_or(ClientError::Malformed("CLUSTER NODES"))
    }

    /// The rows of `CONFIG GET` for a pattern, by name.
    pub fn config_get(&mut self, pattern: &str) -> Result<BTreeMap<String, String>, ClientError> {
        self.query_map(&["CONFIG", "GET", pattern])
    }
}

fn rejection(error: &ErrorReply) -> ClientError {
    ClientError::Rejected(rejection_text(error))
}

pub(super) fn rejection_text(error: &ErrorReply) -> String {
    // The generic `ERR` prefix adds no information.
    error.text.trim_start_matches("ERR ").to_owned()
}

fn flatten(value: Value, out: &mut Vec<String>) {
    match value {
        Value::Array(items) => items.into_iter().for_each(|item| flatten(item, out)),
        Value::BulkString(bytes) => out.push(String::from_utf8_lossy_owned(bytes)),
        Value::SimpleString(text) => out.push(text),
        Value::Okay => out.push("OK".to_owned()),
        Value::Int(number) => out.push(number.to_string()),
        Value::Nil => out.push(String::new()),
        // RESP3 types; this client uses RESP2.
        _ => {}
    }
}
