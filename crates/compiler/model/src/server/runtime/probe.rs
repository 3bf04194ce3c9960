//! Health checks and probes.

use cachewright_diagnostic::Span;

/// A health check whose target is known.
#[derive(Debug, Clone)]
pub struct Probe {
    pub kind: ProbeKind,
    pub action: ProbeAction,
    pub span: Span,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display)]
pub enum ProbeKind {
    /// Docker's `healthcheck`.
    #[strum(to_string = "health check")]
    Health,
    #[strum(to_string = "liveness probe")]
    Liveness,
    #[strum(to_string = "readiness probe")]
    Readiness,
    #[strum(to_string = "startup probe")]
    Startup,
}

impl ProbeKind {
    pub fn effect_of_failure(self) -> &'static str {
        match self {
            ProbeKind::Health => "the container is never healthy, so services that wait for it do not start",
            ProbeKind::Readiness => "the pod is never ready, so its Services send it no clients",
            ProbeKind::Liveness | ProbeKind::Startup => "Kubernetes keeps restarting the container",
        }
    }
}

#[derive(Debug, Clone)]
pub enum ProbeAction {
    Tcp {
        port: u16,
    },
    Http {
        port: u16,
    },
    /// A call of `redis-cli` or `valkey-cli`.
    Cli {
        port: u16,
        uses_tls: bool,
        login: ProbeLogin,
        /// Whether an error reply fails the probe; `None` if that is unknown.
        checks_reply: Option<bool>,
    },
}

/// What a client in a probe sends as its password.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProbeLogin {
    None,
    /// The text `$NAME`, which nothing expands.
    NameOfVariable,
    /// Something that may be the password, or a command that needs none.
    Possible,
}
