//! The state of `up` after the machine has shut down: a Sentinel set and a cluster that have failed over, and a server
//! with plain files. The set also has the entries of the Python client, and the drift of the recorded baseline.

use std::fs::{self, File};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;

use cachewright_test_servers::logs;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::run_successfully;
use serde_json::Value;

use super::{recorded, script, unpack};
use crate::support::cli::{BINARY, cachewright, capture};

/// Where record.py ran `up`. Its files have absolute paths, and its addresses follow from this one.
const ROOT: &str = "/tmp/cachewright-upgrade";

/// The recorded fleet in [`ROOT`]. Dropping it stops the servers, and deletes the directory.
struct Unpacked {
    /// On the parent of [`ROOT`], because a test in another clone needs the same directory.
    _lock: File,
}

impl Unpacked {
    fn new() -> Self {
        let root = Path::new(ROOT);
        let lock = File::open(root.parent().unwrap()).unwrap();
        lock.lock().unwrap();
        // A run that was killed has left its servers.
        Self::remove();
        fs::create_dir(root).unwrap();
        fs::create_dir(root.join("bin")).unwrap();
        for server in [Servers::get(Engine::Redis, "7.4"), Servers::get(Engine::Valkey, "9.0")] {
            for program in [&server.binary, server.client.as_ref().unwrap()] {
                symlink(program, root.join("bin").join(program.file_name().unwrap())).unwrap();
            }
        }
        unpack("fleet", root);
        Unpacked { _lock: lock }
    }

    fn remove() {
        if Path::new(ROOT).exists() {
            capture(in_root(cachewright()).args(["down", "site.toml"]));
            fs::remove_dir_all(ROOT).unwrap();
        }
    }
}

impl Drop for Unpacked {
    fn drop(&mut self) {
        if std::thread::panicking() {
            logs::keep_files("upgrade", Path::new(ROOT));
        }
        Self::remove();
    }
}

fn in_root(mut command: Command) -> Command {
    command.current_dir(ROOT);
    command
        .env("CACHEWRIGHT_LOCAL_DIR", format!("{ROOT}/state"))
        .env("CACHEWRIGHT_SERVERS", format!("{ROOT}/bin"));
    command
}

#[track_caller]
fn succeed(args: &[&str]) -> String {
    run_successfully(in_root(cachewright()).args(args))
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn a_stopped_fleet_starts_with_its_roles_keys_and_credentials() {
    let _fleet = Unpacked::new();
    succeed(&["up", "site.toml"]);
    let observed = run_successfully(in_root(script("fleet.py")).args(["observe", BINARY]));
    let recorded = recorded("fleet.json");
    assert!(observed == recorded, "{}", similar::TextDiff::from_lines(&recorded, &observed).unified_diff());
    succeed(&["drift", "site.toml", "--local"]);

    let clients = format!("{ROOT}/state/site/clients/python");
    let urls = fs::read_to_string(format!("{clients}/urls.env")).unwrap();
    let urls = urls.lines().filter_map(|line| line.strip_suffix('\'')?.split_once("='"));
    run_successfully(script("entries.py").arg("read").env("PYTHONPATH", &clients).envs(urls));

    assert_baseline_accepts_its_drift();
}

fn assert_baseline_accepts_its_drift() {
    let path = Path::new(ROOT).join("baseline.toml");
    fs::write(&path, recorded("baseline.toml")).unwrap();
    run_successfully(in_root(script("fleet.py")).args(["change", BINARY]));

    let report = succeed(&["drift", "site.toml", "--local", "--baseline=baseline.toml", "--format=json"]);
    let report: Value = serde_json::from_str(&report).unwrap();
    assert_eq!(report["summary"]["accepted"], 4, "{report:#}");

    // An entry that is written again only has its reason and its date if they were read.
    succeed(&["drift", "site.toml", "--local", "--write-baseline=baseline.toml"]);
    let entries = |text: String| text.parse::<toml::Table>().unwrap()["accept"].clone();
    assert_eq!(entries(fs::read_to_string(&path).unwrap()), entries(recorded("baseline.toml")));
}
