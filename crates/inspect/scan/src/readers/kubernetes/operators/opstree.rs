//! The resources of OT-CONTAINER-KIT/redis-operator.
//!
//! Each function for a kind of resource returns the sets of pods that the operator creates. A [`PodSet`] builds its
//! configuration from the templates under `[opstree]` in `schemas/operators.toml`: `set` defines a variable for the
//! templates, and `add` appends the template of that name. The last argument of `read_count` is the operator's default.

use std::path::Path;

use cachewright_diagnostic::MappedText;
use cachewright_model::runtime::PublishedPort;
use cachewright_servers::names::MAXMEMORY;

use super::pod_set::{PodSet, selected_password};
use super::{Manifests, Resource};
use crate::process::FileEntry;
use crate::readers::kubernetes::network::service_scope;
use crate::readers::kubernetes::volumes::absent;
use crate::readers::quantity::number;
use crate::yaml::Yaml;

pub(super) const GROUP: &str = "redis.redis.opstreelabs.in";
const ACL_PATH: &str = "/etc/redis/user.acl";

pub(super) fn standalone<'a>(resource: &'a Resource, manifests: &'a Manifests) -> Vec<PodSet<'a>> {
    vec![servers(&resource.name, resource.spec(), resource, manifests)]
}

pub(super) fn replication<'a>(resource: &'a Resource, manifests: &'a Manifests) -> Vec<PodSet<'a>> {
    let spec = resource.spec();
    let mut pods = servers(&resource.name, spec, resource, manifests);
    pods.count = pods.read_count(&spec["clusterSize"], 1);
    pods.is_replicated = true;

    // The resource can have sentinels of its own. By default, there are none.
    let mut sentinels = PodSet::new("opstree", &format!("{}-s", resource.name.as_str()), resource, manifests);
    sentinels.count = sentinels.read_count(&spec["sentinel"]["size"], 0);
    sentinels.container.image = sentinels.render("embedded-sentinel-image");
    sentinels.set_runtime(&spec["sentinel"]["resources"], &Yaml::default());
    sentinels.monitor(&pods);
    sentinels.set("primary-password", password(spec));
    sentinels.add("embedded-sentinel");
    vec![pods, sentinels]
}

pub(super) fn cluster<'a>(resource: &'a Resource, manifests: &'a Manifests) -> Vec<PodSet<'a>> {
    let spec = resource.spec();
    let mut roles = Vec::new();
    for (suffix, field) in [("leader", "redisLeader"), ("follower", "redisFollower")] {
        let mut pods =
            servers(&format!("{}-{suffix}", resource.name.as_str()), &spec[field], resource, manifests);
        let size = pods.read_count(&spec["clusterSize"], 3);
        pods.count = pods.read_count(&spec[field]["replicas"], size);
        // Each leader is the primary of one shard.
        pods.container.runtime.placement.shards = number(&spec["redisLeader"]["replicas"]).or(Some(size));
        // Leaders and followers form one cluster, so they share a name.
        pods.container.name = resource.name.clone();
        roles.push(pods);
    }
    roles
}

pub(super) fn sentinel<'a>(resource: &'a Resource, manifests: &'a Manifests) -> Vec<PodSet<'a>> {
    let spec = resource.spec();
    let config = &spec["redisSentinelConfig"];
    let mut pods =
        PodSet::new("opstree", &format!("{}-sentinel", resource.name.as_str()), resource, manifests);
    pods.count = pods.read_count(&spec["clusterSize"], 3);
    set_runtime(&mut pods, spec, 26379);
    let replication = config["redisReplicationName"].as_str().unwrap_or(&resource.name);
    // The monitored pods belong to another resource. This set is only built for the DNS name of its first pod.
    pods.monitor(&PodSet::new("opstree", replication, resource, manifests));
    pods.set("group", Some(pods.render("group")));
    pods.set("port", Some(resource.name.with_text("26379")));
    pods.set("password", password(spec));
    let primary_password = selected_password(&config["redisReplicationPassword"]["secretKeyRef"]);
    pods.set("primary-password", variable(spec, "MASTER_PASSWORD").or(primary_password));
    pods.add("sentinel");
    if !spec["TLS"].is_null() {
        pods.add("tls");
    }
    include(&mut pods, &config["additionalSentinelConfig"], "redis-sentinel-additional.conf");
    vec![pods]
}

/// The pods that hold data. `role` has the fields that the leaders and followers of a cluster set separately.
fn servers<'a>(name: &str, role: &Yaml, resource: &'a Resource, manifests: &'a Manifests) -> PodSet<'a> {
    let spec = resource.spec();
    let is_cluster = resource.kind == "RedisCluster";
    let mut pods = PodSet::new("opstree", name, resource, manifests);
    set_runtime(&mut pods, role, number(&spec["port"]).unwrap_or(6379));
    pods.set("password", password(spec));
    pods.set(MAXMEMORY, maxmemory(&pods));
    pods.set("acl-file", Some(MappedText::derived(ACL_PATH, spec["acl"].span)));

    let has_tls = !spec["TLS"].is_null();
    for (template, applies) in [
        ("server", true),
        ("cluster", is_cluster),
        ("persistence", !spec["storage"].is_null() && (!is_cluster || spec["persistenceEnabled"].is_true())),
        ("tls", has_tls),
        ("cluster-tls", has_tls && is_cluster),
        ("acl", !spec["acl"].is_null()),
    ] {
        if applies {
            pods.add(template);
        }
    }

    // The ACL file comes from a Secret or from a volume claim. Without `acl`, no line refers to this entry.
    let users = match spec["acl"]["secret"]["secretName"].text() {
        Some(name) => file(&pods, "Secret", name, "user.acl"),
        None => FileEntry::Unknown("it is on a volume claim".to_owned()),
    };
    pods.container.files.insert(Path::new(ACL_PATH), users, spec["acl"].span);
    include(&mut pods, &role["redisConfig"]["additionalRedisConfig"], "redis-additional.conf");
    pods.add_config_set(&spec["redisConfig"]["dynamicConfig"]);
    pods
}

/// Sets the memory limit, the network and the port that the Service publishes. `resources` of the role override the common ones.
fn set_runtime(pods: &mut PodSet<'_>, role: &Yaml, port: u16) {
    let spec = pods.resource.spec();
    let common = &spec["kubernetesConfig"];
    let service = &common["service"];
    let owner = if role["resources"].is_null() { common } else { role };
    pods.set_runtime(&owner["resources"], &spec["hostNetwork"]);
    pods.container.runtime.network.ports.extend(service["serviceType"].text().map(|written| PublishedPort {
        target: port,
        published: None,
        is_udp: false,
        scope: service_scope(&service["serviceType"], &service["annotations"], service),
        span: written.span(),
    }));
}

fn password(spec: &Yaml) -> Option<MappedText> {
    variable(spec, "REDIS_PASSWORD").or_else(|| selected_password(&spec["kubernetesConfig"]["redisSecret"]))
}

/// A placeholder for the password in the variable `name`, if `env` passes that variable to the image directly.
fn variable(spec: &Yaml, name: &str) -> Option<MappedText> {
    let entry = spec["env"].items().iter().find(|entry| entry["name"].as_str() == Some(name))?;
    selected_password(&entry["valueFrom"]["secretKeyRef"])
        .or_else(|| Some(MappedText::unknown(name, entry.span)))
}

/// The `maxmemory` that the operator derives from the memory limit.
fn maxmemory(pods: &PodSet<'_>) -> Option<MappedText> {
    let field = &pods.resource.spec()["redisConfig"]["maxMemoryPercentOfLimit"];
    let bytes = pods.container.runtime.limits.memory?.value.checked_mul(number(field)?)? / 100;
    Some(MappedText::derived(bytes.to_string(), field.span))
}

/// Appends the lines in a key of the `ConfigMap` with this name. If we do not have their text, appends an `include` instead.
fn include(pods: &mut PodSet<'_>, config_map: &Yaml, key: &str) {
    let Some(name) = config_map.text() else { return };
    match file(pods, "ConfigMap", name, key) {
        FileEntry::File(text) => pods.add_lines(&text),
        entry => {
            let path = format!("/etc/redis/external.conf.d/{key}");
            pods.container.files.insert(Path::new(&path), entry, name.span());
            pods.add_lines(&name.with_text(format!("include {path}")));
        }
    }
}

/// The content of a key in a `ConfigMap` or Secret, which from then on counts as used.
fn file(pods: &PodSet<'_>, kind: &str, name: &MappedText, key: &str) -> FileEntry {
    let Some(source) = pods.manifests.find(kind, name, pods.resource) else { return absent(kind, name) };
    source.is_used.set(true);
    source.file(key, name.span())
}
