//! The `backup` table of a deployment that is not on a managed service.

use cachewright_diagnostic::{Diagnostic, Spanned, builtin};

use super::context::Lowering;
use crate::spec::{BackupSpec, Repository, Seconds};
use crate::{AccessKey, Backup, BackupPolicy};

/// Validates the `backup` table of `deployment`. Returns `None` if `to` or `password` is missing.
pub(super) fn backup(
    lowering: &mut Lowering<'_>,
    deployment: &Spanned<String>,
    table: &Spanned<BackupSpec>,
) -> Option<Backup> {
    let mut problems = check_times(table);
    problems.extend(check_access_key(table));
    if table.to.is_none() {
        let help =
            "add a directory, `to = \"/mnt/backups\"`, or a bucket, `to = \"s3:s3.amazonaws.com/BUCKET\"`";
        problems.extend(missing_key(lowering, deployment, Spanned::new("to", table.span), help));
    }
    if table.password.is_none() {
        let help = "add `password.env = \"BACKUP_PASSWORD\"`, and keep a copy of it elsewhere: nothing can be restored without it";
        problems.extend(missing_key(lowering, deployment, Spanned::new("password", table.span), help));
    }
    lowering.diagnostics.extend(problems.into_iter().map(|problem| problem.owned_by(deployment)));

    let policy = BackupPolicy {
        repository: table.to.clone()?.value,
        every: table.every.map_or(Backup::DEFAULT_EVERY, |every| every.value),
        keep: table.keep.map_or(BackupSpec::DEFAULT_KEEP, |keep| keep.value),
    };
    let both_parts = table.access_key_id.clone().zip(table.secret_access_key.clone());
    let access_key = both_parts.map(|(id, secret)| AccessKey { id: id.value, secret: secret.value });
    // An invalid `user-password` has its own error, and must not be reported as missing too.
    let user_password = table.user_password.clone();
    if user_password.is_none() && lowering.has_raw_backup_key(deployment, "user-password") {
        return None;
    }
    let allows_same_disk = table.same_disk.is_some_and(|allowed| allowed.value);
    Some(Backup {
        policy,
        password: table.password.clone()?,
        user_password,
        access_key,
        allows_same_disk,
        span: table.span,
    })
}

/// The error for a required key, at the span of the table. `None` if the key may be written but could not be read,
/// which has its own error.
fn missing_key(
    lowering: &Lowering<'_>,
    deployment: &Spanned<String>,
    key: Spanned<&str>,
    help: &str,
) -> Option<Diagnostic> {
    if lowering.has_unreadable_layer || lowering.has_raw_backup_key(deployment, key.value) {
        return None;
    }
    let title = format!("the backups of `{}` need `{}`", deployment.value, key.value);
    Some(Diagnostic::new(builtin::MISSING_KEY, key.span, title).help(help))
}

/// Whether systemd's calendar and cron can both repeat something at this interval.
fn fits_calendar(Seconds(interval): Seconds) -> bool {
    let divides = |unit: u64, whole: u64| interval.is_multiple_of(unit) && whole.is_multiple_of(interval);
    divides(Seconds::MINUTE, Seconds::HOUR)
        || divides(Seconds::HOUR, Seconds::DAY)
        || interval == Seconds::WEEK
}

fn check_times(table: &BackupSpec) -> Vec<Diagnostic> {
    let mut problems = Vec::new();
    if let Some(every) = table.every.filter(|every| !fits_calendar(every.value)) {
        let title = format!("backups cannot be scheduled every {}", every.value);
        let help = "write minutes that divide an hour, such as `15m`; hours that divide a day, such as `6h`; `1d`; or `7d`";
        problems.push(Diagnostic::new(builtin::INVALID_FIELD, every.span, title).help(help));
    }
    let Some(keep) = table.keep else { return problems };
    let every = table.every.map_or(Backup::DEFAULT_EVERY, |every| every.value);
    if !keep.0.is_multiple_of(Seconds::HOUR) {
        let title = format!("backups cannot be kept for {}", keep.value);
        let help = "write whole hours, days or weeks, such as `48h` or `14d`";
        problems.push(Diagnostic::new(builtin::INVALID_FIELD, keep.span, title).help(help));
    } else if keep.value < every {
        let title = format!("backups are kept for {}, but only made every {every}", keep.value);
        let help = "raise `keep`, or lower `every`";
        problems.push(Diagnostic::new(builtin::CONTRADICTORY_SETTINGS, keep.span, title).help(help));
    }
    problems
}

fn check_access_key(table: &BackupSpec) -> Option<Diagnostic> {
    let given = table.access_key_id.as_ref().or(table.secret_access_key.as_ref())?;
    if let Some(Spanned { value: Repository::Directory(_), span }) = &table.to {
        let diagnostic =
            Diagnostic::new(builtin::MISPLACED_KEY, given.span, "backups to a directory need no access key");
        return Some(
            diagnostic
                .related(*span, "the backups go here")
                .help("remove `access-key-id` and `secret-access-key`"),
        );
    }
    if table.access_key_id.is_some() && table.secret_access_key.is_some() {
        return None;
    }
    let title = "an access key needs both `access-key-id` and `secret-access-key`";
    let help = "add the other one; or remove both, if the machine has a role that may use the bucket";
    Some(Diagnostic::new(builtin::MISSING_KEY, given.span, title).help(help))
}
