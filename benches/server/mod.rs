//! Runs the `redis-server` of the PATH.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

/// A server that accepts connections. It is killed when this is dropped.
pub(crate) struct Server(Child);

impl Server {
    /// A file whose name starts with `sentinel` runs as one.
    pub(crate) fn start(dir: &Path, file: &str) -> Self {
        let mut command = Command::new("redis-server");
        command.arg(file).args(file.starts_with("sentinel").then_some("--sentinel"));
        let mut server =
            Server(command.current_dir(dir).stdin(Stdio::null()).stdout(Stdio::piped()).spawn().unwrap());
        let mut log = BufReader::new(server.0.stdout.take().unwrap()).lines().map(Result::unwrap);
        assert!(
            log.any(|line| line.contains("Ready to accept connections") || line.contains("Sentinel ID is")),
            "{file}"
        );
        server
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
