//! The commands that apply the output for platforms other than hosts.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_model::spec::Platform;
use cachewright_model::{AnyNode, Deployment, Model};
use cachewright_servers::text::shell::quote;

use crate::{Artifact, CLOUD_DIR, COMPOSE_FILE, project_name, terraform_variable, workloads};

/// What to run for the platforms of these nodes, after `render` has written `files` to `out`.
pub fn render(model: &Model, nodes: &[AnyNode<'_>], files: &[Artifact], spec: &Path) -> String {
    let platforms: BTreeSet<Platform> = nodes.iter().map(AnyNode::platform).collect();
    let mut text = format!(
        "`apply` only changes hosts. For the other platforms, run:\n\n  cachewright render {} -o out\n",
        word(&spec.to_string_lossy())
    );
    for platform in platforms {
        let all: Vec<AnyNode<'_>> = AnyNode::all(model).filter(|node| node.platform() == platform).collect();
        let deployments = model.servers().filter(|deployment| deployment.platform() == platform);
        let lines = match platform {
            Platform::Hosts => continue,
            Platform::Compose => compose(nodes),
            Platform::Kubernetes => kubernetes(model, &all, files),
            Platform::Elasticache => terraform(deployments),
            Platform::RedisCloud => vec![
                format!("# Send the bodies in out/{CLOUD_DIR} to the REST API:"),
                "cachewright explain platforms#redis-cloud".to_owned(),
            ],
        };
        text.push('\n');
        text.extend(lines.iter().flat_map(|line| ["  ", line, "\n"]));
    }
    text
}

fn word(text: &str) -> String {
    quote(text).map_or_else(|_| "FILE".to_owned(), Into::into)
}

fn compose(nodes: &[AnyNode<'_>]) -> Vec<String> {
    // The initial primaries come last, so that each hands over once.
    let names = nodes
        .iter()
        .rev()
        .filter(|node| node.platform() == Platform::Compose)
        .map(|node| node.id().0.as_str());
    let up = format!("docker compose -f out/{COMPOSE_FILE} up --wait");
    vec![
        "# This starts what is missing.".to_owned(),
        format!("{up} --no-recreate"),
        "# This replaces changed containers one at a time, so that their replicas keep the data.".to_owned(),
        format!("for name in {}; do", names.collect::<Vec<_>>().join(" ")),
        format!("    {up} --no-deps \"$name\" || break"),
        "done".to_owned(),
    ]
}

fn kubernetes(model: &Model, nodes: &[AnyNode<'_>], files: &[Artifact]) -> Vec<String> {
    let workloads = workloads(model, nodes, files);
    let namespace = model.namespace.as_ref().map_or("", |name| &name.value);
    let variables: BTreeSet<&String> = workloads.iter().flat_map(|workload| &workload.variables).collect();
    let paths = workloads
        .iter()
        .flat_map(|workload| &workload.host_files)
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
    lines
}

fn terraform<'m>(deployments: impl Iterator<Item = &'m Deployment>) -> Vec<String> {
    let variables: BTreeSet<String> =
        deployments.flat_map(Deployment::passwords).map(terraform_variable).collect();
    let variables =
        ["subnet_group_name".to_owned(), "security_group_ids".to_owned()].into_iter().chain(variables);
    vec![
        "# Use `out` as a module, so that the state stays outside of it. It needs these variables:"
            .to_owned(),
        format!("# {}", variables.collect::<Vec<_>>().join(", ")),
        "terraform init && terraform apply".to_owned(),
    ]
}
