//! The containers that run HAProxy for a deployment behind Sentinel.

use cachewright_model::{AnyNode, Model};
use cachewright_render::proxy::{FILE_NAME, ProxyInputs};
use cachewright_render::{Artifact, client_files, scripts};
use serde::Serialize;

use super::workloads::{Secrets, checksum};

/// A release with long-term support. Debian 13 has the same one.
const IMAGE: &str = "haproxy:3.0";
/// What HAProxy needs without clients.
const BASE_MIB: u64 = 64;
/// Two buffers of 16 KiB, and the state of two connections.
const KIB_PER_CLIENT: u64 = 36;

#[derive(Serialize)]
pub(crate) struct ProxyContainer {
    name: String,
    image: &'static str,
    port: u16,
    readiness_port: u16,
    arguments: Vec<String>,
    requested_mib: u64,
    memory_mib: u64,
    pub secrets: Secrets,
    /// Covers the script and the configuration.
    checksum: String,
}

impl ProxyContainer {
    /// `None` unless the deployment of `node` has a proxy. `files` are all rendered files.
    pub(super) fn new(model: &Model, node: &AnyNode<'_>, files: &[Artifact]) -> Option<Self> {
        let inputs = ProxyInputs::new(model, node.deployment)?;
        let path = format!("{}/{FILE_NAME}", node.group_dir());
        let config = files.iter().find(|file| file.path == path)?;
        let passwords = inputs.passwords().into_iter().map(|(_, secret)| secret);
        Some(ProxyContainer {
            name: inputs.proxy.name.clone(),
            image: IMAGE,
            port: inputs.proxy.listen.port(),
            readiness_port: inputs.readiness_port(),
            arguments: inputs.script_arguments(),
            requested_mib: BASE_MIB,
            memory_mib: BASE_MIB + (client_files(node) * KIB_PER_CLIENT).div_ceil(1024),
            secrets: Secrets::with_certificates(node, &inputs.tls_files(), passwords),
            checksum: checksum([scripts::PROXY.text.as_bytes(), &config.bytes]),
        })
    }
}
