//! Starts servers, with configuration lines or an existing file.

use std::fs::File;
use std::io::{Read, Write};
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use tempfile::TempDir;

use crate::port::Port;
use crate::running_server::{self, Login, RunningServer};
use crate::servers::Server;
use crate::start_failure::StartFailure;
use crate::tls::TlsClient;
use crate::{wait, watchdog};

/// The role of a server at startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Server,
    Sentinel,
    Memcached,
}

/// Where the configuration comes from.
#[derive(Debug)]
enum Config {
    /// These lines, after those of the harness for port, address and directory.
    Lines(Vec<String>),
    /// An existing file, which the server may rewrite. It sets its own port and directory.
    File(PathBuf),
    /// Only arguments, which set the port.
    Arguments,
}

/// When a server counts as started.
#[derive(Clone, Debug)]
pub(super) enum ReadyCheck {
    /// It responds to PING with PONG, or requires a login.
    Ping(SocketAddr),
    /// It responds to PING over TLS.
    TlsPing(SocketAddr, TlsClient),
    /// It responds to memcached's `version` command.
    MemcachedVersion(SocketAddr),
    /// Its output contains this text: for servers without a plain TCP port.
    LogLine(String),
}

impl ReadyCheck {
    fn is_met(&self, log: &Path) -> bool {
        match self {
            Self::Ping(address) => request(*address, "PING\r\n").is_some_and(|reply| answers_ping(&reply)),
            Self::TlsPing(address, client) => pings_over_tls(*address, client),
            Self::MemcachedVersion(address) => {
                request(*address, "version\r\n").is_some_and(|reply| reply.starts_with("VERSION "))
            }
            Self::LogLine(text) => read(log).contains(text),
        }
    }
}

/// A builder for a server process. Its private directory is removed with the server.
#[derive(Debug)]
pub struct Launch<'a> {
    server: &'a Server,
    role: Role,
    config: Config,
    arguments: Vec<String>,
    /// Where the server's own file makes it listen. If `None`, it listens on 127.0.0.1 at `port`.
    address: Option<SocketAddrV4>,
    port: Port,
    login: Option<Login>,
    tls: Option<TlsClient>,
    /// See `ready_on_log`.
    ready_text: Option<String>,
    timeout: Duration,
    /// See `via_script`.
    script: Option<PathBuf>,
    environment: Vec<(String, String)>,
    dir: TempDir,
}

impl Server {
    /// Prepares the start of a normal server.
    pub fn launch(&self) -> Launch<'_> {
        Launch::new(self, if self.engine.is_redis_like() { Role::Server } else { Role::Memcached })
    }

    /// Prepares the start of a sentinel.
    pub fn launch_sentinel(&self) -> Launch<'_> {
        assert!(self.engine.is_redis_like(), "{self} has no sentinel mode");
        Launch::new(self, Role::Sentinel)
    }
}

impl<'a> Launch<'a> {
    fn new(server: &'a Server, role: Role) -> Self {
        Self {
            server,
            role,
            config: Config::Lines(Vec::new()),
            arguments: Vec::new(),
            address: None,
            port: Port::reserve(),
            login: None,
            tls: None,
            ready_text: None,
            timeout: wait::TIMEOUT,
            script: None,
            environment: Vec::new(),
            dir: TempDir::with_prefix("cachewright-").expect("a temporary directory"),
        }
    }

    /// Adds a configuration line. It comes after the port, `bind 127.0.0.1`, `dir` and `save ""`, so it can replace
    /// them.
    pub fn line(mut self, line: impl Into<String>) -> Self {
        match &mut self.config {
            Config::Lines(lines) => lines.push(line.into()),
            Config::File(path) => {
                panic!("{} is used as it is, no line can be added", path.display())
            }
            Config::Arguments => panic!("there is no file to add a line to"),
        }
        self
    }

    pub fn lines<L: Into<String>>(self, lines: impl IntoIterator<Item = L>) -> Self {
        lines.into_iter().fold(self, Self::line)
    }

    /// Uses this file unchanged. It must listen on [`Launch::port_number`] (or the port set with [`Launch::port`])
    /// at 127.0.0.1.
    pub fn file(mut self, path: impl Into<PathBuf>) -> Self {
        self.config = Config::File(path.into());
        self
    }

    /// Uses only these arguments, except for the user that memcached needs as root.
    pub fn only_args(mut self, arguments: impl IntoIterator<Item = String>) -> Self {
        self.config = Config::Arguments;
        self.arguments.extend(arguments);
        self
    }

    /// Expects the server at this address, which its file configures. The test reserves the port.
    pub fn listening_at(mut self, socket: SocketAddrV4) -> Self {
        assert!(socket.ip().is_loopback(), "{socket} is not this machine");
        self.address = Some(socket);
        self
    }

    pub fn arg(mut self, argument: impl Into<String>) -> Self {
        self.arguments.push(argument.into());
        self
    }

    /// Uses a port that the test has reserved itself, because it had to know it earlier.
    pub fn port(mut self, port: Port) -> Self {
        self.port = port;
        self
    }

    /// Starts it through a script that gets the binary and its arguments. The script adds the configuration file and,
    /// if needed, `--sentinel`.
    pub fn via_script(mut self, script: impl Into<PathBuf>) -> Self {
        self.config = Config::Arguments;
        self.script = Some(script.into());
        self
    }

    pub fn env(mut self, name: &str, value: &str) -> Self {
        self.environment.push((name.to_owned(), value.to_owned()));
        self
    }

    /// Sets the login for the harness's own commands. `user` is `None` for the default user.
    pub fn login(mut self, user: Option<&str>, password: &str) -> Self {
        self.login = Some(Login { user: user.map(str::to_owned), password: password.to_owned() });
        self
    }

    /// Connects to the server over TLS, with this client configuration.
    pub fn tls(mut self, client: TlsClient) -> Self {
        self.tls = Some(client);
        self
    }

    /// It counts as started when this text is in the output, instead of when the port responds.
    pub fn ready_on_log(mut self, text: impl Into<String>) -> Self {
        self.ready_text = Some(text.into());
        self
    }

    /// Gives up after this time instead of [`wait::TIMEOUT`].
    pub fn timeout(mut self, timeout: Duration) -> Self {
        self.timeout = timeout;
        self
    }

    pub fn port_number(&self) -> u16 {
        self.socket_addr().port()
    }

    fn socket_addr(&self) -> SocketAddr {
        match self.address {
            Some(socket) => socket.into(),
            None => SocketAddr::from((Ipv4Addr::LOCALHOST, self.port.number())),
        }
    }

    /// The server's private directory, for certificates, ACL files and the like.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// Writes a file, mode 0600, into the server's directory and returns its path.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.dir.path().join(name);
        crate::files::write(&path, text.as_bytes(), 0o600);
        path
    }

    /// Starts it; panics with its output if it does not come up.
    #[track_caller]
    pub fn start(self) -> RunningServer {
        let server = self.server;
        self.try_start().unwrap_or_else(|failure| {
            panic!("{server} did not start: {}\n{}", failure.reason(), failure.output)
        })
    }

    /// Starts it, or returns why it failed.
    pub fn try_start(self) -> Result<RunningServer, Box<StartFailure>> {
        let config = self.config_file();
        let mut command = match &self.script {
            Some(script) => {
                let mut command = Command::new("sh");
                command.arg(script).arg(&self.server.binary).args(&self.arguments);
                command
            }
            None => {
                let mut command = Command::new(&self.server.binary);
                command.args(self.command_line(config.as_deref()));
                command
            }
        };
        command.current_dir(self.dir.path());
        command.envs(self.environment.iter().map(|(name, value)| (name, value)));
        let log = self.dir.path().join("output.log");
        let ready = self.ready_check();
        let socket_addr = self.socket_addr();
        let (child, status) = spawn_and_wait(&mut command, &log, self.timeout, &ready)?;
        if let Some(status) = status {
            return Err(Box::new(StartFailure::new(Some(status), read(&log))));
        }
        Ok(RunningServer {
            server: self.server.clone(),
            child,
            command,
            config,
            ready,
            log,
            socket_addr,
            _port: self.port,
            login: self.login,
            tls: self.tls,
            dir: self.dir,
        })
    }

    /// Its configuration file; memcached has none.
    fn config_file(&self) -> Option<PathBuf> {
        match &self.config {
            Config::File(path) => Some(path.clone()),
            Config::Arguments => None,
            Config::Lines(_) if self.role == Role::Memcached => None,
            Config::Lines(lines) => {
                let dir_path = self.dir.path().display();
                let mut text = format!("port {}\nbind 127.0.0.1\ndir {dir_path}\n", self.port.number());
                if self.role == Role::Server {
                    text.push_str("save \"\"\n");
                }
                for line in lines {
                    text.push_str(line);
                    text.push('\n');
                }
                Some(self.write("server.conf", &text))
            }
        }
    }

    fn command_line(&self, config: Option<&Path>) -> Vec<String> {
        let mut line: Vec<String> = config.iter().map(|path| path.display().to_string()).collect();
        match self.role {
            Role::Server => {}
            Role::Sentinel => line.push("--sentinel".to_owned()),
            Role::Memcached => {
                if !matches!(self.config, Config::Arguments) {
                    // Listen on loopback, without UDP, at the reserved port.
                    line.extend(["-l", "127.0.0.1", "-U", "0", "-p"].map(str::to_owned));
                    line.push(self.port.number().to_string());
                }
                // It refuses to run as root without this option (memcached.c).
                if crate::is_root() {
                    line.extend(["-u", "root"].map(str::to_owned));
                }
            }
        }
        line.extend(self.arguments.iter().cloned());
        line
    }

    fn ready_check(&self) -> ReadyCheck {
        match (&self.ready_text, self.role, &self.tls) {
            (Some(text), ..) => ReadyCheck::LogLine(text.clone()),
            (None, Role::Memcached, _) => ReadyCheck::MemcachedVersion(self.socket_addr()),
            (None, _, Some(client)) => ReadyCheck::TlsPing(self.socket_addr(), client.clone()),
            (None, _, None) => ReadyCheck::Ping(self.socket_addr()),
        }
    }
}

/// Whether this response to PING means that a server is up. Errors count too (it needs a login, or has lost its
/// master), except while it loads its data.
fn answers_ping(reply: &str) -> bool {
    reply.starts_with("+PONG") || (reply.starts_with('-') && !reply.starts_with("-LOADING"))
}

/// Whether the server answers PING over TLS.
fn pings_over_tls(address: SocketAddr, client: &TlsClient) -> bool {
    let reply = running_server::connect(address, None, Some(client))
        .and_then(|mut connection| running_server::command(&mut connection, &["PING"]));
    match reply {
        Ok(_) => true,
        // An error from the server itself; a refused connection has no code.
        Err(error) => error.code().is_some_and(|code| code != "LOADING"),
    }
}

/// Starts a process with its output in `log`, and waits for one of three outcomes:
/// - it is ready: `Ok` without a status;
/// - it has exited: `Ok` with its status;
/// - the timeout is reached: it is killed, and the result is `Err`.
pub(super) fn spawn_and_wait(
    command: &mut Command,
    log: &Path,
    timeout: Duration,
    ready: &ReadyCheck,
) -> Result<(Child, Option<std::process::ExitStatus>), Box<StartFailure>> {
    let output = File::create(log).expect("the log file");
    let mut child = command
        .stdin(Stdio::null())
        .stdout(output.try_clone().expect("a second handle"))
        .stderr(output)
        .spawn()
        .unwrap_or_else(|error| panic!("{command:?}: {error}"));
    watchdog::kill_on_exit(child.id());
    // `None` at the timeout, `Some(None)` if the server is ready, and `Some(Some(status))` if it has exited.
    let outcome = wait::try_until(timeout, || {
        let status = child.try_wait().expect("the state of a child");
        (status.is_some() || ready.is_met(log)).then_some(status)
    });
    if matches!(outcome, Some(None)) {
        return Ok((child, None));
    }
    // Kill it if it still runs, and reap it. Its pid is free from then on.
    let pid = child.id();
    let _ = child.kill();
    let _ = child.wait();
    watchdog::unregister(pid);
    match outcome {
        Some(status) => Ok((child, status)),
        None => Err(Box::new(StartFailure::new(None, read(log)))),
    }
}

/// Sends one line to a loopback address, and returns the first response.
fn request(address: SocketAddr, line: &str) -> Option<String> {
    let timeout = Duration::from_millis(500);
    let mut stream = TcpStream::connect_timeout(&address, timeout).ok()?;
    stream.set_read_timeout(Some(timeout)).ok()?;
    stream.write_all(line.as_bytes()).ok()?;
    let mut reply = [0; 256];
    let length = stream.read(&mut reply).ok()?;
    Some(String::from_utf8_lossy(&reply[..length]).into_owned())
}

/// The text of a file, or an empty string if it cannot be read.
pub(super) fn read(path: &Path) -> String {
    std::fs::read(path).map_or_default(String::from_utf8_lossy_owned)
}
