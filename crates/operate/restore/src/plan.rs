//! The steps of a restore with their risks, and what else the operator should know before approving them.

use std::collections::BTreeSet;

use cachewright_change::Risk;
use cachewright_plan::report::{key_count, size};
use cachewright_plan::{Operation, RestoreStep, Step, Warning};

use crate::survey::fraction;
use crate::{Mode, Restore, Source};

/// What a restore takes on a server: buffers, and statistics for each command. Half of this was measured on Redis 7.4.
pub(crate) const BUFFER_BYTES: u64 = 1 << 20;
/// With fewer keys than this, a sharp drop in their number is not suspicious. backup.sh has the same limit.
const FEW_KEYS: u64 = 100;

pub(crate) fn steps(restore: &Restore<'_>) -> Vec<Step> {
    let mut steps = Vec::from_iter(raise_memory_limit(restore));
    // Only loading the functions shows whether a server accepts them, so that comes before any key is deleted. But a
    // full server refuses them until then.
    if restore.trial.is_full {
        steps.extend(delete_keys(restore));
        steps.extend(load_functions(restore));
    } else {
        steps.extend(load_functions(restore));
        steps.extend(delete_keys(restore));
    }
    steps.push(copy_keys(restore));
    steps.push(on_all_servers(restore, RestoreStep::Persist));
    steps
}

fn on_primaries(Restore { target, .. }: &Restore<'_>, step: RestoreStep) -> Step {
    let names = target.primaries.iter().map(|primary| primary.name.clone()).collect();
    Step::new(&target.deployment, names, Operation::Restore(step))
}

fn on_all_servers(Restore { target, .. }: &Restore<'_>, step: RestoreStep) -> Step {
    Step::new(&target.deployment, target.running.clone(), Operation::Restore(step))
}

fn raise_memory_limit(restore: &Restore<'_>) -> Option<Step> {
    for (index, primary) in restore.target.primaries.iter().enumerate() {
        // The estimate is rough, and raising the limit does no harm.
        if let Some(limit) = primary.declared_limit
            && needed_memory(restore, index) > primary.memory_limit / 2
        {
            return Some(on_all_servers(restore, RestoreStep::RaiseMemoryLimit(limit)));
        }
    }
    None
}

fn load_functions(restore: &Restore<'_>) -> Option<Step> {
    let functions = &restore.trial.functions;
    if functions.to_load.is_empty() {
        return None;
    }
    let mut step =
        on_primaries(restore, RestoreStep::LoadFunctions(functions.to_load.iter().cloned().collect()));
    for name in &functions.replaced {
        let reason = format!(
            "the servers have different code for the function library {name}, and the restore overwrites that code"
        );
        step.risks.push(Warning { risk: Risk::DataLoss, reason });
    }
    Some(step)
}

fn delete_keys(restore: &Restore<'_>) -> Option<Step> {
    let existing = restore.existing.keys;
    if restore.mode() == Mode::OnlyMissing || existing == 0 {
        return None;
    }
    let shared = restore.existing.shared_keys();
    let loss = match existing.saturating_sub(shared) {
        0 => "these keys go back to their values in the source".to_owned(),
        _ if shared == 0 => "the source has none of these keys".to_owned(),
        others => {
            format!("the source lacks {others} of these keys, and the rest go back to their values in it")
        }
    };
    let mut step = on_primaries(restore, RestoreStep::DeleteKeys(existing));
    let reason = format!("{loss}. To keep them and only add the missing keys, use `--only-missing`");
    step.risks.push(Warning { risk: Risk::DataLoss, reason });
    Some(step)
}

fn copy_keys(restore: &Restore<'_>) -> Step {
    let mut count = 0;
    let mut bytes = 0_u64;
    let mut risks = Vec::new();
    for (index, primary) in restore.target.primaries.iter().enumerate() {
        count += added_keys(restore, index);
        bytes = bytes.saturating_add(added_memory(restore, index));
        let needed = needed_memory(restore, index);
        if needed > primary.highest_limit() {
            let effect = if primary.evicts_any_key {
                "so it may evict keys"
            } else {
                "so the restore may stop half way, unless its `maxmemory-policy` lets it evict enough keys"
            };
            let limit = size(primary.highest_limit());
            let reason =
                format!("{} may need {} of memory, but has {limit}, {effect}", primary.name, size(needed));
            risks.push(Warning { risk: Risk::Eviction, reason });
        }
    }
    let mut step = on_primaries(restore, RestoreStep::CopyKeys { count, bytes });
    step.risks = risks;
    step.note = Some(match restore.mode() {
        Mode::Replace => {
            "until this ends, clients find only some of the keys, and what they write may be overwritten"
        }
        Mode::OnlyMissing if restore.existing.match_source => {
            "the existing keys are as in the source, so they stay"
        }
        Mode::OnlyMissing => {
            "existing keys keep their values. Keys that were deleted on purpose come back too"
        }
    });
    step
}

/// The keys that the primary with this index gets.
fn added_keys(restore: &Restore<'_>, index: usize) -> u64 {
    let keys = restore.survey.shares[index].keys;
    match restore.mode() {
        Mode::Replace => keys,
        Mode::OnlyMissing => keys.saturating_sub(restore.existing.shared[index]),
    }
}

/// An estimate of the bytes that those keys take.
fn added_memory(restore: &Restore<'_>, index: usize) -> u64 {
    let share = restore.survey.shares[index];
    // The source had about the same overhead as this server.
    let bytes = share.memory.saturating_sub(restore.target.primaries[index].overhead).max(share.weight);
    fraction(bytes, added_keys(restore, index), share.keys)
}

/// An estimate of the most bytes that the primary with this index uses during the restore.
pub(crate) fn needed_memory(restore: &Restore<'_>, index: usize) -> u64 {
    let primary = &restore.target.primaries[index];
    let base = match restore.mode() {
        Mode::Replace => primary.overhead,
        Mode::OnlyMissing => primary.used_memory,
    };
    added_memory(restore, index).saturating_add(base + BUFFER_BYTES)
}

pub(crate) fn warnings(restore: &Restore<'_>) -> Vec<String> {
    let Restore { survey, trial, .. } = restore;
    let mut lines = [&survey.omissions[..], &trial.warnings].concat();
    lines.extend(larger_backup(restore.source));
    if restore.target.has_unfinished_restore {
        lines.push(
            "an earlier restore has not finished, so the servers may have only some of its keys".to_owned(),
        );
    } else if survey.keys() > 0 && restore.existing.shared_keys() == survey.keys() {
        lines.push(
            "the servers already have every key of the source, so this brings no lost key back".to_owned(),
        );
    }
    if survey.expired_keys() > 0 {
        lines.push(format!(
            "the restore leaves out what has expired or is empty: {}",
            key_count(survey.expired_keys())
        ));
    }

    let metadata = || survey.contents.iter().map(|contents| &contents.summary.metadata);
    if matches!(restore.source, Source::Files(_))
        && survey.omissions.is_empty()
        && metadata().any(|file| file.is_shard)
    {
        lines.push(
            "the source is from a cluster, and a file does not list its slots: make sure that you pass one file \
             for each shard"
                .to_owned(),
        );
    }
    let module_data: BTreeSet<&str> =
        metadata().flat_map(|file| &file.module_data).map(String::as_str).collect();
    if !module_data.is_empty() {
        lines.push(format!(
            "what modules keep outside of keys is not restored ({}). If the source had search indexes, create them again",
            Vec::from_iter(module_data).join(", ")
        ));
    }
    lines
}

/// Names the newest earlier backup with at least twice the keys. After a `FLUSHALL`, the timer keeps storing backups.
fn larger_backup(source: &Source) -> Option<String> {
    let Source::Backup { backup, earlier, .. } = source else { return None };
    let larger = earlier.iter().rfind(|other| other.keys >= FEW_KEYS && other.keys / 2 >= backup.keys)?;
    Some(format!(
        "this backup has {}, but the earlier backup {id} has {}. If keys were lost in between, use \
         `--backup {id} --only-missing`",
        key_count(backup.keys),
        larger.keys,
        id = larger.id
    ))
}
