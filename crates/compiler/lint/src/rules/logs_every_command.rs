//! Detects a memcached verbosity of 2 or more, which logs every command with its key.

use cachewright_model::Server;
use cachewright_servers::names::VERBOSE;

use crate::{Context, checks, rule};

rule!("logs-every-command", group: Memcached, level: Warning, enabled: ByDefault, needs: Settings);
checks!(Memcached(check));

fn check(cx: &Context<'_>, server: Server<'_>) {
    let Some((_, span)) = server.explicit_number(VERBOSE).filter(|(level, _)| *level > 1) else {
        return;
    };
    let title = format!("`{}` logs every command with its key", server.set.name.as_str());
    cx.report(cx.finding(span, title).help("remove the option; to debug, send `verbosity 2` to the server"));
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
