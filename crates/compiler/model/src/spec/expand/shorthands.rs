//! What expansion records about a spec, and the limits that keep a small file from becoming a huge tree.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, builtin};

/// How many hosts the ranges and lists of a spec can name in total.
const MAX_HOSTS: usize = 100_000;
/// How many keys and values the profiles and ranges of a spec can add.
const MAX_COPIES: usize = 2_000_000;

/// The places in a spec that stand for several hosts or deployments.
#[derive(Debug, Clone, Default)]
pub struct Shorthands {
    /// Ranges and all in their tables, groups in lists, and values with variables or percentages.
    pub(super) for_hosts: BTreeSet<Span>,
    /// The group that each item of a list names.
    pub(super) groups: BTreeMap<Span, String>,
    /// The profile of each key and value that a deployment can take from one, apart from `config`.
    pub(super) profiles: BTreeMap<Span, String>,
}

impl Shorthands {
    /// Whether the text at `span` means something else for each host or node.
    pub fn is_for_hosts(&self, span: Span) -> bool {
        self.for_hosts.contains(&span)
    }

    /// The group that the item of a list at `span` names.
    pub fn group_at(&self, span: Span) -> Option<&str> {
        self.groups.get(&span).map(String::as_str)
    }

    /// The profile that has the key or the value at `span`. `None` also for its `config`.
    pub fn profile_at(&self, span: Span) -> Option<&str> {
        self.profiles.get(&span).map(String::as_str)
    }
}

/// The state of one expansion.
pub(super) struct State<'a> {
    pub shorthands: Shorthands,
    pub is_incomplete: bool,
    pub diagnostics: &'a mut Diagnostics,
    hosts: usize,
    copies: usize,
}

impl<'a> State<'a> {
    pub(super) fn new(is_incomplete: bool, diagnostics: &'a mut Diagnostics) -> Self {
        State { shorthands: Shorthands::default(), is_incomplete, diagnostics, hosts: 0, copies: 0 }
    }

    /// Reports a short form that cannot be written out.
    pub(super) fn refuse(&mut self, span: Span, title: impl Into<String>, help: impl Into<String>) {
        self.is_incomplete = true;
        self.diagnostics.push(Diagnostic::new(builtin::INVALID_FIELD, span, title).help(help.into()));
    }

    pub(super) fn is_past_limit(&self) -> bool {
        self.hosts > MAX_HOSTS || self.copies > MAX_COPIES
    }

    /// Counts the hosts and the copied values that the text at `span` adds. Returns false once the spec is past a limit,
    /// which is reported once.
    pub(super) fn reserve(&mut self, span: Span, hosts: usize, copies: usize) -> bool {
        if self.is_past_limit() {
            return false;
        }
        self.hosts += hosts;
        self.copies += copies;
        let title = if self.hosts > MAX_HOSTS {
            format!("with this, the ranges and lists of the spec name more than {MAX_HOSTS} hosts")
        } else if self.copies > MAX_COPIES {
            format!("with this, profiles and ranges add more than {MAX_COPIES} keys and values to the spec")
        } else {
            return true;
        };
        self.refuse(span, title, "split the spec");
        false
    }
}
