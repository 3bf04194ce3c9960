//! The rule `undone-rule`.

use std::collections::BTreeMap;

use super::peers_lack_rights::is_reported;
use crate::check::access::{format_acl_rule, has_invalid_auth_settings, short_list};
use crate::check::rule;
use crate::diagnostic::{At, Diagnostic, Diagnostics, Span};
use crate::model::{Deployment, Model, User};
use crate::servers::catalog::acl;
use crate::servers::text::acl::AclRule;

rule!("undone-rule", group: Acl, level: Warning, enabled: ByDefault, needs: Settings);

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in model.deployments.iter().filter(|deployment| !has_invalid_auth_settings(deployment)) {
        for user in deployment.users.iter().filter(|user| user.derived.is_none() && user.complete) {
            findings.append(undone_by_order(model, deployment, user));
            findings.extend(needless_nopass(deployment, user));
            findings.extend(two_states(deployment, user));
        }
    }
}

/// One finding for each rule that reverses others.
fn undone_by_order(model: &Model, deployment: &Deployment, user: &User) -> Diagnostics {
    let mut by: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for at in 0..user.rules.len() {
        let undoing = undoes(deployment, user, at);
        if let Some(undoing) =
            undoing.filter(|_| !is_reported(model, deployment, user, &user.rules[at].value))
        {
            by.entry(undoing).or_default().push(at);
        }
    }
    by.into_iter().filter_map(|(undoing, undone)| finding(deployment, user, undoing, &undone)).collect()
}

/// The later rule that reverses a rule.
pub(super) fn undoes(deployment: &Deployment, user: &User, at: usize) -> Option<usize> {
    let rule = &user.rules[at].value;
    let later = || user.rules.iter().enumerate().skip(at + 1);
    let last = |speaks: &dyn Fn(&AclRule) -> bool| {
        later().filter(|(_, other)| speaks(&other.value)).last().map(|(at, other)| (at, &other.value))
    };
    match rule {
        AclRule::Command { allow, name, sub } => {
            let (at, by) = last(&|other| covers(deployment, other, name, sub.as_deref()))?;
            (grants(by) != *allow).then_some(at)
        }
        AclRule::AllCommands | AclRule::Category { allow: true, .. } => {
            let (at, by) = last(&|other| match (rule, other) {
                (_, AclRule::AllCommands | AclRule::NoCommands | AclRule::Reset) => true,
                (AclRule::Category { name, .. }, AclRule::Category { name: other, .. }) => name == other,
                _ => false,
            })?;
            (!grants(by)).then_some(at)
        }
        // A later rule allows commands of a forbidden category again.
        AclRule::Category { allow: false, name } => later()
            .rfind(|(_, other)| match &other.value {
                AclRule::AllCommands => true,
                AclRule::Category { allow: true, .. } => {
                    !allowed_again(deployment, user, name, &other.value).is_empty()
                }
                _ => false,
            })
            .map(|(at, _)| at)
            .filter(|at| !forbidden_again(user, *at, name)),
        AclRule::KeyPattern { .. } => {
            let (at, _) =
                last(&|other| matches!(other, AclRule::AllKeys | AclRule::ResetKeys | AclRule::Reset))?;
            Some(at)
        }
        AclRule::AllKeys => {
            let (at, by) =
                last(&|other| matches!(other, AclRule::AllKeys | AclRule::ResetKeys | AclRule::Reset))?;
            (*by != AclRule::AllKeys).then_some(at)
        }
        AclRule::Channel(_) => {
            let (at, _) = last(&|other| {
                matches!(other, AclRule::AllChannels | AclRule::ResetChannels | AclRule::Reset)
            })?;
            Some(at)
        }
        AclRule::AllChannels => {
            let (at, by) = last(&|other| {
                matches!(other, AclRule::AllChannels | AclRule::ResetChannels | AclRule::Reset)
            })?;
            (*by != AclRule::AllChannels).then_some(at)
        }
        AclRule::Selector(_) => {
            last(&|other| matches!(other, AclRule::ClearSelectors | AclRule::Reset)).map(|(at, _)| at)
        }
        _ => None,
    }
}

/// Whether a rule after another one forbids the category, or everything, again.
fn forbidden_again(user: &User, at: usize, category: &str) -> bool {
    user.rules.iter().skip(at + 1).any(|rule| match &rule.value {
        AclRule::NoCommands | AclRule::Reset => true,
        AclRule::Category { allow: false, name } => name == category,
        _ => false,
    })
}

/// The commands of a forbidden category that a later rule allows, as far as the user has them.
fn allowed_again(deployment: &Deployment, user: &User, forbidden: &str, by: &AclRule) -> Vec<String> {
    let target = deployment.target;
    let rights = deployment.rights(user);
    let in_both = |command: &&'static acl::Command| {
        let Some(facts) = command.at(target.versions.first) else { return false };
        let granted = match by {
            AclRule::Category { name, .. } => facts.categories.contains(&name.as_str()),
            _ => true,
        };
        granted && facts.categories.contains(&forbidden)
    };
    let named = |command: &acl::Command| {
        user.rules.iter().any(|rule| match &rule.value {
            AclRule::Command { name, sub, .. } => {
                let full = sub.as_ref().map_or_else(|| name.clone(), |sub| format!("{name}|{sub}"));
                full == command.name
            }
            _ => false,
        })
    };
    let commands = acl::commands(target).iter().filter(in_both).filter(|command| !named(command));
    let has = |command: &&acl::Command| {
        let (name, sub) = match command.name.split_once('|') {
            Some((name, sub)) => (name, Some(sub)),
            None => (command.name, None),
        };
        rights.root.may(name, sub)
    };
    commands.filter(has).map(|command| command.name.to_owned()).collect()
}

/// Whether a rule applies to a whole command or subcommand.
fn covers(deployment: &Deployment, rule: &AclRule, name: &str, sub: Option<&str>) -> bool {
    let target = deployment.target;
    match rule {
        AclRule::AllCommands | AclRule::NoCommands | AclRule::Reset => true,
        AclRule::Command { name: other, sub: other_sub, .. } => {
            name == other && (other_sub.is_none() || other_sub.as_deref() == sub)
        }
        AclRule::Category { name: category, .. } => {
            let holds = |command: &acl::Command| {
                let facts = command.at(target.versions.first);
                facts.is_some_and(|facts| facts.categories.contains(&category.as_str()))
            };
            let itself = acl::command(target, name, sub).is_some_and(holds);
            // The category of a container command itself does not matter: clients run its subcommands.
            let mut subs = acl::subcommands(target, name, target.versions.first)
                .filter(|sub| !sub.name.ends_with("|help"))
                .peekable();
            itself || (sub.is_none() && subs.peek().is_some() && subs.all(holds))
        }
        _ => false,
    }
}

fn grants(rule: &AclRule) -> bool {
    matches!(
        rule,
        AclRule::AllCommands | AclRule::Command { allow: true, .. } | AclRule::Category { allow: true, .. }
    )
}

fn finding(deployment: &Deployment, user: &User, undoing: usize, undone: &[usize]) -> Option<Diagnostic> {
    let by = &user.rules[undoing];
    let first = &user.rules[*undone.first()?];
    let names: Vec<String> = undone.iter().map(|at| format_acl_rule(&user.rules[*at].value)).collect();
    let (name, what, word) = (&user.name.value, short_list(&names), format_acl_rule(&by.value));
    let them = if names.len() == 1 { "it" } else { "them" };
    let after = format!("write {what} after `{word}`, or remove {them}");
    let (title, help) = match (&first.value, &by.value) {
        (AclRule::Category { allow: false, name: category }, granting) if grants(granting) => {
            let again = allowed_again(deployment, user, category, granting);
            let title = format!(
                "`{name}` can run {} despite {what}, because `{word}` comes later",
                short_list(&again)
            );
            (title, after)
        }
        (AclRule::Command { allow: false, .. }, _) => {
            (format!("`{name}` can run what {what} forbids, because `{word}` comes later"), after)
        }
        (AclRule::KeyPattern { .. }, AclRule::AllKeys) => {
            let help = format!("remove `{word}`, or remove {what} to allow all keys");
            (format!("`{name}` is not limited to {what}: `{word}` allows all keys"), help)
        }
        (AclRule::Channel(_), AclRule::AllChannels) => {
            let help = format!("remove `{word}`, or remove {what} to allow all channels");
            (format!("`{name}` is not limited to {what}: `{word}` allows all channels"), help)
        }
        (
            _,
            AclRule::Reset
            | AclRule::NoCommands
            | AclRule::ResetKeys
            | AclRule::ResetChannels
            | AclRule::ClearSelectors,
        ) => {
            let title = format!("`{name}` does not have {what}: `{word}` revokes {them}");
            (title, format!("write `{word}` first, or remove it"))
        }
        _ => (format!("`{name}` does not have {what}: `{word}` revokes {them}"), after),
    };
    let mut finding = Diagnostic::new(RULE, first.span, title);
    // In a text with escapes, both spans are the whole text.
    if by.span != first.span {
        finding = finding.related(by.span, "this comes later and wins");
    }
    Some(finding.help(help).note("servers read rules from left to right").of(&deployment.name))
}

/// `nopass` of a user with passwords.
fn needless_nopass(deployment: &Deployment, user: &User) -> Option<Diagnostic> {
    let nopass = user.rules.iter().rfind(|rule| rule.value == AclRule::NoPass)?;
    let password = user.passwords.first()?;
    if !deployment.rights(user).free {
        return None;
    }
    let name = &user.name.value;
    let title = format!("`nopass` of `{name}` has no effect: the user has a password");
    Some(
        Diagnostic::new(RULE, nopass.span, title)
            .related(password.span, "the password")
            .help("remove `nopass`, or remove `passwords` if anyone may log in as this user")
            .note("a password after `nopass` cancels it")
            .of(&deployment.name),
    )
}

/// An `on` or `off` in the rules that contradicts `enabled`.
fn two_states(deployment: &Deployment, user: &User) -> Option<Diagnostic> {
    let declared: At<bool> = deployment.spec.users.get(&user.name)?.enabled?;
    let is_state = |rule: &&At<AclRule>| matches!(rule.value, AclRule::On | AclRule::Off);
    let state = user.rules.iter().skip(1).rfind(is_state)?;
    if deployment.rights(user).enabled == declared.value {
        return None;
    }
    let (name, word) = (&user.name.value, format_acl_rule(&state.value));
    let becomes = if declared.value { "off" } else { "on" };
    let title =
        format!("`{name}` is {becomes} although `enabled = {}`: `{word}` in its rules wins", declared.value);
    let place: Span = state.span;
    Some(
        Diagnostic::new(RULE, place, title)
            .related(declared.span, "declared here")
            .help(format!("remove `{word}` from the rules"))
            .of(&deployment.name),
    )
}

#[cfg(test)]
mod tests {
    use crate::testing::diagnose;

    fn titles(version: &str, user: &str) -> Vec<String> {
        let spec = format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
             [redis.s]\nversion = \"{version}\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n\
             [redis.s.lints]\nrights-beyond-keys = \"allow\"\nmute-subscriber = \"allow\"\npowerless-user = \"allow\"\nopen-user = \"allow\"\n\
             unused-lint-level = \"allow\"\n\
             [redis.s.users.app]\n{user}\n"
        );
        diagnose(&spec)
            .into_iter()
            .map(|finding| {
                assert_eq!(finding.rule.name, "undone-rule", "{user}: {}", finding.title);
                finding.title
            })
            .collect()
    }

    fn rules(version: &str, rules: &str) -> Vec<String> {
        titles(version, &format!("passwords = {{ env = \"P\" }}\nrules = \"{rules}\""))
    }

    #[test]
    fn the_usual_orders_are_silent() {
        for version in ["6.0", "6.2", "7.2", "8.0"] {
            for sound in [
                "~a:* +@read +@write -@dangerous",
                "~a:* +@read +@write -@dangerous +info +client|list",
                "~* +@all -flushall -flushdb",
                "~* -@all +get +set",
                "resetkeys ~a:* nocommands +get",
                "~* +@all -config +config|get",
                "reset on ~a:* +get",
                "~* +@all -@dangerous +@admin -@dangerous",
                "~* +get +@read",
            ] {
                assert_eq!(rules(version, sound), [""; 0], "{version} {sound}");
            }
        }
        assert_eq!(rules("7.2", "resetchannels &a:* +subscribe"), [""; 0]);
    }

    #[test]
    fn revoked_rights_are_reported() {
        for version in ["6.0", "6.2", "7.0", "8.0"] {
            assert_eq!(
                rules(version, "~* +info -@dangerous"),
                ["`app` does not have `+info`: `-@dangerous` revokes it"]
            );
            assert_eq!(
                rules(version, "~* +get +@read -@all +ping"),
                ["`app` does not have `+get` and `+@read`: `-@all` revokes them"]
            );
            assert_eq!(
                rules(version, "~a ~b resetkeys ~c +get"),
                ["`app` does not have `~a` and `~b`: `resetkeys` revokes them"]
            );
        }
        // All of its subcommands but HELP are gone.
        assert_eq!(rules("7.2", "~* +config -@dangerous").len(), 1);
        assert_eq!(rules("7.2", "~* +client -@dangerous").len(), 0);
        assert_eq!(rules("7.2", "~* +config|get -config").len(), 1);
    }

    #[test]
    fn commands_that_are_allowed_again_are_reported() {
        let again = rules("7.2", "~* -@dangerous +@write");
        assert_eq!(
            again,
            ["`app` can run `flushall`, `flushdb`, `migrate` and 5 more despite `-@dangerous`, because \
              `+@write` comes later"]
        );
        assert_eq!(
            rules("7.2", "~* -flushall +@all"),
            ["`app` can run what `-flushall` forbids, because `+@all` comes later"]
        );
        assert_eq!(rules("7.2", "~* -@dangerous +@all").len(), 1);
        assert_eq!(rules("7.2", "~* -@dangerous +@hash"), [""; 0]);
    }

    #[test]
    fn limits_that_limit_nothing() {
        assert_eq!(
            rules("7.2", "~a:* allkeys +get"),
            ["`app` is not limited to `~a:*`: `~*` allows all keys"]
        );
        assert_eq!(rules("7.2", "~a &b allchannels +get").len(), 1);
        assert_eq!(rules("7.2", "~a (~b +set) clearselectors +get").len(), 1);
    }

    #[test]
    fn states_and_passwords() {
        assert_eq!(rules("7.2", "nopass ~* +get").len(), 1);
        assert_eq!(titles("7.2", "rules = \"nopass ~* +get\""), [""; 0]);
        assert_eq!(
            titles("7.2", "enabled = false\npasswords = { env = \"P\" }\nrules = \"on ~* +get\""),
            ["`app` is on although `enabled = false`: `on` in its rules wins"]
        );
        assert_eq!(titles("7.2", "passwords = { env = \"P\" }\nrules = \"off ~* +get\""), [""; 0]);
    }

    #[test]
    fn broken_rules_are_reported_once() {
        let spec = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"127.0.0.1\" }\n\
             [redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n\
             users.app = { passwords = { env = \"P\" }, rules = \"+info -@dangerous +nope\" }\n";
        let codes: Vec<_> = diagnose(spec).iter().map(|finding| finding.rule.name).collect();
        assert_eq!(codes, ["invalid-acl"]);
    }
}
