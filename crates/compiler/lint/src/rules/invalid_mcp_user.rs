//! Detects a user for the MCP (Model Context Protocol) server that is undefined,
//! can do more than read, or has no password in an environment variable.

use cachewright_diagnostic::{Diagnostic, Spanned};
use cachewright_model::spec::SecretRef;
use cachewright_model::users::AclSelector;
use cachewright_model::{Deployment, Model, User};

use crate::{Context, checks, rule};

rule!("invalid-mcp-user", group: Security, level: Error, enabled: Always, needs: Spec);
checks!(Spec(check));

fn check(cx: &Context<'_>, model: &Model) {
    let Some(name) = model.mcp.as_ref().and_then(|mcp| mcp.user.as_ref()) else { return };
    let users: Vec<_> =
        model.servers().filter_map(|deployment| Some((deployment, deployment.user(name)?))).collect();
    if users.is_empty() {
        cx.report(diagnostic(cx, name, "is not a user of any deployment"));
    }
    for (deployment, user) in users {
        if let Some(reason) = unsuitable_reason(deployment, user) {
            cx.report(
                diagnostic(cx, name, &reason)
                    .related(user.name.span, "declared here")
                    .owned_by(&deployment.name),
            );
        }
    }
}

fn diagnostic(cx: &Context<'_>, name: &Spanned<String>, reason: &str) -> Diagnostic {
    cx.finding(name.span, format!("the MCP user `{}` {reason}", name.value))
        .help("declare it with a password from `env`, and `rules = \"~* +@read -@dangerous +ping +info +role +cluster|slots +command\"`")
}

fn unsuitable_reason(deployment: &Deployment, user: &User) -> Option<String> {
    if !matches!(user.plain_password(), Some(SecretRef::Env(_))) {
        return Some("has no password in an environment variable".to_owned());
    }
    let is_mutating = |categories: &[&str]| categories.contains(&"write") || categories.contains(&"admin");
    // ROLE is in `@admin`, but only reads.
    let mut commands = user
        .permissions()
        .all_selectors()
        .flat_map(AclSelector::commands)
        .filter(|command| command.name != "role");
    let version = deployment.target.versions.first;
    let command =
        commands.find(|command| command.at(version).is_some_and(|facts| is_mutating(facts.categories)))?;
    Some(format!("can do more than read: it may run `{}`", command.name))
}
