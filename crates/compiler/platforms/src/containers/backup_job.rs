//! The container that makes the backups of a deployment.

use cachewright_model::AnyNode;
use cachewright_model::sizing::footprint::backup_memory;
use cachewright_render::{Artifact, scripts};
use serde::Serialize;

use super::workloads::{Secrets, checksum};
use crate::backup::{VARS_FILE, cron_schedule};

/// The job needs a server and its client, so it runs on the image of the servers. That image has no restic, so another
/// container copies the static binary from this image.
const RESTIC_IMAGE: &str = "restic/restic:0.18.1";

#[derive(Serialize)]
pub(crate) struct BackupJob {
    name: String,
    restic_image: &'static str,
    /// In the syntax of cron.
    schedule: String,
    /// The local directory of the repository. `None` for S3.
    directory: Option<String>,
    /// `None` if the servers have no limit either.
    memory_mib: Option<u64>,
    pub secrets: Secrets,
    /// The containers of all servers of the deployment.
    servers: Vec<String>,
    /// Covers the script and its variables.
    checksum: String,
}

impl BackupJob {
    /// `None` unless `node` is the first of a deployment with backups. `files` are all rendered files.
    pub(super) fn new(node: &AnyNode<'_>, files: &[Artifact]) -> Option<Self> {
        let deployment = node.deployment;
        let backup = deployment.backup.as_ref()?;
        if deployment.nodes.first()?.id != *node.id() {
            return None;
        }
        let path = format!("{}/{VARS_FILE}", deployment.name.value);
        let variables = files.iter().find(|file| file.path == path)?;
        Some(BackupJob {
            name: format!("{}-backup", deployment.name.value),
            restic_image: RESTIC_IMAGE,
            schedule: cron_schedule(backup.policy.every),
            directory: backup.policy.repository.directory().map(str::to_owned),
            memory_mib: backup_memory(deployment).map(|bytes| bytes.div_ceil(1 << 20)),
            secrets: Secrets::with_files_of(&[*node], backup.secrets().into_iter().map(|(_, secret)| secret)),
            servers: deployment.nodes.iter().map(|node| node.id.0.clone()).collect(),
            checksum: checksum([
                scripts::BACKUP.text.as_bytes(),
                scripts::TOOLS.text.as_bytes(),
                &variables.bytes,
            ]),
        })
    }
}
