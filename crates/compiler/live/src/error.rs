//! Why a server could not be observed.

use cachewright_model::spec::Platform;
use cachewright_servers::catalog::api::ApiError;
use cachewright_servers::errors;

use crate::{CertificateProblem, KnownSecrets, Masked, TlsConfigError};

/// A failure that affects the whole server, not just one request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("no connection: {0}")]
    NoConnection(String),
    /// Unlike a refused connection, this says nothing about the server: the network may be at fault.
    #[error("no connection: {0}")]
    OutOfReach(String),
    #[error("ssh to its host failed: {0}")]
    Ssh(String),
    /// `direct` is why a connection without the tunnel has failed too, if one was tried.
    #[error("sshd on its host refuses port forwarding: check `AllowTcpForwarding` and `PermitOpen`{}", describe_direct(.direct.as_deref()))]
    ForwardingRefused { direct: Option<String> },
    #[error("the server accepts connections, but does not answer in time")]
    Timeout,
    #[error("the connection was closed: {0}")]
    ConnectionLost(String),
    #[error("TLS failed: {0}")]
    Tls(String),
    #[error("TLS failed: {0}")]
    TlsConfig(TlsConfigError),
    #[error("TLS failed: its certificate authority is not trusted: name its root certificate with --cacert")]
    UntrustedAuthority,
    #[error("TLS failed: the server requires a client certificate: name one with --cert and --key")]
    ClientCertificateRequired,
    #[error("TLS failed: the server refuses the client certificate: {0}")]
    ClientCertificateRefused(&'static str),
    #[error("its certificate expired on {0}")]
    CertificateExpired(time::Date),
    #[error("TLS failed: its certificate {0}")]
    InvalidCertificate(CertificateProblem),
    #[error("its certificate is not valid for {expected}{}", describe_names(.names))]
    NameMismatch { expected: String, names: Vec<String> },
    #[error("it requires a login, and cachewright has no password for it")]
    NoAuth,
    #[error("it refuses the login: {0}")]
    WrongPass(String),
    #[error("the server cannot answer now: {0}")]
    Loading(String),
    /// `BUSY` or `MASTERDOWN`.
    #[error("the server cannot answer now: {0}")]
    Busy(String),
    /// The client limit is reached.
    #[error("it refuses the connection: {0}")]
    ConnectionRejected(String),
    #[error("it refuses the connection: {0}")]
    ProtectedMode(String),
    #[error("the user lacks a permission: {0}")]
    NoPerm(String),
    #[error("another kind of server answered: {0}")]
    UnknownServer(String),
    /// Has the name of the node of the spec that answered instead.
    #[error("this address leads to {0}")]
    OtherNode(String),
    #[error("the server cannot be checked: {0}")]
    Unsupported(String),
    #[error("it is on {}, and the spec has no `managed.endpoint`", .0.title())]
    NoEndpoint(Platform),
    #[error(transparent)]
    Service(ServiceError),
}

/// The API of a managed service failed, or did not report the cache.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ServiceError {
    #[error(transparent)]
    Api(#[from] ApiError),
    /// `title` is the title of the first diagnostic about the service's response.
    #[error("cannot interpret what the service reports: {}", .title.as_deref().unwrap_or_default())]
    InvalidReport { title: Option<String> },
    #[error("{} reports no cache of this name that cachewright can read", .0.title())]
    NotFound(Platform),
    #[error("the service has several caches with this name, so cachewright cannot tell which one is meant")]
    Ambiguous,
    #[error("several subscriptions have a cache of this name; set `managed.subscription`")]
    AmbiguousSubscription,
}

fn describe_direct(reason: Option<&str>) -> String {
    reason.map_or_default(|reason| format!(". A direct connection failed too: {reason}"))
}

fn describe_names(names: &[String]) -> String {
    if names.is_empty() {
        ": it has no subject alternative names. To accept it from your own authority, pass `--no-verify-name`"
            .to_owned()
    } else {
        format!(", but for {}", names.join(", "))
    }
}

/// The stable error categories of the JSON reports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum ErrorKind {
    Unreachable,
    Timeout,
    WrongPassword,
    /// Busy, loading, or out of connections.
    Busy,
    Forbidden,
    UnknownServer,
    Unsupported,
}

impl ErrorKind {
    pub fn name(self) -> &'static str {
        self.into()
    }
}

impl Error {
    pub const fn kind(&self) -> ErrorKind {
        match self {
            Error::NoConnection(_)
            | Error::OutOfReach(_)
            | Error::Ssh(_)
            | Error::ForwardingRefused { .. }
            | Error::ConnectionLost(_)
            | Error::NoEndpoint(_)
            | Error::Service(_)
            | Error::Tls(_)
            | Error::TlsConfig(_)
            | Error::UntrustedAuthority
            | Error::ClientCertificateRequired
            | Error::ClientCertificateRefused(_)
            | Error::CertificateExpired(_)
            | Error::InvalidCertificate(_)
            | Error::NameMismatch { .. } => ErrorKind::Unreachable,
            Error::Timeout => ErrorKind::Timeout,
            Error::NoAuth | Error::WrongPass(_) => ErrorKind::WrongPassword,
            Error::Loading(_) | Error::Busy(_) | Error::ConnectionRejected(_) | Error::ProtectedMode(_) => {
                ErrorKind::Busy
            }
            Error::NoPerm(_) => ErrorKind::Forbidden,
            Error::UnknownServer(_) | Error::OtherNode(_) => ErrorKind::UnknownServer,
            Error::Unsupported(_) => ErrorKind::Unsupported,
        }
    }

    /// The name of the server's error, if `explain` has a page for it.
    pub fn code(&self) -> Option<&'static str> {
        match self {
            Error::NoAuth => Some("NOAUTH"),
            Error::ConnectionRejected(_) => Some("max-clients"),
            Error::CertificateExpired(_) => Some("certificate-expired"),
            Error::WrongPass(message)
            | Error::Loading(message)
            | Error::Busy(message)
            | Error::NoPerm(message) => errors::explained_code(message),
            _ => None,
        }
    }

    /// A message suffix that points to the error's `explain` page; empty if it has none.
    pub fn explain_hint(&self) -> String {
        self.code().map_or_default(errors::explain_hint)
    }
}

/// After this text, an "unknown command" error echoes the arguments (`commandCheckExistence`, server.c). They can be
/// anything, such as the name of a key, and are cut off at any point.
const ARGUMENT_ECHO: &str = "with args beginning with";

/// An error reply. It is classified before it is masked, because a password can be one of its words.
pub(super) struct ErrorReply {
    pub(super) kind: ReplyKind,
    pub(super) text: Masked,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ReplyKind {
    NoAuth,
    WrongPass,
    /// The reply to a login if the default user has no password.
    NeedlessLogin,
    Loading,
    Busy,
    ConnectionRejected,
    ProtectedMode,
    Other,
}

impl ErrorReply {
    /// Parses a line such as `-ERR no such key`. `None` if it is not an error.
    pub(super) fn from_line(line: &str, known_secrets: &KnownSecrets) -> Option<Self> {
        let error = line.strip_prefix('-')?;
        let (code, message) = error.split_once(' ').unwrap_or((error, ""));
        Some(Self::new(code, message, known_secrets))
    }

    pub(super) fn new(code: &str, message: &str, known_secrets: &KnownSecrets) -> Self {
        let message = message.split(ARGUMENT_ECHO).next().unwrap_or_default().trim_end_matches([' ', ',']);
        let kind = match code {
            "NOAUTH" => ReplyKind::NoAuth,
            "WRONGPASS" => ReplyKind::WrongPass,
            "LOADING" => ReplyKind::Loading,
            "BUSY" | "MASTERDOWN" => ReplyKind::Busy,
            "DENIED" => ReplyKind::ProtectedMode,
            _ if message.contains("max number of clients") => ReplyKind::ConnectionRejected,
            _ if message.contains("without any password configured") => ReplyKind::NeedlessLogin,
            _ => ReplyKind::Other,
        };
        ErrorReply { kind, text: known_secrets.mask(format!("{code} {message}")) }
    }

    /// The first word of the reply, such as `NOPERM`.
    pub(super) fn code(&self) -> &str {
        self.text.split(' ').next().unwrap_or_default()
    }

    /// The error, if it affects the whole server and not just one request.
    pub(super) fn server_error(&self) -> Option<Error> {
        let text = self.text.to_string();
        match self.kind {
            ReplyKind::NoAuth => Some(Error::NoAuth),
            ReplyKind::WrongPass => Some(Error::WrongPass(text)),
            ReplyKind::Loading => Some(Error::Loading(text)),
            ReplyKind::Busy => Some(Error::Busy(text)),
            ReplyKind::ConnectionRejected => Some(Error::ConnectionRejected(text)),
            ReplyKind::ProtectedMode => Some(Error::ProtectedMode(text)),
            ReplyKind::NeedlessLogin | ReplyKind::Other => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use cachewright_model::Secret;

    use super::*;

    #[test]
    fn a_password_does_not_change_what_a_reply_means() {
        let known = KnownSecrets::default();
        known.add(&Secret(b"password".to_vec()));
        let reply = ErrorReply::new("ERR", "AUTH called without any password configured", &known);
        assert_eq!(reply.kind, ReplyKind::NeedlessLogin);
    }

    #[test]
    fn no_part_of_a_reply_shows_an_echoed_password() {
        let known = KnownSecrets::default();
        known.add(&Secret(b"two words".to_vec()));
        assert_eq!(&*ErrorReply::new("two", "words is wrong", &known).text, "••• is wrong");
        let unknown =
            ErrorReply::new("ERR", "unknown command 'AUTH', with args beginning with: 'two w", &known);
        assert_eq!(&*unknown.text, "ERR unknown command 'AUTH'");
    }
}
