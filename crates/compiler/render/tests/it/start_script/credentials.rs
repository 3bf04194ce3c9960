//! Secrets from systemd: `LoadCredential=` creates files with mode 0400 in a directory that only the unit's user can
//! access, and sets `CREDENTIALS_DIRECTORY` to it (exec-credential.c of systemd 252). If the file system supports
//! access control lists, root keeps the files and a POSIX ACL grants the user access, which `stat` shows as group-read.
//! Otherwise, the user owns them.

use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use cachewright_test_servers::files::{set_mode, sha256};
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::tool;
use cachewright_test_servers::{NOBODY, is_root};

use super::script::{StartScript, shells};
use super::testbed::write;

/// How the user gets access to files of root.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Access {
    Owner,
    PosixAcl,
}

/// A server with one password in its own file and one in `secrets.env`.
const SPEC: &str = r#"
format = 1
name = "test"
[hosts]
here = { address = "127.0.0.1" }
[redis.cache]
version = "7.0"
topology = "standalone"
hosts = ["here"]
port = PORT
data-dir = "DATA/here"
[redis.cache.users.default]
password = [{ file = "CREDENTIALS/one" }, { env = "TWO" }]
rules = "~* +@all"
"#;

/// Imitates a systemd unit with credentials, without systemd.
struct Unit {
    script: StartScript,
    credentials: PathBuf,
    /// The user that start.sh runs as. `None` unless the test runs as root.
    user: Option<u32>,
    access: Access,
}

impl Unit {
    fn new(shell: &[&'static str], port: u16, access: Access) -> Self {
        let credentials = tempfile::TempDir::with_prefix("cachewright-credentials-").unwrap().keep();
        let spec = SPEC.replace("PORT", &port.to_string());
        let spec = spec.replace("CREDENTIALS", &credentials.display().to_string());
        let mut script = StartScript::new(shell, &spec, "cache", "here");
        script.set_env("CREDENTIALS_DIRECTORY", &credentials.display().to_string());
        let user = is_root().then_some(NOBODY);
        let unit = Unit { script, credentials, user, access };
        std::fs::create_dir_all(&unit.script.data_dir).unwrap();
        chown(&unit.script.data_dir, unit.user, unit.user).unwrap();
        for dir in [unit.script.root.path(), unit.script.data_dir.parent().unwrap()] {
            std::fs::set_permissions(dir, std::fs::Permissions::from_mode(0o755)).unwrap();
        }
        // The rendered files have the group of the server.
        for entry in std::fs::read_dir(&unit.script.rendered_dir).unwrap() {
            chown(entry.unwrap().path(), None, unit.user).unwrap();
        }
        unit.grant_access(&unit.credentials, 0o500, "r-x");
        unit
    }

    /// Does the same as `LoadCredential=`.
    fn load_credential(&self, name: &str, text: &str) {
        let path = self.credentials.join(name);
        set_mode(&self.credentials, 0o700);
        write(&path, text.as_bytes(), 0o400);
        self.grant_access(&self.credentials, 0o500, "r-x");
        self.grant_access(&path, 0o400, "r--");
    }

    /// Sets `mode`, and lets the unit's user in. `permissions` are the owner's bits of `mode`, as `setfacl` takes
    /// them.
    fn grant_access(&self, path: &Path, mode: u32, permissions: &str) {
        std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
        match (self.access, self.user) {
            (_, None) => {}
            (Access::Owner, Some(user)) => chown(path, Some(user), Some(user)).unwrap(),
            (Access::PosixAcl, Some(user)) => {
                let entry = format!("u:{user}:{permissions}");
                let status = Command::new(tool("setfacl")).args(["-m", &entry]).arg(path).status();
                assert!(status.unwrap().success());
                let seen = std::fs::metadata(path).unwrap().permissions().mode() & 0o777;
                assert_eq!(seen, mode | (mode & 0o700) >> 3, "the ACL mask should appear in the group bits");
            }
        }
    }

    /// Does the same as `ExecStartPre=`. Returns its output if it fails.
    fn prepare(&self) -> Result<(), String> {
        let mut command = self.script.command(&[]);
        if let Some(user) = self.user {
            command.uid(user).gid(user);
        }
        let output = command.output().unwrap();
        let printed = String::from_utf8_lossy_owned(output.stderr);
        output.status.success().ok_or(printed)
    }
}

impl Drop for Unit {
    fn drop(&mut self) {
        set_mode(&self.credentials, 0o700);
        let _ = std::fs::remove_dir_all(&self.credentials);
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn credentials_of_systemd_are_used() {
    assert_credentials_are_used(Access::Owner);
}

#[test]
#[ignore = "needs root: run scripts/test --faults"]
fn credentials_with_an_access_list_are_used_as_root() {
    assert!(is_root(), "this test needs root");
    assert_credentials_are_used(Access::PosixAcl);
}

fn assert_credentials_are_used(access: Access) {
    let server = Servers::get(Engine::Redis, "7.0");

    for shell in shells() {
        let port = Port::reserve();
        let unit = Unit::new(shell, port.number(), access);
        let reason = unit.prepare().unwrap_err();
        assert!(reason.contains("one, where a secret should be"), "{shell:?}: {reason}");
        unit.load_credential("one", "first\n");
        let reason = unit.prepare().unwrap_err();
        assert!(reason.contains("secrets are missing: TWO;"), "{shell:?}: {reason}");
        unit.load_credential("secrets.env", "TWO=second\n");
        unit.prepare().unwrap_or_else(|reason| panic!("{shell:?}: {reason}"));

        let working_file = unit.script.data_dir.join("redis.conf");
        let launch = server.launch().file(working_file).port(port).login(None, "second");
        let instance = launch.start();
        for (password, works) in [("first", true), ("second", true), ("third", false)] {
            let reply = instance.try_command(&["AUTH", "default", password]);
            assert_eq!(reply.is_ok(), works, "{shell:?}, {access:?}: {password}");
        }
        println!("{shell:?}, {access:?}: {server} has its passwords from credentials");
    }
}

/// From weakest to strongest: `secrets.env` in the data directory, the credential of that name, the file in
/// `CACHEWRIGHT_SECRETS`, and the variable itself.
#[test]
#[ignore = "needs tools: run scripts/test"]
fn secret_sources_have_a_fixed_precedence() {
    for shell in shells() {
        let mut unit = Unit::new(shell, 6379, Access::Owner);
        unit.load_credential("one", "first");
        let own = unit.script.data_dir.join("secrets.env");
        write(&own, b"TWO=own\n", 0o600);
        chown(&own, unit.user, unit.user).unwrap();
        let assert_acl_has_password = |unit: &Unit, secret: &str| {
            unit.prepare().unwrap_or_else(|reason| panic!("{shell:?}: {reason}"));
            assert!(unit.script.read_data_file("users.acl").contains(&sha256(secret)), "{shell:?}: {secret}");
        };
        assert_acl_has_password(&unit, "own");
        unit.load_credential("secrets.env", "TWO=handed over\n");
        assert_acl_has_password(&unit, "handed over");
        let named = unit.script.root.path().join("named.env");
        write(&named, b"TWO=named\n", 0o600);
        chown(&named, unit.user, unit.user).unwrap();
        unit.script.set_env("CACHEWRIGHT_SECRETS", &named.display().to_string());
        assert_acl_has_password(&unit, "named");
        unit.script.set_env("TWO", "set");
        assert_acl_has_password(&unit, "set");
    }
}
