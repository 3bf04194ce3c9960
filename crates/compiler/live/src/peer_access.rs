//! What a server shows about its peers beyond its settings: who its sentinels log in as, and which commands it lacks.

use std::collections::BTreeSet;

use ::redis::Value;
use cachewright_model::users::{DEFAULT_USER, Users};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::query::{ConnectOptions, query};
use super::{Address, Error, Request, ServerState, Timeouts};

/// `CLIENT LIST` blocks a server for about a millisecond per thousand clients, and each line has 400 bytes. With more
/// clients than this, only the subscribers are listed, which normally include the sentinels.
const MAX_LISTED_CLIENTS: u64 = 5000;

#[derive(Debug, Clone, Default)]
pub struct PeerAccess {
    /// The users that sentinels are logged in as. Empty if no sentinel is connected, or if the clients were not listed.
    pub sentinel_users: BTreeSet<String>,
    /// Those of the requested commands that were renamed or disabled. `None` if that could not be asked.
    pub missing_commands: Option<Vec<&'static str>>,
}

/// Asks a server which of `commands` it lacks, and which users its sentinels have.
///
/// Only sends commands that our user is known to be allowed, because a refusal would fill `ACL LOG` at each run.
pub async fn read_peer_access(
    server: &ConnectOptions,
    state: &ServerState,
    commands: &[&'static str],
    timeouts: Timeouts,
) -> Result<PeerAccess, Error> {
    let names: Vec<String> = commands.iter().map(|name| (*name).to_owned()).collect();
    let known = known_commands(server, &state.config.users, names, timeouts).await?;
    let missing_commands = known.map(|known| {
        commands.iter().copied().filter(|name| known.iter().all(|other| other != name)).collect()
    });
    let mut access = PeerAccess { missing_commands, ..PeerAccess::default() };
    let users = &state.config.users;
    // With one user, there is no doubt about which one the sentinels have.
    if !state.observed.is_cluster_enabled
        && users.iter().count() > 1
        && may_run(server, users, ["client", "list"])
    {
        let has_many_clients =
            state.observed.counters.integer("connected_clients") > Some(MAX_LISTED_CLIENTS);
        let request = if has_many_clients { Request::Subscribers } else { Request::ClientList };
        if let Ok(clients) = query(server, &[request], timeouts).await?.next_text() {
            access.sentinel_users = sentinel_users(&clients);
        }
    }
    Ok(access)
}

/// Those of `names` that the server has as commands. `None` if our user may not ask.
pub(super) async fn known_commands(
    server: &ConnectOptions,
    users: &Users,
    names: Vec<String>,
    timeouts: Timeouts,
) -> Result<Option<Vec<String>>, Error> {
    // Without a name, the server would describe all of its commands.
    if names.is_empty() || !may_run(server, users, ["command", "info"]) {
        return Ok(None);
    }
    let reply = query(server, &[Request::CommandInfo(names.clone())], timeouts).await?.next::<Vec<Value>>();
    let found = reply.ok().filter(|found| found.len() == names.len());
    Ok(found.map(|found| {
        names.into_iter().zip(found).filter(|(_, info)| *info != Value::Nil).map(|(name, _)| name).collect()
    }))
}

fn may_run(server: &ConnectOptions, users: &Users, [command, sub]: [&str; 2]) -> bool {
    let name = server.login.as_ref().and_then(|login| login.user.as_deref()).unwrap_or(DEFAULT_USER);
    users.get(name).is_some_and(|user| user.permissions().allows(command, Some(sub)))
}

fn sentinel_users(client_list: &str) -> BTreeSet<String> {
    client_list.lines().filter_map(sentinel_user).map(str::to_owned).collect()
}

/// The user in a line of `CLIENT LIST`, if the connection is from a sentinel. A sentinel names its connections
/// `sentinel-ID-cmd` and `sentinel-ID-pubsub` (`sentinelSetClientName`).
fn sentinel_user(line: &str) -> Option<&str> {
    let field = |prefix: &str| line.split(' ').find_map(|field| field.strip_prefix(prefix));
    let name = field("name=sentinel-")?;
    if name.ends_with("-cmd") || name.ends_with("-pubsub") { field("user=") } else { None }
}

/// Whether something accepts connections at an address. It sends nothing, so the address need not be trusted.
pub async fn is_listening(address: &Address, timeouts: Timeouts) -> bool {
    let connection = TcpStream::connect((address.host.as_str(), address.port));
    matches!(timeout(timeouts.connect, connection).await, Ok(Ok(_)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_connections_of_sentinels_count() {
        let list = "id=3 name=sentinel-0a1b2c3d-cmd age=9 cmd=ping user=watch redir=-1\n\
                    id=4 name= age=9 cmd=get user=app\nid=5 name=sentinel-dashboard age=1 user=ops\n";
        assert_eq!(Vec::from_iter(sentinel_users(list)), ["watch"]);
    }
}
