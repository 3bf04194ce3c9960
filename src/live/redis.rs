//! A synchronous client for Redis, Valkey and Sentinel.

use std::collections::BTreeMap;

use ::redis::{Cmd, Pipeline, Value};

use super::blocking::BlockingConnection;
pub use super::query::Credentials;
use super::query::{ConnectOptions, log_in_and_query, parse_info_fields};
use super::{Address, ClientError, Error, Identity};

pub struct RedisClient(BlockingConnection);

impl RedisClient {
    pub fn connect(address: &Address, login: Option<&Credentials>) -> Result<Self, ClientError> {
        let server = ConnectOptions { login: login.cloned(), ..ConnectOptions::new(address) };
        let mut connection = BlockingConnection::open(&server)?;
        connection.block_on(async |connection| log_in_and_query(connection, &server, &[]).await)?;
        Ok(RedisClient(connection))
    }

    pub fn command<A: AsRef<[u8]>>(&mut self, arguments: &[A]) -> Result<Value, ClientError> {
        let mut command = Cmd::new();
        for argument in arguments {
            command.arg(argument.as_ref());
        }
        let mut commands = Pipeline::new();
        commands.add_command(command);
        let reply = self.0.block_on(async |connection| {
            connection.query(&commands).await.pop().unwrap_or(Err(Error::Timeout))
        });
        match reply? {
            Value::ServerError(error) => {
                let message = error.details().unwrap_or_default();
                // The generic `ERR` prefix adds no information.
                let code = Some(error.code()).filter(|code| *code != "ERR");
                Err(ClientError::Rejected(
                    code.map_or(message.to_owned(), |code| format!("{code} {message}")),
                ))
            }
            value => Ok(value),
        }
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

    /// All fields of INFO.
    pub fn info(&mut self) -> Result<BTreeMap<String, String>, ClientError> {
        Ok(parse_info_fields(&self.query_strings(&["INFO"])?.concat()))
    }

    pub fn identity(&mut self) -> Result<Identity, ClientError> {
        Identity::from_info(&self.info()?).ok_or(ClientError::Malformed("INFO"))
    }

    /// The rows of `CONFIG GET` for a pattern, by name.
    pub fn config_get(&mut self, pattern: &str) -> Result<BTreeMap<String, String>, ClientError> {
        self.query_map(&["CONFIG", "GET", pattern])
    }
}

fn flatten(value: Value, out: &mut Vec<String>) {
    match value {
        Value::Array(items) => items.into_iter().for_each(|item| flatten(item, out)),
        Value::BulkString(bytes) => out.push(String::from_utf8_lossy(&bytes).into_owned()),
        Value::SimpleString(text) => out.push(text),
        Value::Okay => out.push("OK".to_owned()),
        Value::Int(number) => out.push(number.to_string()),
        Value::Nil => out.push(String::new()),
        // RESP3 types; this client uses RESP2.
        _ => {}
    }
}
