//! The template data for client libraries: for each user, how to connect and which keyspaces it has.
//!
//! The doc comments of the records are published in docs/templates.md.
//!
//! A *keyspace* is a family of keys that the spec declares, and a *grant* is one user's access to it. A *tag*
//! invalidates many entries at once: each entry stores the versions of its tags, and is stale once one of them
//! changes.

use std::path::Path;

use cachewright_diagnostic::Spanned;
use cachewright_model::spec::{KeyPart, KeyTemplate, SecretRef, TopologyKind};
use cachewright_model::{
    AnyNode, Application, Grant, Keyspace, Model, Setting, Tag, Topology, identifier, url_variable,
};
use cachewright_servers::names::REQUIREPASS;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::{FORMAT_VERSION, record};
use crate::bytes::sha256_hex;

record! {
    /// The variables of a template with `per = "user"`.
    pub(crate) struct PerUser {
        /// The version of these records: 1.
        pub(crate) format: u32,
        /// The spec's name.
        pub(crate) spec: String,
        /// The user's name.
        pub(crate) user: String,
        /// One for each deployment in which the user has keyspaces.
        pub(crate) connections: Vec<ConnectionData>,
    }
}

record! {
    /// A user's connection to a deployment, and its keyspaces there.
    pub(crate) struct ConnectionData {
        /// The deployment's name.
        pub(crate) deployment: String,
        /// The variable in `clients/python/urls.env` that holds the connection's URL.
        pub(crate) variable: String,
        /// `standalone`, `replicated`, `sentinel` or `cluster`.
        pub(crate) topology: &'static str,
        /// Its servers, the initial primary first.
        pub(crate) servers: EndpointData,
        /// The sentinels that know its primary.
        pub(crate) sentinels: Option<EndpointData>,
        /// Its name in Sentinel.
        pub(crate) master_name: Option<String>,
        /// How many connections a process may open to a server.
        pub(crate) pool_size: i64,
        /// The user's keyspaces.
        pub(crate) keyspaces: Vec<KeyspaceData>,
        /// The tags of those keyspaces.
        pub(crate) tags: Vec<TagData>,
    }
}

record! {
    /// Servers that share credentials.
    pub(crate) struct EndpointData {
        /// Where they listen.
        pub(crate) addresses: Vec<AddressData>,
        /// Where the password is found: `env:NAME` or `file:PATH`.
        pub(crate) password: Option<String>,
        /// Whether they use TLS.
        pub(crate) tls: bool,
        /// The certificate authorities, as a path on the servers.
        pub(crate) ca_cert_file: Option<String>,
        /// The name in their certificates, if that is not their address.
        pub(crate) server_name: Option<String>,
    }
}

record! {
    /// Where a server listens.
    pub(crate) struct AddressData {
        /// An IP address or a host name.
        pub(crate) host: String,
        /// The TLS port if there is one, otherwise the plaintext port.
        pub(crate) port: u16,
    }
}

record! {
    /// A keyspace of a user.
    pub(crate) struct KeyspaceData {
        /// Its name as an identifier: `user_profile`.
        pub(crate) name: String,
        /// The parts of its keys.
        pub(crate) key: Vec<KeyPartData>,
        /// Its `type`.
        pub(crate) kind: &'static str,
        /// Its `strategy`.
        pub(crate) strategy: &'static str,
        /// Whether the user may write it.
        pub(crate) writes: bool,
        /// Its `ttl` in seconds.
        pub(crate) ttl: Option<u64>,
        /// The names of its tags. Each cached entry stores a version of each tag, in this order.
        pub(crate) tags: Vec<String>,
        /// The names of its `value-tags`.
        pub(crate) value_tags: Vec<String>,
        /// Its `encoding`.
        pub(crate) encoding: &'static str,
        /// The first four characters of each entry. They change with `encoding` and `value-tags`.
        pub(crate) layout: String,
        /// Whether the client may change single fields of its hashes.
        pub(crate) partial_updates: bool,
        /// Its `local-cache`.
        pub(crate) local_cache: Option<LocalCacheData>,
        /// The key of the queue, for write-behind.
        pub(crate) queue: Option<String>,
        /// Its `wait-for-replica`.
        pub(crate) waits: bool,
    }
}

record! {
    /// A cache in the memory of each process.
    pub(crate) struct LocalCacheData {
        /// How many values it keeps at most.
        pub(crate) entries: i64,
        /// How long it keeps each, in seconds.
        pub(crate) staleness: u64,
    }
}

record! {
    /// A group of entries that are invalidated together.
    pub(crate) struct TagData {
        /// Its name as an identifier.
        pub(crate) name: String,
        /// The parts of the name of the key that stores the tag's version.
        pub(crate) key: Vec<KeyPartData>,
        /// The longest `ttl` of its keyspaces, in seconds.
        pub(crate) ttl: Option<u64>,
        /// Only for `value-tags`: a key that each invalidation of the tag must delete first.
        pub(crate) family: Option<String>,
        /// Whether the user may invalidate it.
        pub(crate) writes: bool,
        /// Whether invalidations wait for a replica.
        pub(crate) waits: bool,
    }
}

record! {
    /// A part of a key.
    pub(crate) struct KeyPartData {
        /// `text`, or the type of a parameter: `int`, `str` or `uuid`.
        pub(crate) kind: &'static str,
        /// The fixed text, or the name of the parameter.
        pub(crate) text: String,
    }
}

impl PerUser {
    /// The data of each user with keyspaces. With `secrets_dir`, files in it replace environment variables.
    pub(crate) fn all(model: &Model, secrets_dir: Option<&Path>) -> impl Iterator<Item = PerUser> {
        model.applications().into_iter().map(move |(user, applications)| PerUser {
            format: FORMAT_VERSION,
            spec: model.name.clone(),
            user: user.to_owned(),
            connections: applications
                .iter()
                .map(|application| connection(model, application, secrets_dir))
                .collect(),
        })
    }
}

/// The characters to percent-encode. The remaining ones are safe both in a URL and between single quotes in a shell.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'/').remove(b':');

impl ConnectionData {
    /// A URL with all that the Python client needs to connect. `url.py` reads it, and docs/keyspaces.md has the format.
    ///
    /// For example, `redis+sentinel://10.0.0.1:26379,10.0.0.2:26379/sessions?pool-size=10&password-from=env:APP`.
    pub(crate) fn url(&self) -> String {
        let scheme = if self.servers.tls { "rediss" } else { "redis" };
        let (topology, addresses) = match &self.sentinels {
            Some(sentinels) => ("+sentinel", &sentinels.addresses[..]),
            None if self.topology == TopologyKind::Cluster.name() => {
                ("+cluster", &self.servers.addresses[..])
            }
            // Without Sentinel or a cluster, the client only connects to the initial primary.
            None => ("", self.servers.addresses.get(..1).unwrap_or_default()),
        };
        let addresses: Vec<String> = addresses.iter().map(AddressData::in_url).collect();
        let path = self.master_name.as_ref().map_or_default(|name| format!("/{}", encode(name)));

        let mut options = vec![format!("pool-size={}", self.pool_size)];
        // Servers and sentinels have the same options. Those for sentinels start with `sentinel-`.
        for (prefix, endpoint) in [("", Some(&self.servers)), ("sentinel-", self.sentinels.as_ref())] {
            let Some(EndpointData { password, ca_cert_file, server_name, tls, .. }) = endpoint else {
                continue;
            };
            for (name, value) in
                [("password-from", password), ("ca", ca_cert_file), ("server-name", server_name)]
            {
                options.extend(value.as_ref().map(|value| format!("{prefix}{name}={}", encode(value))));
            }
            // The scheme says whether the servers use TLS, so only sentinels that differ need an option.
            if *tls != self.servers.tls {
                options.push(format!("{prefix}tls={tls}"));
            }
        }
        format!("{scheme}{topology}://{}{path}?{}", addresses.join(","), options.join("&"))
    }
}

impl AddressData {
    /// `HOST:PORT`, with an IPv6 address in brackets.
    fn in_url(&self) -> String {
        let AddressData { host, port } = self;
        if host.contains(':') {
            format!("[{}]:{port}", encode(host))
        } else {
            format!("{}:{port}", encode(host))
        }
    }
}

fn encode(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Where the client finds a secret. With `secrets_dir`, a file in that directory replaces an environment variable.
fn secret_source(secret: &SecretRef, secrets_dir: Option<&Path>) -> SecretRef {
    match (secret, secrets_dir) {
        (SecretRef::Env(name), Some(dir)) => SecretRef::File(dir.join(name).display().to_string()),
        _ => secret.clone(),
    }
}

/// How one user connects to one deployment, and what it may use there.
fn connection(
    model: &Model,
    Application { deployment, user, spec, grants }: &Application<'_>,
    secrets_dir: Option<&Path>,
) -> ConnectionData {
    let monitor =
        if let Topology::Sentinel { monitor, .. } = &deployment.topology { Some(monitor) } else { None };
    let set = monitor.and_then(|monitor| model.sentinel_set(&monitor.sentinel_set));
    let sentinels = set.map(|set| {
        let nodes: Vec<_> = set.nodes.iter().map(|node| AnyNode::new(set, node)).collect();
        let password = set.shared_settings.get(REQUIREPASS).and_then(Setting::secret);
        endpoint(model, &nodes, password.map(|secret| secret_source(secret, secrets_dir)))
    });

    // The initial primary comes first.
    let mut nodes: Vec<_> = deployment.nodes.iter().map(|node| AnyNode::new(deployment, node)).collect();
    nodes.rotate_left(deployment.topology.primary_and_shard(0).0);
    // If the spec only has hashes of the user's passwords, the application must provide the password in this variable.
    let fallback = SecretRef::Env("CACHE_PASSWORD".to_owned());
    let password = match user.plain_password() {
        None if !user.passwords.is_empty() => Some(&fallback),
        password => password,
    };

    let mut tags: Vec<TagData> =
        grants.iter().flat_map(|grant| &grant.keyspace.tags).map(|used| tag(model, used, grants)).collect();
    tags.sort_by(|a, b| a.name.cmp(&b.name));
    tags.dedup_by(|a, b| a.name == b.name);
    ConnectionData {
        deployment: deployment.name.value.clone(),
        variable: url_variable(&user.name, &deployment.name),
        topology: deployment.topology.name(),
        servers: endpoint(model, &nodes, password.map(|secret| secret_source(secret, secrets_dir))),
        sentinels,
        master_name: monitor.map(|monitor| monitor.master_name.clone()),
        pool_size: spec.effective_pool_size(),
        keyspaces: grants.iter().map(keyspace).collect(),
        tags,
    }
}

fn endpoint(model: &Model, nodes: &[AnyNode<'_>], password: Option<SecretRef>) -> EndpointData {
    let tls = nodes.first().and_then(AnyNode::tls);
    let is_managed = nodes.iter().any(|node| node.platform().is_managed());
    let text = |text: &Spanned<String>| text.value.clone();
    let address = |node: &AnyNode<'_>| AddressData {
        host: text(&model.host(node.host()).address),
        port: node.client_port(),
    };
    EndpointData {
        // A managed service has one address. Without an `endpoint`, it is a placeholder that never resolves.
        addresses: nodes.iter().take(if is_managed { 1 } else { nodes.len() }).map(address).collect(),
        password: password.map(|secret| secret.to_string()),
        tls: tls.is_some(),
        ca_cert_file: tls.and_then(|tls| tls.ca_cert_file.as_ref()).map(text),
        server_name: tls.and_then(|tls| tls.server_name.as_ref()).map(text),
    }
}

fn keyspace(Grant { keyspace, can_write: writes, .. }: &Grant<'_>) -> KeyspaceData {
    KeyspaceData {
        name: identifier(&keyspace.name),
        key: parts(&keyspace.key).collect(),
        kind: keyspace.data_type.name(),
        strategy: keyspace.strategy.name(),
        writes: *writes,
        ttl: keyspace.spec.ttl.map(|ttl| ttl.value.0),
        tags: keyspace.key_tags().map(|tag| tag.name.clone()).collect(),
        value_tags: keyspace.value_tags().map(|tag| tag.name.clone()).collect(),
        encoding: keyspace.encoding().name(),
        layout: layout(keyspace),
        partial_updates: keyspace.has_partial_updates(),
        local_cache: keyspace.spec.local_cache.as_ref().and_then(|local| {
            Some(LocalCacheData { entries: local.entries?.value, staleness: local.staleness?.0 })
        }),
        queue: keyspace.queue_key(),
        waits: keyspace.waits_for_replica(),
    }
}

/// A fingerprint of the keyspace's value tags and encoding. A reader must agree with the writer on these, and cannot
/// infer them from the tag versions in an entry.
fn layout(keyspace: &Keyspace) -> String {
    let mut parts: Vec<String> = keyspace.value_tags().map(|tag| tag.key.to_string()).collect();
    parts.push(keyspace.encoding().name().to_owned());
    sha256_hex(parts.join(" ").as_bytes())[..4].to_owned()
}

/// A tag as the user with these `grants` sees it. Its `ttl` depends on the keyspaces of all users.
fn tag(model: &Model, tag: &Tag, grants: &[Grant<'_>]) -> TagData {
    let has_tag = |keyspace: &&Keyspace| keyspace.tags.iter().any(|other| other.name == tag.name);
    let writable: Vec<&Keyspace> =
        grants.iter().filter(|grant| grant.can_write).map(|grant| grant.keyspace).filter(has_tag).collect();
    let ttls = model.keyspaces.iter().filter(has_tag).map(|keyspace| Some(keyspace.spec.ttl?.value.0));
    TagData {
        name: tag.name.clone(),
        key: parts(&tag.key).chain([KeyPartData { kind: "text", text: tag.suffix() }]).collect(),
        // One keyspace without a `ttl` is enough for the tag to have none.
        ttl: ttls.reduce(|a, b| Some(a?.max(b?))).flatten(),
        family: tag.family_key.clone(),
        writes: !writable.is_empty(),
        waits: writable.into_iter().any(Keyspace::waits_for_replica),
    }
}

fn parts(key: &KeyTemplate) -> impl Iterator<Item = KeyPartData> {
    key.0.iter().cloned().map(|part| match part {
        KeyPart::Text(text) => KeyPartData { kind: "text", text },
        KeyPart::Parameter { name, kind } => KeyPartData { kind: kind.into(), text: name },
    })
}
