//! Saves a snapshot on each host before an upgrade whose data the old version cannot load, with a script that
//! restores it. Checks the disk space for that, and gives the commands that undo the upgrade.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use cachewright_change::Risk;
use cachewright_model::ServerConfig;
use cachewright_plan::{Group, Member, ObservedNode, Operation, Step};
use cachewright_render::scripts;
use cachewright_servers::names::{APPENDONLY, CLUSTER_CONFIG_FILE, DBFILENAME, DIR};
use cachewright_servers::text::shell;
use cachewright_servers::value::format_size_rounded;

use super::save::{SaveKind, save};
use crate::fleet::Fleet;
use crate::fleet::error::StepError;
use crate::host::{Host, HostError, HostFile};
use crate::node::DeclaredNode;
use crate::node::data_dir::RESTORE_FILE;
use crate::{Console, Error, HostProblem};

const RESTORE_SCRIPT: &str = include_str!("snapshot.sh");

/// Puts the server's snapshot aside. A link is enough, because a server replaces its snapshot and never writes to it.
///
/// Arguments: `$1` the directory to keep it in, `$2` the data directory, `$3` the name of the snapshot, `$4` `keep` to
/// leave the original in place, and `$5` the cluster file, or nothing.
const KEEP_SNAPSHOT_SCRIPT: &str = r#"set -e; umask 077; mkdir -p "$1"; cd "$2"; rm -f "$1/dump.new"
ln "./$3" "$1/dump.new" 2>/dev/null || cp "./$3" "$1/dump.new"
mv "$1/dump.new" "$1/dump.rdb"
[ "$4" = keep ] || rm "./$3"
[ -z "$5" ] || cp "$5" "$1/nodes.conf""#;
/// Prints the free kilobytes and the mount point for a directory, which need not exist yet.
const FREE_SPACE: &str = r#"dir=$1; until [ -d "$dir" ]; do dir=$(dirname "$dir"); done
df -Pk "$dir" | awk 'END { print $4, $6 }'"#;

/// How to undo the upgrade of a deployment.
#[derive(Debug)]
pub struct UndoInstructions {
    pub group: String,
    /// For each upgraded server, a shell command that stops it and restores its snapshot. Replicas come first.
    pub commands: Vec<String>,
}

/// The space on one file system, in bytes.
struct DiskSpace {
    free: u64,
    needed: u64,
}

/// Makes a server save, and keeps that snapshot in [`DeclaredNode::snapshot_dir`] together with `restore.sh`.
pub(super) fn keep_snapshot(
    fleet: &Fleet<'_>,
    group: &Group,
    node: &DeclaredNode<'_>,
    host: &dyn Host,
    console: &mut dyn Console,
) -> Result<(), StepError> {
    let name = &node.node.id().0;
    let unknown = || StepError::UnknownDataFiles(name.clone());
    let server = fleet.observed(&group.name, name).ok_or_else(unknown)?;
    let config = server.config().ok_or_else(unknown)?;
    let setting = |name| config.text(name).ok_or_else(unknown);
    let dir = node.snapshot_dir().ok_or_else(unknown)?;
    let data_dir = setting(DIR)?;
    let cluster_file = match config.text(CLUSTER_CONFIG_FILE) {
        _ if !group.is_cluster() => String::new(),
        Some(name) => name.to_owned(),
        // Redis 6 does not report it. If the spec has another name than the server, the copy fails.
        None => node.cluster_file().to_owned(),
    };
    let working_file = node.layout.working_file().ok_or_else(unknown)?;
    // The shell assignments at the top of `restore.sh`.
    let variables = [("data", data_dir), ("working", &working_file), ("snapshot", &dir)]
        .map(|(name, value)| shell::quote(value).map(|value| format!("{name}={value}\n")));
    let variables = variables.into_iter().collect::<Result<String, _>>().map_err(|_| unknown())?;

    // One connection for both files: after a long save, the observation is too old for a new one.
    let mut client = fleet.client(&group.name, name)?;
    save(fleet, &mut client, group, name, SaveKind::Snapshot, console)?;
    // The new engine loads these files, and an AOF may have commands that it lacks.
    if group.member(name).is_some_and(|member| member.work.migrates)
        && config.boolean(APPENDONLY) == Some(true)
    {
        save(fleet, &mut client, group, name, SaveKind::AppendOnlyFile, console)?;
    }
    // This also creates the directory of the working file, which is new after a takeover.
    node.renew_at_next_start(host)?;
    // A server without snapshots would load this one at every start, however old it is.
    let original = if config.saves_snapshots() == Some(false) { "remove" } else { "keep" };
    let args = [
        "sh",
        "-c",
        KEEP_SNAPSHOT_SCRIPT,
        "sh",
        &dir,
        data_dir,
        setting(DBFILENAME)?,
        original,
        &cluster_file,
    ];
    host.run(node.service(), &args)?;
    let bytes = restore_script(&variables).into_bytes();
    let script = HostFile { path: format!("{dir}/{RESTORE_FILE}"), mode: 0o600, bytes };
    host.write_private(node.service(), &[script])?;
    node.has_snapshot.store(true, Ordering::Relaxed);
    Ok(())
}

fn restore_script(variables: &str) -> String {
    format!("#!/bin/sh\n{variables}\n{}\n{RESTORE_SCRIPT}", scripts::TOOLS.text)
}

/// The file systems that are too full for the snapshots of a plan.
pub(crate) fn check_room(fleet: &Fleet<'_>, steps: &[Step]) -> Result<Vec<HostProblem>, Error> {
    // By host and mount point.
    let mut disks: BTreeMap<(String, String), DiskSpace> = BTreeMap::new();
    for step in steps.iter().filter(|step| step.operation == Operation::Snapshot) {
        for name in &step.nodes {
            let Some(node) = fleet.declared(&step.group, name) else { continue };
            let Some((host, dir)) = node.host.as_deref().zip(node.snapshot_dir()) else { continue };
            let (free, mount_point) =
                free_space(node, host, &dir).map_err(|error| fleet.host_error(node, &error))?;
            // The data takes less room in a snapshot than in memory.
            let member = fleet.group(&step.group).and_then(|group| group.member(name));
            let size = member.map_or(0, |member| member.data.dataset_size);
            // The snapshot stays, so a server that saves must still have room for its next file.
            let config = fleet.observed(&step.group, name).and_then(ObservedNode::config);
            let copies = if config.is_some_and(saves_nothing) { 1 } else { 2 };
            let host = fleet.model.host(node.node.host()).name.value.clone();
            disks.entry((host, mount_point)).or_insert(DiskSpace { free, needed: 0 }).needed += copies * size;
        }
    }
    let full = disks.into_iter().filter(|(_, space)| space.free < space.needed);
    let problems = full.map(|((host, mount_point), space)| {
        let free = format_size_rounded(space.free);
        let needed = format_size_rounded(space.needed);
        let text = format!(
            "{mount_point} has {free} free, but the snapshot before the upgrade may need {needed}: free some space"
        );
        HostProblem { host, text }
    });
    Ok(problems.collect())
}

/// The way back for each deployment in which one of these steps was irreversible. It includes the servers that earlier
/// runs have upgraded.
pub(crate) fn undo_instructions(fleet: &Fleet<'_>, attempted: &[Step]) -> Vec<UndoInstructions> {
    let mut instructions = Vec::new();
    for group in &fleet.groups {
        let is_upgraded =
            attempted.iter().any(|step| step.group == group.name && step.has_risk(Risk::Irreversible));
        if !is_upgraded {
            continue;
        }
        // A server that has been upgraded has no irreversible work left.
        let mut upgraded: Vec<&Member> =
            group.members.iter().filter(|member| !member.work.is_irreversible()).collect();
        // Replicas first: once they are stopped, nothing can start a failover.
        upgraded.sort_by_key(|member| member.is_running() && member.is_primary());
        let commands: Vec<String> =
            upgraded.iter().filter_map(|member| restore_command(fleet, group, member)).collect();
        if !commands.is_empty() {
            instructions.push(UndoInstructions { group: group.name.clone(), commands });
        }
    }
    instructions
}

/// The shell command that stops a server and restores its snapshot from before the upgrade.
fn restore_command(fleet: &Fleet<'_>, group: &Group, member: &Member) -> Option<String> {
    let node = fleet.declared(&group.name, &member.name)?;
    let script = format!("{}/{RESTORE_FILE}", node.snapshot_dir()?);
    // A server that this run has added has no snapshot, and so no script.
    node.read(&script)?;
    node.host.as_ref()?.command_to_stop_and_run(node.service(), &node.layout.unit, &script)
}

fn saves_nothing(config: &ServerConfig) -> bool {
    config.persists() == Some(false)
}

/// The free bytes, and the mount point.
fn free_space(node: &DeclaredNode<'_>, host: &dyn Host, dir: &str) -> Result<(u64, String), HostError> {
    let output = host.run(node.service(), &["sh", "-c", FREE_SPACE, "sh", dir])?;
    let parsed = output.split_once(' ').and_then(|(kilobytes, mount_point)| {
        Some((kilobytes.parse::<u64>().ok()? * 1024, mount_point.to_owned()))
    });
    parsed.ok_or_else(|| HostError::Failed(format!("`df` does not show the free space of {dir}")))
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use cachewright_test_servers::broken_tools::assert_fails_closed;
    use cachewright_test_servers::files::write;

    #[test]
    fn moved_slots_prevent_a_restore_whichever_tool_is_broken() {
        let dir = tempfile::TempDir::new().unwrap();
        let write_nodes = |path: &str, slots: &str| {
            let line = format!("id 127.0.0.1:1@2 myself,master - 0 0 1 connected {slots}\n");
            write(&dir.path().join(path), line.as_bytes(), 0o600);
        };
        let script = super::restore_script("data=. working=/dev/null snapshot=kept");
        let mut command = Command::new("sh");
        command.args(["-c", &script, "restore.sh", "--check"]).current_dir(&dir);
        write_nodes("kept/nodes.conf", "0-99");
        write_nodes("nodes.conf", "0-99");
        assert!(command.status().unwrap().success());
        write_nodes("nodes.conf", "0-50");
        assert_fails_closed(&mut command, 5);
    }
}
