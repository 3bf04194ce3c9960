//! Specs with a canary at every key that can hold a secret.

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

/// A spec in its own directory, with its secrets.
pub(crate) struct CanarySpec {
    pub(crate) dir: TempDir,
    pub(crate) engine: Engine,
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
            text: String::new(),
            canaries: Vec::new(),
            files: Vec::new(),
            env_vars: Vec::new(),
        };
        canary_spec.text = canary_spec.build_spec_text(versions);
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

    pub(crate) fn spec_path(&self) -> PathBuf {
        self.dir.path().join("spec.toml")
    }

    /// Adds the secrets to the environment of a command.
    pub(crate) fn set_env(&self, command: &mut Command) {
        command.envs(self.env_vars.iter().map(|(name, canary)| (name, canary.value())));
    }

    /// The canary that a reference resolves to. `reference` is `env:NAME` or `file:PATH`, as in the manifest.
    pub(crate) fn canary_for(&self, reference: &str) -> Canary {
        let variable = |name| self.env_vars.iter().find(|(known, _)| known == name);
        let file = |path| self.files.iter().find(|(known, _)| known == Path::new(path));
        let found = match reference.split_once(':').unwrap() {
            ("env", name) => variable(name).map(|(_, canary)| *canary),
            ("file", path) => file(path).map(|(_, canary)| *canary),
            _ => None,
        };
        found.unwrap_or_else(|| panic!("{reference} is none of ours"))
    }

    /// Gives every secret a new value.
    pub(crate) fn rotate(&mut self) {
        for canary in &mut self.canaries {
            canary.0 += 5000;
        }
        let all = self.env_vars.iter_mut().map(|(_, canary)| canary);
        for canary in all.chain(self.files.iter_mut().map(|(_, canary)| canary)) {
            canary.0 += 5000;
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

    fn build_spec_text(&mut self, versions: VersionRange) -> String {
        let engine = self.engine;
        let names = key_paths::secret_directives(engine, versions);
        let paths = key_paths::secret_key_paths(engine, versions);
        let keys_in = |table: &[&str]| -> BTreeSet<String> {
            let in_table = |key_path: &&KeyPath| key_path[..key_path.len() - 1].iter().eq(table);
            paths.iter().filter(in_table).filter_map(|key_path| key_path.last().cloned()).collect()
        };
        let for_sentinels = keys_in(&["sentinels", "*", "config"]);
        let mut text = String::from("format = 1\nname = \"canary\"\n[hosts]\n");
        for host in 1..=3 {
            writeln!(text, "h{host} = {{ address = \"127.0.9.{host}\" }}").unwrap();
        }
        text += &self.secret_directives_table(&names, "profiles.shared.config");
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
        let monitored_deployment = |name: &str, sentinel_set: &str, port: u16| {
            format!(
                "[{engine}.{name}]\nversion = \"{versions}\"\ntopology = \"sentinel\"\ninitial-primary = \"h1\"\n\
                 replicas = [\"h2\", \"h3\"]\nport = {port}\nsentinel.set = \"{sentinel_set}\"\nsentinel.quorum = 2\n"
            )
        };
        // Redis before 6.2.2 does not support passphrases for TLS private keys.
        let has_key_passwords = names.iter().any(|name| name.starts_with("tls-"));
        let tls = |secret: String| {
            format!(
                "tls = {{ cert-file = \"/c\", key-file = \"/k\", ca-cert-file = \"/a\", key-file-password = {secret} }}\n"
            )
        };
        // No file of a memcached has this secret, so it shares one that is rendered.
        let observer = format!("observer = {{ user = \"watcher\", password = {} }}\n", self.new_secret_ref());
        text += "[memcached.pages]\nhosts = [\"h1\"]\nversion = \"1.6\"\n";
        text += &observer;
        text += &monitored_deployment("whole", "whole", 6004);
        text += &format!("replication = {{ user = \"replica\", password = {} }}\n", self.new_secret_ref());
        text += &observer;
        if has_key_passwords {
            text += &tls(self.new_secret_ref());
        }
        let app_passwords = [self.new_secret_ref(), self.new_secret_ref()];
        text +=
            &format!("users.app = {{ passwords = [{}], rules = \"~* +@read\" }}\n", app_passwords.join(", "));
        text += &format!("users.one = {{ password = {}, rules = \"~* +@read\" }}\n", self.new_secret_ref());
        let sentinel_set = |name: &str, port: u16| {
            format!(
                "[sentinels.{name}]\nengine = \"{engine}\"\nversion = \"{versions}\"\n\
                 hosts = [\"h1\", \"h2\", \"h3\"]\nport = {port}\n"
            )
        };
        text += &sentinel_set("whole", 26001);
        text += &format!("auth = {{ user = \"sentinel\", password = {} }}\n", self.new_secret_ref());
        // Sentinels of 6.0 have no ACL users.
        if versions.first >= SENTINEL_USERS_SINCE {
            text += &format!("observer = {{ user = \"watcher\", password = {} }}\n", self.new_secret_ref());
        }
        if has_key_passwords {
            text += &tls(self.new_secret_ref());
        }
        // Set Sentinel's secret directives directly, instead of through `auth`. Replicas authenticate with the same
        // password as Sentinel.
        let shared = self.new_secret_ref();
        text += &monitored_deployment("named", "named", 6005);
        text += &format!("replication.password = {shared}\n");
        for name in keys_in(&[engine.name(), "*", "sentinel"]) {
            text += &format!("sentinel.{name} = {shared}\n");
        }
        text += &sentinel_set("named", 26002);
        text += &self.secret_directives_table(&for_sentinels, "sentinels.named.config");
        text += &sentinel_set("noded", 26003);
        text += &format!("auth.password = {}\n", self.new_secret_ref());
        // Sentinels log in to each other, so all of them need the password.
        let of_one_node = self.secret_directives_table(&for_sentinels, "sentinels.noded.nodes.h1.config");
        for node in ["h1", "h2", "h3"] {
            text += &of_one_node.replacen("h1", node, 1);
        }
        text += &monitored_deployment("third", "noded", 6006);
        text += &format!("replication.password = {}\n", self.new_secret_ref());
        // Of these, only the password is rendered, as that of a user.
        text += &format!(
            "backup = {{ to = \"s3:s3.invalid/bucket\", password = {0}, access-key-id = {0}, secret-access-key = {0} }}\n",
            self.new_secret_ref()
        );
        text
    }

    /// The key paths at which the spec has a secret. Panics if a declared one has none.
    fn used_key_paths(&self) -> BTreeSet<KeyPath> {
        fn walk(
            value: &toml::Value,
            path: &mut KeyPath,
            declared: &BTreeSet<KeyPath>,
            found: &mut BTreeSet<KeyPath>,
        ) {
            match value {
                toml::Value::Table(table)
                    if table.len() == 1 && table.keys().all(|k| k == "env" || k == "file") =>
                {
                    let matches = |key_path: &&KeyPath| {
                        key_path.len() == path.len()
                            && key_path.iter().zip(path.iter()).all(|(part, key)| part == "*" || part == key)
                    };
                    let key_path = declared.iter().find(matches);
                    found.insert(key_path.unwrap_or_else(|| panic!("{path:?} is not declared")).clone());
                }
                toml::Value::Table(table) => {
                    for (key, value) in table {
                        path.push(key.clone());
                        walk(value, path, declared, found);
                        path.pop();
                    }
                }
                toml::Value::Array(items) => {
                    for item in items {
                        walk(item, path, declared, found);
                    }
                }
                _ => {}
            }
        }
        let version = self.text.lines().find_map(|line| line.strip_prefix("version = ")).unwrap();
        let declared = key_paths::secret_key_paths(self.engine, version.trim_matches('"').parse().unwrap());
        let mut found = BTreeSet::new();
        let value: toml::Value = toml::from_str(&self.text).unwrap();
        walk(&value, &mut Vec::new(), &declared, &mut found);
        let has_key_passwords =
            declared.iter().any(|key_path| key_path.last().is_some_and(|key| key == "tls-key-file-pass"));
        let versions: VersionRange = version.trim_matches('"').parse().unwrap();
        let has_sentinel_users = versions.first >= SENTINEL_USERS_SINCE;
        let needed = |key_path: &&KeyPath| {
            let key = key_path.last().map(String::as_str);
            let for_sentinels = key_path[0] == "sentinels" && key_path.contains(&"observer".to_owned());
            (has_key_passwords || key != Some("key-file-password")) && (has_sentinel_users || !for_sentinels)
        };
        let missing: Vec<_> = declared.difference(&found).filter(needed).collect();
        assert!(missing.is_empty(), "no canary is in {missing:?} of\n{}", self.text);
        found
    }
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
