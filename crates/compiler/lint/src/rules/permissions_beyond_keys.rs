//! Detects an ACL user who is limited to some keys, but may run commands such as `FLUSHALL` that affect all keys.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::access::Power;
use cachewright_model::users::Permissions;
use cachewright_model::{ServerSet, User};
use cachewright_servers::catalog::acl;
use cachewright_servers::text::acl::AclRule;

use crate::access::{abbreviated_quoted_list, end_of_rule, handwritten_users, has_invalid_users};
use crate::{Context, checks, rule};

rule!("permissions-beyond-keys", group: Security, level: Warning, enabled: ByDefault, needs: Settings & Users);
checks!(Servers(check));

/// The groups of commands that affect all keys without naming one, the worst first.
const BEYOND_KEYS: [Power; 6] = [
    Power::WriteAllKeys,
    Power::ChangeUsers,
    Power::ChangeSettings,
    Power::ChangeRoles,
    Power::ReadAllKeys,
    Power::Stop,
];

fn check(cx: &Context<'_>, set: &ServerSet) {
    if has_invalid_users(set) {
        return;
    }
    cx.report_all(handwritten_users(set).filter_map(|user| check_user(cx, set, user)));
}

fn check_user(cx: &Context<'_>, set: &ServerSet, user: &User) -> Option<Diagnostic> {
    let permissions = user.permissions();
    let is_limited_to_key_patterns =
        permissions.all_selectors().all(|selector| !selector.all_keys) && !permissions.root.keys.is_empty();
    if !is_limited_to_key_patterns || !permissions.enabled {
        return None;
    }
    let commands: Vec<String> = BEYOND_KEYS
        .into_iter()
        .flat_map(|power| power.commands().iter().copied())
        .filter(|(name, sub)| permissions.allows(name, *sub) && !has_explicit_rule(set, user, name, *sub))
        .map(|(name, sub)| sub.map_or_else(|| name.to_owned(), |sub| format!("{name}|{sub}")))
        .collect();
    if commands.is_empty() {
        return None;
    }
    let pattern = user.rules.iter().find(|rule| matches!(rule.value, AclRule::KeyPattern { .. }))?;
    let name = &user.name.value;
    let title = format!(
        "`{name}` is limited to `{}`, but can run {}",
        describe_patterns(permissions),
        abbreviated_quoted_list(&commands)
    );
    let mut diagnostic = cx
        .finding(pattern.span, title)
        .label("only limits commands that take keys")
        .help("add `-@dangerous` after the last category in its rules")
        .note("key patterns do not limit commands without a key: these affect all keys");
    // Commands that come later, such as `+role`, stay allowed.
    let category =
        user.rules.iter().rfind(|rule| matches!(rule.value, AclRule::AllCommands | AclRule::Category { .. }));
    if let Some(end) = category.and_then(|rule| end_of_rule(user, rule)) {
        diagnostic = diagnostic.unsafe_fix(end, " -@dangerous");
    }
    Some(diagnostic)
}

/// Whether one of the user's ACL rules names the command, or forbids a category that contains it. Allowing a command by
/// name is deliberate. A command that is forbidden and then allowed again is reported by `overridden-acl-rule`.
fn has_explicit_rule(set: &ServerSet, user: &User, command: &str, sub: Option<&str>) -> bool {
    let target = set.target;
    let facts = acl::command(target, command, sub)
        .or_else(|| acl::command(target, command, None))
        .and_then(|command| command.at(target.versions.first));
    user.rules.iter().any(|rule| match &rule.value {
        AclRule::Command { name, .. } => name == command,
        AclRule::Category { allow: false, name } => {
            facts.is_some_and(|facts| facts.categories.contains(&name.as_str()))
        }
        _ => false,
    })
}

/// The key pattern, or the first of several.
fn describe_patterns(permissions: &Permissions) -> String {
    let first =
        permissions.root.keys.first().map(|(.., pattern)| String::from_utf8_lossy(pattern).into_owned());
    let first = first.unwrap_or_default();
    match permissions.root.keys.len() {
        0 | 1 => first,
        _ => format!("{first} …"),
    }
}

#[cfg(test)]
mod tests {
    use cachewright_diagnostic::Edit;

    use crate::testing::{diagnose, rule_names, standalone_spec};

    fn spec(engine: &str, version: &str, rules: &str) -> String {
        let user = format!("[{engine}.s.users.app]\npassword = {{ env = \"P\" }}\nrules = \"{rules}\"");
        standalone_spec(engine, version, &user)
    }

    #[test]
    fn the_write_category_includes_flushall() {
        let none: [&str; 0] = [];
        for (engine, version) in
            [("redis", "6.0"), ("redis", "6.2"), ("redis", "7.2"), ("redis", "8.0"), ("valkey", "9.1")]
        {
            let check = |rules: &str| {
                rule_names(&spec(engine, version, &format!("{rules} -@transaction -@scripting")))
            };
            assert_eq!(check("~a:* +@write"), ["permissions-beyond-keys"], "{engine} {version}");
            assert_eq!(check("~a:* +@all"), ["permissions-beyond-keys"]);
            for valid in [
                "~a:* +@read",
                "~a:* +@read +@write -@dangerous",
                "~a:* +@all -@dangerous",
                "~* +@all",
                "~* +@write",
                "~a:* +get +flushdb",
                "~a:* +@all -@dangerous +flushall",
                "+info +monitor",
            ] {
                assert_eq!(check(valid), none, "{engine} {version} {valid}");
            }
        }
    }

    #[test]
    fn reversed_rules_are_left_to_overridden_acl_rule() {
        let check = |rules: &str| rule_names(&spec("redis", "7.2", rules));
        assert_eq!(check("~a:* -@dangerous +@read +@write"), ["overridden-acl-rule"]);
        assert_eq!(check("~a:* -flushall -flushdb -swapdb +@write"), ["overridden-acl-rule"]);
    }

    #[test]
    fn the_commands_are_named_and_the_fix_works() {
        let text = spec("redis", "7.2", "~a:* ~b:* +@all");
        let found = &diagnose(&text)[0];
        assert_eq!(
            found.title,
            "`app` is limited to `a:* …`, but can run `flushall`, `flushdb`, `swapdb` and 13 more"
        );
        let fix = found.fix.clone().unwrap();
        let mut fixed = text.clone();
        let [Edit::Replace { span, text: new }] = &fix.edits[..] else { panic!("{fix:?}") };
        fixed.replace_range(span.range(), new);
        assert_eq!(rule_names(&fixed), [""; 0], "{fixed}");
        // A TOML escape makes the span inexact, so no fix is offered.
        assert!(diagnose(&spec("redis", "7.2", "~a +\\u0040all"))[0].fix.is_none());
    }
}
