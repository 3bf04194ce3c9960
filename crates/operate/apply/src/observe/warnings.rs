//! Finds the warnings to show before a plan: missing permissions of the replication user, and the warnings of `check`
//! that are new. To recognize new ones, each install stores the node's warnings of that time beside its files.

use cachewright_diagnostic::{Diagnostic, Diagnostics, Level};
use cachewright_model::replication_rules;
use cachewright_servers::names::MASTERUSER;
use cachewright_servers::text::acl::AclRule;

use crate::fleet::Fleet;
use crate::node::DeclaredNode;

/// A replication user whose custom ACL rules do not allow all commands that `start.sh` sends after a crash.
#[derive(Debug, thiserror::Error)]
#[error(
    "a crashed primary of `{deployment}` will not start again by itself, because its start script lacks the \
     permissions to check the state of the replicas: add `{}` to the rules of `{user}`",
    rules.join(" ")
)]
pub struct MissingPermissions {
    deployment: String,
    user: String,
    rules: Vec<String>,
}

impl Fleet<'_> {
    /// At most one entry for each selected deployment. The user that Redis's documentation suggests for replicas
    /// lacks these permissions.
    pub fn missing_permissions(&self) -> Vec<MissingPermissions> {
        let mut found: Vec<MissingPermissions> = Vec::new();
        for DeclaredNode { node, .. } in self.nodes.iter().filter(|node| node.is_selected) {
            let deployment = node.deployment;
            let target = node.target();
            let name = node.directives().and_then(|config| config.text(MASTERUSER));
            let Some(user) = name.and_then(|name| deployment.user(name)) else { continue };
            let permissions = user.permissions();
            let mut rules = Vec::new();
            for rule in
                replication_rules(target.engine, target.release().versions.first, deployment.in_cluster())
            {
                if let AclRule::Command { name, sub, .. } = rule
                    // Only Valkey's replicas send `SYNC`, and `start.sh` does not.
                    && name != "sync"
                    && !permissions.allows(&name, sub.as_deref())
                {
                    rules.push(sub.map_or_else(|| format!("+{name}"), |sub| format!("+{name}|{sub}")));
                }
            }
            let is_known = found.iter().any(|other| other.deployment == deployment.name.value);
            if deployment.has_replicas() && !rules.is_empty() && !is_known {
                found.push(MissingPermissions {
                    deployment: deployment.name.value.clone(),
                    user: user.name.value.clone(),
                    rules,
                });
            }
        }
        found
    }

    /// Stores the warnings among `findings`, to install them with the nodes' files. Returns the new ones: those about
    /// selected nodes that no earlier install has recorded.
    pub fn compare_warnings(&mut self, findings: &Diagnostics) -> Diagnostics {
        let warnings = || findings.iter().filter(|finding| finding.level == Level::Warning);
        // Both have one line for each warning: what the selected nodes have now, and what their hosts have recorded.
        let mut relevant = String::new();
        let mut installed = String::new();
        for node in self.nodes.iter_mut().filter(|node| node.is_selected && node.host.is_some()) {
            node.warnings =
                warnings().filter(|warning| node.is_subject_of(warning)).map(warning_line).collect();
            if !node.warnings.is_empty() {
                relevant += &node.warnings;
                installed +=
                    &String::from_utf8_lossy(&node.read(&node.warnings_file().path).unwrap_or_default());
            }
        }
        let new = warnings().filter(|warning| {
            let line = warning_line(warning);
            relevant.contains(&line) && !installed.contains(&line)
        });
        new.cloned().collect()
    }
}

/// A warning as it appears in `WARNINGS_FILE`.
fn warning_line(warning: &Diagnostic) -> String {
    format!("{}: {}\n", warning.rule.name, warning.title)
}
