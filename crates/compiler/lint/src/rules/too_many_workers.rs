//! Detects a memcached with more worker threads than CPUs, or than memcached recommends.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;
use cachewright_servers::names::THREADS;

use crate::memcached::MemcachedServer;
use crate::rule;

rule!("too-many-workers", group: Memcached, level: Warning, enabled: ByDefault, needs: Settings);

/// memcached itself warns above this number.
const MAX_THREADS: i64 = 64;

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for server in MemcachedServer::all(model) {
        let Some((threads, span)) = server.explicit_number(THREADS) else { continue };
        let host = model.host(server.node.host);
        let cpus = host.spec.cpus.as_ref().filter(|cpus| cpus.value > 0 && threads > cpus.value);
        if cpus.is_none() && threads <= MAX_THREADS {
            continue;
        }
        let title = match cpus {
            Some(cpus) => format!(
                "`threads = {threads}` of `{}` is too high: `{}` only has {} CPUs",
                server.deployment_name(),
                host.name.value,
                cpus.value
            ),
            None => format!(
                "`threads = {threads}` of `{}` is more than memcached recommends",
                server.deployment_name()
            ),
        };
        let mut diagnostic = Diagnostic::new(RULE, span, title)
            .help(format!("write {} or fewer", cpus.map_or(MAX_THREADS, |cpus| cpus.value)))
            .note("extra workers do not increase throughput, and wait for each other's locks");
        if let Some(cpus) = cpus {
            diagnostic = diagnostic.related(cpus.span, "its CPUs");
        }
        diagnostics.push(diagnostic.owned_by(server.deployment_name()));
    }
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
