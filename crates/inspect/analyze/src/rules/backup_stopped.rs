//! Detects a failed backup, and an unfinished restore, which suspends all backups.

use cachewright_diagnostic::Diagnostic;
use cachewright_live::LastBackup;

use super::rule;
use crate::MeasuredNode;

rule!("backup-stopped", group: Health, level: Warning, category: "persistence");

fn check(node: &MeasuredNode<'_>) -> Option<Diagnostic> {
    if node.backup_status.has_unfinished_restore {
        let title = "a restore has not finished: keys may be missing, and no backup is stored";
        let help =
            "unless it is still running, finish it: see `cachewright explain backup#if-a-restore-stops`";
        return Some(node.diagnostic(RULE, title).help(help));
    }
    // The key stays after the backups were removed from the spec.
    let has_backups = node.deployment().is_none_or(|deployment| deployment.backup.is_some());
    if has_backups && node.backup_status.last_backup == Some(LastBackup::Failed) {
        let help = "read the log of the backup job: see `cachewright explain backup#when-a-backup-fails`";
        return Some(node.diagnostic(RULE, "the last backup has failed").help(help));
    }
    None
}
