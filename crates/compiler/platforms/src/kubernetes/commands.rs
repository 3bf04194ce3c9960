//! The `kubectl` commands that create the Secret, apply the manifests, and remove what has left the spec.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_model::{AnyNode, Model};
use cachewright_render::Artifact;
use cachewright_servers::text::shell::printable_word;

use crate::containers::{HostFile, Workload, project_name, workloads};

const PRUNED_KINDS: [&str; 5] = [
    "apps/v1/StatefulSet",
    "apps/v1/Deployment",
    "batch/v1/CronJob",
    "core/v1/Service",
    "policy/v1/PodDisruptionBudget",
];

/// The command that creates the Secret with all passwords and files of a spec. `None` if it would be empty.
///
/// It starts with guards, because a failure in a process substitution would not stop kubectl.
fn secret_command(model: &Model, workloads: &[Workload], variables: BTreeSet<&str>) -> Option<String> {
    let mut guards = Vec::new();
    if !variables.is_empty() {
        let required: Vec<String> = variables.iter().map(|name| format!("\"${{{name}:?}}\"")).collect();
        guards.push(format!(": {}", required.join(" ")));
    }
    let files = workloads.iter().flat_map(Workload::all_secrets).flat_map(|secrets| &secrets.host_files);
    let files: BTreeMap<&str, &HostFile> =
        files.filter(|file| !file.is_in_tls_secret).map(|file| (file.key.as_str(), file)).collect();
    let mut paths = Vec::new();
    for (key, file) in files {
        if file.is_password {
            // The exporter gets its password as a variable, and would keep the line break at the end of the file.
            let path = printable_word(&file.path);
            paths.push(format!("--from-file={key}=<(printf %s \"$(cat {path})\")"));
            guards.push(format!("grep -q . {path}"));
        } else {
            paths.push(printable_word(&format!("--from-file={key}={}", file.path)));
        }
    }
    // Process substitution keeps the passwords out of the arguments.
    let variables = variables.into_iter().map(|name| format!("--from-file={name}=<(printf %s \"${name}\")"));
    let sources: Vec<String> = variables.chain(paths).collect();
    if sources.is_empty() {
        return None;
    }
    let sources = sources.join(" \\\n      ");
    let guards: String = guards.iter().flat_map(|guard| [guard, " &&\n  "]).collect();
    Some(format!(
        "{guards}kubectl -n {} create secret generic {} \\\n      {sources}",
        namespace(model),
        project_name(model)
    ))
}

fn pods(model: &Model) -> Vec<AnyNode<'_>> {
    AnyNode::all(model).filter(|node| node.platform() == super::platform()).collect()
}

fn namespace(model: &Model) -> &str {
    model.namespace.as_ref().map_or("", |name| &name.value)
}

/// The commands for all nodes on Kubernetes, whichever are selected, because they share one Secret.
pub(super) fn kubectl(model: &Model, files: &[Artifact]) -> Vec<String> {
    let nodes = pods(model);
    let workloads = workloads(model, &nodes, files);
    let secrets = workloads.iter().flat_map(Workload::all_secrets);
    let variables: BTreeSet<&str> =
        secrets.flat_map(|secrets| &secrets.variables).map(String::as_str).collect();
    let has_variables = !variables.is_empty();
    let mut lines =
        vec!["# The first time:".to_owned(), format!("kubectl create namespace {}", namespace(model))];
    lines.extend(secret_command(model, &workloads, variables));
    lines.extend(["# Every time:".to_owned(), "kubectl apply -k out".to_owned()]);
    let own =
        format!("app.kubernetes.io/managed-by=cachewright,app.kubernetes.io/part-of={}", project_name(model));
    let clusters: BTreeSet<String> =
        nodes.iter().filter(|node| node.deployment.in_cluster()).map(|node| node.group_dir()).collect();
    // kubectl refuses a selector that matches none of the manifests.
    if nodes.iter().any(|node| !node.deployment.in_cluster()) {
        lines.push("# This stops what has left the spec, but no shard. Volumes stay:".to_owned());
        lines.push(prune_command(&own, &clusters));
    }
    if !clusters.is_empty() {
        lines.push(
            "# Before you remove a shard, and after you add one, move the slots with `apply --no-ssh`."
                .to_owned(),
        );
    }
    if has_variables {
        // As a comment, because a restart empties a cache.
        lines
            .push("# Pods read the Secret when they start. If only a password in it has changed:".to_owned());
        lines.push(format!(
            "#   kubectl -n {} rollout restart statefulset,deployment -l {own}",
            namespace(model)
        ));
    }
    lines
}

/// Spares the `clusters`, whose removed shards may still have slots, and config maps, which old pods still need.
fn prune_command(own: &str, clusters: &BTreeSet<String>) -> String {
    let spared: String = clusters.iter().flat_map(|name| [",app.kubernetes.io/instance!=", name]).collect();
    let kinds = PRUNED_KINDS.map(|kind| format!(" \\\n      --prune-allowlist={kind}")).concat();
    format!("kubectl apply -k out --prune -l '{own}{spared}'{kinds}")
}
