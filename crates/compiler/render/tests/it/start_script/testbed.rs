//! Variants of a test spec, rendered and installed on this host.

use std::collections::BTreeMap;
use std::path::PathBuf;

use cachewright_render::Artifact;
pub(crate) use cachewright_test_fleets::spec_files::render_installed as render;
pub(crate) use cachewright_test_servers::files::write;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Server, Version};
use cachewright_test_servers::wait;

/// How servers log in to each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AuthMode {
    /// With ACL users.
    Users,
    /// With one password.
    Password,
}

impl AuthMode {
    pub(crate) const ALL: [Self; 2] = [Self::Users, Self::Password];
}

/// Identifies one variant of the test spec.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SpecState {
    /// Advanced by each roll-out of a changed spec.
    pub(crate) revision: u32,
    pub(crate) maxmemory_changed: bool,
    pub(crate) directives_removed: bool,
}

impl SpecState {
    /// The number of distinct revisions. No sequence rolls out three of them without a restart, so the next one always
    /// differs from the running one, and each must be rendered and started only once.
    const REVISIONS: u32 = 3;

    /// The state before any changes.
    pub(crate) const FIRST: Self = Self { revision: 0, maxmemory_changed: false, directives_removed: false };

    pub(crate) fn next_revision(self) -> Self {
        Self { revision: (self.revision + 1) % Self::REVISIONS, ..self }
    }
}

/// The secrets of the spec.
pub(crate) const SECRETS: [&str; 3] = ["ADMIN_PASSWORD", "APP_PASSWORD", "REPLICA_PASSWORD"];

/// Two servers of one deployment, and the directory of their files.
pub(crate) struct Testbed {
    pub(crate) server: &'static Server,
    pub(crate) auth: AuthMode,
    pub(crate) ports: Vec<Port>,
    pub(crate) root: tempfile::TempDir,
    /// Cached, because rendering takes longer in a debug build than starting a server.
    renderings: BTreeMap<SpecState, Vec<Artifact>>,
}

impl Testbed {
    pub(crate) fn new(server: &'static Server, auth: AuthMode) -> Self {
        let root = tempfile::TempDir::with_prefix("cachewright-working-").unwrap();
        Testbed { server, auth, ports: Port::reserve_range(2, false), root, renderings: BTreeMap::new() }
    }

    /// The name of a node's directory.
    pub(crate) fn node_name(&self, index: usize) -> String {
        format!("here-{}", self.ports[index].number())
    }

    pub(crate) fn data_dir(&self, index: usize) -> PathBuf {
        self.root.path().join("data").join(self.node_name(index))
    }

    /// The directory of a node's rendered files.
    pub(crate) fn rendered_dir(&self, index: usize) -> PathBuf {
        self.root.path().join("etc").join(self.node_name(index))
    }

    pub(crate) fn working_file(&self, index: usize) -> PathBuf {
        self.data_dir(index).join(format!("{}.conf", self.server.engine.name()))
    }

    /// The value of a secret after `generation` password rotations. It is as awkward as the server allows: it has no
    /// quotes or spaces for servers that mangle them when they rewrite their file.
    pub(crate) fn secret(&self, name: &str, generation: u32) -> String {
        let mangles_quotes = match self.server.engine {
            Engine::Valkey => self.server.version == Version(8, 1, 1),
            _ => self.server.version < Version(6, 2, 0),
        };
        // Only this password is written to the configuration file. The others are hashed.
        let text = if mangles_quotes && name == "REPLICA_PASSWORD" {
            "it-s#a$HOME"
        } else {
            "it's a \"secret\" \\$HOME # é"
        };
        let colon = if mangles_quotes { ":" } else { ": " };
        format!("{name}{colon}{text}{generation}")
    }

    fn spec(&self, state: SpecState) -> String {
        let engine = self.server.engine.name();
        let version = self.server.version;
        let login = match self.auth {
            AuthMode::Users => "user = \"replica\", ",
            AuthMode::Password => "",
        };
        let users = match self.auth {
            AuthMode::Users => format!(
                "[{engine}.fleet.users.admin]\npassword = [{{ env = \"ADMIN_PASSWORD\" }}]\nrules = \"~* +@all\"\n\
                 [{engine}.fleet.users.app]\npassword = [{{ env = \"APP_PASSWORD\" }}]\nrules = \"~app:* +@read\"\n"
            ),
            AuthMode::Password => String::new(),
        };
        let memory = if state.maxmemory_changed { "120mb" } else { "100mb" };
        // Each revision differs in its `timeout`, which is long enough to keep the test's connections open on a busy
        // machine.
        let timeout = 600 + state.revision;
        let removable_directives = if !state.directives_removed {
            "slowlog-max-len = 64\nsave = [\"900 7\"]\n"
        } else if (version.0, version.1) == (6, 0) {
            // 6.0 has no default save points, and start.sh refuses to restart a primary without persistence.
            "save = [\"3600 1\"]\n"
        } else {
            ""
        };
        format!(
            "format = 1\nname = \"test\"\n[hosts]\nhere = {{ address = \"127.0.0.1\" }}\n\
             [{engine}.fleet]\nversion = \"{version}\"\ntopology = \"replicated\"\ninitial-primary = \"here\"\n\
             replicas = [\"here\"]\nport = {}\nsurvives = \"nothing\"\ndata-dir = \"{}\"\n\
             replication = {{ {login}password = {{ env = \"REPLICA_PASSWORD\" }} }}\n\
             [{engine}.fleet.config]\nmaxmemory = \"{memory}\"\ntimeout = {timeout}\nappendonly = false\n\
             repl-diskless-sync-delay = 0\n{removable_directives}{users}",
            self.ports[0].number(),
            self.root.path().join("data").display(),
        )
    }

    /// Installs a rendering on the host.
    pub(crate) fn install(&mut self, state: SpecState) {
        if !self.renderings.contains_key(&state) {
            self.renderings.insert(state, render(&self.spec(state)));
        }
        for artifact in &self.renderings[&state] {
            if let Some(file) = artifact.path.strip_prefix("fleet/") {
                write(&self.root.path().join("etc").join(file), &artifact.bytes, artifact.mode);
            }
        }
    }

    /// Removes everything from the host.
    pub(crate) fn clear(&self) {
        for dir in ["data", "etc"].map(|name| self.root.path().join(name)) {
            // A child of a killed server may still be writing a snapshot.
            wait::until("the directory is gone", || {
                let _ = std::fs::remove_dir_all(&dir);
                !dir.exists()
            });
        }
    }

    /// Writes the secrets of a generation into each node's file.
    pub(crate) fn install_secrets(&self, generation: u32) {
        let line = |name: &&str| format!("{name}={}\n", self.secret(name, generation));
        let text: String = SECRETS.iter().map(line).collect();
        for index in 0..2 {
            write(&self.data_dir(index).join("secrets.env"), text.as_bytes(), 0o600);
        }
    }
}
