//! Detects a server that forks into the background although it is the main process of its container.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;
use cachewright_servers::names::DAEMONIZE;

use crate::rule;
use crate::runtime::HostedServer;

rule!("daemon-in-container", group: Operations, level: Error, enabled: ByDefault, needs: Runtime);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(HostedServer::new(model).as_ref().and_then(check_server));
}

fn check_server(server: &HostedServer<'_>) -> Option<Diagnostic> {
    // If another command follows the server, the container runs for as long as that one does.
    if !server.runtime.is_container() || !server.runtime.is_last_command {
        return None;
    }
    let span = server.daemonize_span()?;
    let title =
        format!("the container of {server} exits right after it starts: the server goes into the background");
    let diagnostic = Diagnostic::new(RULE, span, title).note("a container ends when its main process does");
    Some(match server.config() {
        Some(config) => {
            diagnostic.suggest_at(config.value_span(DAEMONIZE), "keep it in the foreground", DAEMONIZE, false)
        }
        None => diagnostic.help("remove `-d`"),
    })
}
