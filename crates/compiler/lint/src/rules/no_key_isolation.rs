//! Detects several application users who can all write every key.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::users::Permissions;
use cachewright_model::{Model, User};

use crate::access::{abbreviated_quoted_list, handwritten_users, has_invalid_users};
use crate::rule;

rule!("no-key-isolation", group: Opinion, level: Warning, enabled: OptIn, needs: Settings & Users);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers().filter(|deployment| !has_invalid_users(deployment)) {
        let users: Vec<&User> = handwritten_users(deployment)
            .filter(|user| is_application_writing_all_keys(deployment.permissions(user)))
            .collect();
        let [first, second, ..] = users.as_slice() else { continue };
        let names: Vec<String> = users.iter().map(|user| user.name.value.clone()).collect();
        let title = format!("{} can write each other's keys", abbreviated_quoted_list(&names));
        diagnostics.push(
            Diagnostic::new(RULE, second.name.span, title)
                .related(first.name.span, "this user too")
                .help("limit each to the prefix of its keys instead of `~*`, such as `~cart:*`")
                .owned_by(&deployment.name),
        );
    }
}

/// Whether a user can write every key, but is not an admin.
fn is_application_writing_all_keys(permissions: &Permissions) -> bool {
    let writes = ["set", "hset", "del"].iter().any(|command| permissions.allows(command, None));
    permissions.enabled && writes && permissions.root.all_keys && !permissions.root.has_all_commands()
}

#[cfg(test)]
mod tests {
    use crate::example::Example;
    use crate::testing::rule_names;

    #[test]
    fn readers_and_admins_do_not_count() {
        let spec = &Example::failing(super::RULE).spec;
        assert_eq!(rule_names(&spec.replacen("+@all", "+@read", 1)), [""; 0]);
        assert_eq!(rule_names(&spec.replacen("~* +@all -@dangerous +info", "~* +@all", 1)), [""; 0]);
    }
}
