//! Detects memcached `ext_*` options without `ext_path`, which enables extstore.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;
use cachewright_servers::names::EXT_PATH;

use crate::memcached::MemcachedServer;
use crate::rule;

// A running server does not report `ext_path`.
rule!("storage-without-path", group: Memcached, level: Warning, enabled: ByDefault, needs: Settings & Lines | Spec);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for server in MemcachedServer::all(model).filter(|server| server.lacks(EXT_PATH)) {
        for option in server.node.overrides.list().filter(|option| option.name.starts_with("ext_")) {
            let span = server.span(option);
            let title =
                format!("`{}` has no effect: `{}` has no `ext_path`", option.name, server.deployment_name());
            diagnostics.push(
                Diagnostic::new(RULE, span, title)
                    .suggest("remove the option, or add a storage file", EXT_PATH, "FILE:SIZE")
                    .owned_by(server.deployment_name()),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::check_memcached;

    #[test]
    fn each_option_is_named() {
        let two = ["storage-without-path", "storage-without-path"];
        assert_eq!(check_memcached("1.6.38", "ext_threads = 2\next_item_age = 60"), two);
    }
}
