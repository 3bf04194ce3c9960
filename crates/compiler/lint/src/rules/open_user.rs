//! Detects a `nopass` ACL user, other than `default`, that other hosts can log in as.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::access::{
    Reachability, is_harmless, is_passwordless, node_reachability, requires_client_certificate,
};
use cachewright_model::users::DEFAULT_USER;
use cachewright_model::{Deployment, Model, User};
use cachewright_servers::text::acl::AclRule;

use crate::access::{format_acl_rule, handwritten_users, has_invalid_auth_settings};
use crate::rule;

rule!("open-user", group: Security, level: Warning, enabled: ByDefault, needs: Users);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in
        model.servers_and_sentinels().filter(|deployment| !has_invalid_auth_settings(deployment))
    {
        let reachable = deployment.nodes.iter().any(|node| {
            let is_remote = node_reachability(model, &deployment.shared_settings, node)
                .is_some_and(|reach| reach > Reachability::Host);
            is_remote && !requires_client_certificate(deployment, node)
        });
        if reachable && !deployment.invalid_settings.iter().any(|name| name.starts_with("tls-")) {
            diagnostics.extend(handwritten_users(deployment).filter_map(|user| check_user(deployment, user)));
        }
    }
}

fn check_user(deployment: &Deployment, user: &User) -> Option<Diagnostic> {
    let name = &user.name.value;
    if name == DEFAULT_USER || !is_passwordless(deployment, user) || is_harmless(deployment.permissions(user))
    {
        return None;
    }
    let nopass = user.rules.iter().rfind(|rule| rule.value == AclRule::NoPass)?;
    let title =
        format!("anyone can log in as `{name}`: `{}` accepts any password", format_acl_rule(&nopass.value));
    Some(
        Diagnostic::new(RULE, nopass.span, title)
            .help_for_spec("remove `nopass` and add `password.env = \"…\"`")
            .help_for_files("remove `nopass` and add `>PASSWORD`")
            .note("protected mode only checks the default user")
            .owned_by(&deployment.name),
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
