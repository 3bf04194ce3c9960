//! Detects a `requirepass` that has no effect because ACL rules define the default user.
//!
//! Users and settings are *derived* if cachewright generates them from other keys of the spec, such as `replication`,
//! and *declared* if they are written by hand.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::access::{default_user, is_non_empty};
use cachewright_model::{Node, Origin, ServerSet, User};
use cachewright_servers::names::{ACLFILE, REQUIREPASS};

use crate::access::has_invalid_users;
use crate::{Context, checks, rule};

rule!("ignored-requirepass", group: Security, level: Warning, enabled: ByDefault, needs: Settings & DefaultUserRules);
checks!(Servers(check));

fn check(cx: &Context<'_>, set: &ServerSet) {
    cx.report_all(set.nodes.iter().find_map(|node| check_node(cx, set, node)));
}

/// Reports a `requirepass` that loses to a handwritten `aclfile`, or else to the ACL rules of the default user.
fn check_node(cx: &Context<'_>, set: &ServerSet, node: &Node) -> Option<Diagnostic> {
    let password = node.config.setting(REQUIREPASS).filter(|setting| is_non_empty(setting))?;
    let span = password.origin.span().unwrap_or(node.span);
    let name = &set.name.value;
    // One secret for both is the usual way to keep tools that read `requirepass` working, and they rotate together.
    let default_password = default_user(set).and_then(User::plain_password);
    if set.declares_users() && default_password.is_some() && default_password == password.secret() {
        return None;
    }

    if let Some(file) = node.config.setting(ACLFILE)
        && !matches!(file.origin, Origin::Derived(..))
        && is_non_empty(file)
    {
        let title = format!("`requirepass` of `{name}` has no effect: the default user comes from `aclfile`");
        let diagnostic = cx.finding(span, title)
            .related(file.origin.span().unwrap_or(node.span), "the users are in this file")
            .help("remove it, and make sure that the file has a line `user default`: with the password, or `off`")
            .help_for_spec("or declare the users under `users`: cachewright then generates the ACL file")
            .note("without that line, clients need no password, though CONFIG GET still prints this one");
        return Some(diagnostic);
    }

    if has_invalid_users(set) {
        return None;
    }
    let user = default_user(set)?;
    // If the spec declares no `users`, the generated default user gets the deployment-wide `requirepass` as its
    // password, so that password does take effect.
    let inherits_password = user.derived_from.is_some()
        && !set.declares_users()
        && set.shared_settings.get(REQUIREPASS).is_some_and(|shared| shared.value == password.value);
    if inherits_password || matches!(password.origin, Origin::Derived(..)) {
        return None;
    }
    let title = format!("`requirepass` of `{name}` has no effect: the default user has its own ACL rules");
    // The default user has ACL rules for one of three reasons: it is declared; it is derived with the deployment's
    // password, which differs from this node's; or it is derived as `off`, because other users are declared.
    let (label, help) = if user.derived_from.is_none() {
        ("the default user is declared here", "remove it, and give `default` its `password`")
    } else if !set.declares_users() {
        (
            "this makes cachewright generate one ACL file for all nodes",
            "set it for the whole deployment, or remove it",
        )
    } else {
        (
            "with users declared, the default user is off",
            "remove it, or declare `users.default` with this `password`",
        )
    };
    Some(
        cx.finding(span, title)
            .related(user.name.span, label)
            .help_for_spec(help)
            .help_for_files("give the user `default` this password in its ACL rules, then remove this line")
            .note("the rules of the default user, in an ACL file or a `user` line, replace this password"),
    )
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    fn check_with(rest: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\nb = {{ address = \"127.0.0.2\" }}\n\
             [redis.s]\nversion = \"7.2\"\ntopology = \"replicated\"\ninitial-primary = \"a\"\nreplicas = [\"b\"]\n{rest}"
        ))
    }

    #[test]
    fn declared_users_override_the_password() {
        let none: [&str; 0] = [];
        let password = "config.requirepass = { env = \"P\" }\n";
        let login = "replication = { user = \"r\", password = { env = \"R\" } }\n";
        let users = "users.app = { password = { env = \"A\" }, rules = \"~* +get\" }\n";
        assert_eq!(
            check_with(&format!("{password}{login}")),
            none,
            "the default user is written out with it"
        );
        assert_eq!(check_with("replication = { password = { env = \"R\" } }\n"), none);
        assert_eq!(check_with(&format!("{password}{login}{users}")), ["ignored-requirepass"]);
        assert_eq!(check_with(&format!("nodes.b.{password}{login}")), ["ignored-requirepass"]);
        let default_user_toml = "users.default = { password = { env = \"D\" }, rules = \"~* +@all\" }\n";
        assert_eq!(check_with(&format!("{password}{login}{default_user_toml}")), ["ignored-requirepass"]);
    }
}
