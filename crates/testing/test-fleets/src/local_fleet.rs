//! A rendered spec in a directory of this machine: every node has its own directory and a loopback address.

use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cachewright_model::{Checked, ConfigValue, Deployment, Model, Node, Tls, Topology};
use cachewright_platforms::render_all;
use cachewright_render::{Artifact, RenderOptions, START_GUARD};
use cachewright_servers::value::Value;
use cachewright_test_servers::files::write;
use cachewright_test_servers::fleet::wait_for_replica;
use cachewright_test_servers::launch::Launch;
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::Server;
use cachewright_test_servers::tls::Certificates;
use tempfile::TempDir;

use crate::passwords::Passwords;
use crate::spec_files::{SpecFiles, format_diagnostics};

/// A spec that is rendered and installed in a temporary directory, so that its nodes can run locally.
#[derive(Debug)]
pub struct LocalFleet {
    pub model: Checked<Model>,
    pub artifacts: Vec<Artifact>,
    pub passwords: Option<Passwords>,
    /// The certificates of clients for servers that only have a TLS port.
    certificates: Option<Arc<Certificates>>,
    /// The generated layer that gives every node its data directory.
    pub data_dir_layer: String,
    dir: TempDir,
}

#[derive(Debug)]
pub enum LocalFleetError {
    /// The findings of `check`.
    Diagnostics(String),
    Render(String),
}

impl std::fmt::Display for LocalFleetError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            LocalFleetError::Diagnostics(text) | LocalFleetError::Render(text) => f.write_str(text),
        }
    }
}

impl LocalFleet {
    /// Renders the spec at a path, and installs its files in a temporary directory.
    ///
    /// The spec is compiled twice: once to learn its nodes, and again with a generated layer (a spec file that extends
    /// it) that gives every node its own data directory.
    pub fn render(
        spec_files: &SpecFiles,
        spec: &Path,
        passwords: Option<Passwords>,
    ) -> Result<Self, LocalFleetError> {
        let compiled = spec_files.compile(spec);
        let base_model = compiled
            .checked_model()
            .ok_or_else(|| LocalFleetError::Diagnostics(format_diagnostics(&compiled)))?;
        let dir = TempDir::with_prefix("cachewright-site-").expect("a temporary directory");
        // `CONFIG GET dir` returns the canonical path.
        let root = dir.path().canonicalize().expect("it exists");
        let layer_path = spec.with_file_name("on-this-machine.toml");
        let layer = data_dir_layer(&base_model, &root, spec);
        let compiled = spec_files.clone().with_file(&layer_path, layer.clone()).compile(&layer_path);
        let model = compiled
            .checked_model()
            .ok_or_else(|| LocalFleetError::Diagnostics(format_diagnostics(&compiled)))?;
        let options = RenderOptions {
            secrets: passwords.as_ref().map(|source| source as _),
            ..RenderOptions::default()
        };
        let artifacts = render_all(&model, &options).map_err(|errors| {
            let lines: Vec<String> = errors.iter().map(ToString::to_string).collect();
            LocalFleetError::Render(lines.join("\n"))
        })?;
        let fleet =
            LocalFleet { model, artifacts, passwords, certificates: None, data_dir_layer: layer, dir };
        fleet.install();
        Ok(fleet)
    }

    pub fn with_certificates(mut self, certificates: &Arc<Certificates>) -> Self {
        self.certificates = Some(Arc::clone(certificates));
        self
    }

    pub fn root(&self) -> PathBuf {
        self.dir.path().canonicalize().expect("it exists")
    }

    /// Writes every file: all of them below `out/`, and each users.acl also at its server's `aclfile` path.
    fn install(&self) {
        for artifact in &self.artifacts {
            write(
                &self.root().join("out").join(&artifact.path),
                &without_start_guard(&artifact.bytes),
                artifact.mode,
            );
        }
        for deployment in self.model.servers() {
            for node in &deployment.nodes {
                self.install_server(deployment, node);
            }
        }
        for sentinel_set in self.model.sentinel_sets() {
            for node in &sentinel_set.nodes {
                self.install_sentinel(sentinel_set, node);
            }
        }
    }

    /// Creates the server's data directory, and its ACL file if it has one.
    fn install_server(&self, deployment: &Deployment, node: &Node) {
        std::fs::create_dir_all(text_setting(node, "dir").unwrap()).unwrap();
        if let Some(path) = text_setting(node, "aclfile") {
            let users = self.artifact(&deployment.name.value, &node.id.0, "users.acl");
            write(Path::new(&path), &users.bytes, users.mode);
        }
    }

    /// Creates the sentinel's directory and its ACL file, if it has them.
    fn install_sentinel(&self, sentinel_set: &Deployment, node: &Node) {
        let dir = node.config.settings.own.get("dir").or_else(|| sentinel_set.shared_settings.get("dir"));
        if let Some(ConfigValue::Known(Value::Text(path))) = dir.map(|setting| &setting.value) {
            std::fs::create_dir_all(String::from_utf8(path.clone()).unwrap()).unwrap();
        }
        if let Some(path) = text_setting(node, "aclfile") {
            let users = self.artifact(&sentinel_set.dir_name(), &node.id.0, "users.acl");
            write(Path::new(&path), &users.bytes, users.mode);
        }
    }

    /// The file of a node.
    pub fn artifact(&self, deployment: &str, node: &str, file: &str) -> &Artifact {
        let path = format!("{deployment}/{node}/{file}");
        self.artifacts.iter().find(|artifact| artifact.path == path).unwrap_or_else(|| panic!("no {path}"))
    }

    /// Prepares the start of a node with its own file, like on its host.
    pub fn launch<'s>(&self, server: &'s Server, deployment: &Deployment, node: &Node) -> Launch<'s> {
        let file = format!("{}.conf", deployment.target.engine.name());
        let path = self.root().join("out").join(&deployment.name.value).join(&node.id.0).join(file);
        self.with_tls_if_required(
            server.launch().file(path).listening_at(self.socket_addr(node)),
            deployment.tls,
        )
    }

    /// Prepares the start of a sentinel with its own file.
    pub fn launch_sentinel<'s>(
        &self,
        server: &'s Server,
        sentinel_set: &Deployment,
        node: &Node,
    ) -> Launch<'s> {
        let dir = format!("sentinels-{}", sentinel_set.name.value);
        let path = self.root().join("out").join(dir).join(&node.id.0).join("sentinel.conf");
        self.with_tls_if_required(
            server.launch_sentinel().file(path).listening_at(self.socket_addr(node)),
            sentinel_set.tls,
        )
    }

    /// Uses TLS for the client if no plain port is open.
    fn with_tls_if_required<'s>(&self, launch: Launch<'s>, tls: Option<Tls>) -> Launch<'s> {
        match &self.certificates {
            Some(certificates) if tls.is_some_and(|tls| !tls.has_plain_port) => {
                launch.tls(certificates.client())
            }
            _ => launch,
        }
    }

    /// The address of a node on this machine.
    pub fn socket_addr(&self, node: &Node) -> SocketAddrV4 {
        let address = &self.model.host(node.host).address.value;
        SocketAddrV4::new(loopback(address), node.port)
    }

    /// Runs a cluster's bootstrap.sh. The client logs in as `login` with the fleet's certificates. Returns the exit
    /// code and output.
    pub fn bootstrap(
        &self,
        server: &Server,
        deployment: &str,
        login: Option<(&str, &str)>,
    ) -> (Option<i32>, String) {
        let script = self.root().join("out").join(deployment).join("bootstrap.sh");
        let mut command = std::process::Command::new("sh");
        command.arg(script).args(["--wait", "60"]).env("CACHE_CLI", server.client.as_ref().unwrap());
        if let Some((user, password)) = login {
            command.args(["--user", user]).env("REDISCLI_AUTH", password);
        }
        if let Some(files) = &self.certificates {
            command.arg("--cacert").arg(files.ca_cert());
            command.arg("--cert").arg(files.cert()).arg("--key").arg(files.key());
        }
        let output = command.output().expect("sh");
        let printed = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8_lossy_owned(printed))
    }
}

/// The content of a file, for a test that does the work of start.sh itself.
pub fn without_start_guard(file: &[u8]) -> Vec<u8> {
    let guard = format!("include \"{START_GUARD}\"\n");
    let lines = file.split_inclusive(|byte| *byte == b'\n');
    lines.filter(|line| *line != guard.as_bytes()).flatten().copied().collect()
}

pub fn loopback(address: &str) -> Ipv4Addr {
    if address == "localhost" { Ipv4Addr::LOCALHOST } else { address.parse().expect("an IPv4 address") }
}

pub fn text_setting(node: &Node, name: &str) -> Option<String> {
    match &node.config.setting(name)?.value {
        ConfigValue::Known(Value::Text(text)) => Some(String::from_utf8(text.clone()).unwrap()),
        _ => None,
    }
}

/// The user with all permissions that tests add to deployments with ACL users.
pub const ADMIN: &str = "harness";

/// Logs in as [`ADMIN`], if the deployment has that user.
pub fn with_admin_login<'s>(launch: Launch<'s>, fleet: &LocalFleet, deployment: &Deployment) -> Launch<'s> {
    let user = deployment.users.iter().find(|user| user.name.value == ADMIN);
    match (user.and_then(|user| user.password_references().next()), &fleet.passwords) {
        (Some(password), Some(passwords)) => {
            launch.login(Some(ADMIN), &passwords.value(&password.value.secret))
        }
        _ => launch,
    }
}

/// Starts every node of a deployment.
#[track_caller]
pub fn start_all(fleet: &LocalFleet, server: &Server, deployment: &Deployment) -> Vec<RunningServer> {
    let start = |node| with_admin_login(fleet.launch(server, deployment, node), fleet, deployment).start();
    deployment.nodes.iter().map(start).collect()
}

/// Connects the replicas to the initial primary, and waits until they are in sync. Rendered files have no role, and
/// these servers did not get one from `start.sh`. `servers` are in the order of the deployment's nodes.
#[track_caller]
pub fn link_replicas(fleet: &LocalFleet, deployment: &Deployment, servers: &[RunningServer]) {
    let (Topology::Replicated { primary } | Topology::Sentinel { primary, .. }) = deployment.topology else {
        panic!("{} has no initial primary", deployment.name.value);
    };
    let node = &deployment.nodes[primary];
    let host = &fleet.model.host(node.host).address.value;
    let port = deployment.replication_port(node).to_string();
    let replicas = || servers[..primary].iter().chain(&servers[primary + 1..]);
    for replica in replicas() {
        replica.command(&["REPLICAOF", host, &port]);
        replica.command(&["CONFIG", "REWRITE"]);
    }
    replicas().for_each(wait_for_replica);
}

/// The layer that gives every node a directory.
fn data_dir_layer(model: &Model, root: &Path, spec: &Path) -> String {
    let base = spec.file_name().unwrap().to_string_lossy();
    let mut text = format!("format = 1\nname = \"{}\"\nextends = [\"{base}\"]\n", model.name);
    let mut add_node = |table: &str, name: &str, node: &str| {
        let dir = root.join("data").join(name).join(node);
        writeln!(text, "[{table}.\"{name}\".nodes.\"{node}\"]\ndata-dir = \"{}\"", dir.display()).unwrap();
    };
    for deployment in model.servers() {
        for node in &deployment.nodes {
            add_node(deployment.target.engine.name(), &deployment.name.value, &node.id.0);
        }
    }
    for sentinel_set in model.sentinel_sets() {
        for node in &sentinel_set.nodes {
            add_node("sentinels", &sentinel_set.name.value, &node.id.0);
        }
    }
    text
}
