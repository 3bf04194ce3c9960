//! Detects a shell that keeps the stop signal of a container from a server with data to save.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::runtime::Storage;

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("swallowed-sigterm", group: Durability, level: Warning, enabled: ByDefault, needs: Runtime);
checks!(Hosted(check));

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    cx.report_all(check_server(cx, server));
}

fn check_server(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    // systemd signals every process of a unit.
    if !server.runtime.is_container() {
        return None;
    }
    let command = server.runtime.start.shell_parent?;
    let config = server.redis().filter(|config| config.persists() == Some(true))?;
    let is_main_process = server.runtime.start.is_last_command && server.daemonize_span().is_none();
    if !is_main_process || server.data_mount()?.storage != Storage::Persistent {
        return None;
    }
    let title =
        format!("{server} cannot shut down cleanly: the shell that starts it does not pass on SIGTERM");
    Some(cx.finding(command, title).help("put `exec` before the command").note(if config.is_rdb_only() {
        "every stop ends in SIGKILL, which loses the writes since the last snapshot"
    } else {
        "every stop waits for the grace period and ends in SIGKILL"
    }))
}
