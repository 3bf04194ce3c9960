//! What `apply` says about the secrets that it installs, and where it leaves them.

use std::path::Path;

use cachewright_model::sha256_hex;
use cachewright_test_servers::files::tree;
use cachewright_test_servers::servers::{Engine, Servers};

use super::changes::newest;
use super::refusals::assert_refused;
use crate::support::site::{SENTINELS, Site, Spec, Topology};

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
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_going_back_to_a_retired_password_is_a_risk_even_on_other_hosts() {
    let mut site =
        Site::local(Spec { hosts: vec![1, 2], ..Spec::new(newest(Engine::Redis), Topology::Replicated) });
    let file = site.path("site/secrets/REPLICA_1");
    let old = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, "a-rotated-password").unwrap();
    let remark = format!("the secret REPLICA_1 changes to the value from the file {}", file.display());
    assert_refused(&site.run(&["plan"]), &remark);
    site.apply("");
    // `start.sh` only writes the ACL file anew at the next start.
    let files = files_with(&site, &old);
    assert!(files.iter().all(|file| file.ends_with("/users.acl")), "{files:?}");

    for hosts in [[2, 3], [3, 4]] {
        site.spec.hosts = hosts.into();
        site.apply("removal,downtime");
    }
    std::fs::write(&file, old).unwrap();
    assert_refused(
        &site.run(&["apply", "--yes"]),
        "exposure: the secret REPLICA_1 goes back to a retired value",
    );
    site.apply("exposure");
}

/// Checks that each copy of a password is in the directory of a server or sentinel of the spec.
#[track_caller]
fn assert_no_stray_passwords(site: &Site) {
    let mut working_files: Vec<String> =
        site.addresses("cache").keys().map(|node| site.info(node, "config_file")).collect();
    for node in site.addresses(SENTINELS).keys() {
        let info: redis::InfoDict =
            redis::cmd("INFO").query(&mut site.connect_sentinel(node).unwrap()).unwrap();
        working_files.extend(info.get::<String>("config_file"));
    }
    for (_, password) in tree(&site.path("site/secrets")) {
        for file in files_with(site, &String::from_utf8_lossy(&password)) {
            // On a real host, only root can read the file with the admin's password.
            if let Some(unit) = file.strip_suffix(".service.env") {
                assert!(Path::new(&format!("{unit}.service")).exists(), "{file}");
                continue;
            }
            let dir = Path::new(&file).parent();
            assert!(working_files.iter().any(|used| Path::new(used).parent() == dir), "{file}");
        }
    }
}

#[test]
#[ignore = "needs servers: run scripts/test --gate"]
fn gate_a_removed_server_and_sentinel_keep_no_password() {
    let spec = Spec::new(newest(Engine::Redis), Topology::Sentinel);
    let mut site = Site::local(Spec { sentinels: vec![1, 2, 3, 4], ..spec });
    site.spec.hosts.pop();
    site.spec.sentinels.pop();
    // With one replica, the primary no longer needs it to take writes.
    site.apply("removal,downtime");
    assert_no_stray_passwords(&site);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_server_leaves_no_password_behind_and_returns_with_its_keys() {
    const RISKS: &str = "data-loss,downtime,irreversible,removal,takeover,unchecked";
    let mut first = Spec::new(Servers::get(Engine::Redis, "7.2"), Topology::Standalone);
    first.persists = true;
    // `apply` only finds a removed server on a host of the spec.
    first.extra = "[hosts.h2]\naddress = \"10.0.0.2\"".to_owned();
    first.set("masterauth", "{ env = \"APP\" }");
    let mut site = Site::local(first.clone());
    let () = site.query("h1", "SET key value");
    let edits: [fn(&mut Spec); 2] = [
        |spec| {
            spec.hosts = vec![2];
            spec.extra = "[hosts.h1]\naddress = \"10.0.0.1\"".to_owned();
        },
        |spec| spec.extra = "data-dir-shared = true".to_owned(),
    ];
    for edit in edits {
        edit(&mut site.spec);
        site.apply(RISKS);
        assert_no_stray_passwords(&site);
        site.spec = first.clone();
        site.apply(RISKS);
        assert_no_stray_passwords(&site);
        assert_eq!(site.key_count(), 1);
    }
    // The old unit is removed, but the new one needs the secrets in the same directory.
    site.spec.server = newest(Engine::Valkey);
    site.apply(RISKS);
    assert_no_stray_passwords(&site);
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn no_one_stays_logged_in_with_a_removed_password() {
    let mut site = Site::local(Spec::new(newest(Engine::Redis), Topology::Replicated));
    let address = &site.addresses("cache")["h1"];
    let mut connection = site.app().connect(address, true).unwrap();
    site.query::<()>("h1", "ACL SETUSER app >leaked");
    redis::cmd("AUTH").arg("app").arg("leaked").exec(&mut connection).unwrap();
    site.spec.set("hz", 20);
    site.apply("lockout");
    assert!(redis::cmd("PING").exec(&mut connection).unwrap_err().is_connection_dropped());
}
