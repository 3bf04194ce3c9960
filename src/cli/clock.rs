//! The current date. The other crates take the date as a parameter, which keeps them deterministic.

use time::{Date, UtcDateTime};

/// Today in UTC.
pub(crate) fn today() -> Date {
    UtcDateTime::now().date()
}
