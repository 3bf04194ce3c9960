//! Detects a memcached cache with `disable-evictions`, which rejects new items when it is full.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;
use cachewright_model::spec::Purpose;
use cachewright_servers::names::DISABLE_EVICTIONS;

use crate::memcached::MemcachedServer;
use crate::rule;

rule!("evictions-disabled", group: Memcached, level: Warning, enabled: ByDefault, needs: Intent);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for server in MemcachedServer::all(model) {
        let purpose = server.deployment.spec.purpose.filter(|purpose| purpose.value == Purpose::Cache);
        let Some(purpose) = purpose else { continue };
        let Some(option) = server.option(DISABLE_EVICTIONS) else { continue };
        let title = format!("the cache `{}` refuses new items when it is full", server.deployment_name());
        diagnostics.push(
            Diagnostic::new(RULE, server.span(option), title)
                .related(purpose.span, "declared as a cache here")
                .help("remove `disable-evictions`")
                .note("clients get \"SERVER_ERROR out of memory storing object\" until items expire")
                .owned_by(server.deployment_name()),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::check_memcached;

    #[test]
    fn undeclared_purposes_are_not_guessed() {
        assert_eq!(check_memcached("1.6.38", "disable-evictions = true"), [""; 0]);
    }
}
