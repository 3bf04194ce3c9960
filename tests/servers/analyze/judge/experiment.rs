//! What is true of a lab. Clients find their server as client libraries do: through the sentinels, or by following
//! the redirections of a cluster.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use cachewright_test_servers::wait::try_until;

use super::lab::{ADMIN, Lab, MASTER_NAME, NEW_MASTER_NAME, Node, OTHER_PASSWORD, PASSWORD, connect};

/// Their slots are 3300, 7365 and 15495: one in each shard. The first is in the shard that loses its primary.
const TAGS: [&str; 3] = ["b", "c", "a"];
/// Slots that no change moves, one in each shard: 3168, 8157 and 16287.
const MORE_TAGS: [&str; 3] = ["f", "z", "x"];
/// For each stage of a failover. It allows for two elections without a winner.
const RECOVERY: Duration = Duration::from_secs(25);
const MAX_REDIRECTIONS: usize = 5;

type Login = (&'static str, &'static str);
const ADMIN_LOGIN: Login = (ADMIN, PASSWORD);

pub(super) fn slots() -> [u16; 3] {
    [3300, 7365, 15_495]
}

fn key(tag: &str, name: &str) -> String {
    format!("{name}:{{{tag}}}")
}

/// Like `try_until`, but it returns the last error, and leaves the servers some time between two tries.
fn retry<T>(timeout: Duration, mut attempt: impl FnMut() -> Result<T, String>) -> Result<T, String> {
    let mut result = attempt();
    let mut tried_at = Instant::now();
    try_until(timeout, || {
        if result.is_err() && tried_at.elapsed() >= Duration::from_millis(400) {
            (result, tried_at) = (attempt(), Instant::now());
        }
        result.is_ok().then_some(())
    });
    result
}

/// Where a client may start: at each primary that a sentinel names, or at each node with slots.
fn entry_points(lab: &Lab) -> BTreeSet<String> {
    if lab.is_cluster() {
        let has_slots = |node: &&Node| {
            let table: String = node.send(&["CLUSTER", "NODES"]).unwrap_or_default();
            table.lines().any(|line| line.contains("myself") && line.split(' ').count() > 8)
        };
        return lab.servers().filter(has_slots).map(Node::address).collect();
    }
    // Clients only move to the new name when no sentinel has the old one.
    let by_old_name = named_primaries(lab, MASTER_NAME);
    if by_old_name.is_empty() { named_primaries(lab, NEW_MASTER_NAME) } else { by_old_name }
}

fn named_primaries(lab: &Lab, master_name: &str) -> BTreeSet<String> {
    let named = lab.sentinels().filter_map(|sentinel| {
        let (host, port): (String, u16) =
            sentinel.send(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", master_name]).ok()?;
        Some(format!("{host}:{port}"))
    });
    named.collect()
}

/// Sends a command, and follows redirections. Returns the address that has run it, and the reply.
fn route(start: &str, login: Login, words: &[&str]) -> Result<(String, Option<String>), String> {
    let mut address = start.to_owned();
    let mut is_asking = false;
    for _ in 0..MAX_REDIRECTIONS {
        let failure = |error: redis::RedisError| format!("{} on {address}: {error}", login.0);
        let mut connection = connect(&address, Some(login)).map_err(failure)?;
        if is_asking {
            redis::cmd("ASKING").exec(&mut connection).map_err(failure)?;
        }
        let error = match redis::Cmd::new().arg(words).query(&mut connection) {
            Ok(reply) => return Ok((address, reply)),
            Err(error) => error,
        };
        let Some((target, _)) = error.redirect_node() else { return Err(failure(error)) };
        is_asking = error.code() == Some("ASK");
        // Without a host, the client keeps its own.
        address = if target.starts_with(':') {
            format!("127.0.0.1{target}")
        } else {
            target.replace("localhost", "127.0.0.1")
        };
    }
    Err("too many redirections".to_owned())
}

/// Whether every client can write every key, wherever it starts. Returns the index of the server that has the first key.
pub(super) fn write(lab: &Lab) -> Result<usize, String> {
    let mut starts = entry_points(lab);
    // Without sentinels, clients have the address of the primary.
    if starts.is_empty() && !lab.is_cluster() {
        starts.extend(lab.servers().find(|node| node.is_primary()).map(Node::address));
    }
    let mut owner = Err("no primary is found".to_owned());
    for start in &starts {
        for tag in MORE_TAGS.into_iter().chain(TAGS.into_iter().rev()) {
            owner = Ok(route(start, ADMIN_LOGIN, &["SET", &key(tag, "write"), "1"])?.0);
        }
    }
    let owner = owner?;
    Ok(lab.nodes.iter().position(|node| node.address() == owner).unwrap())
}

/// Whether a server takes the writes of the first shard as their owner, and not as the target of a slot that is moving.
pub(super) fn owns_first_key(server: &Node) -> bool {
    server.accepts(&["SET", &key(TAGS[0], "owned"), "1"])
}

/// Whether the next epoch of a sentinel would overflow, or is one in which it has voted already. Only its file and its
/// messages to its peers have the number.
pub(super) fn has_unusable_sentinel_epoch(lab: &Lab) -> bool {
    lab.sentinels().any(|sentinel| {
        let text = std::fs::read_to_string(sentinel.file()).unwrap();
        let epoch = |name: &str| {
            let line = text.lines().find(|line| line.contains(name));
            line.and_then(|line| line.rsplit(' ').next()?.parse::<u64>().ok()).unwrap_or(0)
        };
        let current = epoch("current-epoch");
        current >= u64::MAX / 2 || epoch("leader-epoch") > current
    })
}

/// The users that can write on a server now, each with its password.
fn clients(server: &Node) -> Vec<Login> {
    let can_write =
        |login: &Login| route(&server.address(), *login, &["SET", &key(TAGS[0], "client"), "1"]).is_ok();
    let with_password = |user| [(user, PASSWORD), (user, OTHER_PASSWORD)].into_iter().find(can_write);
    ["default", "app", ADMIN].into_iter().filter_map(with_password).collect()
}

/// Whether a server has a key. `SCAN` also works on a replica, and in a cluster that is down.
fn has_key(server: &Node, key: &str) -> bool {
    let reply = server.send::<(u64, Vec<String>)>(&["SCAN", "0", "COUNT", "1000"]);
    reply.is_ok_and(|(_, keys)| keys.iter().any(|other| other == key))
}

/// Kills a primary. Its clients must then be able to write, and to read its last write. The replicas that got that write
/// must get the new ones, and so must the old primary when it is back.
pub(super) fn fail_over(lab: &mut Lab, victim: usize, delay: Duration) -> Result<(), String> {
    let clients = clients(&lab.nodes[victim]);
    // A user that a node refuses now is not the fault of the failover.
    let is_refused =
        |start: &String, login: &Login| route(start, *login, &["SET", &key(TAGS[0], "client"), "1"]).is_err();
    let refused: Vec<(String, Login)> = entry_points(lab)
        .into_iter()
        .flat_map(|start| clients.iter().map(move |login| (start.clone(), *login)))
        .filter(|(start, login)| is_refused(start, login))
        .collect();
    let last = key(TAGS[0], "last");
    let first = key(TAGS[0], "first");
    lab.nodes[victim].send::<()>(&["SET", &last, "1"]).map_err(|error| error.to_string())?;
    let others = || (0..lab.servers().count()).filter(|index| *index != victim);
    let replicas = || others().filter(|index| has_key(&lab.nodes[*index], &last)).collect::<Vec<_>>();
    let listed: usize =
        lab.nodes[victim].info("connected_slaves").and_then(|count| count.parse().ok()).unwrap_or(0);
    try_until(Duration::from_secs(1), || (replicas().len() >= listed).then_some(()));
    let mut followers = replicas();

    lab.nodes[victim].kill();
    let dead = lab.nodes[victim].address();
    let successor = retry(delay + RECOVERY, || {
        // A client tries the next sentinel if the server that one names is down.
        let starts: Vec<String> = entry_points(lab).into_iter().filter(|start| *start != dead).collect();
        let mut successor = Err("no replica is promoted".to_owned());
        for start in &starts {
            for login in clients.iter().filter(|login| !refused.contains(&(start.clone(), **login))) {
                successor = Ok(route(start, *login, &["SET", &first, "1"])?.0);
            }
        }
        successor
    })?;
    if route(&successor, ADMIN_LOGIN, &["GET", &last])?.1.is_none() {
        return Err(format!("{successor} is promoted without the last write"));
    }

    let have_it =
        |lab: &Lab, nodes: &[usize]| match nodes.iter().find(|index| !has_key(&lab.nodes[**index], &first)) {
            Some(index) => Err(format!("{} does not follow {successor}", lab.nodes[*index].name)),
            None => Ok(()),
        };
    let timeout = RECOVERY + sync_delay(lab);
    retry(timeout, || have_it(lab, &followers))?;
    // A server that does not start again is not the fault of the failover.
    if lab.nodes[victim].start() {
        followers.push(victim);
    }
    retry(timeout, || have_it(lab, &followers))
}

/// How long a server is set to wait before it sends a copy of its data.
fn sync_delay(lab: &Lab) -> Duration {
    let delays = lab.servers().filter_map(|node| {
        let reply = node.send::<(String, u64)>(&["CONFIG", "GET", "repl-diskless-sync-delay"]);
        reply.ok().map(|(_, seconds)| seconds)
    });
    Duration::from_secs(delays.max().unwrap_or(0))
}

/// Whether a sentinel could not log in to one of the servers on a new connection. No reading shows its password.
pub(super) fn has_outdated_sentinel_login(lab: &Lab) -> bool {
    lab.sentinels().any(|sentinel| {
        let text = std::fs::read_to_string(sentinel.file()).unwrap();
        let value = |name: &str| {
            let line =
                text.lines().find_map(|line| line.strip_prefix(&format!("sentinel {name} {MASTER_NAME} ")));
            line.map(|value| value.trim_matches('"'))
        };
        let login = value("auth-pass").map(|password| (value("auth-user").unwrap_or("default"), password));
        lab.servers().any(|server| {
            let reply = connect(&server.address(), login)
                .and_then(|mut connection| redis::cmd("PING").exec(&mut connection));
            reply.is_err_and(|error| matches!(error.code(), Some("WRONGPASS" | "NOAUTH")))
        })
    })
}

/// Whether any user gets at the keys of one of these servers, or controls it, with a wrong password.
pub(super) fn lets_anyone_in<'l>(mut servers: impl Iterator<Item = &'l Node>) -> bool {
    servers.any(|server| {
        ["default", "app", "repl", "watch"].into_iter().any(|user| {
            let Ok(mut connection) = connect(&server.address(), Some((user, "wrong"))) else { return false };
            // With wrong arguments, most versions complain about those before they check the permissions.
            let probes: [&[&str]; 5] = [
                &["DBSIZE"],
                &["GET", "k"],
                &["PUBLISH", "c", "m"],
                &["REPLCONF", "capa", "eof"],
                &["CONFIG", "GET", "hz"],
            ];
            probes.iter().any(|words| {
                redis::Cmd::new()
                    .arg(words)
                    .exec(&mut connection)
                    .err()
                    .is_none_or(|error| error.code() != Some("NOPERM"))
            })
        })
    })
}

#[derive(Clone, Copy)]
pub(super) enum Stop {
    Clean,
    Crash,
}

/// Whether each primary still has its last write after a restart. It ends the set: nothing else runs afterwards.
pub(super) fn restart(lab: &mut Lab, stop: Stop) -> Option<Result<(), String>> {
    let start = entry_points(lab).pop_first()?;
    let mut written = Vec::new();
    for tag in TAGS {
        let key = key(tag, "restart");
        let (address, _) = route(&start, ADMIN_LOGIN, &["SET", &key, "1"]).ok()?;
        written.push((lab.nodes.iter().position(|node| node.address() == address)?, key));
    }
    let primaries: BTreeSet<usize> = written.iter().map(|(index, _)| *index).collect();
    for (index, node) in lab.nodes.iter_mut().enumerate().rev() {
        if !primaries.contains(&index) {
            node.kill();
        }
    }
    for index in &primaries {
        let node = &mut lab.nodes[*index];
        if let (Stop::Clean, Some(process)) = (stop, &node.process) {
            process.signal("TERM");
            try_until(RECOVERY, || connect(&node.address(), None).is_err().then_some(()));
        }
        // With `appendfsync everysec`, a write can wait for the last fsync.
        try_until(RECOVERY, || {
            node.info("aof_buffer_length").is_none_or(|length| length == "0").then_some(())
        });
        node.kill();
        if !node.start() {
            let log = std::fs::read_to_string(node.dir.join("log")).unwrap_or_default();
            // Some versions refuse a nodes.conf that they have written themselves. That says nothing about their data.
            if log.contains("corrupted cluster config file") {
                return None;
            }
            return Some(Err(format!("{} does not start again: {:?}", node.name, log.lines().last())));
        }
    }
    try_until(RECOVERY, || {
        lab.servers().all(|node| node.info("loading").as_deref() != Some("1")).then_some(())
    });
    Some(match written.iter().find(|(index, key)| !has_key(&lab.nodes[*index], key)) {
        Some((index, _)) => Err(format!("{} has lost its last write", lab.nodes[*index].name)),
        None => Ok(()),
    })
}
