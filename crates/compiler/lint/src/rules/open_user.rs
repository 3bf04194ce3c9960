//! Detects a `nopass` ACL user, other than `default`, that other hosts can log in as.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::access::{Reachability, is_harmless, node_reachability, requires_client_certificate};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{ServerSet, User};
use cachewright_servers::text::acl::AclRule;

use crate::access::{format_acl_rule, handwritten_users, has_invalid_auth_settings, has_unknown_tls};
use crate::{Context, checks, rule};

rule!("open-user", group: Security, level: Warning, enabled: ByDefault, needs: Users);
checks!(ServersAndSentinels(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    if has_invalid_auth_settings(set) {
        return;
    }
    let reachable = set.nodes.iter().any(|node| {
        let is_remote = node_reachability(cx.fleet.host(node.host), &node.config)
            .is_some_and(|reach| reach > Reachability::Host);
        is_remote && !requires_client_certificate(node)
    });
    if reachable && !has_unknown_tls(set) {
        cx.report_all(handwritten_users(set).filter_map(|user| check_user(cx, user)));
    }
}

fn check_user(cx: &Context<'_>, user: &User) -> Option<Diagnostic> {
    let name = &user.name.value;
    if name == DEFAULT_USER || !user.is_open() || is_harmless(user.permissions()) {
        return None;
    }
    let nopass = user.rules.iter().rfind(|rule| rule.value == AclRule::NoPass)?;
    let title =
        format!("anyone can log in as `{name}`: `{}` accepts any password", format_acl_rule(&nopass.value));
    Some(
        cx.finding(nopass.span, title)
            .help_for_spec("remove `nopass` and add `password.env = \"…\"`")
            .help_for_files("remove `nopass` and add `>PASSWORD`")
            .note("protected mode only checks the default user"),
    )
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    fn check_acl(address: &str, rest: &str, rules: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"{address}\" }}\n\
             [redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n{rest}\n\
             [redis.s.users.app]\nrules = \"{rules}\"\n"
        ))
    }

    #[test]
    fn only_reachable_users_with_data_access_are_reported() {
        let none: [&str; 0] = [];
        assert_eq!(check_acl("10.0.0.1", "", "nopass ~* +get"), ["open-user"]);
        assert_eq!(check_acl("10.0.0.1", "", "nopass +publish &*"), ["open-user"]);
        assert_eq!(check_acl("10.0.0.1", "", "nopass +ping +info +cluster|info"), none);
        assert_eq!(check_acl("10.0.0.1", "", "off nopass ~* +get"), none);
        assert_eq!(check_acl("127.0.0.1", "", "nopass ~* +get"), none);
        let tls = "tls = { cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/ca\" }";
        assert_eq!(check_acl("10.0.0.1", tls, "nopass ~* +get"), none);
    }
}
