//! Detects a memcached verbosity of 2 or more, which logs every command with its key.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;
use cachewright_servers::names::VERBOSE;

use crate::memcached::MemcachedServer;
use crate::rule;

rule!("logs-every-command", group: Memcached, level: Warning, enabled: ByDefault, needs: Settings);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for server in MemcachedServer::all(model) {
        let Some((_, span)) = server.explicit_number(VERBOSE).filter(|(level, _)| *level > 1) else {
            continue;
        };
        let title = format!("`{}` logs every command with its key", server.deployment_name());
        diagnostics.push(
            Diagnostic::new(RULE, span, title)
                .help("remove the option; to debug, send `verbosity 2` to the server")
                .owned_by(server.deployment_name()),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::check_memcached;

    #[test]
    fn errors_may_be_logged() {
        assert_eq!(check_memcached("1.6.38", "verbose = true"), [""; 0]);
        assert_eq!(check_memcached("1.6.38", "verbose = 3"), ["logs-every-command"]);
    }
}
