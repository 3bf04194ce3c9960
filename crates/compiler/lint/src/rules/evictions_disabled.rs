//! Detects a memcached cache with `disable-evictions`, which rejects new items when it is full.

use cachewright_model::Server;
use cachewright_model::spec::Purpose;
use cachewright_servers::names::DISABLE_EVICTIONS;

use crate::{Context, checks, rule};

rule!("evictions-disabled", group: Memcached, level: Warning, enabled: ByDefault, needs: Intent);
checks!(Memcached(check));

fn check(cx: &Context<'_>, server: Server<'_>) {
    let purpose = server.set.intent.purpose.filter(|purpose| purpose.value == Purpose::Cache);
    let Some(purpose) = purpose else { return };
    let Some(option) = server.option(DISABLE_EVICTIONS) else { return };
    let title = format!("the cache `{}` refuses new items when it is full", server.set.name.as_str());
    cx.report(
        cx.finding(server.span_of(option), title)
            .related(purpose.span, "declared as a cache here")
            .help("remove `disable-evictions`")
            .note("clients get \"SERVER_ERROR out of memory storing object\" until items expire"),
    );
}

#[cfg(test)]
mod tests {
    use crate::testing::check_memcached;

    #[test]
    fn undeclared_purposes_are_not_guessed() {
        assert_eq!(check_memcached("1.6.38", "disable-evictions = true"), [""; 0]);
    }
}
