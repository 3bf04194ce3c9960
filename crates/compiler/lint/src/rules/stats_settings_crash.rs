//! Detects `napi-ids` on versions of memcached where `stats settings` then crashes the server.

use cachewright_model::Server;
use cachewright_servers::catalog::Version;
use cachewright_servers::names::NAPI_IDS;

use crate::{Context, checks, rule};

rule!("stats-settings-crash", group: Memcached, level: Error, enabled: ByDefault, needs: Settings);
checks!(Memcached(check));

/// The first version without the crash.
const FIXED_IN: Version = Version::new(1, 6, 40);

fn check(cx: &Context<'_>, server: Server<'_>) {
    let versions = server.set.target.versions;
    let Some((_, span)) = server.explicit_number(NAPI_IDS).filter(|(ids, _)| *ids > 0) else {
        return;
    };
    if versions.first >= FIXED_IN {
        return;
    }
    let title = format!(
        "with `napi-ids`, `{}` crashes when a client sends `stats settings`",
        server.set.name.as_str()
    );
    cx.report(
        cx.finding(span, title)
            .related(server.set.version_span, "the version is set here")
            .help("upgrade to 1.6.40 or later, or remove the option")
            .note("memcached_exporter sends it on every scrape; 1.6.18 and 1.6.38 died with signal 11"),
    );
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
