//! Runs each feature of memcached under `up` and on a host. `platforms` has the same tests for Compose and Kubernetes.

use std::fs;
use std::process::Command;

use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tls::{Certificates, Terms};
use cachewright_test_servers::tools::{self, tool_path};
use cachewright_test_servers::wait::until;
use cachewright_test_servers::{files, optional};
use tempfile::TempDir;

use super::{Feature, PASSWORD_VARIABLE, USER, expect_drift_and_analyze};
use crate::support::cli::{Run, cachewright, capture, run_in};
use crate::support::hosts::TestHosts;
use crate::support::local_dir::LocalDir;

const WITHOUT_SASL: [Feature; 6] = [
    Feature::Plain,
    Feature::Tls,
    Feature::AuthFile,
    Feature::Extstore,
    Feature::Socket,
    Feature::MemoryFile,
];
const PASSWORD: &str = "0123456789abcdef";

/// The build that fits the libraries of the test hosts.
fn server() -> &'static Server {
    optional::require("memcached-bookworm");
    Servers::by_engine(Engine::Memcached).next().unwrap()
}

/// Each feature has its own port, so that all servers fit on one host.
fn port(feature: Feature) -> u16 {
    11_211 + feature as u16
}

/// A spec with one deployment for each feature, all on one host. `keys` are added to each deployment.
fn spec(address: &str, features: &[Feature], keys: &str) -> String {
    let mut text = format!("format = 1\nname = 'site'\nhosts.h1.address = '{address}'\n");
    for feature in features {
        text += &feature
            .deployment(&format!("hosts = ['h1']\nport = {}\n{keys}", port(*feature)), "/etc/memcached");
    }
    text
}

#[track_caller]
fn succeed(run: &Run) -> &str {
    assert_eq!(run.code, Some(0), "{}", run.combined_output());
    &run.out
}

/// Servers that `up` runs on this machine.
struct Local {
    dir: LocalDir,
    has_sasl: bool,
}

impl Local {
    fn run(&self, spec: &str, args: &[&str]) -> Run {
        fs::write(self.dir.path().join("cachewright.toml"), spec).unwrap();
        let mut command = self.dir.cachewright(server());
        if self.has_sasl {
            let plugins = format!("sasl/root/usr/lib/{}-linux-gnu/sasl2", std::env::consts::ARCH);
            command.env("PATH", format!("{}:/usr/bin:/bin", tool_path("sasl/bin").display()));
            command.env("SASL_PATH", tool_path(&plugins));
        }
        command.args(args);
        if args[0] != "up" {
            command.arg("--local");
        }
        capture(&mut command)
    }

    /// `printed` is the output of `up`.
    #[track_caller]
    fn run_client(&self, printed: &str, feature: Feature, action: &str) {
        let start = format!("{}: ", feature.name());
        let address = printed.lines().rev().find_map(|line| line.strip_prefix(&start)).unwrap();
        let fleet = self.dir.path().join("site");
        let password = fs::read_to_string(fleet.join("secrets").join(PASSWORD_VARIABLE)).unwrap();
        feature.run_client(action, address, fleet.join("tls/ca.pem").to_str().unwrap(), &password);
    }
}

/// Starts a server for each feature with `up`, stores an item in each, and checks `drift` and `analyze`. Also returns the
/// output of `up`.
fn rehearse(features: &[Feature]) -> (Local, String) {
    let local = Local { dir: LocalDir::new("site"), has_sasl: features.contains(&Feature::Sasl) };
    let spec = spec("10.0.0.1", features, "");
    let printed = succeed(&local.run(&spec, &["up"])).to_owned();
    assert!(!printed.contains("runs without"), "{printed}");
    for feature in features {
        local.run_client(&printed, *feature, "store");
    }
    expect_drift_and_analyze(&spec, features, |spec, args| local.run(spec, args));
    (local, printed)
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn each_feature_works_under_up() {
    let (local, printed) = rehearse(&WITHOUT_SASL);
    let edited = spec("10.0.0.1", &WITHOUT_SASL, "").replace("threads = 2", "threads = 3");
    succeed(&local.run(&edited, &["apply", "--yes", "--accept=data-loss"]));
    // With `memory-file`, the item survives the restart.
    local.run_client(&printed, Feature::MemoryFile, "read");
}

/// This test needs no root itself, but the SASL tools are only downloaded together with those of the test hosts.
#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn up_rehearses_sasl_as_root() {
    rehearse(&[Feature::Sasl]);
}

/// A spec whose deployment has the same name and port for any feature, so that two such specs describe the same server.
fn one_server_with(feature: Feature) -> String {
    spec("10.0.0.1", &[feature], "")
        .replace(&format!("memcached.{}", feature.name()), "memcached.plain")
        .replace(&port(feature).to_string(), "11211")
}

/// Each change of how clients connect must be possible, but only after its risk is accepted.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_one_server_gains_and_loses_each_feature() {
    let local = Local { dir: LocalDir::new("site"), has_sasl: false };
    succeed(&local.run(&one_server_with(Feature::Plain), &["up"]));
    for feature in [Feature::Tls, Feature::AuthFile, Feature::Socket] {
        for spec in [one_server_with(feature), one_server_with(Feature::Plain)] {
            let refused = local.run(&spec, &["apply", "--yes"]);
            assert!(
                refused.err.contains("risks that you have not accepted"),
                "{}",
                refused.combined_output()
            );
            succeed(&local.run(&spec, &["apply", "--yes", "--accept=exposure,lockout,unchecked"]));
            succeed(&local.run(&spec, &["drift"]));
        }
    }
}

/// Servers that `apply` runs on a test host.
struct OnHost {
    hosts: TestHosts,
    certificates: Certificates,
    dir: TempDir,
    /// The local end of the ssh tunnel to the server that only has a Unix socket.
    tunnel_port: Port,
}

impl OnHost {
    /// Starts a host with the certificate, the auth file and the SASL user that the features need.
    fn prepare() -> Self {
        let site = OnHost {
            hosts: TestHosts::start(1),
            certificates: Certificates::generate().issue(Terms::lasting()),
            dir: tempfile::tempdir().unwrap(),
            tunnel_port: Port::reserve(),
        };
        site.install_certificate();
        let host = &site.hosts.hosts[0];
        host.write("/etc/memcached/users", &format!("{USER}:{PASSWORD}"));
        host.write("/etc/sasl2/memcached.conf", "mech_list: plain");
        host.run(&format!(
            "printf {PASSWORD} | saslpasswd2 -p -c -a memcached {USER} && chown memcache /etc/sasldb2"
        ));
        site
    }

    fn install_certificate(&self) {
        let host = &self.hosts.hosts[0];
        host.write("/etc/memcached/cert.pem", &fs::read_to_string(self.certificates.cert()).unwrap());
        host.write("/etc/memcached/key.pem", &fs::read_to_string(self.certificates.key()).unwrap());
    }

    /// `HOST:PORT` of the server with this feature, as in the spec.
    fn address(&self, feature: Feature) -> String {
        format!("{}:{}", self.hosts.hosts[0].address, port(feature))
    }

    fn tunnel_address(&self) -> String {
        format!("127.0.0.1:{}", self.tunnel_port.number())
    }

    fn open_tunnel(&self) -> tools::Background {
        let address = self.tunnel_address();
        let mut ssh = Command::new("ssh");
        ssh.arg("-F").arg(self.hosts.ssh_config());
        ssh.args(["-N", "-L", &format!("{address}:/run/memcached/memcached.sock"), "h1"]);
        let tunnel = tools::Background::start(&mut ssh);
        until("ssh forwards the socket", || std::net::TcpStream::connect(&address).is_ok());
        tunnel
    }

    fn run(&self, spec: &str, args: &[&str]) -> Run {
        files::write(&self.dir.path().join("cachewright.toml"), spec.as_bytes(), 0o644);
        let mut command = cachewright();
        command.args(args).args(["--cacert", &self.certificates.ca_cert(), "--sni=127.0.0.1"]);
        // `apply` uses ssh itself. The other commands need the test's tunnel to reach the Unix socket.
        if args[0] == "apply" {
            command.arg("--ssh-config").arg(self.hosts.ssh_config());
        } else {
            command.arg(format!("--via={}={}", self.address(Feature::Socket), self.tunnel_address()));
        }
        capture(command.env(PASSWORD_VARIABLE, PASSWORD).current_dir(&self.dir))
    }

    #[track_caller]
    fn run_client(&self, feature: Feature, action: &str) {
        let address = if feature == Feature::Socket { self.tunnel_address() } else { self.address(feature) };
        feature.run_client(action, &address, &self.certificates.ca_cert(), PASSWORD);
    }
}

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn each_feature_works_on_a_host_as_root() {
    let features = [&WITHOUT_SASL[..], &[Feature::Sasl]].concat();
    let site = OnHost::prepare();
    let program = format!("service.binary = {:?}", server().binary.display());
    let spec = spec(&site.hosts.hosts[0].address, &features, &program);
    succeed(&site.run(&spec, &["apply", "--yes"]));

    let _tunnel = site.open_tunnel();
    for feature in &features {
        site.run_client(*feature, "store");
    }
    expect_drift_and_analyze(&spec, &features, |spec, args| site.run(spec, args));

    // A renewed certificate is loaded without a restart, so the item is still there.
    site.certificates.renew();
    site.install_certificate();
    let renewal = site.run(&spec, &["apply", "--yes"]);
    assert!(succeed(&renewal).contains("load the new certificate"), "{}", renewal.out);
    site.run_client(Feature::Tls, "read");

    // So does a reload of the unit, but not with the key of another certificate.
    let host = &site.hosts.hosts[0];
    let reload = "systemctl reload 'memcached-tls-*.service' >/dev/null 2>&1 && echo loaded || echo refused";
    site.certificates.renew();
    host.write("/etc/memcached/cert.pem", &fs::read_to_string(site.certificates.cert()).unwrap());
    assert_eq!(host.run(reload).trim(), "refused");
    site.run_client(Feature::Tls, "read");
    let expect_refusal = || {
        let drift = site.run(&spec, &["drift"]);
        assert!(drift.code == Some(1) && drift.out.contains("the renewed TLS files"), "{}", drift.out);
    };
    expect_refusal();
    site.install_certificate();
    assert_eq!(host.run(reload).trim(), "loaded");
    succeed(&site.run(&spec, &["drift"]));
    site.run_client(Feature::Tls, "read");

    // A restart does not load refused files either.
    let expired = Some(time::OffsetDateTime::now_utc() - time::Duration::days(1));
    site.certificates.renew_with(Terms { valid_until: expired, ..Terms::default() });
    site.install_certificate();
    site.certificates.renew();
    assert_eq!(host.run(reload).trim(), "refused");
    let restart = "systemctl restart 'memcached-tls-*.service'";
    host.run(restart);
    until("memcached listens", || std::net::TcpStream::connect(site.address(Feature::Tls)).is_ok());
    site.run_client(Feature::Tls, "store");
    expect_refusal();
    site.install_certificate();
    assert_eq!(host.run(reload).trim(), "loaded");
    host.run(restart);
    until("no drift", || site.run(&spec, &["drift"]).code == Some(0));

    // With `memory-file`, the item survives a restart.
    let restarts =
        site.run(&spec.replace("threads = 2", "threads = 3"), &["apply", "--yes", "--accept=data-loss"]);
    assert!(succeed(&restarts).contains("memoryfile: restart h1 for threads"), "{}", restarts.out);
    site.run_client(Feature::MemoryFile, "read");
}

#[test]
fn containers_refuse_what_they_cannot_run() {
    let dir = tempfile::tempdir().unwrap();
    for platform in ["compose", "kubernetes"] {
        // Extstore works in containers, but not with its file in this directory.
        let elsewhere = Feature::Extstore.deployment("", "").replace("/var/tmp", "/data");
        let refused =
            [Feature::Sasl, Feature::Socket, Feature::MemoryFile].map(|feature| feature.deployment("", ""));
        for deployment in refused.into_iter().chain([elsewhere]) {
            let spec = format!("format = 1\nname = 'site'\nplatform = '{platform}'\n{deployment}");
            fs::write(dir.path().join("cachewright.toml"), &spec).unwrap();
            let run = run_in(dir.path(), &["check"]);
            assert!(run.combined_output().contains("error[unsupported-on-platform]"), "{spec}");
        }
    }
}
