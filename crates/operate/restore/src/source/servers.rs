//! Gets the keys of running servers, and notices if they take writes afterwards.

use std::time::Duration;

use ::redis::Value;
use cachewright_apply::{Console, Job, Progress};
use cachewright_diagnostic::pluralize;
use cachewright_live::redis::RedisClient;
use cachewright_live::{Address, ClientError, ClusterNodes, ConnectOptions, SyncError, Timeouts};
use cachewright_model::Slots;

use super::{Fetched, Origin, Snapshot, scan};
use crate::RestoreError;
use crate::rdb::ReadError;
use crate::target::Target;

/// A server answers `SYNC` once it has forked, which takes about 20 ms for each gigabyte. One `DUMP` can take long too.
const TRANSFER_TIMEOUT: Duration = Duration::from_mins(1);

pub(super) fn fetch(
    servers: &[ConnectOptions],
    target: &Target,
    console: &mut dyn Console,
) -> Result<Fetched, RestoreError> {
    let mut fetched = Fetched::default();
    for (server, slots) in servers.iter().zip(slots_of_primaries(servers, target)?) {
        fetched.watched.push(Watched { server: server.clone(), before: activity(server) });
        fetched.snapshots.push(fetch_one(server, slots, console)?);
    }
    Ok(fetched)
}

/// Prefers a snapshot, which shows one moment. Managed services give none, and a new version may have unknown types.
fn fetch_one(
    server: &ConnectOptions,
    slots: Option<Slots>,
    console: &mut dyn Console,
) -> Result<Snapshot, RestoreError> {
    let label = server.address.to_string();
    let mut snapshot = Snapshot::create(label.clone(), Origin::Sync, slots.clone())?;
    let reason = match sync(server, &snapshot, console) {
        Ok(()) => match read_to_end(&snapshot) {
            Ok(()) => return Ok(snapshot),
            Err(error) => error.to_string(),
        },
        Err(SyncError::Server(error)) => error.to_string(),
        Err(SyncError::File(error)) => return Err(RestoreError::TempFile(error)),
    };
    console.warn(&format!(
        "{label} gives no usable snapshot ({reason}), so its keys are read one by one, with SCAN and DUMP"
    ));
    snapshot = Snapshot::create(label, Origin::Scan, slots)?;
    let mut client = connect(server).map_err(|error| refused(server, &error))?;
    client.set_reply_timeout(TRANSFER_TIMEOUT);
    match scan::dump_all(&mut client, &snapshot, console) {
        Ok(()) => Ok(snapshot),
        Err(SyncError::Server(error)) => Err(refused(server, &error)),
        Err(SyncError::File(error)) => Err(RestoreError::TempFile(error)),
    }
}

/// Downloads a snapshot, as a replica would.
fn sync(server: &ConnectOptions, snapshot: &Snapshot, console: &mut dyn Console) -> Result<(), SyncError> {
    let mut client = connect(server)?;
    let size = client.info()?.counters.integer("used_memory_dataset").unwrap_or(0);
    client.set_reply_timeout(TRANSFER_TIMEOUT);
    client.fetch_snapshot(&mut &snapshot.file, |bytes| {
        console.progress(Job::Copying, Progress::from_bytes(bytes, size));
    })
}

fn read_to_end(snapshot: &Snapshot) -> Result<(), ReadError> {
    let mut reader = snapshot.reader()?;
    while reader.next_key()?.is_some() {}
    Ok(())
}

/// A source, with its activity from before its keys were read.
pub(super) struct Watched {
    server: ConnectOptions,
    before: Result<Activity, ClientError>,
}

/// What shows whether clients have written to a server.
struct Activity {
    run_id: Option<String>,
    /// The calls of commands that may write. Its replication offset would also grow with pings.
    writes: u64,
}

impl Watched {
    /// A warning, unless the server is known to have taken no writes.
    pub(super) fn writes_since(&self) -> Option<String> {
        let address = &self.server.address;
        match (&self.before, &activity(&self.server)) {
            (Err(error), _) | (_, Err(error)) => Some(format!(
                "cannot tell whether the source {address} has received writes since its snapshot: {error}"
            )),
            (Ok(before), Ok(now)) if before.run_id != now.run_id || now.writes < before.writes => {
                Some(format!(
                    "the source {address} has restarted since its snapshot, and may have received writes that were \
                 not restored"
                ))
            }
            (Ok(before), Ok(now)) if now.writes > before.writes => {
                let count =
                    pluralize(usize::try_from(now.writes - before.writes).unwrap_or(usize::MAX), "write");
                Some(format!(
                    "the source {address} has received {count} since its snapshot began, which may not have \
                     been restored. Stop the source's clients, and restore again"
                ))
            }
            (Ok(_), Ok(_)) => None,
        }
    }
}

fn refused(server: &ConnectOptions, error: &impl ToString) -> RestoreError {
    RestoreError::Source(server.address.clone(), error.to_string())
}

fn connect(server: &ConnectOptions) -> Result<RedisClient, ClientError> {
    RedisClient::open(server.clone(), Timeouts::default())
}

/// Counts the writes that a server has received. The server says which commands write, so this includes those of
/// modules.
fn activity(server: &ConnectOptions) -> Result<Activity, ClientError> {
    let mut client = connect(server)?;
    let stats = client.command_stats()?;
    let mut writes = 0;
    let replies = client.pipeline(stats.keys().map(|name| ["COMMAND", "INFO", name]))?;
    for (stats, reply) in stats.values().zip(&replies) {
        // The reply lists one command: its name, its arity, its flags, and more.
        let flags =
            reply.as_sequence().and_then(|commands| commands.first()?.as_sequence()?.get(2)?.as_sequence());
        if flags.is_some_and(|flags| flags.contains(&Value::SimpleString("write".to_owned()))) {
            writes += stats.calls;
        }
    }
    Ok(Activity { run_id: client.info()?.run_id, writes })
}

/// For each server, its slots if it is in a cluster. Fails unless all are primaries, and together have all keys.
fn slots_of_primaries(
    servers: &[ConnectOptions],
    target: &Target,
) -> Result<Vec<Option<Slots>>, RestoreError> {
    let views = servers.iter().map(|server| cluster_view(server, target)).collect::<Result<Vec<_>, _>>()?;
    let slots: Vec<Option<Slots>> =
        views.iter().map(|view| Some(view.as_ref()?.myself().slots.clone())).collect();
    let Some((server, view)) =
        servers.iter().zip(&views).find_map(|(server, view)| Some((server, view.as_ref()?)))
    else {
        return Ok(slots);
    };

    // The source is a cluster. Use the view of its first server to name the owners of any slots that are left out.
    let missing = Slots::uncovered(slots.iter().flatten());
    let owners = view.all().iter().filter(|node| node.slots.intersection(&missing).count() > 0);
    let scheme = if server.tls.is_some() { "rediss" } else { "redis" };
    let user = match server.login.as_ref().and_then(|login| login.user.as_ref()) {
        Some(user) => format!("{user}:@"),
        None => String::new(),
    };
    // A reported address proves nothing, so the operator must name it before it gets the password.
    let urls: Vec<String> =
        owners.map(|node| format!("{scheme}://{user}{}", Address::from(node.address_like(server)))).collect();
    if urls.is_empty() { Ok(slots) } else { Err(RestoreError::MissingShards(urls)) }
}

/// Checks that a server can be a source. `None` if it is not in a cluster.
fn cluster_view(server: &ConnectOptions, target: &Target) -> Result<Option<ClusterNodes>, RestoreError> {
    let address = server.address.clone();
    let unreadable = |error: ClientError| refused(server, &error);
    let mut client = connect(server).map_err(unreadable)?;
    if client.identity().map_err(unreadable)?.is_sentinel {
        return Err(RestoreError::Sentinel(address));
    }
    let info = client.info().map_err(unreadable)?;
    if info.run_id.as_ref().is_some_and(|id| target.run_ids.contains(id)) {
        return Err(RestoreError::SameServer(address));
    }
    if let Some(upstream) = info.upstream() {
        return Err(RestoreError::Replica { address, primary: upstream.address().into() });
    }
    if !info.is_cluster_enabled {
        return Ok(None);
    }
    let nodes = client.cluster_nodes().map_err(unreadable)?;
    if !nodes.myself().open_slots.is_empty() {
        return Err(RestoreError::unreadable(
            &address,
            "the server is in the middle of a slot migration: \
            finish the migration first",
        ));
    }
    Ok(Some(nodes))
}
