//! Detects a path from a Linux package, such as /var/log/redis, in an image that does not have it.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::{Model, ReadConfig};
use cachewright_servers::names::LOGFILE;

use crate::rule;
use crate::runtime::HostedServer;

rule!("missing-directory", group: Operations, level: Error, enabled: ByDefault, needs: Runtime);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    let Some(server) = HostedServer::new(model) else { return };
    for (directive, dir) in &server.runtime.missing_dirs {
        let Some(config) = server.config().filter(|config| config.text(directive).is_some()) else {
            continue;
        };
        let title = format!("{server} does not start: its image has no directory {}", dir.display());
        let diagnostic = Diagnostic::new(RULE, config.setting_or_node_span(directive), title);
        diagnostics.push(match *directive {
            LOGFILE => {
                diagnostic.suggest_at(config.value_span(directive), "log to standard output", directive, "")
            }
            _ => diagnostic.help("mount a volume there, or use a directory that exists"),
        });
    }
}
