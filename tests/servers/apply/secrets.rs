//! What `apply` says about the secrets that it installs, and where it leaves them.

use cachewright_model::sha256_hex;
use cachewright_test_servers::files::tree;
use cachewright_test_servers::servers::Engine;

use super::changes::newest;
use super::refusals::assert_refused;
use crate::support::site::{Site, Spec, Topology};

/// The files of the servers that have a password, or its hash as in an ACL file.
fn files_with(site: &Site, password: &str) -> Vec<String> {
    let hash = sha256_hex(password.as_bytes());
    let dir = site.path("site");
    let mut found = Vec::new();
    for (path, bytes) in tree(&dir) {
        let path = dir.join(path);
        let text = String::from_utf8_lossy(&bytes);
        if !path.starts_with(dir.join("secrets")) && (text.contains(password) || text.contains(&hash)) {
            found.push(path.display().to_string());
        }
    }
    found
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn going_back_to_a_retired_password_is_a_risk_even_on_other_hosts() {
    let mut site =
        Site::local(Spec { hosts: vec![1, 2], ..Spec::new(newest(Engine::Redis), Topology::Replicated) });
    let file = site.path("site/secrets/REPLICA_1");
    let old = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, "a-rotated-password").unwrap();
    let remark = format!("the secret REPLICA_1 changes to the value from the file {}", file.display());
    assert_refused(&site.run(&["plan"]), &remark);
    site.apply("");
    assert_eq!(files_with(&site, &old), [""; 0]);

    site.spec.hosts = vec![3, 4];
    site.apply("removal,downtime");
    std::fs::write(&file, old).unwrap();
    assert_refused(
        &site.run(&["apply", "--yes"]),
        "exposure: the secret REPLICA_1 goes back to a retired value",
    );
    site.apply("exposure");
}
