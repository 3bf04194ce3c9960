//! A throwaway server on this machine, which `learn` probes.

use std::fs::{self, File, Permissions};
use std::io::Read;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use cachewright_servers::names::{BIND, PORT, REQUIREPASS};
use cachewright_servers::secret::Secret;
use tempfile::TempDir;

use crate::memcached::MemcachedClient;
use crate::redis::{Credentials, RedisClient};
use crate::{Address, ClientError, Protocol, TIMEOUT};

/// Settings that [`TempServer`] overrides, so their defaults cannot be learned.
pub const STARTUP_SETTINGS: [&str; 3] = [PORT, BIND, REQUIREPASS];

/// Another process may take the free port before the server binds it.
const START_RETRIES: usize = 2;
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How many of its last warnings explain why a server has exited.
const REASON_LINES: usize = 2;
/// A script that kills the server and removes the directory (its argument) if this process is killed. It notices that
/// because our end of its input closes.
const WATCHDOG: &str =
    r#"trap '' HUP INT TERM; read -r _; [ ! -f "$1/pid" ] || kill -9 "$(cat "$1/pid")"; rm -rf "$1""#;

/// A private directory that does not outlive this process.
struct ScratchDir {
    dir: TempDir,
    watchdog: Child,
}

impl ScratchDir {
    fn new() -> std::io::Result<Self> {
        let dir = tempfile::Builder::new()
            .prefix("cachewright-")
            .permissions(Permissions::from_mode(0o700))
            .tempdir()?;
        let mut command = Command::new("sh");
        command.args(["-c", WATCHDOG, "sh"]).arg(dir.path());
        let watchdog = command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?;
        Ok(ScratchDir { dir, watchdog })
    }

    fn path(&self) -> &Path {
        self.dir.path()
    }
}

impl Drop for ScratchDir {
    fn drop(&mut self) {
        // `TempDir` removes the directory, and the process ID in it may belong to another process by now.
        let _ = self.watchdog.kill();
        let _ = self.watchdog.wait();
    }
}

/// A server on loopback in a temporary directory; Redis and Valkey get a random password. Dropping it kills the process
/// and removes the directory.
pub struct TempServer {
    dir: ScratchDir,
    server: Option<Child>,
    pub address: Address,
    login: Credentials,
}

impl TempServer {
    /// Starts `binary`, and waits until it answers. If all attempts fail, returns the error of the first.
    pub fn new(binary: &Path, arguments: &[String], protocol: Protocol) -> Result<Self, ClientError> {
        let first_error = match Self::try_start(binary, arguments, protocol) {
            Ok(server) => return Ok(server),
            Err(error) => error,
        };
        (0..START_RETRIES).find_map(|_| Self::try_start(binary, arguments, protocol).ok()).ok_or(first_error)
    }

    fn try_start(binary: &Path, arguments: &[String], protocol: Protocol) -> Result<Self, ClientError> {
        let io_error = |error: std::io::Error| ClientError::Unusable(error.to_string());
        let mut server = TempServer::prepare(protocol).map_err(io_error)?;
        server.start(binary, arguments).map_err(io_error)?;
        server.wait_until_ready()?;
        Ok(server)
    }

    /// Creates a private directory and picks a free port and a password.
    fn prepare(protocol: Protocol) -> std::io::Result<Self> {
        let mut random = [0; 16];
        File::open("/dev/urandom")?.read_exact(&mut random)?;
        let password = format!("{:032x}", u128::from_ne_bytes(random));
        let dir = ScratchDir::new()?;
        let port = TcpListener::bind("127.0.0.1:0")?.local_addr()?.port();
        let address = Address { protocol, host: "127.0.0.1".to_owned(), port };
        let login = Credentials { user: None, password: Secret(password.into()) };
        Ok(TempServer { dir, server: None, address, login })
    }

    fn start(&mut self, binary: &Path, arguments: &[String]) -> std::io::Result<()> {
        // A bare name is looked up in PATH. A relative path must be resolved before the working directory changes.
        // Links must stay: Debian's `redis-server` is one to `redis-check-rdb`, and the binary acts by its name.
        let has_dir = binary.components().count() > 1;
        let binary = if has_dir { std::path::absolute(binary)? } else { binary.to_owned() };
        let mut command = Command::new(binary);
        let port = self.address.port.to_string();
        if self.address.protocol == Protocol::Memcached {
            // memcached requires `-u` when it runs as root, and ignores it otherwise.
            command.args(["-l", "127.0.0.1", "-U", "0", "-u", "root", "-p", &port]);
        } else {
            let file = self.dir.path().join("server.conf");
            let password = String::from_utf8_lossy(&self.login.password.0);
            let values = [&port, "127.0.0.1", &password];
            let lines = STARTUP_SETTINGS.iter().zip(values).map(|(name, value)| format!("{name} {value}\n"));
            fs::write(&file, lines.collect::<String>())?;
            command.arg(file);
        }
        let log = File::create(self.log())?;
        // From 7.2 on, a server exits if the user's locale is not installed.
        command.args(arguments).env("LC_ALL", "C").current_dir(self.dir.path());
        let server = command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log).spawn()?;
        let pid = self.server.insert(server).id();
        fs::write(self.dir.path().join("pid"), pid.to_string())
    }

    fn log(&self) -> PathBuf {
        self.dir.path().join("log")
    }

    fn wait_until_ready(&mut self) -> Result<(), ClientError> {
        let start = Instant::now();
        loop {
            let identity = match self.address.protocol {
                Protocol::Redis => self.connect().and_then(|mut server| server.identity()),
                Protocol::Memcached => {
                    MemcachedClient::connect(&self.address).map(|server| server.identity())
                }
            };
            let Err(error) = identity else { return Ok(()) };
            if let Some(reason) = self.exit_reason() {
                return Err(ClientError::Unusable(format!("it does not start: {reason}")));
            }
            if start.elapsed() > TIMEOUT {
                return Err(error);
            }
            thread::sleep(POLL_INTERVAL);
        }
    }

    /// Why the server has exited, according to the end of its log. `None` while it runs.
    fn exit_reason(&mut self) -> Option<String> {
        if matches!(self.server.as_mut()?.try_wait(), Ok(None)) {
            return None;
        }
        let log = fs::read(self.log()).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        // A server marks warnings with ` # `. Those that begin with `WARNING` are about the kernel, and come at every start.
        let warnings: Vec<&str> = log
            .lines()
            .filter_map(|line| Some(line.split_once(" # ")?.1.trim()))
            .filter(|text| !text.starts_with("WARNING") && *text != "Server initialized")
            .collect();
        if warnings.is_empty() {
            let last = log.lines().rfind(|line| !line.trim().is_empty());
            return Some(last.unwrap_or("no output").trim().to_owned());
        }
        Some(warnings[warnings.len().saturating_sub(REASON_LINES)..].join(" "))
    }

    pub fn connect(&self) -> Result<RedisClient, ClientError> {
        RedisClient::connect(&self.address, Some(&self.login))
    }
}

impl Drop for TempServer {
    fn drop(&mut self) {
        if let Some(mut server) = self.server.take() {
            // The process may have exited already.
            let _ = server.kill();
            let _ = server.wait();
        }
    }
}
