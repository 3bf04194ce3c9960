//! Detects an ACL user who cannot log in, run any command, or access any key, or who lacks the commands that client
//! libraries send by themselves.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostic, Fact};
use cachewright_model::links::LinkKind;
use cachewright_model::users::{AclSelector, Permissions};
use cachewright_model::{ClientNeed, ServerSet, StatusKey, User};
use cachewright_servers::catalog::Modules;
use cachewright_servers::names::CLUSTER_ENABLED;
use cachewright_servers::text::acl::AclRule;

use super::overridden_acl_rule::cancelling_rule;
use crate::access::{end_of_rule, handwritten_users, has_invalid_users};
use crate::{Context, checks, rule};

rule!("unusable-user", group: Acl, level: Warning, enabled: ByDefault, needs: Settings & Users | Links);
checks!(Fleet(check));

/// A user who may run all of these has whole categories, and not a list that someone made for one application.
const UNRELATED_WRITES: [&str; 5] = ["set", "hset", "lpush", "pfadd", "geoadd"];

fn check(cx: &Context<'_>) {
    if !cx.fleet.knowledge.known.has(Fact::Users) {
        return check_monitored_peers(cx);
    }
    for set in cx.fleet.servers().filter(|set| !has_invalid_users(set)) {
        for user in handwritten_users(set) {
            cx.report_all(check_user(cx, set, user).map(|found| found.owned_by(&set.name)));
        }
    }
}

/// The files of a server do not show that sentinels monitor it. Only the links between several servers do.
fn check_monitored_peers(cx: &Context<'_>) {
    let monitored = cx.fleet.links_where(|kind| matches!(kind, LinkKind::Monitoring(_)));
    let peers: BTreeMap<_, _> =
        monitored.iter().filter_map(|link| link.server.peer()).map(|peer| (peer.name.span, peer)).collect();
    for set in peers.values().map(|peer| &peer.set).filter(|set| !has_invalid_users(set)) {
        let users = handwritten_users(set);
        cx.report_all(users.filter_map(|user| check_client_needs(cx, set, user, &[ClientNeed::Role])));
    }
}

/// Reports the first of these that applies: disabled by `reset`, no password, no commands, no keys, unmet needs.
fn check_user(cx: &Context<'_>, set: &ServerSet, user: &User) -> Option<Diagnostic> {
    let permissions = user.permissions();
    let name = &user.name.value;
    // `overridden-acl-rule` reports permissions that a later rule revokes.
    let undone = (0..user.rules.len()).any(|index| cancelling_rule(set, user, index).is_some());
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
            cx.finding(reset.span, format!("`{name}` cannot log in: `reset` in its rules disables it"))
                .help("remove `reset`, which has no use in a file, or write `on` after it"),
        );
    }
    let takes_certificates = || set.servers().any(|server| server.config.has_certificate_logins());
    if !permissions.nopass && !permissions.has_password && user.passwords.is_empty() && !takes_certificates()
    {
        return Some(
            cx.finding(user.name.span, format!("`{name}` cannot log in: it has no password"))
                .help_for_spec("add `password.env = \"…\"`, or `enabled = false` to keep it for later")
                .help_for_files("add `>PASSWORD`, or `off` to keep it for later")
                .note("\"WRONGPASS invalid username-password pair or user is disabled.\""),
        );
    }
    let span = user.rules_span;
    if permissions.all_selectors().all(AclSelector::has_no_commands) && !may_run_module_commands(set, user) {
        return Some(
            cx.finding(span, format!("`{name}` cannot run any command"))
                .help_for_spec("for an application, add `library = \"client\"`")
                .help_for_files("allow some in its rules, such as `+@all -@dangerous +info +role`")
                .note("it can log in, but every command is refused (\"NOPERM …\")"),
        );
    }
    // A user who may run `INFO` is assumed to be for monitoring, and needs no keys.
    let is_for_monitoring = permissions.allows("info", None) && user.general_library_span.is_none();
    if has_data_commands(permissions) && !has_keys(permissions) && !is_for_monitoring {
        return Some(
            cx.finding(span, format!("`{name}` cannot use any key: its rules have no key pattern"))
                .help("add the keys it needs, such as `~session:*`, or `~*` for all")
                .note("every command that takes a key is refused (\"NOPERM …\")"),
        );
    }
    let in_cluster =
        set.in_cluster() || set.servers().any(|server| server.config.bool_equals(CLUSTER_ENABLED, true));
    let topology = ClientNeed::for_topology(in_cluster, set.is_monitored());
    check_client_needs(cx, set, user, &[topology.as_slice(), &ClientNeed::EVERYWHERE].concat())
}

/// Reports the user of an application if client libraries would fail with it. The fix adds all that it lacks.
fn check_client_needs(
    cx: &Context<'_>,
    set: &ServerSet,
    user: &User,
    needs: &[ClientNeed],
) -> Option<Diagnostic> {
    let permissions = user.permissions();
    if !permissions.enabled || !has_application_keys(permissions) || !has_data_commands(permissions) {
        return None;
    }
    // The fix adds to the rules outside of parentheses, which a script or `WATCH` can only use with their own keys.
    let is_broad = UNRELATED_WRITES.iter().all(|command| permissions.root.allows(command, None));
    let reads_map = ["slots", "shards", "nodes"].iter().any(|sub| permissions.allows("cluster", Some(sub)));
    let mut failures = Vec::new();
    let mut rules = Vec::new();
    for &need in needs {
        let failure = match need {
            ClientNeed::ClusterMap if is_broad || !reads_map => Some("cluster clients cannot find the nodes"),
            ClientNeed::Role => Some("behind Sentinel, Predis and redis-rb cannot connect"),
            ClientNeed::Transactions if is_broad => {
                Some("transactions fail, and a pipeline of redis-py writes and then raises an error")
            }
            ClientNeed::Scripts if is_broad => Some("scripts fail, so a lock can be taken but not released"),
            ClientNeed::Handshake => None,
            _ => continue,
        };
        let missing = missing_rules(set, user, need);
        if !missing.is_empty() {
            failures.extend(failure);
            rules.extend(missing);
        }
    }
    if failures.is_empty() {
        return None;
    }

    let added = rules.join(" ");
    let title = format!("`{}` lacks commands that client libraries send by themselves", user.name.value);
    let mut diagnostic = cx.finding(user.rules_span, title).help(format!(
        "add `{added}` at the end of its rules; if your clients do without one, write it with `-`"
    ));
    if is_broad && user.general_library_span.is_none() {
        diagnostic =
            diagnostic.help_for_spec("or write `library = \"client\"`, and keep only the keys in `rules`");
    }
    if let Some(end) = user.rules.last().and_then(|last| end_of_rule(user, last)) {
        diagnostic = diagnostic.unsafe_fix(end, format!(" {added}"));
    }
    Some(failures.into_iter().fold(diagnostic, Diagnostic::note))
}

/// The rules, such as `+role`, that a user lacks for a need. Empty if one of its commands is denied by name, or its
/// category is: someone has decided that, and `+evalsha` would undo `-eval`.
fn missing_rules(set: &ServerSet, user: &User, need: ClientNeed) -> Vec<String> {
    let mut rules = Vec::new();
    for (command, subcommand) in need.commands(&set.target) {
        let is_denied = user.rules.iter().any(|rule| match &rule.value {
            AclRule::Command { allow: false, name, sub } => {
                name == command && (sub.is_none() || sub.as_deref() == subcommand)
            }
            AclRule::Category { allow: false, name } => {
                matches!(
                    (need, name.as_str()),
                    (ClientNeed::Transactions, "transaction") | (ClientNeed::Scripts, "scripting")
                )
            }
            _ => false,
        });
        if is_denied {
            return Vec::new();
        }
        let is_blocked = set.platform.service().is_some_and(|service| service.blocks(command, subcommand));
        if !is_blocked && !user.permissions().allows(command, subcommand) {
            rules.push(subcommand.map_or_else(|| format!("+{command}"), |sub| format!("+{command}|{sub}")));
        }
    }
    rules
}

/// The catalog lacks the commands of modules, so permissions do not show them.
fn may_run_module_commands(set: &ServerSet, user: &User) -> bool {
    let may_have_modules = set.target.build.modules != Modules::NONE || set.platform.is_managed();
    may_have_modules
        && user.rules.iter().any(|rule| {
            matches!(rule.value, AclRule::Command { allow: true, .. } | AclRule::Category { allow: true, .. })
        })
}

fn has_keys(permissions: &Permissions) -> bool {
    permissions.all_selectors().any(|selector| selector.all_keys || !selector.keys.is_empty())
}

/// The backup job and the exporter only reach the status keys, and use no client library.
fn has_application_keys(permissions: &Permissions) -> bool {
    permissions.all_selectors().any(|selector| {
        selector.all_keys
            || selector.keys.iter().any(|(.., pattern)| pattern != StatusKey::PATTERN.as_bytes())
    })
}

fn has_data_commands(permissions: &Permissions) -> bool {
    // All commands of these categories take a key.
    const DATA_CATEGORIES: [&str; 8] =
        ["string", "hash", "list", "set", "sortedset", "stream", "bitmap", "hyperloglog"];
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

    const PASSWORD: &str = "password = { env = \"P\" }\n";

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
        // `overridden-acl-rule` reports this one instead: "`app` does not have …".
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
    fn a_general_user_needs_transactions_and_scripts_unless_they_are_denied() {
        let lacks = |keys: &str| title(&format!("{PASSWORD}{keys}"));
        assert!(lacks("rules = '~a +@read +@write -@dangerous'").unwrap().contains("client libraries"));
        assert!(lacks("library = 'client'").unwrap().contains("no key pattern"));
        for keys in [
            "rules = '~a +@read +@write -@dangerous +@transaction -@scripting'",
            "rules = '~a +get +set'",
            "rules = '~a +@write -@dangerous -eval -multi'",
            "library = 'client'\nrules = '~a'",
            "library = 'client'\nrules = '~a +@scripting -@write'",
        ] {
            assert_eq!(lacks(keys), None, "{keys}");
        }
    }

    #[test]
    fn unreadable_values_are_reported_once() {
        for broken in [
            "password = \"pw\"\nrules = \"~* +get\"",
            "password = { env = \"P\" }\nrules = 3",
            "password = 3",
            "rules = \"+nope\"",
        ] {
            assert_eq!(rule_names(&spec("7.2", broken)).len(), 1, "{broken}");
        }
    }
}
