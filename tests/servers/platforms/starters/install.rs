//! Puts a starter or an example on three test hosts.

use std::fmt::Write as _;
use std::path::Path;
use std::process::Command;

use cachewright_test_servers::files::tree;
use cachewright_test_servers::servers::Server;
use cachewright_test_servers::tls::{Certificates, Terms};
use cachewright_test_servers::tools::run_successfully;
use regex::Regex;
use tempfile::TempDir;

use crate::platforms::{PASSWORD, documented_spec};
use crate::support::cli::cachewright;
use crate::support::hosts::{TestHost, TestHosts};

/// What a spec calls a host.
pub(super) type AddressOf = fn(&TestHost) -> String;
const IP_ADDRESS: AddressOf = |host| host.address.clone();

/// Every secret has the value [`PASSWORD`].
pub(super) struct Fleet {
    pub(super) name: String,
    pub(super) server: &'static Server,
    /// The options of a client, if the servers only take TLS.
    pub(super) tls_options: Vec<String>,
    pub(super) certificates: Certificates,
    all: TestHosts,
    spec: String,
    dir: TempDir,
}

impl Fleet {
    /// Starts the hosts, and gives them the files that a spec expects from its user.
    fn new(name: &str, server: &'static Server, spec: &str, address: AddressOf) -> Self {
        let all = TestHosts::with_debian_packages(3);
        let names: Vec<String> = all.hosts.iter().map(|host| format!("IP:{}", host.address)).collect();
        let certificates = Certificates::generate().issue(Terms {
            common_name: "replica",
            names: names.join(",").leak(),
            ..Terms::lasting()
        });
        let read = |path: String| std::fs::read_to_string(path).unwrap();
        let users = format!("observer:{PASSWORD}");
        for host in &all.hosts {
            host.run("systemctl disable --now redis-server redis-sentinel");
            for (paths, text) in [
                (["/etc/tls/cache.pem", "/tls/cert.pem"], read(certificates.cert())),
                (["/etc/tls/cache.key", "/tls/key.pem"], read(certificates.key())),
                (["/etc/tls/ca.pem", "/tls/ca.pem"], read(certificates.ca_cert())),
                (["/etc/memcached/users", "/secrets/memcached-users"], users.clone()),
            ] {
                for path in paths {
                    host.write(path, &text);
                }
            }
        }
        // The third number of an example's address is its zone.
        let spec =
            Regex::new(r"10\.0\.(\d)\.\d+").unwrap().replace_all(spec, |found: &regex::Captures<'_>| {
                address(&all.hosts[found[1].parse::<usize>().unwrap().saturating_sub(1)])
            });
        let spec = spec.into_owned();
        let dir = TempDir::new().unwrap();
        std::fs::write(dir.path().join("cachewright.toml"), &spec).unwrap();
        Fleet { name: name.to_owned(), server, tls_options: Vec::new(), certificates, all, spec, dir }
    }

    /// Deploys a starter with `apply`.
    pub(super) fn from_starter(name: &str, server: &'static Server) -> Self {
        let starter = run_successfully(cachewright().args(["init", name, "-o", "-"]));
        let service =
            format!("${{0}}service = {{ user = 'redis', binary = '{}' }}\n", server.binary.display());
        let tables = Regex::new(r"(?m)^\[(redis|valkey|sentinels)\.\w+\]\n").unwrap();
        let fleet = Fleet::new(name, server, &tables.replace_all(&starter, service), IP_ADDRESS);
        fleet.operate(&["apply"]);
        fleet
    }

    pub(super) fn hosts(&self) -> &[TestHost] {
        &self.all.hosts
    }

    pub(super) fn name_in_spec(&self, host: &TestHost) -> &str {
        let line = self.spec.lines().find(|line| line.contains(&format!("address = \"{}\"", host.address)));
        line.unwrap().split(' ').next().unwrap()
    }

    fn cachewright(&self) -> Command {
        let mut command = cachewright();
        let variables = Regex::new("[A-Z_]+_PASSWORD").unwrap();
        command
            .envs(variables.find_iter(&self.spec).map(|name| (name.as_str(), PASSWORD)))
            .current_dir(&self.dir);
        command
    }

    /// Runs a command that changes the servers over ssh, and returns its output.
    pub(super) fn operate(&self, args: &[&str]) -> String {
        run_successfully(
            self.cachewright().args(args).args(["--yes", "--ssh-config"]).arg(self.all.ssh_config()),
        )
    }

    /// Runs a plain file under a unit like that of a package, which knows nothing of roles.
    fn install_file(&self, path: &Path, text: &str) {
        let [deployment, node, file] = path.iter().map(|part| part.to_str().unwrap()).collect::<Vec<_>>()[..]
        else {
            return;
        };
        let (address, port) = node.split_once('-').unwrap_or((node, "6379"));
        let is_named = |host: &&TestHost| host.address == address || host.dns_name() == address;
        let host = self.hosts().iter().find(is_named).unwrap_or(&self.hosts()[0]);
        let unit = format!("{deployment}-{port}");
        let installed = format!("/var/lib/redis/{unit}.conf");
        let binary = self.server.binary.display();
        let start = match file {
            "sentinel.conf" => format!("{binary} {installed} --sentinel"),
            "memcached.argv" => format!("/bin/sh -c 'exec memcached $$(cat {installed})'"),
            _ => format!("{binary} {installed}"),
        };
        host.write(&installed, &Regex::new(r"\{\{ secrets.*?\}\}").unwrap().replace_all(text, PASSWORD));
        let mut text =
            "[Service]\nUser=redis\nWorkingDirectory=/var/lib/redis\nEnvironment=LC_ALL=C\nRestart=always\n"
                .to_owned();
        write!(text, "ExecStart={start}\n[Install]\nWantedBy=multi-user.target").unwrap();
        host.write(&format!("/etc/systemd/system/{unit}.service"), &text);
        host.run(&format!(
            "install -d -o redis /var/lib/valkey; chown redis {installed}; systemctl enable --now {unit}"
        ));
    }
}

/// Installs these directories of the plain files of an example, and runs the bootstrap.sh of the first.
/// `cache` is in the README's spec, and the others are in `examples/topologies.toml`.
pub(super) fn example_files(dirs: &[&str], server: &'static Server) -> Fleet {
    example_files_at(IP_ADDRESS, dirs, server)
}

pub(super) fn example_files_at(address: AddressOf, dirs: &[&str], server: &'static Server) -> Fleet {
    let spec = if dirs == ["cache"] {
        documented_spec("README.md")
    } else {
        include_str!("../../../../examples/topologies.toml").to_owned()
    };
    let mut fleet = Fleet::new(&format!("example {}", dirs[0]), server, &spec, address);
    run_successfully(fleet.cachewright().args(["render", "-o", "out"]));
    let out = fleet.dir.path().join("out");
    for (path, bytes) in tree(&out).iter().filter(|(path, _)| dirs.iter().any(|dir| path.starts_with(dir))) {
        fleet.install_file(path, std::str::from_utf8(bytes).unwrap());
    }
    let mut options = vec!["--user".to_owned(), "admin".to_owned()];
    if dirs[0] == "catalog" {
        let files = &fleet.certificates;
        fleet.tls_options =
            ["--tls", "--cacert", &files.ca_cert(), "--cert", &files.cert(), "--key", &files.key()]
                .map(str::to_owned)
                .into();
        options.extend(fleet.tls_options.clone());
    }
    let bootstrap = out.join(dirs[0]).join("bootstrap.sh");
    if bootstrap.exists() {
        let mut command = Command::new(bootstrap);
        run_successfully(
            command
                .args(options)
                .env("REDISCLI_AUTH", PASSWORD)
                .env("CACHE_CLI", server.client.as_ref().unwrap()),
        );
    }
    fleet
}

/// Kills these hosts, and boots them again. What they have written stays in the page cache of this machine.
pub(super) fn cut_power(hosts: &[&TestHost]) {
    for host in hosts {
        host.power_off();
    }
    TestHosts::power_on(hosts);
}
