//! Specs with a canary at every key that can hold a secret.
//!
//! A canary is a unique, numbered fake secret. The spec only has references to canaries: their values are in
//! environment variables and files. Other tests run commands on the spec, and search the output for those values.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use cachewright_servers::catalog;
use cachewright_servers::catalog::{Engine, Version, VersionRange};
use tempfile::TempDir;

use super::key_paths::{self, KeyPath};
use crate::support::canary::Canary;

/// The first version whose sentinels have users.
const SENTINEL_USERS_SINCE: Version = Version::new(6, 2, 0);

/// Added to the number of each canary for a new value. It is more than a spec has canaries, so no value is reused.
const ROTATION_OFFSET: usize = 5000;

/// A spec in its own directory, with its secrets.
pub(crate) struct CanarySpec {
    pub(crate) dir: TempDir,
    pub(crate) engine: Engine,
    versions: VersionRange,
    pub(crate) text: String,
    pub(crate) canaries: Vec<Canary>,
    files: Vec<(PathBuf, Canary)>,
    env_vars: Vec<(String, Canary)>,
}

impl CanarySpec {
    /// Writes a spec for this engine and version range, and its secret files, into a new temporary directory.
    pub(crate) fn new(engine: Engine, versions: VersionRange) -> Self {
        let dir = TempDir::with_prefix("cachewright-secrets-").unwrap();
        let mut canary_spec = CanarySpec {
            dir,
            engine,
            versions,
            text: String::new(),
            canaries: Vec::new(),
            files: Vec::new(),
            env_vars: Vec::new(),
        };
        canary_spec.text = canary_spec.build_spec_text();
        canary_spec.write_secret_files();
        std::fs::write(canary_spec.spec_path(), &canary_spec.text).unwrap();
        canary_spec
    }

    /// One spec for every supported minor version of Redis and Valkey.
    pub(crate) fn for_all_versions() -> impl Iterator<Item = CanarySpec> {
        [Engine::Redis, Engine::Valkey].into_iter().flat_map(|engine| {
            catalog::supported_minors(engine)
                .iter()
                .map(move |minor| CanarySpec::new(engine, VersionRange::exactly(minor.last_known)))
        })
    }

    /// One spec each for the newest versions of Redis and Valkey.
    pub(crate) fn for_newest_versions() -> impl Iterator<Item = CanarySpec> {
        [Engine::Redis, Engine::Valkey].into_iter().map(|engine| {
            let newest = catalog::supported_minors(engine).last().unwrap().last_known;
            CanarySpec::new(engine, VersionRange::minor(newest.major, newest.minor))
        })
    }

    /// The spec for the newest Redis, for tests that need only one.
    pub(crate) fn for_newest_redis() -> CanarySpec {
        CanarySpec::for_newest_versions().next().unwrap()
    }

    pub(crate) fn spec_path(&self) -> PathBuf {
        self.dir.path().join("spec.toml")
    }

    /// Adds the secrets to the environment of a command.
    pub(crate) fn set_env(&self, command: &mut Command) {
        command.envs(self.env_vars.iter().map(|(name, canary)| (name, canary.value())));
    }

    /// The canary that a reference resolves to. `reference` is `env:NAME` or `file:PATH`, as in the manifest.
    pub(crate) fn canary_for(&self, reference: &str) -> Canary {
        let found = match reference.split_once(':').unwrap() {
            ("env", name) => self.env_vars.iter().find(|(known, _)| known == name).map(|(_, canary)| *canary),
            ("file", path) => {
                self.files.iter().find(|(known, _)| known == Path::new(path)).map(|(_, canary)| *canary)
            }
            _ => None,
        };
        found.unwrap_or_else(|| panic!("{reference} is not a secret of this spec"))
    }

    /// Gives every secret a new value.
    pub(crate) fn rotate(&mut self) {
        for canary in &mut self.canaries {
            canary.0 += ROTATION_OFFSET;
        }
        let all = self.env_vars.iter_mut().map(|(_, canary)| canary);
        for canary in all.chain(self.files.iter_mut().map(|(_, canary)| canary)) {
            canary.0 += ROTATION_OFFSET;
        }
        self.write_secret_files();
    }

    fn write_secret_files(&self) {
        for (path, canary) in &self.files {
            cachewright_test_servers::files::write(path, format!("{}\n", canary.value()).as_bytes(), 0o600);
        }
    }

    /// A reference to a new secret; every third one is in a file.
    fn new_secret_ref(&mut self) -> String {
        let canary = Canary(self.canaries.len() + 1);
        self.canaries.push(canary);
        if canary.0.is_multiple_of(3) {
            let path = self.dir.path().join(format!("secrets/s{}", canary.0));
            let reference = format!("{{ file = \"{}\" }}", path.display());
            self.files.push((path, canary));
            reference
        } else {
            let name = format!("S{}", canary.0);
            let reference = format!("{{ env = \"{name}\" }}");
            self.env_vars.push((name, canary));
            reference
        }
    }

    /// A line for every secret directive that a table can have.
    fn secret_directives_table(&mut self, names: &BTreeSet<String>, table: &str) -> String {
        let mut text = format!("[{table}]\n");
        for name in names {
            let reference = self.new_secret_ref();
            writeln!(text, "{name} = {reference}").unwrap();
        }
        text
    }

    /// Secrets are numbered in the order in which they are added, and some tests refer to them by number (`S1`, `S20`).
    fn build_spec_text(&mut self) -> String {
        let mut text =
            String::from("format = 1\nname = \"canary\"\nlints.forgeable-hello = \"allow\"\n[hosts]\n");
        for host in 1..=3 {
            writeln!(text, "h{host} = {{ address = \"127.0.9.{host}\" }}").unwrap();
        }
        text += &self.standalone_servers();
        text += &self.secrets_in_spec_keys();
        text += &self.secrets_in_sentinel_directives();
        text += &self.secrets_in_sentinel_nodes();
        text
    }

    /// Servers that get every secret directive from a profile, from their own `config`, and from a node's `config`.
    fn standalone_servers(&mut self) -> String {
        let CanarySpec { engine, versions, .. } = *self;
        let names = key_paths::secret_directives(engine, versions);
        let mut text = self.secret_directives_table(&names, "profiles.shared.config");
        // `plain` has the secrets in its own `config`, `profiled` in the profile, and `noded` in that of its node.
        for (name, port, extra) in
            [("plain", 6001, ""), ("profiled", 6002, "profiles = [\"shared\"]\n"), ("noded", 6003, "")]
        {
            write!(
                text,
                "[{engine}.{name}]\nversion = \"{versions}\"\ntopology = \"standalone\"\nhosts = [\"h1\"]\n\
                 port = {port}\n{extra}"
            )
            .unwrap();
        }
        text += &self.secret_directives_table(&names, &format!("{engine}.plain.config"));
        text += &self.secret_directives_table(&names, &format!("{engine}.noded.nodes.h1.config"));
        text
    }

    /// A memcached, and the deployment `whole` with its sentinels. They use the spec's own keys, such as `auth` and `users`.
    fn secrets_in_spec_keys(&mut self) -> String {
        // Each canary must end up in a rendered file. No file of a memcached has the password of its observer, so
        // `whole` gets the same observer below.
        let observer = format!("observer = {{ user = \"watcher\", password = {} }}\n", self.new_secret_ref());
        let mut text = String::from("[memcached.pages]\nhosts = [\"h1\"]\nversion = \"1.6\"\n");
        text += &observer;

        text += &self.monitored_deployment("whole", "whole", 6004);
        let internal = self.new_secret_ref();
        text += &format!("replication = {{ user = \"replica\", password = {internal} }}\n");
        text += &format!("sentinel.proxy.password = {internal}\n");
        text += &observer;
        text += &self.tls_with_key_password();
        let app_passwords = [self.new_secret_ref(), self.new_secret_ref()];
        text += &format!(
            "users.app = {{ password = [{}], rules = \"~* +@read +role +cluster|slots\" }}\n",
            app_passwords.join(", ")
        );
        text += &format!(
            "users.one = {{ password = {}, rules = \"~* +@read +role +cluster|slots\" }}\n",
            self.new_secret_ref()
        );

        text += &self.sentinel_set("whole", 26001);
        text += &format!("auth = {{ user = \"sentinel\", password = {} }}\n", self.new_secret_ref());
        if self.has_sentinel_users() {
            text += &format!("observer = {{ user = \"watcher\", password = {} }}\n", self.new_secret_ref());
        }
        text += &self.tls_with_key_password();
        text
    }

    /// The deployment `named` with its sentinels, which set their secret directives directly instead of through `auth`.
    fn secrets_in_sentinel_directives(&mut self) -> String {
        // Replicas authenticate with the same password as Sentinel.
        let shared = self.new_secret_ref();
        let mut text = self.monitored_deployment("named", "named", 6005);
        text += &format!("replication.password = {shared}\n");
        for name in self.secret_keys_in(&[self.engine.name(), "*", "sentinel"]) {
            text += &format!("sentinel.{name} = {shared}\n");
        }

        text += &self.sentinel_set("named", 26002);
        let names = self.secret_keys_in(&["sentinels", "*", "config"]);
        text += &self.secret_directives_table(&names, "sentinels.named.config");
        text
    }

    /// Sentinels with secret directives in the `config` of each node, and a deployment with a backup that they monitor.
    fn secrets_in_sentinel_nodes(&mut self) -> String {
        let mut text = self.sentinel_set("noded", 26003);
        text += &format!("auth.password = {}\n", self.new_secret_ref());
        // Sentinels log in to each other, so all of them need the password.
        let names = self.secret_keys_in(&["sentinels", "*", "config"]);
        let node_table = self.secret_directives_table(&names, "sentinels.noded.nodes.h1.config");
        for node in ["h1", "h2", "h3"] {
            text += &node_table.replacen("h1", node, 1);
        }

        text += &self.monitored_deployment("third", "noded", 6006);
        text += &format!("replication.password = {}\n", self.new_secret_ref());
        // The secrets of the repository are never rendered, so they need no values.
        text += &format!(
            "backup = {{ to = \"s3:s3.invalid/bucket\", user-password = {}, password.env = \"REPOSITORY\", \
             access-key-id.env = \"KEY_ID\", secret-access-key.env = \"KEY\" }}\n",
            self.new_secret_ref()
        );
        text
    }

    /// The start of the table of a deployment with Sentinel. Lines appended to it become further keys of that table.
    fn monitored_deployment(&self, name: &str, sentinel_set: &str, port: u16) -> String {
        let CanarySpec { engine, versions, .. } = self;
        format!(
            "[{engine}.{name}]\nversion = \"{versions}\"\ntopology = \"sentinel\"\ninitial-primary = \"h1\"\n\
             replicas = [\"h2\", \"h3\"]\nport = {port}\nsentinel.set = \"{sentinel_set}\"\nsentinel.quorum = 2\n"
        )
    }

    fn sentinel_set(&self, name: &str, port: u16) -> String {
        let CanarySpec { engine, versions, .. } = self;
        format!(
            "[sentinels.{name}]\nengine = \"{engine}\"\nversion = \"{versions}\"\n\
             hosts = [\"h1\", \"h2\", \"h3\"]\nport = {port}\n"
        )
    }

    /// A `tls` line with a new secret. Empty if the version has no passphrases for keys.
    fn tls_with_key_password(&mut self) -> String {
        if !self.has_key_passwords() {
            return String::new();
        }
        let secret = self.new_secret_ref();
        format!(
            "tls = {{ cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/a\", key-file-password = {secret} }}\n"
        )
    }

    /// Redis before 6.2.2 does not support passphrases for TLS private keys.
    fn has_key_passwords(&self) -> bool {
        key_paths::secret_directives(self.engine, self.versions).contains("tls-key-file-pass")
    }

    fn has_sentinel_users(&self) -> bool {
        self.versions.first >= SENTINEL_USERS_SINCE
    }

    /// The keys that can hold a secret in a table, such as `["sentinels", "*", "config"]`.
    fn secret_keys_in(&self, table: &[&str]) -> BTreeSet<String> {
        let mut keys = BTreeSet::new();
        for key_path in key_paths::secret_key_paths(self.engine, self.versions) {
            let (key, parents) = key_path.split_last().unwrap();
            if parents == table {
                keys.insert(key.clone());
            }
        }
        keys
    }

    /// Whether the spec's version allows a secret at a key that the language declares.
    fn supports(&self, key_path: &KeyPath) -> bool {
        let is_key_password = key_path.last().is_some_and(|key| key == "key-file-password");
        let is_sentinel_user = key_path[0] == "sentinels" && key_path.iter().any(|key| key == "observer");
        // The other keys of a profile become keys of the deployments before any secret is read.
        let is_merged = key_path[0] == "profiles" && key_path[2] != "config";
        !is_merged
            && (!is_key_password || self.has_key_passwords())
            && (!is_sentinel_user || self.has_sentinel_users())
    }

    /// The key paths at which the spec has a secret. Panics if a declared one has none.
    fn used_key_paths(&self) -> BTreeSet<KeyPath> {
        let declared = key_paths::secret_key_paths(self.engine, self.versions);
        let mut found = BTreeSet::new();
        for path in reference_paths(&toml::from_str(&self.text).unwrap(), &[]) {
            let pattern = declared.iter().find(|pattern| matches_pattern(&path, pattern));
            found.insert(pattern.unwrap_or_else(|| panic!("{path:?} is not declared")).clone());
        }
        let missing: Vec<_> = declared.difference(&found).filter(|path| self.supports(path)).collect();
        assert!(missing.is_empty(), "no canary is in {missing:?} of\n{}", self.text);
        found
    }
}

/// The key path of each secret reference in `value`, which is itself at `path`.
fn reference_paths(value: &toml::Value, path: &[String]) -> Vec<KeyPath> {
    match value {
        toml::Value::Table(table) if is_reference(table) => vec![path.to_vec()],
        toml::Value::Table(table) => {
            let mut paths = Vec::new();
            for (key, value) in table {
                let mut child = path.to_vec();
                child.push(key.clone());
                paths.extend(reference_paths(value, &child));
            }
            paths
        }
        toml::Value::Array(items) => items.iter().flat_map(|item| reference_paths(item, path)).collect(),
        _ => Vec::new(),
    }
}

fn is_reference(table: &toml::Table) -> bool {
    table.len() == 1 && (table.contains_key("env") || table.contains_key("file"))
}

/// A `*` in the pattern matches any one key.
fn matches_pattern(path: &[String], pattern: &[String]) -> bool {
    pattern.len() == path.len() && pattern.iter().zip(path).all(|(part, key)| part == "*" || part == key)
}

/// A new secret key fails this test until `CanarySpec` uses it.
#[test]
fn every_key_path_has_a_canary_in_a_valid_spec() {
    for canary_spec in CanarySpec::for_all_versions() {
        assert!(canary_spec.used_key_paths().len() >= 10, "{:?}", canary_spec.used_key_paths());
        let path = Path::new("spec.toml");
        let compiled = cachewright_test_fleets::spec_files::SpecFiles::default()
            .with_file(path, canary_spec.text.clone())
            .compile(path);
        assert!(
            compiled.checked_model().is_some(),
            "{}",
            cachewright_test_fleets::spec_files::format_diagnostics(&compiled)
        );
    }
}
