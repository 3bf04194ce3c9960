//! Detects a container that drops the capabilities with which its image's entrypoint leaves root.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;

use crate::rule;
use crate::runtime::HostedServer;

rule!("missing-capability", group: Operations, level: Warning, enabled: ByDefault, needs: Runtime);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    diagnostics.extend(HostedServer::new(model).as_ref().and_then(check_server));
}

fn check_server(server: &HostedServer<'_>) -> Option<Diagnostic> {
    let dropped = server.runtime.root_without_setuid?;
    let image = server.runtime.image?;
    let version = server.config()?.deployment.target.versions.last;
    if !image.leaves_root || image.stays_root_without_capabilities_since.is_some_and(|since| version >= since)
    {
        return None;
    }
    let title =
        format!("{server} does not start: its entrypoint cannot leave root without SETUID and SETGID");
    let help = "run the container as the user 999, who must own the data directory; or add SETUID, SETGID, CHOWN and DAC_OVERRIDE";
    Some(Diagnostic::new(RULE, dropped, title).help(help))
}
