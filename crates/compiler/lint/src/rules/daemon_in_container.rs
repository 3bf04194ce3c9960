//! Detects a server that forks into the background although it is the main process of its container.

use cachewright_diagnostic::Diagnostic;
use cachewright_servers::names::DAEMONIZE;

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("daemon-in-container", group: Operations, level: Error, enabled: ByDefault, needs: Runtime);
checks!(Hosted(check));

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    cx.report_all(check_server(cx, server));
}

fn check_server(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    // If another command follows the server, the container runs for as long as that one does.
    if !server.runtime.is_container() || !server.runtime.start.is_last_command {
        return None;
    }
    let span = server.daemonize_span()?;
    let title =
        format!("the container of {server} exits right after it starts: the server goes into the background");
    let diagnostic = cx.finding(span, title).note("a container ends when its main process does");
    Some(match server.directives() {
        Some(config) => {
            diagnostic.suggest_at(config.value_span(DAEMONIZE), "keep it in the foreground", DAEMONIZE, false)
        }
        None => diagnostic.help("remove `-d`"),
    })
}
