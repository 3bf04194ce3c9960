//! A connection to a memcached, in the protocol that it speaks, and logged in if it asks for that.
//!
//! `auth-file` needs the text protocol, and SASL the binary one. Source: doc/protocol.txt and `protocol_binary.h`.

use std::collections::BTreeMap;

use cachewright_servers::catalog::Engine;
use tokio::time::timeout;

use crate::connection::{Connection, Timeouts};
use crate::{ConnectOptions, Credentials, Error, Identity};

/// The first request. It is padded, because a server that only speaks the binary protocol waits for a whole header before it hangs up.
const GREETING: &[u8; HEADER_BYTES] = b"version               \r\n";
const UNAUTHENTICATED: &str = "CLIENT_ERROR unauthenticated";

const HEADER_BYTES: usize = 24;
const REQUEST_MAGIC: u8 = 0x80;
const REPLY_MAGIC: u8 = 0x81;
const STATUS_OK: u16 = 0;
const STATUS_UNKNOWN_COMMAND: u16 = 0x81;

#[derive(Debug, Clone, Copy)]
enum Opcode {
    Version = 0x0b,
    Stat = 0x10,
    SaslListMechanisms = 0x20,
    SaslAuth = 0x21,
}

pub(super) struct Session {
    pub(super) connection: Connection,
    pub(super) identity: Identity,
    pub(super) requires_login: bool,
    is_binary: bool,
}

impl Session {
    /// Only sends the login to a server that asks for one.
    pub(super) async fn open(server: &ConnectOptions, timeouts: Timeouts) -> Result<Self, Error> {
        let login = server.login.as_ref();
        let connection = Connection::open(server, timeouts).await?;
        // Try the text protocol first. A server that only speaks the binary one closes the connection.
        let text = timeout(timeouts.reply, Self::greet_in_text(connection, login)).await;
        let lost = match text.unwrap_or(Err(Error::Timeout)) {
            Err(lost @ Error::ConnectionLost(_)) => lost,
            outcome => return outcome,
        };
        let Ok(connection) = Connection::open(server, timeouts).await else { return Err(lost) };
        let binary = timeout(timeouts.reply, Self::greet_in_binary(connection, login)).await;
        match binary.unwrap_or(Err(Error::Timeout)) {
            // It speaks neither protocol, perhaps because it wants TLS.
            Err(Error::UnknownServer(_) | Error::Timeout) => Err(lost),
            outcome => outcome,
        }
    }

    async fn greet_in_text(mut connection: Connection, login: Option<&Credentials>) -> Result<Self, Error> {
        connection.send_as("version", GREETING).await;
        let mut reply = read_reply(&mut connection).await?;
        let requires_login = reply.starts_with(UNAUTHENTICATED);
        if requires_login {
            let (user, password) = user_and_password(login)?;
            // The login looks like a write, but stores nothing.
            let token = [user, b" ", password].concat();
            let request = [format!("set auth 0 0 {}\r\n", token.len()).as_bytes(), &token, b"\r\n"].concat();
            connection.send_as("login", &request).await;
            let answer = read_reply(&mut connection).await?;
            if answer != "STORED" {
                return Err(Error::WrongPass(connection.known_secrets.mask(answer).to_string()));
            }
            connection.send_lines(&["version"]).await;
            reply = read_reply(&mut connection).await?;
        }
        let version = reply.strip_prefix("VERSION ").ok_or_else(|| classify_error(&connection, &reply))?;
        let identity = identity(&connection, version)?;
        Ok(Session { connection, identity, requires_login, is_binary: false })
    }

    async fn greet_in_binary(mut connection: Connection, login: Option<&Credentials>) -> Result<Self, Error> {
        let version = request(&mut connection, Opcode::Version, "", b"").await?;
        let identity = identity(&connection, &version.value)?;
        let mechanisms = request(&mut connection, Opcode::SaslListMechanisms, "", b"").await?;
        // A server without SASL does not know the command.
        let requires_login = mechanisms.status != STATUS_UNKNOWN_COMMAND;
        if requires_login {
            let (user, password) = user_and_password(login)?;
            if mechanisms.status != STATUS_OK || !mechanisms.value.split(' ').any(|name| name == "PLAIN") {
                return Err(Error::Unsupported(
                    "cachewright logs in with the SASL mechanism PLAIN, which this memcached does not offer"
                        .to_owned(),
                ));
            }
            // The format of PLAIN is in RFC 4616.
            let token = [b"\0", user, b"\0", password].concat();
            let answer = request(&mut connection, Opcode::SaslAuth, "PLAIN", &token).await?;
            if answer.status != STATUS_OK {
                return Err(Error::WrongPass(connection.known_secrets.mask(answer.value).to_string()));
            }
        }
        Ok(Session { connection, identity, requires_login, is_binary: true })
    }

    /// The rows of `stats GROUP`. The general ones have an empty group.
    pub(super) async fn stats(&mut self, group: &str) -> Result<BTreeMap<String, String>, Error> {
        let connection = &mut self.connection;
        let mut rows = BTreeMap::new();
        if self.is_binary {
            let mut row = request(connection, Opcode::Stat, group, b"").await?;
            // A packet without a key ends the list.
            while row.status == STATUS_OK && !row.key.is_empty() {
                rows.insert(row.key, row.value);
                row = read_packet(connection).await?;
            }
            return if row.status == STATUS_OK {
                Ok(rows)
            } else {
                Err(connection.unknown_server_error(&row.value))
            };
        }
        connection.send_lines(&[format!("stats {group}").trim_end()]).await;
        loop {
            let line = connection.read_line().await?;
            if line == "END" {
                connection.log.answered(None);
                return Ok(rows);
            }
            let row = line.strip_prefix("STAT ").ok_or_else(|| classify_error(connection, &line))?;
            let (name, value) = row.split_once(' ').unwrap_or((row, ""));
            rows.insert(name.to_owned(), value.to_owned());
        }
    }

    /// Returns the first line of the reply.
    pub(super) async fn command(&mut self, line: &str) -> Result<String, Error> {
        if self.is_binary {
            return Err(Error::Unsupported(format!("the binary protocol has no command `{line}`")));
        }
        self.connection.send_lines(&[line]).await;
        let reply = read_reply(&mut self.connection).await?;
        // A command such as `stats sizes_enable` replies with several rows. Skip the others.
        if reply.starts_with("STAT ") {
            while self.connection.read_line().await?.starts_with("STAT ") {}
        }
        Ok(self.connection.known_secrets.mask(reply).to_string())
    }
}

/// memcached has no default user. So a password without a user is meant for another server.
fn user_and_password(login: Option<&Credentials>) -> Result<(&[u8], &[u8]), Error> {
    match login {
        Some(Credentials { user: Some(user), password }) => Ok((user.as_bytes(), &password.0)),
        _ => Err(Error::NoAuth),
    }
}

fn identity(connection: &Connection, version: &str) -> Result<Identity, Error> {
    let version = version.parse().map_err(|_| connection.unknown_server_error(version))?;
    Ok(Identity { engine: Engine::Memcached, version, fork: None, is_sentinel: false })
}

async fn read_reply(connection: &mut Connection) -> Result<String, Error> {
    let line = connection.read_line().await?;
    connection.log.answered(None);
    Ok(line)
}

/// Classifies an unexpected line.
fn classify_error(connection: &Connection, line: &str) -> Error {
    if line.contains("Too many open connections") {
        Error::ConnectionRejected(connection.known_secrets.mask(line).to_string())
    } else if line.starts_with("SERVER_ERROR") {
        Error::Busy(connection.known_secrets.mask(line).to_string())
    } else {
        connection.unknown_server_error(line)
    }
}

/// A reply in the binary protocol.
struct Packet {
    status: u16,
    key: String,
    value: String,
}

/// Returns the first packet of the reply.
async fn request(
    connection: &mut Connection,
    opcode: Opcode,
    key: &str,
    value: &[u8],
) -> Result<Packet, Error> {
    let (Ok(key_bytes), Ok(body_bytes)) = (u16::try_from(key.len()), u32::try_from(key.len() + value.len()))
    else {
        return Err(Error::Unsupported("the password is too long".to_owned()));
    };
    // The header has the length of the key at byte 2, and the length of the whole body at byte 8.
    let mut header = [0; HEADER_BYTES];
    header[..2].copy_from_slice(&[REQUEST_MAGIC, opcode as u8]);
    header[2..4].copy_from_slice(&key_bytes.to_be_bytes());
    header[8..12].copy_from_slice(&body_bytes.to_be_bytes());
    connection
        .send_as(format!("{opcode:?} {key}").trim_end(), &[&header, key.as_bytes(), value].concat())
        .await;
    let packet = read_packet(connection).await?;
    connection.log.answered(None);
    Ok(packet)
}

async fn read_packet(connection: &mut Connection) -> Result<Packet, Error> {
    let header = connection.read_bytes(HEADER_BYTES as u64).await?;
    if header[0] != REPLY_MAGIC {
        return Err(connection.unknown_server_error(&String::from_utf8_lossy(&header)));
    }
    // The header has the lengths of the key (bytes 2-3), the extras (4) and the body (8-11), and the status (6-7).
    // The body is the extras, the key and the value.
    let key_bytes = usize::from(u16::from_be_bytes([header[2], header[3]]));
    let extra_bytes = usize::from(header[4]);
    let body_bytes = u32::from_be_bytes([header[8], header[9], header[10], header[11]]);
    let body = connection.read_bytes(body_bytes.into()).await?;
    let Some((key, value)) = body.get(extra_bytes..).and_then(|rest| rest.split_at_checked(key_bytes)) else {
        return Err(Error::UnknownServer("it sends a packet that is shorter than its key".to_owned()));
    };
    Ok(Packet {
        status: u16::from_be_bytes([header[6], header[7]]),
        key: String::from_utf8_lossy(key).into_owned(),
        value: String::from_utf8_lossy(value).into_owned(),
    })
}
