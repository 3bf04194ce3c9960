//! Sends one command millions of times, without waiting for each reply. The command must answer with `OK` or an error.

use std::collections::VecDeque;
use std::io::Write;

use ::redis::{from_redis_value, parse_redis_value};

use crate::ClientError;
use crate::contents::select;
use crate::error::ErrorReply;
use crate::redis::{RedisClient, rejection_text};

const BATCH_BYTES: usize = 64 << 10;
/// The most commands without a reply. Replies that we do not read count towards the server's `maxmemory`.
const WINDOW_COMMANDS: usize = 32 << 10;

/// A command that the server has answered with an error.
pub struct Refusal {
    /// As in [`ClientError::Rejected`].
    pub reply: String,
    pub arguments: Vec<Vec<u8>>,
}

/// Spreads commands over several connections to one server, so the commands may run in any order. TCP and ssh limit the
/// unacknowledged bytes of each connection. With a high latency, one connection therefore cannot keep a server busy.
pub struct BulkWriter {
    clients: Vec<RedisClient>,
    /// The command's name for the log, and the name that `rename-command` gives it.
    name: &'static str,
    wire_name: String,
    window_bytes: usize,
    unsent: Batch,
    /// The batches that wait for their replies, the oldest first.
    sent: VecDeque<Batch>,
    refusals: VecDeque<Refusal>,
}

#[derive(Default)]
struct Batch {
    /// The index of the connection that it goes to.
    client: usize,
    bytes: Vec<u8>,
    /// Where each command begins.
    starts: Vec<usize>,
}

impl BulkWriter {
    /// `clients` must not be empty. At most `window_bytes` wait for their replies, and are kept in memory until then.
    pub fn new(
        clients: Vec<RedisClient>,
        name: &'static str,
        window_bytes: usize,
    ) -> Result<Self, ClientError> {
        let wire_name = clients[0].wire_name(name)?.to_owned();
        let unsent = Batch::default();
        Ok(BulkWriter {
            clients,
            name,
            wire_name,
            window_bytes,
            unsent,
            sent: VecDeque::new(),
            refusals: VecDeque::new(),
        })
    }

    /// Adds one command. Call [`Self::next_refusal`] often, because refusals are kept until then.
    pub fn push(&mut self, arguments: &[&[u8]]) -> Result<(), ClientError> {
        let Batch { bytes, starts, .. } = &mut self.unsent;
        starts.push(bytes.len());
        // Writing to a `Vec` cannot fail.
        let _ = write!(bytes, "*{}\r\n", arguments.len() + 1);
        for word in std::iter::once(&self.wire_name.as_bytes()).chain(arguments) {
            let _ = write!(bytes, "${}\r\n", word.len());
            bytes.extend_from_slice(word);
            bytes.extend_from_slice(b"\r\n");
        }
        if bytes.len() >= BATCH_BYTES {
            self.send()?;
            while self.is_window_full() {
                self.receive()?;
            }
        }
        Ok(())
    }

    /// Sends the remaining commands, and waits for all replies.
    pub fn flush(&mut self) -> Result<(), ClientError> {
        if !self.unsent.starts.is_empty() {
            self.send()?;
        }
        while !self.sent.is_empty() {
            self.receive()?;
        }
        Ok(())
    }

    /// See [`RedisClient::keep_alive`].
    pub fn keep_alive(&mut self) {
        self.clients.iter_mut().for_each(RedisClient::keep_alive);
    }

    pub fn next_refusal(&mut self) -> Option<Refusal> {
        self.refusals.pop_front()
    }

    /// Flushes, and selects a database on all connections.
    pub fn select(&mut self, database: u32) -> Result<(), ClientError> {
        self.flush()?;
        self.clients.iter_mut().try_for_each(|client| select(client, database))
    }

    /// Flushes, and lends the connection of the last command for other commands.
    pub fn client(&mut self) -> Result<&mut RedisClient, ClientError> {
        self.flush()?;
        let last = self.unsent.client.checked_sub(1).unwrap_or(self.clients.len() - 1);
        Ok(&mut self.clients[last])
    }

    fn is_window_full(&self) -> bool {
        self.sent.iter().map(|batch| batch.bytes.len()).sum::<usize>() > self.window_bytes
            || self.sent.iter().map(|batch| batch.starts.len()).sum::<usize>() > WINDOW_COMMANDS
    }

    fn send(&mut self) -> Result<(), ClientError> {
        let next = Batch { client: (self.unsent.client + 1) % self.clients.len(), ..Batch::default() };
        let batch = std::mem::replace(&mut self.unsent, next);
        self.clients[batch.client].send_bytes(&batch.bytes)?;
        self.sent.push_back(batch);
        Ok(())
    }

    /// Reads the replies to the oldest batch.
    fn receive(&mut self) -> Result<(), ClientError> {
        let Some(batch) = self.sent.pop_front() else { return Ok(()) };
        let client = &mut self.clients[batch.client];
        let errors = client.connection.block_on(async |connection| {
            let mut errors = Vec::new();
            for start in &batch.starts {
                let line = connection.read_line().await?;
                if line == "+OK" {
                    continue;
                }
                let error = ErrorReply::from_line(&line, &connection.known_secrets);
                errors.push((*start, error.ok_or_else(|| connection.unknown_server_error(&line))?));
            }
            Ok(errors)
        })?;
        tracing::debug!(
            count = batch.starts.len(),
            errors = errors.len(),
            "{}: {}",
            client.server.address,
            self.name
        );
        for (start, error) in errors {
            // A command has the same syntax as a reply that lists strings.
            let command = parse_redis_value(&batch.bytes[start..]).ok();
            let words: Option<Vec<Vec<u8>>> = command.and_then(|command| from_redis_value(command).ok());
            let arguments = words.ok_or(ClientError::Malformed(self.name))?.split_off(1);
            self.refusals.push_back(Refusal { reply: rejection_text(&error), arguments });
        }
        Ok(())
    }
}
