//! A spec that runs in a namespace of the test cluster.

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use cachewright_test_servers::logs;
use cachewright_test_servers::servers::Engine;
use cachewright_test_servers::tools::run_successfully;
use cachewright_test_servers::wait::try_until;
use tempfile::TempDir;

use super::cluster::{bootstrap_script, image, server};
use crate::platforms::year::only_names_data_set_aside;
use crate::platforms::{PASSWORD, Topology, VARIABLES, render, spec};
use crate::support::cli::{BINARY, Run, capture, stdout_and_stderr};
use crate::support::writer::{Access, Load, Writer};

/// For a rollout of three pods, each of which may wait 30 seconds for DNS.
pub(super) const TIMEOUT: Duration = Duration::from_mins(7);
pub(super) const SPEC_FILE: &str = "spec.toml";

/// A namespace, and a directory with the spec and its rendered files. Dropping it deletes the pods.
pub(super) struct Release {
    pub(super) namespace: String,
    pub(super) dir: TempDir,
}

/// The common spec of the platforms, with an admin. `survives` spreads its pods over the zones.
pub(super) fn spread_spec(topology: Topology, engine: Engine) -> String {
    let text = spec("kubernetes", topology, server(engine), &image(engine));
    let more =
        "survives = 'zone'\nusers.admin = { password.env = 'APP_PASSWORD', rules = '~* +@all' }\ntopology =";
    // The writer does not log in to sentinels.
    text.replace("topology =", more)
        .replace("[sentinels.main]", "[sentinels.main]\nconfig.protected-mode = false")
}

/// The login of the user `app`.
pub(super) fn access() -> Access {
    Access { user: "app".to_owned(), password: PASSWORD.to_owned(), tls: None, names: Arc::default() }
}

impl Release {
    /// Creates the namespace, with the strictest level of Pod Security, and the Secret.
    pub(super) fn new(namespace: &str) -> Self {
        let release = Release { namespace: namespace.to_owned(), dir: TempDir::new().unwrap() };
        release.kubectl(&format!("create namespace {namespace}"));
        release
            .kubectl(&format!("label namespace {namespace} pod-security.kubernetes.io/enforce=restricted"));
        let keys = VARIABLES.map(|name| format!("--from-literal={name}={PASSWORD}"));
        release.kubectl(&format!("create secret generic test {}", keys.join(" ")));
        release
    }

    pub(super) fn install(namespace: &str, spec: &str) -> Self {
        let release = Release::new(namespace);
        release.apply(spec);
        release
    }

    /// Writes and renders a spec, without applying it.
    pub(super) fn write_spec(&self, spec: &str) {
        std::fs::write(self.dir.path().join(SPEC_FILE), format!("namespace = '{}'\n{spec}", self.namespace))
            .unwrap();
        render(self.dir.path(), SPEC_FILE);
    }

    /// Renders and applies a spec, and waits for the rollout.
    pub(super) fn apply(&self, spec: &str) {
        self.write_spec(spec);
        self.kubectl("apply --kustomize=out");
        self.settle();
    }

    /// Waits until all rollouts have finished.
    #[track_caller]
    pub(super) fn settle(&self) {
        self.kubectl(&format!("rollout status statefulset --timeout={}s", TIMEOUT.as_secs()));
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("kubectl");
        command.args(["--namespace", &self.namespace]).args(line.split(' ')).current_dir(&self.dir);
        command
    }

    #[track_caller]
    pub(super) fn kubectl(&self, line: &str) -> String {
        run_successfully(&mut self.command(line))
    }

    #[track_caller]
    pub(super) fn exec(&self, pod: &str, script: &str) -> String {
        run_successfully(self.command(&format!("exec {pod} -- sh -c")).arg(script))
    }

    pub(super) fn try_exec(&self, pod: &str, script: &str) {
        self.command(&format!("exec {pod} -- sh -c")).arg(script).output().unwrap();
    }

    /// Runs `kubectl` and returns its output, even if it fails.
    pub(super) fn try_kubectl(&self, line: &str) -> String {
        stdout_and_stderr(&self.command(line).output().unwrap())
    }

    #[track_caller]
    pub(super) fn wait_for_output(&self, line: &str, wanted: &str) {
        self.wait_until(&format!("`kubectl {line}` prints {wanted:?}"), || {
            self.try_kubectl(line).contains(wanted)
        });
    }

    #[track_caller]
    pub(super) fn wait_until(&self, what: &str, condition: impl Fn() -> bool) {
        assert!(try_until(TIMEOUT, || condition().then_some(())).is_some(), "{}: {what}", self.namespace);
    }

    pub(super) fn set_secret(&self, name: &str, value: &str) {
        self.kubectl(&format!(r#"patch secret test --patch={{"stringData":{{"{name}":"{value}"}}}}"#));
    }

    /// Runs cachewright on a machine that only reaches the API server. The first word is the command.
    pub(super) fn cachewright(&self, line: &str) -> Run {
        let mut words = line.split(' ');
        let mut command = bootstrap_script();
        command.args(["outside", BINARY, words.next().unwrap(), SPEC_FILE]).args(words);
        command.env("CACHEWRIGHT_SERVERS", server(Engine::Redis).binary.parent().unwrap());
        capture(command.envs(VARIABLES.map(|name| (name, PASSWORD))).current_dir(&self.dir))
    }

    #[track_caller]
    pub(super) fn succeed(&self, line: &str) {
        let run = self.cachewright(line);
        assert_eq!(run.code, Some(0), "{}: {line}: {}", self.namespace, run.combined_output());
    }

    /// After a rollout, servers may still have old addresses from DNS.
    #[track_caller]
    pub(super) fn wait_for_no_drift(&self) {
        let is_clean = || (self.cachewright("drift").code == Some(0)).then_some(());
        if try_until(Duration::from_mins(3), is_clean).is_none() {
            self.succeed("drift");
        }
    }

    /// Like [`Self::wait_for_no_drift`], after a crash.
    #[track_caller]
    pub(super) fn wait_for_recovery(&self) {
        self.wait_until("the servers have recovered", || {
            let drift = self.cachewright("drift");
            drift.code == Some(0) || only_names_data_set_aside(&drift)
        });
    }

    /// The name of a pod in the cluster's DNS.
    pub(super) fn host(&self, pod: &str) -> String {
        let service = if pod.starts_with("sentinels") { "sentinels-main" } else { "cache" };
        format!("{pod}.{service}.{}.svc", self.namespace)
    }

    /// Connects by address, which is never stale.
    pub(super) fn connect(&self, pod: &str) -> redis::Connection {
        let ip = self.kubectl(&format!("get pod {pod} --output=jsonpath={{.status.podIP}}"));
        access().connect(&format!("{ip}:6379"), true).unwrap()
    }

    pub(super) fn is_primary(&self, pod: &str) -> bool {
        redis::cmd("INFO").query::<String>(&mut self.connect(pod)).unwrap().contains("role:master")
    }

    /// Starts a client that writes all the time. Returns after it has written each of its keys once.
    pub(super) fn writer(&self, topology: Topology) -> Writer {
        let mut load = Load { pause: Duration::from_millis(20), ..Load::default() };
        load.keys.truncate(30);
        let writer = Writer::with_load(topology.route(|pod| self.host(pod)), access(), load);
        wait_for_round(&writer);
        writer
    }
}

/// Waits until the writer has written all its keys once more. The timeout allows for a failover and for stale DNS.
#[track_caller]
pub(super) fn wait_for_round(writer: &Writer) {
    let is_done = writer.next_round();
    assert!(try_until(TIMEOUT, || is_done().then_some(())).is_some(), "writes have stopped");
}

impl Drop for Release {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let keep = |name: &str, line: &str| {
                logs::keep_output(&format!("{}-{name}", self.namespace), &mut self.command(line));
            };
            keep("pods", "get pods --output=wide");
            keep("events", "get events --field-selector=type=Warning");
            for pod in self.try_kubectl("get pods --output=name").lines() {
                keep(pod, &format!("logs --prefix --timestamps --all-containers {pod}"));
            }
        }
        self.try_kubectl("delete deployment,statefulset,pod --all --force --grace-period=0 --wait=false");
    }
}
