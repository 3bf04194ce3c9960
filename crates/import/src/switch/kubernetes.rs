//! On Kubernetes, the new pods start beside the old ones, under other names. Once they have the keys, the old Services get a
//! new selector. So each Service keeps its address, its type and its annotations.
//!
//! A [`Move`], usually called `pair`, is an old container and the node of the spec that replaces it.

use cachewright_model::AnyNode;
use cachewright_model::runtime::{Handle, PodHandle, PodService};
use cachewright_model::spec::command_line;
use cachewright_platforms::kubernetes::{create_secret, group_selector, pod_selector, secret_name};
use serde_json::json;

use super::{DONE, KEYS_DIR, Move, NEWEST, OUT_DIR, Steps, Switch, block, create_keys_dir, keys_dir};
use crate::Note;

/// An old container, and a Service that forwards to it.
type Selected<'a> = (Move<'a>, &'a PodService);

/// The shell commands that take snapshots of the old servers, start the new pods, restore the keys, and patch the Services.
///
/// Fails if the switch must be done by hand. The error completes the sentence "… because …".
pub(super) fn steps(switch: &Switch<'_>) -> Result<Steps, String> {
    let pods = pods(switch)?;
    let namespace = switch.model.namespace.as_ref().map_or("", |name| name.as_str());
    let kubectl = format!("kubectl -n {namespace}");
    let mut steps = Steps::default();
    for pod in &pods {
        let container = pod.container.as_ref().map(|name| format!(" -c {name}")).unwrap_or_default();
        steps.exec_commands.push(format!("{kubectl} exec -i {}{container} --", pod.exec_target));
    }

    let mut commands = vec![command_line("render", switch.paths.spec, ["-o", OUT_DIR])];
    commands.extend(create_keys_dir());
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
    for deployment in switch.stores() {
        commands.push(switch.restore_command(deployment, &format!("{}/{NEWEST}", keys_dir(deployment))));
    }

    // Once clients may have reached the new pods, another restore would bring deleted keys back.
    let has_switched = match services(switch, &pods).iter().find_map(|selected| successor(selected)) {
        Some((pair, service)) => {
            let get = format!("{kubectl} get service {} -o 'jsonpath={{.spec.selector}}'", service.name);
            steps.commands.push(format!("selector=$({get})"));
            format!("[ \"$selector\" = '{}' ]", selector(pair))
        }
        None => {
            let marker = format!("{KEYS_DIR}/.restored-{}", secret_name(switch.model));
            commands.push(format!("touch {marker}"));
            format!("[ -e {marker} ]")
        }
    };
    steps.commands.push(block(&format!("if ! {has_switched}; then"), &commands, "fi"));
    redirect_services(switch, &pods, namespace, &mut steps);
    steps.commands.extend(switch.git_check(None));
    steps.commands.push(DONE.to_owned());
    steps.afterwards.extend([
        "The new pods have other labels: extend each NetworkPolicy and monitor that selects the old ones."
            .to_owned(),
        "The old pods still run. Remove them when you no longer want to go back, but keep their Services."
            .to_owned(),
    ]);
    Ok(steps)
}

/// Adds the commands that point the old Services at the new pods, and notes on the clients that need a new address.
fn redirect_services<'a>(switch: &Switch<'a>, pods: &[&'a PodHandle], namespace: &str, steps: &mut Steps) {
    let mut patched = Vec::new();
    // The deployments whose clients get either a Service or a note.
    let mut handled = Vec::new();
    for selected in services(switch, pods) {
        // All entries have the same Service.
        let name = selected[0].1.name.as_str();
        let Some((pair, service)) = successor(&selected) else {
            let message = format!(
                "the Service `{name}` is not switched to the new pods, because it cannot follow a failover: its clients must ask the sentinels for the primary"
            );
            steps.notes.push(Note::warning(message));
            continue;
        };
        steps.commands.push(format!(
            "kubectl -n {namespace} patch service {name} --type=json \\\n    --patch '{}'",
            patch(pair, service)
        ));
        patched.push(format!("`{name}`"));
        handled.push(pair.new.deployment.owner());
        if service.target_ports.iter().any(|target| *target != Some(pair.old.port)) {
            let message = format!(
                "after the switch, the Service `{name}` only works on the server's port: its other ports no longer reach a pod"
            );
            steps.notes.push(Note::warning(message));
        }
        if service.is_headless {
            steps.notes.push(Note::warning(format!(
                "clients that connect to a single pod of the headless Service `{name}` must use the new pod names, such as `{}`",
                pod_address(&pair.new, namespace)
            )));
        }
    }
    for pair in &switch.moves {
        // The clients of a monitored deployment ask the sentinels, so they need no Service.
        if !handled.contains(&pair.new.deployment.owner()) && !pair.new.deployment.is_monitored() {
            handled.push(pair.new.deployment.owner());
            steps.notes.push(Note::warning(format!(
                "the input has no Service that can be switched to the new pods of `{}`: its clients must connect to `{}`",
                pair.new.group_name().value,
                pod_address(&pair.new, namespace)
            )));
        }
    }
    if !patched.is_empty() {
        steps.afterwards.push(format!(
            "The commands patch these Services: {}. Make the same change in your manifests or chart. Otherwise your next deployment sends clients back to the old pods.",
            patched.join(", ")
        ));
    }
}

/// The pod of each move. Fails unless all can be named in commands.
fn pods<'a>(switch: &Switch<'a>) -> Result<Vec<&'a PodHandle>, String> {
    let namespace = switch.model.namespace.as_ref().map(|name| &name.value);
    let mut pods = Vec::new();
    for pair in &switch.moves {
        let name = pair.new.group_name().as_str();
        let Some(Handle::Pod(pod)) = pair.handle() else {
            return Err(format!("the pods of `{name}` have no fixed name"));
        };
        if pair.old.server.runtime.iter().any(|runtime| runtime.namespace.as_ref() != namespace) {
            return Err(format!("`{name}` moves to another namespace"));
        }
        // `network` is not set if the only sidecar is an exporter.
        let runtime = pair.old.server.runtime.as_ref();
        if runtime.is_some_and(|runtime| !runtime.sidecars.is_empty() && runtime.network.is_some()) {
            return Err(format!(
                "`{name}` shares its pod with another program, which may reach it on localhost"
            ));
        }
        let services = pod.services.iter().map(|service| &service.name);
        if !services.chain(&pod.container).chain([&pod.exec_target]).all(|name| pair.is_plain(name)) {
            return Err(format!(
                "a pod or a Service of `{name}` has a name that is unknown, or has special characters"
            ));
        }
        pods.push(&**pod);
    }
    Ok(pods)
}

/// For each Service, the servers that it forwards to.
fn services<'a>(switch: &Switch<'a>, pods: &[&'a PodHandle]) -> Vec<Vec<Selected<'a>>> {
    let mut services: Vec<Vec<Selected<'_>>> = Vec::new();
    for (pair, pod) in switch.moves.iter().zip(pods) {
        for service in
            pod.services.iter().filter(|service| service.target_ports.contains(&Some(pair.old.port)))
        {
            match services.iter_mut().find(|selected| selected[0].1.name == service.name) {
                Some(selected) => selected.push((*pair, service)),
                None => services.push(vec![(*pair, service)]),
            }
        }
    }
    services
}

/// The move whose new pods a Service should select: a sentinel, or else the first server that no sentinel monitors.
/// `None` if only the sentinels know which server is the primary.
fn successor<'a>(selected: &[Selected<'a>]) -> Option<Selected<'a>> {
    let sentinel = selected.iter().find(|(pair, _)| pair.new.deployment.is_sentinel());
    sentinel.or_else(|| selected.iter().find(|(pair, _)| !pair.new.deployment.is_monitored())).copied()
}

/// The labels of the new pods, sorted as `kubectl` prints them.
fn selector(pair: Move<'_>) -> serde_json::Value {
    let deployment = pair.new.deployment;
    let are_pods_interchangeable = !deployment.is_server() || deployment.in_cluster();
    json!(if are_pods_interchangeable { group_selector(&pair.new) } else { pod_selector(&pair.new) })
}

/// A JSON patch that points the Service at the new pods. A merge patch would keep the old keys of the selector.
fn patch(pair: Move<'_>, service: &PodService) -> serde_json::Value {
    let mut operations = vec![json!({ "op": "replace", "path": "/spec/selector", "value": selector(pair) })];
    // The Service may refer to a port by a name that the new pods do not have.
    for (index, target) in service.target_ports.iter().enumerate() {
        if *target == Some(pair.old.port) {
            let path = format!("/spec/ports/{index}/targetPort");
            operations.push(json!({ "op": "add", "path": path, "value": pair.new.first_port() }));
        }
    }
    operations.into()
}

fn pod_address(node: &AnyNode<'_>, namespace: &str) -> String {
    format!("{}.{}.{namespace}.svc:{}", node.id(), node.group_dir(), node.first_port())
}
