//! The systemd units that make a node's backups, and what they need from its host. The *repository* is where restic
//! stores the backups.

use cachewright_model::{Backup, REPOSITORY_USER, Service};
use cachewright_plan::{BackupTimer, UnitState};
use cachewright_render::BackupUnits;

use super::DeclaredNode;
use crate::host::{Host, HostError, HostFile};

const PRIVATE_MODE: u32 = 0o600;

/// Runs as the server's user, and prints what the host lacks, and what that user must not be able to do. Arguments: the
/// server's binary, its client, the repository's directory or nothing, and the repository's user.
///
/// Whoever can write to a directory can rename what is in it, unless the directory is sticky.
const CHECK_HOST: &str = r#"command -v restic >/dev/null || echo 'restic is missing, and backups need it: install the package restic'
[ -x "${1%/*}/$2" ] || command -v "$2" >/dev/null || echo "$2 is missing, and backups need it: install it"
id "$4" >/dev/null 2>&1 ||
    echo "backups need a system user of their own: create it with \`sudo useradd --system --user-group --shell /usr/sbin/nologin $4\`"
[ -z "$3" ] || [ -e "$3" ] || id "$4" >/dev/null 2>&1 ||
    echo "backups need the directory $3: mount a shared one or another disk there, and after the user, run \`sudo install -d -m 700 -o $4 -g $4 $3\`"
[ ! -e "$3" ] || id "$4" >/dev/null 2>&1 ||
    echo "the new user $4 must be able to write to $3: if the directory is only for these backups, run \`sudo chown $4: $3\`"
can_change() {
    dir=$1
    while [ -n "$dir" ]; do
        if [ -O "$dir" ] || { [ -w "$dir" ] && [ ! -k "$dir" ]; }; then return 0; fi
        dir=${dir%/*}
    done
    return 1
}
[ "$(id -u)" != 0 ] || exit 0
! can_change "$3" || echo "$(id -un) can change $dir, so a break-in through the server could delete the backups: use a directory that only $4 can write to""#;

/// Runs as the repository's user. The argument is the repository's directory.
const CHECK_DIRECTORY: &str = r#"if [ ! -e "$1" ]; then
    echo "backups need the directory $1: mount a shared one or another disk there, and run \`sudo install -d -m 700 -o $(id -un) -g $(id -gn) $1\`"
elif [ ! -w "$1/." ]; then
    echo "$(id -un) cannot write backups to $1: if the directory is only for these backups, run \`sudo chown $(id -un): $1\`. On a shared file system, that user needs the same ID on all hosts"
fi"#;

/// The arguments are the repository's directory and that of the data. Either may not exist yet.
const CHECK_DISK: &str = r#"device() {
    until stat -L -c %d "$1/" 2>/dev/null || [ -z "$1" ]; do set -- "${1%/*}"; done
}
[ "$(device "$1")" != "$(device "$2")" ] ||
    echo "$1 is on the same file system as the data, so the backups would be lost with it: mount a shared one or another disk there, or use a bucket. If you copy the backups elsewhere yourself, add \`same-disk = true\` to the backup table""#;

impl DeclaredNode<'_> {
    /// The backup settings of the deployment. `None` unless this node is one that makes the backups.
    pub(crate) fn own_backup(&self) -> Option<&Backup> {
        let deployment = self.node.deployment;
        deployment.backup_policy_of(self.node.node).and(deployment.backup.as_ref())
    }

    /// The service and the timer, where systemd reads them. Empty unless its host makes backups.
    pub(crate) fn backup_unit_files(&self, host: &dyn Host) -> Vec<HostFile> {
        let BackupUnits { service, timer, .. } = BackupUnits::beside(&self.layout.unit);
        let mut files = Vec::new();
        for name in [service, timer] {
            if let Some(file) = self.files.get(&name) {
                files.push(HostFile {
                    path: host.unit_path(&name),
                    mode: file.mode,
                    bytes: file.bytes.to_vec(),
                });
            }
        }
        files
    }

    /// Installs the secrets of the repository, once they have opened it. So a wrong key or address fails this run, and
    /// not a timer at night.
    pub(crate) fn install_repository_secrets(&self, host: &dyn Host) -> Result<(), HostError> {
        let account = self.service().as_repository_user();
        let path = BackupUnits::beside(&self.layout.unit).secrets_file;
        let new_path = format!("{path}.new");
        let file =
            HostFile { path: new_path.clone(), mode: PRIVATE_MODE, bytes: self.secrets.repository_file() };
        file.write_with_dir(host, &account)?;
        // Only systemd reads a drop-in, so such secrets cannot be tried.
        let mut references = self.own_backup().into_iter().flat_map(Backup::repository_secrets);
        if !references.any(|(_, reference)| self.secrets.is_from_drop_in(reference)) {
            let script = format!("{}/backup.sh", self.layout.install_dir);
            host.run(
                &account,
                &["env", &format!("CACHEWRIGHT_SECRETS={new_path}"), "sh", &script, "--init"],
            )?;
        }
        host.run(&account, &["mv", "-f", &new_path, &path]).map(drop)
    }

    /// Reads the installed backup policy, and whether the units need to be installed, replaced or removed.
    pub(super) fn inspect_backup_timer(&self, host: &dyn Host) -> Result<BackupTimer, HostError> {
        if !self.node.deployment.is_server() {
            return Ok(BackupTimer::default());
        }
        let units = BackupUnits::beside(&self.layout.unit);
        let paths = [&*host.unit_path(&units.service), &*host.unit_path(&units.timer)];
        let mut found = host.read(self.service(), &paths)?;
        let service_file = &found[0];
        let timer_file = &found[1];
        let policy =
            service_file.as_ref().and_then(|text| BackupUnits::policy_in(&String::from_utf8_lossy(text)));
        // A node that makes no backups should have neither unit.
        if self.own_backup().is_none() {
            return Ok(BackupTimer { policy, is_outdated: service_file.is_some() || timer_file.is_some() });
        }
        found.extend(host.read(&self.service().as_repository_user(), &[&units.secrets_file])?);
        // `wanted` is in the order of `found`.
        let unit_texts = self.backup_unit_files(host).into_iter().map(|file| file.bytes);
        let wanted = unit_texts.chain([self.secrets.repository_file()]).map(Some);
        let timer = host.unit(&units.timer)?;
        // A timer whose state is changing counts as running: the step has just queued its start.
        let is_running = timer.is_enabled && timer.state != UnitState::Stopped;
        Ok(BackupTimer { policy, is_outdated: !is_running || !wanted.eq(found) })
    }

    /// What its host lacks for backups.
    pub(crate) fn check_backup_host(
        &self,
        host: &dyn Host,
        backup: &Backup,
    ) -> Result<Vec<String>, HostError> {
        let client = cachewright_render::client_binary(self.node.target().engine);
        let dir = backup.policy.repository.directory().unwrap_or_default();
        let args = [&self.service().binary, client, dir, REPOSITORY_USER];
        let mut problems = run_check(host, self.service(), CHECK_HOST, &args)?;
        if !dir.is_empty() {
            problems.extend(run_check(host, &self.service().as_repository_user(), CHECK_DIRECTORY, &[dir])?);
            if !backup.allows_same_disk
                && let Some(data_dir) = &self.layout.data_dir
            {
                problems.extend(run_check(host, self.service(), CHECK_DISK, &[dir, data_dir])?);
            }
        }
        if backup.user_password.as_ref().is_some_and(|password| self.secrets.is_from_drop_in(password)) {
            let service = BackupUnits::beside(&self.layout.unit).service;
            let provided = host.provided_secrets(&self.service().as_repository_user(), &service)?;
            if provided.secrets_file.is_none() && provided.environment.is_empty() {
                problems.push(format!(
                    "{} gets its secrets from a systemd drop-in, but the backup job does not: copy the lines \
                     that provide the secrets to {}.d/secrets.conf",
                    self.layout.unit,
                    host.unit_path(&service)
                ));
            }
        }
        Ok(problems)
    }
}

/// The lines that a script prints.
fn run_check(
    host: &dyn Host,
    account: &Service,
    script: &str,
    args: &[&str],
) -> Result<Vec<String>, HostError> {
    match host.run(account, &[&["sh", "-c", script, "sh"], args].concat()) {
        Ok(text) => Ok(text.lines().map(str::to_owned).collect()),
        // The user is missing, which another check reports.
        Err(HostError::Failed(_)) => Ok(Vec::new()),
        Err(error) => Err(error),
    }
}
