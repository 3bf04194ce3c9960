//! The state of a Redis or Valkey server.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;

use cachewright_servers::text::acl::Sensitive;

use super::connection::Timeouts;
use super::observed::{Observed, Rows};
use super::query::{ConnectOptions, RequestError, query};
use super::request::Request;
use super::tls::PeerCertificate;
use super::{Error, Identity};

/// What a Redis or Valkey server reports.
#[derive(Debug, Clone)]
pub struct ServerState {
    pub identity: Identity,
    pub observed: Observed,
    /// May contain passwords, so never print it unredacted.
    pub settings: Result<LiveSettings, RequestError>,
    /// Users, each as a line of an ACL file.
    pub users: Result<Sensitive<Vec<Vec<u8>>>, RequestError>,
    pub certificate: Option<PeerCertificate>,
}

/// Fields of INFO, and the settings whose values they show.
const SETTINGS_IN_INFO: [(&str, &str); 7] = [
    ("aof_enabled", "appendonly"),
    ("cluster_enabled", "cluster-enabled"),
    ("configured_hz", "hz"),
    ("maxclients", "maxclients"),
    ("maxmemory", "maxmemory"),
    ("maxmemory_policy", "maxmemory-policy"),
    ("repl_backlog_size", "repl-backlog-size"),
];
/// Every server has these, so one that does not list them hides settings.
const BASIC_SETTINGS: [&str; 3] = ["maxmemory", "port", "save"];

impl ServerState {
    /// Why `CONFIG GET` did not return all settings, if it did not.
    pub fn hidden_settings_reason(&self) -> Option<String> {
        match &self.settings {
            Ok(settings) => BASIC_SETTINGS
                .iter()
                .any(|name| settings.get(name).is_none())
                .then(|| "it shows only some settings".to_owned()),
            Err(error) => Some(error.to_string()),
        }
    }

    /// Those from `CONFIG GET`, completed from INFO if it hides any.
    pub fn known_settings(&self) -> Cow<'_, LiveSettings> {
        if let (Ok(settings), None) = (&self.settings, self.hidden_settings_reason()) {
            return Cow::Borrowed(settings);
        }
        let from_info = SETTINGS_IN_INFO.into_iter().filter_map(|(field, name)| {
            let value = match (field, self.observed.counters.integer(field)) {
                ("maxmemory_policy", _) => self.observed.eviction_policy.clone()?,
                ("aof_enabled" | "cluster_enabled", flag) => if flag? == 1 { "yes" } else { "no" }.to_owned(),
                (_, number) => number?.to_string(),
            };
            Some((name.to_owned(), value.into_bytes()))
        });
        Cow::Owned(from_info.chain(self.settings.clone().unwrap_or_default().0).collect())
    }
}

/// Settings as `CONFIG GET` prints them. `Debug` shows only their names.
#[derive(Clone, Default)]
pub struct LiveSettings(pub(super) BTreeMap<String, Vec<u8>>);

impl LiveSettings {
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub fn get(&self, name: &str) -> Option<&[u8]> {
        self.0.get(name).map(Vec::as_slice)
    }
}

impl<N: Into<String>> FromIterator<(N, Vec<u8>)> for LiveSettings {
    /// The last value for a name wins.
    fn from_iter<I: IntoIterator<Item = (N, Vec<u8>)>>(pairs: I) -> Self {
        LiveSettings(pairs.into_iter().map(|(name, value)| (name.into(), value)).collect())
    }
}

impl fmt::Debug for LiveSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.names()).finish()
    }
}

/// Reads the state that `drift` compares. `hidden` lists the settings that `CONFIG GET *` omits.
pub async fn observe_server(
    server: &ConnectOptions,
    hidden: &[&'static str],
    in_cluster: bool,
    timeouts: Timeouts,
) -> Result<ServerState, Error> {
    let mut requests = vec![Request::Info, Request::AclList, Request::ConfigGetAll];
    requests.extend(hidden.iter().copied().map(Request::ConfigGet));
    if in_cluster {
        requests.extend([Request::ClusterNodes, Request::ClusterInfo]);
    }
    let mut replies = query(server, &requests, timeouts).await?;
    let (identity, mut observed) = identify(replies.next_rows())?;
    let users = replies.next().map(Sensitive);
    let mut settings = replies.next().map(LiveSettings);
    for _ in hidden {
        // A version without the setting replies with an empty list. Any error is already recorded in `settings`.
        if let (Ok(settings), Ok(LiveSettings(more))) = (&mut settings, replies.next().map(LiveSettings)) {
            settings.0.extend(more);
        }
    }
    observed.cluster = in_cluster.then(|| replies.next_cluster_view());
    Ok(ServerState { identity, observed, settings, users, certificate: replies.certificate })
}

/// Identifies the server from its INFO reply. Without that, nothing can be compared.
pub(super) fn identify(info: Result<Rows, RequestError>) -> Result<(Identity, Observed), Error> {
    match info {
        Ok(rows) => match Identity::from_info(&rows) {
            Some(identity) => Ok((identity, Observed::from_rows(&rows))),
            None => Err(Error::UnknownServer("its INFO names no version of Redis or Valkey".to_owned())),
        },
        Err(RequestError::ErrorReply(message)) if message.starts_with("NOPERM") => {
            Err(Error::NoPerm(message))
        }
        Err(error) => Err(Error::UnknownServer(format!("INFO: {error}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_omits_setting_values() {
        let pairs = [("save", "900 1"), ("requirepass", "old"), ("dir", ""), ("requirepass", "hunter2")];
        let settings: LiveSettings = pairs.into_iter().map(|(name, value)| (name, value.into())).collect();
        assert_eq!(settings.get("requirepass"), Some(b"hunter2".as_slice()));
        assert_eq!(settings.get("save"), Some(b"900 1".as_slice()));
        assert_eq!((settings.get("dir"), settings.get("port")), (Some(b"".as_slice()), None));
        assert_eq!(format!("{settings:?}"), r#"{"dir", "requirepass", "save"}"#);
    }
}
