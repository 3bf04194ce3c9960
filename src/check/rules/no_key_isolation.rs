//! The rule `no-key-isolation`.

use crate::check::access::{has_invalid_auth_settings, short_list};
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::{Model, User};

rule!("no-key-isolation", group: Opinion, level: Warning, enabled: OptIn, needs: Settings);

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in model.deployments.iter().filter(|deployment| !has_invalid_auth_settings(deployment)) {
        let everywhere = |user: &&User| {
            let rights = deployment.rights(user);
            let writes = rights.may("set", None) || rights.may("hset", None) || rights.may("del", None);
            let application = user.derived.is_none() && user.complete && rights.enabled;
            application && writes && rights.root.all_keys && !rights.root.has_all_commands()
        };
        let users: Vec<&User> = deployment.users.iter().filter(everywhere).collect();
        let [first, second, ..] = users.as_slice() else { continue };
        let names: Vec<String> = users.iter().map(|user| user.name.value.clone()).collect();
        let title = format!("{} can write each other's keys", short_list(&names));
        findings.push(
            Diagnostic::new(RULE, second.name.span, title)
                .related(first.name.span, "this user too")
                .help("limit each to the prefix of its keys instead of `~*`, such as `~cart:*`")
                .of(&deployment.name),
        );
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    #[test]
    fn readers_and_admins_do_not_count() {
        let asked = &super::RULE.failing().spec;
        assert_eq!(rule_names(&asked.replacen(" +@write", "", 1)), [""; 0]);
        assert_eq!(rule_names(&asked.replacen("~* +@read +@write -@dangerous", "~* +@all", 1)), [""; 0]);
    }
}
