//! On Kubernetes, the new pods start beside the old ones, under other names. Once they have the keys, the old Services get a
//! new selector. So each keeps its address, its type and its annotations.

use cachewright_model::AnyNode;
use cachewright_model::runtime::{Handle, PodHandle, PodService};
use cachewright_platforms::command_line;
use cachewright_platforms::kubernetes::{create_secret, group_selector, pod_selector, secret_name};
use serde_json::json;

use super::{Move, OUT_DIR, Steps, Switch};
use crate::Note;

/// An old Service, as the container of one move sees it.
type Selected<'a> = (Move<'a>, &'a PodService);

/// Fails with the reason why there are none.
pub(super) fn steps(switch: &Switch<'_>) -> Result<Steps, String> {
    let pods = pods(switch)?;
    let namespace = switch.model.namespace.as_ref().map_or("", |name| name.as_str());
    let kubectl = format!("kubectl -n {namespace}");
    let mut steps = Steps { restores: switch.stores().next().is_some(), ..Steps::default() };
    for pod in &pods {
        let container = pod.container.as_ref().map(|name| format!(" -c {name}")).unwrap_or_default();
        steps.exec_commands.push(format!("{kubectl} exec -i {}{container} --", pod.exec_target));
    }

    let mut commands = vec![command_line("render", switch.paths.spec, ["-o", OUT_DIR])];
    for deployment in switch.stores() {
        commands.extend(switch.snapshot_commands(deployment, &steps.exec_commands));
    }
    if let Some(create) = create_secret(switch.model, switch.secrets.names()) {
        commands.push(format!(
            "{kubectl} get secret {} >/dev/null 2>&1 ||\n    {create}",
            secret_name(switch.model)
        ));
    }
    commands.push(format!("kubectl apply -k {OUT_DIR}"));
    let mut workloads: Vec<&str> = AnyNode::all(switch.model).map(|node| node.workload()).collect();
    workloads.dedup();
    for workload in workloads {
        commands.push(format!("{kubectl} rollout status statefulset/{workload} --timeout=10m"));
    }
    commands.extend(switch.stores().map(|deployment| switch.restore_command(deployment)));

    let mut patched = Vec::new();
    let mut reached = Vec::new();
    for selected in services(switch, &pods) {
        let name = selected[0].1.name.as_str();
        let Some((each, service)) = successor(&selected) else {
            let message =
                format!("the Service `{name}` cannot follow a failover: its clients must ask the sentinels");
            steps.notes.push(Note::warning(message));
            continue;
        };
        commands.push(format!(
            "{kubectl} patch service {name} --type=json \\\n    --patch '{}'",
            patch(each, service)
        ));
        patched.push(format!("`{name}`"));
        reached.push(each.new.deployment.owner());
        if service.target_ports.iter().any(|target| *target != Some(each.old.port)) {
            let message = format!(
                "after the switch, only the server's own port of the Service `{name}` leads to a pod"
            );
            steps.notes.push(Note::warning(message));
        }
        if service.is_headless {
            steps.notes.push(Note::warning(format!(
                "clients that name a single pod of the Service `{name}` must use the new ones, such as `{}`",
                pod_address(&each.new, namespace)
            )));
        }
    }
    for each in &switch.moves {
        if !reached.contains(&each.new.deployment.owner()) && !each.new.deployment.is_monitored() {
            reached.push(each.new.deployment.owner());
            steps.notes.push(Note::warning(format!(
                "the input has no Service that can lead to `{}`: its clients must use `{}`",
                each.new.group_name().value,
                pod_address(&each.new, namespace)
            )));
        }
    }
    steps.commands = commands;
    if !patched.is_empty() {
        steps.afterwards.push(format!(
            "Make the same change to each Service where you declare it: {}. Otherwise your next deployment sends clients back to the old pods.",
            patched.join(", ")
        ));
    }
    steps.afterwards.extend([
        "The new pods have other labels: extend each NetworkPolicy and monitor that selects the old ones."
            .to_owned(),
        "The old pods still run. Remove them when you no longer want to go back, but keep their Services."
            .to_owned(),
    ]);
    Ok(steps)
}

/// The pod of each move. Fails unless all can be named in commands.
fn pods<'a>(switch: &Switch<'a>) -> Result<Vec<&'a PodHandle>, String> {
    let namespace = switch.model.namespace.as_ref().map(|name| &name.value);
    let mut pods = Vec::new();
    for each in &switch.moves {
        let name = each.new.group_name().as_str();
        let Some(Handle::Pod(pod)) = each.handle() else {
            return Err(format!("the pods of `{name}` have no fixed name"));
        };
        if each.old.server.runtime.iter().any(|runtime| runtime.namespace.as_ref() != namespace) {
            return Err(format!("`{name}` moves to another namespace"));
        }
        // An exporter alone does not make its network a shared one.
        if each
            .old
            .server
            .runtime
            .iter()
            .any(|runtime| !runtime.sidecars.is_empty() && runtime.network.is_some())
        {
            return Err(format!(
                "`{name}` shares its pod with another program, which may reach it on localhost"
            ));
        }
        let services = pod.services.iter().map(|service| &service.name);
        if !services.chain(&pod.container).chain([&pod.exec_target]).all(|name| each.is_plain(name)) {
            return Err(format!("a pod or a Service of `{name}` has an unusual or unknown name"));
        }
        pods.push(&**pod);
    }
    Ok(pods)
}

/// For each Service, the servers that it forwards to.
fn services<'a>(switch: &Switch<'a>, pods: &[&'a PodHandle]) -> Vec<Vec<Selected<'a>>> {
    let mut services: Vec<Vec<Selected<'_>>> = Vec::new();
    for (each, pod) in switch.moves.iter().zip(pods) {
        for service in
            pod.services.iter().filter(|service| service.target_ports.contains(&Some(each.old.port)))
        {
            match services.iter_mut().find(|selected| selected[0].1.name == service.name) {
                Some(selected) => selected.push((*each, service)),
                None => services.push(vec![(*each, service)]),
            }
        }
    }
    services
}

/// The server that stands for all of a Service. `None` if only the sentinels know which is the primary.
fn successor<'a>(selected: &[Selected<'a>]) -> Option<Selected<'a>> {
    let sentinel = selected.iter().find(|(each, _)| each.new.deployment.is_sentinel());
    sentinel.or_else(|| selected.iter().find(|(each, _)| !each.new.deployment.is_monitored())).copied()
}

/// A JSON patch. A merge would keep the old keys of the selector.
fn patch(each: Move<'_>, service: &PodService) -> serde_json::Value {
    let deployment = each.new.deployment;
    let are_pods_alike = !deployment.is_server() || deployment.in_cluster();
    let selector = if are_pods_alike { group_selector(&each.new) } else { pod_selector(&each.new) };
    let mut operations = vec![json!({ "op": "replace", "path": "/spec/selector", "value": selector })];
    // The Service may refer to a port by a name that the new pods do not have.
    for (index, target) in service.target_ports.iter().enumerate() {
        if *target == Some(each.old.port) {
            let path = format!("/spec/ports/{index}/targetPort");
            operations.push(json!({ "op": "add", "path": path, "value": each.new.first_port() }));
        }
    }
    operations.into()
}

fn pod_address(node: &AnyNode<'_>, namespace: &str) -> String {
    format!("{}.{}.{namespace}.svc:{}", node.id(), node.group_dir(), node.first_port())
}
