//! The systemd service and timer that make backups.

use cachewright_diagnostic::escape::comment_text;
use cachewright_model::sizing::footprint::backup_memory;
use cachewright_model::{AnyNode, Backup, Deployment, REPOSITORY_USER};
use cachewright_render::{
    BackupUnits, FileLocation, InstallPolicy, NodeLayout, RenderErrorKind, Renderer, UnitDirs,
    WORLD_READABLE_MODE, backup_dirs,
};
use cachewright_servers::names::LOADMODULE;
use cachewright_servers::text::systemd::quote_exec;
use serde::Serialize;

use super::unit::Privileges;
use crate::backup::{add_script, systemd_calendar};

/// The context of `backup.service.j2` and `backup.timer.j2`.
#[derive(Serialize)]
struct Context<'a> {
    spec: String,
    deployment: String,
    service: &'a str,
    server_unit: &'a str,
    label: String,
    user: &'a str,
    repository_user: &'a str,
    /// The path of backup.sh, quoted for systemd.
    script: String,
    /// `None` if the servers have no limit either.
    memory_mib: Option<u64>,
    calendar: String,
    dirs: UnitDirs,
    privileges: Privileges,
}

/// Adds backup.sh and its units to each node that makes backups. These nodes take turns, spread evenly over the
/// interval.
pub(super) fn add(renderer: &mut Renderer<'_>, deployment: &Deployment) {
    let Some(backup) = &deployment.backup else { return };
    let nodes = deployment.backup_nodes();
    for (turn, node) in (0..).zip(&nodes) {
        let node = AnyNode::new(deployment, node);
        add_script(renderer, &node, backup);
        let delay = backup.policy.every.0 * turn / nodes.len() as u64;
        let layout = NodeLayout::new(renderer.model, &node);
        let units = BackupUnits::beside(&layout.unit);
        let context = context(renderer, &node, backup, &layout, &units, delay);
        for (file, template) in [(&units.service, "backup.service.j2"), (&units.timer, "backup.timer.j2")] {
            let location = FileLocation { dir: &deployment.name, node: Some(node.id()), file };
            let text = match &context {
                Ok(context) => renderer.render_template(template, context),
                Err(error) => Err(error.clone()),
            };
            match text {
                Ok(text) => {
                    renderer.add(location, InstallPolicy::Replace, WORLD_READABLE_MODE, text, Vec::new());
                }
                Err(error) => renderer.add_error(location, error),
            }
        }
    }
}

fn context<'a>(
    renderer: &Renderer<'_>,
    node: &AnyNode<'a>,
    backup: &Backup,
    layout: &'a NodeLayout,
    units: &'a BackupUnits,
    delay: u64,
) -> Result<Context<'a>, RenderErrorKind> {
    let unrepresentable = |cause| RenderErrorKind::unrepresentable("a path of the backup job", cause);
    Ok(Context {
        spec: comment_text(&renderer.model.name),
        deployment: comment_text(node.group_name()),
        service: &units.service,
        server_unit: &layout.unit,
        label: BackupUnits::label(&backup.policy),
        user: &node.service().user,
        repository_user: REPOSITORY_USER,
        script: quote_exec(&format!("{}/backup.sh", layout.install_dir)).map_err(unrepresentable)?,
        memory_mib: backup_memory(node.deployment).map(|bytes| bytes.div_ceil(1 << 20)),
        calendar: systemd_calendar(backup.policy.every, delay),
        dirs: backup_dirs(renderer.model, node, backup).map_err(unrepresentable)?,
        privileges: Privileges {
            low_port: false,
            switches_user: true,
            modules: node.setting(LOADMODULE).is_some(),
            system_calls: vec!["@setuid", "capset"],
        },
    })
}
