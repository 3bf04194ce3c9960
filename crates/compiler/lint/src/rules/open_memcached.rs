//! Detects a memcached that other machines can use without a login.

use cachewright_diagnostic::{Diagnostic, Span};
use cachewright_model::{Server, ServerSet};

use crate::nodes::is_reached_by_other_machines;
use crate::{Context, checks, rule};

rule!("open-memcached", group: Security, level: Error, enabled: ByDefault, needs: Rendered & SelfManaged, tag: Unstated);
checks!(Fleet(check));

fn check(cx: &Context<'_>) {
    let is_open = |server: &Server<'_>| {
        server.requires_authentication() == Some(false)
            && is_reached_by_other_machines(
                server.set,
                server.memcached_reachability(cx.fleet.host(server.host())),
            )
    };
    let mut open: Vec<_> =
        cx.fleet.memcached().flat_map(ServerSet::servers).filter(is_open).map(|server| server.set).collect();
    open.dedup_by_key(|set| set.name.span);
    for set in open {
        let title = format!("any host that reaches {set} can read and change its items without a login");
        cx.report(
            cx.finding(set.name.span, title)
                .help("set `auth-file` or `enable-sasl` under `config`: see `cachewright explain memcached`")
                .help("or let only its clients reach its port, with a firewall or a NetworkPolicy. Then write `lints.open-memcached = \"allow\"`")
                .owned_by(&set.name),
        );
    }
}

/// Makes a finding about who can connect wait until this rule no longer reports the deployment with this name.
pub(super) fn hides(diagnostic: Diagnostic, name: Span) -> Diagnostic {
    diagnostic.caused_by(RULE, name)
}

#[cfg(test)]
mod tests {
    use crate::testing::is_reported;

    #[test]
    fn a_login_or_a_private_address_closes_it() {
        let is_open = |platform: &str, keys: &str| {
            is_reported(
                super::RULE,
                &format!("name = 'x'\nplatform = '{platform}'\n[memcached.m]\nversion = '1.6'\n{keys}"),
            )
        };
        assert!(is_open("files", "hosts = ['10.0.0.1']"));
        assert!(is_open("files", "config.listen = '0.0.0.0'"));
        assert!(is_open("kubernetes", ""));
        assert!(is_open("compose", "container.publish = 11211"));
        assert!(!is_open("files", ""));
        assert!(!is_open("compose", ""));
        for protection in [
            "config.auth-file = '/etc/users'",
            "config.listen = '127.0.0.1'",
            // The profile that was meant may have either.
            "profiles = ['undefined']",
            "lints.open-memcached = 'allow'",
        ] {
            assert!(!is_open("hosts", &format!("hosts = ['10.0.0.1']\n{protection}")), "{protection}");
        }
    }
}
