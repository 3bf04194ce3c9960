//! Detects a memcached with more worker threads than CPUs, or than memcached recommends.

use cachewright_model::Server;
use cachewright_servers::names::THREADS;

use crate::{Context, checks, rule};

rule!("too-many-workers", group: Memcached, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Memcached(check));

/// memcached itself warns above this number.
const MAX_THREADS: i64 = 64;

fn check(cx: &Context<'_>, server: Server<'_>) {
    let Some((threads, span)) = server.explicit_number(THREADS) else { return };
    let host = cx.fleet.host(server.node.host);
    let cpus = host.spec.cpus.as_ref().filter(|cpus| cpus.value > 0 && threads > cpus.value);
    if cpus.is_none() && threads <= MAX_THREADS {
        return;
    }
    let title = match cpus {
        Some(cpus) => format!(
            "`threads = {threads}` of `{}` is too high: `{}` only has {} CPUs",
            server.set.name.as_str(),
            host.name.value,
            cpus.value
        ),
        None => format!(
            "`threads = {threads}` of `{}` is more than memcached recommends",
            server.set.name.as_str()
        ),
    };
    let mut diagnostic = cx
        .finding(span, title)
        .help(format!("write {} or fewer", cpus.map_or(MAX_THREADS, |cpus| cpus.value)))
        .note("extra workers do not increase throughput, and wait for each other's locks");
    if let Some(cpus) = cpus {
        diagnostic = diagnostic.related(cpus.span, "its CPUs");
    }
    cx.report(diagnostic);
}

#[cfg(test)]
mod tests {
    use crate::testing::check_memcached;

    #[test]
    fn the_default_is_never_too_many() {
        assert_eq!(check_memcached("1.6.38", "threads = 5"), ["too-many-workers"]);
        assert_eq!(check_memcached("1.6.38", "threads = 4"), [""; 0]);
        assert_eq!(check_memcached("1.6.38", "memory-limit = 100"), [""; 0]);
    }
}
