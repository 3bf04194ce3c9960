//! Detects a container that drops the capabilities with which its image's entrypoint leaves root.

use cachewright_diagnostic::Diagnostic;

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("missing-capability", group: Operations, level: Warning, enabled: ByDefault, needs: Runtime);
checks!(Hosted(check));

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    cx.report_all(check_server(cx, server));
}

fn check_server(cx: &Context<'_>, server: &HostedServer<'_>) -> Option<Diagnostic> {
    let dropped = server.runtime.image.root_without_setuid?;
    let image = server.runtime.image.known?;
    let version = server.directives()?.target.versions.last;
    if !image.leaves_root || image.stays_root_without_capabilities_since.is_some_and(|since| version >= since)
    {
        return None;
    }
    let title =
        format!("{server} does not start: its entrypoint cannot leave root without SETUID and SETGID");
    let help = "run the container as the user 999, who must own the data directory; or add SETUID, SETGID, CHOWN and DAC_OVERRIDE";
    Some(cx.finding(dropped, title).help(help))
}
