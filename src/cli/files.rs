//! What several commands share: compiling their spec, and the date.

use std::path::Path;

use super::args::ReadingArgs;
pub(super) use crate::diagnostic::io_message as reason;
pub(super) use crate::files::write_atomic as write_whole;
use crate::pipeline::Compiled;
use crate::pipeline::input::Input;
use crate::spec::Date;

/// Compiles the spec at a path, `-` for standard input.
pub(super) fn compile_spec(path: &Path, reading: &ReadingArgs) -> Compiled {
    Input::spec(path, reading.policy()).compile(today())
}

/// Today in UTC.
pub(super) fn today() -> Date {
    in_days(0)
}

/// The date in UTC, some days from now.
pub(super) fn in_days(days: i64) -> Date {
    let date = time::OffsetDateTime::now_utc().date().saturating_add(time::Duration::days(days));
    Date { year: u16::try_from(date.year()).unwrap_or(u16::MAX), month: date.month().into(), day: date.day() }
}

pub(super) fn refuse_foreign(
    path: &Path,
    bytes: &[u8],
    is_ours: impl Fn(&[u8]) -> bool,
) -> Result<(), String> {
    crate::files::check_overwrite(path, |old| old == bytes || is_ours(old))
}
