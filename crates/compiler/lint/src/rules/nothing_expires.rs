//! Detects a `volatile-*` eviction policy when no ACL user is allowed to set a TTL.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span};
use cachewright_model::access::{default_user, has_unmanaged_users};
use cachewright_model::{Deployment, EffectiveConfig, Model, ReadConfig};
use cachewright_servers::catalog::Modules;
use cachewright_servers::names::{MAXMEMORY, MAXMEMORY_POLICY};

use crate::access::has_invalid_users;
use crate::nodes::{describe_nodes, group_by_span};
use crate::rule;

rule!("nothing-expires", group: Memory, level: Warning, enabled: ByDefault, needs: Settings & Users);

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

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers().filter(|deployment| !has_invalid_users(deployment)) {
        // Only declared users can prove that no client sets a TTL.
        let Some(first_user_span) =
            deployment.users.iter().find(|user| user.is_declared).map(|user| user.name.span)
        else {
            continue;
        };
        if may_set_ttl(deployment) {
            continue;
        }
        for (span, nodes) in group_by_span(deployment, volatile_policy_span) {
            let Some(policy) = nodes.first().and_then(|server| server.enum_value(MAXMEMORY_POLICY)) else {
                continue;
            };
            let title = format!(
                "`{policy}` of {} finds no keys to evict: no user can set a TTL",
                describe_nodes(&nodes)
            );
            diagnostics.push(
                Diagnostic::new(RULE, span, title)
                    .related(first_user_span, "the first of the users")
                    .help("add `+expire` to the users who write keys, or use an `allkeys-…` policy")
                    .note("once the server is full, every write fails with \"OOM command not allowed when used memory > 'maxmemory'\"")
                    .owned_by(&deployment.name),
            );
        }
    }
}

/// The span of a policy that only evicts keys with a TTL, if the server has a limit.
fn volatile_policy_span(server: &EffectiveConfig<'_>) -> Option<Span> {
    let has_maxmemory = server.number(MAXMEMORY).is_some_and(|bytes| bytes > 0);
    let policy = server.enum_value(MAXMEMORY_POLICY)?;
    if has_maxmemory && policy.starts_with("volatile-") { server.span(MAXMEMORY_POLICY) } else { None }
}

/// Whether some user might be able to set a TTL. Assumes so with modules or users defined outside `users`.
fn may_set_ttl(deployment: &Deployment) -> bool {
    let has_modules = deployment.target.build.modules != Modules::NONE;
    let has_unknown_users = deployment.nodes.iter().any(|node| has_unmanaged_users(deployment, node))
        || deployment.users.iter().any(|user| !user.rules_valid);
    // The built-in default user may run every command.
    let has_builtin_default_user = default_user(deployment).is_none();
    if has_modules || has_unknown_users || has_builtin_default_user {
        return true;
    }
    deployment.users.iter().any(|user| {
        let permissions = deployment.permissions(user);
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
