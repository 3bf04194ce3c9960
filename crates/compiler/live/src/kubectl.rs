//! Reaches pods through the user's `kubectl`, with its current context and credentials.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Output, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, TryRecvError};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::thread;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use serde::Deserialize;
use serde::de::DeserializeOwned;

/// How long a call of `kubectl` may take. A plugin may have to fetch credentials first.
const TIMEOUT: Duration = Duration::from_secs(30);
const ZONE_LABEL: &str = "topology.kubernetes.io/zone";
/// The label with the directory name of a deployment. See templates/kubernetes.yaml.j2.
const GROUP_LABEL: &str = "app.kubernetes.io/instance";

/// Runs `kubectl` until our end of its input closes, so that it also ends if this process is killed.
///
/// The shell starts `kubectl` in the background, closes its own output so that the pipes end when `kubectl` does, and
/// blocks in `read`.
const FORWARD: &str = r#"kubectl "$@" </dev/null & exec >&- 2>&-; read -r _; kill $! 2>/dev/null; wait"#;

/// The pods of one namespace.
#[derive(Debug)]
pub struct Kubectl {
    namespace: String,
    pods: OnceLock<Vec<Pod>>,
    zones: OnceLock<BTreeMap<String, String>>,
    /// The port forwards, by pod and port. Each has its own lock, so that they can start at the same time.
    forwards: Mutex<BTreeMap<(String, u16), SharedForward>>,
}

type SharedForward = Arc<Mutex<Option<Forward>>>;

/// A pod that runs from our manifests.
#[derive(Debug, Clone)]
pub struct Pod {
    pub name: String,
    /// The directory name of its deployment or Sentinel set.
    pub group: String,
    /// `None` until it runs.
    pub ip: Option<String>,
    /// The Kubernetes node. `None` until it is scheduled.
    pub host: Option<String>,
    /// Whether Services send clients to it.
    pub is_ready: bool,
}

/// A running `kubectl port-forward`.
#[derive(Debug)]
struct Forward {
    shell: Child,
    local: SocketAddr,
    /// Receives the first line that `kubectl` prints. The channel closes when `kubectl` exits.
    output: Receiver<String>,
}

#[derive(Deserialize)]
struct List {
    items: Vec<Object>,
}

#[derive(Deserialize)]
struct Object {
    metadata: Metadata,
    #[serde(default)]
    spec: serde_json::Value,
    #[serde(default)]
    status: serde_json::Value,
}

#[derive(Deserialize)]
struct Metadata {
    name: String,
    #[serde(default)]
    labels: BTreeMap<String, String>,
}

impl Object {
    /// `None` if the pod has no [`GROUP_LABEL`].
    fn into_pod(mut self) -> Option<Pod> {
        let mut conditions = self.status["conditions"].as_array().into_iter().flatten();
        Some(Pod {
            is_ready: conditions
                .any(|condition| condition["type"] == "Ready" && condition["status"] == "True"),
            group: self.metadata.labels.remove(GROUP_LABEL)?,
            name: self.metadata.name,
            ip: self.status["podIP"].as_str().map(str::to_owned),
            host: self.spec["nodeName"].as_str().map(str::to_owned),
        })
    }

    /// `None` if the Kubernetes node has no zone.
    fn into_name_and_zone(mut self) -> Option<(String, String)> {
        let zone = self.metadata.labels.remove(ZONE_LABEL)?;
        Some((self.metadata.name, zone))
    }
}

impl Kubectl {
    /// `None` if `kubectl` is not in `PATH`.
    pub fn find(namespace: &str) -> Option<Arc<Self>> {
        which::which("kubectl").ok()?;
        Some(Arc::new(Kubectl {
            namespace: namespace.to_owned(),
            pods: OnceLock::new(),
            zones: OnceLock::new(),
            forwards: Mutex::default(),
        }))
    }

    /// Our pods, as they were at the first call. Empty if they cannot be listed; connecting to one then shows why.
    pub fn pods(&self) -> &[Pod] {
        self.pods.get_or_init(|| {
            let list: Option<List> =
                self.get(&["pods", "--selector=app.kubernetes.io/managed-by=cachewright"]);
            list.map_or_default(|list| list.items.into_iter().filter_map(Object::into_pod).collect())
        })
    }

    pub fn pod(&self, name: &str) -> Option<&Pod> {
        self.pods().iter().find(|pod| pod.name == name)
    }

    /// The zone of a pod's Kubernetes node. `None` if that node has no zone, or the user may not list nodes.
    pub fn zone(&self, pod: &Pod) -> Option<&str> {
        let zones = self.zones.get_or_init(|| {
            let list: Option<List> = self.get(&["nodes"]);
            let nodes = list.into_iter().flat_map(|list| list.items);
            nodes.filter_map(Object::into_name_and_zone).collect()
        });
        zones.get(pod.host.as_ref()?).map(String::as_str)
    }

    fn get<T: DeserializeOwned>(&self, what: &[&str]) -> Option<T> {
        let mut command = Command::new("kubectl");
        command.args(["get", "--output=json", &format!("--namespace={}", self.namespace)]);
        // `--request-timeout` would turn off the credentials of a pod, and would not cover a plugin that hangs.
        let output = output_within(command.args(what), TIMEOUT)
            .inspect_err(|error| tracing::debug!(%error, "kubectl get {}", what.join(" ")))
            .ok()?;
        tracing::debug!(error = ?String::from_utf8_lossy(&output.stderr), "kubectl get {}", what.join(" "));
        if !output.status.success() {
            return None;
        }
        serde_json::from_slice(&output.stdout).ok()
    }

    /// A loopback address that leads to a port of a pod. It blocks while `kubectl` starts, and fails with its message.
    pub(super) fn forward(&self, pod: &str, port: u16) -> io::Result<SocketAddr> {
        let shared = {
            let mut forwards = self.forwards.lock().unwrap_or_else(PoisonError::into_inner);
            Arc::clone(forwards.entry((pod.to_owned(), port)).or_default())
        };
        let mut forward = shared.lock().unwrap_or_else(PoisonError::into_inner);
        // `kubectl` exits when the pod is replaced or refuses a connection. Then it must be started again.
        match &*forward {
            Some(running) if running.output.try_recv() != Err(TryRecvError::Disconnected) => {
                Ok(running.local)
            }
            _ => Ok(forward.insert(Forward::start(&self.namespace, pod, port)?).local),
        }
    }
}

/// Runs a command without input, and kills it if it has not ended in time.
fn output_within(command: &mut Command, timeout: Duration) -> io::Result<Output> {
    let child = command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let pid = Pid::from_child(&child);
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || sender.send(child.wait_with_output()));
    receiver.recv_timeout(timeout).unwrap_or_else(|_| {
        // The thread has not collected the process yet, so the ID cannot belong to another one.
        let _ = kill_process(pid, Signal::KILL);
        Err(io::ErrorKind::TimedOut.into())
    })
}

impl Forward {
    fn start(namespace: &str, pod: &str, port: u16) -> io::Result<Self> {
        let mut command = Command::new("sh");
        command.args(["-c", FORWARD, "sh", "port-forward", "--address=127.0.0.1"]);
        command.args([format!("--namespace={namespace}"), format!("pod/{pod}"), format!(":{port}")]);
        // Ctrl-C must not reach `kubectl`, because a switchover or a restore still has commands to send.
        command.process_group(0);
        let mut shell =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let stdout = shell.stdout.take();
        let stderr = shell.stderr.take();

        let (sender, output) = mpsc::channel();
        // `kubectl` prints a line for each connection, and blocks unless those lines are read.
        thread::spawn(move || {
            let mut lines =
                stdout.into_iter().flat_map(|pipe| BufReader::new(pipe).lines()).map_while(Result::ok);
            if let Some(first) = lines.next() {
                let _ = sender.send(first);
            }
            lines.for_each(drop);
        });
        let errors = thread::spawn(move || {
            let mut text = String::new();
            if let Some(mut pipe) = stderr {
                let _ = pipe.read_to_string(&mut text);
            }
            text
        });

        // Built before the address is known, so that dropping it stops `kubectl` after an error.
        let mut forward = Forward { shell, local: (Ipv4Addr::LOCALHOST, 0).into(), output };
        let problem = match forward.output.recv_timeout(TIMEOUT) {
            Ok(line) => match local_address(&line) {
                Some(local) => {
                    forward.local = local;
                    return Ok(forward);
                }
                None => format!("unexpected output: {}", line.escape_debug()),
            },
            Err(RecvTimeoutError::Timeout) => "no answer in time".to_owned(),
            Err(RecvTimeoutError::Disconnected) => {
                let text = errors.join().unwrap_or_default();
                text.lines().last().unwrap_or("it has exited").replace(char::is_control, " ")
            }
        };
        Err(io::Error::other(format!("kubectl port-forward: {problem}")))
    }
}

impl Drop for Forward {
    fn drop(&mut self) {
        // `wait` first closes the shell's input, which makes the `FORWARD` script stop `kubectl`.
        let _ = self.shell.wait();
    }
}

/// Reads `Forwarding from 127.0.0.1:40123 -> 6379`.
fn local_address(line: &str) -> Option<SocketAddr> {
    line.strip_prefix("Forwarding from ")?.split(' ').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_that_hangs_is_given_up() {
        let error = output_within(Command::new("sleep").arg("600"), Duration::from_millis(10)).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert_eq!(output_within(Command::new("echo").arg("pods"), TIMEOUT).unwrap().stdout, b"pods\n");
    }
}
