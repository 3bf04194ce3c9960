//! Waits for conditions, never for a fixed time.

use std::time::{Duration, Instant};

/// The timeout for operations that normally take milliseconds: CI machines are slow and shared.
pub const TIMEOUT: Duration = Duration::from_secs(30);

/// The limit for a wait that only runs out if the test fails. It outlasts what a busy machine adds to a failover: a
/// sentinel that gets no processor for two seconds does nothing for 30 (TILT mode), and a split vote is repeated.
pub const HANG_TIMEOUT: Duration = Duration::from_mins(3);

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

/// Checks `condition` until it is true. Panics with `what` after [`HANG_TIMEOUT`].
#[track_caller]
pub fn until(what: &str, mut condition: impl FnMut() -> bool) {
    let met = try_until(HANG_TIMEOUT, || condition().then_some(()));
    assert!(met.is_some(), "timed out after {HANG_TIMEOUT:?} waiting until {what}");
}
