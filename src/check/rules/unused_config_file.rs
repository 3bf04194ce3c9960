//! Detects a configuration file that is mounted or copied into a container, but that the server never reads.

use crate::check::rule;
use crate::check::runtime::HostedServer;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::Model;

rule!("unused-config-file", group: Settings, level: Warning, enabled: ByDefault, needs: Runtime);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(HostedServer::new(model).as_ref().and_then(check_server));
}

fn check_server(server: &HostedServer<'_>) -> Option<Diagnostic> {
    // Beside a file that it reads, others are usually for other roles.
    let runtime = server.runtime;
    let reads_own_file = runtime
        .config_file
        .as_ref()
        .is_some_and(|file| runtime.flags_variable.is_none() || runtime.mount_containing(file).is_some());
    let file =
        runtime.unused_config_files.first().filter(|_| !reads_own_file && server.config().is_some())?;
    let help = match runtime.flags_variable {
        Some(flags) => format!("add `--include {}` to `{flags}`, or remove the file", file.display()),
        None => "pass its path as the first argument of the server, or remove the file".to_owned(),
    };
    Some(
        Diagnostic::new(RULE, file.span, format!("{server} never reads {}", file.display()))
            .help(help)
            .note("none of its settings has been in effect, so review them first"),
    )
}
