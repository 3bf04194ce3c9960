//! Detects a systemd `Type=` that disagrees with `daemonize` or `supervised`.

use cachewright_diagnostic::{Diagnostic, Level, Span, Spanned};
use cachewright_model::runtime::UnitType;
use cachewright_servers::names::{DAEMON, DAEMONIZE, SUPERVISED};

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("unit-type-mismatch", group: Operations, level: Error, enabled: ByDefault, needs: Runtime);
checks!(Hosted(check));

const TIMEOUT_NOTE: &str = "systemd stops the running server after `TimeoutStartSec`, 90 seconds by default";

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    cx.report_all(check_server(cx, server));
}

fn check_server(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    if server.runtime.is_container() || !server.runtime.start.is_last_command {
        return None;
    }
    let mut diagnostic = match server.runtime.start.unit_type {
        None | Some(Spanned { value: UnitType::Simple, .. }) => check_simple(cx, server),
        Some(Spanned { value: UnitType::Forking, span }) => check_forking(cx, server, span),
        Some(Spanned { value: UnitType::Notify, span }) => check_notify(cx, server, span),
        Some(_) => None,
    }?;
    if let Some(unit_type) =
        server.runtime.start.unit_type.filter(|declared| diagnostic.span() != Some(declared.span))
    {
        diagnostic = diagnostic.related(unit_type.span, "the type of the unit");
    }
    Some(diagnostic)
}

fn check_simple(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    let title = format!("{server} goes into the background, so systemd considers its unit finished");
    let mut diagnostic = cx
        .finding(server.daemonize_span()?, title)
        .help("write `Type=forking` in the unit, or keep the server in the foreground");
    // With `RemainAfterExit` or `KillMode`, the server keeps running unsupervised.
    diagnostic.level = Level::Warning;
    Some(diagnostic)
}

fn check_forking(cx: &Context<'_>, server: &HostedServer<'_>, unit_type: Span) -> Option<Diagnostic> {
    let forks = match server.directives() {
        Some(config) => config.boolean(DAEMONIZE)?,
        None => !server.config.is_unset(DAEMON),
    };
    if forks {
        return None;
    }
    let title = format!("`Type=forking` waits for {server} to go into the background, but it never does");
    let diagnostic = cx.finding(server.written_at(DAEMONIZE).unwrap_or(unit_type), title);
    Some(diagnostic.help("write `Type=simple` in the unit").note(TIMEOUT_NOTE))
}

fn check_notify(cx: &Context<'_>, server: &HostedServer<'_>, unit_type: Span) -> Option<Diagnostic> {
    let config = server
        .directives()
        .filter(|config| matches!(config.enum_value(SUPERVISED), Some("no" | "upstart")))?;
    let title = format!("`Type=notify` waits for {server} to report that it is ready, but it never does");
    Some(
        cx.finding(config.span(SUPERVISED).unwrap_or(unit_type), title)
            .suggest_at(config.value_span(SUPERVISED), "let it notify systemd", SUPERVISED, "auto")
            .note(TIMEOUT_NOTE),
    )
}
