//! Detects an ACL user who cannot log in, run any command, or access any key.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::users::{AclSelector, Permissions};
use cachewright_model::{Deployment, Model, User};
use cachewright_servers::catalog::Modules;
use cachewright_servers::text::acl::AclRule;

use super::undone_rule::cancelling_rule;
use crate::access::{handwritten_users, has_invalid_users};
use crate::rule;

rule!("powerless-user", group: Acl, level: Warning, enabled: ByDefault, needs: Settings & Users);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers().filter(|deployment| !has_invalid_users(deployment)) {
        for user in handwritten_users(deployment) {
            diagnostics.extend(check_user(deployment, user).map(|found| found.owned_by(&deployment.name)));
        }
    }
}

/// Reports the first of these that applies: disabled by `reset`, no password, no commands, no keys.
fn check_user(deployment: &Deployment, user: &User) -> Option<Diagnostic> {
    let permissions = deployment.permissions(user);
    let name = &user.name.value;
    // `undone-rule` reports permissions that a later rule revokes.
    let undone = (0..user.rules.len()).any(|index| cancelling_rule(deployment, user, index).is_some());
    if undone || !user.is_declared {
        return None;
    }
    if !permissions.enabled {
        // An explicit `off` is deliberate. Only `reset` is reported, because it is easy to miss that it disables a
        // user.
        let reset = user.rules.iter().rfind(|rule| rule.value == AclRule::Reset)?;
        if user.rules.iter().any(|rule| rule.value == AclRule::Off) {
            return None;
        }
        return Some(
            Diagnostic::new(
                RULE,
                reset.span,
                format!("`{name}` cannot log in: `reset` in its rules disables it"),
            )
            .help("remove `reset`, which has no use in a file, or write `on` after it"),
        );
    }
    if !permissions.nopass && !permissions.has_password && user.passwords.is_empty() {
        return Some(
            Diagnostic::new(RULE, user.name.span, format!("`{name}` cannot log in: it has no password"))
                .help_for_spec("add `password.env = \"…\"`, or `enabled = false` to keep it for later")
                .help_for_files("add `>PASSWORD`, or `off` to keep it for later")
                .note("\"WRONGPASS invalid username-password pair or user is disabled.\""),
        );
    }
    let span = deployment
        .spec
        .users
        .get(name)
        .and_then(|spec| spec.rules.as_ref())
        .map_or(user.name.span, |rules| rules.span);
    if permissions.all_selectors().all(AclSelector::has_no_commands)
        && !may_run_module_commands(deployment, user)
    {
        return Some(
            Diagnostic::new(RULE, span, format!("`{name}` cannot run any command"))
                .help("allow some in its rules, such as `+@read +@write -@dangerous`")
                .note("it can log in, but every command is refused (\"NOPERM …\")"),
        );
    }
    if lacks_keys(permissions) {
        return Some(
            Diagnostic::new(
                RULE,
                span,
                format!("`{name}` cannot use any key: its rules have no key pattern"),
            )
            .help("add the keys it needs, such as `~session:*`, or `~*` for all")
            .note("every command that takes a key is refused (\"NOPERM …\")"),
        );
    }
    None
}

/// The catalog lacks the commands of modules, so permissions do not show them.
fn may_run_module_commands(deployment: &Deployment, user: &User) -> bool {
    let may_have_modules = deployment.target.build.modules != Modules::NONE || deployment.managed.is_some();
    may_have_modules
        && user.rules.iter().any(|rule| {
            matches!(rule.value, AclRule::Command { allow: true, .. } | AclRule::Category { allow: true, .. })
        })
}

/// Whether a user may run commands that take keys, but has no key pattern. A user who may run `INFO` is assumed to be
/// for monitoring, and needs no keys.
fn lacks_keys(permissions: &Permissions) -> bool {
    // All commands of these categories take a key.
    const DATA_CATEGORIES: [&str; 8] =
        ["string", "hash", "list", "set", "sortedset", "stream", "bitmap", "hyperloglog"];
    let has_keys = permissions.all_selectors().any(|selector| selector.all_keys || !selector.keys.is_empty());
    if has_keys || permissions.allows("info", None) {
        return false;
    }
    permissions
        .all_selectors()
        .flat_map(AclSelector::commands)
        .filter_map(|command| command.revisions.last())
        .any(|facts| facts.categories.iter().any(|category| DATA_CATEGORIES.contains(category)))
}

#[cfg(test)]
mod tests {
    use crate::testing::{diagnose, rule_names, standalone_spec};

    fn spec(version: &str, user: &str) -> String {
        standalone_spec("redis", version, &format!("[redis.s.users.app]\n{user}"))
    }

    fn title(user: &str) -> Option<String> {
        let found = diagnose(&spec("7.2", user));
        assert!(found.len() < 2, "{user}: {found:?}");
        found.into_iter().next().map(|diagnostic| diagnostic.title)
    }

    const PASSWORD: &str = "passwords = { env = \"P\" }\n";

    #[test]
    fn users_who_cannot_log_in() {
        assert_eq!(title("rules = \"~* +get\"").unwrap(), "`app` cannot log in: it has no password");
        assert_eq!(title("rules = \"~* +get\"\nenabled = false"), None);
        assert_eq!(title("rules = \"off ~* +get\""), None);
        let hash = "0123456789abcdef".repeat(4);
        assert_eq!(title(&format!("rules = \"#{hash} ~* +get\"")), None);
        let reset = title(&format!("{PASSWORD}rules = \"reset ~* +get\""));
        assert!(reset.unwrap().contains("`reset`"));
        assert_eq!(title(&format!("{PASSWORD}rules = \"reset on ~* +get\"")), None);
    }

    #[test]
    fn users_without_commands_or_keys_are_reported() {
        assert_eq!(title(PASSWORD).unwrap(), "`app` cannot run any command");
        assert_eq!(title(&format!("{PASSWORD}rules = \"~*\"")).unwrap(), "`app` cannot run any command");
        assert!(title(&format!("{PASSWORD}rules = \"+get\"")).unwrap().contains("no key pattern"));
        assert!(
            title(&format!("{PASSWORD}rules = \"+@all -@dangerous\"")).unwrap().contains("no key pattern")
        );
        // `undone-rule` reports this one instead: "`app` does not have …".
        assert_eq!(
            title(&format!("{PASSWORD}rules = \"~* +get -@all\"")).unwrap().split(' ').nth(1),
            Some("does")
        );
        for valid in ["+ping", "+info +config|get +slowlog", "+@all", "+@connection", "~a +get", "(~a +get)"]
        {
            assert_eq!(title(&format!("{PASSWORD}rules = \"{valid}\"")), None, "{valid}");
        }
    }

    #[test]
    fn unreadable_values_are_reported_once() {
        for broken in [
            "passwords = \"pw\"\nrules = \"~* +get\"",
            "passwords = { env = \"P\" }\nrules = 3",
            "passwords = 3",
            "rules = \"+nope\"",
        ] {
            assert_eq!(rule_names(&spec("7.2", broken)).len(), 1, "{broken}");
        }
    }
}
