//! The examples for containers and Kubernetes: they mount the rendered files, and the entry point starts real
//! servers.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::support::files::{repo_path, set_mode, write};
use crate::support::is_root;
use crate::support::port::Port;
use crate::support::running_server::RunningServer;
use crate::support::servers::{Engine, Server, Servers, Version};
use crate::support::spec_files::SpecFiles;
use crate::support::wait;
use serde::Deserialize;
use serde_yaml_ng::Value;
use tempfile::TempDir;

fn example_dir(example: &str) -> PathBuf {
    repo_path("examples").join(example)
}

/// Every rendered file and its directories, including start.sh.
fn rendered_paths(example: &str) -> BTreeSet<String> {
    let artifacts = SpecFiles::default().render(&example_dir(example).join("cache.toml"));
    let mut rendered_paths = BTreeSet::new();

    for artifact in &artifacts {
        rendered_paths.insert(artifact.path.clone());
        let Some((dir, _)) = artifact.path.rsplit_once('/') else { continue };
        rendered_paths.insert(dir.to_owned());
    }
    rendered_paths
}

fn documents(file: &Path) -> Vec<Value> {
    let text = std::fs::read_to_string(file).unwrap();
    let documents = serde_yaml_ng::Deserializer::from_str(&text);
    documents.map(|document| Value::deserialize(document).unwrap()).collect()
}

fn texts(list: &Value) -> Vec<&str> {
    list.as_sequence().unwrap().iter().map(|item| item.as_str().unwrap()).collect()
}

#[test]
fn compose_mounts_what_is_rendered() {
    let (example, rendered) = (example_dir("container"), rendered_paths("container"));
    let compose = &documents(&example.join("compose.yaml"))[0];
    let services = compose["services"].as_mapping().unwrap();
    for (name, service) in services {
        let name = name.as_str().unwrap();
        assert_eq!(service["hostname"].as_str(), Some(name), "the spec's address");
        assert!(rendered.contains(&format!("sessions/{name}")), "{name} is a node");
        let mut mounted = Vec::new();
        for volume in texts(&service["volumes"]) {
            let (source, target) = volume.split_once(':').unwrap();
            mounted.push(target);
            match (source.strip_prefix("./out/"), source.strip_prefix("./")) {
                (Some(path), _) => assert!(rendered.contains(path), "{path} is not rendered"),
                (None, Some(file)) => assert!(example.join(file).exists(), "{file}"),
                (None, None) => assert!(compose["volumes"].get(source).is_some(), "{source} is declared"),
            }
        }
        assert_eq!(mounted, ["/entrypoint.sh:ro", "/node:ro", "/data"], "{name}");
        for secret in texts(&service["secrets"]) {
            assert!(compose["secrets"].get(secret).is_some(), "{secret} is declared");
            let path = format!("/run/secrets/{secret}");
            assert_eq!(service["environment"]["CACHEWRIGHT_SECRETS"].as_str(), Some(path.as_str()));
        }
    }
    assert_eq!(services.len(), rendered.iter().filter(|path| path.ends_with("/redis.conf")).count());
}

#[test]
fn pods_mount_what_is_rendered() {
    let (example, rendered) = (example_dir("kubernetes"), rendered_paths("kubernetes"));
    let kustomization = &documents(&example.join("kustomization.yaml"))[0];
    let mut config_map_files = BTreeSet::new();
    for map in kustomization["configMapGenerator"].as_sequence().unwrap() {
        for file in texts(&map["files"]) {
            let path = file.strip_prefix("out/").unwrap();
            assert!(rendered.contains(path), "{path} is not rendered");
            let (node, file) = path.strip_prefix("sessions/").unwrap().split_once('/').unwrap();
            assert_eq!(map["name"].as_str(), Some(node));
            config_map_files.insert((node.to_owned(), file.to_owned(), format!("{node}/{file}")));
        }
    }
    let resources = texts(&kustomization["resources"]);
    let objects: Vec<Value> = resources.iter().flat_map(|file| documents(&example.join(file))).collect();
    let by_kind = |kind: &str| objects.iter().find(|object| object["kind"].as_str() == Some(kind)).unwrap();
    let stateful_set = &by_kind("StatefulSet")["spec"];
    assert_eq!(stateful_set["serviceName"], by_kind("Service")["metadata"]["name"]);
    assert_eq!(by_kind("Service")["spec"]["selector"], stateful_set["selector"]["matchLabels"]);
    let pod = &stateful_set["template"]["spec"];
    let mut mounted = BTreeSet::new();
    for source in pod["volumes"][0]["projected"]["sources"].as_sequence().unwrap() {
        let map = &source["configMap"];
        for item in map["items"].as_sequence().unwrap() {
            let text = |value: &Value| value.as_str().unwrap().to_owned();
            mounted.insert((text(&map["name"]), text(&item["key"]), text(&item["path"])));
        }
    }
    assert_eq!(mounted, config_map_files, "every file of a map gets its place below the node's name");
    let nodes: BTreeSet<&str> = config_map_files.iter().map(|(node, ..)| node.as_str()).collect();
    let pods: Vec<String> =
        (0..stateful_set["replicas"].as_u64().unwrap()).map(|number| format!("sessions-{number}")).collect();
    assert!(nodes.into_iter().eq(pods.iter().map(String::as_str)), "pods are nodes");
    let namespace = kustomization["namespace"].as_str().unwrap();
    let spec = std::fs::read_to_string(example.join("cache.toml")).unwrap();
    for pod in pods {
        assert!(spec.contains(&format!("\"{pod}.sessions.{namespace}.svc.cluster.local\"")), "{pod}");
    }
    let container = &pod["containers"][0];
    assert_eq!(container["volumeMounts"][0]["mountPath"].as_str(), Some("/data"));
    let secrets = &kustomization["secretGenerator"][0]["name"];
    assert_eq!(&container["envFrom"][0]["secretRef"]["name"], secrets);
}

/// The user for servers if the tests run as root: a user without any files.
const NOBODY: &str = "nobody";

/// The container example, rendered for one server version into a temporary directory.
struct ContainerHost {
    root: TempDir,
    conf_file_name: &'static str,
    port: Port,
}

impl ContainerHost {
    fn new(server: &Server) -> Self {
        let root = TempDir::with_prefix("cachewright-container-").unwrap();
        set_mode(root.path(), 0o755);
        let Version(major, minor, _) = server.version;
        let (engine, port) = (server.engine.name(), Port::reserve());
        let tls = server.has_tls();
        let mut layer = format!(
            "format = 1\nname = \"here\"\nextends = [\"cache.toml\"]\n[hosts]\n\
             sessions-1 = {{ address = \"127.0.0.2\" }}\nsessions-2 = {{ address = \"127.0.0.3\" }}\n\
             [{engine}.sessions]\nport = {}\nbuild = {{ tls = {tls}, defrag = false }}\n",
            port.number()
        );
        for node in ["sessions-1", "sessions-2"] {
            let data = root.path().join("data").join(node);
            std::fs::create_dir_all(&data).unwrap();
            chown_to_server_user(&data);
            writeln!(layer, "nodes.{node}.data-dir = \"{}\"", data.display()).unwrap();
        }
        let top = example_dir("container").join("here.toml");
        let spec_files = SpecFiles {
            engine_and_version: Some((engine, format!("{major}.{minor}"))),
            ..SpecFiles::default()
        };
        let artifacts = spec_files.with_file(&top, layer).render(&top);
        for artifact in &artifacts {
            let path = root.path().join("out").join(&artifact.path);
            write(&path, &artifact.bytes, artifact.mode);
        }
        let secrets = "ADMIN_PASSWORD=the admin\nAPP_PASSWORD=b\nREPLICA_PASSWORD=the replica\n";
        std::fs::write(root.path().join("secrets.env"), secrets).unwrap();
        set_mode(&root.path().join("secrets.env"), 0o600);
        let conf = if server.engine == Engine::Valkey { "valkey.conf" } else { "redis.conf" };
        ContainerHost { root, conf_file_name: conf, port }
    }

    fn data_dir(&self, node: &str) -> PathBuf {
        self.root.path().join("data").join(node)
    }

    /// Starts a node through the entry point, like its container.
    fn start(&self, server: &Server, node: &str, address: u8) -> RunningServer {
        let root = self.root.path().display();
        let program = self.root.path().join(format!("{node}.sh"));
        let text = format!(
            "#!/bin/sh\nexport NODE='{root}/out/sessions/{node}' OWN='{root}/own-{node}' RUN_AS={NOBODY}\n\
             export CACHEWRIGHT_SECRETS='{root}/secrets.env'\nexec '{}' '{}' \"$@\"\n",
            example_dir("container").join("entrypoint.sh").display(),
            server.binary.canonicalize().unwrap().display(),
        );
        write(&program, text.as_bytes(), 0o755);
        let server = Server { binary: program, ..server.clone() };
        let socket_addr = SocketAddrV4::new(Ipv4Addr::new(127, 0, 0, address), self.port.number());
        server.launch().only_args([]).listening_at(socket_addr).login(Some("admin"), "the admin").start()
    }
}

/// Makes the server's user the owner of a data directory, as it is for the container image's volumes.
fn chown_to_server_user(data: &Path) {
    set_mode(data, 0o700);
    if is_root() {
        assert!(Command::new("chown").arg(NOBODY).arg(data).status().unwrap().success());
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_entry_point_starts_every_server() {
    for server in Servers::redis_and_valkey() {
        let host = ContainerHost::new(server);
        let primary = host.start(server, "sessions-1", 2);
        let replica = host.start(server, "sessions-2", 3);
        for (instance, node) in [(&primary, "sessions-1"), (&replica, "sessions-2")] {
            let working = host.data_dir(node).join(host.conf_file_name);
            let owner = std::fs::metadata(&working).unwrap();
            assert_eq!(owner.mode() & 0o077, 0, "{server}: {} is private", working.display());
            let process = std::fs::metadata(format!("/proc/{}", instance.pid())).unwrap();
            assert_eq!(process.uid(), owner.uid(), "{server}");
            assert_ne!(process.uid(), 0, "{server} runs as root");
            let environment = std::fs::read(format!("/proc/{}/environ", instance.pid())).unwrap();
            assert!(!String::from_utf8_lossy(&environment).contains("the replica"), "{server}");
        }
        wait::until("the replica follows by name and password", || {
            replica.info_field("master_link_status").as_deref() == Some("up")
        });
        assert_eq!(primary.info_field("connected_slaves").as_deref(), Some("1"), "{server}");
        println!("{server}: started by the entry point");
    }
}
