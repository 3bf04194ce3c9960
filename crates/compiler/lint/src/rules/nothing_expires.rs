//! Detects a `volatile-*` eviction policy when no ACL user is allowed to set a TTL.

use cachewright_diagnostic::Span;
use cachewright_model::access::{default_user, has_unmanaged_users};
use cachewright_model::{Server, ServerSet};
use cachewright_servers::catalog::Modules;
use cachewright_servers::names::{MAXMEMORY, MAXMEMORY_POLICY};

use crate::access::has_invalid_users;
use crate::nodes::{describe_nodes, group_by_span};
use crate::{Context, checks, rule};

rule!("nothing-expires", group: Memory, level: Warning, enabled: ByDefault, needs: Settings & Users);
checks!(Servers(check));

/// Commands that set the TTL of a key.
const TTL_COMMANDS: [&str; 10] = [
    "set",
    "setex",
    "psetex",
    "getex",
    "expire",
    "pexpire",
    "expireat",
    "pexpireat",
    "restore",
    "restore-asking",
];

fn check(cx: &Context<'_>, set: &ServerSet) {
    if has_invalid_users(set) {
        return;
    }
    // Only declared users can prove that no client sets a TTL.
    let Some(first_user_span) = set.users.iter().find(|user| user.is_declared).map(|user| user.name.span)
    else {
        return;
    };
    if may_set_ttl(set) {
        return;
    }
    for (span, nodes) in group_by_span(set, volatile_policy_span) {
        let Some(policy) = nodes.first().and_then(|server| server.config.enum_value(MAXMEMORY_POLICY)) else {
            continue;
        };
        let title =
            format!("`{policy}` of {} finds no keys to evict: no user can set a TTL", describe_nodes(&nodes));
        cx.report(
                cx.finding(span, title)
                    .related(first_user_span, "the first of the users")
                    .help("add `+expire` to the users who write keys, or use an `allkeys-…` policy")
                    .note("once the server is full, every write fails with \"OOM command not allowed when used memory > 'maxmemory'\""),
            );
    }
}

/// The span of a policy that only evicts keys with a TTL, if the server has a limit.
fn volatile_policy_span(server: &Server<'_>) -> Option<Span> {
    let has_maxmemory = server.config.number(MAXMEMORY).is_some_and(|bytes| bytes > 0);
    let policy = server.config.enum_value(MAXMEMORY_POLICY)?;
    if has_maxmemory && policy.starts_with("volatile-") { server.config.span(MAXMEMORY_POLICY) } else { None }
}

/// Whether some user might be able to set a TTL. Assumes so with modules or users defined outside `users`.
fn may_set_ttl(set: &ServerSet) -> bool {
    let has_modules = set.target.build.modules != Modules::NONE;
    let has_unknown_users = set.nodes.iter().any(|node| has_unmanaged_users(set, node))
        || set.users.iter().any(|user| !user.rules_valid);
    // The built-in default user may run every command.
    let has_builtin_default_user = default_user(set).is_none();
    if has_modules || has_unknown_users || has_builtin_default_user {
        return true;
    }
    set.users.iter().any(|user| {
        let permissions = user.permissions();
        permissions.enabled && TTL_COMMANDS.iter().any(|command| permissions.allows(command, None))
    })
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    const FOUND: [&str; 1] = ["nothing-expires"];

    fn check_acl(rules: &str, more: &str) -> Vec<&'static str> {
        let spec =
            Example::failing(super::RULE).spec.replace("~cart:* +@hash +@connection -@dangerous", rules);
        rule_names(&format!("{spec}{more}"))
    }

    #[test]
    fn any_command_that_sets_a_ttl_is_enough() {
        assert_eq!(check_acl("~* +@hash +@list", ""), FOUND);
        assert_eq!(check_acl("~* +@all -@string -@keyspace -@dangerous", ""), FOUND);
        for rule in ["+set", "+@string", "+expire", "+@all", "+getex", "+@write +@transaction +@scripting"] {
            assert_eq!(check_acl(&format!("~* +@hash {rule} -@dangerous"), ""), [""; 0], "{rule}");
        }
    }

    #[test]
    fn one_user_is_enough_if_it_can_log_in() {
        let other = "[redis.carts.users.other]\npassword = { env = \"P\" }\nrules = \"~* +set\"\n";
        assert_eq!(check_acl("~* +@hash", other), [""; 0]);
        assert_eq!(check_acl("~* +@hash", &format!("{other}enabled = false\n")), FOUND);
    }

    #[test]
    fn without_users_any_client_can_set_a_ttl() {
        let spec = &Example::failing(super::RULE).spec;
        let users = spec.find("[redis.carts.users.app]").unwrap();
        assert!(!rule_names(&spec[..users]).contains(&FOUND[0]));
    }
}
