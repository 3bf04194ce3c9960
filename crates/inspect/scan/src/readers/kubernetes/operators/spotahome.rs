//! The `RedisFailover` of spotahome/redis-operator.

use super::pod_set::{PodSet, secret_reference};
use super::{Manifests, Resource};
use crate::readers::kubernetes::mark_placeholders;
use crate::yaml::Yaml;

const DEFAULT_REPLICAS: u32 = 3;

pub(super) fn failover<'a>(resource: &'a Resource, manifests: &'a Manifests) -> Vec<PodSet<'a>> {
    let spec = resource.spec();
    let mut servers = pods("rfr", &spec["redis"], resource, manifests);
    servers.is_replicated = spec["bootstrapNode"].is_null();
    servers.add("server");
    servers.add("bootstrap");
    for rename in spec["redis"]["customCommandRenames"].items() {
        servers.set("from", rename["from"].text().cloned());
        servers.set("to", rename["to"].text().cloned());
        servers.add("rename");
    }
    servers.add_config_set(&spec["redis"]["customConfig"]);
    if !servers.is_replicated && !spec["bootstrapNode"]["allowSentinels"].is_true() {
        return vec![servers];
    }
    let mut sentinels = pods("rfs", &spec["sentinel"], resource, manifests);
    sentinels.container.image = sentinels.render("sentinel-image");
    sentinels.monitor(&servers);
    configure_sentinels(&mut sentinels, spec["sentinel"]["customConfig"].items());
    vec![servers, sentinels]
}

/// The servers or the sentinels. `role` is their section of the `spec`, and `prefix` starts the names of their pods.
fn pods<'a>(prefix: &str, role: &Yaml, resource: &'a Resource, manifests: &'a Manifests) -> PodSet<'a> {
    let name = format!("{prefix}-{}", resource.name.as_str());
    let mut pods = PodSet::new("spotahome", &name, resource, manifests);
    pods.service = name;
    pods.count = match pods.read_count(&role["replicas"], 0) {
        0 => DEFAULT_REPLICAS,
        count => count,
    };
    pods.set_runtime(&role["resources"], &role["hostNetwork"]);
    pods.set("password", secret_reference(&resource.spec()["auth"]["secretPath"], None));
    pods.unknown_if_set(&role["command"], "it replaces the operator's command");
    pods
}

/// `options` are the arguments of `SENTINEL SET`.
fn configure_sentinels(sentinels: &mut PodSet<'_>, options: &[Yaml]) {
    let options = options
        .iter()
        .filter_map(Yaml::text)
        .map(mark_placeholders)
        .filter_map(|option| option.split_pair(' '));
    // A file has the quorum in its `monitor` line.
    let (mut quorums, options): (Vec<_>, Vec<_>) = options.partition(|(name, _)| name.as_str() == "quorum");
    let has_defaults = quorums.is_empty() && options.is_empty();
    if let Some((_, quorum)) = quorums.pop() {
        sentinels.set("majority", Some(quorum));
    }
    sentinels.add("sentinel");
    if has_defaults {
        sentinels.add("sentinel-defaults");
    }
    for (name, value) in options {
        sentinels.set("name", Some(name));
        sentinels.set("value", Some(value));
        sentinels.add("sentinel-option");
    }
}
