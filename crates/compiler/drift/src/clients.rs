//! Checks the way that clients take: each address that we tell them to use must lead to the primary, and the certificate
//! there must have its name.

use cachewright_change::running::NodeReport;
use cachewright_change::{Action, Change, ChangeClass, ComparedValue, Severity, Subject};
use cachewright_live::{FleetAccess, NodeState, Observed};
use cachewright_model::{AnyNode, Deployment, Model};

pub(crate) const PROXY: Subject = Subject::Runtime("proxy");
const ON_HOSTS: &str =
    "a proxy only finds a primary that its file lists, so install haproxy.cfg after each change of the hosts";
const WITHOUT_PODS: &str = "`kubectl` does not list its pods";

/// `reports` start with those of `states`.
pub fn add_changes(
    model: &Model,
    access: &FleetAccess<'_>,
    states: &[(AnyNode<'_>, NodeState)],
    reports: &mut [NodeReport<'_>],
) {
    let mut previous: Option<&Deployment> = None;
    for ((node, state), report) in states.iter().zip(reports) {
        let Ok(changes) = &mut report.outcome else { continue };
        check_service(node, state, access, changes);
        changes.extend(check_proxy_name(model, node, state, access));
        // Once for each deployment, with the first of its nodes that could be read.
        if previous.replace(node.deployment).is_none_or(|previous| !std::ptr::eq(previous, node.deployment)) {
            changes.extend(check_proxy(node, access));
        }
    }
}

/// Without Sentinel, the Service for writers selects the first pod, whatever its role is.
fn check_service(node: &AnyNode<'_>, state: &NodeState, access: &FleetAccess<'_>, changes: &mut [Change]) {
    let Some(pod) = node.deployment.pod_for_writers().filter(|pod| pod.id == *node.id()) else { return };
    if state.observed().is_none_or(Observed::is_primary) {
        return;
    }
    for change in changes.iter_mut().filter(|change| change.subject == Subject::Role) {
        // The replica is in sync, so it can take over.
        if change.class == ChangeClass::Expected {
            change.class = ChangeClass::Changed;
            change.action = Some(Action::Run {
                purpose: "switch back".to_owned(),
                command: access.shell.cachewright("failover", &[&node.deployment.name, "--to", &pod.id.0]),
            });
        }
        change.raise(
            Severity::WritesFail,
            &format!("the Service `{}` leads to this replica, so writes get READONLY", pod.id),
        );
    }
}

/// The proxy passes TLS through, so its clients get the certificate of whichever server is the primary.
fn check_proxy_name(
    model: &Model,
    node: &AnyNode<'_>,
    state: &NodeState,
    access: &FleetAccess<'_>,
) -> Option<Change> {
    let name = model.verified_proxy_address(node.deployment)?.host;
    if access.tls.skip_name_check || access.tls.insecure || state.certificate()?.has_name(&name) {
        return None;
    }
    let [wanted, live] =
        [format!("valid for {name}"), "not valid for that name".to_owned()].map(ComparedValue::Text);
    let advice = "add the name to the certificate: see `cachewright explain tls#the-names-in-a-certificate`. If your \
                  clients do not verify names, pass `--no-verify-name`";
    let is_primary = state.observed()?.is_primary();
    Some(
        Change::new(Subject::Certificate, ChangeClass::Changed, wanted, live)
            .severity(if is_primary { Severity::WritesFail } else { Severity::NoFailover })
            .note("clients of the proxy refuse this certificate while the server is the primary")
            .action(Action::Manual(advice.to_owned()))
            .with_span(node.tls().map(|tls| tls.span)),
    )
}

/// A proxy has no login for `drift`. Only Kubernetes shows whether it works: its pods are ready while they know the primary.
fn check_proxy(node: &AnyNode<'_>, access: &FleetAccess<'_>) -> Option<Change> {
    let proxy = node.deployment.proxy()?;
    let skipped = |reason| Change { class: ChangeClass::Skipped, ..Change::unreadable(PROXY, reason) };
    let change = match access.kubectl_for(node).map(|kubectl| kubectl.pods()) {
        Some(pods) if pods.iter().any(|pod| pod.group == proxy.name && pod.is_ready) => return None,
        Some([_, ..]) => {
            let [wanted, live] =
                ["ready", "no pod is ready"].map(|text| ComparedValue::Text(text.to_owned()));
            let advice = format!(
                "read the log of the Deployment `{}`. After a change of its password, restart it",
                proxy.name
            );
            Change::new(PROXY, ChangeClass::Changed, wanted, live)
                .severity(Severity::WritesFail)
                .note(format!("the Service `{}` refuses all clients", proxy.name))
                .action(Action::Manual(advice))
        }
        _ if node.platform().has_hosts() => skipped(ON_HOSTS),
        _ if node.platform().has_pods() => skipped(WITHOUT_PODS),
        _ => skipped("cachewright has no login for it"),
    };
    Some(change.with_span(Some(proxy.span)))
}
