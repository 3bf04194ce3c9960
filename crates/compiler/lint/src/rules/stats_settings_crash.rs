//! Detects `napi-ids` on versions of memcached where `stats settings` then crashes the server.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;
use cachewright_servers::catalog::Version;
use cachewright_servers::names::NAPI_IDS;

use crate::memcached::MemcachedServer;
use crate::rule;

rule!("stats-settings-crash", group: Memcached, level: Error, enabled: ByDefault, needs: Settings);

/// The first version without the crash.
const FIXED_IN: Version = Version::new(1, 6, 40);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for server in MemcachedServer::all(model) {
        let versions = server.deployment.target.versions;
        let Some((_, span)) = server.explicit_number(NAPI_IDS).filter(|(ids, _)| *ids > 0) else {
            continue;
        };
        if versions.first >= FIXED_IN {
            continue;
        }
        let title = format!(
            "with `napi-ids`, `{}` crashes when a client sends `stats settings`",
            server.deployment_name()
        );
        diagnostics.push(
            Diagnostic::new(RULE, span, title)
                .related(server.deployment.version_span, "the version is set here")
                .help("upgrade to 1.6.40 or later, or remove the option")
                .note("memcached_exporter sends it on every scrape; 1.6.18 and 1.6.38 died with signal 11")
                .owned_by(server.deployment_name()),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::check_memcached;

    #[test]
    fn fixed_in_1_6_40() {
        assert_eq!(check_memcached("1.6.39", "napi-ids = 1"), ["stats-settings-crash"]);
        assert_eq!(check_memcached("1.6.40", "napi-ids = 1"), [""; 0]);
        assert_eq!(check_memcached("1.6.18", "threads = 2"), [""; 0]);
    }
}
