//! Queries a Redis or Valkey server for its state, settings and users.

use std::collections::HashMap;

use ::redis::{Value, from_redis_value};
use cachewright_model::{ServerConfig, hidden_directives};
use cachewright_servers::catalog::{Target, module};

use super::certificate::Certificate;
use super::config::{SettingRows, server_config};
use super::connection::Timeouts;
use super::observed::{Observed, Rows};
use super::peer_access::known_commands;
use super::query::{ConnectOptions, Replies, RequestError, query};
use super::request::Request;
use super::{Error, Identity};

/// What a Redis or Valkey server reports.
#[derive(Debug, Clone)]
pub struct ServerState {
    pub identity: Identity,
    pub observed: Observed,
    pub config: ServerConfig,
    /// Why `CONFIG GET` failed, if it did.
    pub settings_error: Option<RequestError>,
    pub certificate: Option<Certificate>,
    /// The commands that `rename-command` should have renamed or disabled, and that still have their names. `None` if that
    /// was not asked.
    pub unrenamed_commands: Option<Vec<String>>,
}

impl ServerState {
    /// The requests that refresh everything but the settings and users. `info` is `Request::Info` or `Request::InfoAll`.
    pub(super) fn state_requests(&self, info: Request) -> Vec<Request> {
        let mut requests = vec![info];
        if self.observed.cluster.is_some() {
            requests.extend([Request::ClusterNodes, Request::ClusterInfo]);
        }
        requests
    }

    /// A new state from the replies to [`Self::state_requests`], with the settings and users of `self`.
    /// `None` if the server has restarted.
    pub(super) fn with_state(&self, mut replies: Replies) -> Result<Option<Self>, Error> {
        let (identity, mut observed) = identify(replies.next_rows())?;
        if observed.run_id != self.observed.run_id {
            return Ok(None);
        }
        if self.observed.cluster.is_some() {
            observed.cluster = Some(replies.next_cluster_view());
        }
        Ok(Some(ServerState {
            identity,
            observed,
            config: self.config.clone(),
            settings_error: self.settings_error.clone(),
            certificate: replies.certificate,
            unrenamed_commands: self.unrenamed_commands.clone(),
        }))
    }
}

/// Reads the state that `drift` compares. `expected` is the engine and version that it probably has: the settings that
/// `CONFIG GET *` omits there are asked for by name.
pub async fn observe_server(
    server: &ConnectOptions,
    expected: Option<&Target>,
    in_cluster: bool,
    timeouts: Timeouts,
) -> Result<ServerState, Error> {
    let hidden = expected.map_or_default(hidden_directives);
    let mut requests = vec![Request::Info, Request::AclList, Request::ConfigGetAll];
    requests.extend(hidden.iter().copied().map(Request::ConfigGet));
    if in_cluster {
        requests.extend([Request::ClusterNodes, Request::ClusterInfo]);
    }

    let mut replies = query(server, &requests, timeouts).await?;
    let (identity, mut observed) = identify(replies.next_rows())?;
    let users = replies.next();
    let mut settings = replies.next::<SettingRows>();
    for _ in &hidden {
        // A version without the setting replies with an empty list. Any error is already recorded in `settings`.
        if let (Ok(settings), Ok(more)) = (&mut settings, replies.next::<SettingRows>()) {
            settings.extend(more);
        }
    }
    if in_cluster {
        observed.cluster = Some(replies.next_cluster_view());
    } else if observed.is_cluster_enabled {
        // The caller did not expect a cluster node, so this takes a second round trip.
        let mut cluster = query(server, &[Request::ClusterNodes, Request::ClusterInfo], timeouts).await?;
        observed.cluster = Some(cluster.next_cluster_view());
    }

    let settings_error = settings.as_ref().err().cloned();
    let mut config = server_config(&identity, expected, &observed, settings, users);
    // `MODULE LIST` is only sent if there are modules, because a user without the permission would fill `ACL LOG`.
    if !observed.modules.is_empty() {
        let listed = query(server, &[Request::ModuleList], timeouts).await?.next();
        config.set_running_modules(&observed.modules, listed.ok().and_then(module_lines));
    }
    // Only the old names are sent, because the new ones are secrets. One command may have taken the name of another.
    let renames = &server.renamed_commands;
    let old_names = renames.keys().filter(|old| !renames.values().any(|new| new.eq_ignore_ascii_case(old)));
    let unrenamed_commands =
        known_commands(server, &config.users, old_names.cloned().collect(), timeouts).await?;
    Ok(ServerState {
        identity,
        observed,
        config,
        settings_error,
        certificate: replies.certificate,
        unrenamed_commands,
    })
}

/// The path and the arguments of each module in `MODULE LIST`. `None` before 7.0, and on services that hide them.
fn module_lines(modules: Vec<HashMap<String, Value>>) -> Option<Vec<Vec<Vec<u8>>>> {
    let mut lines = Vec::new();
    for mut fields in modules {
        let name: String = from_redis_value(fields.remove("name")?).ok()?;
        if module::BUILT_IN.contains(&name.as_str()) {
            continue;
        }
        let path: Vec<u8> =
            from_redis_value(fields.remove("path")?).ok().filter(|path: &Vec<u8>| !path.is_empty())?;
        let args: Vec<Vec<u8>> = from_redis_value(fields.remove("args")?).ok()?;
        lines.push([vec![path], args].concat());
    }
    // The server lists them in the order of a hash table.
    lines.sort();
    Some(lines)
}

/// Identifies the server from its INFO reply. Without that, nothing can be compared.
pub(super) fn identify(info: Result<Rows, RequestError>) -> Result<(Identity, Observed), Error> {
    match info {
        Ok(rows) => match Identity::from_info(&rows) {
            Some(identity) => Ok((identity, Observed::from_rows(&rows))),
            None => Err(Error::UnknownServer("its INFO names no version of Redis or Valkey".to_owned())),
        },
        Err(RequestError::ErrorReply(message)) if message.starts_with("NOPERM") => {
            Err(Error::NoPerm(message.to_string()))
        }
        Err(error) => Err(Error::UnknownServer(format!("INFO: {error}"))),
    }
}
