//! Runs the cases about containers on a real Docker engine: the symptom must appear with the faulty files, and not
//! with the fixed ones. The image only imitates the official ones: see build-image.sh.
//!
//! A case is a directory in `tests/data/cases` with a faulty Compose file or systemd unit. Its subdirectory `fixed`
//! has the same files without the fault. A symptom is what a user would see of the fault.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use cachewright_test_servers::files::{repo_path, tree, write};
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tls::Certificates;
use cachewright_test_servers::tools::{run_successfully, tool_path};
use cachewright_test_servers::wait::{TIMEOUT, try_until, until};
use cachewright_test_servers::{logs, optional};
use regex::Regex;
use serde::Deserialize;
use tempfile::TempDir;

use crate::support::hosts::TestHosts;

/// Most of the time is spent waiting for the engine.
const PARALLEL_CASES: usize = 6;

/// An entry of symptoms.toml: how to see the fault of a case in `tests/data/cases`.
#[derive(Deserialize)]
struct Symptom {
    /// A shell script, which can use the functions of observe.sh.
    observe: String,
    /// A text that the script prints only with the faulty files.
    faulty: String,
    /// A text that the script prints only with the fixed files.
    fixed: String,
}

impl Symptom {
    /// Runs the case and its fixed twin, and asserts that each prints its own text and not the other's.
    fn confirm(&self, name: &str, image: &Image, tls: &Certificates) {
        let Symptom { observe, faulty, fixed } = self;
        for (variant, expected, other) in [("", faulty, fixed), ("fixed", fixed, faulty)] {
            let case = repo_path("tests/data/cases").join(name).join(variant);
            let project = Project::start(&case, image, tls);
            let output = project.observe(observe, expected);
            assert!(output.contains(expected) && !output.contains(other), "{name}/{variant}: {output}");
        }
    }
}

/// A Docker image with our server binaries. It is removed when dropped.
pub(crate) struct Image {
    pub(crate) tag: String,
}

impl Image {
    /// `server` must be one of the conda builds.
    pub(crate) fn build(server: &Server) -> Self {
        Self::from_dirs(&[server.binary.ancestors().nth(2).unwrap()])
    }

    /// The image has the C library of this machine, which may be too old for a newer memcached than bookworm's.
    pub(crate) fn with_memcached(server: &Server) -> Self {
        optional::require("memcached-bookworm");
        let memcached = repo_path(".servers/memcached-bookworm");
        Self::from_dirs(&[server.binary.ancestors().nth(2).unwrap(), &memcached])
    }

    /// It also stands in for the image of HAProxy.
    pub(crate) fn with_haproxy(server: &Server) -> Self {
        Self::from_dirs(&[server.binary.ancestors().nth(2).unwrap(), Path::new(""), &tool_path("haproxy")])
    }

    /// The same image with restic and an empty CA bundle, at the paths that the official restic image uses.
    pub(crate) fn with_restic(&self) -> Self {
        let docker = |args: &[&str]| run_successfully(Command::new("docker").args(args));
        let files = TempDir::new().unwrap();
        write(
            &files.path().join("usr/bin/restic"),
            &std::fs::read(tool_path("restic/bin/restic")).unwrap(),
            0o755,
        );
        write(&files.path().join("etc/ssl/certs/ca-certificates.crt"), b"", 0o644);
        let container = docker(&["create", &self.tag]).trim().to_owned();
        for dir in ["usr", "etc"] {
            docker(&["cp", files.path().join(dir).to_str().unwrap(), &format!("{container}:/")]);
        }
        let tag = format!("{}-restic", self.tag);
        docker(&["commit", &container, &tag]);
        docker(&["rm", "--volumes", &container]);
        Image { tag }
    }

    /// Builds an image from installation directories, such as the one that has `bin/redis-server`.
    fn from_dirs(dirs: &[&Path]) -> Self {
        let tag = format!("cachewright-test:{}-{}", std::process::id(), fastrand::u32(..));
        let script = repo_path("tests/servers/containers/build-image.sh");
        run_successfully(Command::new("sh").arg(script).arg(&tag).args(dirs));
        Image { tag }
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        let _ = Command::new("docker").args(["rmi", &self.tag]).output();
    }
}

/// A running copy of a case, with our image. Its ports are random ones on loopback; without any, its network is internal.
struct Project {
    dir: TempDir,
}

impl Project {
    fn start(case: &Path, image: &Image, tls: &Certificates) -> Self {
        let project = Project { dir: TempDir::with_prefix("cachewright-").unwrap() };
        let dir = project.dir.path();
        for (path, bytes) in tree(case) {
            write(&dir.join(path), &bytes, 0o644);
        }
        for (name, path) in [("cert.pem", tls.cert()), ("key.pem", tls.key()), ("ca.pem", tls.ca_cert())] {
            write(&dir.join("tls").join(name), &std::fs::read(path).unwrap(), 0o600);
        }

        // Use our image, and replace each published port with a random one on loopback.
        let text = std::fs::read_to_string(case.join("compose.yaml")).unwrap();
        let text = Regex::new("image: .*").unwrap().replace_all(&text, format!("image: {}", image.tag));
        let text = Regex::new(r#""[0-9.:]+:([0-9]+)""#).unwrap().replace_all(&text, r#""127.0.0.1::$1""#);
        let text = format!("{text}networks:\n  default:\n    internal: {}\n", !text.contains("ports:"));
        std::fs::write(dir.join("compose.yaml"), text).unwrap();
        run_successfully(&mut project.shell(r#""$COMPOSE" up --detach"#));
        project
    }

    fn shell(&self, script: &str) -> Command {
        let mut command = Command::new("bash");
        command.arg("-c").arg(format!("{}\n{script}", include_str!("observe.sh"))).current_dir(&self.dir);
        command.env("COMPOSE", tool_path("compose/bin/docker-compose"));
        command.env("COMPOSE_PROJECT_NAME", self.dir.path().file_name().unwrap().to_ascii_lowercase());
        command
    }

    /// The first output that contains `expected`, or the last one before the timeout.
    fn observe(&self, script: &str, expected: &str) -> String {
        let mut output = String::new();
        try_until(TIMEOUT, || {
            output = String::from_utf8_lossy(&self.shell(script).output().unwrap().stdout).into_owned();
            output.contains(expected).then_some(())
        });
        output
    }
}

impl Drop for Project {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let name = self.dir.path().file_name().unwrap_or_default().to_string_lossy();
            logs::keep_output(&name, &mut self.shell("logs"));
        }
        let _ = self.shell(r#""$COMPOSE" down --volumes --timeout 0"#).output();
    }
}

#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn only_faulty_cases_show_their_symptom_as_root() {
    let symptoms: BTreeMap<String, Symptom> = toml::from_str(include_str!("symptoms.toml")).unwrap();
    let image = Image::with_memcached(Servers::get(Engine::Redis, "7.4"));
    let tls = Certificates::generate();
    std::thread::scope(|scope| {
        // Deal the cases out to the threads in turn.
        for first in 0..PARALLEL_CASES {
            let share = symptoms.iter().skip(first).step_by(PARALLEL_CASES);
            scope.spawn(|| {
                for (name, symptom) in share {
                    symptom.confirm(name, &image, &tls);
                }
            });
        }
    });
}

/// Installs the unit and redis.conf of a case on the first host, with our `binary`, and tries to start the unit.
fn start_unit(hosts: &TestHosts, binary: &Path, case: &Path) {
    let host = &hosts.hosts[0];
    for (name, dir) in [("redis.service", "/etc/systemd/system"), ("redis.conf", "/etc")] {
        let text = std::fs::read_to_string(case.join(name)).unwrap_or_default();
        host.write(
            &format!("{dir}/{name}"),
            &text.replace("/usr/bin/redis-server", binary.to_str().unwrap()),
        );
    }
    host.run("systemctl daemon-reload; systemctl restart redis || true");
}

#[test]
#[ignore = "needs Docker: run scripts/test --faults"]
fn only_faulty_units_fail_under_systemd_as_root() {
    let hosts = TestHosts::start(1);
    let host = &hosts.hosts[0];
    // Only Debian's builds can notify systemd.
    let binary = Servers::get(Engine::Redis, "8.0").binary.canonicalize().unwrap();
    host.run("install -d -o redis /var/lib/redis");
    // The host's locale is missing, which would stop the server before it shows the fault of its unit.
    let settings = "[Service]\nTimeoutStartSec=5\nEnvironment=LC_ALL=C";
    host.write("/etc/systemd/system/redis.service.d/test.conf", settings);
    for (name, symptom) in [
        ("notify-unit-unsupervised", "Result=timeout"),
        ("forking-unit-in-foreground", "Result=timeout"),
        ("simple-unit-in-background", "ActiveState=inactive"),
    ] {
        let case = repo_path("tests/data/cases").join(name);
        start_unit(&hosts, &binary, &case);
        until(name, || host.run("systemctl show redis").contains(symptom));
        start_unit(&hosts, &binary, &case.join("fixed"));
        // Wait until the port is open, and fail if the unit stops before that.
        host.run("bash -c 'until : </dev/tcp/127.0.0.1/6379; do systemctl is-active redis || exit 1; done'");
        host.run("systemctl is-active redis; systemctl stop redis");
    }
}
