//! The exporter for Prometheus that runs beside a server in its pod.

use cachewright_model::spec::SecretRef;
use cachewright_model::{AnyNode, ReadConfig, Setting, StatusKey};
use cachewright_servers::names::{REQUIREPASS, TLS_CERT_FILE, TLS_KEY_FILE};
use serde::Serialize;

use super::workloads::file_key;

/// The default ports of `redis_exporter` and `memcached_exporter`.
const REDIS_EXPORTER_PORT: u16 = 9121;
const MEMCACHED_EXPORTER_PORT: u16 = 9150;

#[derive(Serialize)]
pub(super) struct Exporter {
    image: String,
    port: u16,
    arguments: Vec<String>,
    /// The paths of the files that it reads.
    files: Vec<String>,
    /// The key of its password in the Secret of the spec.
    password_key: Option<String>,
}

/// How the exporter logs in.
pub(crate) struct ExporterLogin<'m> {
    /// `None` for the default user.
    user: Option<&'m str>,
    password: Option<&'m SecretRef>,
}

/// `None` if the server has ACL users, but none for the exporter.
pub(crate) fn exporter_login<'m>(node: &AnyNode<'m>) -> Option<ExporterLogin<'m>> {
    let deployment = node.deployment;
    if let Some(name) = deployment.exporter_user() {
        return Some(ExporterLogin { user: Some(name), password: deployment.user(name)?.plain_password() });
    }
    let password = node.setting(REQUIREPASS).and_then(Setting::secret);
    if password.is_some() || !deployment.is_server() || deployment.users.is_empty() {
        Some(ExporterLogin { user: None, password })
    } else {
        None
    }
}

pub(crate) fn exporter_port(node: &AnyNode<'_>) -> u16 {
    if node.deployment.is_memcached() { MEMCACHED_EXPORTER_PORT } else { REDIS_EXPORTER_PORT }
}

impl Exporter {
    /// `None` unless the spec asks for one.
    pub(super) fn new(node: &AnyNode<'_>) -> Option<Self> {
        let image = node.container()?.exporter.clone()?.value;
        let address = format!("localhost:{}", node.client_port());
        // Only memcached has no config. Its exporter needs nothing but the address.
        let Some(config) = node.config() else {
            let arguments = vec![format!("--memcached.address={address}")];
            return Some(Exporter {
                image,
                port: exporter_port(node),
                arguments,
                files: Vec::new(),
                password_key: None,
            });
        };

        let ExporterLogin { user, password } = exporter_login(node)?;
        let scheme = if node.tls().is_some() { "rediss" } else { "redis" };
        let mut arguments = vec![format!("--redis.addr={scheme}://{address}")];
        arguments.extend(user.map(|user| format!("--redis.user={user}")));
        if node.deployment.backup.is_some() {
            arguments.push(format!("--check-single-keys={}", StatusKey::LastBackup.name()));
        }
        let mut files = Vec::new();
        if node.tls().is_some() {
            // The certificate is not for `localhost`, and the connection never leaves the pod.
            arguments.push("--skip-tls-verification".to_owned());
            for (option, setting) in [("cert", TLS_CERT_FILE), ("key", TLS_KEY_FILE)] {
                let Some(path) = config.text(setting) else { continue };
                arguments.push(format!("--tls-client-{option}-file={path}"));
                files.push(path.to_owned());
            }
        }
        let password_key = password.map(|password| match password {
            SecretRef::Env(name) => name.clone(),
            SecretRef::File(path) => file_key(path),
        });
        Some(Exporter { image, port: exporter_port(node), arguments, files, password_key })
    }
}
