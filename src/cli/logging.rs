//! The log of `--verbose`, on standard error. The crates emit `tracing` events, and leave out secrets themselves.

use std::fmt;
use std::io::{self, Write};
use std::time::Instant;

use cachewright_diagnostic::escape::{escape_controls_inline, sanitize_output};
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::prelude::*;

/// `verbosity` is the number of `-v` flags.
pub(super) fn init(verbosity: u8) {
    let level = match verbosity {
        0 => return,
        1 => LevelFilter::DEBUG,
        _ => LevelFilter::TRACE,
    };
    // Only our own events: those of libraries can hold whole messages, with their secrets.
    let ours = Targets::new().with_target("cachewright", level);
    let lines = tracing_subscriber::fmt::layer()
        .with_timer(SinceStart(Instant::now()))
        .with_target(false)
        .with_writer(|| SanitizedStderr);
    tracing_subscriber::registry().with(lines).with(ours).init();
}

pub(super) fn is_enabled() -> bool {
    LevelFilter::current() != LevelFilter::OFF
}

struct SinceStart(Instant);

impl FormatTime for SinceStart {
    fn format_time(&self, writer: &mut Writer<'_>) -> fmt::Result {
        write!(writer, "{:8.3}s", self.0.elapsed().as_secs_f64())
    }
}

/// File names and addresses are untrusted, so they must not start a line of their own or control the terminal.
struct SanitizedStderr;

impl Write for SanitizedStderr {
    /// Each call has one whole event.
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let text = String::from_utf8_lossy(event);
        let line = escape_controls_inline(text.trim_end());
        // If standard error is closed, there is nowhere to report it.
        let _ = writeln!(io::stderr().lock(), "{}", sanitize_output(&line, false));
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
