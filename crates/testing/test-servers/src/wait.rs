//! Waits for conditions, never for a fixed time.

use std::time::{Duration, Instant};

/// The timeout for operations that normally take milliseconds: CI machines are slow and shared.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// The pause between checks grows from the first to the longest, because a check often needs a new connection.
const FIRST_PAUSE: Duration = Duration::from_millis(3);
const LONGEST_PAUSE: Duration = Duration::from_millis(50);

/// Checks `condition` until it returns a value or the timeout is reached.
pub fn try_until<T>(timeout: Duration, mut condition: impl FnMut() -> Option<T>) -> Option<T> {
    let deadline = Instant::now() + timeout;
    let mut pause = FIRST_PAUSE;
    loop {
        if let Some(value) = condition() {
            return Some(value);
        }
        if Instant::now() >= deadline {
            return None;
        }
        std::thread::sleep(pause);
        pause = (pause * 3 / 2).min(LONGEST_PAUSE);
    }
}

/// Checks `condition` until it is true. Panics with `what` after [`TIMEOUT`].
#[track_caller]
pub fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let met = try_until(TIMEOUT, || condition().then_some(()));
    assert!(met.is_some(), "timed out after {TIMEOUT:?} waiting until {what}");
}
