//! What to do about a node that could not be checked.

use cachewright_model::spec::SecretRef;
use cachewright_model::users::DEFAULT_USER;

use crate::{AddressOrigin, ConnectionDetails, Error, LoginSource, PasswordSource, Protocol, TlsConfigError};

/// For TLS errors whose message already names an option.
const DEFAULT_TLS_FILES: &str = "without `--cacert`, `--cert` and `--key`, cachewright uses the TLS files that the spec names, if they exist on this machine";

/// What to do about `error`, followed by a pointer to its `explain` page if it has one.
pub fn advice(error: &Error, connection: &ConnectionDetails) -> String {
    match without_spec(error, connection.origin) {
        // No pointer for a peer: the page on NOAUTH is about clients that lack a password, and here we withheld it.
        Some(step) if connection.origin == AddressOrigin::Peer => step.to_owned(),
        Some(step) => step.to_owned() + &error.explain_hint(),
        None => next_step(error, connection) + &error.explain_hint(),
    }
}

/// The advice for a server whose address is not from a spec. `None` if [`next_step`] fits such a server too.
fn without_spec(error: &Error, origin: AddressOrigin) -> Option<&'static str> {
    let is_unreachable = matches!(
        error,
        Error::NoConnection(_) | Error::OutOfReach(_) | Error::ConnectionLost(_) | Error::UnknownServer(_)
    );
    match (origin, error) {
        (AddressOrigin::Peer, Error::NoAuth | Error::NoPerm(_)) => Some(
            "this address comes from another server, and the password is only sent to the servers in `--url`. If the server is yours, add it with `--url`",
        ),
        (AddressOrigin::Peer, _) if is_unreachable => Some(
            "this address comes from another server: check that the server is running, that it announces the right address, and that this machine can reach it",
        ),
        (AddressOrigin::Url, Error::NoAuth | Error::WrongPass(_)) => {
            Some("put the password into REDISCLI_AUTH, and the user into `--user`")
        }
        (AddressOrigin::Url, _) if is_unreachable || *error == Error::Timeout => Some(
            "check that the server is running, and that the URL has the right scheme: `redis://` or `memcached://`, or with TLS `rediss://` or `memcacheds://`",
        ),
        (
            AddressOrigin::Url | AddressOrigin::Peer,
            Error::UntrustedAuthority | Error::ClientCertificateRequired,
        ) => Some("pass the files that your applications use with `--cacert`, `--cert` and `--key`"),
        (AddressOrigin::Url | AddressOrigin::Peer, Error::NameMismatch { names, .. })
            if !names.is_empty() =>
        {
            Some(
                "no password was sent. If this is the right server, pass a name from its certificate with `--sni NAME`. \
             `--no-verify-name` accepts any name from your own authority",
            )
        }
        _ => None,
    }
}

/// The advice for a server that the spec declares.
fn next_step(error: &Error, connection: &ConnectionDetails) -> String {
    let help = match error {
        Error::NoAuth if connection.address.protocol == Protocol::Memcached && connection.login.is_none() => {
            "declare the `observer` of this memcached, with a user and a password that its `auth-file` or SASL knows"
        }
        Error::NoAuth | Error::WrongPass(_) | Error::NoPerm(_) => {
            return login_advice(error, connection.login.as_ref());
        }
        Error::NoConnection(_) | Error::OutOfReach(_) | Error::ConnectionLost(_) => {
            "check that the server is running and that this machine can reach its port. To connect through a tunnel or to Compose, use `--via`"
        }
        Error::Ssh(_) | Error::ForwardingRefused { .. } => {
            "the server itself may be healthy: see `cachewright explain basics#through-a-bastion`"
        }
        Error::Timeout => {
            "the server may hang or be running a long command, or the network may drop its replies. To wait longer, use `--timeout`"
        }
        Error::UntrustedAuthority
        | Error::ClientCertificateRequired
        | Error::TlsConfig(TlsConfigError::NameCheckRequired | TlsConfigError::NoAuthorities) => {
            DEFAULT_TLS_FILES
        }
        Error::CertificateExpired(_) => return renewal_advice(connection),
        Error::ClientCertificateRefused(_) => {
            "connect with another certificate: pass its files with `--cert` and `--key`"
        }
        Error::InvalidCertificate(_) | Error::TlsConfig(TlsConfigError::InvalidKey(_)) => {
            "see `cachewright explain tls#which-certificates-work`"
        }
        Error::NameMismatch { names, .. } if names.is_empty() => {
            "no password was sent. With `--no-verify-name`, anyone who has a certificate from that authority can pose as the \
             server. It is safer to issue a certificate with the server's address in `subjectAltName`"
        }
        Error::Tls(_) | Error::TlsConfig(_) => {
            "check that the server uses TLS on this port. `--cacert`, `--cert` and `--key` set the files to connect with"
        }
        Error::NameMismatch { .. } if connection.address.protocol == Protocol::Memcached => {
            "if this is the right server, issue a certificate for the `address` of its host, or pass a name from its current certificate \
             with `--sni NAME`. `--no-verify-name` accepts any name from your own authority"
        }
        Error::NameMismatch { .. } => {
            "no password was sent. If this is the right server, issue a certificate for the `address` of its host, or set \
            a name from its current certificate with `tls.server-name` in the spec or `--sni NAME`. `--no-verify-name` accepts any name from \
             your own authority"
        }
        Error::Loading(_) | Error::Busy(_) => "try again when the server is no longer loading or busy",
        Error::ProtectedMode(_) => {
            "in protected mode, the server accepts only connections from its own machine: run cachewright there, or use a tunnel"
        }
        Error::ConnectionRejected(_) => "all `maxclients` connections are in use: close some",
        Error::Unsupported(_) => {
            "check this server by hand; see `cachewright explain drift#what-drift-cannot-see`"
        }
        Error::NoEndpoint(platform) => platform.advice().without_endpoint.as_deref().unwrap_or("add it"),
        Error::Service(_) => "see `cachewright explain platforms#managed-services`",
        Error::UnknownServer(_) => "check that this address leads to the server in the spec",
        Error::OtherNode(_) => "containers get other addresses when they restart: update `--via`",
    };
    help.to_owned()
}

/// How to replace the certificate of a server.
pub fn renewal_advice(connection: &ConnectionDetails) -> String {
    let reload = match (connection.origin, connection.address.protocol) {
        (AddressOrigin::Spec, _) => "see `cachewright explain tls#renew-a-certificate`",
        (_, Protocol::Memcached) => "the command `refresh_certs` does that",
        (_, Protocol::Redis) => {
            "`CONFIG SET tls-cert-file PATH` with the same path does that, and a sentinel needs a restart"
        }
    };
    format!("renew the certificate files, and make the server load them: {reload}")
}

/// Which user and password were tried, and what to try instead.
fn login_advice(error: &Error, login: Option<&LoginSource>) -> String {
    let Some(LoginSource { user, password }) = login else {
        return "the spec has no login for these sentinels. To use your own, select only sentinels, with the password in \
        REDISCLI_AUTH and the user in `--user`"
            .to_owned();
    };
    let is_default = user.as_deref().is_none_or(|user| user == DEFAULT_USER);
    let user = match user {
        Some(user) => format!("user `{user}`"),
        None => "the default user".to_owned(),
    };
    if matches!(error, Error::NoPerm(_)) {
        return format!(
            "{user} lacks the ACL permissions that cachewright needs: see `cachewright explain basics#logins`"
        );
    }
    let tried = match password {
        PasswordSource::Override | PasswordSource::Withheld => {
            return format!(
                "tried {user} with the password in REDISCLI_AUTH; without this variable, cachewright uses the password in the spec"
            );
        }
        PasswordSource::ConfigFile => format!("tried {user} with the `requirepass` of the file"),
        PasswordSource::Undeclared => {
            return format!(
                "the spec has no password for {user}: declare an `observer`, or pass `--user NAME`, with its password in the spec or in REDISCLI_AUTH"
            );
        }
        PasswordSource::Spec(reference) => {
            let secret_location = secret_location(reference);
            format!(
                "tried {user} with the password in {secret_location}, as in the spec; the user or its password may not be rolled out yet"
            )
        }
        PasswordSource::Missing(SecretRef::Env(name)) => format!(
            "the password of {user} is in the variable {name}, which is empty or not set here. Set it, or add it to the \
            file that CACHEWRIGHT_SECRETS names"
        ),
        PasswordSource::Missing(SecretRef::File(path)) => {
            format!("the password of {user} is in {path}, which is empty or cannot be read here")
        }
    };
    if is_default {
        return tried;
    }
    format!(
        "{tried}. To log in as another user, pass `--user NAME`; its password comes from REDISCLI_AUTH or the spec"
    )
}

fn secret_location(reference: &SecretRef) -> String {
    match reference {
        SecretRef::Env(name) => format!("the variable {name}"),
        SecretRef::File(path) => path.clone(),
    }
}
