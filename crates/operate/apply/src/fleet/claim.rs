//! Finds other runs by their *claim*: each run keeps a connection with its own name open to the servers that it
//! changes.

use std::time::Duration;

use super::{Fleet, KeptConnection};
use crate::Error;
use crate::client_name::{CLIENT_NAME, client_name};

/// A connection that is idle for longer may belong to a run that has lost its network.
const CLAIM_TIMEOUT: Duration = Duration::from_secs(45);

impl Fleet<'_> {
    /// Keeps a named connection to each server of a group, and fails with [`Error::Locked`] if another run has one.
    /// The lock on the hosts does not cover runs without ssh.
    ///
    /// A run whose connections have all been idle for `CLAIM_TIMEOUT` counts as abandoned. They are closed, so that
    /// it cannot continue if it wakes up.
    pub fn claim(&mut self, group: &str) -> Result<Claim, Error> {
        let servers =
            self.observed.iter().filter(|server| server.group == group && server.server().is_some());
        let keys: Vec<_> = servers.map(|server| (server.group.clone(), server.name.clone())).collect();
        let mut claim = Claim::default();
        let mut abandoned = Vec::new();
        for key in keys {
            let (_, name) = &key;
            // This server is already claimed. The `PING` keeps the claim from looking idle.
            if let Some(kept) = self.kept.get_mut(&key)
                && kept.is_claim
                && kept.client.command(&["PING"]).is_ok()
            {
                continue;
            }
            // `connect` names the connection before the list is read, so two runs cannot both miss each other.
            let listed = self.connect(group, name).and_then(|mut client| {
                let list = client.query_strings(&["CLIENT", "LIST", "TYPE", "normal"]);
                self.kept.insert(key.clone(), KeptConnection { client, is_claim: true });
                Ok(list?.concat())
            });
            match listed {
                Ok(list) => {
                    for other in list.lines().filter_map(OtherRun::parse) {
                        if other.idle < CLAIM_TIMEOUT {
                            return Err(Error::Locked(format!(
                                "process {}",
                                other.name.replacen('@', " on ", 1)
                            )));
                        }
                        abandoned.push((key.clone(), other.id.to_owned()));
                    }
                }
                Err(error) => claim.unknown.push(format!("{group}/{name}: {error}")),
            }
        }
        // Close idle connections only after all servers were checked: a run that moves slots is active on two
        // servers, and idle on the others.
        for (key, id) in abandoned {
            claim.has_taken_over = true;
            if let Some(Err(error)) =
                self.kept.get_mut(&key).map(|kept| kept.client.command(&["CLIENT", "KILL", "ID", &id]))
            {
                claim.unknown.push(format!("{group}/{}: {error}", key.1));
            }
        }
        Ok(claim)
    }
}

/// The result of [`Fleet::claim`].
#[derive(Default)]
pub struct Claim {
    /// Whether it has closed connections of another run, which may have used them since the last observation.
    pub(crate) has_taken_over: bool,
    /// Each server on which another run would go unnoticed, and why.
    pub(crate) unknown: Vec<String>,
}

/// A connection of another run.
struct OtherRun<'l> {
    id: &'l str,
    name: &'l str,
    idle: Duration,
}

impl<'l> OtherRun<'l> {
    /// Parses a line of `CLIENT LIST`. `None` for any other connection.
    fn parse(line: &'l str) -> Option<Self> {
        let field = |key: &str| line.split(' ').find_map(|field| field.strip_prefix(key));
        let name = field("name=").filter(|name| *name != client_name())?.strip_prefix(CLIENT_NAME)?;
        Some(OtherRun { id: field("id=")?, name, idle: Duration::from_secs(field("idle=")?.parse().ok()?) })
    }
}
