//! Detects a memcached `conn-limit` too low for the server's own file descriptors, so that it does not start.

use cachewright_model::Server;
use cachewright_servers::names::{CONN_LIMIT, THREADS};

use crate::{Context, checks, rule};

rule!("low-conn-limit", group: Memcached, level: Error, enabled: ByDefault, needs: Settings);
checks!(Memcached(check));

/// File descriptors that each worker thread opens at startup.
const FDS_PER_WORKER: i64 = 5;
/// A lower bound for the descriptors that the rest of the process opens.
const BASE_FDS: i64 = 3;

fn check(cx: &Context<'_>, server: Server<'_>) {
    let limit = server.explicit_number(CONN_LIMIT);
    let (Some((limit, span)), Some(threads)) = (limit, server.effective_number(THREADS)) else {
        return;
    };
    let needed = threads.saturating_mul(FDS_PER_WORKER).saturating_add(BASE_FDS);
    if limit >= needed {
        return;
    }
    let title = format!(
        "the connection limit of `{}`, {limit}, is too low for its own files: {threads} workers need about {needed}",
        server.set.name.as_str()
    );
    let mut diagnostic = cx
        .finding(span, title)
        .help("write that number plus the most clients you expect; 1024 is the default")
        .note("memcached does not start: \"Too many open files\"");
    if let Some(option) = server.option(THREADS) {
        diagnostic = diagnostic.related(server.span_of(option), "the workers");
    }
    cx.report(diagnostic);
}

#[cfg(test)]
mod tests {
    use crate::testing::check_memcached;

    #[test]
    fn each_worker_needs_five_descriptors() {
        assert_eq!(check_memcached("1.6.38", "conn-limit = 22"), ["low-conn-limit"]);
        assert_eq!(check_memcached("1.6.38", "conn-limit = 23"), [""; 0]);
        assert_eq!(check_memcached("1.6.38", "conn-limit = 23\nthreads = 2"), [""; 0]);
    }
}
