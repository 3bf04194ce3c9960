//! Writes out the ranges and groups in the lists of a deployment: `hosts` and `replicas`.

use std::collections::BTreeMap;

use cachewright_diagnostic::{Diagnostic, Span, builtin};

use super::groups::Groups;
use super::ranges::{NameRange, is_range};
use super::shorthands::State;
use crate::spec::host_entry::HostEntry;
use crate::spec::raw::{RawNode, RawTable, RawValue};

pub(super) fn expand(deployment: &mut RawTable, groups: &mut Groups<'_>, state: &mut State<'_>) {
    let primary = initial_primary(deployment, groups, state);
    // A group of replicas often has their primary too, which would otherwise get a second node.
    for (key, skipped) in [("hosts", None), ("replicas", primary.as_deref())] {
        let Some(RawValue::List(items)) = deployment.entries.get_mut(key).map(|entry| &mut entry.value.value)
        else {
            continue;
        };
        let mut list = List { groups, state, skipped, items: Vec::new(), group_of: BTreeMap::new() };
        for item in std::mem::take(items) {
            list.add(item);
        }
        *items = list.items;
    }
}

/// The value of `initial-primary`, which must be one host.
fn initial_primary(deployment: &RawTable, groups: &mut Groups<'_>, state: &mut State<'_>) -> Option<String> {
    let node = deployment.get("initial-primary")?;
    let text = node.value.as_text()?;
    let host = HostEntry::parse(text).host;
    if is_range(text) || groups.is_group(host) {
        let help =
            "name its host here. `replicas` can name the whole range or group, and then leaves that host out";
        state.refuse(node.span, "`initial-primary` is one host, not a range or a group", help);
    }
    groups.mark_used(host);
    Some(text.to_owned())
}

/// A list that is being written out.
struct List<'a, 'i, 'd> {
    groups: &'a mut Groups<'i>,
    state: &'a mut State<'d>,
    /// The entry that ranges and groups leave out.
    skipped: Option<&'a str>,
    items: Vec<RawNode>,
    /// The first group that has added each entry.
    group_of: BTreeMap<String, String>,
}

impl List<'_, '_, '_> {
    /// An item with a mistake stays as it is, so that the list does not seem empty.
    fn add(&mut self, item: RawNode) {
        let span = item.span;
        let Some(text) = item.value.as_text() else { return self.items.push(item) };
        if !self.state.reserve(span, 1, 0) {
            return self.items.push(item);
        }
        if is_range(text) {
            match NameRange::parse(text, span, self.state) {
                Some(range) if self.state.reserve(span, range.len(), 0) => self.add_all(range.names(), span),
                _ => self.items.push(item),
            }
            return;
        }

        let entry = HostEntry::parse(text);
        if !self.groups.is_group(entry.host) {
            self.report_typo(entry, span);
            self.groups.mark_used(entry.host);
            return self.items.push(item);
        }
        match self.groups.members(entry.host, span, self.state) {
            Some(hosts) if self.state.reserve(span, hosts.len(), 0) => self.add_group(entry, hosts, span),
            _ => self.items.push(item),
        }
    }

    /// A host that is in two of the listed groups gets one node. To get two, a list names one group twice.
    fn add_group(&mut self, group: HostEntry<'_>, hosts: Vec<String>, span: Span) {
        self.state.shorthands.groups.insert(span, group.host.to_owned());
        let mut entries = Vec::new();
        for host in hosts {
            let entry = match group.port {
                Some(port) => format!("{host}:{port}"),
                None => host,
            };
            if self.group_of.entry(entry.clone()).or_insert_with(|| group.host.to_owned()) == group.host {
                entries.push(entry);
            }
        }
        self.add_all(entries.into_iter(), span);
    }

    fn add_all(&mut self, entries: impl Iterator<Item = String>, span: Span) {
        self.state.shorthands.for_hosts.insert(span);
        for entry in entries {
            if self.skipped != Some(&entry) {
                self.groups.mark_used(HostEntry::parse(&entry).host);
                self.items.push(RawNode { value: RawValue::Text(entry), span });
            }
        }
    }

    fn report_typo(&mut self, entry: HostEntry<'_>, span: Span) {
        if self.state.is_incomplete || entry.address().is_some() {
            return;
        }
        let Some(intended) = self.groups.intended_name(entry.host) else { return };
        // The hosts of the intended group would otherwise be reported as unused.
        self.state.is_incomplete = true;
        let title = format!("`{}` is not a declared host or group", entry.host.escape_debug());
        let help = format!("did you mean `{}`?", intended.escape_debug());
        self.state.diagnostics.push(Diagnostic::new(builtin::UNDEFINED_HOST, span, title).help(help));
    }
}
