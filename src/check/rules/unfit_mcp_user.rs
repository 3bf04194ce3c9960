//! The rule `unfit-mcp-user`.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::users::Access;
use crate::model::{Deployment, Model, User};
use crate::spec::SecretRef;

rule!("unfit-mcp-user", group: Security, level: Error, enabled: Always, needs: Spec);

fn check(model: &Model, findings: &mut Diagnostics) {
    let Some(name) = model.mcp.as_ref().and_then(|mcp| mcp.user.as_ref()) else { return };
    let users: Vec<_> = model.deployments.iter().filter_map(|one| Some((one, one.user(name)?))).collect();
    let finding = |why: &str| {
        Diagnostic::new(RULE, name.span, format!("the MCP user `{}` {why}", name.value)).help(
            "declare it with a password from `env`, and `rules = \"~* +@read -@dangerous +ping +info\"`",
        )
    };
    if users.is_empty() {
        findings.push(finding("is not a user of any deployment"));
    }
    for (deployment, user) in users {
        let why = flaw(deployment, user);
        findings.extend(
            why.map(|why| finding(&why).related(user.name.span, "declared here").of(&deployment.name)),
        );
    }
}

fn flaw(deployment: &Deployment, user: &User) -> Option<String> {
    if !matches!(user.plain_password(), Some(SecretRef::Env(_))) {
        return Some("has no password in an environment variable".to_owned());
    }
    let changes = |categories: &[&str]| categories.contains(&"write") || categories.contains(&"admin");
    let mut commands = deployment.rights(user).all().flat_map(Access::commands);
    let version = deployment.target.versions.first;
    let command =
        commands.find(|command| command.at(version).is_some_and(|facts| changes(facts.categories)))?;
    Some(format!("can do more than read: it may run `{}`", command.name))
}
