//! The environment variables from which Bitnami's images write the configuration of their servers (`libredis.sh` in
//! bitnami/containers, Redis 7.4 and Valkey 8.0).

use std::collections::BTreeMap;

use serde_json::Value;

use super::ConfigKind;
use crate::servers::text::conf::write_directive;

/// Pairs of variable and directive.
const SETTINGS: [(&str, &str); 5] = [
    ("PORT_NUMBER", "port"),
    ("IO_THREADS", "io-threads"),
    ("IO_THREADS_DO_READS", "io-threads-do-reads"),
    ("ACLFILE", "aclfile"),
    ("PASSWORD", "requirepass"),
];
const TLS_SETTINGS: [(&str, &str); 5] = [
    ("TLS_CERT_FILE", "tls-cert-file"),
    ("TLS_KEY_FILE", "tls-key-file"),
    ("TLS_CA_FILE", "tls-ca-cert-file"),
    ("TLS_CA_DIR", "tls-ca-cert-dir"),
    ("TLS_AUTH_CLIENTS", "tls-auth-clients"),
];

/// The environment of a container, whatever its image. A `valueFrom` entry becomes the placeholder `${NAME}`.
pub(super) fn environment(container: &Value) -> BTreeMap<String, String> {
    let text = |value: &Value| match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    };
    let mut env = BTreeMap::new();
    for variables in ["env", "environment"].map(|key| &container[key]) {
        for (name, value) in variables.as_object().into_iter().flatten() {
            env.insert(name.clone(), text(value));
        }
        for variable in variables.as_array().into_iter().flatten() {
            let pair = match (variable.as_str(), variable["name"].as_str()) {
                (Some(pair), _) => pair.split_once('=').map(|(name, value)| (name, value.to_owned())),
                (_, Some(name)) if variable["value"].is_null() => Some((name, format!("${{{name}}}"))),
                (_, Some(name)) => Some((name, text(&variable["value"]))),
                _ => None,
            };
            env.extend(pair.map(|(name, value)| (name.to_owned(), value)));
        }
    }
    env
}

/// The environment of a Bitnami container, with normalized names: `VALKEY_PRIMARY_HOST` becomes `MASTER_HOST`.
#[derive(Debug)]
pub(super) struct BitnamiEnv(BTreeMap<String, String>);

impl BitnamiEnv {
    /// `None` unless the container runs a Bitnami image.
    pub(super) fn from_container(container: &Value) -> Option<Self> {
        let image = container["image"].as_str()?;
        let env = environment(container);
        if !image.contains("bitnami") && !env.contains_key("BITNAMI_DEBUG") {
            return None;
        }
        let normalize = |name: String| {
            let unprefixed =
                name.strip_prefix("REDIS_").or_else(|| name.strip_prefix("VALKEY_")).unwrap_or(&name);
            unprefixed.replace("PRIMARY", "MASTER")
        };
        Some(BitnamiEnv(env.into_iter().map(|(name, value)| (normalize(name), value)).collect()))
    }

    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    fn is_yes(&self, name: &str) -> bool {
        self.get(name)
            .is_some_and(|value| matches!(value.to_ascii_lowercase().as_str(), "yes" | "true" | "1"))
    }

    /// Whether the server starts as a replica; `None` if that is not set.
    pub(super) fn is_replica(&self) -> Option<bool> {
        self.get("REPLICATION_MODE").map(|mode| matches!(mode, "slave" | "replica"))
    }

    /// The directives that the image generates. With a custom configuration file, it only adds `replicaof` and
    /// passwords.
    pub(super) fn to_conf(&self, kind: ConfigKind, has_custom_config: bool) -> String {
        let mut text = String::new();
        let mut line = |name: &str, args: &[&str]| {
            text.extend(write_directive(name, args).map(|line| line + "\n"));
        };
        let primary =
            [self.get("MASTER_HOST").unwrap_or("redis"), self.get("MASTER_PORT_NUMBER").unwrap_or("6379")];
        if kind == ConfigKind::Sentinel {
            if has_custom_config {
                return text;
            }
            let master_name = self.get("MASTER_SET").unwrap_or("mymaster");
            line(
                "sentinel",
                &["monitor", master_name, primary[0], primary[1], self.get("SENTINEL_QUORUM").unwrap_or("2")],
            );
            for (name, setting, default) in [
                ("SENTINEL_DOWN_AFTER_MILLISECONDS", "down-after-milliseconds", "60000"),
                ("SENTINEL_FAILOVER_TIMEOUT", "failover-timeout", "180000"),
            ] {
                line("sentinel", &[setting, master_name, self.get(name).unwrap_or(default)]);
            }
            if let Some(password) = self.get("MASTER_PASSWORD") {
                line("sentinel", &["auth-pass", master_name, password]);
            }
            return text;
        }
        if !has_custom_config {
            line("bind", &["0.0.0.0", "::"]);
            if self.is_yes("ALLOW_EMPTY_PASSWORD") {
                line("protected-mode", &["no"]);
            }
            line("appendonly", &[self.get("AOF_ENABLED").unwrap_or("yes")]);
            match self.get("RDB_POLICY") {
                Some(policy) => line("save", &policy.split([' ', '#']).collect::<Vec<_>>()),
                None if self.is_yes("RDB_POLICY_DISABLED") => line("save", &[""]),
                None => {}
            }
            for command in self.get("DISABLE_COMMANDS").into_iter().flat_map(|names| names.split(',')) {
                line("rename-command", &[command, ""]);
            }
        }
        let tls = TLS_SETTINGS.iter().filter(|_| self.is_yes("TLS_ENABLED") && !has_custom_config);
        let settings = SETTINGS.iter().filter(|(_, setting)| *setting == "requirepass" || !has_custom_config);
        for (name, setting) in settings.chain(tls) {
            if let Some(value) = self.get(name) {
                line(setting, &[value]);
            }
        }
        if self.is_yes("TLS_ENABLED") && !has_custom_config {
            // If both ports are the same, the image disables plain TCP.
            let port = self.get("TLS_PORT_NUMBER").unwrap_or("6379");
            if port == self.get("PORT_NUMBER").unwrap_or("6379") {
                line("port", &["0"]);
            }
            line("tls-port", &[port]);
        }
        if self.is_replica() == Some(true) && self.get("MASTER_HOST").is_some() {
            line("replicaof", &primary);
        }
        // If `MASTER_PASSWORD` is a placeholder, assume that it refers to the same secret as `PASSWORD`.
        let literal = self.get("MASTER_PASSWORD").filter(|password| !password.starts_with("${"));
        if let Some(password) = literal.or_else(|| self.get("PASSWORD")) {
            line("masterauth", &[password]);
        }
        text
    }
}
