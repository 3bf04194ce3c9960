//! A container's limits, security context and probes.
//!
//! They become the server's [`Runtime`]. Keys that we do not interpret are only *fingerprinted*: `diff` can tell that they
//! have changed, but not what that means. This file also parses the numbers and quantities of manifests.

use cachewright_diagnostic::{MappedText, Provenance, Spanned};
use cachewright_model::Fingerprints;
use cachewright_model::runtime::{Limits, Probe, ProbeAction, ProbeKind, Runtime};

use super::manifests::Resource;
use super::network::{container_port, is_headless};
use super::pod::Pod;
use super::stored::stored_value;
use crate::process::{Container, Environment, ExecProbe};
use crate::readers::capabilities::dropped_setuid;
use crate::readers::other_keys;
use crate::readers::quantity::milli_units;
use crate::yaml::{Yaml, YamlValue};

const PROBES: [(&str, ProbeKind); 3] = [
    ("livenessProbe", ProbeKind::Liveness),
    ("readinessProbe", ProbeKind::Readiness),
    ("startupProbe", ProbeKind::Startup),
];

/// The keys that become a part of a server or its runtime.
const INTERPRETED_IN_POD: [&str; 4] = ["containers", "hostNetwork", "initContainers", "volumes"];
const INTERPRETED_IN_CONTAINER: [&str; 10] = [
    "args",
    "command",
    "env",
    "envFrom",
    "image",
    "resources.defaultOf",
    "resources.limits.memory",
    "securityContext.readOnlyRootFilesystem",
    "volumeMounts",
    "workingDir",
];

impl Pod<'_> {
    pub(super) fn runtime(&self, container: &Yaml) -> Runtime {
        let read_only = &container["securityContext"]["readOnlyRootFilesystem"];
        let restarts = self.spec["restartPolicy"].as_str() != Some("Never");
        let kind_span = self.workload.yaml["kind"].span;
        let mut runtime = with_limits(&container["resources"]);
        runtime.placement.workload = Some(Spanned::new(self.kind, kind_span));
        runtime.placement.replicas = self.replicas();
        runtime.network.mode = self.network_mode();
        runtime.start.auto_restart = restarts.then_some(kind_span);
        runtime.limits.cpu_request = container["resources"]["requests"]["cpu"].as_str().and_then(milli_units);
        runtime.files.read_only_root = read_only.is_true().then_some(read_only.span);
        let contexts = [&container["securityContext"], &self.spec["securityContext"]];
        let user = contexts.iter().find_map(|context| context["runAsUser"].as_str());
        // With `runAsNonRoot`, the cluster may assign a user, as OpenShift does.
        let has_other_rules = contexts
            .iter()
            .any(|context| context["runAsNonRoot"].is_true() || context["privileged"].is_true());
        if user.is_none_or(|user| user == "0") && !has_other_rules {
            let capabilities = &container["securityContext"]["capabilities"];
            runtime.image.root_without_setuid = dropped_setuid(&capabilities["drop"], &capabilities["add"]);
        }
        self.add_other_keys(container, &mut runtime.other_keys);
        runtime
    }

    /// Fingerprints the keys that are not interpreted, so that `diff` still sees an edit of them.
    fn add_other_keys(&self, container: &Yaml, keys: &mut Fingerprints) {
        add_fields(keys, self.spec, &INTERPRETED_IN_POD);
        add_fields(keys, container, &INTERPRETED_IN_CONTAINER);

        // The other containers share the server's network and can share its files, so their edits count too. But a server that
        // is not the first container is only a helper of the application beside it.
        if self.workload.chart_origin.as_ref().is_none_or(|origin| origin.values.is_none())
            && let [first, others @ ..] = self.spec["containers"].items()
            && std::ptr::eq(first, container)
        {
            // Build a pod spec that has only the other containers, so that their paths still start with `containers`.
            let others = self.spec["containers"].with_value(YamlValue::Sequence(others.to_vec().into()));
            add_fields(keys, &under("containers", &others), &[]);
            add_only(keys, self.spec, &["initContainers"]);
        }

        // Of the workload's own keys, only the immutable ones count. The others only say how many pods there are, and how
        // they are replaced.
        let workload = self.workload.spec();
        // Before `apps/v1`, a missing selector was made of the labels of the pods. Since then, no workload exists without
        // one. The API server drops any other key under `selector`.
        let has_selector =
            ["matchLabels", "matchExpressions"].iter().any(|key| !workload["selector"][*key].is_null());
        let is_defaulted =
            !has_selector && self.workload.yaml["apiVersion"].as_str().is_some_and(|version| version != "v1");
        let fixed: Vec<&str> =
            Runtime::FIXED_KEYS.into_iter().filter(|key| !is_defaulted || *key != "selector").collect();
        add_only(keys, workload, &fixed);
        if is_defaulted {
            let labels = &workload["template"]["metadata"]["labels"];
            add_fields(keys, &under("selector", &under("matchLabels", labels)), &[]);
        }
        self.add_fixed_resources(keys);
        for policy in self.network_policies() {
            let rules = under(&policy.name, &policy.spec()["ingress"]);
            other_keys::add_mapping(keys, &under(Runtime::NETWORK_POLICY, &rules), &[]);
        }
        // Any edit of the template replaces the pods, which is how `kubectl rollout restart` works.
        add_only(keys, &workload["template"]["metadata"], &["annotations", "labels"]);
    }

    /// Fingerprints what Kubernetes does not let anyone edit in the claims and the Services of the pod. Each resource is one
    /// key, so that an edit does not look like a new resource.
    fn add_fixed_resources(&self, keys: &mut Fingerprints) {
        const FIXED_IN_CLAIM: [&str; 3] = ["accessModes", "storageClassName", "volumeName"];
        let mut add = |resource: &Resource, fixed: Vec<&str>| {
            keys.add(&format!("{}.{}", resource.kind, resource.name.masked()), fixed, resource.spec().span);
        };
        for volume in self.spec["volumes"].items() {
            let name = volume["persistentVolumeClaim"]["claimName"].as_str();
            if let Some(claim) =
                name.and_then(|name| self.manifests.find(Runtime::CLAIM, name, self.workload))
            {
                let values = FIXED_IN_CLAIM.iter().flat_map(|field| claim.spec()[*field].one_or_many());
                add(claim, values.filter_map(Yaml::as_str).collect());
            }
        }
        for service in self.services() {
            add(service, if is_headless(service) { vec!["None"] } else { Vec::new() });
        }
    }

    /// Adds the probes in `yaml` to the container. An `exec` probe is kept as a command, to be interpreted with the container.
    pub(super) fn add_probes(&self, yaml: &Yaml, container: &mut Container) {
        for (field, kind) in PROBES {
            for (handler, options) in yaml[field].entries() {
                // With `host`, the probe may connect to something other than this pod.
                if !options["host"].is_null() {
                    continue;
                }
                let port = container_port(&options["port"], yaml);
                let action = match (handler.as_str(), port) {
                    ("tcpSocket", Some(port)) => ProbeAction::Tcp { port },
                    ("httpGet", Some(port)) => ProbeAction::Http { port },
                    _ => continue,
                };
                container.runtime.probes.push(Probe { kind, action, span: options["port"].span });
            }
            let command = &yaml[field]["exec"]["command"];
            if !command.items().is_empty() {
                let mut env = literal_variables(yaml);
                let args =
                    command.items().iter().filter_map(Yaml::text).map(|arg| self.expand(arg, &mut env));
                container.exec_probes.push(ExecProbe { kind, args: args.collect(), span: command.span });
            }
        }
    }
}

/// Fingerprints the fields of a mapping as the API server stores them, except the `interpreted` ones.
fn add_fields(keys: &mut Fingerprints, mapping: &Yaml, interpreted: &[&str]) {
    other_keys::add_normalized(keys, mapping, interpreted, stored_value);
}

fn add_only(keys: &mut Fingerprints, mapping: &Yaml, wanted: &[&str]) {
    add_fields(keys, mapping, &other_keys::all_but(mapping, wanted));
}

/// A mapping with one key.
fn under(key: &str, value: &Yaml) -> Yaml {
    value.with_value(YamlValue::Mapping([(MappedText::derived(key, value.span), value.clone())].into()))
}

/// The variables as the command of a probe sees them. The kubelet only expands literal values there: see
/// `ExpandContainerCommandOnlyStatic` in pkg/kubelet/container.
fn literal_variables(container: &Yaml) -> Environment {
    let mut env = Environment::default();
    for variable in container["env"].items() {
        let Some(name) = variable["name"].text() else { continue };
        let value = variable["value"].text().map_or_else(|| name.with_text(""), super::mark_placeholders);
        env.set(name, value, None);
    }
    env
}

/// A runtime with the memory limit of a `resources` field. Zero means no limit.
pub(super) fn with_limits(resources: &Yaml) -> Runtime {
    let limit = &resources["limits"]["memory"];
    let millibytes = limit.as_str().and_then(milli_units).filter(|value| *value > 0);
    // Our templates of charts write `defaultOf`. Kubernetes has no such field.
    let field = resources["defaultOf"].text().filter(|field| field.provenance() == Provenance::Derived);
    Runtime {
        platform: cachewright_platforms::kubernetes::platform(),
        limits: Limits {
            memory: millibytes.map(|value| Spanned::new(value.div_ceil(1000), limit.span)),
            unread_memory: limit.as_str().filter(|text| milli_units(text).is_none()).map(|_| limit.span),
            memory_field: field.map(|field| field.as_str().to_owned()),
            ..Limits::default()
        },
        ..Runtime::default()
    }
}

/// The value of a `resourceFieldRef` such as `limits.memory`, divided by its `divisor` and rounded up. `None` if it refers
/// to another container.
pub(super) fn resource_field(selector: &Yaml, container: &Yaml) -> Option<u64> {
    let is_own =
        selector["containerName"].as_str().is_none_or(|name| container["name"].as_str() == Some(name));
    if !is_own {
        return None;
    }
    let (group, name) = selector["resource"].as_str()?.split_once('.')?;
    // Both numbers are in thousandths, so the default divisor of 1 is 1000.
    let divisor = selector["divisor"].as_str().and_then(milli_units).filter(|divisor| *divisor > 0);
    Some(milli_units(container["resources"][group][name].as_str()?)?.div_ceil(divisor.unwrap_or(1000)))
}
