//! The optional features of memcached, such as TLS and SASL, and the checks that every platform's tests run on them.

mod table;

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::tools::{python, run_successfully};
use serde_json::Value;

use crate::support::cli::Run;

pub(crate) const USER: &str = "app";
/// The variable with the password of [`USER`].
pub(crate) const PASSWORD_VARIABLE: &str = "APP_PASSWORD";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Feature {
    Plain,
    Tls,
    AuthFile,
    Sasl,
    Extstore,
    Socket,
    MemoryFile,
}

impl Feature {
    /// The features that work in containers. `check` rejects the others: see `containers_refuse_what_they_cannot_run`.
    pub(crate) const IN_CONTAINERS: [Self; 4] = [Self::Plain, Self::Tls, Self::AuthFile, Self::Extstore];

    /// The name of the deployment that has this feature, such as `authfile`.
    pub(crate) fn name(self) -> String {
        format!("{self:?}").to_lowercase()
    }

    /// The TOML of a deployment with this feature. `keys` say where it runs, and `dir` has `cert.pem`, `key.pem` and `users`.
    pub(crate) fn deployment(self, keys: &str, dir: &str) -> String {
        let options = match self {
            Self::Plain => String::new(),
            Self::Tls => {
                format!("enable-ssl = true\nssl_chain_cert = '{dir}/cert.pem'\nssl_key = '{dir}/key.pem'")
            }
            Self::AuthFile => format!("auth-file = '{dir}/users'"),
            Self::Sasl => "enable-sasl = true".to_owned(),
            Self::Extstore => "ext_path = '/var/tmp/extstore:256m'\next_item_age = 1".to_owned(),
            Self::Socket => "unix-socket = '/run/memcached/memcached.sock'\nunix-mask = '0777'".to_owned(),
            Self::MemoryFile => "memory-file = '/dev/shm/items'".to_owned(),
        };
        let name = self.name();
        format!(
            "[memcached.{name}]\nversion = '1.6'\nlints.open-memcached = 'allow'\n{keys}\nobserver = {{ user = '{USER}', password.env = '{PASSWORD_VARIABLE}' }}\n\
             [memcached.{name}.config]\nmemory-limit = 64\nthreads = 2\n{options}\n"
        )
    }

    /// Runs client.py. `action` is `store` or `read`.
    #[track_caller]
    pub(crate) fn run_client(self, action: &str, address: &str, ca_file: &str, password: &str) {
        let options: &[&str] = match self {
            Self::Tls => &["--tls", ca_file],
            Self::AuthFile => &["--login", USER, password],
            Self::Sasl => &["--sasl", USER, password],
            Self::Extstore => &["--extstore"],
            Self::Plain | Self::Socket | Self::MemoryFile => &[],
        };
        run_successfully(
            python()
                .arg(repo_path("tests/servers/memcached/client.py"))
                .args([action, address])
                .args(options),
        );
    }
}

/// Checks that `drift` is clean and finds a change in each deployment, and that `analyze` reads them all. `run` takes a spec
/// and a command with its options.
#[track_caller]
pub(crate) fn expect_drift_and_analyze(spec: &str, features: &[Feature], run: impl Fn(&str, &[&str]) -> Run) {
    let clean = run(spec, &["drift"]);
    assert_eq!(clean.code, Some(0), "{}", clean.combined_output());

    let changed = run(&spec.replace("threads = 2", "threads = 3"), &["drift", "--format=json"]);
    let report: Value = serde_json::from_str(&changed.out).unwrap();
    let nodes = report["nodes"].as_array().unwrap();
    let found = nodes.iter().filter(|node| node["differences"].to_string().contains("threads"));
    assert_eq!((changed.code, found.count()), (Some(1), features.len()), "{report:#}");

    let analysis = run(spec, &["analyze", "--for=200ms", "--format=json"]);
    assert_eq!(analysis.code, Some(0), "{}", analysis.combined_output());
    assert!(!analysis.out.contains("has no effect"), "{}", analysis.out);
    let report: Value = serde_json::from_str(&analysis.out).unwrap();
    for feature in features {
        let deployments = report["deployments"].as_array().unwrap();
        let deployment = deployments.iter().find(|deployment| deployment["name"] == feature.name()).unwrap();
        let has_login = matches!(feature, Feature::AuthFile | Feature::Sasl);
        assert_eq!(
            deployment["established"]["whoGetsIn"]["answer"],
            if has_login { "users" } else { "anyone" },
            "{deployment:#}"
        );
    }
}
