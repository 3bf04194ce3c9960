//! Checks the links between existing servers, each of which has its own passwords.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::Model;
use cachewright_model::peers::{Link, LinkKind, Peer, PeerCredentials};
use cachewright_model::users::DEFAULT_USER;

use super::RULE;
use crate::access::{
    Authentication, authentication, has_invalid_auth_settings, is_passwordless, refuses_other_hosts,
};

pub(super) fn check(model: &Model, diagnostics: &mut Diagnostics) {
    let mut links: Vec<Link<'_>> =
        model.peers.links().filter(|link| !has_invalid_auth_settings(&link.server.deployment)).collect();
    // A client that fails on several links is reported for the one that it opens first.
    links.sort_by_key(|link| (link.address.is_none(), matches!(link.kind, LinkKind::FutureReplication)));
    let mut reported = BTreeSet::new();
    for link in &links {
        let Some(diagnostic) =
            check_tls(link).or_else(|| check_protected_mode(link)).or_else(|| check_password(link))
        else {
            continue;
        };

        if reported.insert(diagnostic.span()) {
            diagnostics.push(diagnostic);
        }
    }
}

fn diagnostic(link: &Link<'_>, span: Span, reason: &str) -> Diagnostic {
    let (client, server) = (&link.client.name.value, &link.server.name.value);
    let (problem, note) = match link.kind {
        LinkKind::Replication => {
            (format!("`{client}` cannot replicate from `{server}`"), "it starts, but never gets any data")
        }
        LinkKind::FutureReplication if client == server => (
            format!("as a replica, `{client}` cannot sync"),
            "a replica that never synced cannot replace its primary",
        ),
        LinkKind::FutureReplication => (
            format!("after a failover, `{client}` cannot replicate from `{server}`"),
            "sentinels make every other server a replica of the new primary",
        ),
        LinkKind::Monitoring(_) => (
            format!("`{client}` cannot monitor `{server}`"),
            "it considers the server down, and cannot complete a failover",
        ),
        LinkKind::Voting { .. } => (
            format!("`{client}` cannot ask `{server}` for its vote"),
            "a failover needs the votes of a majority of the sentinels",
        ),
    };
    Diagnostic::new(RULE, span, format!("{problem}: {reason}")).note(note)
}

fn check_tls(link: &Link<'_>) -> Option<Diagnostic> {
    let server = link.server.config();
    let is_tls_port = server.number("tls-port")? == i128::from(link.address.as_ref()?.port);
    if !is_tls_port || !link.client.config().bool_equals("tls-replication", false) {
        return None;
    }
    Some(
        diagnostic(link, link.span, "it connects to a TLS port without TLS")
            .related(server.setting_or_node_span("tls-port"), "the TLS port")
            .suggest("give it a certificate, and connect with TLS", "tls-replication", true),
    )
}

fn check_protected_mode(link: &Link<'_>) -> Option<Diagnostic> {
    let server = link.server;
    if server.sentinel.is_some() {
        return None;
    }
    // The default depends on the build, so only an explicit line counts.
    let span = server.config().span("protected-mode")?;
    if !link.is_remote() || !refuses_other_hosts(&server.deployment, server.node()) {
        return None;
    }
    Some(diagnostic(link, span, "protected mode is on, and no password is set").help(
        "set `requirepass` and `masterauth` on all servers, and give the password to sentinels and clients",
    ))
}

fn check_password(link: &Link<'_>) -> Option<Diagnostic> {
    let PeerCredentials { user, password } = link.credentials()?;
    let server = link.server;
    let required = authentication(&server.deployment, server.node());
    let variable = link.client.runtime.as_ref().and_then(|runtime| runtime.primary_password_variable);
    let directive = match (link.kind, variable) {
        (LinkKind::Voting { .. }, _) => "sentinel sentinel-pass".to_owned(),
        (LinkKind::Replication | LinkKind::Monitoring(_), Some(variable)) => variable.to_owned(),
        (LinkKind::Replication | LinkKind::FutureReplication, _) => "masterauth".to_owned(),
        (LinkKind::Monitoring(monitor), None) => format!("sentinel auth-pass {}", monitor.master_name),
    };
    let help = format!("set `{directive}` to the password of `{}`", server.name.value);
    let Some(password) = password else {
        let Authentication::Required(span) = required else { return None };
        let span = server.config().span("requirepass").unwrap_or(span);
        return Some(
            diagnostic(link, link.span, &format!("it has no `{directive}`"))
                .related(span, "this requires a login")
                .help(help),
        );
    };
    let span = password.origin.span()?;
    if required == Authentication::NotRequired {
        // A sentinel ignores a failed login. A replica gives up (`syncWithMaster` in replication.c).
        let gives_up =
            user.is_none() && matches!(link.kind, LinkKind::Replication | LinkKind::FutureReplication);
        if !gives_up {
            return None;
        }
        return Some(
            diagnostic(link, span, "it sends a password to a server that has none")
                .help("give all servers the same `requirepass` and `masterauth`"),
        );
    }
    let sent = link.client.password_hashes.get(&password.value_span?)?;
    let accepted = accepted_passwords(server, user.map_or(DEFAULT_USER, |user| user.value))?;
    let differs = |span: &Span| server.password_hashes.get(span).is_some_and(|hash| hash != sent);
    // A password whose value is unknown might match, so each one must be known to differ.
    if !accepted.iter().all(differs) {
        return None;
    }
    let expected = accepted.first()?;
    Some(diagnostic(link, span, "the passwords differ").related(*expected, "it expects this one").help(help))
}

/// The spans of a user's passwords. `None` if it needs none, or does not exist, which `peers-lack-rights` reports.
fn accepted_passwords(server: &Peer, name: &str) -> Option<Vec<Span>> {
    match server.deployment.user(name) {
        Some(user) if is_passwordless(&server.deployment, user) => None,
        Some(user) => Some(user.passwords.iter().map(|password| password.span).collect()),
        None if name == DEFAULT_USER => Some(vec![server.config().value_span("requirepass")?]),
        None => None,
    }
}
