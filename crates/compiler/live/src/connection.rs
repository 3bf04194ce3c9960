//! A TCP or TLS connection. The peer is untrusted, so replies are limited in time and size.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ::redis::aio::AsyncStream;
use ::redis::{Pipeline, RedisError, Value, parse_redis_value_async};
use cachewright_diagnostic::io_error_message;
use cachewright_model::Secret;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader, ReadHalf, Take, WriteHalf, split};
use tokio::net::{TcpStream, UnixStream, lookup_host};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::certificate::Certificate;
use super::command_log::CommandLog;
use super::error::ErrorReply;
use super::tls::{self, TlsClient};
use super::{Address, ConnectOptions, Error, Forwarded, KnownSecrets, Tunnel};

/// Far more than `CONFIG GET *`, thousands of users and a cluster of a thousand nodes need.
const MAX_REPLY_BYTES: u64 = 32 << 20;

/// How much of an unknown server's reply an error quotes.
const MAX_QUOTED_CHARS: usize = 60;

const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Timeouts and retries for one server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeouts {
    /// Covers all connection attempts and the TLS handshake.
    pub connect: Duration,
    /// Covers all replies to one pipeline.
    pub reply: Duration,
    /// Retries after a refused or reset connection, within the connect timeout.
    pub retries: u32,
}

impl Default for Timeouts {
    fn default() -> Self {
        Timeouts { connect: Duration::from_secs(3), reply: Duration::from_secs(5), retries: 1 }
    }
}

/// The answer to one command.
pub(super) type Reply = Result<Value, ErrorReply>;

type Stream = Box<dyn AsyncStream + Send + Unpin>;

pub(super) struct Connection {
    reader: BufReader<Take<ReadHalf<Stream>>>,
    writer: WriteHalf<Stream>,
    pub(super) reply_timeout: Duration,
    /// The size limit for all replies to one pipeline together.
    pub(super) max_reply_bytes: u64,
    /// The secrets to mask in error replies, because the server may echo them.
    pub(super) known_secrets: KnownSecrets,
    pub(super) certificate: Option<Certificate>,
    pub(super) log: CommandLog,
    /// An ssh tunnel through which nothing has arrived yet.
    unconfirmed: Option<Forwarded>,
}

impl Connection {
    /// Sends nothing but the TLS handshake, and fails if the certificate is not trusted.
    pub(super) async fn open(server: &ConnectOptions, timeouts: Timeouts) -> Result<Self, Error> {
        let start = Instant::now();
        let result = Self::open_unlogged(server, timeouts).await;
        let error = result.as_ref().err().map(ToString::to_string);
        tracing::debug!(error, elapsed = ?start.elapsed(), "{}: connect", server.address);
        result
    }

    async fn open_unlogged(server: &ConnectOptions, timeouts: Timeouts) -> Result<Self, Error> {
        let mut deadline = Instant::now() + timeouts.connect;
        let mut retries = timeouts.retries;
        let mut unconfirmed = None;
        let tcp = loop {
            match open_stream(server, &mut deadline, &mut unconfirmed).await {
                Ok(stream) => break stream,
                Err(error) if is_transient(&error) && retries > 0 => {
                    retries -= 1;
                    sleep(RETRY_DELAY).await;
                }
                Err(error) => return Err(error.downcast().unwrap_or_else(|error| connect_error(&error))),
            }
        };

        let (stream, certificate): (Stream, _) = match &server.tls {
            None => (tcp, None),
            Some(client) => {
                let handshake = handshake(client, &server.address, tcp, unconfirmed.take());
                let stream = timeout_at(deadline, handshake).await.unwrap_or(Err(Error::Timeout))?;
                let certificate =
                    stream.get_ref().1.peer_certificates().and_then(|chain| client.served(chain));
                (Box::new(stream), certificate)
            }
        };

        let (reader, writer) = split(stream);
        let known_secrets = server.known_secrets.clone();
        if let Some(login) = &server.login {
            known_secrets.add(&login.password);
        }
        // The new name of a command is a secret: that is the point of renaming it.
        for name in server.renamed_commands.values() {
            known_secrets.add(&Secret(name.as_bytes().to_vec()));
        }
        Ok(Connection {
            reader: BufReader::new(reader.take(MAX_REPLY_BYTES)),
            writer,
            reply_timeout: timeouts.reply,
            max_reply_bytes: MAX_REPLY_BYTES,
            known_secrets,
            certificate,
            log: CommandLog::new(server),
            unconfirmed,
        })
    }

    /// Sends a pipeline and reads replies up to the first connection error. The redis crate's connections are not used
    /// because they drop a reply that precedes the first command, which is how servers report `maxclients` and
    /// protected mode.
    pub(super) async fn query(&mut self, commands: &Pipeline) -> Vec<Result<Reply, Error>> {
        self.query_first(commands, commands.len()).await
    }

    /// Like [`Self::query`], but only reads the first `count` replies.
    pub(super) async fn query_first(
        &mut self,
        commands: &Pipeline,
        count: usize,
    ) -> Vec<Result<Reply, Error>> {
        let mut replies = Vec::with_capacity(count);
        let limit = self.reply_timeout;
        let read = timeout(limit, self.read_replies(commands, count, &mut replies)).await;
        if let Err(error) = read.unwrap_or(Err(Error::Timeout)) {
            replies.push(Err(error));
        }
        replies
    }

    async fn read_replies(
        &mut self,
        commands: &Pipeline,
        count: usize,
        replies: &mut Vec<Result<Reply, Error>>,
    ) -> Result<(), Error> {
        if commands.is_empty() {
            return Ok(());
        }
        self.log.sent_pipeline(commands);
        self.send(&commands.get_packed_pipeline()).await;
        if count == 0 {
            return Ok(());
        }

        self.confirm_tunnel().await?;
        // If the peer does not speak RESP, the error quotes its first line. Peek at it before the parser consumes it.
        let first_bytes = self.reader.fill_buf().await?;
        let line = first_bytes.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let line = String::from_utf8_lossy(line).into_owned();
        // The redis crate does not export the type of its parser's state.
        let mut decoder = <_>::default();
        for _ in 0..count {
            let reply = parse_redis_value_async(&mut decoder, &mut self.reader).await;
            let reply = match reply.map_err(|error| self.read_error(&error, &line))? {
                Value::ServerError(error) => Err(ErrorReply::new(
                    error.code(),
                    error.details().unwrap_or_default(),
                    &self.known_secrets,
                )),
                value => Ok(value),
            };
            self.log.answered(reply.as_ref().err().map(ErrorReply::code));
            replies.push(Ok(reply));
        }
        Ok(())
    }

    /// Waits for the first byte through a tunnel, so that a server that is down gives the same error as without one.
    async fn confirm_tunnel(&mut self) -> Result<(), Error> {
        let Some(tunnel) = self.unconfirmed.take() else { return Ok(()) };
        match self.reader.fill_buf().await {
            Ok([_, ..]) => Ok(()),
            _ => (tunnel.failure)().map_or(Ok(()), Err),
        }
    }

    fn read_error(&self, error: &RedisError, first_line: &str) -> Error {
        if error.is_connection_dropped() {
            self.eof_error()
        } else if error.is_io_error() {
            Error::ConnectionLost(error.to_string())
        } else {
            self.unknown_server_error(first_line)
        }
    }

    /// Sends commands of one line each, which must have no secrets. The caller records each reply in [`Self::log`].
    pub(super) async fn send_lines(&mut self, commands: &[&str]) {
        self.log.sent(commands.iter().map(|command| (*command).to_owned()));
        self.send((commands.join("\r\n") + "\r\n").as_bytes()).await;
    }

    /// Sends a request that may have a secret. The log only gets its name.
    pub(super) async fn send_as(&mut self, name: &str, request: &[u8]) {
        self.log.sent([name.to_owned()]);
        self.send(request).await;
    }

    /// Ignores write errors: a server that rejects a client closes the connection at once, and the next read returns
    /// its reason.
    pub(super) async fn send(&mut self, bytes: &[u8]) {
        self.reader.get_mut().set_limit(self.max_reply_bytes);
        if self.writer.write_all(bytes).await.is_ok() {
            let _ = self.writer.flush().await;
        }
    }

    /// Reads a line and strips its line ending.
    pub(super) async fn read_line(&mut self) -> Result<String, Error> {
        self.confirm_tunnel().await?;
        let mut line = Vec::new();
        self.reader.read_until(b'\n', &mut line).await?;
        let line = line.strip_suffix(b"\n").ok_or_else(|| self.eof_error())?;
        Ok(String::from_utf8_lossy(line).trim_end_matches('\r').to_owned())
    }

    pub(super) async fn read_bytes(&mut self, count: u64) -> Result<Vec<u8>, Error> {
        self.confirm_tunnel().await?;
        let mut bytes = Vec::new();
        (&mut self.reader).take(count).read_to_end(&mut bytes).await?;
        if bytes.len() as u64 == count { Ok(bytes) } else { Err(self.eof_error()) }
    }

    /// Reads whatever has arrived, at least one byte. For a stream of any length, so the size limit starts again.
    pub(super) async fn read_some(&mut self, buffer: &mut [u8]) -> Result<usize, Error> {
        self.reader.get_mut().set_limit(self.max_reply_bytes);
        match self.reader.read(buffer).await? {
            0 => Err(self.eof_error()),
            count => Ok(count),
        }
    }

    /// End of input means that either the size limit was reached or the server closed the connection.
    fn eof_error(&self) -> Error {
        if self.reader.get_ref().limit() == 0 {
            Error::UnknownServer(format!("it answers with more than {} MB", self.max_reply_bytes >> 20))
        } else {
            Error::ConnectionLost("the server closed it".to_owned())
        }
    }

    pub(super) fn unknown_server_error(&self, line: &str) -> Error {
        let start: String = self.known_secrets.mask(line).chars().take(MAX_QUOTED_CHARS).collect();
        Error::UnknownServer(format!("it says `{}`", start.trim_end()))
    }
}

/// Extends `deadline` by the time that `kubectl` or ssh takes to start, which has its own limit. Sets `forwarded` for ssh.
async fn open_stream(
    server: &ConnectOptions,
    deadline: &mut Instant,
    forwarded: &mut Option<Forwarded>,
) -> io::Result<Stream> {
    let stream = match server.tunnel.clone() {
        Some(Tunnel::Socket(socket)) => return Ok(Box::new(UnixStream::connect(socket).await?)),
        Some(Tunnel::Ssh(host)) => {
            let start = Instant::now();
            let address = server.address.clone();
            let tunnel = spawn_blocking(move || host.forward(&address)).await?.map_err(io::Error::other)?;
            *deadline += start.elapsed();
            return Ok(Box::new(UnixStream::connect(&forwarded.insert(tunnel).socket).await?));
        }
        Some(Tunnel::Pod(kubectl, pod)) => {
            let start = Instant::now();
            let port = server.address.port;
            let local = spawn_blocking(move || kubectl.forward(&pod, port)).await??;
            *deadline += start.elapsed();
            TcpStream::connect(local).await?
        }
        None => match server.address.socket_path() {
            Some(path) => return Ok(Box::new(UnixStream::connect(path).await?)),
            None => connect(&server.address, *deadline).await?,
        },
    };
    // Requests are written in one piece, so Nagle's algorithm would only add delay.
    let _ = stream.set_nodelay(true);
    Ok(Box::new(stream))
}

/// Tries each address of the host, giving each an equal share of the remaining time.
async fn connect(address: &Address, deadline: Instant) -> io::Result<TcpStream> {
    let lookup = timeout_at(deadline, lookup_host((address.host.as_str(), address.port))).await;
    let addresses: Vec<SocketAddr> =
        lookup.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "the DNS lookup timed out"))??.collect();
    let mut last_error = io::Error::new(io::ErrorKind::NotFound, "the name has no address");
    for (index, candidate) in addresses.iter().enumerate() {
        let remaining = u32::try_from(addresses.len() - index).unwrap_or(u32::MAX);
        let limit = deadline.saturating_duration_since(Instant::now()) / remaining;
        match timeout(limit, TcpStream::connect(candidate)).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(error)) => last_error = error,
            Err(_) => last_error = io::Error::new(io::ErrorKind::TimedOut, "no answer in time"),
        }
    }
    Err(last_error)
}

async fn handshake(
    client: &TlsClient,
    address: &Address,
    stream: Stream,
    tunnel: Option<Forwarded>,
) -> Result<TlsStream<Stream>, Error> {
    let name = client.server_name(&address.host)?;
    let connector = TlsConnector::from(Arc::clone(&client.config));
    connector.connect(name, stream).await.map_err(|error| {
        let reason = io_error_message(&error);
        tls_error(&error)
            .or_else(|| (tunnel?.failure)())
            .unwrap_or_else(|| Error::Tls(format!("{reason}: does the server use TLS on this port?")))
    })
}

/// Extracts the TLS error that an I/O error wraps, if any.
fn tls_error(error: &io::Error) -> Option<Error> {
    error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()).map(tls::error)
}

impl From<io::Error> for Error {
    /// With TLS 1.3, a rejected client certificate only shows up as a read error after the handshake.
    fn from(error: io::Error) -> Self {
        tls_error(&error).unwrap_or_else(|| Error::ConnectionLost(io_error_message(&error)))
    }
}

fn connect_error(error: &io::Error) -> Error {
    use io::ErrorKind::{HostUnreachable, NetworkUnreachable, PermissionDenied, TimedOut};
    match error.kind() {
        HostUnreachable | NetworkUnreachable | PermissionDenied | TimedOut => {
            Error::OutOfReach(io_error_message(error))
        }
        _ => Error::NoConnection(io_error_message(error)),
    }
}

/// Whether the error is typical of a server that is restarting.
fn is_transient(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::ConnectionRefused | io::ErrorKind::ConnectionReset)
}
