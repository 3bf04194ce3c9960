//! Proves a change to how a server is reached, and undoes it if it locks everyone out.
//!
//! A server checks passwords, protected mode, certificates and `maxclients` only when a client connects. So the connection
//! that has made a change keeps working, and is the only way back. It stays open until a new one has got in. The planner
//! says which updates need this (`Update::affects_access`), and gives them to a replica first.

use ::redis::Value;
use cachewright_change::ServerCommand;
use cachewright_live::redis::RedisClient;
use cachewright_live::{ClientError, ConnectOptions, Credentials};
use cachewright_model::peers::{LinkKind, PeerCredentials};
use cachewright_model::users::{Account, DEFAULT_USER};
use cachewright_model::{SecretSource, ServerConfig};
use cachewright_plan::Update;
use cachewright_servers::names::{MASTERAUTH, PORT, PRIMARYAUTH, REQUIREPASS};

use crate::HostProblem;
use crate::execute::{StepError, Words, words};
use crate::fleet::Fleet;
use crate::logins::listed_rules;
use crate::node::DeclaredNode;

/// A server has refused new connections after a change.
#[derive(Debug)]
pub struct Lockout {
    pub(crate) node: String,
    pub(crate) refusal: Refusal,
    /// Why it may still refuse them. `None` if a new connection has got in after the undo.
    pub(crate) undo_error: Option<String>,
    /// The nodes of its group that have taken the change before it.
    pub(crate) changed: Vec<String>,
    /// The nodes that got their previous files back, and the hosts on which that has failed.
    pub(crate) restored: Vec<String>,
    pub(crate) problems: Vec<HostProblem>,
}

#[derive(Debug, thiserror::Error)]
#[error("the login of {client}: {}", describe(error))]
pub(crate) struct Refusal {
    client: Client,
    error: ClientError,
}

#[derive(Debug, Clone, Copy, thiserror::Error)]
enum Client {
    #[error("`apply`")]
    Apply,
    #[error("the replicas")]
    Replicas,
    #[error("the sentinels")]
    Sentinels,
}

/// What a server was like before a change.
pub(super) struct Guard {
    /// The commands that make it so again, in this order.
    undo: Vec<Words>,
    /// The logins of its peers that must keep working.
    peers: Vec<(Client, Credentials)>,
}

impl Fleet<'_> {
    /// Reads what it takes to undo these updates on the server `name`, which is `node` or is replaced by it.
    pub(super) fn guard(
        &self,
        node: &DeclaredNode<'_>,
        name: &str,
        client: &mut RedisClient,
        updates: &[&Update],
    ) -> Result<Guard, StepError> {
        let users = client.query_strings(&["ACL", "LIST"])?;
        let mut undo = Vec::new();
        for command in updates.iter().flat_map(|update| &update.commands).rev() {
            undo.extend(opposite(command, client, &users)?);
        }
        // Updates that only grant access lock no peer out. The peers' logins may also be new, and trying them before would
        // show in `ACL LOG`.
        let mut peers = Vec::new();
        if !updates.iter().all(|update| update.is_grant()) {
            let options = self.options(&node.node.group_dir(), name)?;
            peers = self.peer_logins(node);
            peers.retain(|(_, login)| self.log_in(options, Some(login)).is_ok());
        }
        Ok(Guard { undo, peers })
    }

    /// `client` is the connection that has made the change, and `changed` are the nodes that have passed before this one.
    ///
    /// Fails with [`StepError::LockedOut`] if a new connection is refused. The server, its working file and the files of
    /// all nodes that wait for such a change are then as before, as far as that was possible.
    pub(super) fn prove_or_undo(
        &self,
        node: &DeclaredNode<'_>,
        name: &str,
        client: &mut RedisClient,
        Guard { undo, peers }: Guard,
        changed: &[String],
    ) -> Result<(), StepError> {
        let group = node.node.group_dir();
        let options = self.options(&group, name)?;
        let Err(refusal) = self.prove(node, options, &peers) else { return Ok(()) };

        // Only the proof counts: the undo may have a command that the server refuses, as it has refused the change.
        let sent = self.send_and_save_on(client, &group, name, undo);
        let undo_error = match (self.prove(node, options, &peers), sent) {
            (Ok(()), _) => None,
            (Err(_), Err(error)) => Some(error.to_string()),
            (Err(refusal), Ok(())) => Some(format!("it was sent, but has not helped {}", refusal.client)),
        };
        let (restored, problems) = self.restore_unproved(&group, changed);
        let lockout = Lockout {
            node: name.to_owned(),
            refusal,
            undo_error,
            changed: changed.to_vec(),
            restored,
            problems,
        };
        Err(StepError::LockedOut(Box::new(lockout)))
    }

    /// Opens new connections on the way that has worked so far. A plain port must not hide that TLS is broken.
    fn prove(
        &self,
        node: &DeclaredNode<'_>,
        options: &ConnectOptions,
        peers: &[(Client, Credentials)],
    ) -> Result<(), Refusal> {
        self.prove_own_login(node, options).map_err(|error| Refusal { client: Client::Apply, error })?;
        for (client, login) in peers {
            self.log_in(options, Some(login)).map_err(|error| Refusal { client: *client, error })?;
        }
        Ok(())
    }

    /// The change may have replaced our password, so this tries the same logins as the next observation.
    fn prove_own_login(&self, node: &DeclaredNode<'_>, options: &ConnectOptions) -> Result<(), ClientError> {
        let own = self.nodes.iter().zip(&self.logins).find(|(other, _)| std::ptr::eq(*other, node));
        let ways = own.and_then(|(_, ways)| ways.as_deref().ok()).unwrap_or_default();
        let mut outcome = Ok(());
        // A server that leaves may have been read with the login of another node.
        for way in ways.iter().filter(|way| way.tls.is_some() == options.tls.is_some()).chain([options]) {
            match self.log_in(options, way.login.as_ref()).and_then(|mut client| client.config_get(PORT)) {
                Ok(_) => return Ok(()),
                Err(error) => outcome = outcome.and(Err(error)),
            }
        }
        outcome
    }

    fn log_in(
        &self,
        options: &ConnectOptions,
        login: Option<&Credentials>,
    ) -> Result<RedisClient, ClientError> {
        RedisClient::open(ConnectOptions { login: login.cloned(), ..options.clone() }, self.access.timeouts)
    }

    /// Whether a server with these users would refuse the replicas or sentinels of a node. False if its users are unknown.
    pub(super) fn refuses_peers_of(
        &self,
        node: &DeclaredNode<'_>,
        ServerConfig { users, .. }: &ServerConfig,
    ) -> bool {
        if users.incomplete_reason().is_some() {
            return false;
        }
        let sends_password =
            [MASTERAUTH, PRIMARYAUTH].into_iter().any(|name| node.node.setting(name).is_some());
        let is_open = users.get(DEFAULT_USER).is_some_and(Account::is_open);
        let is_refused = |(_, login): &(Client, Credentials)| {
            let user = users.get(login.user.as_deref().unwrap_or(DEFAULT_USER));
            !user.is_some_and(|user| user.has_password(&login.password.0))
        };
        !sends_password && !is_open || self.peer_logins(node).iter().any(is_refused)
    }

    /// The logins that replicas and sentinels have in the spec.
    fn peer_logins(&self, node: &DeclaredNode<'_>) -> Vec<(Client, Credentials)> {
        if node.node.deployment.is_standalone() {
            return Vec::new();
        }
        // No link shows this one if the deployment has no replicas. But a new server replicates from the one it replaces.
        let of_replicas = node.node.config().map(PeerCredentials::for_replication);
        let monitoring = self.model.links().into_iter().find(|link| {
            matches!(link.kind, LinkKind::Monitoring(_))
                && std::ptr::eq(link.server.config.deployment, node.node.deployment)
        });
        let of_sentinels = monitoring.and_then(|link| link.credentials());
        // Only the sentinels may have their secret, but they are not among the nodes of every run.
        let sentinel = monitoring.and_then(|link| self.declared_at(link.client));
        let value = |secret| node.secrets.get(secret).or_else(|| sentinel?.secrets.get(secret));

        let mut logins = Vec::new();
        for (client, credentials) in [(Client::Replicas, of_replicas), (Client::Sentinels, of_sentinels)] {
            if let Some(PeerCredentials { user, password: Some(password) }) = credentials
                && let Some(password) = value(password.secret)
            {
                logins.push((client, Credentials { user: user.map(|user| user.value.to_owned()), password }));
            }
        }
        logins
    }
}

/// The commands that undo one, before it is sent. `users` is the server's `ACL LIST`.
fn opposite(
    command: &ServerCommand,
    client: &mut RedisClient,
    users: &[String],
) -> Result<Vec<Words>, ClientError> {
    let Some(name) = command.args.get(2) else { return Ok(Vec::new()) };
    if command.is(&["ACL"]) {
        return Ok(vec![restore_user(name, users)]);
    }
    if !command.is(&["CONFIG", "SET"]) {
        return Ok(Vec::new());
    }
    // A password need not be UTF-8.
    let reply = client.command(&["CONFIG", "GET", name.as_str()])?;
    let value = match reply.as_sequence() {
        Some([_, Value::BulkString(value)]) => value.clone(),
        Some([_, Value::Nil]) => Vec::new(),
        _ => return Err(ClientError::Malformed("CONFIG GET")),
    };
    let mut set = words(&["CONFIG", "SET", name]);
    set.push(value);
    // It replaces all passwords of the default user.
    Ok(if name == REQUIREPASS { vec![set, restore_user(DEFAULT_USER, users)] } else { vec![set] })
}

/// The command that gives a user the rules and passwords that it has in `ACL LIST`.
fn restore_user(name: &str, users: &[String]) -> Words {
    let Some(rules) = listed_rules(users.iter().map(String::as_str), name) else {
        return words(&["ACL", "DELUSER", name]);
    };
    // The server joins the words of a selector again (`ACLMergeSelectorArguments` in acl.c).
    words(&["ACL", "SETUSER", name, "reset"].into_iter().chain(rules.split(' ')).collect::<Vec<_>>())
}

/// A connection that was never open has not been lost.
fn describe(error: &ClientError) -> String {
    match error {
        ClientError::ConnectionLost(reason) => first_sentence(reason),
        other => other.to_string(),
    }
}

/// The error of protected mode goes on for a page, and suggests turning it off.
pub(crate) fn first_sentence(text: &str) -> String {
    text.split(". ").next().unwrap_or(text).to_owned()
}
