//! Finds what the platforms of a model cannot do.

use cachewright_diagnostic::{Diagnostic, Fact, Span, builtin};
use cachewright_model::{AnyNode, Deployment, Model, Topology};
use cachewright_servers::names::RENAME_COMMAND;

use crate::backend::by_platform;
use crate::{backup, files, proxy};

/// The advice for a deployment whose scripts have no login.
pub(crate) const ADD_ADMIN: &str =
    "add `users.admin = { password.env = \"ADMIN_PASSWORD\", rules = \"~* +@all\" }`";

/// The findings of the rule `unsupported-on-platform`, apart from those that lowering reports, and what keeps
/// the backup job or a proxy from working.
pub fn check(model: &Model) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    for (backend, deployments) in by_platform(&model.deployments) {
        found.extend(backend.check_spec(model));
        for deployment in deployments {
            let mut diagnostics = backend.check(model, deployment);
            diagnostics.extend(sentinels(model, deployment));
            diagnostics.extend(backup::check(deployment));
            diagnostics.extend(backup::check_secrets(model, deployment));
            diagnostics.extend(proxy::check(model, deployment));
            if model.knowledge.known.has(Fact::Rendered) && !deployment.platform.has_plain_files() {
                diagnostics.extend(files::check_other_platform(deployment));
            }
            found.extend(diagnostics.into_iter().map(|diagnostic| diagnostic.owned_by(deployment.owner())));
        }
    }
    found
}

pub(crate) fn unsupported(span: Span, title: impl Into<String>, help: impl Into<String>) -> Diagnostic {
    Diagnostic::new(builtin::UNSUPPORTED_ON_PLATFORM, span, title).help(help.into())
}

/// Reports the first of `commands` that a node renames or disables. `users` says who needs them, in the plural.
pub(crate) fn renamed_command(node: &AnyNode<'_>, commands: &[&str], users: &str) -> Option<Diagnostic> {
    let setting = node.setting(RENAME_COMMAND)?;
    let command = node.first_renamed(commands)?;
    let title = format!(
        "{users} need the command `{}`, but `rename-command` renames or disables it",
        command.to_uppercase()
    );
    let help = "do not rename the command; deny it to the application's users with an ACL rule instead";
    Some(unsupported(setting.origin.span()?, title, help))
}

/// Reports sentinels on another platform than their servers. The addresses of one platform mean nothing on another.
fn sentinels(model: &Model, deployment: &Deployment) -> Option<Diagnostic> {
    let Topology::Sentinel { monitor, .. } = &deployment.topology else { return None };
    let server_platform = deployment.platform;
    let sentinel_platform = model.sentinels_of(deployment)?.platform;
    if server_platform == sentinel_platform || server_platform.is_managed() || sentinel_platform.is_managed()
    {
        return None;
    }
    let title = format!(
        "`{}` runs on {}, but its sentinels run on {}",
        deployment.name.value,
        server_platform.title(),
        sentinel_platform.title()
    );
    Some(unsupported(monitor.sentinel_set.span, title, "give both the same `platform`"))
}
