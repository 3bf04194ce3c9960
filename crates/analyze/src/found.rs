//! Servers without a spec: what to measure, and what the rules of `check` find in their settings.

use cachewright_diagnostic::output::messages::list_nodes;
use cachewright_diagnostic::{Diagnostic, Fact, Level};
use cachewright_live::{Discovery, NodeState};
use cachewright_model::spec::Date;
use cachewright_scan::Stack;
use cachewright_scan::existing::check_stack;
use cachewright_scan::running::add_servers;

use crate::measure::MeasureTarget;
use crate::{MeasuredNode, Place};

/// What is only known if every node of a set was read.
const FACTS_OF_WHOLE_SETS: [Fact; 3] = [Fact::Roles, Fact::Replicas, Fact::Addresses];

/// Each set is one deployment, which is named after its first server.
pub fn targets(discovery: &Discovery) -> Vec<MeasureTarget<'static>> {
    let mut targets = Vec::new();
    for set in discovery.sets() {
        let mut members: Vec<_> = set.members.iter().map(|index| &discovery.servers[*index]).collect();
        let group = members[0].options.address.to_string();
        // The report is then the same from whichever node it starts.
        members.sort_by_key(|server| (&server.options.address.host, server.options.address.port));
        targets.extend(members.into_iter().map(|server| MeasureTarget {
            group: group.clone(),
            is_linked: set.is_linked,
            name: server.options.address.to_string(),
            spec_node: None,
            keyspaces: Vec::new(),
            connection_details: server.details.clone(),
            endpoint: server.endpoint.clone(),
            place: Place::default(),
            recent: if let NodeState::Server(state) = &server.state { Some((**state).clone()) } else { None },
            // Another attempt would only wait for the same timeout.
            connect_options: match &server.state {
                NodeState::Unknown(error) => Err(error.clone()),
                _ => Ok(server.options.clone()),
            },
        }));
    }
    targets
}

/// Runs the rules of `check` on all servers together, and gives each node its errors and warnings. Returns what was not
/// looked at.
pub fn check_configurations(
    discovery: &Discovery,
    nodes: &mut [MeasuredNode<'_>],
    today: Date,
) -> Vec<String> {
    let (mut stack, mut gaps) = (Stack::default(), Vec::new());
    let indexes = add_servers(&mut stack, discovery);
    let is_complete = indexes.iter().all(Result::is_ok) && !discovery.may_lack_sentinels;
    let checked = check_stack(&stack, None, today);
    let is_supported = |finding: &&Diagnostic| {
        let mut alternatives = finding.rule.needs.iter();
        is_complete || alternatives.any(|facts| !FACTS_OF_WHOLE_SETS.iter().any(|fact| facts.has(*fact)))
    };
    for (server, index) in discovery.servers.iter().zip(indexes) {
        let name = server.options.address.to_string();
        let Some(node) = nodes.iter_mut().find(|node| node.name == name) else { continue };
        let index = match index {
            Ok(index) => index,
            Err(error) => {
                gaps.extend(node.error().is_none().then(|| format!("the settings of {name}: {error}")));
                continue;
            }
        };
        let findings = checked.diagnostics.iter().filter(|finding| {
            finding.server == Some(index) && finding.rule.is_lint() && finding.level <= Level::Warning
        });
        // A running sentinel does not show the logins that it uses.
        let hides_logins = matches!(server.state, NodeState::Sentinel(_));
        let needs_logins =
            |finding: &&Diagnostic| finding.rule.needs.iter().all(|facts| facts.has(Fact::Links));
        node.config_findings = findings
            .filter(|finding| is_supported(finding) && !(hides_logins && needs_logins(finding)))
            .map(|finding| Diagnostic {
                level: finding.level,
                help: finding.help.clone(),
                ..node.diagnostic(finding.rule, &finding.title)
            })
            .collect();
    }
    if !discovery.skipped_peers.is_empty() {
        let names: Vec<String> = discovery.skipped_peers.iter().map(ToString::to_string).collect();
        gaps.push(format!("{}: there are too many servers", list_nodes(&names)));
    }
    if discovery.may_lack_sentinels {
        gaps.push(
            "sentinels: the user may not subscribe to their channel, so name one with `--url`".to_owned(),
        );
    }
    if !stack.servers.is_empty() {
        gaps.push("logs, hosts, and nodes that no peer lists any more".to_owned());
    }
    gaps
}
