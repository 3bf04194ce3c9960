//! The errors of a server that does not start.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

#[derive(Clone, Debug)]
pub struct StartFailure {
    /// The exit status of the process; `None` if it was killed at the timeout.
    pub status: Option<ExitStatus>,
    /// The configuration error, if it was one.
    pub config_error: Option<ConfigError>,
    pub output: String,
}

impl StartFailure {
    pub fn new(status: Option<ExitStatus>, output: String) -> Self {
        Self { status, config_error: ConfigError::find(&output), output }
    }

    /// Whether it was killed by a signal or printed a crash report.
    pub fn is_crash(&self) -> bool {
        self.status.is_some_and(|status| status.signal().is_some())
            || self.output.contains("BUG REPORT START")
            || self.output.contains("ASSERTION FAILED")
    }

    /// The server's own reason, in one line.
    pub fn reason(&self) -> String {
        if let Some(fatal) = &self.config_error {
            return format!("line {}: {}", fatal.line, fatal.message);
        }
        let last = self.output.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or("(no output)");
        match self.status {
            Some(status) => format!("{last} ({status})"),
            None => format!("{last} (still running at the time limit)"),
        }
    }
}

/// The error that `loadServerConfigFromString` prints (config.c, all versions).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigError {
    /// Counted from 1, in the file that was read (which may be an included one).
    pub line: usize,
    /// The line as the server read it.
    pub text: String,
    pub message: String,
}

impl ConfigError {
    pub fn find(output: &str) -> Option<Self> {
        let (_, block) = output.split_once("*** FATAL CONFIG FILE ERROR")?;
        let mut lines = block.lines().skip(1);
        // "Reading the configuration file, at line 3", then ">>> 'the line'", then the reason.
        let line = lines.next()?.rsplit(' ').next()?.parse().ok()?;
        let text = lines.next()?.trim_start_matches(">>> ").trim_matches('\'').to_owned();
        let message = lines.next().unwrap_or_default().trim().to_owned();
        Some(Self { line, text, message })
    }
}
