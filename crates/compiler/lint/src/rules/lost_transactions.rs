//! Detects a default user with fewer permissions than other users that write. Some versions replay the transactions in
//! the append-only file (AOF) as the default user, and skip the commands that it may not run.

use cachewright_diagnostic::Diagnostic;
use cachewright_model::ServerSet;
use cachewright_model::users::{DEFAULT_USER, Permissions};
use cachewright_servers::catalog::{Engine, Version};
use cachewright_servers::names::APPENDONLY;

use crate::access::has_invalid_users;
use crate::{Context, checks, rule};

rule!("lost-transactions", group: Durability, level: Warning, enabled: ByDefault, needs: Settings & Users);
checks!(Servers(check));

/// Measured: 6.2.6 and 8.6.2 keep the transactions, 7.0.15 to 8.0.2 lose them. So does Valkey up to 9.1.0.
const AFFECTED_REDIS: std::ops::Range<Version> = Version::new(7, 0, 0)..Version::new(8, 6, 0);
/// One write command for each common type.
const WRITES: [&str; 6] = ["set", "hset", "lpush", "sadd", "zadd", "xadd"];

fn check(cx: &Context<'_>, set: &ServerSet) {
    if is_affected_version(set) && !set.platform.is_managed() && !has_invalid_users(set) {
        cx.report_all(check_deployment(cx, set));
    }
}

fn is_affected_version(set: &ServerSet) -> bool {
    let versions = set.target.versions;
    let overlaps_affected_redis =
        versions.last >= AFFECTED_REDIS.start && versions.first < AFFECTED_REDIS.end;
    set.target.engine != Engine::Redis || overlaps_affected_redis
}

/// Whether a user with the permissions `writer` can make a write that the default user cannot replay.
fn can_write_more(writer: &Permissions, default_user: &Permissions) -> bool {
    // `root` holds a user's permissions outside of selectors.
    let replay = &default_user.root;
    let covers_keys = replay.all_keys || replay.includes(&writer.root);
    let mut writes = WRITES.iter().filter(|command| writer.root.allows(command, None));
    writer.enabled && writes.any(|command| !covers_keys || !replay.allows(command, None))
}

fn check_deployment(cx: &Context<'_>, set: &ServerSet) -> Option<Diagnostic> {
    let aof =
        set.servers().find(|server| server.config.bool_equals(APPENDONLY, true))?.config.span(APPENDONLY)?;
    let default = set.user(DEFAULT_USER).filter(|user| user.rules_valid)?;
    let default_permissions = default.permissions();
    let writer = set.users.iter().find(|user| can_write_more(user.permissions(), default_permissions))?;

    let title = format!("a restart loses the transactions and scripts of `{}`", writer.name.value);
    let diagnostic = cx.finding(default.name.span, title)
        .related(aof, "the AOF is turned on here")
        .note("the server replays them with the permissions of the default user, and skips the commands that this user may not run");
    let diagnostic = if default_permissions.enabled {
        diagnostic.help(
            "move the clients of `default` to another user; then turn it off, with the rules `~* &* +@all`",
        )
    } else {
        diagnostic
            .help_for_spec("write `users.default = { enabled = false, rules = \"~* &* +@all\" }`")
            .help_for_files("keep it off, but with all permissions: `user default off ~* &* +@all`")
    };
    Some(diagnostic)
}

#[cfg(test)]
mod tests {
    use crate::testing::{rule_names, standalone_spec};

    #[test]
    fn the_default_user_must_be_able_to_write_what_others_do() {
        let is_reported = |version, default: &str| {
            let lines = format!(
                "config.appendonly = true\nusers.app = {{ password.env = 'A', rules = '~a:* +@write' }}\n{default}"
            );
            rule_names(&standalone_spec("redis", version, &lines)).contains(&"lost-transactions")
        };
        let off = "users.default.enabled = false";
        assert!(is_reported("7.4", off) && !is_reported("6.2", off) && !is_reported("8.6", off));
        assert!(!is_reported("7.4", ""));
        for (rules, expected) in [
            ("~* +@read", true),
            ("~b:* +@all", true),
            ("~a:* +@all", false),
            ("~* +@all -@dangerous", false),
        ] {
            let default = format!("users.default = {{ password.env = 'B', rules = '{rules}' }}");
            assert_eq!(is_reported("7.4", &default), expected, "{rules}");
        }
    }
}
