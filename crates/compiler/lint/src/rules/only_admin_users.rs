//! Detects deployments where every enabled user has all commands and all keys.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::{Deployment, Model, User};

use crate::access::has_invalid_users;
use crate::rule;

rule!("only-admin-users", group: Opinion, level: Warning, enabled: OptIn, needs: Settings & Users);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers().filter(|deployment| !has_invalid_users(deployment)) {
        let users: Vec<&User> = deployment
            .users
            .iter()
            .filter(|user| user.derived_from.is_none() && deployment.permissions(user).enabled)
            .collect();
        let Some(first) = users.first() else { continue };
        if !users.iter().all(|user| user.rules_valid && is_admin(deployment, user)) {
            continue;
        }
        let name = &deployment.name.value;
        let title = match users.len() {
            1 => format!("the only user of `{name}` has full access"),
            count => format!("all {count} users of `{name}` have full access"),
        };
        diagnostics.push(
            Diagnostic::new(RULE, first.name.span, title)
                .help_for_spec("give applications only their own keys: `library = \"client\"` with `rules = \"~session:*\"`")
                .help_for_files("give applications only their own keys: `~session:* +@all -@dangerous +info +role`")
                .owned_by(name),
        );
    }
}

fn is_admin(deployment: &Deployment, user: &User) -> bool {
    let permissions = deployment.permissions(user);
    permissions.root.all_keys && permissions.root.has_all_commands()
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn one_limited_user_is_enough() {
        let admin = "users.admin = { passwords = { env = \"A\" }, rules = \"~* +@all\" }\n";
        let app = "users.app = { passwords = { env = \"B\" }, rules = \"~a:* +@read\" }\n";
        let check_users = |users: &str| {
            rule_names(&format!(
                "format = 1\nname = \"x\"\nlints.only-admin-users = \"warn\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
                 [redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n{users}"
            ))
        };
        assert_eq!(check_users(admin), ["only-admin-users"]);
        assert_eq!(check_users(&format!("{admin}{app}")), [""; 0]);
        assert_eq!(
            check_users(&format!("{admin}{}", app.replace("~a:* +@read", "off ~a +@read"))),
            ["only-admin-users"]
        );
    }
}
