//! Three hosts on this machine: a spec is rolled out to them as described in docs/files.md, and start.sh starts its
//! servers.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::PathBuf;
use std::process::Command;

use cachewright_test_fleets::spec_files::render_installed;
use cachewright_test_servers::files::write;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::Server;
use cachewright_test_servers::tls::TlsClient;
use tempfile::TempDir;

/// The hosts, in this order at 127.0.0.1 and the following addresses.
pub(crate) const HOSTS: [&str; 3] = ["a", "b", "c"];

/// The directory with the files of the deployment.
pub(crate) const SERVERS: &str = "cache";
/// The directory with the files of the sentinels.
pub(crate) const SENTINELS: &str = "sentinels-main";

/// The credentials that the test uses to connect to servers.
#[derive(Debug, Clone)]
pub(crate) struct Login {
    pub(crate) user: Option<&'static str>,
    pub(crate) password: String,
}

/// Three hosts, and the servers that run on them.
pub(crate) struct Testbed {
    pub(crate) server: &'static Server,
    root: TempDir,
    server_port: Port,
    sentinel_port: Port,
    /// The servers' second port, for TLS next to the plain one.
    tls_port: Port,
    /// The login for servers that are started from now on. Sentinels need none.
    pub(crate) login: Option<Login>,
    /// The TLS client for servers that are started from now on.
    pub(crate) tls: Option<TlsClient>,
    /// The running nodes, by [`SERVERS`] or [`SENTINELS`] and by host.
    instances: BTreeMap<(&'static str, &'static str), RunningServer>,
}

impl Testbed {
    pub(crate) fn new(server: &'static Server) -> Self {
        let root = TempDir::with_prefix("cachewright-runbook-").unwrap();
        Testbed {
            server,
            root,
            server_port: Port::reserve(),
            sentinel_port: Port::reserve(),
            tls_port: Port::reserve(),
            login: None,
            tls: None,
            instances: BTreeMap::new(),
        }
    }

    /// The port of the servers.
    pub(crate) fn port(&self) -> u16 {
        self.server_port.number()
    }

    /// The port for TLS next to the plain one.
    pub(crate) fn tls_port(&self) -> u16 {
        self.tls_port.number()
    }

    pub(crate) fn address(host: &str) -> Ipv4Addr {
        let index = HOSTS.iter().position(|known| *known == host).unwrap();
        Ipv4Addr::new(127, 0, 0, u8::try_from(index + 1).unwrap())
    }

    /// The data directory of a node. Here and below, `dir` is [`SERVERS`] or [`SENTINELS`].
    pub(crate) fn data_dir(&self, dir: &str, host: &str) -> PathBuf {
        self.root.path().join("data").join(dir).join(host)
    }

    /// The file with the secrets of all servers.
    fn secrets_file(&self) -> PathBuf {
        self.root.path().join("secrets.env")
    }

    /// Replaces the secrets on the hosts.
    pub(crate) fn write_secrets(&self, secrets: &[(&str, &str)]) {
        let mut text = String::new();
        for (name, value) in secrets {
            writeln!(text, "{name}={value}").unwrap();
        }
        write(&self.secrets_file(), text.as_bytes(), 0o600);
    }

    /// Renders a spec and installs its files on the hosts, without restarting anything. `spec` has only the
    /// deployments: the header and the hosts are added here. `ENGINE`, `VERSION`, `PORT`, `SENTINEL_PORT` and
    /// `TLS_PORT` are replaced by the values of this testbed.
    #[track_caller]
    pub(crate) fn roll_out(&self, spec: &str) {
        let engine = self.server.engine.name();
        let mut text = "format = 1\nname = \"test\"\n[hosts]\n".to_owned();
        for host in HOSTS {
            writeln!(text, "{host} = {{ address = \"{}\" }}", Self::address(host)).unwrap();
        }
        text.push_str(spec);
        // All hosts share this machine, so give each node its own data directory.
        for (table, dir) in [("ENGINE.cache", SERVERS), ("sentinels.main", SENTINELS)] {
            let Some((_, keys)) = spec.split_once(&format!("[{table}]\n")) else { continue };
            // The table has a node on each host whose quoted name appears before the next heading.
            let keys = keys.split("\n[").next().unwrap();
            for host in HOSTS.into_iter().filter(|host| keys.contains(&format!("{host:?}"))) {
                let data = self.data_dir(dir, host).display().to_string();
                writeln!(text, "[{table}.nodes.{host}]\ndata-dir = {data:?}").unwrap();
            }
        }

        // `PORT` comes last, because it is a part of two other placeholders.
        let version = self.server.version;
        let placeholders = [
            ("ENGINE", engine.to_owned()),
            ("VERSION", format!("{}.{}", version.0, version.1)),
            ("SENTINEL_PORT", self.sentinel_port.number().to_string()),
            ("TLS_PORT", self.tls_port().to_string()),
            ("PORT", self.port().to_string()),
        ];
        let text = placeholders.iter().fold(text, |text, (word, value)| text.replace(word, value));

        let _ = std::fs::remove_dir_all(self.root.path().join("etc"));
        for artifact in render_installed(&text) {
            write(&self.rendered_dir().join(&artifact.path), &artifact.bytes, artifact.mode);
        }
    }

    /// The directory for rendered files.
    fn rendered_dir(&self) -> PathBuf {
        self.root.path().join("etc")
    }

    /// The script that starts the server of a host.
    fn script(&self, dir: &str, host: &str) -> PathBuf {
        self.rendered_dir().join(dir).join(host).join("start.sh")
    }

    /// Runs a host's `start.sh --check`.
    #[track_caller]
    pub(crate) fn run_start_check(&self, dir: &str, host: &str) -> String {
        let mut command = Command::new("sh");
        command
            .arg(self.script(dir, host))
            .arg("--check")
            .arg(&self.server.binary)
            .env("CACHEWRIGHT_SECRETS", self.secrets_file());
        // Its unit has the path of the server binary, and the client is in the same directory.
        let output = command.env("CACHE_CLI", self.server.client.as_ref().unwrap()).output().unwrap();
        let printed = String::from_utf8_lossy_owned(output.stderr);
        assert!(output.status.success(), "{}: {printed}", self.server);
        printed
    }

    /// Starts the servers of these hosts.
    #[track_caller]
    pub(crate) fn start_all(&mut self, dir: &'static str, hosts: &[&'static str]) {
        for host in hosts {
            self.start(dir, host);
        }
    }

    /// Starts the server of a host, and stops it first if it runs.
    #[track_caller]
    pub(crate) fn start(&mut self, dir: &'static str, host: &'static str) {
        self.stop(dir, host);
        let started = self.try_start(dir, host, &[]);
        started.unwrap_or_else(|reason| panic!("{}: {dir}/{host} does not start: {reason}", self.server));
    }

    /// Starts a node with extra environment variables. Returns the output if it does not start.
    pub(crate) fn try_start(
        &mut self,
        dir: &'static str,
        host: &'static str,
        environment: &[(&str, &str)],
    ) -> Result<(), String> {
        let (launch, port) = match dir {
            SENTINELS => (self.server.launch_sentinel(), self.sentinel_port.number()),
            _ => (self.server.launch(), self.port()),
        };
        let script = self.script(dir, host);
        let mut launch = launch.via_script(script).listening_at(SocketAddrV4::new(Self::address(host), port));
        launch = launch.env("CACHEWRIGHT_SECRETS", &self.secrets_file().display().to_string());
        launch = environment.iter().fold(launch, |launch, (name, value)| launch.env(name, value));
        if dir == SERVERS
            && let Some(login) = &self.login
        {
            launch = launch.login(login.user, &login.password);
        }
        if let Some(client) = &self.tls {
            launch = launch.tls(client.clone());
        }
        let instance = launch.try_start().map_err(|failure| failure.output)?;
        self.instances.insert((dir, host), instance);
        Ok(())
    }

    /// Shuts down the server of a host.
    pub(crate) fn stop(&mut self, dir: &'static str, host: &'static str) {
        if let Some(instance) = self.instances.remove(&(dir, host)) {
            let _ = instance.stop();
        }
    }

    /// Shuts down all servers or all sentinels.
    pub(crate) fn stop_all(&mut self, dir: &'static str) {
        for host in HOSTS {
            self.stop(dir, host);
        }
    }

    /// Kills the server of a host, like a power failure.
    pub(crate) fn crash(&mut self, dir: &'static str, host: &'static str) {
        drop(self.instances.remove(&(dir, host)));
    }

    /// The server of a host.
    #[track_caller]
    pub(crate) fn node(&self, dir: &'static str, host: &'static str) -> &RunningServer {
        &self.instances[&(dir, host)]
    }

    /// All running servers, by host.
    pub(crate) fn servers(&self) -> impl Iterator<Item = (&'static str, &RunningServer)> {
        self.running_nodes(SERVERS)
    }

    /// All running servers or all running sentinels, by host.
    pub(crate) fn running_nodes(
        &self,
        dir: &'static str,
    ) -> impl Iterator<Item = (&'static str, &RunningServer)> {
        self.instances
            .iter()
            .filter(move |((group, _), _)| *group == dir)
            .map(|((_, host), instance)| (*host, instance))
    }
}
