//! Every address at which clients may reach a container, for `import` to list.
//!
//! `network` only has the Services that certainly select a pod, because rules must not guess. Here a Service also counts
//! if it may select the pod, because a forgotten address keeps its clients on the old servers.

use std::net::IpAddr;

use cachewright_model::runtime::{AddressKind, ClientAddress, Workload};

use super::budget::expanded_size;
use super::manifests::Resource;
use super::mark_placeholders;
use super::network::{MAX_SERVICE_PORTS, container_port, is_headless, target_port};
use super::pod::Pod;
use crate::readers::quantity::number;
use crate::yaml::Yaml;

/// What the name or the selector of a Service ends with if it is meant for the primary, as in `isMaster` or `role: leader`.
const PRIMARY_WORDS: [&str; 3] = ["master", "primary", "leader"];

impl Pod<'_> {
    /// `selecting` are the Services that certainly select this pod.
    pub(super) fn client_addresses(&self, container: &Yaml, selecting: &[&Resource]) -> Vec<ClientAddress> {
        let mut addresses = self.own_addresses(container, selecting);
        let services = self.manifests.all("Service", self.workload);
        for service in &services {
            let is_certain = selecting.iter().any(|other| std::ptr::eq(*other, *service));
            if !is_certain && !self.may_be_selected_by(service) {
                continue;
            }
            if !self.manifests.budget.add_bytes(expanded_size(&service.yaml) * MAX_SERVICE_PORTS) {
                break;
            }
            let host = self.qualified(&service.name);
            if is_certain && is_headless(service) {
                addresses.push(ClientAddress::direct(host));
                continue;
            }
            let kind = if is_for_primary(service) {
                AddressKind::Primary
            } else if is_certain {
                AddressKind::Name
            } else {
                AddressKind::Uncertain
            };
            for entry in service.spec()["ports"].items().iter().take(MAX_SERVICE_PORTS) {
                let target = container_port(target_port(entry), container);
                // It is the name of a port of another container.
                if target.is_none() && !has_placeholder(target_port(entry)) {
                    continue;
                }
                let address =
                    ClientAddress { kind, host: host.clone(), port: number(&entry["port"]), target };
                addresses.extend(outside_addresses(service, entry, &address));
                addresses.push(address);
            }
        }

        for alias in services {
            let Some(name) = alias.spec()["externalName"].as_str() else { continue };
            let name = name.trim_end_matches('.').trim_end_matches(".cluster.local");
            let mut aliased = addresses.clone();
            if !self.manifests.budget.add_items(aliased.len()) {
                break;
            }
            aliased.retain(|address| address.host == name && address.kind.is_internal());
            let host = self.qualified(&alias.name);
            addresses
                .extend(aliased.into_iter().map(|address| ClientAddress { host: host.clone(), ..address }));
        }
        addresses
    }

    /// The DNS name of the pod, and its ports on the node.
    fn own_addresses(&self, container: &Yaml, selecting: &[&Resource]) -> Vec<ClientAddress> {
        let mut addresses = Vec::new();
        if let Some((host, subdomain)) = self.hostname().zip(self.subdomain()) {
            addresses.push(ClientAddress::direct(self.qualified(&format!("{host}.{subdomain}"))));
            // The input may lack the headless Service of a StatefulSet, as our templates of charts do.
            let is_known = selecting.iter().any(|service| service.name.as_str() == subdomain);
            if self.kind == Workload::StatefulSet && !is_known {
                addresses.push(ClientAddress::direct(self.qualified(subdomain)));
            }
        }
        for entry in container["ports"].items().iter().filter(|entry| !entry["hostPort"].is_null()) {
            addresses.push(ClientAddress {
                kind: AddressKind::HostPort,
                host: self.workload.name.to_string(),
                port: number(&entry["hostPort"]),
                target: number(&entry["containerPort"]),
            });
        }
        addresses
    }

    /// Whether the Service may get this pod while it runs: it has no selector, so that something else fills in its
    /// endpoints, or it asks for a label that the pod starts without, such as `isMaster`.
    fn may_be_selected_by(&self, service: &Resource) -> bool {
        let selector = service.spec()["selector"].entries();
        if selector.is_empty() {
            return service.spec()["externalName"].is_null();
        }
        let mut has_matching_label = false;
        for (key, value) in selector {
            match self.label(key) {
                Some(label) if Some(label.as_str()) == value.as_str() => has_matching_label = true,
                Some(_) => return false,
                None => {}
            }
        }
        // A selector can also consist of such a label alone.
        let is_named_after_pod = service.name.starts_with(self.workload.name.as_str());
        (has_matching_label || is_named_after_pod) && !self.belongs_to_other_version(service)
    }

    fn qualified(&self, name: &str) -> String {
        format!("{name}.{}.svc", self.workload.namespace_or_default())
    }
}

fn is_for_primary(service: &Resource) -> bool {
    let mut texts = vec![service.name.as_str()];
    for (key, value) in service.spec()["selector"].entries() {
        match value.as_str() {
            Some("true") => texts.push(key),
            value => texts.extend(value),
        }
    }
    texts.iter().any(|text| PRIMARY_WORDS.iter().any(|word| text.to_ascii_lowercase().ends_with(word)))
}

fn has_placeholder(yaml: &Yaml) -> bool {
    yaml.text().is_some_and(|text| mark_placeholders(text).known().is_none())
}

/// The addresses that one `entry` of a Service's `ports` has besides its name, which is `inside`.
fn outside_addresses(service: &Resource, entry: &Yaml, inside: &ClientAddress) -> Vec<ClientAddress> {
    let spec = service.spec();
    let mut addresses = Vec::new();
    let mut add = |kind, host: &str, port| {
        addresses.push(ClientAddress { kind, host: host.to_owned(), port, target: inside.target });
    };
    let service_type = spec["type"].as_str();
    if service_type == Some("LoadBalancer") {
        add(AddressKind::LoadBalancer, &service.name, inside.port);
    }
    // A placeholder may stand for any type.
    if service_type == Some("NodePort") || !entry["nodePort"].is_null() || has_placeholder(&spec["type"]) {
        add(AddressKind::NodePort, &service.name, number(&entry["nodePort"]));
    }
    for ip in [&spec["clusterIP"], &spec["loadBalancerIP"]].into_iter().chain(spec["externalIPs"].items()) {
        if number::<IpAddr>(ip).is_some() || has_placeholder(ip) {
            add(AddressKind::Fixed, ip.as_str().unwrap_or_default(), inside.port);
        }
    }
    // ExternalDNS creates records for the names in `external-dns.alpha.kubernetes.io/hostname`.
    for (key, names) in service.yaml["metadata"]["annotations"].entries() {
        if key.ends_with("hostname") {
            for name in names.as_str().into_iter().flat_map(|names| names.split(',')) {
                add(AddressKind::Fixed, name.trim(), inside.port);
            }
        }
    }
    addresses
}
