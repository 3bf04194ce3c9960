//! Asks the nodes of a model, side by side: how each is reached, with which login, and what it answered.

use std::collections::BTreeMap;
use std::path::Path;

use futures_util::future::join_all;
use tokio::sync::Semaphore;

use super::ask::Server;
use super::blocking::runtime;
use super::connection::Limits;
use super::memcached::{MemcachedState, observe_memcached};
use super::observed::{Fields, ServerState, observe_server};
use super::route::Route;
use super::sentinel::{SentinelState, observe_sentinel};
use super::tls::{Served, TlsClient, TlsSettings};
use super::{Address, Error, Protocol};
use crate::diagnostic::At;
use crate::model::{AnyNode, Assigned, Model, Node, Setting, Topology, hidden};
use crate::render::SecretSource;
use crate::servers::text::acl::Sensitive;
use crate::servers::value::Value;
use crate::spec::TlsSpec;

/// What one node answered.
#[derive(Debug, Clone)]
pub enum State {
    /// A Redis or Valkey server answered.
    Server(Box<ServerState>),
    /// A sentinel answered.
    Sentinel(Box<SentinelState>),
    /// A memcached answered.
    Memcached(Box<MemcachedState>),
    /// It could not be observed: why.
    Unknown(Error),
}

impl State {
    /// The fields of `INFO`, or memcached's `stats`.
    pub fn fields(&self) -> Option<&Fields> {
        match self {
            State::Server(answers) => Some(&answers.info),
            State::Sentinel(answers) => Some(&answers.info),
            State::Memcached(answers) => Some(&answers.stats),
            State::Unknown(_) => None,
        }
    }

    /// The certificate that was shown.
    pub fn served(&self) -> Option<&Served> {
        match self {
            State::Server(answers) => answers.served.as_ref(),
            State::Sentinel(answers) => answers.served.as_ref(),
            State::Memcached(answers) => answers.served.as_ref(),
            State::Unknown(_) => None,
        }
    }
}

/// How nodes are reached beyond what the spec says.
pub struct Access<'a> {
    /// A login to use instead of the one in the spec.
    pub login: Option<GivenLogin>,
    /// What was given for TLS; the rest is read from the files that the spec names, where this machine has them.
    pub tls: TlsSettings,
    /// The same as options of redis-cli and valkey-cli.
    pub tls_options: Vec<String>,
    /// Other addresses for some nodes (tunnels, NAT), by the one that the spec comes to: `10.0.1.11:6379`.
    pub via: BTreeMap<String, Address>,
    /// No memcached was started with `-N`, so that old ones can be asked for their settings; see
    /// [`super::observe_memcached`].
    pub without_napi_ids: bool,
    /// Knows the secrets that the spec refers to.
    pub secrets: &'a dyn SecretSource,
    /// Reads a file of this machine, if it can.
    pub read: &'a dyn Fn(&Path) -> Option<Vec<u8>>,
    /// How long servers may take.
    pub limits: Limits,
    /// How many servers are asked at a time.
    pub at_once: usize,
}

/// A login that was given with the command. A user without a password is looked up in the spec.
#[derive(Debug, Clone)]
pub struct GivenLogin {
    /// The user; the default user if absent.
    pub user: Option<String>,
    /// The password.
    pub password: Option<Sensitive<Vec<u8>>>,
    /// Whether sentinels get the password, too: theirs is seldom that of the servers.
    pub for_sentinels: bool,
}

/// Asks every node of a list, and gives their states in its order. `done` is called after each.
pub fn observe<'m>(
    model: &'m Model,
    nodes: &[AnyNode<'m>],
    access: &Access<'_>,
    done: impl Fn(),
) -> Vec<(AnyNode<'m>, State)> {
    let asked = nodes.iter().zip(servers(model, nodes, access));
    let states = side_by_side(asked, access.at_once, async |(node, server)| {
        let state = async { state_of(model, node, &server?, access).await }.await;
        done();
        state
    });
    nodes.iter().copied().zip(states.into_iter().map(|state| state.unwrap_or_else(State::Unknown))).collect()
}

/// How to connect to each node, or why that is not possible.
pub fn servers(model: &Model, nodes: &[AnyNode<'_>], access: &Access<'_>) -> Vec<Result<Server, Error>> {
    let clients = Clients::new(nodes, access);
    let server = |node: &AnyNode<'_>| {
        if let AnyNode::Memcached(_, node) = node {
            speaks_ascii(node)?;
        }
        let route = Route::to(model, node, access);
        Ok(Server {
            address: route.asked(),
            login: route.login.as_ref().and_then(|source| source.login(access)),
            // A tunnel has another address than the server that is behind it.
            tls: clients.of(node)?.map(|client| client.or_named(&route.address.host)),
            renamed: renamed(node.setting("rename-command")),
        })
    };
    nodes.iter().map(server).collect()
}

/// Does the work for every item, for `at_once` of them at a time. The results are in the order of the items.
pub fn side_by_side<I, T>(
    items: impl Iterator<Item = I>,
    at_once: usize,
    work: impl AsyncFn(I) -> Result<T, Error>,
) -> Vec<Result<T, Error>> {
    let runtime = match runtime() {
        Ok(runtime) => runtime,
        Err(error) => return items.map(|_| Err(Error::NoConnection(error.to_string()))).collect(),
    };
    let slots = Semaphore::new(at_once);
    let results = runtime.block_on(join_all(items.map(async |item| {
        let _slot = slots.acquire().await;
        work(item).await
    })));
    // A name that is still being looked up would be waited for.
    runtime.shutdown_background();
    results
}

async fn state_of(
    model: &Model,
    node: &AnyNode<'_>,
    server: &Server,
    access: &Access<'_>,
) -> Result<State, Error> {
    let limits = access.limits;
    match node {
        AnyNode::Server(deployment, _) => {
            let in_cluster = matches!(deployment.topology, Topology::Cluster { .. });
            let state = observe_server(server, &hidden(&deployment.target), in_cluster, limits).await?;
            Ok(State::Server(Box::new(state)))
        }
        AnyNode::Sentinel(set, _) => {
            let names: Vec<String> =
                model.watches(set).map(|(_, _, watch)| watch.master_name.clone()).collect();
            Ok(State::Sentinel(Box::new(observe_sentinel(server, &names, limits).await?)))
        }
        AnyNode::Memcached(..) => {
            let state = observe_memcached(server, access.without_napi_ids, limits).await?;
            Ok(State::Memcached(Box::new(state)))
        }
    }
}

/// Whether a memcached answers in the ascii protocol.
fn speaks_ascii(node: &Node) -> Result<(), Error> {
    if node.own.get("enable-sasl").is_some() {
        return Err(Error::Unsupported("it only accepts SASL logins, in the binary protocol".to_owned()));
    }
    match node.own.get("protocol").and_then(|option| option.text()) {
        Some("binary") => Err(Error::Unsupported("it only speaks the binary protocol".to_owned())),
        _ => Ok(()),
    }
}

/// The address of a node as the spec has it: the TLS port where it has one.
pub fn address_of(model: &Model, node: &AnyNode<'_>) -> Address {
    let host = model.host(node.host()).address.value.clone();
    let protocol = if matches!(node, AnyNode::Memcached(..)) { Protocol::Memcached } else { Protocol::Redis };
    Address { protocol, host, port: node.client_port() }
}

/// The options that make redis-cli and valkey-cli connect to a node as we do.
pub(super) fn tls_options(node: &AnyNode<'_>, access: &Access<'_>) -> Vec<String> {
    let Some(files) = tls_of(node) else { return Vec::new() };
    let given = &access.tls_options;
    let mut options = vec!["--tls".to_owned()];
    options.extend(given.iter().cloned());
    let is_given = |option: &str| given.iter().any(|one| one == option);
    let own_pair = !is_given("--cert");
    for (option, path, is_wanted) in [
        ("--cacert", files.authorities, !is_given("--cacert")),
        ("--cert", files.certificate, own_pair),
        ("--key", files.key, own_pair),
    ] {
        let path = path.filter(|path| is_wanted && (access.read)(Path::new(path)).is_some());
        options.extend(path.into_iter().flat_map(|path| [option.to_owned(), path.to_owned()]));
    }
    options
}

/// The commands that a node has under other names.
pub fn renamed(setting: Option<&Setting>) -> BTreeMap<String, String> {
    let Some(setting) = setting else { return BTreeMap::new() };
    let values = match &setting.value {
        Assigned::Values(values) => values.as_slice(),
        Assigned::Value(value) => std::slice::from_ref(value),
        _ => &[],
    };
    let word = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let pairs = values.iter().filter_map(|value| match value {
        Value::Args(args) => Some((word(args.first()?).to_ascii_lowercase(), word(args.get(1)?))),
        _ => None,
    });
    pairs.collect()
}

/// The clients for TLS, one for each group of nodes.
struct Clients(BTreeMap<String, Result<TlsClient, Error>>);

impl Clients {
    fn new(nodes: &[AnyNode<'_>], access: &Access<'_>) -> Self {
        let mut clients = BTreeMap::new();
        for node in nodes {
            let Some(spec) = tls_of(node) else { continue };
            let make = || TlsClient::new(&settings(spec, access)).map_err(Error::Tls);
            clients.entry(node.group()).or_insert_with(make);
        }
        Clients(clients)
    }

    fn of(&self, node: &AnyNode<'_>) -> Result<Option<TlsClient>, Error> {
        self.0.get(&node.group()).cloned().transpose()
    }
}

/// The TLS settings of servers in the spec; files are paths on their host.
#[derive(Clone, Copy)]
struct TlsOfSpec<'m> {
    server_name: Option<&'m str>,
    authorities: Option<&'m str>,
    certificate: Option<&'m str>,
    key: Option<&'m str>,
}

impl<'m> TlsOfSpec<'m> {
    fn of(spec: &'m TlsSpec) -> Self {
        fn text(value: Option<&At<String>>) -> Option<&str> {
            value.map(|value| value.value.as_str())
        }
        TlsOfSpec {
            server_name: text(spec.server_name.as_ref()),
            authorities: text(spec.ca_cert_file.as_ref()),
            certificate: text(spec.cert_file.as_ref()),
            key: text(spec.key_file.as_ref()),
        }
    }

    fn of_memcached(node: &'m Node) -> Option<Self> {
        let value = |name| node.own.get(name).and_then(|option| option.text());
        node.own.get("enable-ssl").map(|_| TlsOfSpec {
            server_name: None,
            authorities: value("ssl_ca_cert"),
            certificate: value("ssl_chain_cert"),
            key: value("ssl_key"),
        })
    }
}

/// The TLS settings of a node in the spec, if it speaks TLS.
fn tls_of<'m>(node: &AnyNode<'m>) -> Option<TlsOfSpec<'m>> {
    match node {
        AnyNode::Memcached(_, node) => TlsOfSpec::of_memcached(node),
        AnyNode::Server(..) | AnyNode::Sentinel(..) => node.tls().map(|tls| TlsOfSpec::of(tls)),
    }
}

/// What was given, and for the rest what the spec says, with the servers' own files if this machine has them.
fn settings(spec: TlsOfSpec<'_>, access: &Access<'_>) -> TlsSettings {
    let given = &access.tls;
    let read = |path: Option<&str>| path.and_then(|path| (access.read)(Path::new(path)));
    let own_pair = given.certificate.is_none();
    TlsSettings {
        authorities: given.authorities.clone().or_else(|| read(spec.authorities)),
        certificate: given.certificate.clone().or_else(|| read(spec.certificate)),
        key: if own_pair { read(spec.key) } else { given.key.clone() },
        name: given.name.clone().or_else(|| spec.server_name.map(str::to_owned)),
        ..given.clone()
    }
}
