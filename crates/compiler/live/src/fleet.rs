//! Works out how to connect to the nodes of a model, and queries them concurrently.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use cachewright_model::{AnyNode, Derivation, Model, NodeKind, SecretSource, ServerConfig, Setting};
use cachewright_servers::names::{
    NAPI_IDS, RENAME_COMMAND, SSL_CA_CERT, SSL_CHAIN_CERT, SSL_KEY, TLS_CA_CERT_FILE, TLS_CERT_FILE,
    TLS_CLIENT_CERT_FILE, TLS_CLIENT_KEY_FILE, TLS_CLIENT_KEY_FILE_PASS, TLS_KEY_FILE, TLS_KEY_FILE_PASS,
};
use cachewright_servers::secret::Secret;
use cachewright_servers::value::Value;
use futures_util::future::join_all;
use rayon::prelude::*;
use tokio::sync::Semaphore;

use super::blocking::runtime;
use super::certificate::{Certificate, Usage};
use super::connection::Timeouts;
use super::memcached::{MemcachedState, observe_memcached};
use super::observed::Observed;
use super::query::ConnectOptions;
use super::route::{ConnectionDetails, local_address};
use super::sentinel::{SentinelState, observe_sentinel};
use super::server_state::{ServerState, observe_server};
use super::shell::UserShell;
use super::tls::{TlsClient, TlsSettings};
use super::{Address, Error, Forwarder, Identity, KnownSecrets, Kubectl, Protocol, Tunnel};

const MIN_NODES_PER_THREAD: usize = 16;

/// The observed state of a node.
#[derive(Debug, Clone)]
pub enum NodeState {
    Server(Box<ServerState>),
    Sentinel(Box<SentinelState>),
    Memcached(Box<MemcachedState>),
    Unknown(Error),
}

impl NodeState {
    /// `None` if the node could not be read.
    pub fn observed(&self) -> Option<&Observed> {
        match self {
            NodeState::Server(state) => Some(&state.observed),
            NodeState::Sentinel(state) => Some(&state.observed),
            NodeState::Memcached(state) => Some(&state.observed),
            NodeState::Unknown(_) => None,
        }
    }

    /// Its settings and users, or why it could not be read.
    pub fn config(&self) -> Result<&ServerConfig, &Error> {
        match self {
            NodeState::Server(state) => Ok(&state.config),
            NodeState::Sentinel(state) => Ok(&state.config),
            NodeState::Memcached(state) => Ok(&state.config),
            NodeState::Unknown(error) => Err(error),
        }
    }

    pub fn identity(&self) -> Option<&Identity> {
        match self {
            NodeState::Server(state) => Some(&state.identity),
            NodeState::Sentinel(state) => Some(&state.identity),
            NodeState::Memcached(state) => Some(&state.identity),
            NodeState::Unknown(_) => None,
        }
    }

    pub fn certificate(&self) -> Option<&Certificate> {
        match self {
            NodeState::Server(state) => state.certificate.as_ref(),
            NodeState::Sentinel(state) => state.certificate.as_ref(),
            NodeState::Memcached(state) => state.certificate.as_ref(),
            NodeState::Unknown(_) => None,
        }
    }
}

/// Connection options that add to or override the spec.
pub struct FleetAccess<'a> {
    /// A login to use instead of the one in the spec.
    pub login: Option<LoginOverride>,
    /// Whether to log in as a user who may change the server, unless `login` is set.
    pub as_admin: bool,
    /// TLS settings from the command line. Missing ones are read from the files that the spec names, if they exist
    /// locally.
    pub tls: TlsSettings,
    /// The same settings as arguments for redis-cli and valkey-cli.
    pub tls_cli_args: Vec<String>,
    /// For the commands that reports suggest.
    pub shell: UserShell,
    /// Address overrides for tunnels and NAT, keyed by the address in the spec, such as `10.0.1.11:6379`.
    pub address_overrides: BTreeMap<String, Address>,
    /// Reaches the pods that have no address override. Without it, their names must resolve here.
    pub kubectl: Option<Arc<Kubectl>>,
    /// With `--via ssh`: the tunnels for nodes without an address override, by the address of their host.
    pub ssh: BTreeMap<String, Arc<dyn Forwarder>>,
    /// Resolves the spec's secret references.
    pub secrets: &'a dyn SecretSource,
    /// Reads a local file.
    pub read_file: &'a dyn Fn(&Path) -> Option<Vec<u8>>,
    pub timeouts: Timeouts,
    /// How many servers are queried at a time.
    pub concurrency: usize,
}

impl FleetAccess<'_> {
    /// `None` unless the node is a pod that `kubectl` may know.
    pub fn kubectl_for(&self, node: &AnyNode<'_>) -> Option<&Arc<Kubectl>> {
        if node.platform().has_pods() { self.kubectl.as_ref() } else { None }
    }
}

/// A login from the command line. If the password is missing, it is looked up in the spec.
#[derive(Debug, Clone)]
pub struct LoginOverride {
    /// `None` for the user that the spec names.
    pub user: Option<String>,
    pub password: Option<Secret>,
    /// Whether to send the password to sentinels too. They usually have a different one.
    pub for_sentinels: bool,
}

impl LoginOverride {
    /// The password from the command line, if it may be sent to this node.
    pub fn password_for(&self, node: &AnyNode<'_>) -> Option<&Secret> {
        // A memcached only gets the password of its `observer`.
        if node.deployment.is_memcached() || (node.deployment.is_sentinel() && !self.for_sentinels) {
            return None;
        }
        self.password.as_ref()
    }

    pub fn is_complete(&self) -> bool {
        self.user.is_some() && self.password.is_some()
    }
}

/// Queries the nodes concurrently, and returns their states in input order. Calls `on_done` as each node finishes.
pub fn observe<'m>(
    model: &'m Model,
    nodes: &[AnyNode<'m>],
    access: &FleetAccess<'_>,
    on_done: impl Fn() + Sync,
) -> Vec<(AnyNode<'m>, NodeState)> {
    let FleetAccess { timeouts, concurrency, .. } = *access;
    let targets: Vec<_> = nodes.iter().zip(connect_options(model, nodes, access)).collect();
    let queue = Mutex::new(targets.into_iter().enumerate());
    let next = || queue.lock().unwrap_or_else(PoisonError::into_inner).next();
    let read_until_done = async |_| {
        let mut states = Vec::new();
        while let Some((index, (node, server))) = next() {
            let state = match server {
                Ok(server) => observe_node(model, node, &server, timeouts).await,
                Err(error) => Err(error),
            };
            on_done();
            states.push((index, state.unwrap_or_else(NodeState::Unknown)));
        }
        Ok(states)
    };

    // On a fast network, parsing the replies takes longer than waiting for them. So a large fleet gets all cores, which
    // share the connections.
    let threads =
        rayon::current_num_threads().min(concurrency).min(nodes.len() / MIN_NODES_PER_THREAD).max(1);
    let on_thread =
        |thread| run_concurrently((thread..concurrency).step_by(threads), concurrency, read_until_done);
    let results: Vec<_> = (0..threads).into_par_iter().flat_map_iter(on_thread).collect();

    // A node is only left over if no thread could start its runtime.
    let error = results.iter().find_map(|result| result.as_ref().err()).cloned().unwrap_or(Error::Timeout);
    let mut states: Vec<_> = nodes.iter().map(|node| (*node, NodeState::Unknown(error.clone()))).collect();
    for (index, state) in results.into_iter().flatten().flatten() {
        states[index].1 = state;
    }
    states
}

/// How to connect to each node, or why that is not possible.
pub fn connect_options(
    model: &Model,
    nodes: &[AnyNode<'_>],
    access: &FleetAccess<'_>,
) -> Vec<Result<ConnectOptions, Error>> {
    let tls_clients = TlsClients::new(nodes, access);
    nodes.iter().map(|node| node_connect_options(model, node, access, &tls_clients)).collect()
}

fn node_connect_options(
    model: &Model,
    node: &AnyNode<'_>,
    access: &FleetAccess<'_>,
    tls_clients: &TlsClients,
) -> Result<ConnectOptions, Error> {
    if !model.host(node.host()).has_address() {
        return Err(Error::NoEndpoint(node.platform()));
    }
    let details = ConnectionDetails::new(model, node, access);
    let tunnel = if details.address_override.is_some() {
        None
    } else if let Some(kubectl) = access.kubectl_for(node) {
        Some(Tunnel::Pod(Arc::clone(kubectl), node.id().0.clone()))
    } else {
        access.ssh.get(&details.address.host).cloned().map(Tunnel::Ssh)
    };
    let mut address = details.connect_address();
    if details.address_override.is_none()
        && let Some(local) = local_address(model, node)
    {
        if matches!(tunnel, Some(Tunnel::Ssh(_))) {
            address = local;
        } else if node.listens_only_locally() {
            return Err(Error::Unsupported(format!(
                "it only listens on {}, so run cachewright on its host, or add `--via ssh`",
                local.host
            )));
        }
    }
    Ok(ConnectOptions {
        address,
        tunnel,
        login: details.login.as_ref().and_then(|source| source.resolve_credentials(access)),
        // Verify the certificate against the server's address, not the tunnel's.
        tls: tls_clients.get(node)?.map(|client| client.with_default_name(&details.address.host)),
        renamed_commands: renamed_commands(node.setting(RENAME_COMMAND)),
        has_napi_ids: node.option_word(NAPI_IDS).is_some(),
        known_secrets: KnownSecrets::default(),
    })
}

/// Runs `work` on every item with limited concurrency. Results are in input order.
pub fn run_concurrently<I, T>(
    items: impl Iterator<Item = I>,
    concurrency: usize,
    work: impl AsyncFn(I) -> Result<T, Error>,
) -> Vec<Result<T, Error>> {
    let runtime = match runtime() {
        Ok(runtime) => runtime,
        Err(error) => return items.map(|_| Err(Error::NoConnection(error.to_string()))).collect(),
    };
    let permits = Semaphore::new(concurrency);
    let results = runtime.block_on(join_all(items.map(async |item| {
        let _permit = permits.acquire().await;
        work(item).await
    })));
    // Dropping the runtime would block on pending DNS lookups.
    runtime.shutdown_background();
    results
}

/// Queries one node as the kind of server that the spec declares.
pub async fn observe_node(
    model: &Model,
    node: &AnyNode<'_>,
    server: &ConnectOptions,
    timeouts: Timeouts,
) -> Result<NodeState, Error> {
    let deployment = node.deployment;
    let state = match deployment.kind {
        NodeKind::Server => {
            let in_cluster = deployment.in_cluster();
            let state = observe_server(server, Some(&deployment.target), in_cluster, timeouts).await?;
            NodeState::Server(Box::new(state))
        }
        NodeKind::Sentinel => {
            let names: Vec<String> = model
                .monitored_deployments(deployment)
                .map(|(_, _, monitor)| monitor.master_name.clone())
                .collect();
            let user = server.login.as_ref().and_then(|login| deployment.user(login.user.as_ref()?));
            let is_observer = user.is_some_and(|user| user.derived_from == Some(Derivation::Observer));
            NodeState::Sentinel(Box::new(observe_sentinel(server, &names, is_observer, timeouts).await?))
        }
        NodeKind::Memcached => NodeState::Memcached(Box::new(observe_memcached(server, timeouts).await?)),
    };
    check_container_identity(model, node, &state)?;
    Ok(state)
}

/// Fails if `state` is that of another container of the spec than `node`, as with an outdated `--via`. Advice about
/// roles would then send replicas and sentinels to the wrong server, and a restore could fill the wrong deployment.
pub fn check_container_identity(model: &Model, node: &AnyNode<'_>, state: &NodeState) -> Result<(), Error> {
    // A container keeps its configuration file in a directory with the name of its node.
    let dir = state.observed().and_then(|observed| Path::new(observed.config_file.as_ref()?).parent());
    let Some(dir) = dir.filter(|_| node.platform().has_containers()) else { return Ok(()) };
    match AnyNode::all(model).find(|other| other.platform().has_containers() && dir.ends_with(&other.id().0))
    {
        Some(actual) if actual.id() != node.id() => Err(Error::OtherNode(actual.name())),
        _ => Ok(()),
    }
}

/// A node's address according to the spec, with its TLS port if it has one.
pub fn declared_address(model: &Model, node: &AnyNode<'_>) -> Address {
    let host = model.host(node.host()).address.value.clone();
    let protocol = if node.deployment.is_memcached() { Protocol::Memcached } else { Protocol::Redis };
    Address { protocol, host, port: node.client_port() }
}

/// The options that make redis-cli and valkey-cli connect to a node as we do.
pub(super) fn tls_options(node: &AnyNode<'_>, access: &FleetAccess<'_>) -> Vec<String> {
    let Some(files) = declared_tls(node) else { return Vec::new() };
    let from_cli = &access.tls_cli_args;
    let mut options = vec!["--tls".to_owned()];
    options.extend(from_cli.iter().cloned());

    // Add the files of the spec where the command line names none, if they exist on this machine.
    let mut spec_files = Vec::new();
    if !from_cli.iter().any(|arg| arg == "--cacert") {
        spec_files.push(("--cacert", files.ca_cert_file));
    }
    if !from_cli.iter().any(|arg| arg == "--cert") {
        spec_files.extend([("--cert", files.certificate), ("--key", files.key)]);
    }
    for (option, path) in spec_files {
        if let Some(path) = path
            && (access.read_file)(Path::new(path)).is_some()
        {
            options.extend([option.to_owned(), path.to_owned()]);
        }
    }
    options
}

/// Turns a `rename-command` setting into a map from lowercase original name to new name.
pub fn renamed_commands(setting: Option<&Setting>) -> BTreeMap<String, String> {
    let Some(setting) = setting else { return BTreeMap::new() };

    let mut renames = BTreeMap::new();
    for value in setting.value.lines() {
        if let Value::Args(args) = value
            && let [original, new, ..] = &args[..]
        {
            let original = String::from_utf8_lossy(original).to_ascii_lowercase();
            renames.insert(original, String::from_utf8_lossy(new).into_owned());
        }
    }
    renames
}

/// One TLS client for each deployment or sentinel set.
struct TlsClients(BTreeMap<String, Result<TlsClient, Error>>);

impl TlsClients {
    fn new(nodes: &[AnyNode<'_>], access: &FleetAccess<'_>) -> Self {
        let mut clients = BTreeMap::new();
        for node in nodes {
            let Some(spec) = declared_tls(node) else { continue };
            clients.entry(node.group_dir()).or_insert_with(|| {
                spec.client(
                    access.tls.clone(),
                    key_password(node, Usage::Client, access.secrets),
                    access.read_file,
                )
            });
        }
        TlsClients(clients)
    }

    fn get(&self, node: &AnyNode<'_>) -> Result<Option<TlsClient>, Error> {
        self.0.get(&node.group_dir()).cloned().transpose()
    }
}

/// The TLS settings of a server, as a client needs them. Files are paths on its host.
#[derive(Debug, Clone, Copy, Default)]
pub struct ServerTls<'m> {
    pub server_name: Option<&'m str>,
    pub ca_cert_file: Option<&'m str>,
    /// The certificate that the server presents when it connects to other servers.
    pub certificate: Option<&'m str>,
    pub key: Option<&'m str>,
}

/// `None` if the node does not use TLS.
fn declared_tls<'m>(node: &AnyNode<'m>) -> Option<ServerTls<'m>> {
    if !node.client_uses_tls() {
        return None;
    }
    let Some(config) = node.directives() else {
        // memcached has command-line options instead of a configuration file.
        return Some(ServerTls {
            server_name: None,
            ca_cert_file: node.option_word(SSL_CA_CERT),
            certificate: node.option_word(SSL_CHAIN_CERT),
            key: node.option_word(SSL_KEY),
        });
    };
    // A managed service has no such settings, but its spec can name the authority.
    let declared_authority = node.tls().and_then(|tls| Some(tls.value.ca_cert_file.as_ref()?.as_str()));
    // A server connects to others with its client certificate if it has one, and otherwise with its server certificate.
    let (certificate, key) = match (config.text(TLS_CLIENT_CERT_FILE), config.text(TLS_CLIENT_KEY_FILE)) {
        (Some(certificate), Some(key)) => (Some(certificate), Some(key)),
        _ => (config.text(TLS_CERT_FILE), config.text(TLS_KEY_FILE)),
    };
    Some(ServerTls {
        server_name: node.tls().and_then(|tls| Some(tls.value.server_name.as_ref()?.as_str())),
        ca_cert_file: config.text(TLS_CA_CERT_FILE).or(declared_authority),
        certificate,
        key,
    })
}

/// The password of the key that a node uses on this side of a connection. `None` if it has none, or the secret is missing.
pub fn key_password(node: &AnyNode<'_>, usage: Usage, secrets: &dyn SecretSource) -> Option<Secret> {
    let is_client_key = usage == Usage::Client && node.setting(TLS_CLIENT_KEY_FILE).is_some();
    let name = if is_client_key { TLS_CLIENT_KEY_FILE_PASS } else { TLS_KEY_FILE_PASS };
    secrets.get(node.setting(name)?.secret()?)
}

impl ServerTls<'_> {
    /// Builds a TLS client for this server. The `settings` from the command line take precedence. The server's own files
    /// fill the gaps, if they can be read. `key_password` is that of the server's key.
    pub fn client(
        self,
        mut settings: TlsSettings,
        key_password: Option<Secret>,
        read_file: &dyn Fn(&Path) -> Option<Vec<u8>>,
    ) -> Result<TlsClient, Error> {
        let read = |path: Option<&str>| read_file(Path::new(path?));
        if settings.ca_certs.is_none() {
            settings.ca_certs = read(self.ca_cert_file);
        }
        if settings.server_name.is_none() {
            settings.server_name = self.server_name.map(str::to_owned);
        }
        if settings.certificate.is_none() {
            // A server that does not require a certificate may still refuse a wrong one.
            settings.certificate = read(self.certificate).filter(|pem| allows_client_use(pem));
            settings.key = read(self.key);
            settings.key_password = key_password.or(settings.key_password);
        } else if settings.key_password.is_none() {
            // `--key` may be a copy of the server's key.
            settings.key_password = key_password;
        }
        TlsClient::new(&settings).map_err(Error::TlsConfig)
    }
}

/// False if the extensions of the certificate in `pem` forbid a client to use it.
fn allows_client_use(pem: &[u8]) -> bool {
    Certificate::from_pem(pem).is_none_or(|certificate| certificate.check_usage(Usage::Client).is_ok())
}
