//! Runs the rules of `check` on the settings and users that running servers report.
//!
//! Each rule declares the *facts* that it needs, such as the roles of all nodes. A running server shows fewer facts
//! than a spec, so the rules run on everything, and the findings that rest on a hidden fact are dropped afterwards.

use cachewright_diagnostic::{Diagnostic, Fact, Facts, Help, Level, Tag};
use cachewright_live::{Address, Protocol};
use cachewright_model::spec::Survives;
use cachewright_model::{AnyNode, Knowledge, spec::Date};
use cachewright_scan::existing::check_stack;
use cachewright_scan::running::{LiveImportError, add_states};
use cachewright_scan::{Intent, Stack};

use crate::MeasuredNode;

/// What is only known if every node of a set was read.
const FACTS_OF_WHOLE_SETS: [Fact; 3] = [Fact::Roles, Fact::Replicas, Fact::Addresses];

/// Checks all servers together. Returns the errors and warnings of each, or why its settings could not be read.
pub(crate) fn check(
    nodes: &[MeasuredNode<'_>],
    today: Date,
) -> Vec<Result<Vec<Diagnostic>, LiveImportError>> {
    // A `Stack` is the input of the rules: servers that are checked together. `indexes` has the position of each node
    // in it, or why the node could not be added.
    let mut stack = Stack::default();
    let indexes = add_states(&mut stack, nodes.iter().map(|node| (address(node), &node.last_reading.state)));
    for (node, index) in nodes.iter().zip(&indexes) {
        if let (Some(declared), Ok(index)) = (node.spec_node, index)
            && let Some(live) = &mut stack.servers[*index].live
        {
            live.intent = intent(declared);
        }
    }

    // If a node is missing, the rules would take it for one that does not exist.
    let is_complete = indexes.iter().all(Result::is_ok)
        && nodes.chunk_by(|a, b| a.group_name == b.group_name).all(has_all_nodes)
        && !nodes.iter().any(|node| node.may_lack_sentinels);
    let checked = check_stack(&stack, None, today);

    let mut results = Vec::new();
    for (node, index) in nodes.iter().zip(indexes) {
        let index = match index {
            Ok(index) => index,
            Err(error) => {
                results.push(Err(error));
                continue;
            }
        };
        let hidden = hidden_facts(node, is_complete);
        // An address is not a valid deployment name, so the rules have seen the server under a placeholder.
        let placeholder = format!("`{}`", stack.servers[index].name());
        let name = format!("`{}`", node.name);
        // A sentinel shows its few global settings only to an admin. With a spec, `check` has seen them.
        let is_checked_in_spec = node.is_sentinel() && node.spec_node.is_some();
        let mut findings = Vec::new();
        for finding in checked.diagnostics.iter().filter(|finding| finding.server == Some(index)) {
            if is_reportable(finding, hidden) && !(is_checked_in_spec && finding.rule.has_tag(Tag::Unchecked))
            {
                let diagnostic = node.diagnostic(finding.rule, finding.title.replace(&placeholder, &name));
                findings.push(Diagnostic { level: finding.level, help: help(finding), ..diagnostic });
            }
        }
        results.push(Ok(findings));
    }
    results
}

/// Whether `group` has every node that the spec declares for its deployment. True without a spec.
fn has_all_nodes(group: &[MeasuredNode<'_>]) -> bool {
    group[0].spec_node.is_none_or(|declared| declared.deployment.nodes.len() == group.len())
}

/// Whether a finding is an error or a warning of a lint rule that works without the `hidden` facts.
fn is_reportable(finding: &Diagnostic, hidden: Facts) -> bool {
    finding.rule.is_lint()
        && finding.level <= Level::Warning
        // `needs` lists alternatives, so one set without a hidden fact is enough.
        && finding.rule.needs.iter().any(|facts| facts.without(hidden) == *facts)
}

/// The help of a finding. For what could not be checked, `check` suggests an ignore comment, but a running server has
/// no line to put it on.
fn help(finding: &Diagnostic) -> Vec<Help> {
    if finding.rule.has_tag(Tag::Unchecked) {
        return vec![Help::from(
            "to check what a running server does not report, run `cachewright check` on the server's config file",
        )];
    }
    finding.help.clone()
}

/// The address at which other nodes reach this node.
fn address(node: &MeasuredNode<'_>) -> Address {
    let protocol = if node.is_memcached() { Protocol::Memcached } else { Protocol::Redis };
    let host = node.endpoint.addresses.first().cloned().unwrap_or_default();
    Address { protocol, host, port: node.endpoint.ports.iter().flatten().next().copied().unwrap_or(0) }
}

/// The `purpose` and `survives` of the spec, which justify the same settings on the running server.
fn intent(declared: AnyNode<'_>) -> Intent {
    let spec = &declared.deployment.spec;
    Intent {
        purpose: spec.purpose.map(|purpose| purpose.value),
        survives_nothing: spec.survives.is_some_and(|survives| survives.value == Survives::Nothing),
    }
}

/// The facts that cannot be known about a running server. Findings of rules that need them are dropped.
fn hidden_facts(node: &MeasuredNode<'_>, is_complete: bool) -> Facts {
    let mut hidden = Facts::of(&[Fact::Lines, Fact::Spec]);
    if !is_complete {
        hidden = hidden.with(Facts::of(&FACTS_OF_WHOLE_SETS));
    }
    // A running sentinel does not show the logins that it uses.
    if node.is_sentinel() {
        hidden = hidden.with(Facts::of(&[Fact::Links]));
    }
    // A platform hides some facts that are known on hosts, such as the network of a container.
    if let Some(declared) = node.spec_node {
        let on_hosts = Knowledge::of_spec();
        hidden = hidden.with(on_hosts.known.without(on_hosts.on(declared.platform()).known));
    }
    hidden
}
