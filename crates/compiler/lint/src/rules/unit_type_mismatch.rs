//! Detects a systemd `Type=` that disagrees with `daemonize` or `supervised`.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Level, Span, Spanned};
use cachewright_model::runtime::UnitType;
use cachewright_model::{Model, ReadConfig};
use cachewright_servers::names::{DAEMON, DAEMONIZE, SUPERVISED};

use crate::rule;
use crate::runtime::{HostedServer, Program};

rule!("unit-type-mismatch", group: Operations, level: Error, enabled: ByDefault, needs: Runtime);

const TIMEOUT_NOTE: &str = "systemd stops the running server after `TimeoutStartSec`, 90 seconds by default";

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(HostedServer::new(model).as_ref().and_then(check_server));
}

fn check_server(server: &HostedServer<'_>) -> Option<Diagnostic> {
    if server.runtime.is_container() || !server.runtime.is_last_command {
        return None;
    }
    let mut diagnostic = match server.runtime.unit_type {
        None | Some(Spanned { value: UnitType::Simple, .. }) => check_simple(server),
        Some(Spanned { value: UnitType::Forking, span }) => check_forking(server, span),
        Some(Spanned { value: UnitType::Notify, span }) => check_notify(server, span),
        Some(_) => None,
    }?;
    if let Some(unit_type) =
        server.runtime.unit_type.filter(|declared| diagnostic.span() != Some(declared.span))
    {
        diagnostic = diagnostic.related(unit_type.span, "the type of the unit");
    }
    Some(diagnostic)
}

fn check_simple(server: &HostedServer<'_>) -> Option<Diagnostic> {
    let title = format!("{server} goes into the background, so systemd considers its unit finished");
    let mut diagnostic = Diagnostic::new(RULE, server.daemonize_span()?, title)
        .help("write `Type=forking` in the unit, or keep the server in the foreground");
    // With `RemainAfterExit` or `KillMode`, the server keeps running unsupervised.
    diagnostic.level = Level::Warning;
    Some(diagnostic)
}

fn check_forking(server: &HostedServer<'_>, unit_type: Span) -> Option<Diagnostic> {
    let forks = match server.program {
        Program::Redis(config) | Program::Sentinel(config) => config.boolean(DAEMONIZE)?,
        Program::Memcached(memcached) => !memcached.lacks(DAEMON),
    };
    if forks {
        return None;
    }
    let title = format!("`Type=forking` waits for {server} to go into the background, but it never does");
    let diagnostic = Diagnostic::new(RULE, server.written_at(DAEMONIZE).unwrap_or(unit_type), title);
    Some(diagnostic.help("write `Type=simple` in the unit").note(TIMEOUT_NOTE))
}

fn check_notify(server: &HostedServer<'_>, unit_type: Span) -> Option<Diagnostic> {
    let config =
        server.config().filter(|config| matches!(config.enum_value(SUPERVISED), Some("no" | "upstart")))?;
    let title = format!("`Type=notify` waits for {server} to report that it is ready, but it never does");
    Some(
        Diagnostic::new(RULE, config.span(SUPERVISED).unwrap_or(unit_type), title)
            .suggest_at(config.value_span(SUPERVISED), "let it notify systemd", SUPERVISED, "auto")
            .note(TIMEOUT_NOTE),
    )
}
