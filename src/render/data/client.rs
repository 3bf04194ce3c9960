//! The template data for clients.

use std::path::Path;

use super::{FORMAT_VERSION, record};
use crate::diagnostic::Spanned;
use crate::model::{self, AnyNode, Application, Grant, Model, Setting, Topology, identifier};
use crate::render::bytes::sha256_hex;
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
        /// The names of the tags that come from its values.
        pub(in crate::render) value_tags: Vec<String>,
        /// Its `encoding`.
        pub(in crate::render) encoding: &'static str,
        /// The first four characters of each entry. They change with `encoding` and `value-tags`.
        pub(in crate::render) layout: String,
        /// Whether the client may change single fields of its hashes.
        pub(in crate::render) partial_updates: bool,
        /// Its `local-cache`.
        pub(in crate::render) local_cache: Option<LocalCacheData>,
        /// The key of the queue, for write-behind.
        pub(in crate::render) queue: Option<String>,
        /// Its `wait-for-replica`.
        pub(in crate::render) waits: bool,
    }
}

record! {
    /// A cache in the memory of each process.
    pub(in crate::render) struct LocalCacheData {
        /// How many values it keeps at most.
        pub(in crate::render) entries: i64,
        /// How long it keeps each, in seconds.
        pub(in crate::render) staleness: u64,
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
        /// The key to delete before each of its versions, if a keyspace takes it from its values.
        pub(in crate::render) family: Option<String>,
        /// Whether the user may invalidate it.
        pub(in crate::render) writes: bool,
        /// Whether invalidations wait for a replica.
        pub(in crate::render) waits: bool,
    }
}

record! {
    /// A part of a key.
    pub(in crate::render) struct KeyPartData {
        /// `text`, or the type of a parameter: `int`, `str` or `uuid`.
        pub(in crate::render) kind: &'static str,
        /// The fixed text, or the name of the parameter.
        pub(in crate::render) text: String,
    }
}

impl PerUser {
    /// The data of each user with keyspaces. With `secrets_dir`, files in it replace environment variables.
    pub(in crate::render) fn all(model: &Model, secrets_dir: Option<&Path>) -> impl Iterator<Item = PerUser> {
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

fn connection(
    model: &Model,
    Application { deployment, user, spec, grants }: &Application<'_>,
    secrets_dir: Option<&Path>,
) -> ConnectionData {
    let locate = |secret: &SecretRef| match (secret, secrets_dir) {
        (SecretRef::Env(name), Some(dir)) => SecretRef::File(dir.join(name).display().to_string()),
        _ => secret.clone(),
    };
    let monitor =
        if let Topology::Sentinel { monitor, .. } = &deployment.topology { Some(monitor) } else { None };
    let set = monitor
        .and_then(|monitor| model.sentinels.iter().find(|set| set.name.value == monitor.sentinel_set.value));
    let sentinels = set.map(|set| {
        let nodes: Vec<_> = set.nodes.iter().map(|node| AnyNode::Sentinel(set, node)).collect();
        endpoint(model, &nodes, set.shared_settings.get("requirepass").and_then(Setting::secret).map(locate))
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
            user.plain_password().or(user.passwords.first().and(Some(&fallback))).map(locate),
        ),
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

/// A fingerprint of what a reader must agree on with the writer, and cannot tell from the versions.
fn layout(keyspace: &model::Keyspace) -> String {
    let mut parts: Vec<String> = keyspace.value_tags().map(|tag| tag.key.to_string()).collect();
    parts.push(keyspace.encoding().name().to_owned());
    sha256_hex(parts.join(" ").as_bytes())[..4].to_owned()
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
        family: tag.family_key.clone(),
        writes: written().next().is_some(),
        waits: written().any(model::Keyspace::waits_for_replica),
    }
}

fn parts(key: &KeyTemplate) -> impl Iterator<Item = KeyPartData> {
    key.0.iter().cloned().map(|part| match part {
        KeyPart::Text(text) => KeyPartData { kind: "text", text },
        KeyPart::Parameter { name, kind } => KeyPartData { kind: kind.into(), text: name },
    })
}
