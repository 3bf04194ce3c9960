//! Detects ACL rules that a later rule cancels, such as `+info` before `-@dangerous`.
//!
//! A server applies a user's ACL rules from left to right. A later rule *overrides* an earlier one if it covers the
//! same commands, keys or channels, and *cancels* it if it also changes the outcome. The file also reports a `nopass`
//! that a password cancels, and an `on` or `off` that contradicts the spec's `enabled`.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Spanned};
use cachewright_model::{Deployment, Model, ServerSet, User};
use cachewright_servers::catalog::acl;
use cachewright_servers::text::acl::AclRule;

use super::peers_lack_permissions::{PeerLogin, peer_logins};
use crate::access::{abbreviated_quoted_list, format_acl_rule, handwritten_users, has_invalid_users};
use crate::{Context, checks, rule};

rule!("overridden-acl-rule", group: Acl, level: Warning, enabled: ByDefault, needs: Users);
checks!(Fleet(check), Spec(check_spec));

fn check(cx: &Context<'_>) {
    let logins = peer_logins(cx.fleet);
    for set in cx.fleet.servers_and_sentinels().filter(|set| !has_invalid_users(set)) {
        for user in handwritten_users(set) {
            cx.report_all(check_order(cx, &logins, set, user));
            cx.report_all(check_nopass(cx, set, user));
        }
    }
}

fn check_spec(cx: &Context<'_>, model: &Model) {
    for deployment in model.servers().filter(|deployment| !has_invalid_users(deployment)) {
        cx.report_all(
            handwritten_users(deployment).filter_map(|user| check_enabled_conflict(cx, deployment, user)),
        );
    }
}

/// Reports one finding for each ACL rule that cancels earlier ACL rules of the user.
fn check_order(cx: &Context<'_>, logins: &[PeerLogin<'_>], set: &ServerSet, user: &User) -> Diagnostics {
    // For the index of each cancelling rule, the indexes of the rules that it cancels.
    let mut cancelled_by: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (index, rule) in user.rules.iter().enumerate() {
        // What keyspaces need is left to `uncovered-keyspace`.
        if user.keyspace_spans.contains(&rule.span) {
            continue;
        }
        let Some(cancelling) = cancelling_rule(set, user, index) else { continue };
        // `peers-lack-permissions` reports a revoked command that a replica or a sentinel needs.
        if !logins.iter().any(|login| login.needs_revoked(set, user, &rule.value)) {
            cancelled_by.entry(cancelling).or_default().push(index);
        }
    }
    cancelled_by
        .into_iter()
        .filter_map(|(cancelling, cancelled)| diagnostic(cx, set, user, cancelling, &cancelled))
        .collect()
}

/// The index of the later rule that cancels the rule at `index`.
pub(super) fn cancelling_rule(set: &ServerSet, user: &User, index: usize) -> Option<usize> {
    let rule = &user.rules[index].value;
    // `library = "client"` is meant to be adjusted, as with `-@write`. Only dangerous commands come back by mistake.
    let is_dangerous = matches!(rule, AclRule::Category { name, .. } if name == "dangerous");
    if user.general_library_span == Some(user.rules[index].span) && !is_dangerous {
        return None;
    }
    // Servers read rules from left to right, so only the last one that applies counts.
    let (last_index, last) = user
        .rules
        .iter()
        .enumerate()
        .skip(index + 1)
        .rfind(|(_, later)| overrides(set, user, &later.value, rule))?;

    // A later rule that says the same cancels nothing.
    let is_cancelled = match rule {
        AclRule::Command { allow, .. } => is_granting_rule(last) != *allow,
        AclRule::AllCommands | AclRule::Category { allow: true, .. } => !is_granting_rule(last),
        AclRule::Category { allow: false, name } => !is_forbidden_again(user, last_index, name),
        AclRule::AllKeys | AclRule::AllChannels => last.value != *rule,
        _ => true,
    };
    is_cancelled.then_some(last_index)
}

/// Whether `later` decides anew about what `earlier` allows or forbids.
fn overrides(set: &ServerSet, user: &User, later: &AclRule, earlier: &AclRule) -> bool {
    let covers_all_commands = matches!(later, AclRule::AllCommands | AclRule::NoCommands | AclRule::Reset);
    match earlier {
        AclRule::Command { name, sub, .. } => rule_covers_command(set, later, name, sub.as_deref()),
        AclRule::AllCommands => covers_all_commands,
        AclRule::Category { allow: true, name } => {
            covers_all_commands || matches!(later, AclRule::Category { name: other, .. } if other == name)
        }
        // A later rule allows commands of a forbidden category again.
        AclRule::Category { allow: false, name } => match later {
            AclRule::AllCommands => true,
            AclRule::Category { allow: true, .. } => {
                !commands_allowed_again(set, user, name, later).is_empty()
            }
            _ => false,
        },
        AclRule::KeyPattern { .. } | AclRule::AllKeys => {
            matches!(later, AclRule::AllKeys | AclRule::ResetKeys | AclRule::Reset)
        }
        AclRule::Channel(_) | AclRule::AllChannels => {
            matches!(later, AclRule::AllChannels | AclRule::ResetChannels | AclRule::Reset)
        }
        AclRule::Selector(_) => matches!(later, AclRule::ClearSelectors | AclRule::Reset),
        _ => false,
    }
}

/// Whether a rule after `index` forbids the category, or everything, again.
fn is_forbidden_again(user: &User, index: usize, category: &str) -> bool {
    user.rules.iter().skip(index + 1).any(|rule| match &rule.value {
        AclRule::NoCommands | AclRule::Reset => true,
        AclRule::Category { allow: false, name } => name == category,
        _ => false,
    })
}

/// The commands of the category `forbidden` that `later_rule` allows, if the user still has them after all rules.
/// Leaves out commands that a rule names, because those are deliberate.
fn commands_allowed_again(
    set: &ServerSet,
    user: &User,
    forbidden: &str,
    later_rule: &AclRule,
) -> Vec<String> {
    let target = set.target;
    let permissions = user.permissions();
    let mut commands = Vec::new();
    for command in acl::commands(target) {
        let Some(facts) = command.at(target.versions.first) else { continue };
        let is_granted_later = match later_rule {
            AclRule::Category { name, .. } => facts.categories.contains(&name.as_str()),
            _ => true,
        };
        if !is_granted_later || !facts.categories.contains(&forbidden) || has_rule_naming(user, command.name)
        {
            continue;
        }
        let is_allowed = match command.name.split_once('|') {
            Some((name, sub)) => permissions.root.allows(name, Some(sub)),
            None => permissions.root.allows(command.name, None),
        };
        if is_allowed {
            commands.push(command.name.to_owned());
        }
    }
    commands
}

/// Whether one of the user's rules names a command, such as `get` or `config|set`.
fn has_rule_naming(user: &User, command: &str) -> bool {
    user.rules.iter().any(|rule| match &rule.value {
        AclRule::Command { name, sub: Some(sub), .. } => format!("{name}|{sub}") == command,
        AclRule::Command { name, sub: None, .. } => name == command,
        _ => false,
    })
}

/// Whether a rule applies to a whole command or subcommand.
fn rule_covers_command(set: &ServerSet, rule: &AclRule, name: &str, sub: Option<&str>) -> bool {
    let target = set.target;
    match rule {
        AclRule::AllCommands | AclRule::NoCommands | AclRule::Reset => true,
        AclRule::Command { name: other, sub: other_sub, .. } => {
            name == other && (other_sub.is_none() || other_sub.as_deref() == sub)
        }
        AclRule::Category { name: category, .. } => {
            let in_category = |command: &acl::CatalogCommand| {
                let facts = command.at(target.versions.first);
                facts.is_some_and(|facts| facts.categories.contains(&category.as_str()))
            };
            let is_itself_in_category = acl::command(target, name, sub).is_some_and(in_category);
            // The category of a container command itself does not matter: clients run its subcommands.
            // So a category covers `CONFIG` if it has all of its subcommands, apart from the harmless `HELP`.
            let mut subs = acl::subcommands(target, name, target.versions.first)
                .filter(|sub| !sub.name.ends_with("|help"))
                .peekable();
            is_itself_in_category || (sub.is_none() && subs.peek().is_some() && subs.all(in_category))
        }
        _ => false,
    }
}

fn is_granting_rule(rule: &AclRule) -> bool {
    matches!(
        rule,
        AclRule::AllCommands | AclRule::Command { allow: true, .. } | AclRule::Category { allow: true, .. }
    )
}

/// The finding for one rule that cancels others. `cancelling` and `cancelled` are indexes into the user's rules. The
/// first cancelled rule decides the wording.
fn diagnostic(
    cx: &Context<'_>,
    set: &ServerSet,
    user: &User,
    cancelling: usize,
    cancelled: &[usize],
) -> Option<Diagnostic> {
    let later_rule = &user.rules[cancelling];
    let first = &user.rules[*cancelled.first()?];
    let names: Vec<String> =
        cancelled.iter().map(|index| format_acl_rule(&user.rules[*index].value)).collect();
    let name = &user.name.value;
    let cancelled_text = abbreviated_quoted_list(&names);
    let rule_text = format_acl_rule(&later_rule.value);
    let pronoun = if names.len() == 1 { "it" } else { "them" };
    let reorder_help = format!("write {cancelled_text} after `{rule_text}`, or remove {pronoun}");
    let (title, help) = match (&first.value, &later_rule.value) {
        (AclRule::Category { allow: false, name: category }, granting) if is_granting_rule(granting) => {
            let regranted_commands = commands_allowed_again(set, user, category, granting);
            let title = format!(
                "`{name}` can run {} despite {cancelled_text}, because `{rule_text}` comes later",
                abbreviated_quoted_list(&regranted_commands)
            );
            (title, reorder_help)
        }
        (AclRule::Command { allow: false, .. }, _) => (
            format!("`{name}` can run what {cancelled_text} forbids, because `{rule_text}` comes later"),
            reorder_help,
        ),
        (AclRule::KeyPattern { .. }, AclRule::AllKeys) => {
            let help = format!("remove `{rule_text}`, or remove {cancelled_text} to allow all keys");
            (format!("`{name}` is not limited to {cancelled_text}: `{rule_text}` allows all keys"), help)
        }
        (AclRule::Channel(_), AclRule::AllChannels) => {
            let help = format!("remove `{rule_text}`, or remove {cancelled_text} to allow all channels");
            (format!("`{name}` is not limited to {cancelled_text}: `{rule_text}` allows all channels"), help)
        }
        (
            _,
            AclRule::Reset
            | AclRule::NoCommands
            | AclRule::ResetKeys
            | AclRule::ResetChannels
            | AclRule::ClearSelectors,
        ) => {
            let title = format!("`{name}` does not have {cancelled_text}: `{rule_text}` revokes {pronoun}");
            (title, format!("write `{rule_text}` first, or remove it"))
        }
        _ => (
            format!("`{name}` does not have {cancelled_text}: `{rule_text}` revokes {pronoun}"),
            reorder_help,
        ),
    };
    let mut diagnostic = cx.finding(first.span, title);
    // If the TOML string contains escapes, both spans cover the whole string, and a second label would not help.
    if later_rule.span != first.span {
        diagnostic = diagnostic.related(later_rule.span, "this comes later and wins");
    }
    Some(diagnostic.help(help).note("servers read rules from left to right").owned_by(&set.name))
}

/// Reports a `nopass` that has no effect because the user also has passwords.
fn check_nopass(cx: &Context<'_>, set: &ServerSet, user: &User) -> Option<Diagnostic> {
    let nopass = user.rules.iter().rfind(|rule| rule.value == AclRule::NoPass)?;
    let password = user.passwords.first()?;
    // The permissions of the user include the effect of the password, so only its rules show the conflict.
    let decides = |rule: &&AclRule| {
        matches!(rule, AclRule::NoPass | AclRule::ResetPass | AclRule::Reset | AclRule::AddHash(_))
    };
    if user.plain_rules().rfind(decides) != Some(&AclRule::NoPass) {
        return None;
    }
    let name = &user.name.value;
    let title = format!("`nopass` of `{name}` has no effect: the user has a password");
    Some(
        cx.finding(nopass.span, title)
            .related(password.span, "the password")
            .help("remove `nopass`, or remove the passwords if anyone may log in as this user")
            .note("a password after `nopass` cancels it")
            .owned_by(&set.name),
    )
}

/// Reports an `on` or `off` in a user's ACL rules that contradicts its `enabled` key in the spec.
fn check_enabled_conflict(cx: &Context<'_>, set: &Deployment, user: &User) -> Option<Diagnostic> {
    let declared: Spanned<bool> = set.spec.users.get(&user.name)?.enabled?;
    // The first rule is the `on` or `off` that cachewright derives from `enabled`.
    let state = user.rules.iter().skip(1).rfind(|rule| matches!(rule.value, AclRule::On | AclRule::Off))?;
    if user.permissions().enabled == declared.value {
        return None;
    }
    let name = &user.name.value;
    let rule_text = format_acl_rule(&state.value);
    let becomes = if declared.value { "off" } else { "on" };
    let title = format!(
        "`{name}` is {becomes} although `enabled = {}`: `{rule_text}` in its rules wins",
        declared.value
    );
    Some(
        cx.finding(state.span, title)
            .related(declared.span, "declared here")
            .help(format!("remove `{rule_text}` from the rules"))
            .owned_by(&set.name),
    )
}

#[cfg(test)]
mod tests {
    use crate::testing::diagnose;

    /// The titles of the findings for a user with these lines in its table. Other rules about users are silenced.
    fn titles(version: &str, user: &str) -> Vec<String> {
        let spec = format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
             [redis.s]\nversion = \"{version}\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n\
             [redis.s.lints]\npermissions-beyond-keys = \"allow\"\nno-channel-access = \"allow\"\nunusable-user = \"allow\"\nopen-user = \"allow\"\n\
             unused-lint-level = \"allow\"\n\
             [redis.s.users.app]\n{user}\n"
        );
        diagnose(&spec)
            .into_iter()
            .map(|diagnostic| {
                assert_eq!(diagnostic.rule.name, "overridden-acl-rule", "{user}: {}", diagnostic.title);
                diagnostic.title
            })
            .collect()
    }

    fn rules(version: &str, rules: &str) -> Vec<String> {
        titles(version, &format!("password = {{ env = \"P\" }}\nrules = \"{rules}\""))
    }

    #[test]
    fn common_rule_orders_are_not_reported() {
        for version in ["6.0", "6.2", "7.2", "8.0"] {
            for valid in [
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
                assert_eq!(rules(version, valid), [""; 0], "{version} {valid}");
            }
        }
        assert_eq!(rules("7.2", "resetchannels &a:* +subscribe"), [""; 0]);
    }

    #[test]
    fn revoked_permissions_are_reported() {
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
        // `-@dangerous` revokes every subcommand of `CONFIG` except `HELP`, but only some of `CLIENT`.
        assert_eq!(rules("7.2", "~* +config -@dangerous").len(), 1);
        assert_eq!(rules("7.2", "~* +client -@dangerous").len(), 0);
        assert_eq!(rules("7.2", "~* +config|get -config").len(), 1);
    }

    #[test]
    fn commands_that_are_allowed_again_are_reported() {
        let regranted_commands = rules("7.2", "~* -@dangerous +@write");
        assert_eq!(
            regranted_commands,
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
    fn cancelled_patterns_and_selectors_are_reported() {
        assert_eq!(
            rules("7.2", "~a:* allkeys +get"),
            ["`app` is not limited to `~a:*`: `~*` allows all keys"]
        );
        assert_eq!(rules("7.2", "~a &b allchannels +get").len(), 1);
        assert_eq!(rules("7.2", "~a (~b +set) clearselectors +get").len(), 1);
    }

    #[test]
    fn rules_that_contradict_enabled_or_passwords_are_reported() {
        assert_eq!(rules("7.2", "nopass ~* +get").len(), 1);
        assert_eq!(titles("7.2", "rules = \"nopass ~* +get\""), [""; 0]);
        assert_eq!(
            titles("7.2", "enabled = false\npassword = { env = \"P\" }\nrules = \"on ~* +get\""),
            ["`app` is on although `enabled = false`: `on` in its rules wins"]
        );
        assert_eq!(titles("7.2", "password = { env = \"P\" }\nrules = \"off ~* +get\""), [""; 0]);
    }

    #[test]
    fn broken_rules_are_reported_once() {
        let spec = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"127.0.0.1\" }\n\
             [redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n\
             users.app = { password = { env = \"P\" }, rules = \"+info -@dangerous +nope\" }\n";
        let names: Vec<_> = diagnose(spec).iter().map(|diagnostic| diagnostic.rule.name).collect();
        assert_eq!(names, ["invalid-acl"]);
    }
}
