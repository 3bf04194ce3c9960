//! The rule `powerless-user`.

use super::undone_rule::undoes;
use crate::check::access::{has_invalid_auth_settings, password_syntax};
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, Span};
use crate::model::users::{Access, Rights};
use crate::model::{Deployment, Model, User};
use crate::servers::text::acl::AclRule;

rule!("powerless-user", group: Acl, level: Warning, enabled: ByDefault, needs: Settings);

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in model.deployments.iter().filter(|deployment| !has_invalid_auth_settings(deployment)) {
        let declared = deployment.users.iter().filter(|user| user.derived.is_none() && user.complete);
        findings.extend(declared.filter_map(|user| powerless(model, deployment, user)));
    }
}

fn powerless(model: &Model, deployment: &Deployment, user: &User) -> Option<Diagnostic> {
    let rights = deployment.rights(user);
    let name = &user.name.value;
    // `undone-rule` reports rights that a later rule revokes.
    let undone = (0..user.rules.len()).any(|at| undoes(deployment, user, at).is_some());
    let spec = deployment.spec.users.get(name)?;
    let finding = |place: Span, title: String| Diagnostic::new(RULE, place, title).of(&deployment.name);
    if undone {
        return None;
    }
    if !rights.enabled {
        // `off` is intended, but few know that `reset` also disables a user.
        let reset = user.rules.iter().rfind(|rule| rule.value == AclRule::Reset)?;
        let off = user.rules.iter().any(|rule| rule.value == AclRule::Off);
        return (!off).then(|| {
            finding(reset.span, format!("`{name}` cannot log in: `reset` in its rules disables it"))
                .help("remove `reset`, which has no use in a file, or write `on` after it")
        });
    }
    if !rights.free && !rights.has_hash && user.passwords.is_empty() {
        let off = if model.has_spec { "enabled = false" } else { "off" };
        return Some(
            finding(user.name.span, format!("`{name}` cannot log in: it has no password"))
                .help(format!("add `{}`, or `{off}` to keep it for later", password_syntax(model)))
                .note("\"WRONGPASS invalid username-password pair or user is disabled.\""),
        );
    }
    let place = spec.rules.as_ref().map_or(user.name.span, |rules| rules.span);
    if rights.all().all(Access::has_no_commands) {
        return Some(
            finding(place, format!("`{name}` cannot run any command"))
                .help("allow some in its rules, such as `+@read +@write -@dangerous`")
                .note("it can log in, but every command is refused (\"NOPERM …\")"),
        );
    }
    if lacks_keys(rights) {
        return Some(
            finding(place, format!("`{name}` cannot use any key: its rules have no key pattern"))
                .help("add the keys it needs, such as `~session:*`, or `~*` for all")
                .note("every command that takes a key is refused (\"NOPERM …\")"),
        );
    }
    None
}

/// Whether a user has commands that take keys, but no keys.
fn lacks_keys(rights: &Rights) -> bool {
    // All commands of these categories take a key.
    const DATA: [&str; 8] = ["string", "hash", "list", "set", "sortedset", "stream", "bitmap", "hyperloglog"];
    let has_keys = rights.all().any(|access| access.all_keys || !access.keys.is_empty());
    let on_data = || {
        rights.all().flat_map(Access::commands).any(|command| {
            let facts = command.revisions.last();
            facts.is_some_and(|facts| facts.categories.iter().any(|category| DATA.contains(category)))
        })
    };
    !has_keys && !rights.may("info", None) && on_data()
}

#[cfg(test)]
mod tests {
    use crate::testing::{diagnose, rule_names};

    fn spec(version: &str, user: &str) -> String {
        format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
             [redis.s]\nversion = \"{version}\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n\
             [redis.s.users.app]\n{user}\n"
        )
    }

    fn title(user: &str) -> Option<String> {
        let found = diagnose(&spec("7.2", user));
        assert!(found.len() < 2, "{user}: {found:?}");
        found.into_iter().next().map(|finding| finding.title)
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
    fn no_command_and_no_key() {
        assert_eq!(title(PASSWORD).unwrap(), "`app` cannot run any command");
        assert_eq!(title(&format!("{PASSWORD}rules = \"~*\"")).unwrap(), "`app` cannot run any command");
        assert!(title(&format!("{PASSWORD}rules = \"+get\"")).unwrap().contains("no key pattern"));
        assert!(
            title(&format!("{PASSWORD}rules = \"+@all -@dangerous\"")).unwrap().contains("no key pattern")
        );
        assert_eq!(
            title(&format!("{PASSWORD}rules = \"~* +get -@all\"")).unwrap().split(' ').nth(1),
            Some("does")
        );
        for sound in ["+ping", "+info +config|get +slowlog", "+@all", "+@connection", "~a +get", "(~a +get)"]
        {
            assert_eq!(title(&format!("{PASSWORD}rules = \"{sound}\"")), None, "{sound}");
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
