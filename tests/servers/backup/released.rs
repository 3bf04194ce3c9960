//! The backup that an earlier release has made: see `tests/data/released/README.md`.

use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::run_successfully;
use serde_json::Value;
use tempfile::TempDir;

use super::{Job, with_backups};
use crate::support::site::{Site, Spec, Topology};
use crate::upgrades::{recorded, script, unpack};

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_released_backup_is_protected_and_restored_whole() {
    let dir = TempDir::new().unwrap();
    unpack("backup", dir.path());
    let spec = Spec::new(Servers::get(Engine::Redis, "7.4"), Topology::Standalone);
    let site = Site::local(with_backups(spec, &dir.path().join("backups")));

    // The job reads from the backup's tags how many keys it has.
    let job = Job::install(&site);
    job.expect_refusal(&mut job.command(&[]), "--accept-fewer-keys");

    site.succeed(&["restore", "cache", "--yes"]);
    let mut read_keys = script("fleet.py");
    read_keys.args(["keys", &site.addresses("cache")["h1"]]).arg(site.path("site/secrets/ADMIN_1"));
    let mut restored: Value = serde_json::from_str(&run_successfully(&mut read_keys)).unwrap();
    let mut expected =
        serde_json::from_str::<Value>(&recorded("fleet.json")).unwrap()["cache/b"]["keys"].take();
    // The job sets this key after it has made a backup.
    for keys in [&mut restored, &mut expected] {
        keys.as_object_mut().unwrap().remove("db0 b'cachewright:last-backup'");
    }
    assert_eq!(restored, expected);
}
