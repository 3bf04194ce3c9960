//! The state of a Redis or Valkey server.

use std::collections::BTreeMap;
use std::fmt;

use super::connection::Limits;
use super::query::{Refusal, Server, query};
use super::request::Question;
use super::tls::Served;
use super::{Error, Identity};
use crate::servers::text::acl::Sensitive;

/// The lines of `INFO`, by name.
pub type Fields = BTreeMap<String, String>;

/// What a Redis or Valkey server reports.
#[derive(Debug, Clone)]
pub struct ServerState {
    pub identity: Identity,
    /// `INFO`.
    pub info: Fields,
    /// May contain passwords, so never print it unredacted.
    pub settings: Result<Settings, Refusal>,
    /// Users, each as a line of an ACL file.
    pub users: Result<Sensitive<Vec<Vec<u8>>>, Refusal>,
    /// `CLUSTER NODES`, if it was requested.
    pub cluster_nodes: Option<Result<String, Refusal>>,
    /// `CLUSTER INFO`, if it was requested.
    pub cluster_state: Option<Result<Fields, Refusal>>,
    pub served: Option<Served>,
}

/// Settings as `CONFIG GET` prints them. `Debug` shows only their names.
#[derive(Clone, Default)]
pub struct Settings(pub(super) BTreeMap<String, Vec<u8>>);

impl Settings {
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    pub fn get(&self, name: &str) -> Option<&[u8]> {
        self.0.get(name).map(Vec::as_slice)
    }
}

impl<N: Into<String>> FromIterator<(N, Vec<u8>)> for Settings {
    /// The last value for a name wins.
    fn from_iter<I: IntoIterator<Item = (N, Vec<u8>)>>(pairs: I) -> Self {
        Settings(pairs.into_iter().map(|(name, value)| (name.into(), value)).collect())
    }
}

impl fmt::Debug for Settings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.names()).finish()
    }
}

/// Reads the state that `drift` compares. `hidden` lists the settings that `CONFIG GET *` omits.
pub async fn observe_server(
    server: &Server,
    hidden: &[&'static str],
    in_cluster: bool,
    limits: Limits,
) -> Result<ServerState, Error> {
    let mut requests = vec![Question::Info, Question::Users, Question::Settings];
    requests.extend(hidden.iter().copied().map(Question::Setting));
    if in_cluster {
        requests.extend([Question::ClusterNodes, Question::ClusterState]);
    }
    let mut replies = query(server, &requests, limits).await?;
    let (identity, info) = identify(replies.fields())?;
    let users = replies.next().map(Sensitive);
    let mut settings = replies.next().map(Settings);
    for _ in hidden {
        // A version without the setting replies with an empty list. Any error is already recorded in `settings`.
        if let (Ok(settings), Ok(Settings(more))) = (&mut settings, replies.next().map(Settings)) {
            settings.0.extend(more);
        }
    }
    let cluster_nodes = in_cluster.then(|| replies.text());
    let cluster_state = in_cluster.then(|| replies.fields());
    Ok(ServerState { identity, info, settings, users, cluster_nodes, cluster_state, served: replies.served })
}

/// Identifies the server from its INFO reply. Without that, nothing can be compared.
pub(super) fn identify(info: Result<Fields, Refusal>) -> Result<(Identity, Fields), Error> {
    match info {
        Ok(fields) => match Identity::from_info(&fields) {
            Some(identity) => Ok((identity, fields)),
            None => Err(Error::UnknownServer("its INFO names no version of Redis or Valkey".to_owned())),
        },
        Err(Refusal::Said(message)) if message.starts_with("NOPERM") => Err(Error::Forbidden(message)),
        Err(refusal) => Err(Error::UnknownServer(format!("INFO: {refusal}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_omits_setting_values() {
        let pairs = [("save", "900 1"), ("requirepass", "old"), ("dir", ""), ("requirepass", "hunter2")];
        let settings: Settings = pairs.into_iter().map(|(name, value)| (name, value.into())).collect();
        assert_eq!(settings.get("requirepass"), Some(b"hunter2".as_slice()));
        assert_eq!(settings.get("save"), Some(b"900 1".as_slice()));
        assert_eq!((settings.get("dir"), settings.get("port")), (Some(b"".as_slice()), None));
        assert_eq!(format!("{settings:?}"), r#"{"dir", "requirepass", "save"}"#);
    }
}
