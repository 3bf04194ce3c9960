//! The custom resources of operators. Each becomes the configuration file that its operator generates, from the
//! templates in `schemas/operators.toml`.

mod opstree;
mod pod_set;
mod spotahome;

use std::sync::Arc;

use cachewright_diagnostic::{Diagnostic, builtin};
use cachewright_model::runtime::Values;
use cachewright_servers::catalog::Engine;
use cachewright_servers::catalog::image::{ImageReference, Product};

use super::budget::expanded_size;
use super::manifests::{Manifests, Resource};
use crate::readers::other_keys;
use crate::server::server_binary;
use crate::yaml::Yaml;
use crate::{ExistingServer, Loader};

/// What follows the engine in a kind that declares servers, as opposed to `RedisUser` or `RedisBackup`.
const SERVER_KIND_SUFFIXES: [&str; 9] =
    ["", "cache", "cluster", "enterprisecluster", "failover", "instance", "node", "replication", "sentinel"];

/// The keys of a `spec` that are interpreted, by the end of their dotted path. An edit of one shows as a change of the
/// servers.
const READ_KEYS: [&str; 4] = ["clusterSize", "customConfig", "limits.memory", "replicas"];

/// The servers that an operator creates for a resource. Empty for any other resource.
pub(super) fn read(
    resource: &Resource,
    manifests: &Manifests,
    loader: &mut Loader<'_>,
) -> Vec<ExistingServer> {
    let group = resource.yaml["apiVersion"].as_str().and_then(|version| version.split('/').next());
    // The function that builds the pods for this kind of resource.
    let pod_sets = match (group.unwrap_or_default(), resource.kind.as_str()) {
        (opstree::GROUP, "Redis") => opstree::standalone,
        (opstree::GROUP, "RedisReplication") => opstree::replication,
        (opstree::GROUP, "RedisCluster") => opstree::cluster,
        (opstree::GROUP, "RedisSentinel") => opstree::sentinel,
        ("databases.spotahome.com", "RedisFailover") => spotahome::failover,
        _ => {
            loader.diagnostics.extend(unsupported(resource).or_else(|| unknown_workload(resource)));
            return Vec::new();
        }
    };
    // Tests of operators list resources with only a status.
    let is_status = resource.spec().is_null() && !resource.yaml["status"].is_null();
    if is_status || !manifests.budget.add_bytes(expanded_size(resource.spec())) {
        return Vec::new();
    }
    let mut servers: Vec<_> =
        pod_sets(resource, manifests).into_iter().flat_map(|pods| pods.servers(loader)).collect();
    // Fingerprint the whole `spec`, so that `diff` also sees an edit of a key that is not interpreted.
    let is_read = |path: &str| READ_KEYS.iter().any(|end| path.ends_with(end));
    let values = Arc::new(Values { is_resource: true, ..other_keys::values(resource.spec(), is_read) });
    for runtime in servers.iter_mut().filter_map(|server| server.runtime.as_mut()) {
        runtime.values = Some(values.clone());
    }
    servers
}

/// The finding for a resource of a kind that we do not know, if its pods seem to run a server.
fn unknown_workload(resource: &Resource) -> Option<Diagnostic> {
    let runs_server = |container: &Yaml| {
        let image = ImageReference::parse(container["image"].as_str().unwrap_or_default());
        let mut words = container["command"].items().iter().chain(container["args"].items());
        // A job often takes a server's image for its client.
        let starts_server = words
            .next()
            .and_then(Yaml::as_str)
            .is_none_or(|first| first.starts_with('-') || server_binary(first).is_some());
        Product::from_name(image.name).is_some() && starts_server
    };
    let pods = [resource.spec(), &resource.spec()["template"]["spec"]];
    pods.iter().any(|pod| pod["containers"].items().iter().any(runs_server)).then(|| {
        let title = format!(
            "`{}` is not checked: `kind: {}` is not supported",
            resource.name.as_str(),
            resource.kind
        );
        Diagnostic::new(builtin::PARTLY_CHECKED, resource.yaml["kind"].span, title).help(
            "check its running pods with `kubectl get pod,configmap,service -o yaml | cachewright check -`",
        )
    })
}

/// The finding for a resource whose kind suggests servers, but whose operator we do not know.
fn unsupported(resource: &Resource) -> Option<Diagnostic> {
    let kind = resource.kind.to_ascii_lowercase();
    let mut names = Engine::ALL.map(Engine::name).into_iter().chain(["dragonfly", "keydb"]);
    let (_, suffix) = names.find_map(|name| kind.split_once(name))?;
    let title = format!(
        "`{}` is not checked: the operator for `kind: {}` is not supported",
        resource.name.as_str(),
        resource.kind
    );
    let diagnostic = Diagnostic::new(builtin::PARTLY_CHECKED, resource.yaml["kind"].span, title)
        .help("if it creates pods, run `kubectl get statefulset,deployment,configmap,service -o yaml | cachewright check -`");
    SERVER_KIND_SUFFIXES.contains(&suffix).then_some(diagnostic)
}
