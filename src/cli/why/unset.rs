//! Settings without a value in the model, although they are set: their value in the spec is invalid, or the servers
//! manage them.

use std::fmt::Write as _;

use super::{Spec, described};
use crate::diagnostic::Diagnostic;
use crate::model::{Deployment, Model, Node, Origin};
use crate::render::first_primary;
use crate::servers::catalog::{self, Directive, Owner};

/// A node, and the context to explain its settings.
pub(super) struct Unset<'a> {
    pub(super) compiled: &'a Spec,
    pub(super) model: &'a Model,
    pub(super) deployment: &'a Deployment,
    pub(super) node: &'a Node,
    /// The name of the node for people.
    pub(super) shown: &'a str,
}

impl Unset<'_> {
    /// The answer, or `None` for all other settings.
    pub(super) fn answer(&self, name: &str) -> Option<String> {
        let target = &self.deployment.target;
        let directive = catalog::directive(target, name)?;
        let facts = directive.within(target.versions).last()?;
        if directive.owner == Owner::Server {
            return Some(self.of_the_servers(directive, facts.name));
        }
        let is_set =
            self.node.own.get(facts.name).or_else(|| self.deployment.shared.get(facts.name)).is_some();
        let is_wrong = self.deployment.invalid.contains(facts.name);
        (is_wrong && !is_set)
            .then(|| wrong(self.compiled, &self.deployment.name.value, facts.name, facts.name, self.shown))
    }

    /// For settings that the servers manage. The spec only says which node is the primary at first.
    fn of_the_servers(&self, directive: &Directive, name: &str) -> String {
        let mut text =
            format!("{name}  ({})\n  managed by the servers: no rendered file sets it\n", self.shown);
        if directive.name == "replicaof" {
            let _ = match first_primary(self.model, self.deployment, self.node) {
                Some(follows) => writeln!(text, "  at the first start, start.sh sets `{name} {follows}`"),
                None => writeln!(text, "  at the first start, this node is not a replica"),
            };
            text += "  later, start.sh keeps the value that the server last saved in its working file\n";
        }
        text
    }
}

/// For a setting of `owner` whose value in the spec is invalid. `words` and `shown` are the names of the setting and the
/// node for people.
pub(super) fn wrong(compiled: &Spec, owner: &str, name: &str, words: &str, shown: &str) -> String {
    let quoted = format!("`{name}`");
    let is_meant = |finding: &&Diagnostic| {
        let of_others = finding.owner.as_ref().is_some_and(|other| other.name() != owner);
        finding.title.contains(&quoted) && !of_others
    };
    let mut text = format!("{words}  ({shown})\n  its value in the spec is invalid, see below\n");
    if let Some(span) = compiled.findings.iter().filter(is_meant).find_map(Diagnostic::span) {
        // Writing to a String cannot fail.
        let _ = writeln!(text, "  set by     {}", described(compiled, Origin::Deployment(span)));
    }
    text
}
