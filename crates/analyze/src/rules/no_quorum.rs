//! Detects a sentinel that reaches too few other sentinels to authorize a failover.

use cachewright_diagnostic::Diagnostic;

use super::rule;
use crate::MeasuredNode;

rule!("no-quorum", group: Health, level: Warning, category: "availability", check: check_with_peers);

fn check_with_peers(node: &MeasuredNode<'_>, set: &[MeasuredNode<'_>]) -> Option<Diagnostic> {
    let (name, _) =
        node.sentinel()?.peers.iter().find(|(_, peers)| {
            peers.quorum_check.as_ref().is_err_and(|reason| reason.has_code("NOQUORUM"))
        })?;
    let title =
        format!("it reaches too few sentinels: if the primary of `{name}` fails, there is no failover");
    let fields = node.sentinel()?.monitored.as_ref().ok().and_then(|monitored| monitored.get(name));
    let number = |field: &str| fields?.get(field)?.parse::<usize>().ok();
    let (known, quorum) = (number("num-other-sentinels").map(|others| others + 1), number("quorum"));
    let running = set.iter().filter(|other| other.sentinel().is_some()).count();
    // Without a spec, a node that is down may be any kind of server.
    let down = set.iter().filter(|other| other.is_down() && other.spec_node.is_some());
    let down: Vec<String> = down.map(MeasuredNode::full_name).collect();
    let help = match known.zip(quorum) {
        _ if !down.is_empty() => format!("start {}", down.join(", ")),
        Some((known, quorum)) if quorum > known.max(running) => {
            format!(
                "the quorum is {quorum}, but it knows only {known} sentinels: add the others, or correct the quorum"
            )
        }
        Some((known, _)) if running >= known => {
            "all of them run: check their passwords and permissions, and the network between them".to_owned()
        }
        _ => "check that the others run, reach each other and accept each other's password".to_owned(),
    };
    Some(node.diagnostic(RULE, title).help(help))
}
