//! Detects a user whose explicit ACL rules lack keys or commands that its keyspaces need.

use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::users::Needs;
use crate::model::{Application, Model, Servers};
use crate::servers::catalog::Version;

rule!("uncovered-keyspace", group: Keyspaces, level: Error, enabled: ByDefault, needs: Spec);

fn check(model: &Model, findings: &mut Diagnostics) {
    for Application { deployment, user, grants, .. } in model.applications().into_values().flatten() {
        let (permissions, in_cluster) =
            (deployment.rights(user), Servers::of_deployment(deployment).in_cluster());
        for grant in grants.into_iter().filter(|_| user.complete) {
            let needs = Needs::of(grant, &deployment.target, in_cluster);
            let can_access = |key: &str| {
                permissions
                    .all()
                    .any(|access| access.reaches(key, false) && access.reaches(key, grant.writes))
            };
            let prefix = if grant.writes || deployment.target.versions.first < Version::new(7, 0, 0) {
                "~"
            } else {
                "%R~"
            };
            let keys = needs
                .keys
                .iter()
                .filter(|(_, key)| !can_access(key))
                .map(|(pattern, _)| format!("{prefix}{pattern}"));
            // An application that sends its own commands may need only some of them.
            let commands = needs
                .commands
                .iter()
                .filter(|(name, sub)| grant.keyspace.is_cached() && !permissions.may(name, *sub));
            let commands =
                commands.map(|(name, sub)| sub.map_or(format!("+{name}"), |sub| format!("+{name}|{sub}")));
            let missing: Vec<String> = keys.chain(commands).collect();
            if !missing.is_empty() {
                let title = format!(
                    "the rules of `{}` do not cover `{}`",
                    user.name.value, grant.keyspace.name.value
                );
                let finding =
                    Diagnostic::new(RULE, grant.span, title).help(format!("add `{}`", missing.join(" ")));
                findings.push(
                    finding
                        .help("or remove `rules`, if it needs nothing but its keyspaces")
                        .of(&deployment.name),
                );
            }
        }
    }
}
