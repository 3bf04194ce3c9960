//! Estimates how much memory the servers of a machine may use, itemized by use.
//!
//! `maxmemory` limits everything that the server allocates (`zmalloc_used_memory`), including the replication backlog
//! and client buffers. It does not limit what `freeMemoryGetNotCountedMemory` (evict.c) subtracts, or the additional
//! memory of the allocator, the process and a forked child.
//!
//! A [`Footprint`] is the estimate for one machine or container. It starts empty, and `estimate` adds an item for
//! each use of memory by each server there. A *shard* is any set of servers with the same data, also outside a
//! cluster.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Span, Spanned};
use cachewright_servers::catalog::Version;
use cachewright_servers::catalog::memcached::option;
use cachewright_servers::names::{
    APPENDONLY, DUAL_CHANNEL_REPLICATION_ENABLED, MAXMEMORY, MEMORY_LIMIT, REPL_BACKLOG_SIZE,
    REPL_DISKLESS_LOAD, REPL_RDB_CHANNEL, REPLICA_FULL_SYNC_BUFFER_LIMIT, REPLICA_IGNORE_MAXMEMORY,
};
use cachewright_servers::value::format_size_rounded;

use crate::failover::{can_be_primary, replication_groups};
use crate::{Deployment, Doubt, Host, HostId, Model, Node, ServerSet};

/// Resident memory of an empty server in addition to its used memory: 9 to 14 MB, measured on Redis 6.0.16 to 8.0.6
/// and Valkey 8.0.1 to 9.1.2 with jemalloc.
pub const PROCESS_BYTES: u64 = 14 << 20;

/// Resident memory of a sentinel: 10 to 14 MB, measured on the same versions.
const SENTINEL_BYTES: u64 = 14 << 20;

/// Resident memory of an empty memcached, including its first hash table: 5 to 6.2 MB, measured on 1.6.18, 1.6.38 and
/// 1.6.45. 500 connections add 0.4 MB.
pub const MEMCACHED_BYTES: u64 = 6 << 20;

/// The overhead of the allocator, one twentieth of the allocated bytes. Resident memory is 1.02 to 1.15 times as
/// large on a server that was just filled, and more later.
pub const ALLOCATOR_OVERHEAD_DIVISOR: u64 = 20;

/// A quarter of the data set is assumed to be copied while a child saves it, if the write rate is unknown.
const COPY_ON_WRITE_DIVISOR: u64 = 4;

/// How many bytes are copied for each written byte, as long as few pages are written twice: random values of 1 KB
/// dirty 1.5 pages each (Redis 7.0.15, 508 MB: 75 MB copied for 12 MB, 328 MB for 116 MB).
const COPY_ON_WRITE_AMPLIFICATION: u64 = 6;

/// How many bytes of a data set are saved, or sent and loaded, per second.
pub const SAVE_BYTES_PER_SECOND: u64 = 100 << 20;

/// What the backup job gets at least. restic derives its key with up to 128 MB, and then compresses in parallel.
const MIN_BACKUP_BYTES: u64 = 384 << 20;

/// The first version where replicas and the backlog share one buffer, and rewriting the append-only file needs none.
pub const SHARED_BUFFERS_SINCE: Version = Version::new(7, 0, 0);

/// What memory is used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemoryUse {
    /// `maxmemory`; for a replica, that of its primary.
    Maxmemory,
    /// memcached's `memory-limit`.
    MemoryLimit,
    /// The memory of an empty server: binary, libraries, stacks.
    Process,
    /// The overhead of the allocator.
    Allocator,
    /// Pages that are copied while a child saves or sends the data, with a declared write rate.
    CopyOnWrite,
    /// A fixed estimate of the copy-on-write pages, used if the spec declares no write rate.
    AssumedCopyOnWrite,
    /// Data that replicas have not read yet, beyond the backlog.
    ReplicaBuffers,
    /// Writes while the append-only file is rewritten (up to 6.2).
    RewriteBuffer,
    /// The old data that a replica keeps while it loads new data (`repl-diskless-load = "swapdb"`).
    SwapdbOldDataset,
    /// Data that a replica receives on the second channel while it loads.
    SyncBuffer,
    /// A whole sentinel.
    Sentinel,
    /// The backup job: see [`backup_memory`].
    Backup,
}

impl MemoryUse {
    /// Whether the number is set in the spec, so that a full server certainly uses that much.
    pub const fn is_declared(self) -> bool {
        matches!(self, MemoryUse::Maxmemory | MemoryUse::MemoryLimit)
    }

    /// Its name for tables.
    pub const fn title(self) -> &'static str {
        match self {
            MemoryUse::Maxmemory => MAXMEMORY,
            MemoryUse::MemoryLimit => MEMORY_LIMIT,
            MemoryUse::Process => "the processes",
            MemoryUse::Allocator => "allocator, 5%",
            MemoryUse::CopyOnWrite => "copied in a save",
            MemoryUse::AssumedCopyOnWrite => "copied in a save, 25%",
            MemoryUse::ReplicaBuffers => "buffers of replicas",
            MemoryUse::RewriteBuffer => "AOF rewrite buffer",
            MemoryUse::SwapdbOldDataset => "old data in a sync",
            MemoryUse::SyncBuffer => "writes during a sync",
            MemoryUse::Sentinel => "sentinels",
            MemoryUse::Backup => "checking a backup",
        }
    }
}

/// One use of memory, for one or several servers of a deployment that use the same amount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FootprintItem<'m> {
    /// The deployment or sentinel set.
    pub owner: &'m str,
    pub kind: MemoryUse,
    pub bytes_per_server: u64,
    /// The number of servers.
    pub count: u64,
    /// Where the number is set.
    pub span: Option<Span>,
}

impl FootprintItem<'_> {
    fn bytes(&self) -> u64 {
        self.bytes_per_server.saturating_mul(self.count)
    }
}

/// A machine with its declared memory and the memory of its servers.
#[derive(Debug)]
pub struct Footprint<'m> {
    /// The declared memory in bytes.
    pub host_memory: Spanned<u64>,
    /// The host that declares it.
    pub host: HostId,
    pub items: Vec<FootprintItem<'m>>,
    /// Deployments whose servers have no limit on this machine.
    pub unlimited_deployments: BTreeSet<&'m str>,
}

impl<'m> Footprint<'m> {
    /// The total bytes of the selected uses.
    pub fn sum(&self, includes: impl Fn(MemoryUse) -> bool) -> u64 {
        let items = self.items.iter().filter(|item| includes(item.kind));
        items.fold(0, |sum, item| sum.saturating_add(item.bytes()))
    }

    /// The selected uses as a table, with the total below.
    pub fn table(&self, includes: impl Fn(MemoryUse) -> bool + Copy) -> String {
        let mut rows: Vec<[String; 4]> = Vec::new();
        for item in self.items.iter().filter(|item| includes(item.kind)) {
            let times = if item.count == 1 { String::new() } else { format!("{} x", item.count) };
            rows.push([
                item.owner.to_owned(),
                item.kind.title().to_owned(),
                times,
                format_size_rounded(item.bytes_per_server),
            ]);
        }
        rows.push([
            "together".to_owned(),
            String::new(),
            String::new(),
            format_size_rounded(self.sum(includes)),
        ]);
        let [owner_width, kind_width, times_width, size_width] = std::array::from_fn(|column| {
            rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0)
        });
        let lines = rows.iter().map(|[owner, kind, times, size]| {
            format!("{owner:owner_width$}  {kind:kind_width$}  {times:>times_width$} {size:>size_width$}")
        });
        lines.collect::<Vec<_>>().join("\n")
    }

    /// The deployment that everything here belongs to, if there is only one.
    pub fn only_owner(&self) -> Option<&'m str> {
        let first = self.items.first()?.owner;
        self.items.iter().all(|item| item.owner == first).then_some(first)
    }

    fn add(&mut self, owner: &'m str, kind: MemoryUse, bytes_per_server: u64, span: Option<Span>) {
        if bytes_per_server == 0 {
            return;
        }
        let same = self.items.iter_mut().find(|item| {
            item.owner == owner && item.kind == kind && item.bytes_per_server == bytes_per_server
        });
        match same {
            Some(item) => item.count += 1,
            None => self.items.push(FootprintItem { owner, kind, bytes_per_server, count: 1, span }),
        }
    }
}

/// Every machine with declared memory, in the order of its hosts. Deployments that could not be read completely are
/// left out; the result is still a valid lower bound.
pub fn footprints(model: &Model) -> Vec<Footprint<'_>> {
    estimate(model, empty_footprints(model, |host| Some(host.spec.memory?.map(|size| size.0))))
}

/// How many bytes a container needs.
#[derive(Debug, Clone, Copy)]
pub struct ContainerMemory {
    /// At its usual peak.
    pub request: u64,
    /// Without a declared write rate, this allows for a save or a full sync that copies every page. At its limit, a
    /// container is killed.
    pub limit: u64,
}

impl ContainerMemory {
    fn from_footprint(footprint: &Footprint<'_>) -> Self {
        let request = footprint.sum(|_| true);
        // The request assumes that a save copies a quarter of the pages. The limit adds the other three quarters.
        let assumed = footprint.sum(|kind| kind == MemoryUse::AssumedCopyOnWrite);
        let other_pages = assumed.saturating_mul(COPY_ON_WRITE_DIVISOR - 1);
        ContainerMemory { request, limit: request.saturating_add(other_pages) }
    }
}

/// The memory of each container. A server without `maxmemory` is left out.
pub fn container_memory(model: &Model) -> BTreeMap<HostId, ContainerMemory> {
    // Only hosts with declared memory get a footprint. A container declares none, so it gets a placeholder.
    let placeholder_memory =
        |host: &Host| host.platform.has_containers().then_some(Spanned::new(u64::MAX, host.name.span));
    let footprints = estimate(model, empty_footprints(model, placeholder_memory)).into_iter();
    let limited = footprints.filter(|footprint| footprint.unlimited_deployments.is_empty());
    limited.map(|footprint| (footprint.host, ContainerMemory::from_footprint(&footprint))).collect()
}

/// Adds every server to the footprint of its machine. Servers on other machines than `machines` are skipped.
fn estimate<'m>(model: &'m Model, mut machines: FootprintsByAddress<'m>) -> Vec<Footprint<'m>> {
    if machines.is_empty() {
        return Vec::new();
    }
    for deployment in model.servers().filter(|deployment| deployment.all_nodes_resolved) {
        add_deployment(model, deployment, &mut machines);
    }
    for set in model.sentinel_sets() {
        add_sentinels(model, set, &mut machines);
    }
    for deployment in model.memcached() {
        add_memcached(model, deployment, &mut machines);
    }
    let mut all: Vec<Footprint<'_>> = machines.into_values().collect();
    all.sort_by_key(|footprint| footprint.host);
    all
}

type FootprintsByAddress<'m> = BTreeMap<&'m str, Footprint<'m>>;

/// A footprint without items for each machine for which `memory` returns a size. Hosts with the same address are one
/// machine, and the largest of their sizes counts.
fn empty_footprints(model: &Model, memory: fn(&Host) -> Option<Spanned<u64>>) -> FootprintsByAddress<'_> {
    let mut machines: FootprintsByAddress<'_> = BTreeMap::new();
    for (index, host) in model.hosts.iter().enumerate() {
        let Some(memory) = memory(host) else { continue };
        let id = HostId(index);
        let new = Footprint {
            host_memory: memory,
            host: id,
            items: Vec::new(),
            unlimited_deployments: BTreeSet::new(),
        };
        let has_as_much = machines
            .get(model.machine_address(id))
            .is_some_and(|known| known.host_memory.value >= memory.value);
        if !has_as_much && memory.value > 0 {
            machines.insert(model.machine_address(id), new);
        }
    }
    machines
}

fn add_sentinels<'m>(model: &'m Model, set: &'m Deployment, machines: &mut FootprintsByAddress<'m>) {
    for node in &set.nodes {
        if let Some(footprint) = machines.get_mut(model.machine_address(node.host)) {
            footprint.add(&set.name.value, MemoryUse::Sentinel, SENTINEL_BYTES, None);
        }
    }
}

fn add_memcached<'m>(model: &'m Model, deployment: &'m Deployment, machines: &mut FootprintsByAddress<'m>) {
    // The limit is unknown if it is invalid, or if a table that may set it could not be read.
    if deployment.doubts.about(MEMORY_LIMIT) >= Some(Doubt::Invalid) {
        return;
    }
    let owner = deployment.name.value.as_str();
    for node in &deployment.nodes {
        let Some(footprint) = machines.get_mut(model.machine_address(node.host)) else { continue };
        let Some((megabytes, span)) = memory_limit(deployment, node) else { continue };
        if megabytes == 0 {
            footprint.unlimited_deployments.insert(owner);
            continue;
        }
        footprint.add(owner, MemoryUse::MemoryLimit, megabytes.saturating_mul(1 << 20), span);
        footprint.add(owner, MemoryUse::Process, MEMCACHED_BYTES, None);
    }
}

/// The megabytes of a memcached's `memory-limit`, and where they are set.
fn memory_limit(deployment: &Deployment, node: &Node) -> Option<(u64, Option<Span>)> {
    if let Some(setting) = node.config.setting(MEMORY_LIMIT) {
        return Some((u64::try_from(setting.number()?).ok()?, setting.origin.span()));
    }
    let default_limit = option(MEMORY_LIMIT)?.at(deployment.target.versions.last)?.default?;
    Some((default_limit.parse().ok()?, None))
}

/// Adds the servers of one deployment to the footprints.
struct Estimator<'m> {
    model: &'m Model,
    deployment: &'m Deployment,
    /// How many bytes clients write to each primary per second.
    write_rate: Option<u64>,
}

fn add_deployment<'m>(model: &'m Model, deployment: &'m Deployment, machines: &mut FootprintsByAddress<'m>) {
    let has_declared_memory = |node: &Node| machines.contains_key(model.machine_address(node.host));
    if !deployment.nodes.iter().any(has_declared_memory) {
        return;
    }
    let estimator = Estimator {
        model,
        deployment,
        write_rate: deployment.write_rate_per_primary().map(|rate| rate.value),
    };
    for shard in &shards(deployment) {
        estimator.add_shard(shard, machines);
    }
    for node in deployment.backup_nodes() {
        let footprint = machines.get_mut(model.machine_address(node.host));
        if let Some((footprint, bytes)) = footprint.zip(backup_memory(deployment)) {
            let span = deployment.backup.as_ref().map(|backup| backup.span);
            footprint.add(&deployment.name.value, MemoryUse::Backup, bytes, span);
        }
    }
}

/// The most bytes that the backup job of a deployment may use. It loads one shard at a time into a temporary server, which gets
/// a quarter more than `maxmemory`, and then runs restic. `None` if a server has no `maxmemory`.
pub fn backup_memory(deployment: &Deployment) -> Option<u64> {
    let mut largest = 0;
    for node in &deployment.nodes {
        largest = node.config.bytes(MAXMEMORY).filter(|bytes| *bytes > 0)?.max(largest);
    }
    Some(largest.saturating_add(largest / 4 + PROCESS_BYTES).max(MIN_BACKUP_BYTES))
}

/// The nodes of each data set: a primary and its replicas, or a single server.
pub fn shards(deployment: &ServerSet) -> Vec<Vec<&Node>> {
    let groups = replication_groups(deployment);
    if groups.is_empty() {
        return deployment.nodes.iter().map(|node| vec![node]).collect();
    }
    let mut shards = Vec::new();
    for (primary, replicas) in groups {
        let indexes = std::iter::once(primary).chain(replicas);
        shards.push(indexes.filter_map(|index| deployment.nodes.get(index)).collect());
    }
    shards
}

impl<'m> Estimator<'m> {
    fn owner(&self) -> &'m str {
        &self.deployment.name.value
    }

    fn has_shared_replication_buffer(&self) -> bool {
        self.deployment.target.versions.first >= SHARED_BUFFERS_SINCE
    }

    /// Adds the nodes of a data set to their machines.
    fn add_shard(&self, shard: &[&'m Node], machines: &mut FootprintsByAddress<'m>) {
        let mut machines_with_primary: BTreeSet<&str> = BTreeSet::new();
        for node in shard {
            let address = self.model.machine_address(node.host);
            let Some(footprint) = machines.get_mut(address) else { continue };
            let Some((dataset_bytes, span)) = self.dataset_limit(shard, node) else { continue };
            if dataset_bytes == 0 {
                footprint.unlimited_deployments.insert(self.owner());
                continue;
            }
            self.add_server(footprint, node, dataset_bytes, span, shard.len() > 1);
            // A shard has one primary at a time, so a machine with several of its nodes pays for that role once.
            if shard.len() > 1
                && can_be_primary(self.deployment, node)
                && machines_with_primary.insert(address)
            {
                self.add_primary(footprint, node, dataset_bytes, shard.len() - 1);
            }
        }
    }

    /// The limit for a node's data in bytes, 0 for none, and where it is set. A replica ignores its own `maxmemory`
    /// and stores whatever its primary sends.
    fn dataset_limit(&self, shard: &[&'m Node], node: &'m Node) -> Option<(u64, Option<Span>)> {
        let configured = maxmemory(node)?;
        if shard.len() == 1 || node.config.boolean(REPLICA_IGNORE_MAXMEMORY) != Some(true) {
            return Some(configured);
        }

        // After a failover, any of these can be its primary, so the largest limit counts. 0 is no limit at all.
        let primaries = shard.iter().filter(|other| can_be_primary(self.deployment, other));
        let limits: Vec<_> = primaries.filter_map(|primary| maxmemory(primary)).chain([configured]).collect();
        limits.into_iter().max_by_key(|(bytes, _)| if *bytes == 0 { u64::MAX } else { *bytes })
    }

    /// Adds the memory of a server in any role.
    fn add_server(
        &self,
        footprint: &mut Footprint<'m>,
        node: &'m Node,
        dataset_bytes: u64,
        span: Option<Span>,
        is_replicated: bool,
    ) {
        let owner = self.owner();
        footprint.add(owner, MemoryUse::Maxmemory, dataset_bytes, span);
        footprint.add(owner, MemoryUse::Process, PROCESS_BYTES, None);
        footprint.add(owner, MemoryUse::Allocator, dataset_bytes / ALLOCATOR_OVERHEAD_DIVISOR, None);
        let uses_swapdb = is_replicated && node.config.enum_value(REPL_DISKLESS_LOAD) == Some("swapdb");
        // A replica does not save while it loads, so only the larger of the two peaks counts.
        if uses_swapdb {
            footprint.add(owner, MemoryUse::SwapdbOldDataset, dataset_bytes, None);
        } else if self.forks_to_persist(node) {
            self.add_copy_on_write(footprint, dataset_bytes);
        }

        // The replica buffers new writes while it loads. Without a limit of its own, that buffer has the limit of a
        // replica's output buffer.
        if is_replicated && uses_dual_channel_sync(node) {
            let configured =
                node.config.bytes(REPLICA_FULL_SYNC_BUFFER_LIMIT).filter(|configured| *configured > 0);
            footprint.add(
                owner,
                MemoryUse::SyncBuffer,
                configured.or_else(|| replica_output_hard_limit(node)).unwrap_or(0),
                None,
            );
        }

        let aof_enabled = node.config.boolean(APPENDONLY) == Some(true);
        // Redis 7.0 both shared the replication buffer and removed the AOF rewrite buffer.
        let has_rewrite_buffer = aof_enabled && !self.has_shared_replication_buffer();
        if has_rewrite_buffer && let Some(rate) = self.write_rate {
            footprint.add(owner, MemoryUse::RewriteBuffer, written_during_save(rate, dataset_bytes), None);
        }
    }

    /// Adds the memory of a primary with replicas.
    fn add_primary(
        &self,
        footprint: &mut Footprint<'m>,
        node: &'m Node,
        dataset_bytes: u64,
        replicas: usize,
    ) {
        let uses_swapdb = node.config.enum_value(REPL_DISKLESS_LOAD) == Some("swapdb");
        // A full sync forks too, unless `add_server` has already counted a fork or a second data set.
        if !self.forks_to_persist(node) && !uses_swapdb {
            self.add_copy_on_write(footprint, dataset_bytes);
        }
        let Some(hard) = replica_output_hard_limit(node) else { return };
        let Some(backlog) = node.config.bytes(REPL_BACKLOG_SIZE) else { return };
        // At worst, replicas lag until their output buffer reaches its hard limit.
        let buffers = match (hard, self.has_shared_replication_buffer()) {
            // Without a limit, the amount is unknown.
            (0, _) => 0,
            // All replicas share one buffer with the backlog, which `maxmemory` already covers.
            (hard, true) => hard.saturating_sub(backlog),
            // Each replica has its own buffer.
            (hard, false) => hard.saturating_mul(u64::try_from(replicas).unwrap_or(u64::MAX)),
        };
        footprint.add(self.owner(), MemoryUse::ReplicaBuffers, buffers, None);
    }

    fn add_copy_on_write(&self, footprint: &mut Footprint<'m>, dataset_bytes: u64) {
        let (kind, bytes) = match self.write_rate {
            Some(rate) => (
                MemoryUse::CopyOnWrite,
                copy_on_write_bytes(written_during_save(rate, dataset_bytes), dataset_bytes),
            ),
            None => (MemoryUse::AssumedCopyOnWrite, dataset_bytes / COPY_ON_WRITE_DIVISOR),
        };
        footprint.add(self.owner(), kind, bytes, None);
    }

    /// Whether the server forks without a replica: to save, to rewrite its append-only file, or for a backup.
    fn forks_to_persist(&self, node: &'m Node) -> bool {
        let config = &node.config;
        config.saves_snapshots() == Some(true)
            || config.bool_equals(APPENDONLY, true)
            || self.deployment.backup.is_some()
    }
}

/// Whether snapshots use a separate connection, while replicas buffer new writes themselves.
pub fn uses_dual_channel_sync(node: &Node) -> bool {
    let names = [REPL_RDB_CHANNEL, DUAL_CHANNEL_REPLICATION_ENABLED];
    names.into_iter().any(|name| node.config.boolean(name) == Some(true))
}

/// How many bytes are written while a data set is saved.
pub fn written_during_save(rate: u64, dataset_bytes: u64) -> u64 {
    let bytes = u128::from(rate) * u128::from(dataset_bytes) / u128::from(SAVE_BYTES_PER_SECOND);
    u64::try_from(bytes).unwrap_or(u64::MAX)
}

/// How many bytes are copied if `written` bytes are written during a save. Pages that are written again are only
/// copied once.
///
/// The formula is close to `dirtied` for few writes, and approaches the size of the data set for many.
fn copy_on_write_bytes(written: u64, dataset_bytes: u64) -> u64 {
    let dirtied = u128::from(written) * u128::from(COPY_ON_WRITE_AMPLIFICATION);
    let bytes =
        (dirtied * u128::from(dataset_bytes)).checked_div(dirtied + u128::from(dataset_bytes)).unwrap_or(0);
    u64::try_from(bytes).unwrap_or(u64::MAX)
}

/// A node's own `maxmemory` in bytes, and where it is set.
fn maxmemory(node: &Node) -> Option<(u64, Option<Span>)> {
    let config = &node.config;
    Some((config.bytes(MAXMEMORY)?, config.span(MAXMEMORY)))
}

fn replica_output_hard_limit(node: &Node) -> Option<u64> {
    Some(node.config.output_limits()?.replica?.hard)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::lower_spec;

    /// The items of each machine: owner, use, megabytes per server, count.
    fn items(spec: &str) -> Vec<Vec<(String, MemoryUse, u64, u64)>> {
        let model = lower_spec(spec, &[]).model.unwrap();
        let item = |item: &FootprintItem<'_>| {
            (item.owner.to_owned(), item.kind, item.bytes_per_server >> 20, item.count)
        };
        footprints(&model).iter().map(|footprint| footprint.items.iter().map(item).collect()).collect()
    }

    /// A spec with a primary on the host `a` and two replicas. Only `a` declares its memory. `rest` is appended to
    /// the deployment.
    fn replicated(version: &str, rest: &str) -> String {
        format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\", memory = \"8gb\" }}\n\
             b = {{ address = \"10.0.0.2\" }}\nc = {{ address = \"10.0.0.3\" }}\n[redis.s]\n\
             version = \"{version}\"\ntopology = \"replicated\"\ninitial-primary = \"a\"\n\
             replicas = [\"b\", \"c\"]\nreplication = {{ password = {{ env = \"P\" }} }}\n{rest}"
        )
    }

    /// The megabytes for each use on the host `a` of [`replicated`].
    fn node(version: &str, rest: &str) -> Vec<(MemoryUse, u64)> {
        let all = items(&replicated(version, rest));
        assert_eq!(all.len(), 1, "only one machine declares its memory");
        all[0].iter().map(|(_, kind, bytes_per_server, _)| (*kind, *bytes_per_server)).collect()
    }

    const NO_PERSISTENCE: &str = "config = { maxmemory = \"1000mb\", save = [] }\n";

    #[test]
    fn buffers_of_replicas_are_shared_from_7_0_on() {
        let base = [
            (MemoryUse::Maxmemory, 1000),
            (MemoryUse::Process, 14),
            (MemoryUse::Allocator, 50),
            (MemoryUse::AssumedCopyOnWrite, 250),
        ];
        let with_replica_buffers =
            |buffers: u64| [&base[..], &[(MemoryUse::ReplicaBuffers, buffers)]].concat();
        // The default hard limit is 256 MB: for each of two replicas on 6.2, and once, less 1 MB of backlog, on 7.0.
        assert_eq!(node("6.2", NO_PERSISTENCE), with_replica_buffers(512));
        assert_eq!(node("7.0", NO_PERSISTENCE), with_replica_buffers(255));
        let large = "config = { maxmemory = \"1000mb\", save = [], repl-backlog-size = \"512mb\" }\n";
        assert_eq!(node("7.0", large), base);
        let unlimited = "config = { maxmemory = \"1000mb\", save = [], client-output-buffer-limit = \"replica 0 0 0\" }\n";
        assert_eq!(node("7.0", unlimited), base);
    }

    #[test]
    fn copied_memory_depends_on_the_write_rate() {
        let copied = |rate: &str| {
            let items = node("7.2", &format!("write-rate = \"{rate}\"\n{NO_PERSISTENCE}"));
            items
                .into_iter()
                .find(|(kind, _)| *kind == MemoryUse::CopyOnWrite)
                .map(|(_, bytes_per_server)| bytes_per_server)
        };
        // In 10 seconds, 10 MB of writes dirty 60 MB, and 1 GB dirties everything.
        assert_eq!((copied("1mb"), copied("10mb"), copied("1000mb")), (Some(56), Some(375), Some(983)));
        assert_eq!(super::copy_on_write_bytes(0, 0), 0);
    }

    #[test]
    fn old_servers_buffer_writes_during_a_rewrite() {
        let aof_enabled =
            "write-rate = \"5mb\"\nconfig = { maxmemory = \"1000mb\", save = [], appendonly = true }\n";
        assert!(node("6.2", aof_enabled).contains(&(MemoryUse::RewriteBuffer, 50)));
        assert!(node("7.0", aof_enabled).iter().all(|(kind, _)| *kind != MemoryUse::RewriteBuffer));
    }

    #[test]
    fn replicas_may_keep_old_data_or_buffer_new_writes() {
        let uses_swapdb = "config = { maxmemory = \"1000mb\", repl-diskless-load = \"swapdb\" }\n";
        let items = node("7.2", uses_swapdb);
        assert!(items.contains(&(MemoryUse::SwapdbOldDataset, 1000)));
        assert!(
            items.iter().all(|(kind, _)| *kind != MemoryUse::AssumedCopyOnWrite),
            "it does not save while it loads"
        );
        assert!(node("8.0", NO_PERSISTENCE).contains(&(MemoryUse::SyncBuffer, 256)));
        let configured = "config = { maxmemory = \"1000mb\", replica-full-sync-buffer-limit = \"64mb\" }\n";
        assert!(node("8.0", configured).contains(&(MemoryUse::SyncBuffer, 64)));
    }

    #[test]
    fn replicas_need_as_much_as_their_primary() {
        let nodes = "[redis.s.nodes.a.config]\nmaxmemory = \"500mb\"\n";
        assert!(node("7.2", &format!("{NO_PERSISTENCE}{nodes}")).contains(&(MemoryUse::Maxmemory, 1000)));
        let respected = format!(
            "{NO_PERSISTENCE}[redis.s.nodes.a.config]\nmaxmemory = \"500mb\"\nreplica-ignore-maxmemory = false\n"
        );
        assert!(node("7.2", &respected).contains(&(MemoryUse::Maxmemory, 500)));
    }

    #[test]
    fn items_are_merged_by_machine_and_size() {
        let spec = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"10.0.0.1\", memory = \"8gb\" }\n\
                    b = { address = \"10.0.0.1\", memory = \"9gb\" }\n[memcached.m]\nversion = \"1.6\"\n\
                    hosts = [\"a\", \"b\"]\nport = 11211\n[memcached.m.nodes.b]\nport = 11212\n";
        let limit = ("m".to_owned(), MemoryUse::MemoryLimit, 64, 2);
        assert_eq!(items(spec), [[limit, ("m".to_owned(), MemoryUse::Process, 6, 2)]]);
    }

    #[test]
    fn sizes_are_short() {
        let texts = [1 << 30, (1 << 30) + (1 << 29), 1536 << 10, 100 << 20, (9_u64 << 30) + 77]
            .map(format_size_rounded);
        assert_eq!(texts, ["1gb", "1536mb", "1536kb", "100mb", "9.0gb"]);
    }
}
