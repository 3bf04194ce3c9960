//! Detects `rename-command` in deployments with ACL users, which can restrict commands per user instead.

use cachewright_diagnostic::{Diagnostic, Diagnostics};
use cachewright_model::Model;
use cachewright_servers::names::RENAME_COMMAND;

use crate::rule;

rule!("renamed-command", group: Opinion, level: Warning, enabled: OptIn, needs: Settings & Users);

fn check(model: &Model, diagnostics: &mut Diagnostics) {
    for deployment in model.servers().filter(|deployment| deployment.declares_users()) {
        let mut nodes = deployment.nodes.iter();
        let setting = nodes.find_map(|node| deployment.setting(node, RENAME_COMMAND));
        let Some(span) = setting.and_then(|setting| setting.origin.span()) else { continue };
        let name = &deployment.name.value;
        let title = format!("`{name}` renames commands for everyone instead of denying them to some users");
        diagnostics.push(
            Diagnostic::new(RULE, span, title)
                .help("remove the line, and forbid the command in the rules of users")
                .owned_by(name),
        );
    }
}
