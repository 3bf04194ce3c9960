//! A directory for the servers that `up` starts.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use cachewright_test_servers::logs;
use cachewright_test_servers::servers::Server;
use tempfile::TempDir;

use super::cli::{BINARY, in_ordinary_shell};

/// Stops the servers and deletes their files when it is dropped.
pub(crate) struct LocalDir {
    dir: TempDir,
    /// A shell that waits for its input to close, and then runs `cachewright down`. So the servers stop even if the
    /// test process is killed.
    janitor: Child,
}

impl LocalDir {
    /// For a spec with this `name`.
    pub(crate) fn new(name: &str) -> Self {
        // Valkey syncs a file for each slot that moves, which takes minutes on a disk.
        let mounts = std::fs::read_to_string("/proc/mounts").unwrap();
        let has_tmpfs = mounts.lines().any(|line| line.contains(" /dev/shm ") && !line.contains("noexec"));
        let dir = TempDir::with_prefix_in(
            "cachewright-site-",
            if has_tmpfs { "/dev/shm".into() } else { std::env::temp_dir() },
        )
        .unwrap();
        std::fs::write(dir.path().join("name.toml"), format!("format = 1\nname = \"{name}\"\n")).unwrap();
        let mut janitor = Command::new("sh");
        // The script ignores Ctrl-C and waits in `read`. `$0` is the binary, and `$1` is the directory that `up`
        // creates for `name`.
        // `down` gets a minimal spec, because the test's own may be broken by then. `down` only accepts another spec
        // after the link `$1/spec` to the original one is removed.
        janitor.args([
            "-c",
            "trap '' INT TERM HUP; read -r _; rm -f \"$1/spec\"; \"$0\" down name.toml",
            BINARY,
            name,
        ]);
        janitor
            .current_dir(&dir)
            .env("CACHEWRIGHT_LOCAL_DIR", dir.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::null());
        LocalDir { janitor: janitor.spawn().unwrap(), dir }
    }

    pub(crate) fn path(&self) -> &Path {
        self.dir.path()
    }

    /// The binary under test in this directory. `up` finds only this server.
    pub(crate) fn cachewright(&self, server: &Server) -> Command {
        self.command(Path::new(BINARY), server)
    }

    /// Like [`Self::cachewright`], for any binary of cachewright.
    pub(crate) fn command(&self, program: &Path, server: &Server) -> Command {
        let mut command = in_ordinary_shell(program);
        command
            .current_dir(self.path())
            .env("CACHEWRIGHT_LOCAL_DIR", self.path())
            .env("CACHEWRIGHT_SERVERS", server.binary.parent().unwrap());
        command
    }

    pub(crate) fn keep_logs(&self) {
        logs::keep_files(&self.path().file_name().unwrap_or_default().to_string_lossy(), self.path());
    }
}

impl Drop for LocalDir {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.keep_logs();
        }
        drop(self.janitor.stdin.take());
        let _ = self.janitor.wait();
    }
}
