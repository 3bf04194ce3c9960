//! What plain files cannot have, and what only they can.

use std::collections::BTreeSet;

use cachewright_diagnostic::{Diagnostic, builtin};
use cachewright_model::{Deployment, Origin, Setting};
use cachewright_servers::names::{ACLFILE, MYID, REPLICAOF, USER};

use crate::bootstrap_script;
use crate::check::{ADD_ADMIN, unsupported};

pub(super) fn check(deployment: &Deployment) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    if let Some(backup) = &deployment.backup {
        let help = "set `platform = \"hosts\"`, or remove `backup` and save the data with your own tool";
        found.push(unsupported(backup.span, "plain files have no job that makes backups", help));
    }
    if let Some(user) = deployment.users.first() {
        for name in [ACLFILE, USER] {
            let mut settings = deployment.nodes.iter().filter_map(|node| node.config.setting(name));
            let Some(span) = settings.find_map(|setting| setting.origin.span()) else { continue };
            let title = format!(
                "`{name}` conflicts with the users of the spec, which a plain file has in `user` lines"
            );
            let help = if deployment.is_sentinel() {
                format!("remove either `{name}` or the `observer` of these sentinels")
            } else {
                format!("declare all users under `users`, and then remove `{name}`")
            };
            found.push(unsupported(span, title, help).related(user.name.span, "a user of the spec"));
        }
    }
    found.extend(missing_admin(deployment));
    let mut ids = BTreeSet::new();
    for id in sentinel_ids(deployment) {
        if !ids.insert(id.first_word())
            && let Some(span) = id.origin.span()
        {
            let diagnostic = Diagnostic::new(
                builtin::CONTRADICTORY_SETTINGS,
                span,
                "several sentinels have this ID, and would count as one",
            );
            found.push(diagnostic.help("give each its own in `nodes.NAME.config`, or remove `myid`"));
        }
    }
    found
}

/// Reports a deployment that bootstrap.sh could not form, whichever user it logs in as.
fn missing_admin(deployment: &Deployment) -> Option<Diagnostic> {
    if !bootstrap_script::is_needed(deployment) {
        return None;
    }
    let (what, command, subcommand) =
        if deployment.in_cluster() { ("cluster", "cluster", Some("meet")) } else { ("set", REPLICAOF, None) };
    let mut users = deployment.users.iter().map(cachewright_model::User::permissions);
    if deployment.users.is_empty() || users.any(|user| user.enabled && user.root.allows(command, subcommand))
    {
        return None;
    }
    let title = format!("no user of `{}` may form the {what}", deployment.name.value);
    let help = format!("{ADD_ADMIN}, for bootstrap.sh");
    Some(Diagnostic::new(builtin::MISSING_KEY, deployment.name.span, title).help(help))
}

/// Reports what a deployment could only have with plain files.
pub(crate) fn check_other_platform(deployment: &Deployment) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    let node_dirs = deployment.spec.nodes.iter().filter_map(|(_, node)| node.data_dir.as_ref());
    for dir in node_dirs.chain(&deployment.spec.data_dir).filter(|dir| !dir.0.starts_with('/')) {
        let help = "write an absolute path, such as \"/srv/redis\"";
        found.push(unsupported(dir.span, "only plain files can have a relative `data-dir`", help));
    }
    for span in sentinel_ids(deployment).map(|id| id.origin).filter_map(Origin::span) {
        let help = "remove it: a sentinel creates its own ID, and start.sh keeps it";
        found.push(unsupported(span, "only plain files can set `myid`", help));
    }
    found
}

/// The `myid` of each sentinel that has one.
fn sentinel_ids(deployment: &Deployment) -> impl Iterator<Item = &Setting> {
    let directives = deployment.nodes.iter().flat_map(|node| node.config.sentinel_directives());
    directives.filter(|setting| setting.name == MYID)
}
