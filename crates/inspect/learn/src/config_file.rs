//! Probes the configuration file parser of a server binary. An invalid line at the end keeps the server from starting.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use cachewright_live::ClientError;

use crate::config_set::ProbeResult;

/// Every known version rejects the first line. The second is a fallback for future versions.
const INVALID_LINES: &str = "rdbcompression ?\nno-such-setting ?\n";

/// Finds out whether `binary` accepts the line `name value` in a file. `value` is not quoted, so several words become several arguments.
pub(crate) fn probe(binary: &Path, name: &str, value: &str) -> Result<ProbeResult, ClientError> {
    let io_error = |error: std::io::Error| ClientError::Unusable(format!("{}: {error}", binary.display()));
    let mut command = Command::new(binary);
    command.arg("-").stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut child = command.spawn().map_err(io_error)?;
    if let Some(mut input) = child.stdin.take() {
        // If the server exits early, its standard error has the reason.
        let _ = input.write_all(format!("{name} {value}\n{INVALID_LINES}").as_bytes());
    }
    let stderr = child.wait_with_output().map_err(io_error)?.stderr;
    let stderr = String::from_utf8_lossy(&stderr);
    match parse_fatal_error(&stderr) {
        Some((0, reason)) if reason.starts_with("Bad directive") => Ok(ProbeResult::Unknown),
        Some((0, reason)) => Ok(ProbeResult::Rejected(reason.to_owned())),
        // The server got past our line, and stopped at the first invalid one.
        Some((1, _)) => Ok(ProbeResult::Accepted),
        _ => {
            let last = stderr.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or("(nothing)");
            let binary = binary.display();
            Err(ClientError::Unusable(format!("{binary} did not report which line it rejected: {last}")))
        }
    }
}

/// Extracts the zero-based line number and the reason from the error of `loadServerConfigFromString` (config.c).
fn parse_fatal_error(stderr: &str) -> Option<(usize, &str)> {
    let (_, block) = stderr.split_once("*** FATAL CONFIG FILE ERROR")?;
    let mut lines = block.lines().skip(1);
    // `Reading the configuration file, at line 3`, then the line itself, then the reason.
    let number: usize = lines.next()?.rsplit(' ').next()?.parse().ok()?;
    let reason = lines.nth(1).unwrap_or_default();
    Some((number.checked_sub(1)?, reason.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rejected_line_is_found() {
        let stderr = "\n*** FATAL CONFIG FILE ERROR (Redis 7.0.15) ***\n\
                    Reading the configuration file, at line 3\n>>> 'hz x'\n\
                    argument couldn't be parsed into an integer\n";
        assert_eq!(parse_fatal_error(stderr), Some((2, "argument couldn't be parsed into an integer")));
        assert_eq!(parse_fatal_error("Segmentation fault"), None);
    }
}
