//! How the scripts connect to a server with `redis-cli`: in the same way as its replicas would.

use cachewright_model::AnyNode;
use cachewright_model::spec::SecretRef;
pub(crate) use cachewright_render::uses_tls;
use cachewright_servers::names::{
    TLS_CA_CERT_DIR, TLS_CA_CERT_FILE, TLS_CERT_FILE, TLS_CLIENT_CERT_FILE, TLS_CLIENT_KEY_FILE, TLS_KEY_FILE,
};

/// Options of the client, and the settings that have their values. The first one that is set counts.
const TLS_OPTIONS: [(&str, &[&str]); 4] = [
    ("--cacert", &[TLS_CA_CERT_FILE]),
    ("--cacertdir", &[TLS_CA_CERT_DIR]),
    ("--cert", &[TLS_CLIENT_CERT_FILE, TLS_CERT_FILE]),
    ("--key", &[TLS_CLIENT_KEY_FILE, TLS_KEY_FILE]),
];

/// The options of the client on the machine of this node. Empty without TLS.
pub(crate) fn tls_options(node: &AnyNode<'_>) -> Vec<String> {
    if !uses_tls(node.deployment) {
        return Vec::new();
    }
    let mut options = vec!["--tls".to_owned()];
    for (option, settings) in TLS_OPTIONS {
        if let Some(path) =
            settings.iter().filter_map(|name| node.config.text(name)).find(|path| !path.is_empty())
        {
            options.extend([option.to_owned(), path.to_owned()]);
        }
    }
    options
}

/// A secret as the scripts name it: a variable, or an absolute path. Empty if there is none.
pub(crate) fn source(secret: Option<&SecretRef>) -> String {
    secret.map_or_default(|(SecretRef::Env(source) | SecretRef::File(source))| source.clone())
}
