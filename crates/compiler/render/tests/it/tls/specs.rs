//! Builds specs with `tls` tables.

use std::fmt::Write as _;
use std::path::Path;
use std::sync::Arc;

use cachewright_test_fleets::local_fleet::{ADMIN, LocalFleet, LocalFleetError};
use cachewright_test_fleets::passwords::Passwords;
use cachewright_test_fleets::spec_files::SpecFiles;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::Server;
use cachewright_test_servers::tls::Certificates;

/// The text of a spec for one server version, and the ports that it uses.
pub(crate) struct TlsSpec<'s> {
    server: &'s Server,
    certificates: Arc<Certificates>,
    text: String,
    /// Held so that other tests do not get these ports.
    reserved_ports: Vec<Port>,
}

impl<'s> TlsSpec<'s> {
    /// A spec with three hosts on this machine.
    pub(crate) fn new(server: &'s Server, certificates: &Arc<Certificates>) -> Self {
        let text = "format = 1\nname = \"tls\"\n[hosts]\na = { address = \"127.0.0.1\" }\nb = { address = \"127.0.0.2\" }\n\
                    c = { address = \"127.0.0.3\" }\n";
        Self {
            server,
            certificates: Arc::clone(certificates),
            text: text.to_owned(),
            reserved_ports: Vec::new(),
        }
    }

    /// Reserves this number of consecutive ports with their bus ports, and returns the first.
    pub(crate) fn reserve_ports(&mut self, count: usize) -> u16 {
        let range = Port::reserve_range(count, true);
        let first = range[0].number();
        self.reserved_ports.extend(range);
        first
    }

    /// Adds a deployment; `keys` are lines of its table.
    pub(crate) fn add_deployment(&mut self, name: &str, keys: &str) {
        let engine = self.server.engine.name();
        let version = self.server.minor();
        writeln!(
            self.text,
            "[{engine}.{name}]\nversion = \"{version}\"\nbuild = {{ tls = true, defrag = false }}\n{keys}"
        )
        .unwrap();
        writeln!(
            self.text,
            "[{engine}.{name}.config]\nsave = []\nrepl-diskless-sync-delay = 0\nmaxmemory = \"64mb\"\n\
             maxmemory-policy = \"noeviction\""
        )
        .unwrap();
    }

    /// Adds users to a deployment: that of the harness, and one that replicas log in as.
    pub(crate) fn add_users(&mut self, name: &str) {
        let engine = self.server.engine.name();
        writeln!(
            self.text,
            "[{engine}.{name}.replication]\nuser = \"replica\"\npassword = {{ env = \"REPLICA\" }}\n\
             [{engine}.{name}.users.{ADMIN}]\npassword = [{{ env = \"ADMIN\" }}]\nrules = \"~* +@all\""
        )
        .unwrap();
    }

    /// Adds the sentinel set `main`.
    pub(crate) fn add_sentinel_set(&mut self, tls: &str) {
        let engine = self.server.engine.name();
        let version = self.server.minor();
        let port = self.reserve_ports(1);
        writeln!(
            self.text,
            "[sentinels.main]\nengine = \"{engine}\"\nversion = \"{version}\"\nhosts = [\"a\", \"b\", \"c\"]\nport = {port}\n\
             {tls}\nauth = {{ user = \"sentinel\", password = {{ env = \"SENTINEL\" }} }}"
        )
        .unwrap();
    }

    /// A `tls` table with the certificate and its authority. `extra` is empty, or has further keys after a leading
    /// comma.
    pub(crate) fn tls_table(&self, extra: &str) -> String {
        let ca_cert = self.certificates.ca_cert();
        self.tls_table_without_ca(&format!("ca-cert-file = {ca_cert:?}{extra}"))
    }

    /// A `tls` table with the certificate. `extra` has further keys, without a leading comma.
    pub(crate) fn tls_table_without_ca(&self, extra: &str) -> String {
        let cert = self.certificates.cert();
        let key = self.certificates.key();
        format!("tls = {{ cert-file = {cert:?}, key-file = {key:?}, {extra} }}")
    }

    /// Checks and renders it, and writes every file where its server expects it.
    fn try_render(&self) -> Result<LocalFleet, LocalFleetError> {
        let path = Path::new("tls.toml");
        let spec_files = SpecFiles::default().with_file(path, self.text.clone());
        let fleet = LocalFleet::render(&spec_files, path, Some(Passwords::default()))?;
        Ok(fleet.with_certificates(&self.certificates))
    }

    /// Like [`Self::try_render`], but panics on errors.
    #[track_caller]
    pub(crate) fn render(&self) -> LocalFleet {
        self.try_render().unwrap_or_else(|reason| panic!("{}: {reason}\n{}", self.server, self.text))
    }

    /// Why it cannot be rendered.
    #[track_caller]
    pub(crate) fn render_error(&self) -> String {
        match self.try_render() {
            Ok(_) => panic!("{}: nothing was found\n{}", self.server, self.text),
            Err(reason) => reason.to_string(),
        }
    }
}
