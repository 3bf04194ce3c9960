//! Gives the manifests to a real kube-apiserver with the StatefulSet controller. There is no kubelet, so the test runs the
//! pods that the controller creates with Docker: with their commands, environment, files, user, limits and probes.

use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use cachewright_test_servers::files::{set_mode, write};
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::tools::{run_successfully, tool_path};
use cachewright_test_servers::wait::try_until;
use serde_json::Value;
use tempfile::TempDir;

use super::{Network, PASSWORD, Topology, docker, render, render_example, spec};
use crate::containers::Image;
use crate::support::cli::{run_in, stdout_and_stderr};
use crate::support::writer::Writer;

const TIMEOUT: Duration = Duration::from_mins(3);

struct ControlPlane {
    dir: TempDir,
    processes: Vec<Child>,
    _ports: [Port; 3],
}

impl ControlPlane {
    fn start() -> Self {
        let ports = [(); 3].map(|()| Port::reserve());
        let [client, peer, api] = ports.each_ref().map(Port::number);
        let mut plane = ControlPlane { dir: TempDir::new().unwrap(), processes: Vec::new(), _ports: ports };
        let dir = plane.dir.path().to_owned();
        set_mode(&dir, 0o755);
        run_successfully(Command::new("openssl").args(["genrsa", "-out", "key", "2048"]).current_dir(&dir));
        write(&dir.join("tokens"), b"t,admin,1,system:masters", 0o600);
        let config = format!(
            "{{apiVersion: v1, kind: Config, current-context: c, contexts: [{{name: c, context: {{cluster: c, user: u}}}}], \
             clusters: [{{name: c, cluster: {{server: 'https://127.0.0.1:{api}', insecure-skip-tls-verify: true}}}}], \
             users: [{{name: u, user: {{token: t}}}}]}}"
        );
        write(&dir.join("config"), config.as_bytes(), 0o600);
        let etcd = format!("http://127.0.0.1:{client}");
        plane.spawn(&format!("etcd --listen-client-urls={etcd} --advertise-client-urls={etcd} --listen-peer-urls=http://127.0.0.1:{peer}"));
        plane.spawn(&format!(
            "kube-apiserver --etcd-servers={etcd} --bind-address=127.0.0.1 --advertise-address=127.0.0.1 --secure-port={api} \
             --endpoint-reconciler-type=none --cert-dir=certs --token-auth-file=tokens --service-account-key-file=key \
             --service-account-signing-key-file=key --service-account-issuer=test --service-cluster-ip-range=127.200.0.0/24"
        ));
        try_until(TIMEOUT, || {
            plane.command("get --raw /readyz").output().unwrap().status.success().then_some(())
        })
        .unwrap();
        plane.spawn("kube-controller-manager --kubeconfig=config --secure-port=0 --leader-elect=false --controllers=statefulset,serviceaccount,disruption");
        plane
    }

    fn program(&self, line: &str) -> Command {
        let mut words = line.split(' ');
        let mut command = Command::new(tool_path(&format!("kubernetes/bin/{}", words.next().unwrap())));
        command.args(words).current_dir(&self.dir);
        command
    }

    fn spawn(&mut self, line: &str) {
        self.processes.push(self.program(line).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap());
    }

    fn command(&self, args: &str) -> Command {
        self.program(&format!("kubectl --kubeconfig=config --cache-dir=cache --warnings-as-errors {args}"))
    }

    /// Applies `out` to a namespace that enforces the strictest Pod Security level, and returns its pods.
    fn apply(&self, namespace: &str, count: usize) -> Vec<Value> {
        let levels =
            "pod-security.kubernetes.io/enforce=restricted pod-security.kubernetes.io/warn=restricted";
        for args in [
            format!("create namespace {namespace}"),
            format!("label namespace {namespace} {levels}"),
            "apply -k out".to_owned(),
        ] {
            run_successfully(&mut self.command(&args));
        }
        try_until(TIMEOUT, || {
            self.get(namespace, "pods")["items"].as_array().filter(|pods| pods.len() == count).cloned()
        })
        .unwrap()
    }

    fn get(&self, namespace: &str, what: &str) -> Value {
        serde_json::from_str(&run_successfully(
            &mut self.command(&format!("get -n {namespace} -o json {what}")),
        ))
        .unwrap()
    }
}

impl Drop for ControlPlane {
    fn drop(&mut self) {
        for process in &mut self.processes {
            let _ = process.kill().and_then(|()| process.wait());
        }
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

/// A pod as a Docker container.
struct Pod {
    name: String,
    /// Its name in the cluster's DNS.
    host: String,
    container: String,
    /// For `docker run`.
    arguments: Vec<String>,
    spec: Value,
}

impl Pod {
    fn new(plane: &ControlPlane, pod: &Value, network: &Network) -> Self {
        let (name, namespace) = (text(&pod["metadata"]["name"]), text(&pod["metadata"]["namespace"]));
        let (spec, container, security) =
            (&pod["spec"], &pod["spec"]["containers"][0], &pod["spec"]["securityContext"]);
        let host = format!("{}.{}.{namespace}.svc", text(&spec["hostname"]), text(&spec["subdomain"]));
        let mut arguments = vec![
            format!("--hostname={name}"),
            format!("--network-alias={host}"),
            format!("--user={}:{}", security["runAsUser"], security["runAsGroup"]),
            format!("--memory={}", text(&container["resources"]["limits"]["memory"]).replace("Mi", "m")),
            format!("--stop-timeout={}", spec["terminationGracePeriodSeconds"]),
            format!("--network={}", network.name),
        ];
        arguments.extend(
            ["--read-only", "--cap-drop=ALL", "--dns=127.0.0.1", "--dns-search=.", "--entrypoint="]
                .map(str::to_owned),
        );
        let value = |variable: &Value| {
            if variable["valueFrom"]["secretKeyRef"].is_object() { PASSWORD } else { name }
        };
        arguments.extend(
            items(&container["env"])
                .map(|variable| format!("--env={}={}", text(&variable["name"]), value(variable))),
        );
        for mount in items(&container["volumeMounts"]) {
            let volume = items(&spec["volumes"]).find(|volume| volume["name"] == mount["name"]).unwrap();
            let dir: PathBuf = plane.dir.path().join(format!("{namespace}-{name}-{}", text(&mount["name"])));
            let path = text(&mount["mountPath"]);
            arguments.push(match volume["configMap"]["name"].as_str() {
                Some(map) => {
                    for (key, content) in
                        plane.get(namespace, &format!("configmap {map}"))["data"].as_object().unwrap()
                    {
                        let item = items(&volume["configMap"]["items"]).find(|item| item["key"] == **key);
                        write(
                            &dir.join(item.map_or(&**key, |item| text(&item["path"]))),
                            text(content).as_bytes(),
                            0o644,
                        );
                    }
                    format!("--volume={}:{path}:ro", dir.display())
                }
                None if volume["emptyDir"].is_object() => format!("--tmpfs={path}:mode=1777"),
                None => {
                    std::fs::create_dir(&dir).unwrap();
                    std::os::unix::fs::chown(
                        &dir,
                        Some(0),
                        security["fsGroup"].as_u64().map(|id| id.try_into().unwrap()),
                    )
                    .unwrap();
                    set_mode(&dir, 0o2775);
                    format!("--volume={}:{path}", dir.display())
                }
            });
        }
        arguments.push(text(&container["image"]).to_owned());
        arguments
            .extend(items(&container["command"]).map(|word| text(word).replace("$(CACHEWRIGHT_NODE)", name)));
        Pod {
            name: name.to_owned(),
            host,
            container: format!("{}-{name}", network.name),
            arguments,
            spec: container.clone(),
        }
    }

    fn start(&self, network: &Network, number: usize) {
        let options =
            ["run", "--detach", "--name", &self.container, "--ip", &network.assign(&self.host, number)];
        run_successfully(Command::new("docker").args(options).args(&self.arguments));
    }

    fn passes(&self, probe: &str) -> bool {
        let command = items(&self.spec[probe]["exec"]["command"]).map(text);
        Command::new("docker")
            .args(["exec", &self.container])
            .args(command)
            .output()
            .unwrap()
            .status
            .success()
    }

    fn wait_until_ready(&self) {
        assert!(
            try_until(TIMEOUT, || self.passes("readinessProbe").then_some(())).is_some(),
            "{}",
            self.name
        );
        assert!(self.passes("livenessProbe"));
    }

    fn delete(&self) {
        docker(&["stop", &self.container]);
        assert_eq!(docker(&["wait", &self.container]).trim(), "0", "{}", self.name);
        docker(&["rm", "--volumes", &self.container]);
    }
}

impl Drop for Pod {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!(
                "{}",
                stdout_and_stderr(
                    &Command::new("docker").args(["logs", "--tail=40", &self.container]).output().unwrap()
                )
            );
        }
        let _ = Command::new("docker").args(["rm", "--force", "--volumes", &self.container]).output();
    }
}

#[test]
#[ignore = "needs kube-apiserver: run scripts/test --long"]
fn long_run_the_api_server_accepts_the_example_and_check_finds_nothing_in_it() {
    let plane = ControlPlane::start();
    render_example(plane.dir.path(), "kubernetes");
    plane.apply("caches", 14);
    std::fs::write(plane.dir.path().join("all.yaml"), run_successfully(&mut plane.command("kustomize out")))
        .unwrap();
    let run = run_in(plane.dir.path(), &["check", "all.yaml"]);
    assert!(run.out.ends_with("no findings\n") && !run.out.contains("partly"), "{}", run.combined_output());
}

#[test]
#[ignore = "needs kube-apiserver and Docker: run scripts/test --faults --long"]
fn long_run_pods_lose_no_write_as_root() {
    let (plane, server) = (ControlPlane::start(), Servers::get(Engine::Redis, "7.4"));
    let image = Image::build(server);
    for (topology, namespace) in [(Topology::Sentinel, "watched"), (Topology::Cluster, "sharded")] {
        let text = format!("namespace = '{namespace}'\n{}", spec("kubernetes", topology, server, &image.tag));
        std::fs::write(plane.dir.path().join("cachewright.toml"), text).unwrap();
        render(plane.dir.path(), "cachewright.toml");
        let (network, names) = (Network::create(), topology.nodes());
        let mut pods: Vec<Pod> =
            plane.apply(namespace, names.len()).iter().map(|pod| Pod::new(&plane, pod, &network)).collect();
        pods.sort_by_key(|pod| names.iter().position(|name| *name == pod.name));
        let start_all = |first: usize| {
            pods.iter().zip(first..).for_each(|(pod, number)| pod.start(&network, number));
            pods.iter().for_each(Pod::wait_until_ready);
        };
        start_all(10);
        let route = topology.route(|name| pods.iter().find(|pod| pod.name == name).unwrap().host.clone());
        let writer = Writer::start(route, network.access.clone());
        // StatefulSets roll independently, so all shards hand over at once.
        std::thread::scope(|scope| {
            let numbered = pods
                .chunk_by(|a, b| a.name[..a.name.len() - 1] == b.name[..b.name.len() - 1])
                .zip((20..).step_by(5));
            for (workload, first) in numbered {
                let network = &network;
                scope.spawn(move || {
                    for (pod, number) in workload.iter().zip(first..) {
                        pod.delete();
                        pod.start(network, number);
                        pod.wait_until_ready();
                    }
                });
            }
        });
        writer.wait_for_round();
        std::thread::scope(|scope| pods.iter().for_each(|pod| drop(scope.spawn(|| pod.delete()))));
        start_all(40);
        println!("{:?}", writer.finish());
    }
}
