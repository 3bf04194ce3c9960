//! Each feature of memcached under `up` and on a host. The tests of Compose and Kubernetes have their columns.

use std::fs;
use std::process::Command;

use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Server, Servers};
use cachewright_test_servers::tls::{Certificates, Terms};
use cachewright_test_servers::tools::{self, tool_path};
use cachewright_test_servers::wait::until;
use cachewright_test_servers::{files, optional};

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

fn port(feature: Feature) -> u16 {
    11_211 + feature as u16
}

fn spec(address: &str, features: &[Feature], keys: &str) -> String {
    let mut text = format!(
        "format = 1\nname = 'site'\nlints.open-memcached = 'allow'\nhosts.h1.address = '{address}'\n"
    );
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
        capture(command.args(args).args(if args[0] == "up" { None } else { Some("--local") }))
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
    local.run_client(&printed, Feature::MemoryFile, "read");
}

/// It needs no root, but its tools come with those of the test hosts.
#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn up_rehearses_sasl_as_root() {
    rehearse(&[Feature::Sasl]);
}

/// Each change of how clients connect must be possible, and have a risk.
#[test]
#[ignore = "needs servers, and is heavy: run scripts/test --faults"]
fn heavy_one_server_gains_and_loses_each_feature() {
    let local = Local { dir: LocalDir::new("site"), has_sasl: false };
    let with = |feature: Feature| {
        let own = format!("memcached.{}", feature.name());
        spec("10.0.0.1", &[feature], "")
            .replace(&own, "memcached.plain")
            .replace(&port(feature).to_string(), "11211")
    };
    succeed(&local.run(&with(Feature::Plain), &["up"]));
    for feature in [Feature::Tls, Feature::AuthFile, Feature::Socket] {
        for spec in [with(feature), with(Feature::Plain)] {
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

#[test]
#[ignore = "needs root and Docker: run scripts/test --faults"]
fn each_feature_works_on_a_host_as_root() {
    let features = [&WITHOUT_SASL[..], &[Feature::Sasl]].concat();
    let hosts = TestHosts::start(1);
    let host = &hosts.hosts[0];
    let certificates = Certificates::generate().issue(Terms::lasting());
    let install_certificate = || {
        host.write("/etc/memcached/cert.pem", &fs::read_to_string(certificates.cert()).unwrap());
        host.write("/etc/memcached/key.pem", &fs::read_to_string(certificates.key()).unwrap());
    };
    install_certificate();
    host.write("/etc/memcached/users", &format!("{USER}:{PASSWORD}"));
    host.write("/etc/sasl2/memcached.conf", "mech_list: plain");
    host.run(&format!(
        "printf {PASSWORD} | saslpasswd2 -p -c -a memcached {USER} && chown memcache /etc/sasldb2"
    ));

    let dir = tempfile::tempdir().unwrap();
    let forwarded = Port::reserve();
    let socket_address = format!("127.0.0.1:{}", forwarded.number());
    let run = |spec: &str, args: &[&str]| {
        files::write(&dir.path().join("cachewright.toml"), spec.as_bytes(), 0o644);
        let mut command = cachewright();
        command.args(args).args(["--cacert", &certificates.ca_cert(), "--sni=127.0.0.1"]);
        if args[0] == "apply" {
            command.arg("--ssh-config").arg(hosts.ssh_config());
        } else {
            command.arg(format!("--via={}:{}={socket_address}", host.address, port(Feature::Socket)));
        }
        capture(command.env(PASSWORD_VARIABLE, PASSWORD).current_dir(&dir))
    };
    let spec = spec(&host.address, &features, &format!("service.program = {:?}", server().binary.display()));
    succeed(&run(&spec, &["apply", "--yes"]));

    let mut ssh = Command::new("ssh");
    ssh.arg("-F").arg(hosts.ssh_config());
    let _tunnel = tools::Background::start(ssh.args([
        "-N",
        "-L",
        &format!("{socket_address}:/run/memcached/memcached.sock"),
        "h1",
    ]));
    until("ssh forwards the socket", || std::net::TcpStream::connect(&socket_address).is_ok());
    let run_client = |feature: Feature, action: &str| {
        let own = format!("{}:{}", host.address, port(feature));
        let address = if feature == Feature::Socket { &socket_address } else { &own };
        feature.run_client(action, address, &certificates.ca_cert(), PASSWORD);
    };
    for feature in &features {
        run_client(*feature, "store");
    }
    expect_drift_and_analyze(&spec, &features, run);

    certificates.renew();
    install_certificate();
    let renewal = run(&spec, &["apply", "--yes"]);
    assert!(succeed(&renewal).contains("load the new certificate"), "{}", renewal.out);
    run_client(Feature::Tls, "read");

    let restarts =
        run(&spec.replace("threads = 2", "threads = 3"), &["apply", "--yes", "--accept=data-loss"]);
    assert!(succeed(&restarts).contains("memoryfile: restart h1 for threads"), "{}", restarts.out);
    run_client(Feature::MemoryFile, "read");
}

#[test]
fn containers_refuse_what_they_cannot_run() {
    let dir = tempfile::tempdir().unwrap();
    for platform in ["compose", "kubernetes"] {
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
