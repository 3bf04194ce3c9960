//! Short waits within a step, such as for a replica to reach an offset.

use std::time::{Duration, Instant};

use cachewright_live::ClientError;
use cachewright_live::redis::RedisClient;

use super::error::StepError;

const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Checks `condition` repeatedly, until it holds or `timeout` has passed. Returns whether it came true in time.
pub(crate) fn poll(
    timeout: Duration,
    mut condition: impl FnMut() -> Result<bool, StepError>,
) -> Result<bool, StepError> {
    let start = Instant::now();
    while !condition()? {
        if start.elapsed() > timeout {
            return Ok(false);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
    Ok(true)
}

/// A server's replication offset. Fails if it is unknown, because 0 would make any replica seem to have caught up.
pub(crate) fn offset(client: &mut RedisClient) -> Result<u64, StepError> {
    Ok(client.replication()?.offset.ok_or(ClientError::Malformed("INFO replication"))?)
}
