//! Detects a configuration file that is mounted or copied into a container, but that the server never reads.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;

use crate::rule;
use crate::runtime::HostedServer;

rule!("unused-config-file", group: Settings, level: Warning, enabled: ByDefault, needs: Runtime);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(HostedServer::new(model).as_ref().and_then(check_server));
}

fn check_server(server: &HostedServer<'_>) -> Option<Diagnostic> {
    let runtime = server.runtime;
    let file = runtime.unused_config_files.first()?;
    let help = match runtime.flags_variable {
        _ if server.config().is_none() => {
            "memcached has no configuration file: pass its lines as options".to_owned()
        }
        Some(flags) => format!("add `--include {}` to `{flags}`, or remove the file", file.display()),
        None => "pass its path as the first argument of the server, or remove the file".to_owned(),
    };
    Some(
        Diagnostic::new(RULE, file.span, format!("{server} never reads {}", file.display()))
            .help(help)
            .note("none of its settings has been in effect, so review them first"),
    )
}
