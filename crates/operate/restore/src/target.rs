//! The primaries that get the keys, and which of them gets which.

use std::time::{Duration, SystemTime};

use cachewright_apply::Fleet;
use cachewright_live::bulk::BulkWriter;
use cachewright_live::redis::RedisClient;
use cachewright_live::{ClientError, Identity, Link, ServerState, key_slot};
use cachewright_model::{Deployment, SLOT_COUNT, StatusKey};
use cachewright_plan::{Condition, Evictable, Group, GroupKind, Member};
use cachewright_servers::catalog::{Engine, Release, minor};
use cachewright_servers::names::{
    CLIENT_QUERY_BUFFER_LIMIT, MAXMEMORY, PROTO_MAX_BULK_LEN, REPL_BACKLOG_SIZE, SANITIZE_DUMP_PAYLOAD,
};

use crate::rdb::Format;
use crate::{RestoreError, RestoreOptions, large};

/// The start of the names under which values are tried, or built from pieces.
pub(crate) const SCRATCH_PREFIX: &str = "cachewright:restore-scratch:";
/// The connections that copy keys, and the bytes that are on their way, for all primaries together. That is enough for
/// 800 MB a second across 20 ms.
const CONNECTIONS: usize = 4;
const WINDOW_BYTES: usize = 16 << 20;

/// The default of `proto-max-bulk-len`, for a server that does not show its settings.
const DEFAULT_MAX_VALUE_BYTES: u64 = 512 << 20;

/// The deployment that a restore writes to.
pub(crate) struct Target {
    pub(crate) deployment: String,
    pub(crate) primaries: Vec<Primary>,
    routing: Routing,
    /// The names of all running servers.
    pub(crate) running: Vec<String>,
    /// The newest format that all of them read.
    pub(crate) format: Format,
    /// The time on the first primary, in milliseconds since 1970. Keys that have expired by then are left out.
    pub(crate) started_at: u64,
    pub(crate) has_unfinished_restore: bool,
    /// The oldest release that any of the servers runs.
    pub(crate) release: Release,
    /// The modules that all of the servers have loaded.
    pub(crate) modules: Vec<String>,
    /// The `run_id` of each running server, to refuse one of them as the source.
    pub(crate) run_ids: Vec<String>,
    reply_timeout: Duration,
}

enum Routing {
    /// There is one primary.
    Single,
    /// For each slot, the index of its primary.
    BySlot(Vec<usize>),
    /// Independent servers. Only their clients know which key belongs where, so each gets the snapshot with its own number.
    BySnapshot,
}

pub(crate) struct Primary {
    pub(crate) name: String,
    /// The replicas whose link is up.
    pub(crate) replicas: usize,
    /// In bytes: its `maxmemory`, or without one the memory of its machine.
    pub(crate) memory_limit: u64,
    /// A higher limit that it may be given: see [`RestoreOptions::declared_memory`].
    pub(crate) declared_limit: Option<u64>,
    /// What counts towards the limit besides the keys, in bytes.
    pub(crate) overhead: u64,
    /// In bytes, before the restore.
    pub(crate) used_memory: u64,
    /// The `sanitize-dump-payload` of the spec.
    pub(crate) declared_validation: String,
    /// Otherwise it may refuse keys when it is full.
    pub(crate) evicts_any_key: bool,
    /// See [`large::accepts_pieces`].
    pub(crate) accepts_pieces: bool,
    /// The largest argument that it accepts, in bytes.
    pub(crate) max_value_bytes: u64,
}

impl Target {
    /// Fails unless every key has a running primary. A replica may be down, and then copies the keys when it is back.
    pub(crate) fn new(
        fleet: &Fleet<'_>,
        declared: &Deployment,
        options: &RestoreOptions<'_>,
    ) -> Result<Self, RestoreError> {
        let deployment = declared.name.as_str();
        let not_ready = |reason: String| RestoreError::NotReady { deployment: deployment.to_owned(), reason };
        let group =
            fleet.group(deployment).ok_or_else(|| not_ready("the deployment has no servers".to_owned()))?;
        let (members, routing) = find_primaries(group).map_err(not_ready)?;
        let state = |member: &Member| fleet.observed(deployment, &member.name)?.server();
        let mut primaries = Vec::new();
        for member in members {
            let server =
                state(member).ok_or_else(|| not_ready(format!("{} does not answer", member.name)))?;
            primaries.push(Primary::new(group, member, server, declared, options.declared_memory));
        }

        let servers: Vec<&ServerState> = group.running().filter_map(state).collect();
        let oldest = servers.iter().min_by_key(|server| server.identity.version);
        let oldest = oldest.ok_or_else(|| not_ready("no server answers".to_owned()))?;
        let mut modules = oldest.observed.modules.clone();
        modules.retain(|name| servers.iter().all(|server| server.observed.modules.contains(name)));
        let formats = servers.iter().map(|server| format_of(&server.identity));
        let mut target = Target {
            deployment: deployment.to_owned(),
            primaries,
            routing,
            running: group.running().map(|member| member.name.clone()).collect(),
            format: formats.fold(format_of(&oldest.identity), Format::common_with),
            started_at: 0,
            has_unfinished_restore: false,
            release: oldest.identity.target().release(),
            modules,
            run_ids: servers.iter().filter_map(|server| server.observed.run_id.clone()).collect(),
            reply_timeout: options.wait.max(fleet.access.timeouts.reply),
        };
        let mut clients = target.connect(fleet)?;
        target.started_at = server_time(&mut clients[0])?;
        target.has_unfinished_restore = target.count_copies(StatusKey::RestoreInProgress, &mut clients)? > 0;
        for (primary, client) in target.primaries.iter_mut().zip(&mut clients) {
            primary.accepts_pieces = large::accepts_pieces(client);
        }
        Ok(target)
    }

    pub(crate) fn refusal(&self, reasons: impl IntoIterator<Item = String>) -> RestoreError {
        RestoreError::Obstacles { deployment: self.deployment.clone(), reasons: Vec::from_iter(reasons) }
    }

    /// Whether the deployment consists of several standalone servers.
    pub(crate) fn has_independent_servers(&self) -> bool {
        matches!(self.routing, Routing::BySnapshot)
    }

    /// The index of the primary for a slot of the snapshot with this index.
    pub(crate) fn primary_for(&self, snapshot: usize, slot: u16) -> usize {
        match &self.routing {
            Routing::Single => 0,
            Routing::BySlot(owners) => owners[usize::from(slot)],
            Routing::BySnapshot => snapshot,
        }
    }

    /// Whether the primary with this index accepts keys of a slot. Outside of a cluster, it always does.
    fn accepts(&self, primary: usize, slot: u16) -> bool {
        self.primary_for(primary, slot) == primary
    }

    /// The indexes of the primaries that hold a status key.
    pub(crate) fn owners_of(&self, key: StatusKey) -> impl Iterator<Item = usize> {
        let slot = key_slot(key.name().as_bytes());
        (0..self.primaries.len()).filter(move |index| self.accepts(*index, slot))
    }

    /// A [`scratch_name`] for trials on the primary with this index.
    pub(crate) fn scratch_name_on(&self, primary: usize) -> String {
        scratch_name(|slot| self.accepts(primary, slot)) + "trial:"
    }

    /// A new connection to each primary.
    pub(crate) fn connect(&self, fleet: &Fleet<'_>) -> Result<Vec<RedisClient>, RestoreError> {
        self.primaries.iter().map(|primary| self.connect_to(fleet, primary)).collect()
    }

    pub(crate) fn connect_to(
        &self,
        fleet: &Fleet<'_>,
        primary: &Primary,
    ) -> Result<RedisClient, RestoreError> {
        let mut client = fleet.connect(&self.deployment, &primary.name)?;
        client.set_reply_timeout(self.reply_timeout);
        if !client.replication()?.is_primary() {
            return Err(RestoreError::Server(format!("{} is no longer a primary", primary.name)));
        }
        Ok(client)
    }

    /// For each primary, new connections that send `RESTORE`.
    pub(crate) fn bulk_writers(&self, fleet: &Fleet<'_>) -> Result<Vec<BulkWriter>, RestoreError> {
        let count = self.primaries.len();
        let mut writers = Vec::new();
        for primary in &self.primaries {
            let clients = (0..CONNECTIONS.div_ceil(count)).map(|_| self.connect_to(fleet, primary));
            writers.push(BulkWriter::new(
                clients.collect::<Result<_, _>>()?,
                "RESTORE",
                WINDOW_BYTES / count,
            )?);
        }
        Ok(writers)
    }

    /// Sets [`StatusKey::RestoreInProgress`]. `clients` come from [`Self::connect`].
    pub(crate) fn set_marker(&self, clients: &mut [RedisClient]) -> Result<(), RestoreError> {
        let key = StatusKey::RestoreInProgress;
        let seconds = (self.started_at / 1000).to_string();
        for index in self.owners_of(key) {
            clients[index]
                .command(&["SET", key.name(), &seconds])
                .map_err(|error| self.primaries[index].error(error))?;
        }
        Ok(())
    }

    /// The keys of all primaries, without the status keys.
    pub(crate) fn count_keys(&self, fleet: &Fleet<'_>) -> Result<u64, RestoreError> {
        let mut clients = self.connect(fleet)?;
        let mut count = 0;
        for client in &mut clients {
            count +=
                client.info()?.counters.databases.values().filter_map(|database| database.keys).sum::<u64>();
        }
        for key in StatusKey::ALL {
            count = count.saturating_sub(self.count_copies(key, &mut clients)?);
        }
        Ok(count)
    }

    fn count_copies(&self, key: StatusKey, clients: &mut [RedisClient]) -> Result<u64, ClientError> {
        let mut count = 0;
        for index in self.owners_of(key) {
            count += u64::from(clients[index].query_strings(&["EXISTS", key.name()])? == ["1"]);
        }
        Ok(count)
    }

    /// The keys that the primaries have evicted since they started.
    pub(crate) fn count_evictions(&self, fleet: &Fleet<'_>) -> Result<u64, RestoreError> {
        let mut count = 0;
        for mut client in self.connect(fleet)? {
            count += client.info()?.counters.integer("evicted_keys").unwrap_or(0);
        }
        Ok(count)
    }
}

/// A version that the catalog lacks has the format of the nearest older one.
fn format_of(server: &Identity) -> Format {
    match minor(server.engine, server.version) {
        Some(known) => Format(known.rdb.into()),
        None if server.engine == Engine::Valkey => Format::LAST_OF_VALKEY,
        None => Format::LAST_OF_REDIS,
    }
}

/// The time in milliseconds since 1970. The clock of a server decides when its keys expire, so that of this machine is
/// only used if the server refuses `TIME`.
pub(crate) fn server_time(client: &mut RedisClient) -> Result<u64, ClientError> {
    let time = match client.command(&["TIME"]) {
        Err(ClientError::Rejected(_)) => SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default(),
        result => {
            let (seconds, micros) =
                ::redis::from_redis_value(result?).map_err(|_| ClientError::Malformed("TIME"))?;
            Duration::from_secs(seconds).saturating_add(Duration::from_micros(micros))
        }
    };
    u64::try_from(time.as_millis()).map_err(|_| ClientError::Malformed("TIME"))
}

/// A name in a slot that `is_wanted`. It ends with a hash tag, so it keeps its slot if text is appended.
pub(crate) fn scratch_name(is_wanted: impl Fn(u16) -> bool) -> String {
    // The numbers below 110,000 reach every slot.
    let tag = (0..u32::MAX).find(|tag| is_wanted(key_slot(tag.to_string().as_bytes()))).unwrap_or(0);
    format!("{SCRATCH_PREFIX}{{{tag}}}")
}

/// The primaries of a group, and how keys are routed to them. The error says why the group is not ready.
fn find_primaries(group: &Group) -> Result<(Vec<&Member>, Routing), String> {
    let primaries: Vec<&Member> = group.running().filter(|member| member.is_primary()).collect();
    let unresponsive_server =
        || group.check(&[Condition::AllRespond], &[]).err().map(|unmet| unmet.to_string());
    if let Some(primary) = &group.replica_of {
        return Err(format!("it replicates from {primary}: remove `replica-of`, and run `apply` first"));
    }
    match group.kind {
        GroupKind::Cluster(_) => {
            let primaries: Vec<&Member> =
                primaries.into_iter().filter(|member| member.slots().next().is_some()).collect();
            let mut owners = vec![None; usize::from(SLOT_COUNT)];
            for (index, member) in primaries.iter().enumerate() {
                if member.cluster.as_ref().is_some_and(|state| !state.open_slots.is_empty() || !state.is_ok) {
                    return Err(format!(
                        "{} is in the middle of a slot migration, or reports the cluster as down",
                        member.name
                    ));
                }
                for slot in member.slots() {
                    owners[usize::from(slot)] = Some(index);
                }
            }
            let owners = owners.into_iter().collect::<Option<Vec<usize>>>();
            let owners = owners.ok_or_else(|| {
                unresponsive_server().unwrap_or_else(|| "some slots have no primary".to_owned())
            })?;
            Ok((primaries, Routing::BySlot(owners)))
        }
        GroupKind::Standalone if group.declared().count() > 1 => match unresponsive_server() {
            Some(reason) => Err(reason),
            None => Ok((group.declared().collect(), Routing::BySnapshot)),
        },
        _ => match primaries.len() {
            0 => Err(unresponsive_server().unwrap_or_else(|| "no server is the primary".to_owned())),
            1 => Ok((primaries, Routing::Single)),
            _ => Err("several servers are primaries".to_owned()),
        },
    }
}

impl Primary {
    /// The memory limit in bytes, after it was raised to [`Self::declared_limit`].
    pub(crate) fn highest_limit(&self) -> u64 {
        self.declared_limit.unwrap_or(self.memory_limit)
    }

    /// Names this primary as the one that has failed.
    pub(crate) fn error(&self, error: ClientError) -> RestoreError {
        match error {
            ClientError::Rejected(reply) if reply.starts_with("OOM") => {
                RestoreError::OutOfMemory(self.name.clone())
            }
            error => RestoreError::Server(format!("{}: {error}", self.name)),
        }
    }

    fn new(
        group: &Group,
        member: &Member,
        server: &ServerState,
        declared: &Deployment,
        declared_memory: Option<u64>,
    ) -> Self {
        let node = declared.nodes.iter().find(|node| node.id.0 == member.name);
        let validation = node.and_then(|node| Some(node.config.value(SANITIZE_DUMP_PAYLOAD)?.to_string()));
        let counter = |name| server.observed.counters.integer(name).filter(|bytes| *bytes > 0);
        let replicas = group.replicas_of(&member.name).filter(|replica| {
            replica.is_running() && (replica.has_link(Link::Up) || replica.has_link(Link::Lagging))
        });
        let replicas = replicas.count();
        // The backlog only fills up with the first writes.
        let backlog = if replicas > 0 { server.config.bytes(REPL_BACKLOG_SIZE).unwrap_or(0) } else { 0 };
        let limits = [PROTO_MAX_BULK_LEN, CLIENT_QUERY_BUFFER_LIMIT].map(|name| server.config.bytes(name));
        let maxmemory = counter(MAXMEMORY);
        Primary {
            name: member.name.clone(),
            replicas,
            memory_limit: maxmemory.or_else(|| counter("total_system_memory")).unwrap_or(u64::MAX),
            declared_limit: declared_memory.filter(|declared| maxmemory.is_some_and(|own| own < *declared)),
            overhead: counter("used_memory_startup").unwrap_or(0) + backlog,
            used_memory: counter("used_memory").unwrap_or(0),
            declared_validation: validation.unwrap_or_else(|| "no".to_owned()),
            evicts_any_key: maxmemory.is_some() && member.evictable == Evictable::AllKeys,
            accepts_pieces: true,
            max_value_bytes: limits.into_iter().flatten().min().unwrap_or(DEFAULT_MAX_VALUE_BYTES),
        }
    }
}
