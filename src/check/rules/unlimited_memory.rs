//! The rule `unlimited-memory`.

use crate::check::nodes::matching_nodes;
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics, listed};
use crate::model::{Deployment, Model, Origin, Running, Servers};
use crate::spec::Purpose;

rule!("unlimited-memory", group: Memory, level: Warning, enabled: ByDefault, needs: Spec);

fn check(model: &Model, findings: &mut Diagnostics) {
    for deployment in &model.deployments {
        let unlimited =
            matching_nodes(Servers::of_deployment(deployment), |running| wants_a_limit(deployment, running));
        findings.extend(finding(deployment, &unlimited));
    }
}

/// Whether a server has no limit, although its purpose or policy needs one.
pub(super) fn wants_a_limit(deployment: &Deployment, running: &Running<'_>) -> bool {
    let grows = purpose(deployment).is_some_and(|purpose| purpose != Purpose::Store);
    running.bytes("maxmemory") == Some(0) && (grows || evicting(running).is_some())
}

fn purpose(deployment: &Deployment) -> Option<Purpose> {
    deployment.spec.purpose.map(|purpose| purpose.value)
}

/// The policy that evicts keys once there is a limit.
fn evicting(running: &Running<'_>) -> Option<&'static str> {
    running.word("maxmemory-policy").filter(|policy| *policy != "noeviction")
}

fn finding(deployment: &Deployment, nodes: &[Running<'_>]) -> Option<Diagnostic> {
    let running = nodes.first()?;
    let name = &deployment.name.value;
    let origin = |name: &str| running.setting(name).map(|setting| setting.origin);
    let policy = evicting(running);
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
    let zero = origin("maxmemory").and_then(Origin::span);
    let written = origin("maxmemory-policy").filter(|_| policy.is_some());
    let purpose = deployment.spec.purpose.map(|purpose| purpose.span);
    // Not in a profile: other deployments may use the same one and have a limit.
    let own = written.filter(|origin| !matches!(origin, Origin::Profile(_))).and_then(Origin::span);
    let place = zero.or(own).or(purpose).unwrap_or(deployment.name.span);
    let mut finding = Diagnostic::new(RULE, place, title);
    if zero.is_some() {
        finding = finding.label("0 means no limit");
    }
    if let Some(policy) = written.and_then(Origin::span).filter(|policy| *policy != place) {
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
    use crate::testing::rule_names;

    const NONE: [&str; 0] = [];
    const FOUND: [&str; 1] = ["unlimited-memory"];

    fn codes(table: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n[redis.s]\nversion = \"7.2\"\n\
             topology = \"standalone\"\nhosts = [\"a\"]\n{table}"
        ))
    }

    #[test]
    fn caches_queues_and_policies_need_a_limit() {
        assert_eq!(codes(""), NONE);
        assert_eq!(codes("purpose = \"cache\"\nconfig = { save = [] }\n"), FOUND);
        assert_eq!(codes("purpose = \"store\"\nconfig = { appendonly = true }\n"), NONE);
        assert_eq!(codes("purpose = \"queue\"\nconfig = { appendonly = true }\n"), FOUND);
        assert_eq!(codes("purpose = \"queue\"\nconfig = { appendonly = true, maxmemory = \"1gb\" }\n"), NONE);
        assert_eq!(codes("config = { maxmemory-policy = \"volatile-ttl\" }\n"), FOUND);
        assert_eq!(codes("config = { maxmemory-policy = \"noeviction\" }\n"), NONE);
        assert_eq!(codes("config = { maxmemory-policy = \"allkeys-lfu\", maxmemory = 0 }\n"), FOUND);
        assert_eq!(codes("config = { maxmemory-policy = \"allkeys-lfu\", maxmemory = \"1gb\" }\n"), NONE);
    }

    #[test]
    fn unreadable_values_are_reported_once() {
        assert_eq!(
            codes("purpose = \"cache\"\nconfig = { maxmemory = \"lots\", save = [] }\n"),
            ["invalid-value"]
        );
        assert_eq!(codes("purpose = \"cache\"\nconfig = 3\n"), ["wrong-type"]);
        assert_eq!(codes("purpose = \"cache\"\nprofiles = [\"p\"]\n"), ["undefined-profile"]);
    }
}
