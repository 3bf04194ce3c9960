//! What `check` finds only in the new spec.

use crate::change::types::{Action, Change, Class, Side, Subject};
use crate::diagnostic::{Level, Owner, Span};
use crate::model::SentinelSet;

/// Something that the old spec did not have.
#[derive(Debug, Clone)]
pub struct NewFinding {
    /// The rule.
    pub rule: &'static str,
    /// Its severity.
    pub level: Level,
    /// What is wrong, and what to do.
    pub text: String,
    /// What it concerns; `None` for the whole spec.
    pub owner: Option<Owner<String>>,
    /// The place in the new spec.
    pub span: Option<Span>,
    /// Whether the new spec has the fix.
    pub is_fixed: bool,
}

impl NewFinding {
    /// Its deployment, and the finding as a change.
    pub(super) fn change(self, spec: &str) -> (String, Change) {
        let owner = match self.owner {
            Some(Owner::Deployment(name)) => name,
            Some(Owner::Sentinels(name)) => SentinelSet::folder(&name),
            None => spec.to_owned(),
        };
        let level = Side::Text(if self.is_fixed { "fixed" } else { self.level.name() }.to_owned());
        let change = Change::new(Subject::Rule(self.rule.to_owned()), Class::Changed, level, Side::Absent);
        let change = if self.level == Level::Error && !self.is_fixed {
            change.action(Action::restart_after(&self.text))
        } else {
            change.note(self.text)
        };
        (owner, change.at(self.span))
    }
}
