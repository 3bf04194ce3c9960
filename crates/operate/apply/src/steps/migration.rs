//! Migrates a deployment to another engine, such as from Redis to Valkey. A replica *on trial* runs the new engine, and
//! may not be promoted until its keys were compared with its primary's.
//!
//! Each node that moves has a note beside its rendered files, which `start.sh` appends to the configuration. It names the
//! old unit, and has the settings of the migration. A note without text means that there is no migration.
//!
//! The steps for a node are [`begin_migration`], [`write_note`] at its restart, [`verify`]
//! and [`end_migration`]. [`Run::return_replicas`] is the way back. `member.work.migrates` means that a member
//! has yet to move, and `member.is_migrating` that it has a note.
//!
//! [`Run::return_replicas`]: crate::run::Run::return_replicas

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use cachewright_change::compatibility::{DataFormat, describe_keys};
use cachewright_diagnostic::pluralize;
use cachewright_live::redis::RedisClient;
use cachewright_plan::{Group, Member, ObservedNode, RestartReason};
use cachewright_servers::names::{
    APPENDONLY, CLUSTER_REPLICA_NO_FAILOVER, DBFILENAME, DIR, RDB_VERSION_CHECK, REPLICA_PRIORITY,
};

use super::old_units::replaced_unit;
use super::save::{SaveKind, save};
use super::verify::compare_keys;
use crate::Console;
use crate::fleet::Fleet;
use crate::fleet::command::words;
use crate::fleet::error::StepError;
use crate::fleet::send::send_and_save_on;
use crate::host::{Host, HostError};
use crate::node::DeclaredNode;
use crate::node::migration_note::{OLD_UNIT_PREFIX, ON_TRIAL, RELAXED};
use crate::observe::progress::POLL_INTERVAL;

/// How long a replica is watched at least. The plan looks at it again before every later step.
const MIN_WATCH: Duration = Duration::from_secs(3);

/// The `CONFIG SET` that gives a setting its value from the spec.
fn reset_command(node: &DeclaredNode<'_>, name: &str) -> Option<Vec<Vec<u8>>> {
    let value = node.node.directives()?.value(name)?.to_string();
    Some(words(&["CONFIG", "SET", name, &value]))
}

/// Keeps the installed files of a node, before those for the new engine replace them.
pub(super) fn begin_migration(
    fleet: &Fleet<'_>,
    member: &Member,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
) -> Result<(), HostError> {
    // After an interrupted run, the installed files may already be the new ones.
    if !node.migration_note().is_empty() {
        return Ok(());
    }
    node.copy_files(host, &node.layout.install_dir, &node.old_files_dir())?;
    write_note(fleet, member, node, host)
}

/// Writes the note of a node: its old unit, and the settings that it needs for the move.
pub(super) fn write_note(
    fleet: &Fleet<'_>,
    member: &Member,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
) -> Result<(), HostError> {
    let mut note = format!("{OLD_UNIT_PREFIX}{}\n", replaced_unit(&member.work.restart).unwrap_or_default());
    let loads_foreign_format = member.work.restart.iter().any(|reason| match reason {
        RestartReason::Version { from, to } => DataFormat::between(*from, *to) == Some(DataFormat::Foreign),
        _ => false,
    });
    if loads_foreign_format {
        note += RELAXED;
    }
    // A replica is on trial while its primary still runs the old engine.
    let group = fleet.group(&node.node.group_dir());
    if group.and_then(|group| group.member(member.primary()?)).is_some_and(|primary| primary.work.migrates) {
        note += ON_TRIAL;
    }
    node.write_migration_note(host, &note)
}

/// Checks that a replica on the new engine has the keys of its primary, and drops no writes. With `ends_trial`,
/// the replica may be promoted afterwards. Returns a warning if some keys could not be compared.
pub(super) fn verify(
    fleet: &Fleet<'_>,
    group: &Group,
    name: &str,
    primary: &str,
    ends_trial: bool,
) -> Result<Option<String>, StepError> {
    let start = Instant::now();
    let mut source = fleet.client(&group.name, primary)?;
    let mut replica = fleet.client(&group.name, name)?;
    let comparison = compare_keys(&mut source, &mut replica)?;
    let mut findings = Vec::new();
    if comparison.different.count > 0 {
        findings.push(format!(
            "the replica differs from its primary in at least {}",
            describe_keys(&comparison.different)
        ));
    }
    // Watch for a while whether it fails to apply new writes.
    loop {
        findings.extend(dropped_writes(&mut replica)?);
        if !findings.is_empty() {
            return Err(StepError::FailedTrial(findings.join("; ")));
        }
        if start.elapsed() >= MIN_WATCH {
            break;
        }
        std::thread::sleep(POLL_INTERVAL);
    }

    let node = fleet.declared(&group.name, name).ok_or_else(|| StepError::NotConnected(name.to_owned()))?;
    if ends_trial {
        if let Some(host) = node.host.as_deref() {
            node.write_migration_note(host, &node.migration_note().replace(ON_TRIAL, ""))?;
        }
        let commands = [REPLICA_PRIORITY, CLUSTER_REPLICA_NO_FAILOVER].map(|name| reset_command(node, name));
        send_and_save_on(fleet, &mut replica, &group.name, name, commands.into_iter().flatten().collect())?;
    }
    node.is_verified.store(true, Ordering::Relaxed);
    let unsettled = &comparison.unsettled;
    Ok((unsettled.count > 0).then(|| {
        format!(
            "{name}: could not compare {} with the primary, because clients kept changing \
            them",
            describe_keys(unsettled)
        )
    }))
}

/// Rewrites the data files in the new engine's format, and then clears the note. Without the note, the server
/// could not load the old files.
pub(super) fn end_migration(
    fleet: &Fleet<'_>,
    group: &Group,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
    console: &mut dyn Console,
) -> Result<(), StepError> {
    let name = &node.node.id().0;
    let unknown = || StepError::UnknownDataFiles(name.clone());
    let config = fleet.observed(&group.name, name).and_then(ObservedNode::config).ok_or_else(unknown)?;
    // One connection for all of it: after a long save, the observation is too old for a new one.
    let mut client = fleet.client(&group.name, name)?;
    if config.boolean(APPENDONLY) == Some(true) {
        save(fleet, &mut client, group, name, SaveKind::AppendOnlyFile, console)?;
    }
    // The old working file has passwords, and an old role that a later start must not take.
    let mut old_files: Vec<String> = ["redis.conf", "valkey.conf"]
        .into_iter()
        .filter(|file| *file != node.layout.conf_file)
        .filter_map(|file| node.data_file(file))
        .collect();
    // A snapshot in the old format must not stay. Delete it, or replace it with a new one.
    if config.saves_snapshots() == Some(false) {
        let (dir, file) = config.text(DIR).zip(config.text(DBFILENAME)).ok_or_else(unknown)?;
        old_files.push(format!("{dir}/{file}"));
    } else {
        save(fleet, &mut client, group, name, SaveKind::Snapshot, console)?;
    }
    let remove: Vec<&str> =
        ["rm", "-f", "--"].into_iter().chain(old_files.iter().map(String::as_str)).collect();
    host.run(node.service(), &remove)?;
    let commands = [RDB_VERSION_CHECK, CLUSTER_REPLICA_NO_FAILOVER].map(|name| reset_command(node, name));
    node.renew_at_next_start(host)?;
    send_and_save_on(fleet, &mut client, &group.name, name, commands.into_iter().flatten().collect())?;
    Ok(node.write_migration_note(host, "")?)
}

/// Describes the writes from its primary that a replica could not apply. `None` if there are none. Commands that the
/// replica does not know are counted, but cannot be named.
fn dropped_writes(replica: &mut RedisClient) -> Result<Option<String>, StepError> {
    let count = replica.info()?.counters.integer("unexpected_error_replies").unwrap_or(0);
    if count == 0 {
        return Ok(None);
    }
    let stats = replica.command_stats()?.into_iter();
    // The comparison itself may have got errors from the commands that set up a connection.
    let is_setup_command = |name: &str| name == "readonly" || name == "select" || name.contains('|');
    let failed = stats.filter(|(name, stats)| stats.failed_calls > Some(0) && !is_setup_command(name));
    let names: Vec<String> = failed.map(|(name, _)| name.to_uppercase()).collect();
    let count = pluralize(usize::try_from(count).unwrap_or(usize::MAX), "write");
    let which = if names.is_empty() { String::new() } else { format!(", among them {}", names.join(", ")) };
    Ok(Some(format!(
        "the replica failed to apply {count} from its primary{which}. Search its log for `== \
        CRITICAL ==` to see each one"
    )))
}
