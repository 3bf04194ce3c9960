//! The template data for clients.

use super::{FORMAT_VERSION, record};
use crate::diagnostic::Spanned;
use crate::model::{self, AnyNode, Application, Grant, Model, Setting, Topology, identifier};
use crate::spec::{KeyPart, KeyTemplate, SecretRef};

record! {
    /// The variables of a template with `per = "user"`.
    pub(in crate::render) struct PerUser {
        /// The version of these records: 1.
        pub(in crate::render) format: u32,
        /// The spec's name.
        pub(in crate::render) spec: String,
        /// The user's name.
        pub(in crate::render) user: String,
        /// One for each deployment in which it has keyspaces.
        pub(in crate::render) connections: Vec<ConnectionData>,
    }
}

record! {
    /// A user's connection to a deployment, and its keyspaces there.
    pub(in crate::render) struct ConnectionData {
        /// The deployment's name.
        pub(in crate::render) deployment: String,
        /// `standalone`, `replicated`, `sentinel` or `cluster`.
        pub(in crate::render) topology: &'static str,
        /// Its servers, the initial primary first.
        pub(in crate::render) servers: EndpointData,
        /// The sentinels that know its primary.
        pub(in crate::render) sentinels: Option<EndpointData>,
        /// Its name in Sentinel.
        pub(in crate::render) master_name: Option<String>,
        /// How many connections a process may open to a server.
        pub(in crate::render) pool_size: i64,
        /// The user's keyspaces.
        pub(in crate::render) keyspaces: Vec<KeyspaceData>,
        /// Their tags.
        pub(in crate::render) tags: Vec<TagData>,
    }
}

record! {
    /// Servers that share credentials.
    pub(in crate::render) struct EndpointData {
        /// Where they listen.
        pub(in crate::render) addresses: Vec<AddressData>,
        /// Where the password is found: `env:NAME` or `file:PATH`.
        pub(in crate::render) password: Option<String>,
        /// Whether they use TLS.
        pub(in crate::render) tls: bool,
        /// The certificate authorities, as a path on the servers.
        pub(in crate::render) ca_cert_file: Option<String>,
        /// The name in their certificates, if that is not their address.
        pub(in crate::render) server_name: Option<String>,
    }
}

record! {
    /// Where a server listens.
    pub(in crate::render) struct AddressData {
        /// An IP address or a host name.
        pub(in crate::render) host: String,
        /// The TLS port if there is one, otherwise the plaintext port.
        pub(in crate::render) port: u16,
    }
}

record! {
    /// A keyspace of a user.
    pub(in crate::render) struct KeyspaceData {
        /// Its name as an identifier: `user_profile`.
        pub(in crate::render) name: String,
        /// The parts of its keys.
        pub(in crate::render) key: Vec<KeyPartData>,
        /// Its `type`.
        pub(in crate::render) kind: &'static str,
        /// Its `strategy`.
        pub(in crate::render) strategy: &'static str,
        /// Whether the user may write it.
        pub(in crate::render) writes: bool,
        /// Its `ttl` in seconds.
        pub(in crate::render) ttl: Option<u64>,
        /// The names of its tags, in the order of the versions in an entry.
        pub(in crate::render) tags: Vec<String>,
        /// The key of the queue, for write-behind.
        pub(in crate::render) queue: Option<String>,
        /// Its `wait-for-replica`.
        pub(in crate::render) waits: bool,
    }
}

record! {
    /// A group of entries that are invalidated together.
    pub(in crate::render) struct TagData {
        /// Its name as an identifier.
        pub(in crate::render) name: String,
        /// The parts of the keys that hold its versions.
        pub(in crate::render) key: Vec<KeyPartData>,
        /// The longest `ttl` of its keyspaces, in seconds.
        pub(in crate::render) ttl: Option<u64>,
        /// Whether the user may invalidate it.
        pub(in crate::render) writes: bool,
        /// Whether invalidations wait for a replica.
        pub(in crate::render) waits: bool,
    }
}

record! {
    /// A part of a key.
    pub(in crate::render) struct KeyPartData {
        /// `text`, or the type of a parameter: `int` or `str`.
        pub(in crate::render) kind: &'static str,
        /// The fixed text, or the name of the parameter.
        pub(in crate::render) text: String,
    }
}

impl PerUser {
    /// The data of each user with keyspaces.
    pub(in crate::render) fn all(model: &Model) -> impl Iterator<Item = PerUser> {
        model.applications().into_iter().map(|(user, applications)| PerUser {
            format: FORMAT_VERSION,
            spec: model.name.clone(),
            user: user.to_owned(),
            connections: applications.iter().map(|application| connection(model, application)).collect(),
        })
    }
}

fn connection(
    model: &Model,
    Application { deployment, user, spec, grants }: &Application<'_>,
) -> ConnectionData {
    let monitor =
        if let Topology::Sentinel { monitor, .. } = &deployment.topology { Some(monitor) } else { None };
    let set = monitor
        .and_then(|monitor| model.sentinels.iter().find(|set| set.name.value == monitor.sentinel_set.value));
    let sentinels = set.map(|set| {
        let nodes: Vec<_> = set.nodes.iter().map(|node| AnyNode::Sentinel(set, node)).collect();
        endpoint(model, &nodes, set.shared_settings.get("requirepass").and_then(Setting::secret))
    });
    let mut nodes: Vec<_> = deployment.nodes.iter().map(|node| AnyNode::Server(deployment, node)).collect();
    nodes.rotate_left(deployment.topology.primary_and_shard(0).0);
    // The spec may only know the hash of the password.
    let fallback = SecretRef::Env("CACHE_PASSWORD".to_owned());
    let mut tags: Vec<TagData> =
        grants.iter().flat_map(|grant| &grant.keyspace.tags).map(|used| tag(model, used, grants)).collect();
    tags.sort_by(|a, b| a.name.cmp(&b.name));
    tags.dedup_by(|a, b| a.name == b.name);
    ConnectionData {
        deployment: deployment.name.value.clone(),
        topology: deployment.topology.name(),
        servers: endpoint(
            model,
            &nodes,
            user.plain_password().or(user.passwords.first().and(Some(&fallback))),
        ),
        sentinels,
        master_name: monitor.map(|monitor| monitor.master_name.clone()),
        pool_size: spec.effective_pool_size(),
        keyspaces: grants.iter().map(keyspace).collect(),
        tags,
    }
}

fn endpoint(model: &Model, nodes: &[AnyNode<'_>], password: Option<&SecretRef>) -> EndpointData {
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
        password: password.map(ToString::to_string),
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
        tags: keyspace.tags.iter().map(|tag| tag.name.clone()).collect(),
        queue: keyspace.queue_key(),
        waits: keyspace.waits_for_replica(),
    }
}

fn tag(model: &Model, tag: &model::Tag, grants: &[Grant<'_>]) -> TagData {
    let has_tag = |keyspace: &&model::Keyspace| keyspace.tags.iter().any(|other| other.name == tag.name);
    let written =
        || grants.iter().filter(|grant| grant.can_write).map(|grant| grant.keyspace).filter(has_tag);
    let ttls = model.keyspaces.iter().filter(has_tag).map(|keyspace| Some(keyspace.spec.ttl?.value.0));
    TagData {
        name: tag.name.clone(),
        key: parts(&tag.key).chain([KeyPartData { kind: "text", text: tag.suffix() }]).collect(),
        ttl: ttls.reduce(|a, b| Some(a?.max(b?))).flatten(),
        writes: written().next().is_some(),
        waits: written().any(model::Keyspace::waits_for_replica),
    }
}

fn parts(key: &KeyTemplate) -> impl Iterator<Item = KeyPartData> {
    key.0.iter().cloned().map(|part| match part {
        KeyPart::Text(text) => KeyPartData { kind: "text", text },
        KeyPart::Parameter { name, is_int } => {
            KeyPartData { kind: if is_int { "int" } else { "str" }, text: name }
        }
    })
}
