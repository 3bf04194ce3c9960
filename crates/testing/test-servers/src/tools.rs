//! The programs that `scripts/fetch` installs.
//!
//! An *item* is one of these programs, such as `python`. It is listed in `scripts/downloads/items.toml`, and installed
//! in `.tools/ITEM/`.

use std::io::{Read as _, Write as _};
use std::net::{Ipv4Addr, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use crate::files::repo_path;
use crate::{optional, watchdog};

/// A path in `.tools/`, which starts with the name of an item. Panics if it is missing.
#[track_caller]
pub fn tool_path(relative: &str) -> PathBuf {
    optional::require(relative.split('/').next().unwrap());
    let path = repo_path(".tools").join(relative);
    assert!(path.exists(), "{} is missing: run scripts/fetch", path.display());
    path
}

/// The binary of the item with the same name.
#[track_caller]
pub fn tool(name: &str) -> PathBuf {
    tool_path(&format!("{name}/bin/{name}"))
}

/// Like [`tool`], for a test that can do without it.
pub fn tool_if_available(name: &str) -> Option<PathBuf> {
    let path = repo_path(&format!(".tools/{name}/bin/{name}"));
    path.exists().then_some(path)
}

/// The implementations of awk that scripts must support, as far as this machine has them. BusyBox must be called as `awk`.
pub fn awks() -> Vec<PathBuf> {
    let mut awks = vec![tool("gawk")];
    awks.extend(["mawk", "busybox", "original-awk"].into_iter().filter_map(tool_if_available));
    awks
}

/// Python with the packages of `tests/requirements.txt`.
pub fn python() -> Command {
    let mut command = Command::new(tool_path("python/bin/python3"));
    // The user's own packages would come before the pinned ones.
    command.env("PYTHONNOUSERSITE", "1").env_remove("PYTHONPATH");
    command
}

/// Runs a command that must succeed, and returns its standard output.
#[track_caller]
pub fn run_successfully(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let out = String::from_utf8_lossy_owned(output.stdout);
    let err = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}\n{out}\n{err}");
    out
}

/// A program that runs until this is dropped.
pub struct Background(Child);

impl Background {
    #[track_caller]
    pub fn start(command: &mut Command) -> Self {
        let child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        watchdog::kill_on_exit(child.id());
        Background(child)
    }
}

impl Drop for Background {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
        watchdog::unregister(self.0.id());
    }
}

/// The body of the reply of an HTTP server on loopback. `None` if it does not answer yet.
pub fn http_get(port: u16, path: &str) -> Option<String> {
    let mut stream = TcpStream::connect((Ipv4Addr::LOCALHOST, port)).ok()?;
    write!(stream, "GET {path} HTTP/1.0\r\n\r\n").ok()?;
    let mut reply = String::new();
    stream.read_to_string(&mut reply).ok()?;
    Some(reply.split_once("\r\n\r\n")?.1.to_owned())
}
