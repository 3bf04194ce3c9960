//! Detects a user whose explicit ACL rules lack keys or commands that its keyspaces need.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::users::RequiredPermissions;
use cachewright_model::{Application, Model};
use cachewright_servers::catalog::Version;

use crate::rule;

rule!("uncovered-keyspace", group: Keyspaces, level: Error, enabled: ByDefault, needs: Keyspaces);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for Application { deployment, user, grants, .. } in model.applications().into_values().flatten() {
        if !user.rules_valid {
            continue;
        }
        let (permissions, in_cluster) = (deployment.permissions(user), deployment.in_cluster());
        for grant in grants {
            let required = RequiredPermissions::new(grant, &deployment.target, in_cluster);
            let can_access = |key: &str| {
                permissions.all_selectors().any(|selector| {
                    selector.allows_key(key, false) && selector.allows_key(key, grant.can_write)
                })
            };
            // Read-only key patterns need 7.0.
            let prefix = if grant.can_write || deployment.target.versions.first < Version::new(7, 0, 0) {
                "~"
            } else {
                "%R~"
            };
            let keys = required
                .keys
                .iter()
                .filter(|(_, key)| !can_access(key))
                .map(|(pattern, _)| format!("{prefix}{pattern}"));
            // Commands are only checked for keyspaces with a caching strategy. Without one, the application chooses its
            // own commands, and may not need all of those for the data type.
            let commands = required
                .commands
                .iter()
                .filter(|(name, sub)| grant.keyspace.is_cached() && !permissions.allows(name, *sub));
            let commands =
                commands.map(|(name, sub)| sub.map_or(format!("+{name}"), |sub| format!("+{name}|{sub}")));
            let missing: Vec<String> = keys.chain(commands).collect();
            if !missing.is_empty() {
                let title = format!(
                    "the rules of `{}` do not cover `{}`",
                    user.name.value, grant.keyspace.name.value
                );
                let diagnostic =
                    Diagnostic::new(RULE, grant.span, title).help(format!("add `{}`", missing.join(" ")));
                diagnostics.push(
                    diagnostic
                        .help("or remove `rules`, if it needs nothing but its keyspaces")
                        .owned_by(&deployment.name),
                );
            }
        }
    }
}
