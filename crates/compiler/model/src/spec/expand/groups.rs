//! The groups of hosts: those that hosts name in `groups`, and those of inventories.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Diagnostic, Span, builtin, closest_match};

use super::inventory::Inventory;
use super::shorthands::State;
use crate::spec::raw::{RawNode, RawTable};

/// A suggestion compares a name with all others.
const MAX_SUGGESTIONS: usize = 1000;

pub(super) struct Groups<'i> {
    inventory: &'i Inventory,
    /// The keys of `[hosts]`, each with its span.
    hosts: BTreeMap<String, Span>,
    /// The groups that those hosts name.
    written: BTreeMap<String, WrittenGroup>,
    /// The groups that a list has named so far.
    used: BTreeSet<String>,
    /// The hosts of the inventory that a list has named so far.
    pub used_from_inventory: BTreeSet<String>,
}

struct WrittenGroup {
    /// Where a host names it.
    span: Span,
    hosts: Vec<String>,
}

impl<'i> Groups<'i> {
    /// `root` has no more ranges in `[hosts]`.
    pub(super) fn collect(root: &RawTable, inventory: &'i Inventory, state: &mut State<'_>) -> Self {
        let mut hosts = BTreeMap::new();
        let mut written: BTreeMap<String, WrittenGroup> = BTreeMap::new();
        for (name, entry) in root.table("hosts").iter().flat_map(|table| &table.entries) {
            hosts.insert(name.clone(), entry.key_span);
            let Some(names) = entry.value.value.as_table().and_then(|host| host.get("groups")) else {
                continue;
            };
            // A name without brackets has its own error. It still counts, so that the group is not undefined too.
            let items =
                if names.value.as_text().is_some() { std::slice::from_ref(names) } else { names.items() };
            for RawNode { value, span } in items {
                let Some(group) = value.as_text() else { continue };
                let empty = WrittenGroup { span: *span, hosts: Vec::new() };
                written.entry(group.to_owned()).or_insert(empty).hosts.push(name.clone());
            }
        }
        let groups =
            Groups { inventory, hosts, written, used: BTreeSet::new(), used_from_inventory: BTreeSet::new() };
        for (name, group) in &groups.written {
            groups.report_if_host(name, group.span, state);
        }
        groups
    }

    pub(super) fn is_group(&self, name: &str) -> bool {
        self.written.contains_key(name) || self.inventory.groups.contains_key(name)
    }

    fn host_span(&self, name: &str) -> Option<Span> {
        self.hosts.get(name).copied().or_else(|| Some(self.inventory.hosts.get(name)?.span))
    }

    fn report_if_host(&self, name: &str, span: Span, state: &mut State<'_>) {
        let Some(host) = self.host_span(name) else { return };
        state.is_incomplete = true;
        let title = format!("`{}` is the name of both a host and a group", name.escape_debug());
        state.diagnostics.push(
            Diagnostic::new(builtin::DUPLICATE_NAME, span, title)
                .related(host, "the host")
                .help("rename one of them: a list can name both hosts and groups"),
        );
    }

    /// The hosts of the group that a list names at `span`. They are sorted by name, so that neither the order of lines
    /// nor that of an inventory changes the order of a pool. `None` if the group has none, which is reported.
    pub(super) fn members(&mut self, name: &str, span: Span, state: &mut State<'_>) -> Option<Vec<String>> {
        self.used.insert(name.to_owned());
        let mut hosts = self.inventory.members(name);
        match self.written.get(name) {
            Some(group) => hosts.extend(group.hosts.iter().map(String::as_str)),
            // An inventory may have such names for its other groups, so only their use is an error.
            None => self.report_if_host(name, span, state),
        }
        if hosts.is_empty() {
            state.is_incomplete = true;
            let title = format!("the group `{}` has no hosts", name.escape_debug());
            state.diagnostics.push(
                Diagnostic::new(builtin::INVALID_FIELD, span, title)
                    .related(self.inventory.groups.get(name)?.span, "the inventory has it here")
                    .help(
                        "add hosts to the group and export the inventory again, or take it out of this list",
                    ),
            );
            return None;
        }
        let mut hosts = Vec::from_iter(hosts);
        hosts.sort_by_cached_key(|host| natural_key(host));
        Some(hosts.into_iter().map(str::to_owned).collect())
    }

    /// Reports the groups that no list names, but that resemble one that a list does. Their hosts would get no node, and
    /// `unused-host` misses that if they have other nodes. Other unused groups may be for other specs that share the hosts.
    pub(super) fn report_misspelled(&self, state: &mut State<'_>) {
        let unused = self.written.iter().filter(|(name, _)| !self.used.contains(*name));
        for (name, group) in unused.take(MAX_SUGGESTIONS) {
            let Some(intended) = closest_match(name, self.used.iter().map(String::as_str)) else { continue };
            let title = format!("nothing uses the group `{}`", name.escape_debug());
            let help = format!("did you mean `{}`? If not, use it or remove it", intended.escape_debug());
            state.diagnostics.push(Diagnostic::new(builtin::UNUSED_HOST, group.span, title).help(help));
        }
    }

    /// Records that a list names this host.
    pub(super) fn mark_used(&mut self, host: &str) {
        if self.inventory.hosts.contains_key(host) {
            self.used_from_inventory.insert(host.to_owned());
        }
    }

    /// The group or the host of an inventory that an undefined name is closest to. Lowering knows neither of them.
    pub(super) fn intended_name(&self, name: &str) -> Option<&str> {
        if self.is_group(name) || self.host_span(name).is_some() {
            return None;
        }
        let names =
            self.written.keys().chain(self.inventory.groups.keys()).chain(self.inventory.hosts.keys());
        let intended = closest_match(name, names.map(String::as_str))?;
        let with_declared = self.hosts.keys().map(String::as_str).chain([intended]);
        (closest_match(name, with_declared) == Some(intended)).then_some(intended)
    }
}

/// Sorts `mc9` before `mc10`: of two numbers, the shorter one is first.
fn natural_key(name: &str) -> Vec<(usize, &[u8])> {
    let runs = name.as_bytes().chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    runs.map(|run| (if run[0].is_ascii_digit() { run.len() } else { 0 }, run)).collect()
}
