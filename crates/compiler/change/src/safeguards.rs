//! Edits of a spec that change no setting, but weaken what protects a fleet later: where its nodes and files are, who has
//! its secrets, and what `check` and the alerts notice. None needs `--accept`, and the opposite edits are not reported.
//!
//! Settings declare such harm in `risks/settings/`, and backups in `backup.rs`.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_diagnostic::Owner;
use cachewright_lint::{first_outage, is_entry_lowered};
use cachewright_model::failover::replication_groups;
use cachewright_model::spec::{Lint, NameMap, Purpose, SecretRef, Survives};
use cachewright_model::{Deployment, Host, Model};
use cachewright_render::secrets;
use cachewright_servers::names::DIR;
use cachewright_servers::value::format_size;

use crate::risks::{Harm, new_outage, shared_secret};
use crate::{Change, ChangeClass, Hazard, Subject};

/// These are in memory, or systemd empties them at boot.
const VOLATILE_DIRS: [&str; 4] = ["/dev/shm", "/run", "/tmp", "/var/run"];

/// Returns each change with the heading that it is reported under: a deployment, or a table of the spec.
pub fn compare_specs(old: &Model, new: &Model) -> Vec<(String, Change)> {
    let mut all = Vec::new();
    let mut add = |heading: &str, changes: Vec<Change>| {
        all.extend(changes.into_iter().map(|change| (heading.to_owned(), change)));
    };
    // A spec that is new or deleted has no safeguards to compare.
    if !old.deployments.is_empty() && !new.deployments.is_empty() {
        add("lints", lowered_lints([old, new], None, [&old.lints, &new.lints]));
        add("hosts", lost_host_facts(old, new));
        if old.monitoring && !new.monitoring {
            let [before, after] = [old, new].map(|spec| Some(spec.monitoring.to_string()));
            add("integrations", vec![edit("monitoring", before, after, Harm::NoAlerts.hazard())]);
        }
    }
    let owners = secret_owners(old, new);
    for deployment in &new.deployments {
        let previous = counterpart(old, deployment);
        let mut changes = Vec::from_iter(volatile_dir_change(previous, deployment));
        changes.extend(shared_secrets(old, new, deployment, &owners));
        if let Some(previous) = previous {
            let tables = [&previous.spec.lints, &deployment.spec.lints];
            changes.extend(lowered_lints([old, new], Some(deployment.owner()), tables));
            changes.extend(purpose_change(previous, deployment));
            changes.extend(promise_change(previous, deployment));
            changes.extend(layout_change((old, previous), (new, deployment)));
            changes.extend(key_changes(previous, deployment));
        }
        for change in &mut changes {
            change.span = change.span.or(Some(deployment.name.span));
        }
        add(&deployment.dir_name(), changes);
    }
    all
}

/// The subject of a change of the entry in `lints` for a rule or a group.
pub fn lint_subject(name: &str) -> Subject {
    Subject::Key(format!("lints.{name}"))
}

fn edit(key: &str, old: Option<String>, new: Option<String>, hazard: Hazard) -> Change {
    Change::new(Subject::Key(key.to_owned()), ChangeClass::Changed, new.into(), old.into()).risky(hazard)
}

/// The deployment of the same name in another spec.
fn counterpart<'m>(model: &'m Model, deployment: &Deployment) -> Option<&'m Deployment> {
    model.deployments.iter().find(|other| other.owner() == deployment.owner())
}

/// The edited entries of one `lints` table that lower a level, even if they hide no finding today.
fn lowered_lints(
    [old, new]: [&Model; 2],
    owner: Option<Owner<&str>>,
    tables: [&NameMap<Lint>; 2],
) -> Vec<Change> {
    let names: BTreeSet<&str> = tables.iter().flat_map(|table| table.names()).collect();
    let mut changes = Vec::new();
    for name in names {
        let [before, after] = tables.map(|table| describe_level(table.get(name)?));
        if before != after && is_entry_lowered(old, new, owner, name) {
            let change = Change::new(lint_subject(name), ChangeClass::Changed, after.into(), before.into());
            let span = tables[1].get(name).map(|lint| lint.span);
            changes.push(change.risky(Harm::LowerLint.hazard()).with_span(span));
        }
    }
    changes
}

fn describe_level(lint: &Lint) -> Option<String> {
    let level = lint.level?.value.name();
    Some(lint.until.map_or(level.to_owned(), |until| format!("{level} until {}", until.value)))
}

/// Hosts that no longer state their zone or their memory.
fn lost_host_facts(old: &Model, new: &Model) -> Vec<Change> {
    let mut changes = Vec::new();
    for before in old.hosts.iter().filter(|host| host.zone().is_some() || host.spec.memory.is_some()) {
        let name = &before.name.value;
        let Some(after) = new.hosts.iter().find(|host| host.name.value == *name) else { continue };
        let zone = [before, after].map(|host| host.zone().map(str::to_owned));
        let memory = [before, after].map(|host| Some(format_size(host.spec.memory?.0)));
        changes.extend(removal(&format!("{name}.zone"), zone, Harm::LostFact));
        changes.extend(removal(&format!("{name}.memory"), memory, Harm::LostFact));
    }
    changes
}

/// The change of a key that only the old side has.
fn removal(key: &str, [old, new]: [Option<String>; 2], harm: Harm) -> Option<Change> {
    (old.is_some() && new.is_none()).then(|| edit(key, old, new, harm.hazard()))
}

fn key_changes(old: &Deployment, new: &Deployment) -> Vec<Change> {
    let specs = [&old.spec, &new.spec];
    let write_rate = specs.map(|spec| Some(format_size(spec.write_rate?.0)));
    let mut changes = Vec::from_iter(removal("write-rate", write_rate, Harm::LostFact));

    let [before, after] = specs.map(|spec| Some(spec.managed.as_ref()?.endpoint.as_ref()?.value.clone()));
    if before.is_some() && before != after {
        changes.push(edit("managed.endpoint", before, after, Harm::OtherEndpoint.hazard()));
    }
    changes
}

/// A cache has the fewest safeguards, even fewer than a deployment without a `purpose`.
fn purpose_change(old: &Deployment, new: &Deployment) -> Option<Change> {
    let [before, after] = [old, new].map(|side| side.spec.purpose.map(|purpose| purpose.value));
    let is_safe = match before {
        None => after != Some(Purpose::Cache),
        Some(Purpose::Cache) => true,
        Some(Purpose::Store | Purpose::Queue) => before == after,
    };
    if is_safe {
        return None;
    }
    let [before, after] = [before, after].map(|purpose| Some(purpose?.name().to_owned()));
    Some(edit("purpose", before, after, Harm::OtherPurpose.hazard()))
}

/// A lower `survives`. On a managed service, the properties that follow from it have the warning.
fn promise_change(old: &Deployment, new: &Deployment) -> Option<Change> {
    // `nothing` also turns off the rules that check a deployment without the key.
    const WEAKEST_FIRST: [Option<Survives>; 4] =
        [Some(Survives::Nothing), None, Some(Survives::Host), Some(Survives::Zone)];
    let promises = [old, new].map(|side| side.spec.survives.map(|survives| survives.value));
    let [old_rank, new_rank] =
        promises.map(|promise| WEAKEST_FIRST.iter().position(|other| *other == promise));
    if new_rank >= old_rank || new.platform.is_managed() {
        return None;
    }
    let [before, after] = promises.map(|promise| Some(promise?.name().to_owned()));
    Some(edit("survives", before, after, Harm::LowerPromise.hazard()))
}

/// Nodes that are placed so that the deployment no longer survives the failure of any one host or zone. Settings and
/// topologies that prevent a failover have their own warnings.
fn layout_change(
    (old_model, old): (&Model, &Deployment),
    (new_model, new): (&Model, &Deployment),
) -> Option<Change> {
    if !old.has_replicas() || old.topology.name() != new.topology.name() || !new.platform.has_hosts() {
        return None;
    }
    let hosts = [hosts_of(old_model, old), hosts_of(new_model, new)];
    let [before, after] = hosts
        .each_ref()
        .map(|hosts| hosts.iter().map(|host| (&host.address.value, host.zone())).collect::<Vec<_>>());
    // This spares most edits the simulation, which takes a while for a large cluster.
    if before == after && replication_groups(old) == replication_groups(new) {
        return None;
    }
    // A host without a zone can be in any.
    let knows_zones = hosts.iter().flatten().all(|host| host.zone().is_some());
    let kinds: &[Survives] = if knows_zones { &[Survives::Host, Survives::Zone] } else { &[Survives::Host] };
    for &kind in kinds {
        if first_outage(&old_model.fleet(), old, kind).is_some() {
            return None;
        }
        if let Some(outage) = first_outage(&new_model.fleet(), new, kind) {
            let [before, after] =
                ["survives", "does not survive"].map(|verb| Some(format!("{verb} a {}", kind.name())));
            let change = Change::new(Subject::Topology, ChangeClass::Changed, after.into(), before.into());
            return Some(change.risky(new_outage(&outage)));
        }
    }
    None
}

/// The host of each server of a deployment, and then of each of its sentinels.
fn hosts_of<'m>(model: &'m Model, deployment: &Deployment) -> Vec<&'m Host> {
    let sentinels = model.sentinels_of(deployment).into_iter().flat_map(|set| &set.nodes);
    deployment.nodes.iter().chain(sentinels).map(|node| model.host(node.host)).collect()
}

fn volatile_dir_change(old: Option<&Deployment>, new: &Deployment) -> Option<Change> {
    let old_dirs = old.map_or_else(BTreeSet::new, data_dirs);
    let is_volatile = |dir: &str| VOLATILE_DIRS.iter().any(|volatile| Path::new(dir).starts_with(volatile));
    // Nothing gets worse if all files were already in such a directory.
    if !old_dirs.is_empty() && old_dirs.iter().all(|dir| is_volatile(dir)) {
        return None;
    }
    let dir = data_dirs(new).into_iter().find(|dir| is_volatile(dir) && !old_dirs.contains(dir))?;
    let old_dir = old_dirs.into_iter().next();
    let change = Change::new(
        Subject::Runtime("data directory"),
        ChangeClass::Changed,
        Some(dir).into(),
        old_dir.into(),
    );
    Some(change.risky(Harm::VolatileDir.hazard()))
}

fn data_dirs(deployment: &Deployment) -> BTreeSet<String> {
    if deployment.is_memcached() {
        return BTreeSet::new();
    }
    deployment.servers().filter_map(|server| server.config.text(DIR).map(str::to_owned)).collect()
}

/// Each deployment of the new spec, with the secrets that its nodes get both before and after the edit.
type SecretOwners<'m> = Vec<(&'m Deployment, BTreeSet<&'m SecretRef>)>;

fn secret_owners<'m>(old: &'m Model, new: &'m Model) -> SecretOwners<'m> {
    let mut owners = Vec::new();
    for deployment in &new.deployments {
        if let Some(previous) = counterpart(old, deployment) {
            owners.push((deployment, &secrets_of(old, previous) & &secrets_of(new, deployment)));
        }
    }
    owners
}

fn secrets_of<'m>(model: &'m Model, deployment: &'m Deployment) -> BTreeSet<&'m SecretRef> {
    deployment.nodes.iter().flat_map(|node| secrets(model, deployment, node)).collect()
}

/// The secrets of other deployments that the edit also gives to this one. `check` reports a secret that is reused within
/// a deployment, or for backups.
fn shared_secrets(
    old: &Model,
    new: &Model,
    deployment: &Deployment,
    owners: &SecretOwners<'_>,
) -> Vec<Change> {
    let mut expected =
        counterpart(old, deployment).map_or_else(BTreeSet::new, |previous| secrets_of(old, previous));
    // Sentinels have one login for all servers that they monitor.
    let sentinel_login = new.sentinels_of(deployment).and_then(|set| set.auth.as_ref());
    expected.extend(sentinel_login.map(|login| &login.password.value));

    let mut changes = Vec::new();
    for secret in secrets_of(new, deployment).difference(&expected) {
        if let Some((owner, _)) = owners.iter().find(|(_, secrets)| secrets.contains(secret)) {
            changes.push(edit(&secret.to_string(), None, Some("shared".to_owned()), shared_secret(owner)));
        }
    }
    changes
}
