//! Detects memcached `ext_*` options without `ext_path`, which enables extstore.

use cachewright_model::Server;
use cachewright_servers::names::EXT_PATH;

use crate::{Context, checks, rule};

// A running server does not report `ext_path`.
rule!("storage-without-path", group: Memcached, level: Warning, enabled: ByDefault, needs: Settings & Lines | Spec);
checks!(Memcached(check));

fn check(cx: &Context<'_>, server: Server<'_>) {
    if !server.config.is_unset(EXT_PATH) {
        return;
    }
    for option in server.node.config.settings.own.list().filter(|option| option.name.starts_with("ext_")) {
        let span = server.span_of(option);
        let title =
            format!("`{}` has no effect: `{}` has no `ext_path`", option.name, server.set.name.as_str());
        cx.report(cx.finding(span, title).suggest(
            "remove the option, or add a storage file",
            EXT_PATH,
            "FILE:SIZE",
        ));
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
