//! Reads the output of `ansible-inventory --list`: its hosts, their addresses and their groups.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Span, Spanned};

use crate::spec::merge::merge_into;
use crate::spec::raw::{RawNode, RawTable, RawValue};

const META: &str = "_meta";
/// The variables with a host's address, by precedence.
const ADDRESS_VARIABLES: [&str; 2] = ["ansible_host", "ansible_ssh_host"];

/// All inventories that a spec extends.
#[derive(Debug, Default)]
pub(in crate::spec) struct Inventory {
    pub(super) hosts: BTreeMap<String, InventoryHost>,
    pub(super) groups: BTreeMap<String, InventoryGroup>,
}

#[derive(Debug)]
pub(super) struct InventoryHost {
    pub span: Span,
    /// Without one, Ansible connects to its name.
    address: Option<RawNode>,
}

#[derive(Debug)]
pub(super) struct InventoryGroup {
    pub span: Span,
    hosts: BTreeSet<String>,
    children: BTreeSet<String>,
}

/// Whether a JSON file is an inventory. No layer has these keys.
pub fn is_inventory(file: &RawTable) -> bool {
    file.table(META).is_some_and(|meta| meta.table("hostvars").is_some())
        || file.table("all").is_some_and(|all| all.get("children").is_some())
}

impl Inventory {
    /// Adds the hosts and groups of a file. Returns where its other variables are, because any of them may be a secret.
    pub(in crate::spec) fn read(&mut self, file: &RawTable) -> Vec<Span> {
        let mut ignored = Vec::new();
        for (name, entry) in &file.entries {
            match &entry.value.value {
                RawValue::Table(meta) if name == META => self.read_meta(meta, &mut ignored),
                RawValue::Table(group) => self.read_group(name, entry.key_span, group, &mut ignored),
                _ => ignored.push(entry.value.span),
            }
        }
        ignored
    }

    fn read_meta(&mut self, meta: &RawTable, ignored: &mut Vec<Span>) {
        for (key, entry) in &meta.entries {
            let (RawValue::Table(hosts), "hostvars") = (&entry.value.value, key.as_str()) else {
                ignored.push(entry.value.span);
                continue;
            };
            for (name, host) in &hosts.entries {
                let Some(variables) = host.value.value.as_table() else {
                    ignored.push(host.value.span);
                    continue;
                };
                let address =
                    ADDRESS_VARIABLES.iter().find_map(|variable| variables.get(variable)).map(unwrapped);
                self.hosts
                    .insert(name.clone(), InventoryHost { span: host.key_span, address: address.cloned() });
                for (variable, value) in &variables.entries {
                    if !ADDRESS_VARIABLES.contains(&variable.as_str()) || text(&value.value).is_none() {
                        ignored.push(value.value.span);
                    }
                }
            }
        }
    }

    fn read_group(&mut self, name: &str, span: Span, table: &RawTable, ignored: &mut Vec<Span>) {
        self.group(name, span).span = span;
        for (key, entry) in &table.entries {
            let names = entry.value.items().iter().filter_map(text);
            match key.as_str() {
                "hosts" => {
                    for host in names {
                        // `hostvars` only has the hosts with variables.
                        let without_variables = InventoryHost { span: host.span, address: None };
                        self.hosts.entry(host.value.to_owned()).or_insert(without_variables);
                        self.group(name, span).hosts.insert(host.value.to_owned());
                    }
                }
                "children" => {
                    for child in names {
                        // An empty group is only named here.
                        self.group(child.value, child.span);
                        self.group(name, span).children.insert(child.value.to_owned());
                    }
                }
                _ => ignored.push(entry.value.span),
            }
        }
    }

    fn group(&mut self, name: &str, span: Span) -> &mut InventoryGroup {
        let empty = InventoryGroup { span, hosts: BTreeSet::new(), children: BTreeSet::new() };
        self.groups.entry(name.to_owned()).or_insert(empty)
    }

    /// The hosts of a group and of its children, at any depth.
    pub(super) fn members(&self, group: &str) -> BTreeSet<&str> {
        let mut hosts = BTreeSet::new();
        let mut seen = BTreeSet::from([group]);
        let mut pending = vec![group];
        while let Some(name) = pending.pop() {
            let Some(group) = self.groups.get(name) else { continue };
            hosts.extend(group.hosts.iter().map(String::as_str));
            pending.extend(group.children.iter().map(String::as_str).filter(|child| seen.insert(child)));
        }
        hosts
    }

    /// Puts the hosts that are `used`, or that `[hosts]` adds to, below that table. The others run something else.
    pub(super) fn declare_hosts(&self, root: &mut RawTable, used: &BTreeSet<String>) {
        let mut declared = RawTable::default();
        let written = root.table("hosts");
        for (name, host) in &self.hosts {
            if !used.contains(name) && written.is_none_or(|hosts| hosts.get(name).is_none()) {
                continue;
            }
            let mut table = RawTable::default();
            match &host.address {
                Some(address) => table.set("address", address.value.clone(), address.span),
                None => table.set("address", RawValue::Text(name.clone()), host.span),
            }
            declared.set(name, RawValue::Table(table), host.span);
        }
        let Some(first) = declared.entries.values().next() else { return };
        if root.get("hosts").is_none() {
            root.set("hosts", RawValue::Table(RawTable::default()), first.key_span);
        }
        if let Some(hosts) = root.table_mut("hosts") {
            merge_into(&mut declared, std::mem::take(hosts), &mut Vec::new());
            *hosts = declared;
        }
    }
}

/// Ansible writes a string from a dynamic inventory as `{ "__ansible_unsafe": "…" }`.
fn unwrapped(node: &RawNode) -> &RawNode {
    node.value.as_table().and_then(|table| table.get("__ansible_unsafe")).unwrap_or(node)
}

fn text(node: &RawNode) -> Option<Spanned<&str>> {
    let node = unwrapped(node);
    Some(Spanned::new(node.value.as_text()?, node.span))
}
