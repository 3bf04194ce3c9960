//! Finds the backups of a deployment: with the restic of this machine, or else with that of its hosts.

use std::fs::File;
use std::rc::Rc;
use std::time::Duration;

use cachewright_apply::host::ssh::{Ssh, SshHost};
use cachewright_live::KnownSecrets;
use cachewright_live::backups::{LocalRestic, RepositoryError, Restic, StoredBackup};
use cachewright_model::{AnyNode, Backup, Deployment, Model, SecretSource, Service};
use cachewright_render::NodeLayout;

use crate::{RestoreError, Source};

/// The backup script on a host, which has the secrets there.
struct HostRestic {
    host: SshHost,
    service: Service,
    script: String,
}

impl Restic for HostRestic {
    fn run(&self, args: &[&str], output: &File, timeout: Option<Duration>) -> Result<(), RepositoryError> {
        // For `timeout`, 0 is no limit.
        let seconds = timeout.unwrap_or_default().as_secs().to_string();
        let command = [&["timeout", &seconds, "sh", &self.script, "restic"], args].concat();
        let result = self.host.run_to_file(&self.service, &command, output);
        result.map_err(|error| RepositoryError::from_output(&error.to_string()))
    }
}

/// All backups in the repository of a deployment, also those of other deployments. If it is a directory that the hosts do not
/// share, each host has its own.
pub struct Repositories {
    location: String,
    /// The name under which the deployment stores its own backups.
    own_name: String,
    /// The oldest first, each with a restic that can read it.
    backups: Vec<(StoredBackup, Rc<dyn Restic>)>,
    /// The hosts that may have more backups, and why they could not be asked.
    pub unread: Vec<(String, RepositoryError)>,
}

impl Repositories {
    /// Lists the backups with the restic of this machine. If that fails for a reason on this machine, asks the hosts
    /// that make the backups instead. Fails if none of them could list any.
    ///
    /// `ssh` is `None` if the hosts must not be asked.
    pub fn read(
        model: &Model,
        deployment: &Deployment,
        backup: &Backup,
        secrets: &dyn SecretSource,
        ssh: Option<&Ssh<'_>>,
    ) -> Result<Self, RestoreError> {
        let location = backup.policy.repository.to_string();
        let own_name = deployment.backup_name(&model.name);
        let mut found = Repositories { location, own_name, backups: Vec::new(), unread: Vec::new() };
        let error_here = match LocalRestic::new(backup, secrets).and_then(|restic| found.add(restic)) {
            Ok(()) => return Ok(found),
            Err(error) => error,
        };
        let mut has_read_any = false;
        if let Some(ssh) = ssh
            && error_here.is_about_this_machine()
        {
            for node in deployment.backup_nodes() {
                let restic = connect(model, &AnyNode::new(deployment, node), ssh);
                match restic.and_then(|restic| found.add(restic)) {
                    // The repository is remote, not a directory, so every host sees the same backups.
                    Ok(()) if backup.policy.repository.directory().is_none() => {
                        return Ok(Repositories { unread: Vec::new(), ..found });
                    }
                    Ok(()) => has_read_any = true,
                    Err(error) => found.unread.push((model.host(node.host).name.value.clone(), error)),
                }
            }
        }
        if has_read_any {
            return Ok(found);
        }
        found.unread.insert(0, ("this machine".to_owned(), error_here));
        Err(RestoreError::Repository { repository: found.location, errors: found.unread })
    }

    fn add(&mut self, restic: impl Restic + 'static) -> Result<(), RepositoryError> {
        let restic: Rc<dyn Restic> = Rc::new(restic);
        for backup in restic.list()? {
            if self.backups.iter().all(|(known, _)| known.id != backup.id) {
                self.backups.push((backup, Rc::clone(&restic)));
            }
        }
        self.backups.sort_by_key(|(backup, _)| backup.started);
        Ok(())
    }

    /// The oldest first.
    pub(crate) fn all(&self) -> impl DoubleEndedIterator<Item = &StoredBackup> {
        self.backups.iter().map(|(backup, _)| backup)
    }

    /// The newest backup of the deployment itself.
    pub fn newest(&self) -> Option<&StoredBackup> {
        self.all().rfind(|backup| backup.name == self.own_name)
    }

    /// The backup with this ID, or without one the newest of the deployment that has keys. A new deployment
    /// stores an empty backup if it cannot see the older ones, as in the directory of another host.
    pub fn choose(&self, id: Option<&str>) -> Result<Source, RestoreError> {
        let with_keys = self.all().rfind(|backup| backup.name == self.own_name && backup.keys > 0);
        let wanted = id.or_else(|| Some(&with_keys.or(self.newest())?.id));
        // restic also prints whole IDs, which begin with the short one.
        let found =
            self.backups.iter().find(|(backup, _)| wanted.is_some_and(|id| id.starts_with(&backup.id)));
        let Some((backup, restic)) = found else {
            let wanted = id.map_or_else(|| format!("of {}", self.own_name), |id| format!("with the ID {id}"));
            return Err(RestoreError::NoBackup { repository: self.location.clone(), wanted });
        };
        let earlier = self.all().take_while(|other| other.id != backup.id);
        let earlier = earlier.filter(|other| other.name == backup.name).cloned().collect();
        Ok(Source::Backup { backup: backup.clone(), earlier, restic: Rc::clone(restic) })
    }
}

fn connect(model: &Model, node: &AnyNode<'_>, ssh: &Ssh<'_>) -> Result<HostRestic, RepositoryError> {
    let declared = model.host(node.host());
    let may_prompt = true;
    let host = ssh
        .connect(&declared.name, &declared.address, may_prompt, &KnownSecrets::default())
        .map_err(|error| RepositoryError::Failed(error.to_string()))?;
    let script = format!("{}/backup.sh", NodeLayout::new(model, node).install_dir);
    Ok(HostRestic { host, service: node.service().as_repository_user(), script })
}
