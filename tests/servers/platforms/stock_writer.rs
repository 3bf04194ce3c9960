//! Runs `stock_writer.py`: a stock client that writes all the time.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Child, ChildStdout, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::tools::python;

pub(super) struct StockWriter {
    child: Child,
    output: BufReader<ChildStdout>,
}

impl StockWriter {
    /// Returns once the first writes are acknowledged. The script describes `settings`.
    pub(super) fn start(settings: &serde_json::Value) -> Self {
        let mut command = python();
        command.arg(repo_path("tests/servers/platforms/stock_writer.py")).arg(settings.to_string());
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut writer = StockWriter { output: BufReader::new(child.stdout.take().unwrap()), child };
        writer.assert_nothing_lost();
        writer
    }

    /// Waits for some more writes. Returns when each write was acknowledged that has been lost since the last call.
    #[track_caller]
    pub(super) fn lost_writes(&mut self) -> Vec<SystemTime> {
        writeln!(self.child.stdin.as_ref().unwrap()).unwrap();
        let mut line = String::new();
        self.output.read_line(&mut line).unwrap();
        let seconds: Vec<f64> = serde_json::from_str(&line).expect("the writer has failed");
        seconds.into_iter().map(|seconds| UNIX_EPOCH + Duration::from_secs_f64(seconds)).collect()
    }

    #[track_caller]
    pub(super) fn assert_nothing_lost(&mut self) {
        assert_eq!(self.lost_writes().len(), 0, "acknowledged writes are lost");
    }
}

impl Drop for StockWriter {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}
