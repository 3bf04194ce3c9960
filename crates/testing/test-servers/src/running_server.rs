//! A running server that is killed when its handle is dropped.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus};

use redis::{ConnectionAddr, IntoConnectionInfo, RedisConnectionInfo, RedisResult, Value};
use tempfile::TempDir;

use crate::launch::{ReadyCheck, read, spawn_and_wait};
use crate::port::Port;
use crate::servers::Server;
use crate::tls::TlsClient;
use crate::{logs, wait, watchdog};

/// How the harness logs in.
#[derive(Clone, Debug)]
pub struct Login {
    /// `None` for the plain password of the default user.
    pub user: Option<String>,
    pub password: String,
}

/// A server that was started and is ready. It is killed when this is dropped.
#[derive(Debug)]
pub struct RunningServer {
    pub(super) server: Server,
    pub(super) child: Child,
    pub(super) command: Command,
    pub(super) config: Option<PathBuf>,
    pub(super) ready: ReadyCheck,
    pub(super) log: PathBuf,
    pub(super) socket_addr: SocketAddr,
    /// Keeps the port reserved while the server runs.
    pub(super) _port: Port,
    pub(super) login: Option<Login>,
    pub(super) tls: Option<TlsClient>,
    pub(super) dir: TempDir,
}

impl RunningServer {
    pub fn server(&self) -> &Server {
        &self.server
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn port(&self) -> u16 {
        self.socket_addr.port()
    }

    pub fn socket_addr(&self) -> SocketAddr {
        self.socket_addr
    }

    /// The directory where it was started.
    pub fn dir(&self) -> &Path {
        self.dir.path()
    }

    /// The current content of its configuration file, which servers rewrite.
    pub fn config_text(&self) -> String {
        self.config.as_deref().map_or_default(read)
    }

    /// Its output so far.
    pub fn log(&self) -> String {
        read(&self.log)
    }

    /// Sets the login for later commands.
    pub fn set_login(&mut self, user: Option<&str>, password: &str) {
        self.login = Some(Login { user: user.map(str::to_owned), password: password.to_owned() });
    }

    /// A new connection, logged in.
    pub fn connect(&self) -> RedisResult<redis::Connection> {
        connect(self.socket_addr, self.login.as_ref(), self.tls.as_ref())
    }

    /// A connection over TLS to another of its ports, or as another client, logged in.
    pub fn connect_tls(&self, port: u16, client: &TlsClient) -> RedisResult<redis::Connection> {
        connect(SocketAddr::new(self.socket_addr.ip(), port), self.login.as_ref(), Some(client))
    }

    /// Runs a command on a new connection. Panics with the error of the server if it fails.
    #[track_caller]
    pub fn command(&self, arguments: &[&str]) -> Value {
        self.try_command(arguments)
            .unwrap_or_else(|error| panic!("{} refuses {arguments:?}: {error}", self.server))
    }

    /// Runs a command on a new connection.
    pub fn try_command(&self, arguments: &[&str]) -> RedisResult<Value> {
        command(&mut self.connect()?, arguments)
    }

    /// Runs a command whose response is a string (INFO, CLUSTER INFO …).
    #[track_caller]
    pub fn command_text(&self, arguments: &[&str]) -> String {
        redis::from_redis_value(self.command(arguments))
            .unwrap_or_else(|error| panic!("{arguments:?}: {error}"))
    }

    /// A field of INFO; `None` if it does not exist.
    pub fn info_field(&self, field: &str) -> Option<String> {
        self.command_text(&["INFO"])
            .lines()
            .find_map(|line| line.strip_prefix(field)?.strip_prefix(':').map(|value| value.trim().to_owned()))
    }

    #[track_caller]
    pub fn config_get_all(&self) -> BTreeMap<String, String> {
        config_get_all(&mut self.connect().expect("a connection")).expect("CONFIG GET *")
    }

    /// Sends a command to memcached and returns the lines of its response without END, or its only line.
    #[track_caller]
    pub fn memcached_command(&self, line: &str) -> Vec<String> {
        let stream = TcpStream::connect(self.socket_addr).expect("a connection");
        stream.set_read_timeout(Some(wait::TIMEOUT)).expect("a time limit");
        (&stream).write_all(format!("{line}\r\n").as_bytes()).expect("a request");
        let mut reply = Vec::new();
        for received in BufReader::new(&stream).lines() {
            let received = received.expect("an answer");
            if received == "END" {
                break;
            }
            // Only statistics and values go on until END. Every other reply is one line. The data lines of a value have
            // no prefix, so the first line of the reply decides for them.
            let is_multiline = received.starts_with("STAT ") || received.starts_with("VALUE ");
            reply.push(received);
            if !is_multiline && !reply[0].starts_with("VALUE ") {
                break;
            }
        }
        reply
    }

    /// Sends a signal by name: TERM, STOP, CONT …
    pub fn signal(&self, name: &str) {
        let sent = Command::new("sh")
            .args(["-c", "kill -s \"$1\" \"$2\"", "sh", name, &self.pid().to_string()])
            .status()
            .expect("a shell");
        assert!(sent.success(), "signal {name} to {}", self.pid());
    }

    /// Shuts it down, waits until it is gone, and returns its exit status and output.
    #[track_caller]
    pub fn stop(mut self) -> (ExitStatus, String) {
        let status = self.terminate();
        (status, self.log())
    }

    /// Stops it and starts it again with the same file, port and directory.
    #[track_caller]
    pub fn restart(&mut self) {
        self.terminate();
        let (child, ended) = spawn_and_wait(&mut self.command, &self.log, wait::TIMEOUT, &self.ready)
            .unwrap_or_else(|failure| panic!("{} did not come back: {}", self.server, failure.output));
        self.child = child;
        assert!(ended.is_none(), "{} did not come back: {}", self.server, self.log());
    }

    /// Kills it immediately, like a power failure, and waits until its port is free: a child that saves its data may
    /// keep it open for a moment.
    #[track_caller]
    pub fn crash(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        watchdog::unregister(self.child.id());
        wait::until("the port is free", || std::net::TcpListener::bind(self.socket_addr).is_ok());
    }

    /// Starts it again after it has ended.
    pub fn try_start_again(&mut self) -> Result<(), String> {
        match spawn_and_wait(&mut self.command, &self.log, wait::TIMEOUT, &self.ready) {
            Ok((child, None)) => {
                self.child = child;
                Ok(())
            }
            Ok((_, Some(status))) => Err(format!("{status}: {}", self.log())),
            Err(failure) => Err(failure.output),
        }
    }

    /// Sends TERM and waits until it exits.
    #[track_caller]
    fn terminate(&mut self) -> ExitStatus {
        self.signal("TERM");
        let child = &mut self.child;
        let status = wait::try_until(wait::TIMEOUT, || child.try_wait().expect("the state of a child"))
            .unwrap_or_else(|| panic!("{} ignores TERM", self.server));
        watchdog::unregister(self.child.id());
        status
    }
}

impl Drop for RunningServer {
    fn drop(&mut self) {
        let pid = self.child.id();
        // The pid cannot be reused before the process is reaped. After that, `kill` does nothing.
        let _ = self.child.kill();
        let _ = self.child.wait();
        watchdog::unregister(pid);
        if std::thread::panicking() {
            logs::keep_files(&format!("{}-{}", self.server, self.socket_addr), self.dir());
        }
    }
}

/// A connection, logged in.
pub(super) fn connect(
    socket: SocketAddr,
    login: Option<&Login>,
    tls: Option<&TlsClient>,
) -> RedisResult<redis::Connection> {
    let mut settings = RedisConnectionInfo::default();
    if let Some(login) = login {
        settings = settings.set_password(&login.password);
        if let Some(user) = &login.user {
            settings = settings.set_username(user);
        }
    }
    let host = socket.ip().to_string();
    let port = socket.port();
    let client = match tls {
        None => redis::Client::open(
            ConnectionAddr::Tcp(host, port).into_connection_info()?.set_redis_settings(settings),
        )?,
        Some(tls) => {
            let address = ConnectionAddr::TcpTls { host, port, insecure: false, tls_params: None };
            let info = address.into_connection_info()?.set_redis_settings(settings);
            redis::Client::build_with_tls(info, tls.certificates.clone())?
        }
    };
    let connection = client.get_connection_with_timeout(wait::TIMEOUT)?;
    connection.set_read_timeout(Some(wait::TIMEOUT))?;
    connection.set_write_timeout(Some(wait::TIMEOUT))?;
    Ok(connection)
}

pub fn command(connection: &mut redis::Connection, arguments: &[&str]) -> RedisResult<Value> {
    let mut command = redis::Cmd::new();
    for argument in arguments {
        command.arg(argument);
    }
    command.query(connection)
}

/// CONFIG GET *, sorted by name.
pub fn config_get_all(connection: &mut redis::Connection) -> RedisResult<BTreeMap<String, String>> {
    redis::cmd("CONFIG").arg("GET").arg("*").query(connection)
}
