//! Detects a path from a Linux package, such as /var/log/redis, in an image that does not have it.

use cachewright_servers::names::LOGFILE;

use crate::runtime::HostedServer;
use crate::{Context, checks, rule};

rule!("missing-directory", group: Operations, level: Error, enabled: ByDefault, needs: Runtime);
checks!(Hosted(check));

fn check(cx: &Context<'_>, server: &HostedServer<'_>) {
    for (directive, dir) in &server.runtime.files.missing_dirs {
        let Some(config) = server.directives().filter(|config| config.text(directive).is_some()) else {
            continue;
        };
        let title = format!("{server} does not start: its image has no directory {}", dir.display());
        let diagnostic = cx.finding(server.setting_or_node_span(directive), title);
        cx.report(match *directive {
            LOGFILE => {
                diagnostic.suggest_at(config.value_span(directive), "log to standard output", directive, "")
            }
            _ => diagnostic.help("mount a volume there, or use a directory that exists"),
        });
    }
}
