//! Runs `sentinel_writer.py`: a stock client that writes all the time.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdout, Stdio};

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::tools::python;

pub(super) struct SentinelWriter {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl SentinelWriter {
    /// Returns once the first writes are acknowledged. The script describes `settings`.
    pub(super) fn start(settings: &serde_json::Value) -> Self {
        let mut command = python();
        command.arg(repo_path("tests/servers/platforms/sentinel_writer.py")).arg(settings.to_string());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut writer = SentinelWriter { output: BufReader::new(child.stdout.take().unwrap()), child };
        writer.assert_nothing_lost();
        writer
    }

    /// Waits for some more writes first.
    #[track_caller]
    pub(super) fn assert_nothing_lost(&mut self) {
        writeln!(self.child.stdin.as_ref().unwrap()).unwrap();
        let mut lost = String::new();
        self.output.read_line(&mut lost).unwrap();
        assert_eq!(lost.trim(), "0", "acknowledged writes are lost");
    }
}

impl Drop for SentinelWriter {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
