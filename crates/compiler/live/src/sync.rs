//! Fetches the snapshot of a running server, as a new replica would. This only knows where the file begins and ends.

use std::io::{self, Write};

use cachewright_servers::catalog::Engine;

use crate::error::ErrorReply;
use crate::redis::{RedisClient, rejection_text};
use crate::{ClientError, Count};

const CHUNK_BYTES: usize = 256 << 10;

#[derive(Debug, thiserror::Error)]
pub enum SyncError {
    #[error(transparent)]
    Server(#[from] ClientError),
    #[error("cannot write the snapshot to a temporary file: {0}")]
    File(#[from] io::Error),
}

impl RedisClient {
    /// Makes the server take a snapshot now, and writes it to `file`.
    ///
    /// The reply timeout applies to each read, and a server sends a line break every second while it saves.
    pub fn fetch_snapshot(
        mut self,
        file: &mut impl Write,
        mut on_progress: impl FnMut(Count),
    ) -> Result<(), SyncError> {
        let server = self.identity()?;
        let version = server.version.to_string();
        // Accept a diskless transfer, and ask for the snapshot alone, without the stream of writes after it.
        let mut requests = vec![["REPLCONF", "capa", "eof"], ["REPLCONF", "rdb-only", "1"]];
        // Without a version, Valkey 9.1 sends an old format, and fails at the first hash field with a TTL.
        if server.engine == Engine::Valkey {
            requests.push(["REPLCONF", "version", &version]);
        }
        // Older servers refuse some of these, and then send the snapshot in their own way.
        self.pipeline_each(requests)?;
        // Wait for no reply: the snapshot is not a normal one, and is read below.
        self.send([["SYNC"]], 0)?;

        let header = loop {
            let line = self.connection.block_on(async |connection| connection.read_line().await)?;
            if !line.is_empty() {
                break line;
            }
        };
        if let Some(error) = ErrorReply::from_line(&header, &self.server.known_secrets) {
            return Err(ClientError::Rejected(rejection_text(&error)).into());
        }
        let (marker, total) = parse_header(&header).ok_or(ClientError::Malformed("SYNC"))?;

        let mut buffer = vec![0; CHUNK_BYTES];
        // The last bytes that have arrived. They are held back, because they may be the end marker.
        let mut pending = Vec::new();
        let mut done = 0;
        // Read until the announced size is reached, or without one, until the end marker has arrived.
        while total.map_or(pending != marker, |total| done < total) {
            let room = total.map_or(CHUNK_BYTES, |total| {
                usize::try_from(total - done).unwrap_or(usize::MAX).min(CHUNK_BYTES)
            });
            let count = self
                .connection
                .block_on(async |connection| connection.read_some(&mut buffer[..room]).await)?;
            pending.extend_from_slice(&buffer[..count]);
            let data_bytes = pending.len().saturating_sub(marker.len());
            file.write_all(&pending[..data_bytes])?;
            pending.drain(..data_bytes);
            done += data_bytes as u64;
            on_progress(Count { done, total });
        }
        Ok(())
    }
}

/// Parses the line before a snapshot into its end marker and its size. A snapshot has only one of the two.
///
/// The line is `$SIZE` if the server sends a file. In a diskless transfer the size is unknown: the line is `$EOF:MARKER`, and
/// the same random marker follows the last byte.
fn parse_header(header: &str) -> Option<(&[u8], Option<u64>)> {
    match header.strip_prefix("$EOF:") {
        Some("") => None,
        Some(marker) => Some((marker.as_bytes(), None)),
        None => Some((&[], Some(header.strip_prefix('$')?.parse().ok()?))),
    }
}
