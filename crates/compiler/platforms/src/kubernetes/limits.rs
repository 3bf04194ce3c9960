//! Reports what does not work on Kubernetes. `containers/limits.rs` has the limits that Compose shares.
//!
//! Each check is named after what it looks at, and returns nothing if that is fine. A *workload* is one `StatefulSet`:
//! a deployment, a sentinel set, or one shard of a cluster.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostic, Span, Spanned};
use cachewright_model::spec::SecretRef;
use cachewright_model::{AnyNode, Deployment, Model};
use cachewright_render::{required_files, secrets};
use cachewright_servers::names::{AUTH_FILE, ENABLE_SASL, MAXMEMORY, PORT};
use cachewright_servers::value::format_size_rounded;

use crate::backend::nodes;
use crate::check::unsupported;
use crate::containers;

/// A StatefulSet with a longer name gets no pods, because its name and a hash must fit into a label.
const MAX_WORKLOAD_NAME: usize = 52;
const MAX_DNS_LABEL: usize = 63;
const MAX_DNS_NAME: usize = 253;

pub(super) fn check(deployment: &Deployment) -> Vec<Diagnostic> {
    let mut found = Vec::new();
    // These are about a whole StatefulSet.
    for workload in nodes(&[deployment]).chunk_by(|a, b| a.workload() == b.workload()) {
        let checks = [names, references, volume, memcached_nodes, cpu, tls_secret, exporter];
        found.extend(checks.into_iter().filter_map(|check| check(&workload[0])));
    }
    found.extend(containers::check(deployment));
    if deployment.is_server() {
        found.extend(ports(deployment));
        found.extend(backup(deployment));
    }
    found
}

/// What the deployments of one namespace must agree on.
pub(super) fn check_spec(model: &Model) -> Vec<Diagnostic> {
    let pods: Vec<_> = AnyNode::all(model).filter(|node| node.platform() == super::platform()).collect();
    let mut found: Vec<_> = model.namespace.iter().filter_map(namespace).collect();
    if !pods.is_empty() && found.is_empty() {
        found.extend(label(model));
    }
    found.extend(service_names(&pods));
    found.extend(secret_keys(model, &pods));
    found
}

/// Reports Services with the same name. Each deployment has a Service, and so have some pods and each proxy.
fn service_names(pods: &[AnyNode<'_>]) -> Vec<Diagnostic> {
    let groups: BTreeMap<_, _> = pods.iter().map(|pod| (pod.group_dir(), pod.group_name())).collect();
    let mut found = Vec::new();
    for pod in pods.iter().filter(|pod| containers::has_own_service(pod)) {
        // The Service of the pod has the name of the pod, so look for a deployment with that name.
        let Some(other) = groups.get(&pod.id().0) else { continue };
        let title = format!(
            "`{}` and a pod of `{}` would have Services with the same name",
            other.value,
            pod.group_name().value
        );
        found.push(unsupported(other.span, title, "rename one of the two deployments"));
    }
    for pod in pods.iter().filter(|pod| pod.deployment.is_initial_primary(pod.node)) {
        let Some(other) = pod.deployment.proxy().and_then(|proxy| groups.get(&proxy.name)) else { continue };
        let title = format!(
            "`{}` and the proxy of {} would have Services with the same name",
            other.value, pod.deployment
        );
        found.push(unsupported(other.span, title, "rename one of the two deployments"));
    }
    found
}

/// Reports files that would share a key in the Secret. A key cannot contain `/`, so two paths can give the same key.
fn secret_keys(model: &Model, pods: &[AnyNode<'_>]) -> Vec<Diagnostic> {
    let mut paths_by_key = BTreeMap::new();
    let mut found = Vec::new();
    for pod in pods {
        let mut paths = required_files(pod);
        for secret in secrets(model, pod.deployment, pod.node) {
            if let SecretRef::File(path) = secret {
                paths.insert(path.clone());
            }
        }
        for path in paths {
            let key = containers::file_key(&path);
            let known: &mut Vec<String> = paths_by_key.entry(key.clone()).or_default();
            if known.contains(&path) {
                continue;
            }
            if let Some(other) = known.first() {
                let title = format!("`{path}` and `{other}` would both be the key `{key}` of the Secret");
                found.push(unsupported(pod.group_name().span, title, "rename one of the two files"));
            }
            known.push(path);
        }
    }
    found
}

/// A label as RFC 1123 defines it.
fn is_dns_label(name: &str, max_length: usize) -> bool {
    name.len() <= max_length
        && name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && !name.ends_with('-')
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-')
}

fn names(node: &AnyNode<'_>) -> Option<Diagnostic> {
    // Unlike other names, that of a Service cannot begin with a digit.
    let is_valid = node.group_dir().starts_with(|c: char| c.is_ascii_lowercase())
        && is_dns_label(&node.group_dir(), MAX_DNS_LABEL)
        && is_dns_label(node.workload(), MAX_WORKLOAD_NAME);
    if is_valid {
        return None;
    }
    let help =
        format!("use up to {MAX_WORKLOAD_NAME} lowercase letters, digits and `-`, and begin with a letter");
    Some(unsupported(
        node.group_name().span,
        format!("`{}` cannot be the name of a StatefulSet", node.workload()),
        help,
    ))
}

/// Reports backups that go to a directory, or whose `CronJob` would get too long a name.
fn backup(deployment: &Deployment) -> Option<Diagnostic> {
    let repository = deployment.spec.backup.as_ref()?.to.as_ref()?;
    if repository.directory().is_some() {
        let help = "write an S3 bucket, such as `s3:s3.amazonaws.com/BUCKET`: `restore` and `drift` could not read a volume";
        return Some(unsupported(repository.span, "on Kubernetes, backups cannot go to a directory", help));
    }
    // A CronJob has the same limit, because the names of its Jobs end in a number.
    let max_length = MAX_WORKLOAD_NAME - "-backup".len();
    if deployment.name.len() <= max_length {
        return None;
    }
    let title = format!("`{}-backup` is too long for the name of a CronJob", deployment.name.value);
    Some(unsupported(deployment.name.span, title, format!("use up to {max_length} characters")))
}

/// Reports an invalid name of an object that the user creates: the storage class, or the TLS Secret.
fn references(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let container = node.container()?;
    // An empty class asks for a volume that has none.
    let class = container.storage_class.iter().filter(|class| !class.is_empty());
    let is_valid = |name: &str| name.split('.').all(|label| is_dns_label(label, MAX_DNS_NAME));
    let name = class.chain(&container.tls_secret).find(|name| !is_valid(name))?;
    let title = format!("`{}` cannot be the name of a Kubernetes object", name.value.escape_debug());
    Some(unsupported(name.span, title, "use lowercase letters, digits, `-` and `.`"))
}

fn namespace(name: &Spanned<String>) -> Option<Diagnostic> {
    if is_dns_label(name, MAX_DNS_LABEL) {
        return None;
    }
    let title = format!("`{}` cannot be a Kubernetes namespace", name.value.escape_debug());
    Some(unsupported(name.span, title, "set `namespace` to lowercase letters, digits and `-`"))
}

/// Reports a spec whose name does not fit into the label `part-of`.
fn label(model: &Model) -> Option<Diagnostic> {
    if containers::project_name(model).len() <= MAX_DNS_LABEL {
        return None;
    }
    let title = format!(
        "the name of the spec becomes a Kubernetes label, which has at most {MAX_DNS_LABEL} characters"
    );
    Some(unsupported(model.span, title, "set a shorter `name`"))
}

/// Reports a volume that is missing or too small. It needs twice `maxmemory`, because a
/// save, a rewrite or a full sync writes the new file before it removes the old one.
fn volume(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let deployment = node.deployment;
    if !deployment.is_server() {
        return None;
    }
    let config = &node.node.config;
    let declared = node.container().and_then(|container| container.volume_size);
    let Some(size) = containers::volume_size(node) else {
        if !config.persists()? {
            return None;
        }
        let title = format!("`{}` saves its data, but has no volume to keep it on", deployment.name.value);
        return Some(unsupported(
            declared?.span,
            title,
            "remove `volume-size` to get a volume, or write `save = []` and leave `appendonly` off",
        ));
    };

    let needed = config.bytes(MAXMEMORY)?.saturating_mul(2);
    if size >= needed {
        return None;
    }
    let writes_to_volume = config.persists()? || deployment.has_replicas();
    if !writes_to_volume {
        return None;
    }
    let span = declared.map_or_else(|| node.setting_or_node_span(MAXMEMORY), |size| size.span);
    let title = format!(
        "a volume of {} cannot hold two copies of the data of `{}`, which a save or a full sync needs",
        format_size_rounded(size),
        deployment.name.value
    );
    Some(unsupported(
        span,
        title,
        format!("write `container.volume-size = \"{}gb\"` or more", needed.div_ceil(1 << 30)),
    ))
}

fn cpu(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let cpu = node.container()?.cpu.as_ref()?;
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit());
    let is_valid = match cpu.split_once('.') {
        Some((whole, fraction)) => is_number(whole) && is_number(fraction),
        None => is_number(cpu.trim_suffix('m')),
    };
    if is_valid {
        return None;
    }
    let title = format!("`{}` is not a valid CPU request", cpu.value.escape_debug());
    Some(unsupported(cpu.span, title, "write cores, such as `\"2\"`, or thousandths, such as `\"500m\"`"))
}

/// Reports a `tls-secret` whose files would be mounted at the same path, or that nothing would read.
fn tls_secret(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let name = node.container()?.tls_secret.as_ref()?;
    let files = containers::tls_files(node);
    for (index, (key, path)) in files.iter().enumerate() {
        if let Some((other, _)) = files[..index].iter().find(|(_, other)| other == path) {
            let title = format!("`{other}` and `{key}` of this Secret cannot both be mounted at `{path}`");
            return Some(unsupported(name.span, title, "give each of the files its own path"));
        }
    }
    // The `tls` table of a build without TLS is reported elsewhere.
    if !files.is_empty() || node.deployment.spec.tls.is_some() {
        return None;
    }
    let title = format!("`{}` does not use TLS, so nothing would read this Secret", node.group_name().value);
    Some(unsupported(
        name.span,
        title,
        "turn TLS on (the Secret is mounted at whichever paths you give its files), or remove `tls-secret`",
    ))
}

/// Reports a Prometheus exporter that could not listen, connect or log in.
fn exporter(node: &AnyNode<'_>) -> Option<Diagnostic> {
    let image = node.container()?.exporter.as_ref()?;
    let port = containers::exporter_port(node);
    if node.ports().contains(&port) {
        let title = format!("the exporter needs port {port}, but the server already uses it");
        return Some(unsupported(image.span, title, "give the server another port"));
    }
    if let Some(option) = [AUTH_FILE, ENABLE_SASL].into_iter().find(|name| containers::is_on(node, name)) {
        let title = format!("this exporter cannot connect to a memcached with `{option}`");
        return Some(unsupported(
            image.span,
            title,
            "remove `exporter`, and add your own exporter in a Kustomize overlay",
        ));
    }
    if containers::exporter_login(node).is_some() {
        return None;
    }
    let title = format!("the exporter of `{}` has no user to log in as", node.group_name().value);
    let help =
        "add `users.exporter = { library = \"redis-exporter\", password = { env = \"EXPORTER_PASSWORD\" } }`";
    Some(unsupported(image.span, title, help))
}

fn memcached_nodes(node: &AnyNode<'_>) -> Option<Diagnostic> {
    if !node.deployment.is_memcached() {
        return None;
    }
    let span = match node.deployment.spec.nodes.entries().next() {
        Some(entry) => entry.name.span,
        None => differing_option(node.deployment)?,
    };
    Some(unsupported(
        span,
        "on Kubernetes, one memcached node cannot have its own options: all pods of a StatefulSet share them",
        "declare another deployment for this server",
    ))
}

/// Where an option is written whose variable has another value on the last node than on the first.
fn differing_option(pool: &Deployment) -> Option<Span> {
    let last = &pool.nodes.last()?.config;
    let mut options = pool.nodes.first()?.config.list();
    options
        .find(|option| last.setting(&option.name).is_some_and(|other| other.value != option.value))?
        .place()
}

fn ports(deployment: &Deployment) -> Option<Diagnostic> {
    let first = deployment.nodes.first()?;
    let other = deployment.nodes.iter().find(|node| node.port != first.port)?;
    let span = other.setting_or_node_span(PORT);
    Some(unsupported(
        span,
        "on Kubernetes, the nodes of a deployment cannot have different ports: they share one Service",
        "set `port` for the whole deployment",
    ))
}
