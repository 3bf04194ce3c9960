//! Recognizes and reads a *working file*, the copy of the configuration that a server runs on and rewrites.

use std::path::Path;

use cachewright_live::{FleetAccess, ServerTls, TlsClient};
use cachewright_model::peers::Address;
use cachewright_model::{Listeners, Secret};
use cachewright_servers::names::{
    PORT, REPLICAOF, SLAVEOF, TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_CLIENT_CERT_FILE, TLS_CLIENT_KEY_FILE,
    TLS_CLIENT_KEY_FILE_PASS, TLS_CLUSTER, TLS_KEY_FILE, TLS_KEY_FILE_PASS, TLS_PORT, TLS_REPLICATION,
};
use cachewright_servers::text::conf::ConfDoc;

pub(super) const WORKING_FILES: [&str; 3] = ["redis.conf", "valkey.conf", "sentinel.conf"];

/// Whether a path names a working file. That of another engine counts too, because `start.sh` takes the role from it.
pub(super) fn is_working_file(path: &str) -> bool {
    path.rsplit('/').next().is_some_and(|name| WORKING_FILES.contains(&name))
}

/// The first argument of a setting in a working file. The last line counts.
pub(crate) fn value_in(working: &ConfDoc, name: &str) -> Option<String> {
    Some(String::from_utf8_lossy(argument_after(working, &[name])?).into_owned())
}

/// The word after `words` in the last line that starts with them, such as `sentinel auth-pass NAME`.
pub(super) fn argument_after<'w>(working: &'w ConfDoc, words: &[&str]) -> Option<&'w [u8]> {
    let (name, rest) = words.split_first()?;
    let lines = working.directives().map(|(_, line)| line).filter(|line| line.has_name(name));
    let line = lines
        .filter(|line| line.args.iter().zip(rest).all(|(arg, word)| arg.value == word.as_bytes()))
        .last()?;
    Some(&line.args.get(rest.len())?.value)
}

/// The `replicaof` of a working file.
pub(super) fn primary_in(working: &ConfDoc) -> Option<Address> {
    let roles = working.directives().filter(|(_, line)| line.has_name(REPLICAOF) || line.has_name(SLAVEOF));
    let (_, line) = roles.last()?;
    let [host, port] = &line.args[..] else { return None };
    Some(Address::new(&host.to_string_lossy(), port.to_string_lossy().parse().ok()?))
}

/// The ports and TLS settings in a working file. `None` if it has no `port`, which every rendered file has.
pub(crate) fn listeners_in(working: &ConfDoc) -> Option<Listeners> {
    let port = |name| value_in(working, name)?.parse::<u16>().ok();
    let is_on = |name| value_in(working, name).is_some_and(|value| value == "yes");
    Some(Listeners {
        plain_port: Some(port(PORT)?).filter(|port| *port != 0),
        tls_port: port(TLS_PORT).filter(|port| *port != 0),
        tls_replication: is_on(TLS_REPLICATION),
        tls_cluster: is_on(TLS_CLUSTER),
    })
}

/// How to connect to the server that runs on a working file. The spec may no longer have its ports or certificates.
#[derive(Clone)]
pub(crate) struct Transport {
    pub(crate) listeners: Listeners,
    /// `None` without a TLS port, or if the certificate files are unusable.
    pub(crate) tls: Option<TlsClient>,
}

impl Transport {
    /// `read` reads a file on the server's host. The server chooses the paths, so they never name a file of this machine.
    pub(crate) fn new(
        working: &ConfDoc,
        access: &FleetAccess<'_>,
        read: impl Fn(&str) -> Option<Vec<u8>>,
    ) -> Option<Self> {
        let listeners = listeners_in(working)?;
        let path = |name| value_in(working, name).filter(|path| !path.is_empty());
        let ca_cert_file = path(TLS_CA_CERT_FILE);
        let certificate = path(TLS_CLIENT_CERT_FILE).or_else(|| path(TLS_CERT_FILE));
        let (key, password) = match path(TLS_CLIENT_KEY_FILE) {
            Some(key) => (Some(key), value_in(working, TLS_CLIENT_KEY_FILE_PASS)),
            None => (path(TLS_KEY_FILE), value_in(working, TLS_KEY_FILE_PASS)),
        };
        let password = password.map(|text| Secret(text.into_bytes()));
        let files = ServerTls {
            server_name: None,
            ca_cert_file: ca_cert_file.as_deref(),
            certificate: certificate.as_deref(),
            key: key.as_deref(),
        };
        let read_file = |path: &Path| read(path.to_str()?);
        let tls =
            listeners.tls_port.and_then(|_| files.client(access.tls.clone(), password, &read_file).ok());
        Some(Transport { listeners, tls })
    }
}
