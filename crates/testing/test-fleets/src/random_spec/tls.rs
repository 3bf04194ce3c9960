//! Generates the `tls = { … }` lines of a random spec, in combinations with which the servers can start.

use cachewright_servers::catalog::{Engine, Target, Version};
use cachewright_test_servers::random::Random;
use cachewright_test_servers::tls::Certificates;

#[derive(Debug)]
pub(crate) struct TlsTables {
    /// The table of the deployment.
    pub(crate) deployment: String,
    /// The table of its sentinels, if they must use TLS.
    pub(crate) sentinels: Option<String>,
}

/// Tables for every third spec if the build supports TLS. `tls_port` is a separate port for TLS, and every node may
/// count up from it. The choices use their own seed, so that the rest of the spec does not change.
pub(crate) fn tables(
    seed: u64,
    target: &Target,
    topology: &str,
    tls_port: u16,
    certificates: &Certificates,
) -> Option<TlsTables> {
    // The constant is "tls" in ASCII.
    let mut random = Random::new(seed ^ 0x0074_6c73);
    if !target.build.tls || !random.one_in(3) {
        return None;
    }
    // For versions of Redis. Valkey was forked from 7.2, so it has everything that is checked here.
    let is_at_least = |version| target.engine == Engine::Valkey || target.versions.first >= version;

    let mut keys = vec![format!("cert-file = {:?}", certificates.cert())];
    // `tls-key-file-pass` and `tls-auth-clients optional` came with 6.2.
    if is_at_least(Version::new(6, 2, 2)) && random.one_in(3) {
        // This is the password that the tests resolve `{ env = "KEY" }` to.
        keys.push(format!("key-file = {:?}", certificates.encrypted_key("secret-of-env:KEY")));
        keys.push("key-file-password = { env = \"KEY\" }".to_owned());
    } else {
        keys.push(format!("key-file = {:?}", certificates.key()));
    }

    let words = ["required", "no", "optional"];
    let words = if is_at_least(Version::new(6, 2, 0)) { &words[..] } else { &words[..2] };
    let auth_clients = random.one_in(2).then(|| *random.pick(words));
    keys.extend(auth_clients.map(|word| format!("auth-clients = \"{word}\"")));
    // Only a standalone server that does not check clients can do without a CA. Half of those get one anyway.
    let has_ca = topology != "standalone" || auth_clients != Some("no") || random.one_in(2);
    if has_ca && random.one_in(3) {
        keys.push(format!("ca-cert-dir = {:?}", certificates.ca_dir()));
    } else if has_ca {
        keys.push(format!("ca-cert-file = {:?}", certificates.ca_cert()));
    }

    // With a separate TLS port, the plain port stays open, so replication and the cluster bus can use either.
    let mut replicates_over_tls = true;
    if random.one_in(2) {
        keys.push(format!("port = {tls_port}"));
        replicates_over_tls = random.one_in(2);
        if !replicates_over_tls {
            keys.push("replication = false".to_owned());
        }
        if topology == "cluster" && random.one_in(2) {
            keys.push(format!("cluster-bus = {}", random.one_in(2)));
        }
    }

    let for_sentinels = format!(
        "tls = {{ cert-file = {:?}, key-file = {:?}, ca-cert-file = {:?} }}",
        certificates.cert(),
        certificates.key(),
        certificates.ca_cert()
    );
    Some(TlsTables {
        deployment: format!("tls = {{ {} }}", keys.join(", ")),
        sentinels: replicates_over_tls.then_some(for_sentinels),
    })
}
