//! A synchronous wrapper around [`Connection`].

use std::io;
use std::time::Duration;

use cachewright_diagnostic::io_error_message;
use tokio::runtime::{Builder, Runtime};
use tokio::time::timeout;

use super::connection::{Connection, Timeouts};
use super::query::ConnectOptions;
use super::{ClientError, Error};

/// Connections mostly wait for I/O, so one thread is enough.
pub(super) fn runtime() -> io::Result<Runtime> {
    Builder::new_current_thread().enable_all().build()
}

pub(super) struct BlockingConnection {
    runtime: Runtime,
    connection: Connection,
}

impl BlockingConnection {
    pub(super) fn with_timeouts(server: &ConnectOptions, timeouts: Timeouts) -> Result<Self, ClientError> {
        let runtime = runtime().map_err(|error| ClientError::ConnectionLost(io_error_message(&error)))?;
        let connection = runtime.block_on(Connection::open(server, timeouts))?;
        Ok(BlockingConnection { runtime, connection })
    }

    pub(super) fn set_reply_timeout(&mut self, limit: Duration) {
        self.connection.reply_timeout = limit;
    }

    /// Raises the size limit for the replies to one pipeline. It never lowers it.
    pub(super) fn allow_replies_of(&mut self, bytes: u64) {
        self.connection.max_reply_bytes = self.connection.max_reply_bytes.max(bytes);
    }

    /// Blocks until `work` finishes or the reply timeout passes.
    pub(super) fn block_on<T>(
        &mut self,
        work: impl AsyncFnOnce(&mut Connection) -> Result<T, Error>,
    ) -> Result<T, ClientError> {
        let limit = self.connection.reply_timeout;
        let work = async { timeout(limit, work(&mut self.connection)).await };
        Ok(self.runtime.block_on(work).unwrap_or(Err(Error::Timeout))?)
    }
}
