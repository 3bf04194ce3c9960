//! Runs `cachewright apply` on one deployment, `cache`: on this machine as after `up`, or on test hosts.
//!
//! A [`Spec`] has the options from which the TOML is generated. A [`Site`] is such a spec with its running servers:
//! it runs commands on them, queries them and injects faults. Test hosts are containers with systemd and sshd.
//!
//! A node is named after its host, such as `h1`, or `h1-7000` in a cluster. A group is a deployment's name in
//! reports: `cache` for the servers, or [`SENTINELS`].

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::servers::Server;
use cachewright_test_servers::tls::{Certificates, Terms};
use cachewright_test_servers::tools::run_successfully;
use cachewright_test_servers::wait::{self, until};
use redis::{ClientTlsConfig, Connection, FromRedisValue, TlsCertificates};
use serde_json::Value;

use super::cli::{BINARY, MOST_VERBOSE, Run, capture};
use super::hosts::{TestHost, TestHosts};
use super::local_dir::LocalDir;
use super::writer::{Access, Load, Route, Writer};

/// The group of the sentinels. That of the servers is `cache`.
pub(crate) const SENTINELS: &str = "sentinels-main";
/// What a sentinel logs when it starts to replace a primary that has timed out.
pub(crate) const SENTINEL_ELECTED: &str = "+elected-leader";
/// A node's second port, for TLS, is this far above its plain port.
const TLS_PORT_OFFSET: u16 = 1000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Topology {
    Standalone,
    Replicated,
    Sentinel,
    Cluster,
}

/// The ports of servers and sentinels that have TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TlsPorts {
    /// Their only port uses TLS.
    Same,
    /// A second port uses TLS, but only for clients.
    BothForClients,
    /// Their peers use the second port too.
    Both,
    /// The plain port is closed.
    OnlySecond,
}

/// The spec of a [`Site`]. Hosts are numbers from 1, and are named `h1`, `h2` and so on.
#[derive(Debug, Clone)]
#[expect(clippy::struct_excessive_bools, reason = "independent options")]
pub(crate) struct Spec {
    pub(crate) server: &'static Server,
    pub(crate) topology: Topology,
    /// The initial primary comes first.
    pub(crate) hosts: Vec<usize>,
    pub(crate) sentinels: Vec<usize>,
    /// Sentinel's `down-after-milliseconds`.
    pub(crate) down_after: u32,
    /// More keys of the inline `sentinel` table, each after a comma.
    pub(crate) sentinel_options: &'static str,
    /// More keys of the set of sentinels.
    pub(crate) sentinel_keys: &'static str,
    pub(crate) shards: usize,
    /// The number of replicas of each shard of a cluster.
    pub(crate) replicas: usize,
    /// Whether the servers write an append-only file and snapshots.
    pub(crate) persists: bool,
    /// Without it, the compiler chooses.
    pub(crate) states_persistence: bool,
    pub(crate) tls: Option<TlsPorts>,
    /// Whether the TLS key on the test hosts has a password.
    pub(crate) encrypts_key: bool,
    /// Whether the spec has the names of the test hosts instead of their IP addresses. Their certificate then has
    /// only those names.
    pub(crate) uses_host_names: bool,
    /// Settings, with their values in TOML.
    pub(crate) config: BTreeMap<&'static str, String>,
    /// The files of its modules. Only for a site on this machine.
    pub(crate) modules: Vec<PathBuf>,
    /// Whether the user and the data directory are the defaults of its engine.
    pub(crate) has_package_defaults: bool,
    /// More keys of the deployment.
    pub(crate) extra: String,
    /// The number at the end of the names of the secrets, as in `ADMIN_1`. Changing it rotates all passwords except
    /// that of `app`.
    pub(crate) secrets: usize,
}

impl Spec {
    pub(crate) fn new(server: &'static Server, topology: Topology) -> Self {
        let config = [
            ("maxmemory", "\"32mb\""),
            ("maxmemory-policy", "\"noeviction\""),
            ("repl-diskless-sync-delay", "0"),
        ];
        Spec {
            server,
            topology,
            hosts: if topology == Topology::Standalone { vec![1] } else { vec![1, 2, 3] },
            sentinels: vec![1, 2, 3],
            down_after: 15_000,
            sentinel_options: "",
            sentinel_keys: "",
            shards: 3,
            replicas: 1,
            persists: false,
            states_persistence: true,
            tls: None,
            encrypts_key: false,
            uses_host_names: true,
            config: config.into_iter().map(|(name, value)| (name, value.to_owned())).collect(),
            modules: Vec::new(),
            has_package_defaults: false,
            extra: String::new(),
            secrets: 1,
        }
    }

    /// A Sentinel set for a test that waits for a failover. With a shorter `down_after`, a busy machine would cause
    /// one. After a split vote, the sentinels wait twice their `failover-timeout`, which is six minutes by default.
    pub(crate) fn with_quick_failover(server: &'static Server) -> Self {
        Spec {
            down_after: 5000,
            sentinel_options: ", failover-timeout = 10000",
            ..Spec::new(server, Topology::Sentinel)
        }
    }

    pub(crate) fn set(&mut self, name: &'static str, value: impl std::fmt::Display) {
        self.config.insert(name, value.to_string());
    }

    /// How far the port that clients use is above the `port` of a node.
    fn client_port_offset(&self) -> u16 {
        if matches!(self.tls, None | Some(TlsPorts::Same)) { 0 } else { TLS_PORT_OFFSET }
    }

    /// The `tls` key for a deployment with this `port`. Empty without TLS.
    fn tls_table(&self, port: u16) -> String {
        let Some(ports) = self.tls else { return String::new() };
        let second = format!(", port = {}", port + TLS_PORT_OFFSET);
        let keys = match ports {
            TlsPorts::Same => String::new(),
            TlsPorts::BothForClients if self.topology == Topology::Cluster => {
                second + ", replication = false, cluster-bus = false"
            }
            TlsPorts::BothForClients => second + ", replication = false",
            TlsPorts::Both => second,
            TlsPorts::OnlySecond => second + ", plain-port = false",
        };
        let password = if self.encrypts_key { ", key-file-password.env = \"KEY\"" } else { "" };
        let name = if self.uses_host_names { "" } else { ", server-name = \"127.0.0.1\"" };
        format!(
            "tls = {{ cert-file = \"/etc/tls/cert.pem\", key-file = \"/etc/tls/key.pem\", \
             ca-cert-file = \"/etc/tls/ca.pem\"{name}{keys}{password} }}"
        )
    }

    /// The spec as TOML. `address` gives the address of a host by its number.
    fn text(&self, address: impl Fn(usize) -> String) -> String {
        let engine = self.server.engine.name();
        let hosts: String = self
            .all_hosts()
            .iter()
            .map(|host| format!("h{host}.address = \"{}\"\n", address(*host)))
            .collect();
        let sentinels = self.sentinels_table();
        let topology = self.topology_keys();
        let service = self.version_and_service_keys();
        let tls = self.tls_table(if self.topology == Topology::Cluster { 7000 } else { 6379 });
        let paths = self.data_dir_and_modules_keys();
        let admin_password = self.secret("ADMIN");
        let extra = &self.extra;
        let has_remote_bus =
            self.topology == Topology::Cluster && !address(self.hosts[0]).starts_with("127.");
        let lints = if has_remote_bus { "lints.open-cluster-bus = \"allow\"\n" } else { "" };
        let persistence = self.persistence_settings();
        let config: String = self.config.iter().map(|(name, value)| format!("{name} = {value}\n")).collect();
        format!(
            "format = 1\nname = \"site\"\n[hosts]\n{hosts}{sentinels}\n[{engine}.cache]\n{topology}\n{service}\n{tls}\n\
             {paths}{lints}survives = \"nothing\"\n\
             users.admin = {{ password = [{admin_password}], rules = \"~* +@all\" }}\n\
             users.app = {{ password = [{{ env = \"APP\" }}], rules = \"~* +@all -@admin\" }}\n{extra}\n\
             [{engine}.cache.config]\n{persistence}\n{config}"
        )
    }

    /// The hosts of servers and sentinels, sorted, each once.
    fn all_hosts(&self) -> BTreeSet<usize> {
        let mut hosts: BTreeSet<usize> = self.hosts.iter().copied().collect();
        if self.topology == Topology::Sentinel {
            hosts.extend(&self.sentinels);
        }
        hosts
    }

    /// A reference to a secret that [`Self::secrets`] rotates, such as `{ env = "ADMIN_1" }`.
    fn secret(&self, name: &str) -> String {
        format!("{{ env = \"{name}_{}\" }}", self.secrets)
    }

    /// The keys that servers and sentinels share.
    fn version_and_service_keys(&self) -> String {
        let user = if self.has_package_defaults { self.server.engine.name() } else { "redis" };
        format!(
            "version = \"{}\"\nservice = {{ user = \"{user}\", binary = {:?} }}",
            self.server.version,
            self.server.binary.display(),
        )
    }

    /// Empty unless the topology is Sentinel.
    fn sentinels_table(&self) -> String {
        if self.topology != Topology::Sentinel {
            return String::new();
        }
        format!(
            "[sentinels.main]\nengine = \"{}\"\nhosts = {}\nauth = {{ user = \"sentinel\", password = {} }}\n{}\n{}\n{}",
            self.server.engine.name(),
            host_list(&self.sentinels),
            self.secret("SENTINEL"),
            self.version_and_service_keys(),
            self.tls_table(26379),
            self.sentinel_keys
        )
    }

    /// The keys that say which nodes there are, and how they replicate.
    fn topology_keys(&self) -> String {
        // A test that sets `masteruser` itself does not get the spec's `replication` key, which would set it too.
        let login = if self.config.contains_key("masteruser") {
            String::new()
        } else {
            format!("replication = {{ user = \"replica\", password = {} }}", self.secret("REPLICA"))
        };
        let hosts = host_list(&self.hosts);
        let roles = format!(
            "initial-primary = \"h{}\"\nreplicas = {}\n{login}",
            self.hosts[0],
            host_list(&self.hosts[1..])
        );
        match self.topology {
            Topology::Standalone => format!("topology = \"standalone\"\nhosts = {hosts}"),
            Topology::Replicated => format!("topology = \"replicated\"\n{roles}"),
            Topology::Cluster => format!(
                "topology = \"cluster\"\nport = 7000\nhosts = {hosts}\nshards = {}\nreplicas = {}\n{login}",
                self.shards, self.replicas
            ),
            Topology::Sentinel => format!(
                "topology = \"sentinel\"\nsentinel = {{ set = \"main\", quorum = {}, down-after-milliseconds = {}{} }}\n{roles}",
                self.sentinels.len().min(2),
                self.down_after,
                self.sentinel_options
            ),
        }
    }

    fn data_dir_and_modules_keys(&self) -> String {
        let data_dir = if self.has_package_defaults {
            String::new()
        } else {
            "data-dir = \"/var/lib/cache\"\n".to_owned()
        };
        if self.modules.is_empty() {
            return data_dir;
        }
        let tables: Vec<String> =
            self.modules.iter().map(|path| format!("{{ path = {:?} }}", path.display())).collect();
        format!("{data_dir}modules = [{}]\n", tables.join(", "))
    }

    /// Empty if the test sets `save` itself.
    fn persistence_settings(&self) -> &'static str {
        if self.config.contains_key("save") || !self.states_persistence {
            ""
        } else if self.persists {
            "appendonly = true\nsave = [\"3600 1\"]"
        } else {
            "save = []"
        }
    }
}

/// The names of these hosts as a TOML array, such as `["h1", "h2"]`.
fn host_list(hosts: &[usize]) -> String {
    let names: Vec<String> = hosts.iter().map(|host| format!("h{host}")).collect();
    format!("{names:?}")
}

/// A spec and the place where it is deployed. Tests edit `spec`, and each command writes it to `site.toml` again.
pub(crate) struct Site {
    pub(crate) spec: Spec,
    /// `None` for a site on this machine.
    pub(crate) hosts: Option<TestHosts>,
    /// The binary that runs the commands.
    pub(crate) program: PathBuf,
    /// Whether this machine cannot resolve the names of the hosts.
    is_behind_ssh: bool,
    dir: LocalDir,
    certificates: Option<Certificates>,
    /// Caches the JSON reports of `drift` that [`Self::addresses`] reads, by the result of [`Self::ports`].
    reports: RefCell<BTreeMap<Vec<(usize, u16)>, Value>>,
}

impl Site {
    /// Deploys the spec on this machine.
    pub(crate) fn local(spec: Spec) -> Self {
        let site = Site::new(spec, None);
        site.succeed(&["up"]);
        site
    }

    /// Deploys nothing yet.
    pub(crate) fn on_hosts(spec: Spec, count: usize) -> Self {
        let mut site = Site::new(spec, Some(TestHosts::start(count)));
        if site.spec.tls.is_some() {
            site.renew_certificates();
        }
        site
    }

    /// Deploys the spec on three hosts that have Debian's packages, in place of the servers that those start.
    pub(crate) fn on_debian(spec: Spec) -> Self {
        let site = Site::new(spec, Some(TestHosts::with_debian_packages(3)));
        site.apply("takeover,unchecked");
        // Few sets still have their first primary.
        if site.spec.topology == Topology::Sentinel {
            site.succeed(&["failover", "cache", "--yes"]);
        }
        site
    }

    /// Deploys nothing yet. Without hosts, commands work on this machine.
    pub(crate) fn new(mut spec: Spec, hosts: Option<TestHosts>) -> Self {
        let dir = LocalDir::new("site");
        spec.uses_host_names &= hosts.is_some();
        Site {
            spec,
            hosts,
            program: BINARY.into(),
            is_behind_ssh: false,
            reports: RefCell::default(),
            dir,
            certificates: None,
        }
    }

    /// Gives the hosts a new certificate from the same authority.
    pub(crate) fn renew_certificates(&mut self) {
        let certificates = self.certificates.get_or_insert_with(Certificates::generate);
        let mut terms = Terms::default();
        if self.spec.uses_host_names {
            terms.names = "DNS:*.cache.test";
        }
        certificates.renew_with(terms);
        let key = if self.spec.encrypts_key {
            certificates.encrypted_key(&password_on_hosts("KEY"))
        } else {
            certificates.key()
        };
        for host in &self.hosts.as_ref().unwrap().hosts {
            for (name, path) in
                [("cert", certificates.cert()), ("key", key.clone()), ("ca", certificates.ca_cert())]
            {
                host.write(&format!("/etc/tls/{name}.pem"), &std::fs::read_to_string(path).unwrap());
            }
        }
    }

    /// From now on, this machine only reaches the servers through ssh.
    pub(crate) fn hide_names(&mut self) {
        self.hosts.as_ref().unwrap().hide_names();
        self.is_behind_ssh = true;
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    /// The `cachewright` command without arguments, in the directory of the spec and with its secrets.
    fn binary(&self) -> Command {
        let mut command = self.dir.command(&self.program, self.spec.server);
        command.env("CACHEWRIGHT_MODULES", std::env::join_paths(&self.spec.modules).unwrap());
        let rotated = ["ADMIN", "REPLICA", "SENTINEL"].map(|name| format!("{name}_{}", self.spec.secrets));
        for name in
            rotated.iter().map(String::as_str).chain(["APP", "CLIENT", "KEY", "BACKUP", "BACKUP_USER"])
        {
            command.env(name, password_on_hosts(name));
        }
        let mut path = repo_path(".tools/haproxy/bin").into_os_string();
        path.extend([":".into(), path_with_restic()]);
        command.env("PATH", path);
        command
    }

    /// Runs a line that starts with `cachewright` in a shell, as if it was pasted.
    pub(crate) fn paste(&self, line: &str) -> Run {
        assert!(
            self.hosts.is_some() || line.contains(" --local"),
            "it would connect to the spec's hosts: {line}"
        );
        let binary = self.binary();
        let mut shell = Command::new("sh");
        shell
            .args(["-c", &format!("umask 027; cachewright() {{ \"$0\" \"$@\"; }}; {line}")])
            .arg(&self.program);
        for (name, value) in binary.get_envs() {
            match value {
                Some(value) => shell.env(name, value),
                None => shell.env_remove(name),
            };
        }
        capture(shell.current_dir(self.dir.path()))
    }

    /// Writes the spec, and returns the command for it. The first argument is the subcommand. Subcommands that
    /// connect to servers also get the options with which they reach this site.
    pub(crate) fn command(&self, args: &[&str]) -> Command {
        // `Self::pin` writes this file.
        let layers = if self.path("pins.toml").exists() { "extends = [\"pins.toml\"]\n" } else { "" };
        let text = self.spec.text(|host| self.declared_address(host));
        std::fs::write(self.path("site.toml"), layers.to_owned() + &text).unwrap();

        let subcommand = args[0];
        let mut command = self.binary();
        command.args([subcommand, "site.toml"]).args(&args[1..]);
        match (&self.hosts, subcommand) {
            (None, "plan" | "apply" | "failover" | "drift" | "analyze" | "restore") => {
                command.arg("--local");
            }
            (Some(hosts), "plan" | "apply" | "failover" | "restore") if !args.contains(&"--no-ssh") => {
                command.arg("--ssh-config").arg(hosts.ssh_config());
            }
            (Some(hosts), "drift" | "analyze") => self.add_drift_options(&mut command, hosts),
            _ => {}
        }
        command
    }

    /// The address that the spec gives to the host with this number.
    fn declared_address(&self, host: usize) -> String {
        match &self.hosts {
            Some(test_hosts) if self.spec.uses_host_names => test_hosts.hosts[host - 1].dns_name(),
            Some(test_hosts) => test_hosts.hosts[host - 1].address.clone(),
            // `up` and `--local` replace these addresses with local ones.
            None => format!("10.0.0.{host}"),
        }
    }

    /// Adds the login, addresses and certificates with which `drift` reaches the servers on test hosts.
    fn add_drift_options(&self, command: &mut Command, test_hosts: &TestHosts) {
        command.args(["--user", "admin"]);
        if self.is_behind_ssh {
            command.args(["--via=ssh", "--ssh-config"]).arg(test_hosts.ssh_config());
        }
        if let Some(files) = &self.certificates {
            command.args(["--cacert", &files.ca_cert(), "--cert", &files.cert(), "--key", &files.key()]);
        }
    }

    /// The host of each node, and the port of its clients. The nodes of a cluster are dealt out to the hosts in turn,
    /// with ports from 7000 on each host.
    fn ports(&self) -> Vec<(usize, u16)> {
        let Spec { topology, hosts, sentinels, shards, .. } = &self.spec;
        let declared: Vec<(usize, u16)> = match topology {
            Topology::Cluster => (0..(1 + self.spec.replicas) * shards)
                .map(|index| (hosts[index % hosts.len()], 7000 + u16::try_from(index / hosts.len()).unwrap()))
                .collect(),
            Topology::Sentinel => hosts
                .iter()
                .map(|host| (*host, 6379))
                .chain(sentinels.iter().map(|host| (*host, 26379)))
                .collect(),
            _ => hosts.iter().map(|host| (*host, 6379)).collect(),
        };
        declared.into_iter().map(|(host, port)| (host, port + self.spec.client_port_offset())).collect()
    }

    /// Runs a command with all logging. Checks that it prints no password, and that each command it suggests names
    /// the spec.
    pub(crate) fn run(&self, args: &[&str]) -> Run {
        let run = capture(self.command(args).arg(MOST_VERBOSE));
        let printed = run.output_and_log();
        let local_files = std::fs::read_dir(self.path("site/secrets")).into_iter().flatten();
        let mut passwords: Vec<_> =
            local_files.flat_map(|file| std::fs::read_to_string(file?.path())).collect();
        // The files have the passwords that `up` has generated. Those of `password_on_hosts` all start like this.
        passwords.push("password-of-".to_owned());
        assert!(!passwords.iter().any(|password| printed.contains(password)), "{args:?}:\n{printed}");

        // A suggested command must name the spec. Otherwise, pasting it would work on other servers.
        let output = run.combined_output();
        for subcommand in ["apply", "down", "drift", "failover", "place", "plan", "up"] {
            for arguments in output.split(&format!("cachewright {subcommand}")).skip(1) {
                let names_spec = arguments.starts_with(" site.toml") || arguments.starts_with(" SPEC");
                assert!(names_spec, "{args:?}:\n{output}");
            }
        }
        run
    }

    #[track_caller]
    pub(crate) fn succeed(&self, args: &[&str]) -> String {
        let run = self.run(args);
        assert_eq!(run.code, Some(0), "{} {args:?}:\n{}", self.spec.server, run.combined_output());
        print!("{}", run.out);
        run.out
    }

    /// Applies the spec, and accepts these comma-separated risks. Afterwards there must be no drift, and nothing left to do.
    #[track_caller]
    pub(crate) fn apply(&self, risks: &str) -> String {
        let accept = format!("--accept={risks}");
        let mut args = vec!["apply", "--yes"];
        if !risks.is_empty() {
            args.push(&accept);
        }
        let printed = self.succeed(&args);
        self.succeed(&["drift"]);
        assert_eq!(self.succeed(&["apply"]), "nothing to do\n", "after:\n{printed}");
        printed
    }

    /// The addresses of the nodes of `cache` or `sentinels-main`, by name.
    pub(crate) fn addresses(&self, group: &str) -> BTreeMap<String, String> {
        let mut reports = self.reports.borrow_mut();
        // Only the addresses are needed, and the report also has those of nodes that time out.
        let report: &Value = reports.entry(self.ports()).or_insert_with(|| {
            let run = self.run(&["drift", "--format=json", "--timeout=100ms"]);
            serde_json::from_str(&run.out).unwrap()
        });
        let text = |value: &Value| value.as_str().unwrap().to_owned();
        let nodes = report["nodes"].as_array().unwrap().iter().filter(|node| node["deployment"] == group);
        nodes.map(|node| (text(&node["node"]), text(&node["address"]))).collect()
    }

    /// How a client connects as `user`, whose password is the secret with the name `secret`.
    pub(crate) fn access(&self, user: &str, secret: &str) -> Access {
        let tls = self.spec.tls.is_some().then(|| self.client_certificates());
        let password = match self.hosts {
            Some(_) => password_on_hosts(secret),
            None => std::fs::read_to_string(self.path("site/secrets").join(secret)).unwrap(),
        };
        Access { user: user.to_owned(), password, tls, names: Arc::default() }
    }

    /// The certificates of the test hosts, or else those that `up` has created.
    fn client_certificates(&self) -> TlsCertificates {
        let paths = match &self.certificates {
            Some(files) => [files.ca_cert(), files.cert(), files.key()].map(PathBuf::from),
            None => ["ca.pem", "server.pem", "server.key"].map(|name| self.path("site/tls").join(name)),
        };
        let [root_cert, client_cert, client_key] = paths.map(|path| std::fs::read(path).unwrap());
        TlsCertificates {
            client_tls: Some(ClientTlsConfig { client_cert, client_key }),
            root_cert: Some(root_cert),
        }
    }

    pub(crate) fn app(&self) -> Access {
        self.access("app", "APP")
    }

    fn admin(&self) -> Access {
        self.access("admin", &format!("ADMIN_{}", self.spec.secrets))
    }

    /// A connection to a node of `cache`, as `admin`. Its timeout is short, because the node may be frozen.
    pub(crate) fn try_connect(&self, node: &str) -> redis::RedisResult<Connection> {
        self.admin().connect(&self.addresses("cache")[node], true)
    }

    /// Like [`Self::try_connect`], for a node that must respond, however busy the machine is.
    #[track_caller]
    pub(crate) fn connect(&self, node: &str) -> Connection {
        self.admin().connect_within(wait::TIMEOUT, &self.addresses("cache")[node], true).unwrap()
    }

    /// A connection to a sentinel. It does not log in, because the sentinels have no password of their own.
    pub(crate) fn connect_sentinel(&self, node: &str) -> redis::RedisResult<Connection> {
        self.app().connect(&self.addresses(SENTINELS)[node], false)
    }

    /// Keeps the nodes and slots of a cluster where they are, as far as its spec allows.
    pub(crate) fn pin(&self) {
        self.succeed(&["place", "-o", "pins.toml"]);
    }

    /// Sends a command to a node of `cache`, as `admin`. `line` is split at spaces.
    #[track_caller]
    pub(crate) fn query<T: FromRedisValue>(&self, node: &str, line: &str) -> T {
        redis::Cmd::new().arg(line.split(' ').collect::<Vec<_>>()).query(&mut self.connect(node)).unwrap()
    }

    /// A field of `INFO`.
    pub(crate) fn info(&self, node: &str, field: &str) -> String {
        self.query::<redis::InfoDict>(node, "INFO").get(field).unwrap()
    }

    /// The content of the `log` or `pid` file of a node on this machine.
    pub(crate) fn unit_file(&self, node: &str, extension: &str) -> String {
        std::fs::read_to_string(self.unit_path("cache", node, extension)).unwrap()
    }

    /// Runs the `start.sh` of a stopped node on this machine, as its unit would before a start.
    pub(crate) fn prepare_start(&self, node: &str) -> Run {
        capture(&mut Command::new(self.start_script(node)))
    }

    /// The installed `start.sh` of a node on this machine.
    pub(crate) fn start_script(&self, node: &str) -> PathBuf {
        self.unit_setting("cache", node, "ExecStartPre=").into()
    }

    /// The rest of the first line with this prefix in the unit of a node on this machine.
    pub(crate) fn unit_setting(&self, group: &str, node: &str, prefix: &str) -> String {
        // The unit is next to its `pid` file, without that extension.
        let unit = std::fs::read_to_string(self.unit_path(group, node, "pid").with_extension("")).unwrap();
        unit.lines().find_map(|line| line.strip_prefix(prefix)).unwrap().to_owned()
    }

    /// The name of a node's systemd unit, such as `redis-cache-6379.service`.
    fn unit_name(&self, group: &str, node: &str) -> String {
        let addresses = self.addresses(group);
        let (_, port) = addresses[node].split_once(':').unwrap();
        let port = port.parse::<u16>().unwrap() - self.spec.client_port_offset();
        let name = if group == SENTINELS { "sentinel-main" } else { group };
        format!("{}-{name}-{port}.service", self.spec.server.engine.name())
    }

    /// The `log` or `pid` file of a node on this machine, where there is no systemd to keep either.
    fn unit_path(&self, group: &str, node: &str, extension: &str) -> PathBuf {
        let addresses = self.addresses(group);
        let (host, _) = addresses[node].split_once(':').unwrap();
        self.path(&format!("site/units/{host}/{}.{extension}", self.unit_name(group, node)))
    }

    /// The test host of a node such as `h1` or `h1-7000`. `None` for a site on this machine.
    fn host_of(&self, node: &str) -> Option<&TestHost> {
        self.hosts.as_ref()?.hosts.iter().find(|host| node.split('-').next() == Some(&host.name))
    }

    /// Everything that a node has logged.
    pub(crate) fn log(&self, group: &str, node: &str) -> String {
        match self.host_of(node) {
            Some(host) => host.run(&format!("journalctl -q -o cat -u {}", self.unit_name(group, node))),
            None => std::fs::read_to_string(self.unit_path(group, node, "log")).unwrap(),
        }
    }

    /// Keeps the logs after a failure that does not panic. After a panic, dropping the site keeps its logs.
    pub(crate) fn keep_logs(&self) {
        match &self.hosts {
            Some(hosts) => hosts.keep_logs(),
            None => self.dir.keep_logs(),
        }
    }

    pub(crate) fn primaries(&self) -> Vec<String> {
        self.addresses("cache").into_keys().filter(|node| self.info(node, "role") == "master").collect()
    }

    /// Waits until the replicas have everything that was written so far.
    #[track_caller]
    pub(crate) fn wait_for_replicas(&self) {
        let written: BTreeMap<String, u64> =
            self.primaries().iter().map(|node| self.replication_position(node)).collect();
        for node in self.addresses("cache").into_keys() {
            until("the replica has all writes", || {
                let (replication_id, offset) = self.replication_position(&node);
                written.get(&replication_id).is_some_and(|end| offset >= *end)
            });
        }
    }

    /// The replication ID and offset of a node. A replica has the ID of its primary.
    fn replication_position(&self, node: &str) -> (String, u64) {
        let offset = self.info(node, "master_repl_offset").parse().unwrap();
        (self.info(node, "master_replid"), offset)
    }

    /// Kills a node of `cache` on this machine, and waits until `apply` would see it as stopped.
    #[track_caller]
    pub(crate) fn crash(&self, node: &str) {
        self.stop_with(node, "KILL");
    }

    /// Like [`Self::crash`], with any signal that ends a server.
    #[track_caller]
    pub(crate) fn stop_with(&self, node: &str, signal: &str) {
        self.signal(node, signal);
        until("the server has exited", || !self.is_running("cache", node));
    }

    pub(crate) fn is_running(&self, group: &str, node: &str) -> bool {
        if let Some(host) = self.host_of(node) {
            return host.run(&format!("systemctl show -p MainPID --value {}", self.unit_name(group, node)))
                != "0";
        }
        // The server and its children hold a lock on this file until they have exited. Its launcher fills it.
        let pid_file = std::fs::File::open(self.unit_path(group, node, "pid")).unwrap();
        pid_file.metadata().unwrap().len() > 0 && pid_file.try_lock_shared().is_err()
    }

    /// Sends a signal, such as `STOP`, to a node of `cache`.
    pub(crate) fn signal(&self, node: &str, signal: &str) {
        self.signal_in("cache", node, signal);
    }

    pub(crate) fn signal_in(&self, group: &str, node: &str, signal: &str) {
        if let Some(host) = self.host_of(node) {
            host.try_run(&format!(
                "systemctl kill --kill-whom=main -s {signal} {}",
                self.unit_name(group, node)
            ));
        } else {
            let pid = std::fs::read_to_string(self.unit_path(group, node, "pid")).unwrap();
            run_successfully(
                Command::new("sh")
                    .args(["-c", &format!("kill -{signal} {}", pid.split(' ').next().unwrap())]),
            );
        }
    }

    /// Starts a client that writes the default load. It only knows the nodes that the spec has now.
    pub(crate) fn writer(&self) -> Writer {
        self.writer_with(Load::default())
    }

    /// Starts a client that writes `load`, and returns once every key has a value.
    pub(crate) fn writer_with(&self, load: Load) -> Writer {
        let writer = Writer::with_load(self.route(), self.app(), load);
        writer.wait_for_round();
        writer
    }

    pub(crate) fn route(&self) -> Route {
        match self.spec.topology {
            Topology::Sentinel => Route::sentinels(self.addresses(SENTINELS).into_values().collect()),
            _ => Route::Servers(self.addresses("cache").into_values().collect()),
        }
    }

    /// Adds about `megabytes` of random data, which does not compress, in values of `value_bytes` each.
    pub(crate) fn fill(&self, megabytes: usize, value_bytes: usize) {
        let primaries = self.primaries();
        for node in &primaries {
            let mut connection = self.connect(node);
            for batch in 0..(megabytes << 20) / value_bytes / 100 {
                let mut pipeline = redis::pipe();
                for index in 0..100 {
                    let mut value = vec![0; value_bytes];
                    fastrand::Rng::with_seed(100 * batch as u64 + index).fill(&mut value);
                    pipeline.set(format!("fill:{batch}:{index}"), value);
                }
                // In a cluster, each primary takes its own share and refuses the rest.
                let _ = pipeline.exec(&mut connection);
            }
        }
    }

    pub(crate) fn key_count(&self) -> usize {
        self.primaries().iter().map(|node| self.query::<usize>(node, "DBSIZE")).sum()
    }
}

/// The `failover` command that the output of a run suggests, on a line of its own.
pub(crate) fn suggested_failover(output: &str) -> Option<&str> {
    output.lines().map(str::trim).find(|line| line.starts_with("cachewright failover "))
}

/// The value that commands get for the secret with this name. Servers on this machine use passwords that `up`
/// generates instead.
pub(crate) fn password_on_hosts(secret: &str) -> String {
    format!("password-of-{secret}-on-hosts")
}

/// `PATH`, with the restic of `scripts/fetch` first.
pub(crate) fn path_with_restic() -> OsString {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::join_paths(std::iter::once(repo_path(".tools/restic/bin")).chain(std::env::split_paths(&path)))
        .unwrap()
}
