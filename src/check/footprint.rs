//! Estimates how much memory the servers of a machine may use, term by term.
//!
//! `maxmemory` limits everything that the server allocates (`zmalloc_used_memory`), including the replication backlog
//! and client buffers. It does not limit what `freeMemoryGetNotCountedMemory` (evict.c) subtracts, or the additional
//! memory of the allocator, the process and a forked child.

use std::collections::{BTreeMap, BTreeSet};

use super::failover::{groups, may_lead};
use crate::diagnostic::{At, Span};
use crate::model::{Deployment, HostId, Memcached, Model, Node, SentinelSet, Servers};
use crate::servers::catalog::Version;
use crate::servers::catalog::memcached::option;
use crate::servers::value::{Value, rounded};

/// Resident memory of an empty server in addition to its used memory: 9 to 14 MB, measured on Redis 6.0.16 to 8.0.6
/// and Valkey 8.0.1 to 9.1.2 with jemalloc.
pub(super) const PROCESS: u64 = 14 << 20;

/// Resident memory of a sentinel: 10 to 14 MB, measured on the same versions.
const SENTINEL: u64 = 14 << 20;

/// Resident memory of an empty memcached, including its first hash table: 5 to 6.2 MB, measured on 1.6.18, 1.6.38 and
/// 1.6.45. 500 connections add 0.4 MB.
const MEMCACHED: u64 = 6 << 20;

/// The overhead of the allocator, as a fraction of the allocated bytes. Resident memory is 1.02 to 1.15 times as
/// large on a server that was just filled, and more later.
const ALLOCATOR_PART: u64 = 20;

/// The fraction of a data set that is assumed to be copied while a child saves it, if the write rate is unknown.
const COPIED_PART: u64 = 4;

/// How many bytes are copied for each written byte, as long as few pages are written twice: random values of 1 KB
/// dirty 1.5 pages each (Redis 7.0.15, 508 MB: 75 MB copied for 12 MB, 328 MB for 116 MB).
const COPIED_PER_WRITTEN: u64 = 6;

/// How many bytes of a data set are saved, or sent and loaded, per second.
pub(super) const SPEED: u64 = 100 << 20;

/// The first version where replicas and the backlog share one buffer, and rewriting the append-only file needs none.
pub(super) const SHARED_BUFFERS: Version = Version::new(7, 0, 0);

/// What memory is used for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Term {
    /// `maxmemory`; for a replica, that of its primary.
    Maxmemory,
    /// memcached's `memory-limit`.
    MemoryLimit,
    /// The memory of an empty server: program, libraries, stacks.
    Process,
    /// The overhead of the allocator.
    Allocator,
    /// Pages that are copied while a child saves or sends the data, with a declared write rate.
    Copied,
    /// The same without a declared write rate.
    CopiedPart,
    /// Data that replicas have not read yet, beyond the backlog.
    ReplicaBuffers,
    /// Writes while the append-only file is rewritten (up to 6.2).
    RewriteBuffer,
    /// The old data that a replica keeps while it loads new data (`repl-diskless-load = "swapdb"`).
    OldData,
    /// Data that a replica receives on the second channel while it loads.
    SyncBuffer,
    /// A whole sentinel.
    Sentinel,
}

impl Term {
    /// Whether the number is set in the spec, so that a full server certainly uses that much.
    pub(super) const fn is_declared(self) -> bool {
        matches!(self, Term::Maxmemory | Term::MemoryLimit)
    }

    /// Its name for tables.
    pub(super) const fn title(self) -> &'static str {
        match self {
            Term::Maxmemory => "maxmemory",
            Term::MemoryLimit => "memory-limit",
            Term::Process => "the processes",
            Term::Allocator => "allocator, 5%",
            Term::Copied => "copied in a save",
            Term::CopiedPart => "copied in a save, 25%",
            Term::ReplicaBuffers => "buffers of replicas",
            Term::RewriteBuffer => "AOF rewrite buffer",
            Term::OldData => "old data in a sync",
            Term::SyncBuffer => "writes during a sync",
            Term::Sentinel => "sentinels",
        }
    }
}

/// A term for one or several servers of a deployment that use the same amount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Item<'m> {
    /// The deployment or set of sentinels.
    pub(super) owner: &'m str,
    pub(super) term: Term,
    /// Bytes for each server.
    pub(super) each: u64,
    /// The number of servers.
    pub(super) count: u64,
    /// The place where the number is set.
    pub(super) place: Option<Span>,
}

impl Item<'_> {
    fn bytes(&self) -> u64 {
        self.each.saturating_mul(self.count)
    }
}

/// A machine with its declared memory and the memory of its servers.
#[derive(Debug)]
pub(super) struct Footprint<'m> {
    /// The declared memory in bytes.
    pub(super) memory: At<u64>,
    /// The host that declares it.
    pub(super) host: HostId,
    pub(super) items: Vec<Item<'m>>,
    /// Deployments whose servers have no limit on this machine.
    pub(super) unlimited: BTreeSet<&'m str>,
}

impl<'m> Footprint<'m> {
    /// The total bytes of some terms.
    pub(super) fn sum(&self, counts: impl Fn(Term) -> bool) -> u64 {
        let items = self.items.iter().filter(|item| counts(item.term));
        items.fold(0, |sum, item| sum.saturating_add(item.bytes()))
    }

    /// Some terms as a table, with the total below.
    pub(super) fn table(&self, counts: impl Fn(Term) -> bool + Copy) -> String {
        let mut rows: Vec<[String; 4]> = Vec::new();
        for item in self.items.iter().filter(|item| counts(item.term)) {
            let times = if item.count == 1 { String::new() } else { format!("{} x", item.count) };
            rows.push([item.owner.to_owned(), item.term.title().to_owned(), times, rounded(item.each)]);
        }
        rows.push(["together".to_owned(), String::new(), String::new(), rounded(self.sum(counts))]);
        let width = |at: usize| rows.iter().map(|row| row[at].chars().count()).max().unwrap_or(0);
        let widths = [width(0), width(1), width(2), width(3)];
        let line = |[owner, term, times, each]: &[String; 4]| {
            let [a, b, c, d] = widths;
            format!("{owner:a$}  {term:b$}  {times:>c$} {each:>d$}")
        };
        rows.iter().map(line).collect::<Vec<_>>().join("\n")
    }

    /// The deployment that everything here belongs to, if there is only one.
    pub(super) fn only_owner(&self) -> Option<&'m str> {
        let first = self.items.first()?.owner;
        self.items.iter().all(|item| item.owner == first).then_some(first)
    }

    fn add(&mut self, owner: &'m str, term: Term, each: u64, place: Option<Span>) {
        let same = |item: &&mut Item<'_>| (item.owner, item.term, item.each) == (owner, term, each);
        match self.items.iter_mut().find(same) {
            _ if each == 0 => {}
            Some(item) => item.count += 1,
            None => self.items.push(Item { owner, term, each, count: 1, place }),
        }
    }
}

/// Every machine with declared memory, in the order of its hosts. Deployments that could not be read completely are
/// left out; the result is still a valid lower bound.
pub(super) fn footprints(model: &Model) -> Vec<Footprint<'_>> {
    let mut machines = declared(model);
    if machines.is_empty() {
        return Vec::new();
    }
    for deployment in model.deployments.iter().filter(|deployment| deployment.complete) {
        add_deployment(model, deployment, &mut machines);
    }
    for set in &model.sentinels {
        add_sentinels(model, set, &mut machines);
    }
    for deployment in &model.memcached {
        add_memcached(model, deployment, &mut machines);
    }
    let mut all: Vec<Footprint<'_>> = machines.into_values().collect();
    all.sort_by_key(|footprint| footprint.host);
    all
}

/// Footprints by address.
type Machines<'m> = BTreeMap<&'m str, Footprint<'m>>;

/// The machines with declared memory. If hosts with the same address differ, the larger number counts.
fn declared(model: &Model) -> Machines<'_> {
    let mut machines: Machines<'_> = BTreeMap::new();
    for (at, host) in model.hosts.iter().enumerate() {
        let Some(memory) = host.spec.memory else { continue };
        let (id, memory) = (HostId(at), memory.map(|size| size.0));
        let new = Footprint { memory, host: id, items: Vec::new(), unlimited: BTreeSet::new() };
        let known = machines.get(model.machine(id)).is_some_and(|known| known.memory.value >= memory.value);
        if !known && memory.value > 0 {
            machines.insert(model.machine(id), new);
        }
    }
    machines
}

fn add_sentinels<'m>(model: &'m Model, set: &'m SentinelSet, machines: &mut Machines<'m>) {
    for node in &set.nodes {
        if let Some(footprint) = machines.get_mut(model.machine(node.host)) {
            footprint.add(&set.name.value, Term::Sentinel, SENTINEL, None);
        }
    }
}

fn add_memcached<'m>(model: &'m Model, deployment: &'m Memcached, machines: &mut Machines<'m>) {
    if ["memory-limit", "config", "profiles"].iter().any(|name| deployment.invalid.contains(*name)) {
        return;
    }
    let owner = deployment.name.value.as_str();
    for node in &deployment.nodes {
        let Some(footprint) = machines.get_mut(model.machine(node.host)) else { continue };
        let Some((megabytes, place)) = memory_limit(deployment, node) else { continue };
        if megabytes == 0 {
            footprint.unlimited.insert(owner);
            continue;
        }
        footprint.add(owner, Term::MemoryLimit, megabytes.saturating_mul(1 << 20), place);
        footprint.add(owner, Term::Process, MEMCACHED, None);
    }
}

/// The megabytes of a memcached's `memory-limit`, and where they are set.
fn memory_limit(deployment: &Memcached, node: &Node) -> Option<(u64, Option<Span>)> {
    if let Some(set) = node.own.get("memory-limit") {
        return Some((set.text()?.parse().ok()?, set.origin.span()));
    }
    let default = option("memory-limit")?.at(deployment.target.versions.last)?.default?;
    Some((default.parse().ok()?, None))
}

/// A deployment's servers with the settings that matter for all of them.
struct Sized<'m> {
    model: &'m Model,
    deployment: &'m Deployment,
    servers: Servers<'m>,
    /// How many bytes clients write to each primary per second.
    rate: Option<u64>,
}

fn add_deployment<'m>(model: &'m Model, deployment: &'m Deployment, machines: &mut Machines<'m>) {
    let here = |node: &Node| machines.contains_key(model.machine(node.host));
    if !deployment.nodes.iter().any(here) {
        return;
    }
    let sized = Sized {
        model,
        deployment,
        servers: Servers::of_deployment(deployment),
        rate: deployment.write_rate().map(|rate| rate.value),
    };
    for shard in &shards(deployment) {
        sized.add_shard(shard, machines);
    }
}

/// The nodes of each data set: a primary and its replicas, or a single server.
pub(super) fn shards(deployment: &Deployment) -> Vec<Vec<&Node>> {
    let groups = groups(deployment);
    if groups.is_empty() {
        return deployment.nodes.iter().map(|node| vec![node]).collect();
    }
    let nodes = |(primary, replicas): (usize, Vec<usize>)| {
        let all = std::iter::once(primary).chain(replicas);
        all.filter_map(|at| deployment.nodes.get(at)).collect()
    };
    groups.into_iter().map(nodes).collect()
}

impl<'m> Sized<'m> {
    fn owner(&self) -> &'m str {
        &self.deployment.name.value
    }

    fn shares_buffers(&self) -> bool {
        self.deployment.target.versions.first >= SHARED_BUFFERS
    }

    /// Adds the nodes of a data set to their machines.
    fn add_shard(&self, shard: &[&'m Node], machines: &mut Machines<'m>) {
        let mut led: BTreeSet<&str> = BTreeSet::new();
        for node in shard {
            let address = self.model.machine(node.host);
            let Some(footprint) = machines.get_mut(address) else { continue };
            let Some((data, place)) = self.data(shard, node) else { continue };
            if data == 0 {
                footprint.unlimited.insert(self.owner());
                continue;
            }
            self.add_server(footprint, node, data, place, shard.len() > 1);
            // Any of them can be the primary, but only one at a time.
            if shard.len() > 1 && may_lead(self.deployment, node) && led.insert(address) {
                self.add_leader(footprint, node, data, shard.len() - 1);
            }
        }
    }

    /// The limit for a node's data in bytes, 0 for none, and where it is set. A replica ignores its own `maxmemory`
    /// and stores whatever its primary sends.
    fn data(&self, shard: &[&'m Node], node: &'m Node) -> Option<(u64, Option<Span>)> {
        let limit = |node: &'m Node| {
            let place = self.servers.on(node).setting("maxmemory").and_then(|set| set.origin.span());
            Some((self.servers.on(node).bytes("maxmemory")?, place))
        };
        let own = limit(node)?;
        if shard.len() == 1 || self.servers.on(node).switch("replica-ignore-maxmemory") != Some(true) {
            return Some(own);
        }
        let leaders = shard.iter().filter(|other| may_lead(self.deployment, other));
        let limits: Vec<_> = leaders.filter_map(|leader| limit(leader)).chain([own]).collect();
        limits.into_iter().max_by_key(|(bytes, _)| if *bytes == 0 { u64::MAX } else { *bytes })
    }

    /// Adds the memory of a server in any role.
    fn add_server(
        &self,
        footprint: &mut Footprint<'m>,
        node: &'m Node,
        data: u64,
        place: Option<Span>,
        follows: bool,
    ) {
        let owner = self.owner();
        footprint.add(owner, Term::Maxmemory, data, place);
        footprint.add(owner, Term::Process, PROCESS, None);
        footprint.add(owner, Term::Allocator, data / ALLOCATOR_PART, None);
        let swaps = follows && self.servers.on(node).word("repl-diskless-load") == Some("swapdb");
        if swaps {
            footprint.add(owner, Term::OldData, data, None);
        } else if self.saves(node) {
            self.add_copied(footprint, data);
        }
        if follows && self.has_second_channel(node) {
            let own = self.servers.on(node).bytes("replica-full-sync-buffer-limit").filter(|own| *own > 0);
            footprint.add(owner, Term::SyncBuffer, own.or_else(|| self.hard_limit(node)).unwrap_or(0), None);
        }
        let appends = self.servers.on(node).switch("appendonly") == Some(true);
        if let Some(rate) = self.rate.filter(|_| appends && !self.shares_buffers()) {
            footprint.add(owner, Term::RewriteBuffer, in_a_save(rate, data), None);
        }
    }

    /// Adds the memory of a primary with replicas.
    fn add_leader(&self, footprint: &mut Footprint<'m>, node: &'m Node, data: u64, replicas: usize) {
        let swaps = self.servers.on(node).word("repl-diskless-load") == Some("swapdb");
        if !self.saves(node) && !swaps {
            self.add_copied(footprint, data);
        }
        let (Some(hard), Some(backlog)) =
            (self.hard_limit(node), self.servers.on(node).bytes("repl-backlog-size"))
        else {
            return;
        };
        // Without a limit, the amount is unknown.
        let buffers = match (hard, self.shares_buffers()) {
            (0, _) => 0,
            (hard, true) => hard.saturating_sub(backlog),
            (hard, false) => hard.saturating_mul(u64::try_from(replicas).unwrap_or(u64::MAX)),
        };
        footprint.add(self.owner(), Term::ReplicaBuffers, buffers, None);
    }

    fn add_copied(&self, footprint: &mut Footprint<'m>, data: u64) {
        let (term, bytes) = match self.rate {
            Some(rate) => (Term::Copied, copied(in_a_save(rate, data), data)),
            None => (Term::CopiedPart, data / COPIED_PART),
        };
        footprint.add(self.owner(), term, bytes, None);
    }

    /// Whether the server forks on its own, to save or to rewrite its append-only file.
    fn saves(&self, node: &'m Node) -> bool {
        let points =
            matches!(self.servers.on(node).value("save"), Some(Value::Save(points)) if !points.is_empty());
        points || self.servers.on(node).switch("appendonly") == Some(true)
    }

    /// Whether a replica buffers new writes itself while it loads a snapshot.
    fn has_second_channel(&self, node: &'m Node) -> bool {
        has_second_channel(&self.servers, node)
    }

    fn hard_limit(&self, node: &'m Node) -> Option<u64> {
        Some(self.servers.on(node).output_limits()?.replica?.hard)
    }
}

/// Whether snapshots use a separate connection, while replicas buffer new writes themselves.
pub(super) fn has_second_channel<'m>(servers: &Servers<'m>, node: &'m Node) -> bool {
    let names = ["repl-rdb-channel", "dual-channel-replication-enabled"];
    names.into_iter().any(|name| servers.on(node).switch(name) == Some(true))
}

/// How many bytes are written while a data set is saved.
pub(super) fn in_a_save(rate: u64, data: u64) -> u64 {
    let bytes = u128::from(rate) * u128::from(data) / u128::from(SPEED);
    u64::try_from(bytes).unwrap_or(u64::MAX)
}

/// How many bytes are copied if `written` bytes are written during a save. Pages that are written again are only
/// copied once.
fn copied(written: u64, data: u64) -> u64 {
    let dirtied = u128::from(written) * u128::from(COPIED_PER_WRITTEN);
    let bytes = (dirtied * u128::from(data)).checked_div(dirtied + u128::from(data)).unwrap_or(0);
    u64::try_from(bytes).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pipeline::example::compile_example;

    /// The terms on each machine: owner, term, bytes of each, count.
    fn terms(spec: &str) -> Vec<Vec<(String, Term, u64, u64)>> {
        let model = compile_example(spec, &[]).model.unwrap();
        let item = |item: &Item<'_>| (item.owner.to_owned(), item.term, item.each >> 20, item.count);
        footprints(&model).iter().map(|footprint| footprint.items.iter().map(item).collect()).collect()
    }

    fn replicated(version: &str, more: &str) -> String {
        format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\", memory = \"8gb\" }}\n\
             b = {{ address = \"10.0.0.2\" }}\nc = {{ address = \"10.0.0.3\" }}\n[redis.s]\n\
             version = \"{version}\"\ntopology = \"replicated\"\ninitial-primary = \"a\"\n\
             replicas = [\"b\", \"c\"]\nreplication = {{ password = {{ env = \"P\" }} }}\n{more}"
        )
    }

    /// The memory of a node, without the owner.
    fn node(version: &str, more: &str) -> Vec<(Term, u64)> {
        let all = terms(&replicated(version, more));
        assert_eq!(all.len(), 1, "only one machine declares its memory");
        all[0].iter().map(|(_, term, each, _)| (*term, *each)).collect()
    }

    const PURE: &str = "config = { maxmemory = \"1000mb\", save = [] }\n";

    #[test]
    fn buffers_of_replicas_are_shared_from_7_0_on() {
        let base =
            [(Term::Maxmemory, 1000), (Term::Process, 14), (Term::Allocator, 50), (Term::CopiedPart, 250)];
        let with = |buffers: u64| [&base[..], &[(Term::ReplicaBuffers, buffers)]].concat();
        assert_eq!(node("6.2", PURE), with(512));
        assert_eq!(node("7.0", PURE), with(255));
        let large = "config = { maxmemory = \"1000mb\", save = [], repl-backlog-size = \"512mb\" }\n";
        assert_eq!(node("7.0", large), base);
        let endless = "config = { maxmemory = \"1000mb\", save = [], client-output-buffer-limit = \"replica 0 0 0\" }\n";
        assert_eq!(node("7.0", endless), base);
    }

    #[test]
    fn copied_memory_depends_on_the_write_rate() {
        let copied = |rate: &str| {
            let terms = node("7.2", &format!("write-rate = \"{rate}\"\n{PURE}"));
            terms.into_iter().find(|(term, _)| *term == Term::Copied).map(|(_, each)| each)
        };
        // In 10 seconds, 10 MB of writes dirty 60 MB, and 1 GB dirties everything.
        assert_eq!((copied("1mb"), copied("10mb"), copied("1000mb")), (Some(56), Some(375), Some(983)));
        assert_eq!(super::copied(0, 0), 0);
    }

    #[test]
    fn old_servers_buffer_writes_during_a_rewrite() {
        let appends =
            "write-rate = \"5mb\"\nconfig = { maxmemory = \"1000mb\", save = [], appendonly = true }\n";
        assert!(node("6.2", appends).contains(&(Term::RewriteBuffer, 50)));
        assert!(node("7.0", appends).iter().all(|(term, _)| *term != Term::RewriteBuffer));
    }

    #[test]
    fn replicas_may_keep_old_data_or_buffer_new_writes() {
        let swaps = "config = { maxmemory = \"1000mb\", repl-diskless-load = \"swapdb\" }\n";
        let terms = node("7.2", swaps);
        assert!(terms.contains(&(Term::OldData, 1000)));
        assert!(terms.iter().all(|(term, _)| *term != Term::CopiedPart), "it does not save while it loads");
        assert!(node("8.0", PURE).contains(&(Term::SyncBuffer, 256)));
        let own = "config = { maxmemory = \"1000mb\", replica-full-sync-buffer-limit = \"64mb\" }\n";
        assert!(node("8.0", own).contains(&(Term::SyncBuffer, 64)));
    }

    #[test]
    fn replicas_need_as_much_as_their_primary() {
        let nodes = "[redis.s.nodes.a.config]\nmaxmemory = \"500mb\"\n";
        assert!(node("7.2", &format!("{PURE}{nodes}")).contains(&(Term::Maxmemory, 1000)));
        let respected = format!(
            "{PURE}[redis.s.nodes.a.config]\nmaxmemory = \"500mb\"\nreplica-ignore-maxmemory = false\n"
        );
        assert!(node("7.2", &respected).contains(&(Term::Maxmemory, 500)));
    }

    #[test]
    fn hosts_with_one_address_are_one_machine_and_similar_servers_one_row() {
        let spec = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"10.0.0.1\", memory = \"8gb\" }\n\
                    b = { address = \"10.0.0.1\", memory = \"9gb\" }\n[memcached.m]\nversion = \"1.6\"\n\
                    hosts = [\"a\", \"b\"]\nport = 11211\n[memcached.m.nodes.b]\nport = 11212\n";
        let limit = ("m".to_owned(), Term::MemoryLimit, 64, 2);
        assert_eq!(terms(spec), [[limit, ("m".to_owned(), Term::Process, 6, 2)]]);
    }

    #[test]
    fn sizes_are_short() {
        let texts = [1 << 30, (1 << 30) + (1 << 29), 1536 << 10, 100 << 20, (9_u64 << 30) + 77].map(rounded);
        assert_eq!(texts, ["1gb", "1536mb", "1536kb", "100mb", "9.0gb"]);
    }
}
