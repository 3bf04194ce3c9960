//! A synchronous client for Redis, Valkey and Sentinel.

use std::collections::BTreeMap;

use ::redis::{Cmd, Pipeline, Value};

use super::blocking::BlockingConnection;
pub use super::query::Login;
use super::query::{Server, fields, log_in_and_query};
use super::{Address, Error, Failure, Identity};

pub struct RedisServer(BlockingConnection);

impl RedisServer {
    pub fn connect(address: &Address, login: Option<&Login>) -> Result<Self, Failure> {
        let server = Server { login: login.cloned(), ..Server::at(address) };
        let mut connection = BlockingConnection::open(&server)?;
        connection.wait(async |connection| log_in_and_query(connection, &server, &[]).await)?;
        Ok(RedisServer(connection))
    }

    pub fn command<A: AsRef<[u8]>>(&mut self, arguments: &[A]) -> Result<Value, Failure> {
        let mut command = Cmd::new();
        for argument in arguments {
            command.arg(argument.as_ref());
        }
        let mut commands = Pipeline::new();
        commands.add_command(command);
        let reply = self
            .0
            .wait(async |connection| connection.query(&commands).await.pop().unwrap_or(Err(Error::NoAnswer)));
        match reply? {
            Value::ServerError(error) => {
                let message = error.details().unwrap_or_default();
                // The generic `ERR` prefix adds no information.
                let code = Some(error.code()).filter(|code| *code != "ERR");
                Err(Failure::Refused(code.map_or(message.to_owned(), |code| format!("{code} {message}"))))
            }
            value => Ok(value),
        }
    }

    /// Runs a command and flattens its reply into strings.
    pub fn texts<A: AsRef<[u8]>>(&mut self, arguments: &[A]) -> Result<Vec<String>, Failure> {
        let mut texts = Vec::new();
        flatten(self.command(arguments)?, &mut texts);
        Ok(texts)
    }

    /// Runs a command whose reply alternates names and values.
    pub fn pairs<A: AsRef<[u8]>>(&mut self, arguments: &[A]) -> Result<BTreeMap<String, String>, Failure> {
        let mut texts = self.texts(arguments)?.into_iter();
        let mut pairs = BTreeMap::new();
        while let Some(name) = texts.next() {
            pairs.insert(name, texts.next().ok_or(Failure::Nonsense("a command that returns pairs"))?);
        }
        Ok(pairs)
    }

    /// All fields of INFO.
    pub fn info(&mut self) -> Result<BTreeMap<String, String>, Failure> {
        Ok(fields(&self.texts(&["INFO"])?.concat()))
    }

    pub fn identity(&mut self) -> Result<Identity, Failure> {
        Identity::from_info(&self.info()?).ok_or(Failure::Nonsense("INFO"))
    }

    /// The rows of `CONFIG GET` for a pattern, by name.
    pub fn config(&mut self, pattern: &str) -> Result<BTreeMap<String, String>, Failure> {
        self.pairs(&["CONFIG", "GET", pattern])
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
