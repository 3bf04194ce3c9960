//! The `kubectl` commands that create the Secret and apply the manifests.

use std::collections::BTreeSet;

use cachewright_model::{AnyNode, Model};
use cachewright_render::Artifact;

use crate::commands::word;
use crate::containers::{Workload, project_name, workloads};

/// `nodes` are all that run on Kubernetes, because they share one Secret.
pub(super) fn kubectl(model: &Model, nodes: &[AnyNode<'_>], files: &[Artifact]) -> Vec<String> {
    let workloads = workloads(model, nodes, files);
    let namespace = model.namespace.as_ref().map_or("", |name| &name.value);
    let secrets: Vec<_> = workloads.iter().flat_map(Workload::all_secrets).collect();
    let variables: BTreeSet<&String> = secrets.iter().flat_map(|secrets| &secrets.variables).collect();
    let paths = secrets
        .iter()
        .flat_map(|secrets| &secrets.host_files)
        .filter(|file| !file.is_in_tls_secret)
        .map(|file| word(&format!("--from-file={}={}", file.key, file.path)));
    // Process substitution keeps the passwords out of the arguments. A failure in it would not stop kubectl.
    let required: Vec<String> = variables.iter().map(|name| format!("\"${{{name}:?}}\"")).collect();
    let guard = if required.is_empty() { String::new() } else { format!(": {} &&\n  ", required.join(" ")) };
    let variables = variables.into_iter().map(|name| format!("--from-file={name}=<(printf %s \"${name}\")"));
    let sources: Vec<String> = variables.chain(paths.collect::<BTreeSet<_>>()).collect();
    let mut lines = vec!["# The first time:".to_owned(), format!("kubectl create namespace {namespace}")];
    if !sources.is_empty() {
        lines.push(format!(
            "{guard}kubectl -n {namespace} create secret generic {} \\\n      {}",
            project_name(model),
            sources.join(" \\\n      ")
        ));
    }
    lines.extend(["# Every time:".to_owned(), "kubectl apply -k out".to_owned()]);
    if nodes.iter().any(|node| node.deployment.in_cluster()) {
        lines.push(
            "# Before you remove a shard, and after you add one, move the slots with `apply --no-ssh`."
                .to_owned(),
        );
    }
    lines
}
