//! Compares the URL of an application with its server, in the order in which a connection fails: host, port, TLS, login.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::peers::Peer;
use cachewright_model::runtime::{ClientHost, ClientLogin, ClientUrl};
use cachewright_model::users::DEFAULT_USER;
use cachewright_servers::names::{PORT, TLS_PORT};

use crate::Context;

pub(super) fn check(cx: &Context<'_>, server: &Peer) -> Vec<Diagnostic> {
    let Some(runtime) = &server.runtime() else { return Vec::new() };
    let mut found: Vec<Diagnostic> = Vec::new();
    for url in &runtime.network.client_urls {
        // Services often share their variables through a YAML anchor.
        if found.iter().any(|other| other.span() == Some(url.span)) {
            continue;
        }
        let (problem, help) = match url.host {
            // Something else in the server's container may answer in its place.
            ClientHost::Server if !runtime.is_alone_on_network() => continue,
            ClientHost::Server => match check_port(server, url).or_else(|| check_login(server, url)) {
                Some(mistake) => mistake,
                None => continue,
            },
            ClientHost::OtherNetwork => {
                ("they share no network".to_owned(), "put both on one network".to_owned())
            }
            ClientHost::Loopback => ("loopback is its own container".to_owned(), use_service_name(server)),
            ClientHost::Nowhere => ("no service has that host name".to_owned(), use_service_name(server)),
        };
        let title =
            format!("`{}` cannot use `{}` with this URL: {problem}", url.application, server.name.value);
        found.push(cx.finding(url.span, title).help(help));
    }
    found
}

fn use_service_name(server: &Peer) -> String {
    format!("use the name of the server's service as the host, such as `{}`", server.name.value)
}

/// The problem and its help, if the server does not listen on the URL's port, or not in the URL's way.
fn check_port(server: &Peer, url: &ClientUrl) -> Option<(String, String)> {
    let config = server.config();
    let port = url.port?;
    let plain: u16 = config.number_as(PORT)?;
    let tls: u16 = config.number_as(TLS_PORT)?;
    let problem = match url.uses_tls {
        _ if port != plain && port != tls => format!("the server's container does not listen on port {port}"),
        Some(true) if port != tls => format!("port {port} has no TLS"),
        Some(false) if port != plain => format!("port {port} needs TLS"),
        _ => return None,
    };
    let help = match (plain, tls) {
        (0, 0) => "connect through the server's Unix socket".to_owned(),
        (_, 0) if url.uses_tls == Some(true) => {
            format!("give the server a `tls-port`, or use `redis://` and port {plain}")
        }
        (_, 0) => format!("use port {plain}: a published port is only for clients outside the project"),
        _ => format!("use `rediss://` and port {tls}"),
    };
    Some((problem, help))
}

/// The problem and its help, if the server refuses the URL's login.
fn check_login(server: &Peer, url: &ClientUrl) -> Option<(String, String)> {
    let users = server.users().filter(|users| users.incomplete_reason().is_none())?;
    let default = users.get(DEFAULT_USER)?;
    // The login in the URL of a sentinel is often meant for the primary. And an unset variable has its own finding.
    if server.is_sentinel() || server.runtime()?.start.has_unset_password {
        return None;
    }
    let problem = match url.login.as_ref()? {
        ClientLogin::Anonymous if default.is_open() => return None,
        ClientLogin::Anonymous => "the server needs a password",
        ClientLogin::Password { user, .. } if user.0.is_empty() && default.is_open() => {
            "the server has no password, and most libraries fail if they send one"
        }
        ClientLogin::Password { user, password } => {
            match users.get(if user.0.is_empty() { DEFAULT_USER } else { &user.0 }) {
                Some(account) if !account.permissions().enabled => "the user is disabled",
                Some(account) if account.has_only_other_passwords(&password.0) => "the password is wrong",
                // Older libraries ignore the user in a URL.
                None if !default.has_password(&password.0) => "the server has no such user",
                _ => return None,
            }
        }
    };
    Some((
        problem.to_owned(),
        "give the server and the URL the same login, best from one variable".to_owned(),
    ))
}
