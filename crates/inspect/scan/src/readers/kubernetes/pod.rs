//! Expands a workload into its pods, and each pod into its containers.
//!
//! The `budget` limits the work that hostile manifests can cause. Its `add_…` methods return false once it is spent.

use std::path::PathBuf;

use cachewright_diagnostic::{MappedText, Spanned};
use cachewright_model::runtime::Workload;
use cachewright_model::{Unknown, UnknownScope};

use super::budget::expanded_size;
use super::manifests::{Manifests, Resource};
use super::mark_placeholders;
use super::volumes::Volumes;
use crate::glance::mentions_server;
use crate::process::Container;
use crate::readers::quantity::number;
use crate::yaml::Yaml;
use crate::{ConfigKind, ExistingServer, Loader};

/// One of the pods of a workload.
pub(super) struct Pod<'a> {
    pub manifests: &'a Manifests,
    pub workload: &'a Resource,
    pub kind: Workload,
    pub spec: &'a Yaml,
    labels: &'a Yaml,
    /// `None` if Kubernetes generates the name.
    pub name: Option<String>,
    pub ordinal: u32,
}

/// The servers in all pods of a workload. `None` if the resource is not a workload.
pub(super) fn read_workload(
    workload: &Resource,
    manifests: &Manifests,
    loader: &mut Loader<'_>,
) -> Option<Vec<ExistingServer>> {
    let kind = match workload.kind.as_str() {
        "DeploymentConfig" | "Rollout" => Workload::Deployment,
        kind => kind.parse().ok()?,
    };
    let spec = workload.spec();
    let replicas: Option<u32> = number(&spec["replicas"]);
    let first: u32 = number(&spec["ordinals"]["start"]).unwrap_or(0);
    let mut servers = Vec::new();
    // A workload that is scaled to zero is still checked, as one pod.
    for ordinal in first..first.saturating_add(replicas.unwrap_or(1).max(1)) {
        let found = Pod::new(workload, kind, ordinal, manifests).servers(loader);
        // All pods have the same template, so the others have no server either.
        if found.is_empty() {
            break;
        }
        servers.extend(found);
    }
    // The quorum in `sentinel monitor` cannot be compared with an unknown number of sentinels.
    let has_unknown_count =
        kind == Workload::DaemonSet || (replicas.is_none() && !spec["replicas"].is_null());
    if has_unknown_count {
        for sentinel in servers.iter_mut().filter(|server| server.kind == ConfigKind::Sentinel) {
            let scope = UnknownScope::Setting("sentinel monitor".to_owned());
            sentinel.unknowns.push(Unknown::new(
                scope,
                workload.name.span(),
                "the number of its pods is unknown",
            ));
        }
    }
    Some(servers)
}

impl<'a> Pod<'a> {
    fn new(workload: &'a Resource, kind: Workload, ordinal: u32, manifests: &'a Manifests) -> Self {
        let spec = workload.spec();
        let name = workload.name.as_str();
        let (template, name) = match kind {
            Workload::Pod => (&workload.yaml, Some(name.to_owned())),
            Workload::StatefulSet => (&spec["template"], Some(format!("{name}-{ordinal}"))),
            Workload::CronJob => (&spec["jobTemplate"]["spec"]["template"], None),
            _ => (&spec["template"], None),
        };
        let labels = &template["metadata"]["labels"];
        Pod { manifests, workload, kind, spec: &template["spec"], labels, name, ordinal }
    }

    pub(super) fn hostname(&self) -> Option<&str> {
        // A StatefulSet overwrites `hostname` with the name of each pod.
        if self.kind == Workload::StatefulSet {
            return self.name.as_deref();
        }
        self.spec["hostname"].as_str().or(self.name.as_deref())
    }

    pub(super) fn label(&self, key: &str) -> Option<String> {
        match (self.kind, key) {
            (Workload::StatefulSet, "statefulset.kubernetes.io/pod-name") => self.name.clone(),
            (Workload::StatefulSet, "apps.kubernetes.io/pod-index") => Some(self.ordinal.to_string()),
            _ => self.labels[key].as_str().map(str::to_owned),
        }
    }

    /// The containers that run side by side.
    pub(super) fn long_running_containers(&self) -> impl Iterator<Item = &'a Yaml> + use<'a> {
        let sidecars = self.spec["initContainers"].items().iter().filter(|container| is_sidecar(container));
        sidecars.chain(self.spec["containers"].items())
    }

    /// The servers in this pod. The init containers are followed first, because they may write the files that servers read.
    fn servers(&self, loader: &mut Loader<'_>) -> Vec<ExistingServer> {
        let budget = &self.manifests.budget;
        budget.add_bytes(expanded_size(self.spec));
        let mut volumes = Volumes::new(self);
        let services = self.services();
        self.run_init_containers(&mut volumes, loader);

        let mut servers = Vec::new();
        // Where the containers that run no server are named.
        let mut sidecars = Vec::new();
        for yaml in self.long_running_containers() {
            let Some(mut container) = self.container(yaml, &volumes) else { continue };
            let follows_server = !servers.is_empty();
            container.is_likely_client = is_likely_client(yaml, follows_server);
            container.addresses = self.addresses(&services);
            container.runtime.placement.namespace = Some(self.workload.namespace_or_default().to_owned());
            container.runtime.placement.is_namespace_assumed = self.workload.namespace.is_none();
            container.runtime.placement.workload_name =
                Some(self.manifests.kustomization.deployed_name(&self.workload.name));
            container.runtime.network.services = self.service_addresses(yaml, &services);
            container.runtime.network.has_only_shared_addresses = self.has_only_shared_addresses(&services);
            container.runtime.network.ports = self.published_ports(yaml, &services);
            // A `postStart` hook may change the running server, as with `CONFIG SET`.
            let hook = yaml["lifecycle"]["postStart"]["exec"]["command"].items();
            container.run_hook(hook.iter().filter_map(Yaml::text).cloned().collect(), loader);
            container.runtime.start.secret_references = secret_references(yaml);
            let mut found = container.servers(loader);
            if found.is_empty() {
                sidecars.push(yaml["name"].span);
            }
            for runtime in found.iter_mut().filter_map(|server| server.runtime.as_mut()) {
                runtime.network.pod_addresses = self.client_addresses(yaml, &services);
            }
            servers.extend(found.into_iter().take_while(|server| budget.add_server(server)));
        }

        for runtime in servers.iter_mut().filter_map(|server| server.runtime.as_mut()) {
            if budget.add_items(sidecars.len()) {
                runtime.placement.sidecars.clone_from(&sidecars);
            }
        }
        if !servers.is_empty() {
            volumes.mark_used();
        }
        servers
    }

    /// Leaves in `volumes` what the init containers write to them.
    fn run_init_containers(&self, volumes: &mut Volumes<'_>, loader: &mut Loader<'_>) {
        for yaml in self.spec["initContainers"].items().iter().filter(|container| !is_sidecar(container)) {
            let Some(mut container) = self.container(yaml, volumes) else { continue };
            // It runs its image's own entrypoint, which we cannot see, and which may write to the volumes.
            if container.entrypoint.is_none() && container.command.is_none() {
                container.entrypoint = Some(vec![MappedText::unknown("ENTRYPOINT", yaml["image"].span)]);
            }
            volumes.run_init_container(yaml, &container, loader);
        }
    }

    /// Returns `None` for a container without an image, which can only be a patch, and once the budget is spent.
    fn container(&self, yaml: &Yaml, volumes: &Volumes<'_>) -> Option<Container> {
        if self.manifests.budget.is_exceeded() {
            return None;
        }
        let image = yaml["image"].text()?;
        let mut env = self.environment(yaml);
        let [entrypoint, command] = self.command_line(yaml, &mut env);
        let mut container = Container {
            name: self.container_name(yaml),
            image: mark_placeholders(&self.manifests.kustomization.override_image(image)),
            entrypoint,
            command,
            env,
            working_dir: yaml["workingDir"].as_str().map(PathBuf::from),
            runtime: self.runtime(yaml),
            ..Container::default()
        };
        self.add_probes(yaml, &mut container);
        volumes.mount(yaml, &mut container);
        Some(container)
    }

    /// `WORKLOAD` for the first container of a pod, and `WORKLOAD/CONTAINER` for the others.
    fn container_name(&self, yaml: &Yaml) -> MappedText {
        let is_first = self.spec["containers"].items().first().is_some_and(|first| std::ptr::eq(first, yaml));
        let workload = &self.workload.name;
        match yaml["name"].text() {
            Some(name) if is_first => name.with_text(workload.as_str()),
            Some(name) => name.with_text(format!("{}/{}", workload.as_str(), name.as_str())),
            None => workload.clone(),
        }
    }

    pub(super) fn has_replicas(&self) -> bool {
        self.replicas().is_some_and(|replicas| replicas.value > 1)
    }

    /// Whether an update starts a new pod while the old one runs. A Deployment does so by default.
    pub(super) fn overlaps_in_rollout(&self) -> bool {
        let strategy = &self.workload.spec()["strategy"];
        let is_rolling = strategy["type"].is_null() || strategy["type"].as_str() == Some("RollingUpdate");
        let has_no_surge = matches!(strategy["rollingUpdate"]["maxSurge"].as_str(), Some("0" | "0%"));
        let is_stopped = self.replicas().is_some_and(|replicas| replicas.value == 0);
        self.workload.kind == "Deployment" && is_rolling && !has_no_surge && !is_stopped
    }

    pub(super) fn replicas(&self) -> Option<Spanned<u32>> {
        let replicas = &self.workload.spec()["replicas"];
        Some(Spanned::new(number(replicas)?, replicas.span))
    }
}

fn is_sidecar(init_container: &Yaml) -> bool {
    init_container["restartPolicy"].as_str() == Some("Always")
}

/// Whether a container looks like a web application or a helper. `follows_server` is whether an earlier container of the pod
/// runs a server.
fn is_likely_client(container: &Yaml, follows_server: bool) -> bool {
    const WEB_PORTS: [u16; 5] = [80, 443, 3000, 8000, 8080];
    let name = container["name"].as_str().unwrap_or_default();
    match container["ports"].items() {
        [] if !container["readinessProbe"]["httpGet"].is_null() => true,
        [] => follows_server && !name.contains("sentinel") && !mentions_server(name),
        ports => ports
            .iter()
            .all(|port| number(&port["containerPort"]).is_some_and(|port| WEB_PORTS.contains(&port))),
    }
}

/// The names and keys of the Secrets that a container takes variables from.
fn secret_references(container: &Yaml) -> Vec<MappedText> {
    let keys = container["env"].items().iter().map(|variable| &variable["valueFrom"]["secretKeyRef"]);
    let references = keys.chain(container["envFrom"].items().iter().map(|source| &source["secretRef"]));
    references.flat_map(|secret| [&secret["name"], &secret["key"]]).filter_map(Yaml::text).cloned().collect()
}
