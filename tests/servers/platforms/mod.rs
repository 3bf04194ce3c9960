//! Gives the rendered files for platforms other than hosts to the programs that consume them: the servers, Ansible, Docker Compose, Kubernetes
//! and `OpenTofu`. Managed services are tested against their vendors' sample responses.

mod ansible;
mod compose;
mod defaults;
mod files;
mod hidden_settings;
mod imported;
mod kubernetes;
mod moving_in;
mod object_store;
mod proxy;
mod redis_cloud;
mod redis_enterprise;
mod released_containers;
mod severities;
mod starters;
mod stock_writer;
mod terraform;
mod without_ssh;
mod year;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::servers::Server;
use cachewright_test_servers::tools::run_successfully;

use crate::support::cli::run_in;
use crate::support::hosts::create_network;
use crate::support::writer::{Access, Route};

/// The value of all `VARIABLES`.
const PASSWORD: &str = "0123456789abcdef";
/// The environment variables with the secrets of [`spec`].
const VARIABLES: [&str; 5] =
    ["APP_PASSWORD", "BACKUP_PASSWORD", "OBSERVER_PASSWORD", "REPLICA_PASSWORD", "SENTINEL_PASSWORD"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Topology {
    Sentinel,
    Cluster,
}

#[track_caller]
fn render(dir: &Path, spec: &str) {
    let run = run_in(dir, &["render", spec, "-o", "out"]);
    assert_eq!(run.code, Some(0), "{}", run.combined_output());
}

fn render_example(dir: &Path, platform: &str) {
    render(dir, repo_path(&format!("examples/platforms/{platform}.toml")).to_str().unwrap());
}

/// The first spec on a page of the documentation.
fn documented_spec(page: &str) -> String {
    let text = std::fs::read_to_string(repo_path(page)).unwrap();
    text.split("```").find_map(|block| block.strip_prefix("toml\n")).unwrap().to_owned()
}

/// Replaces the official image from this repository in a rendered file.
fn use_image(file: &Path, repository: &str, image: &str) {
    let text = std::fs::read_to_string(file).unwrap();
    let official = regex::Regex::new(&format!("{repository}:[0-9.]+")).unwrap();
    std::fs::write(file, official.replace_all(&text, image).as_bytes()).unwrap();
}

/// A deployment `cache` that saves its data, with a user `app`.
fn spec(platform: &str, topology: Topology, server: &Server, image: &str) -> String {
    let engine = server.engine.name();
    let version = server.minor();
    let common = format!("version = '{version}'\ncontainer.image = '{image}'");
    let topology = match topology {
        Topology::Cluster => {
            "topology = 'cluster'\nshards = 3\nreplicas = 1\nlints.open-cluster-bus = 'allow'".to_owned()
        }
        Topology::Sentinel => format!(
            "topology = 'sentinel'\nreplicas = 2\nsentinel = {{ set = 'main', quorum = 2, down-after-milliseconds = 10000 }}\n\
             [sentinels.main]\n{common}\nauth = {{ user = 'sentinel', password.env = 'SENTINEL_PASSWORD' }}"
        ),
    };
    format!(
        "format = 1\nname = 'test'\nplatform = '{platform}'\nlints.open-sentinels = 'allow'\n[{engine}.cache]\n{common}\n\
         config = {{ maxmemory = '64mb', appendonly = true }}\n\
         replication = {{ user = 'replica', password.env = 'REPLICA_PASSWORD' }}\n\
         observer = {{ user = 'observer', password.env = 'OBSERVER_PASSWORD' }}\n\
         users.app = {{ password.env = 'APP_PASSWORD', rules = '~* +@all' }}\n{topology}\n"
    )
}

impl Topology {
    /// The names of the nodes, in the order in which a StatefulSet replaces them.
    fn nodes(self) -> Vec<String> {
        let workloads: &[(&str, usize)] = match self {
            Topology::Sentinel => &[("cache", 3), ("sentinels-main", 3)],
            Topology::Cluster => &[("cache-1", 2), ("cache-2", 2), ("cache-3", 2)],
        };
        workloads
            .iter()
            .flat_map(|(name, count)| (0..*count).rev().map(move |index| format!("{name}-{index}")))
            .collect()
    }

    /// How a client finds the servers: through the sentinels, or from any cluster node. `host` maps a node to its DNS name.
    fn route(self, host: impl Fn(&str) -> String) -> Route {
        let nodes = self.nodes();
        match self {
            Topology::Sentinel => {
                // The first three nodes are the servers.
                Route::sentinels(nodes[3..].iter().map(|node| format!("{}:26379", host(node))).collect())
            }
            Topology::Cluster => {
                Route::Servers(nodes.iter().map(|node| format!("{}:6379", host(node))).collect())
            }
        }
    }
}

/// A Docker network without a route to the outside, in which the test chooses the addresses.
struct Network {
    name: String,
    /// The first three numbers of each address.
    prefix: String,
    /// The login of the test's clients, and the addresses of the hosts.
    access: Access,
}

impl Network {
    fn create() -> Self {
        let name = format!("cachewright-{}-{}", std::process::id(), fastrand::u32(..));
        let prefix = create_network(&name);
        let access = Access {
            user: "app".to_owned(),
            password: PASSWORD.to_owned(),
            tls: None,
            names: std::sync::Arc::default(),
        };
        Network { name, prefix, access }
    }

    /// Gives a host the address that ends in `number`. The test's clients use the new address at once.
    fn assign(&self, host: &str, number: usize) {
        let address = format!("{}.{number}", self.prefix);
        self.access.names.write().unwrap().insert(host.to_owned(), address);
    }

    /// Gives the hosts consecutive addresses, of which the first ends in `first_number`.
    fn assign_all(&self, hosts: &[String], first_number: usize) {
        for (host, number) in hosts.iter().zip(first_number..) {
            self.assign(host, number);
        }
    }

    fn addresses(&self) -> BTreeMap<String, String> {
        self.access.names.read().unwrap().clone()
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        let _ = Command::new("docker").args(["network", "rm", &self.name]).output();
    }
}

#[track_caller]
fn docker(args: &[&str]) -> String {
    run_successfully(Command::new("docker").args(args))
}
