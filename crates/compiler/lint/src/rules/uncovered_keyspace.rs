//! Detects a user whose explicit ACL rules lack keys or commands that its keyspaces need.

use cachewright_model::users::Permissions;
use cachewright_model::{Application, Deployment, Grant, Model, RequiredPermissions};
use cachewright_servers::catalog::Version;

use crate::{Context, checks, rule};

rule!("uncovered-keyspace", group: Keyspaces, level: Error, enabled: ByDefault, needs: Keyspaces);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    for Application { deployment, user, grants, .. } in model.applications().into_values().flatten() {
        if !user.rules_valid {
            continue;
        }
        for grant in grants {
            let missing = missing_rules(deployment, user.permissions(), grant);
            if !missing.is_empty() {
                let title = format!(
                    "the rules of `{}` do not cover `{}`",
                    user.name.value, grant.keyspace.name.value
                );
                let diagnostic = cx.finding(grant.span, title).help(format!("add `{}`", missing.join(" ")));
                cx.report(
                    diagnostic
                        .help("or remove `rules`, if it needs nothing but its keyspaces")
                        .owned_by(&deployment.name),
                );
            }
        }
    }
}

/// The ACL rules that a user with these permissions still needs for a grant: first key patterns, then commands.
fn missing_rules(deployment: &Deployment, permissions: &Permissions, grant: Grant<'_>) -> Vec<String> {
    let required = RequiredPermissions::new(grant, &deployment.target, deployment.in_cluster());
    let mut missing = Vec::new();

    // Read-only key patterns need 7.0.
    let is_read_only = !grant.can_write && deployment.target.versions.first >= Version::new(7, 0, 0);
    let prefix = if is_read_only { "%R~" } else { "~" };
    for (pattern, key) in &required.keys {
        let can_access = permissions
            .all_selectors()
            .any(|selector| selector.allows_key(key, false) && selector.allows_key(key, grant.can_write));
        if !can_access {
            missing.push(format!("{prefix}{pattern}"));
        }
    }

    // Commands are only checked for keyspaces with a caching strategy. Without one, the application chooses its own
    // commands, and may not need all of those for the data type.
    if grant.keyspace.is_cached() {
        for (name, sub) in &required.commands {
            if !permissions.allows(name, *sub) {
                missing.push(sub.map_or(format!("+{name}"), |sub| format!("+{name}|{sub}")));
            }
        }
    }
    missing
}
