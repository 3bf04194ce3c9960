//! What a change to the backups of a deployment can do, and whether the newest backup is overdue.

use std::time::SystemTime;

use cachewright_live::backups::{RepositoryError, StoredBackup};
use cachewright_live::{BackupStatus, Counters, LastBackup};
use cachewright_model::spec::Seconds;
use cachewright_model::{Backup, BackupPolicy, Model, StatusKey};

use crate::risks::Harm;
use crate::{Action, Change, ChangeClass, ComparedValue, Hazard, Risk, Severity, Subject};

const LOOK_AT_JOB: &str =
    "read the log of the backup job: see `cachewright explain backup#when-a-backup-fails`";
const FINISH_RESTORE: &str =
    "unless the restore is still running, finish it: see `cachewright explain backup#if-a-restore-stops`";

/// The risk of replacing the `old` policies with a new one, or with none. Each host that makes backups has its own old one.
pub fn hazard(old: &[&BackupPolicy], new: Option<&BackupPolicy>) -> Option<Hazard> {
    let Some(new) = new else {
        let stopped = Hazard::new(
            [Risk::DataLoss],
            "no more backups are made. The existing backups stay in the repository",
        );
        return (!old.is_empty()).then_some(stopped);
    };
    // The longest that backups were kept in the new repository. `None` if the repository was not in use.
    let longest_keep = old.iter().filter(|old| old.repository == new.repository).map(|old| old.keep).max();
    match longest_keep {
        None => {
            let warning =
                format!("all keys are copied to {}; make sure that this repository is yours", new.repository);
            Some(Hazard::new([Risk::Exposure], warning))
        }
        Some(keep) if new.keep < keep => {
            let warning = format!("backups are deleted after {} instead of {keep}", new.keep);
            Some(Hazard::new([Risk::DataLoss], warning))
        }
        Some(_) => None,
    }
}

/// The edits of backups between two specs, each with the name of its deployment. A new deployment counts too, because its
/// data goes to a new destination.
pub fn compare_specs(old: &Model, new: &Model) -> Vec<(String, Change)> {
    let mut changes = Vec::new();
    for deployment in new.servers() {
        let name = &deployment.name.value;
        let before = old.deployment(name).and_then(|previous| previous.backup.as_ref());
        let after = deployment.backup.as_ref();
        changes.extend(table_change(before, after).map(|change| (name.clone(), change)));
        if let (Some(_), Some(after)) = (before, after)
            && old.name != new.name
        {
            let [live, wanted] =
                [old, new].map(|spec| ComparedValue::Text(deployment.backup_name(&spec.name)));
            let change = Change::new(Subject::Backup, ChangeClass::Changed, wanted, live);
            changes.push((
                name.clone(),
                change.risky(Harm::RenamedBackups.hazard()).with_span(Some(after.span)),
            ));
        }
    }
    changes
}

/// The edit of one `backup` table. `None` if there is none.
fn table_change(old: Option<&Backup>, new: Option<&Backup>) -> Option<Change> {
    if old.map(|old| (&old.policy, old.secrets())) == new.map(|new| (&new.policy, new.secrets())) {
        return None;
    }
    let old_policy = Vec::from_iter(old.map(|old| &old.policy));
    let mut hazards = Vec::from_iter(hazard(&old_policy, new.map(|new| &new.policy)));
    if let Some((old, new)) = old.zip(new) {
        hazards.extend(later_harms(old, new).into_iter().map(Harm::hazard));
    }
    let mut change = Change::new(Subject::Backup, ChangeClass::Changed, describe(new), describe(old));
    change.hazard = hazards.into_iter().reduce(Hazard::and);
    Some(change.with_span(new.map(|new| new.span)))
}

/// What only shows at the next backup or restore, so that `apply` needs no `--accept` for it.
fn later_harms(old: &Backup, new: &Backup) -> Vec<Harm> {
    let mut harms = Vec::new();
    if new.policy.every > old.policy.every {
        harms.push(Harm::RarerBackups);
    }
    if old.policy.repository == new.policy.repository {
        if old.password.value != new.password.value {
            harms.push(Harm::OtherBackupPassword);
        }
        if old.access_key.is_some() && new.access_key.is_none() {
            harms.push(Harm::NoAccessKey);
        }
    }
    harms
}

fn describe(backup: Option<&Backup>) -> ComparedValue {
    let Some(backup) = backup else { return ComparedValue::Absent };
    let BackupPolicy { repository, every, keep } = &backup.policy;
    let secrets: Vec<String> = backup.secrets().iter().map(|(_, secret)| secret.to_string()).collect();
    ComparedValue::Text(format!(
        "every {every} to {repository}, kept for {keep}, with {}",
        secrets.join(", ")
    ))
}

/// What one server knows about the backups of its deployment.
pub struct Recorded<'a> {
    pub status: BackupStatus,
    pub counters: &'a Counters,
}

impl Recorded<'_> {
    /// Whether the server has no record, although it has not restarted since one was due.
    fn lacks_due_record(&self, max_age: Seconds) -> bool {
        self.status.last_backup == Some(LastBackup::NotRecorded)
            && self.counters.integer("uptime_in_seconds") > Some(max_age.0)
    }

    fn may_have_evicted(&self) -> bool {
        self.counters.integer("evicted_keys") != Some(0)
    }
}

/// Reports backups that are suspended, failing, missing or overdue, for `drift`. `newest` is the deployment's newest
/// backup in its repository.
pub fn compare_stored(
    backup: &Backup,
    recorded: &[Recorded<'_>],
    newest: Result<Option<&StoredBackup>, &RepositoryError>,
    now: SystemTime,
) -> Option<Change> {
    if recorded.iter().any(|server| server.status.has_unfinished_restore) {
        return Some(difference(backup, "suspended: a restore has not finished", FINISH_RESTORE));
    }
    let mut recorded_start = None;
    for server in recorded {
        match server.status.last_backup {
            Some(LastBackup::Failed) => {
                return Some(difference(backup, "the last backup has failed", LOOK_AT_JOB));
            }
            Some(LastBackup::Stored(time)) => recorded_start = recorded_start.max(Some(time)),
            Some(LastBackup::NotRecorded) | None => {}
        }
    }
    let started = match (newest, recorded_start) {
        (Ok(Some(newest)), _) => newest.started,
        (Ok(None), _) => {
            return Some(difference(backup, &format!("none in {}", backup.policy.repository), LOOK_AT_JOB));
        }
        (Err(error), _) if !error.is_about_this_machine() => {
            return Some(Change::unreadable(Subject::Backup, error.to_string()).with_span(Some(backup.span)));
        }
        (Err(_), Some(time)) => time,
        (Err(_), None) => return Some(without_record(backup, recorded)),
    };
    let now = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let age = Seconds(now.as_secs().saturating_sub(started));
    if age <= backup.policy.max_age() {
        return None;
    }
    Some(difference(backup, &format!("overdue: the newest is {} old", age.rounded()), LOOK_AT_JOB))
}

fn without_record(backup: &Backup, recorded: &[Recorded<'_>]) -> Change {
    let lacking: Vec<_> =
        recorded.iter().filter(|server| server.lacks_due_record(backup.policy.max_age())).collect();
    if lacking.iter().any(|server| !server.may_have_evicted()) {
        return difference(backup, "the servers have no record of any backup", LOOK_AT_JOB);
    }
    let key = StatusKey::LastBackup.name();
    let reason = if recorded.iter().any(|server| server.status.last_backup.is_some()) {
        format!("the key `{key}` is not set yet, or was evicted")
    } else {
        format!("could not read the key `{key}` on its primary")
    };
    let mut change = Change::unreadable(
        Subject::Backup,
        format!("{reason}; `cachewright restore --list` shows the backups"),
    );
    // A new deployment has no backup yet, and that must not fail the run.
    if lacking.is_empty() {
        change.class = ChangeClass::Skipped;
    }
    change.with_span(Some(backup.span))
}

fn difference(backup: &Backup, live: &str, advice: &str) -> Change {
    let wanted = ComparedValue::Text(format!("one every {}", backup.policy.every));
    let change =
        Change::new(Subject::Backup, ChangeClass::Changed, wanted, ComparedValue::Text(live.to_owned()));
    change
        .severity(Severity::DataAtRisk)
        .action(Action::Manual(advice.to_owned()))
        .with_span(Some(backup.span))
}
