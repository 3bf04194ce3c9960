//! Detects a health check that sends no password to a server that needs one.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::runtime::{ProbeAction, ProbeKind, ProbeLogin};

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("probe-without-login", group: Operations, level: Warning, enabled: ByDefault, needs: Runtime);
checks!(Hosted(check));

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    cx.report_all(check_server(cx, server));
}

fn check_server(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    if server.requires_login() != Some(true) {
        return None;
    }
    let listeners = server.listeners()?;
    // If the server's password is not expanded either, the two may be the same.
    let fails = |login| {
        login == ProbeLogin::None
            || (login == ProbeLogin::NameOfVariable && server.runtime.start.unexpanded_passwords.is_empty())
    };
    let anonymous = server.runtime.probes.iter().filter_map(|probe| match probe.action {
        ProbeAction::Cli { port, uses_tls, login, checks_reply: Some(checks_reply) } if fails(login) => {
            // `failing-probe` reports a probe that does not reach the server at all.
            let server_port = if uses_tls { listeners.tls } else { listeners.plain };
            if server_port == Some(port) { Some((probe, checks_reply)) } else { None }
        }
        _ => None,
    });
    // Any reply is enough to show that a server is alive.
    let relevant =
        anonymous.filter(|(probe, checks_reply)| *checks_reply || probe.kind != ProbeKind::Liveness);
    // Prefer a probe that checks the reply, because that one fails.
    let (probe, checks_reply) = relevant.max_by_key(|(_, checks_reply)| *checks_reply)?;
    let help = "set the variable `REDISCLI_AUTH` to the password";
    let diagnostic = if checks_reply {
        cx.finding(probe.span, format!("the {} of {server} always fails: it does not log in", probe.kind))
            .help(help)
            .note(probe.kind.effect_of_failure())
    } else {
        let title = format!(
            "the {} of {server} does not log in, and treats the error \"NOAUTH\" as success",
            probe.kind
        );
        cx.finding(probe.span, title)
            .help(format!("{help}, and check the reply, for example with `ping | grep PONG` in a shell"))
            .note("the client exits with 0 after an error reply, so a server that is still loading counts as ready")
    };
    let diagnostic = match probe.action {
        ProbeAction::Cli { login: ProbeLogin::NameOfVariable, .. } => diagnostic
            .note("it sends the name of a variable as its password, because no shell expands it there"),
        _ => diagnostic,
    };
    Some(match &server.runtime.platform.advice().probe_password {
        Some(note) => diagnostic.note(note),
        None => diagnostic,
    })
}
