//! Fills in what a short spec leaves out: its platform, its name, topologies and hosts. The rest of the compiler then sees a
//! complete spec.
//!
//! A default must not hide a mistake. So none applies to a key that is written but invalid, or if a layer is missing, and
//! each has its own conditions.

use std::collections::BTreeSet;
use std::path::Path;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Span, Spanned, builtin, closest_match};

use super::unreadable::raw_record;
use crate::spec::{
    DeploymentSpec, HostEntry, HostSpec, LOCALHOST, Layers, Name, Platform, Spec, TopologyKind, sanitize_name,
};
use crate::{Assumption, Model, is_loopback};

impl Model {
    /// Whether this spec states something that `base`, one of its layers, only assumes.
    pub fn completes(&self, base: &Model) -> bool {
        base.assumptions.difference(&self.assumptions).any(|assumption| match assumption {
            Assumption::Loopback(_) | Assumption::Standalone(_) => true,
            Assumption::Address(name) => self.hosts.iter().any(|host| host.name.value == *name),
        })
    }
}

/// Completes `spec`, and returns what that has assumed about its servers. `span` is the start of its main file.
pub(super) fn apply(
    spec: &mut Spec,
    layers: &Layers,
    span: Span,
    diagnostics: &mut Diagnostics,
) -> BTreeSet<Assumption> {
    let mut defaults = Defaults { layers, diagnostics, assumptions: BTreeSet::new() };
    if spec.hosts.is_empty() && defaults.lacks("hosts") {
        spec.platform.get_or_insert(Spanned::new(Platform::plain_files(), span));
    }
    defaults.name(spec, span);
    defaults.topologies(spec);
    // Beside real hosts, a deployment without any was probably forgotten.
    if spec.hosts.is_empty() && locations(spec).iter().all(Location::is_plain_on_loopback) {
        defaults.hosts(spec);
    }
    defaults.declare_addresses(spec);
    defaults.assumptions
}

struct Defaults<'a> {
    layers: &'a Layers,
    diagnostics: &'a mut Diagnostics,
    assumptions: BTreeSet<Assumption>,
}

impl Defaults<'_> {
    /// Whether the spec is known not to have a top-level key.
    fn lacks(&self, key: &str) -> bool {
        !self.layers.has_missing_layer && self.layers.root.get(key).is_none()
    }

    /// Whether the table `[section.name]` is known not to have a key.
    fn lacks_in(&self, section: &str, name: &str, key: &str) -> bool {
        let table = raw_record(&self.layers.root, section, name);
        !self.layers.has_missing_layer && table.is_none_or(|table| table.get(key).is_none())
    }

    /// Names the spec after its file. That is only safe for plain files, which do not depend on the name.
    fn name(&mut self, spec: &mut Spec, span: Span) {
        if spec.name.is_some() || !self.lacks("name") {
            return;
        }
        let file = Path::new(&self.layers.sources.get(span.source).name);
        let name = sanitize_name(&file.file_stem().unwrap_or_default().to_string_lossy());
        let locations = locations(spec);
        if locations.iter().any(|location| !location.platform.has_plain_files()) {
            let mut diagnostic = Diagnostic::new(builtin::MISSING_KEY, span, "this spec needs a `name`")
                    .help(format!("add `name = \"{name}\"` at the top of the file"))
                    .note("units, containers and backups carry the name, so it must not change when the file is renamed");
            if spec.platform.is_none() {
                let plain = Platform::plain_files().name();
                diagnostic = diagnostic.help(format!(
                    "or add `platform = \"{plain}\"` there, for plain files without systemd units"
                ));
            }
            self.diagnostics.push(diagnostic);
        } else if locations.is_empty() && !self.diagnostics.has_errors() {
            self.diagnostics.push(
                Diagnostic::new(builtin::MISSING_KEY, span, "this spec declares no server")
                    .help("add a table such as `[redis.cache]`, with `version = \"7.4\"`"),
            );
        }
        spec.name = Some(Spanned::new(Name(name), span));
    }

    /// Makes deployments standalone, unless they have the keys of another topology.
    fn topologies(&mut self, spec: &mut Spec) {
        for (section, deployments) in [("redis", &mut spec.redis), ("valkey", &mut spec.valkey)] {
            for (name, record) in deployments.named_mut() {
                if record.topology.is_some() || !self.lacks_in(section, name, "topology") {
                    continue;
                }
                let topology = implied_topology(record);
                // If `version` is missing too, the deployment's name is probably misspelled, and another layer has both
                // keys under the right name. Asking for `topology` would then mislead.
                if topology != TopologyKind::Standalone && !self.lacks_in(section, name, "version") {
                    let title =
                        format!("`{}` has more than standalone servers, so it needs `topology`", name.value);
                    self.diagnostics.push(
                        Diagnostic::new(builtin::MISSING_KEY, name.span, title)
                            .help(format!("add `topology = \"{}\"`", topology.name()))
                            .note("`replicated` has manual failover; `sentinel` and `cluster` fail over by themselves")
                            .owned_by(name),
                    );
                }
                // Also after the error, so that this run reports the deployment's other mistakes.
                record.topology = Some(Spanned::new(topology, name.span));
                // With plain files, the hosts show whether the servers are placed.
                if !record.platform.or(spec.platform).is_some_and(|platform| platform.has_plain_files()) {
                    self.assumptions.insert(Assumption::Standalone(name.value.clone()));
                }
            }
        }
    }

    /// Puts standalone servers and memcached on this machine.
    fn hosts(&mut self, spec: &mut Spec) {
        let mut lists = Vec::new();
        for (section, deployments) in [("redis", &mut spec.redis), ("valkey", &mut spec.valkey)] {
            for (name, record) in deployments.named_mut() {
                if record.topology.as_deref() == Some(&TopologyKind::Standalone) && record.count.is_none() {
                    lists.push((section, name, &mut record.hosts));
                }
            }
        }
        for (name, record) in spec.memcached.named_mut().filter(|(_, record)| record.count.is_none()) {
            lists.push(("memcached", name, &mut record.hosts));
        }
        for (section, name, hosts) in lists {
            if hosts.is_none() && self.lacks_in(section, name, "hosts") {
                *hosts = Some(Spanned::new(vec![Spanned::new(LOCALHOST.to_owned(), name.span)], name.span));
                self.assumptions.insert(Assumption::Loopback(name.value.clone()));
            }
        }
    }

    /// Declares a host for each address that a deployment lists. What is not declared here is reported as an undefined host.
    fn declare_addresses(&mut self, spec: &mut Spec) {
        let mut new_hosts = Vec::new();
        let on_hosts = locations(spec).into_iter().filter(|location| location.platform.has_hosts());
        for written in on_hosts.flat_map(|location| location.hosts) {
            let entry = HostEntry::parse(written);
            if !spec.hosts.declares(&entry.name())
                && let Some(address) = entry.address()
                && intended_host(spec, entry).is_none()
            {
                let address = Some(Spanned::new(address.to_owned(), written.span));
                new_hosts.push((
                    Spanned::new(entry.name().into_owned(), written.span),
                    HostSpec { address, ..HostSpec::default() },
                ));
            }
        }
        for (name, host) in new_hosts {
            if !spec.hosts.declares(&name) {
                self.assumptions.insert(Assumption::Address(name.value.clone()));
                spec.hosts.insert(name, host);
            }
        }
    }
}

fn implied_topology(record: &DeploymentSpec) -> TopologyKind {
    if record.shards.is_some() {
        TopologyKind::Cluster
    } else if record.sentinel.is_some() {
        TopologyKind::Sentinel
    } else if record.initial_primary.is_some() || record.replicas.is_some() {
        TopologyKind::Replicated
    } else {
        TopologyKind::Standalone
    }
}

/// Where a deployment of any kind runs.
struct Location<'s> {
    platform: Platform,
    hosts: Vec<&'s Spanned<String>>,
}

impl Location<'_> {
    fn is_plain_on_loopback(&self) -> bool {
        self.platform.has_plain_files()
            && self.hosts.iter().all(|host| is_loopback(HostEntry::parse(host).host))
    }
}

fn locations(spec: &Spec) -> Vec<Location<'_>> {
    let location = |platform: Option<Spanned<Platform>>, hosts| Location {
        platform: platform.or(spec.platform).map_or_else(Platform::default, |platform| platform.value),
        hosts,
    };
    let mut all = Vec::new();
    for (_, record) in spec.redis.iter().chain(spec.valkey.iter()) {
        all.push(location(record.platform, record.host_entries()));
    }
    for (_, record) in spec.sentinels.iter() {
        all.push(location(record.platform, record.hosts.iter().flat_map(|hosts| &hosts.value).collect()));
    }
    for (_, record) in spec.memcached.iter() {
        all.push(location(record.platform, record.hosts.iter().flat_map(|hosts| &hosts.value).collect()));
    }
    all
}

/// The declared host that an undeclared one stands for: one with this address, whose zone and memory a second host would
/// lack, or one with a similar name.
pub(super) fn intended_host<'s>(spec: &'s Spec, entry: HostEntry<'_>) -> Option<&'s str> {
    let address = entry.address()?;
    for (name, host) in spec.hosts.iter() {
        if host.address.as_ref().is_some_and(|declared| declared.value == address) {
            return Some(name);
        }
    }
    if entry.is_ip() { None } else { closest_match(entry.host, spec.hosts.names()) }
}
