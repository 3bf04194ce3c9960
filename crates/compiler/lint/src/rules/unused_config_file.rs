//! Detects a configuration file that is mounted or copied into a container, but that the server never reads.
//! The same goes for the modules of an image.

use cachewright_diagnostic::Diagnostic;

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("unused-config-file", group: Settings, level: Warning, enabled: ByDefault, needs: Runtime);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    if let Some(server) = HostedServer::new(cx.fleet) {
        cx.report_all(check_server(cx, &server));
        cx.report_all(check_modules(cx, &server));
    }
}

fn check_modules(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    let command = server.runtime.image.command_without_modules?;
    let image = server.runtime.image.known?.value;
    let help = match &image.flags_variable {
        Some(flags) => format!("remove the command, and put its options into the variable `{flags}`"),
        None => "keep the entrypoint of the image".to_owned(),
    };
    Some(
        cx.finding(command, format!("{server} does not load the modules of its image"))
            .label("this replaces the script that loads them")
            .help(help)
            .note("clients get \"unknown command\" for their commands, and the server cannot load data that has their types"),
    )
}

fn check_server(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    let runtime = server.runtime;
    let file = runtime.files.unused_config_files.first()?;
    let help = match runtime.image.flags_variable {
        _ if server.directives().is_none() => {
            "memcached has no configuration file: pass its lines as options".to_owned()
        }
        Some(flags) => format!("add `--include {}` to `{flags}`, or remove the file", file.display()),
        None => "pass its path as the first argument of the server, or remove the file".to_owned(),
    };
    Some(
        cx.finding(file.span, format!("{server} never reads {}", file.display()))
            .help(help)
            .note("none of its settings has been in effect, so review them first"),
    )
}
