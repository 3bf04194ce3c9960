//! Detects a cache, a queue or an eviction policy without `maxmemory`.

use crate::check::nodes::matching_nodes;
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, listed};
use crate::model::{Deployment, Model, Origin, Running, Servers};
use crate::spec::Purpose;

rule!("unlimited-memory", group: Memory, level: Warning, enabled: ByDefault, needs: Spec);

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        let unlimited = matching_nodes(Servers::of_deployment(deployment), |running| {
            lacks_required_limit(deployment, running)
        });
        findings.extend(finding(deployment, &unlimited));
    }
}

/// Whether a server has no limit, although its purpose or policy needs one.
pub(super) fn lacks_required_limit(deployment: &Deployment, running: &Running<'_>) -> bool {
    let grows = purpose(deployment).is_some_and(|purpose| purpose != Purpose::Store);
    running.bytes("maxmemory") == Some(0) && (grows || eviction_policy(running).is_some())
}

fn purpose(deployment: &Deployment) -> Option<Purpose> {
    deployment.spec.purpose.map(|purpose| purpose.value)
}

/// The policy that evicts keys once there is a limit.
fn eviction_policy(running: &Running<'_>) -> Option<&'static str> {
    running.word("maxmemory-policy").filter(|policy| *policy != "noeviction")
}

fn finding(deployment: &Deployment, nodes: &[Running<'_>]) -> Option<Diagnostic> {
    let running = nodes.first()?;
    let name = &deployment.name.value;
    let origin = |name: &str| running.setting(name).map(|setting| setting.origin);
    let policy = eviction_policy(running);
    let title = match policy {
        Some(policy) => format!("the policy `{policy}` of `{name}` has no effect: there is no `maxmemory`"),
        None if purpose(deployment) == Some(Purpose::Queue) => {
            format!(
                "the queue `{name}` has no `maxmemory`: if its workers stop, it grows until the machine runs out of memory"
            )
        }
        None => {
            format!("the cache `{name}` has no `maxmemory` and grows until the machine runs out of memory")
        }
    };
    let zero_span = origin("maxmemory").and_then(Origin::span);
    let policy_origin = origin("maxmemory-policy").filter(|_| policy.is_some());
    let purpose = deployment.spec.purpose.map(|purpose| purpose.span);
    // Do not point into a profile: other deployments may use it and have a limit.
    let policy_span =
        policy_origin.filter(|origin| !matches!(origin, Origin::Profile(_))).and_then(Origin::span);
    let span = zero_span.or(policy_span).or(purpose).unwrap_or(deployment.name.span);
    let mut finding = Diagnostic::new(RULE, span, title);
    if zero_span.is_some() {
        finding = finding.label("0 means no limit");
    }
    if let Some(policy) = policy_origin.and_then(Origin::span).filter(|policy| *policy != span) {
        finding = finding.related(policy, "the policy");
    }
    if nodes.len() < deployment.nodes.len() {
        let names: Vec<&str> = nodes.iter().map(|running| running.node.id.0.as_str()).collect();
        finding = finding.note(format!("there is none on {}", listed(&names)));
    }
    Some(
        finding
            .help("set `maxmemory`, and leave room for the memory that a server needs on top of it")
            .note("the kernel kills a server that uses up all memory (\"Out of memory: Killed process\")")
            .of(name),
    )
}

#[cfg(test)]
mod tests {
    use crate::testing::check_standalone;

    const NONE: [&str; 0] = [];
    const FOUND: [&str; 1] = ["unlimited-memory"];

    #[test]
    fn caches_queues_and_policies_need_a_limit() {
        assert_eq!(check_standalone("redis", "7.2", ""), NONE);
        assert_eq!(check_standalone("redis", "7.2", "purpose = \"cache\"\nconfig = { save = [] }\n"), FOUND);
        assert_eq!(
            check_standalone("redis", "7.2", "purpose = \"store\"\nconfig = { appendonly = true }\n"),
            NONE
        );
        assert_eq!(
            check_standalone("redis", "7.2", "purpose = \"queue\"\nconfig = { appendonly = true }\n"),
            FOUND
        );
        assert_eq!(
            check_standalone(
                "redis",
                "7.2",
                "purpose = \"queue\"\nconfig = { appendonly = true, maxmemory = \"1gb\" }\n"
            ),
            NONE
        );
        assert_eq!(
            check_standalone("redis", "7.2", "config = { maxmemory-policy = \"volatile-ttl\" }\n"),
            FOUND
        );
        assert_eq!(
            check_standalone("redis", "7.2", "config = { maxmemory-policy = \"noeviction\" }\n"),
            NONE
        );
        assert_eq!(
            check_standalone(
                "redis",
                "7.2",
                "config = { maxmemory-policy = \"allkeys-lfu\", maxmemory = 0 }\n"
            ),
            FOUND
        );
        assert_eq!(
            check_standalone(
                "redis",
                "7.2",
                "config = { maxmemory-policy = \"allkeys-lfu\", maxmemory = \"1gb\" }\n"
            ),
            NONE
        );
    }

    #[test]
    fn unreadable_values_are_reported_once() {
        assert_eq!(
            check_standalone(
                "redis",
                "7.2",
                "purpose = \"cache\"\nconfig = { maxmemory = \"lots\", save = [] }\n"
            ),
            ["invalid-value"]
        );
        assert_eq!(check_standalone("redis", "7.2", "purpose = \"cache\"\nconfig = 3\n"), ["wrong-type"]);
        assert_eq!(
            check_standalone("redis", "7.2", "purpose = \"cache\"\nprofiles = [\"p\"]\n"),
            ["undefined-profile"]
        );
    }
}
