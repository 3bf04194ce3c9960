//! Why a server could not be observed.

use cachewright_model::spec::Platform;
use cachewright_servers::catalog::api::ApiError;
use cachewright_servers::errors;

use crate::TlsConfigError;

/// A failure that affects the whole server, not just one request.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    #[error("no connection: {0}")]
    NoConnection(String),
    #[error("it accepts connections, but does not answer in time")]
    Timeout,
    #[error("the connection was closed: {0}")]
    ConnectionLost(String),
    #[error("TLS failed: {0}")]
    Tls(String),
    #[error("TLS failed: {0}")]
    TlsConfig(TlsConfigError),
    #[error("its certificate is not valid for {expected}{}", describe_names(.names))]
    NameMismatch { expected: String, names: Vec<String> },
    #[error("it requires a login, and none is known")]
    NoAuth,
    #[error("it refuses the login: {0}")]
    WrongPass(String),
    /// `BUSY`, `LOADING` or `MASTERDOWN`.
    #[error("it cannot answer now: {0}")]
    Busy(String),
    /// The client limit is reached, or the server is in protected mode.
    #[error("it refuses the connection: {0}")]
    ConnectionRejected(String),
    #[error("the user lacks a permission: {0}")]
    NoPerm(String),
    #[error("another kind of server answered: {0}")]
    UnknownServer(String),
    #[error("it cannot be compared: {0}")]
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
    /// `title` is that of the first diagnostic.
    #[error("cannot interpret what the service reports: {}", .title.as_deref().unwrap_or_default())]
    InvalidReport { title: Option<String> },
    #[error("{} reports no cache of this name that cachewright can read", .0.title())]
    NotFound(Platform),
    #[error("several caches have this name")]
    Ambiguous,
    #[error("several subscriptions have a cache of this name; set `managed.subscription`")]
    AmbiguousSubscription,
}

fn describe_names(names: &[String]) -> String {
    if names.is_empty() {
        ": it has no subject alternative names".to_owned()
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
    Occupied,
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
            | Error::ConnectionLost(_)
            | Error::NoEndpoint(_)
            | Error::Service(_)
            | Error::Tls(_)
            | Error::TlsConfig(_)
            | Error::NameMismatch { .. } => ErrorKind::Unreachable,
            Error::Timeout => ErrorKind::Timeout,
            Error::NoAuth | Error::WrongPass(_) => ErrorKind::WrongPassword,
            Error::Busy(_) | Error::ConnectionRejected(_) => ErrorKind::Occupied,
            Error::NoPerm(_) => ErrorKind::Forbidden,
            Error::UnknownServer(_) => ErrorKind::UnknownServer,
            Error::Unsupported(_) => ErrorKind::Unsupported,
        }
    }

    /// The name of the server's error, if `explain` has a page for it.
    pub fn code(&self) -> Option<&'static str> {
        match self {
            Error::NoAuth => Some("NOAUTH"),
            Error::ConnectionRejected(message) if !message.starts_with("DENIED") => Some("max-clients"),
            Error::WrongPass(message) | Error::Busy(message) | Error::NoPerm(message) => {
                errors::find(message).map(|(name, _)| name)
            }
            _ => None,
        }
    }

    /// A message suffix that points to the error's `explain` page; empty if it has none.
    pub fn explain_hint(&self) -> String {
        self.code().map(errors::explain_hint).unwrap_or_default()
    }

    /// Classifies an error reply by its code, which is its first word.
    pub(super) fn from_reply(code: &str, message: &str) -> Option<Self> {
        let reply = format!("{code} {message}");
        match code {
            "NOAUTH" => Some(Error::NoAuth),
            "WRONGPASS" => Some(Error::WrongPass(reply)),
            "BUSY" | "LOADING" | "MASTERDOWN" => Some(Error::Busy(reply)),
            "DENIED" => Some(Error::ConnectionRejected(reply)),
            "NOPERM" => Some(Error::NoPerm(reply)),
            _ if message.contains("max number of clients") => Some(Error::ConnectionRejected(reply)),
            _ => None,
        }
    }
}
