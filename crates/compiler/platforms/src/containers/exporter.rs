//! The exporter for Prometheus that runs beside a server in its pod.

use cachewright_model::spec::SecretRef;
use cachewright_model::{AnyNode, ConfigValue, Setting, StatusKey};
use cachewright_servers::names::{ENABLE_SSL, REQUIREPASS, SSL_VERIFY_MODE, TLS_CERT_FILE, TLS_KEY_FILE};
use cachewright_servers::value::Value;
use serde::Serialize;

use super::tls_files;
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

/// Whether a flag of memcached is set.
pub(crate) fn is_on(node: &AnyNode<'_>, option: &str) -> bool {
    node.setting(option)
        .is_some_and(|setting| !matches!(setting.value, ConfigValue::Known(Value::Bool(false))))
}

pub(crate) fn exporter_port(node: &AnyNode<'_>) -> u16 {
    if node.deployment.is_memcached() { MEMCACHED_EXPORTER_PORT } else { REDIS_EXPORTER_PORT }
}

impl Exporter {
    /// `None` unless the spec asks for one.
    pub(super) fn new(node: &AnyNode<'_>) -> Option<Self> {
        let image = node.container()?.exporter.clone()?.value;
        let address = format!("localhost:{}", node.client_port());
        // Only memcached has no config.
        let Some(config) = node.directives() else { return Some(Self::for_memcached(node, image, &address)) };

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

    fn for_memcached(node: &AnyNode<'_>, image: String, address: &str) -> Self {
        let mut arguments = vec![format!("--memcached.address={address}")];
        let mut files = Vec::new();
        if is_on(node, ENABLE_SSL) {
            // The certificate is not for `localhost`, and the connection never leaves the pod.
            arguments
                .extend(["enable", "insecure-skip-verify"].map(|flag| format!("--memcached.tls.{flag}")));
            // It only gets the server's key if the server asks its clients for a certificate.
            if node.setting(SSL_VERIFY_MODE).is_some() {
                let own_files = tls_files(node);
                let path = |key| own_files.iter().find(|(other, _)| *other == key).map(|(_, path)| path);
                // Without `ssl_key`, the key is in the file of the certificate.
                for (option, path) in
                    [("cert", path("tls.crt")), ("key", path("tls.key").or(path("tls.crt")))]
                {
                    arguments.extend(path.map(|path| format!("--memcached.tls.{option}-file={path}")));
                    files.extend(path.cloned());
                }
            }
        }
        Exporter { image, port: exporter_port(node), arguments, files, password_key: None }
    }
}
