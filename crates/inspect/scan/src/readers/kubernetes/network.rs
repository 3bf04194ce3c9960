//! How a pod is reached: its DNS names, its Services and its ports on the node.

use std::net::{IpAddr, Ipv4Addr};

use cachewright_diagnostic::Spanned;
use cachewright_model::runtime::{NetworkMode, PortScope, PublishedPort, ServiceAddress};

use super::budget::expanded_size;
use super::manifests::Resource;
use super::pod::Pod;
use crate::readers::quantity::number;
use crate::yaml::Yaml;

/// Bounds the work for each pod. No cache has as many.
pub(super) const MAX_SERVICE_PORTS: usize = 16;

impl<'a> Pod<'a> {
    /// The Services that select this pod, those with the narrowest selector first.
    pub(super) fn services(&self) -> Vec<&'a Resource> {
        let mut services = self.manifests.all("Service", self.workload);
        services.retain(|service| {
            let selector = service.spec()["selector"].entries();
            !selector.is_empty()
                && selector.iter().all(|(key, value)| self.label(key).as_deref() == value.as_str())
                && !self.belongs_to_other_version(service)
        });
        services.sort_by_key(|service| std::cmp::Reverse(service.spec()["selector"].entries().len()));
        services
    }

    /// The policies that limit who can connect to this pod. An empty selector selects every pod.
    pub(super) fn network_policies(&self) -> Vec<&'a Resource> {
        let mut policies = self.manifests.all("NetworkPolicy", self.workload);
        policies.retain(|policy| {
            let selector = &policy.spec()["podSelector"];
            let types = policy.spec()["policyTypes"].items();
            let mut labels = selector["matchLabels"].entries().iter();
            (types.is_empty() || types.iter().any(|kind| kind.as_str() == Some("Ingress")))
                && selector["matchExpressions"].is_null()
                && labels.all(|(key, value)| self.label(key).as_deref() == value.as_str())
        });
        policies
    }

    /// Whether a Service is in a file with another version of this workload, and so belongs to that version.
    pub(super) fn belongs_to_other_version(&self, service: &Resource) -> bool {
        let nearest = self.manifests.find(&self.workload.kind, &self.workload.name, service);
        nearest.is_some_and(|other| !other.is_in_file_of(self.workload) && other.is_in_file_of(service))
    }

    /// The name of the Service below which the pod has a DNS name of its own.
    pub(super) fn subdomain(&self) -> Option<&'a str> {
        self.workload.spec()["serviceName"].as_str().or(self.spec["subdomain"].as_str())
    }

    /// The DNS names and IP addresses that lead to this pod, the most specific first.
    pub(super) fn addresses(&self, services: &[&Resource]) -> Vec<String> {
        let pod_name =
            self.hostname().zip(self.subdomain()).map(|(host, subdomain)| format!("{host}.{subdomain}"));
        let mut addresses = Vec::new();
        // The first address identifies the pod, so one without a DNS name of its own gets a stand-in.
        if pod_name.is_none() && (services.is_empty() || self.has_replicas()) {
            addresses.push(format!("{}-{}", self.workload.name.as_str(), self.ordinal));
        }
        if let Some(pod_name) = &pod_name {
            addresses.extend(dns_names(pod_name, self.workload));
        }
        for service in services {
            addresses.extend(dns_names(service.name.as_str(), self.workload));
        }
        let ips = services.iter().filter_map(|service| number::<IpAddr>(&service.spec()["clusterIP"]));
        addresses.extend(ips.map(|ip| ip.to_string()));
        addresses.extend(self.hostname().map(str::to_owned));
        addresses
    }

    /// Whether the pod uses the network of its node, or shares its own among several containers.
    pub(super) fn network_mode(&self) -> Option<Spanned<NetworkMode>> {
        let host = &self.spec["hostNetwork"];
        if host.is_true() {
            return Some(Spanned::new(NetworkMode::Host, host.span));
        }
        // An exporter only reads metrics: it neither forwards clients nor listens on the server's port.
        let mut containers = self
            .long_running_containers()
            .filter(|container| !container["image"].as_str().is_some_and(|image| image.contains("exporter")));
        containers.nth(1).map(|second| Spanned::new(NetworkMode::Shared, second.span))
    }

    /// Whether the pod can only be reached through Services that balance over all pods. False if its `serviceName` is a
    /// Service that we have not seen, because that one is normally headless.
    pub(super) fn has_only_shared_addresses(&self, services: &[&Resource]) -> bool {
        let governing = self.workload.spec()["serviceName"].as_str();
        !services.is_empty()
            && services.iter().all(|service| has_cluster_ip(service))
            && governing.is_none_or(|name| services.iter().any(|service| service.name.as_str() == name))
    }

    /// The names and ports of the Services, without the headless ones and those with a port that cannot be read.
    pub(super) fn service_addresses(&self, container: &Yaml, services: &[&Resource]) -> Vec<ServiceAddress> {
        services.iter().filter_map(|service| self.service_address(container, service)).collect()
    }

    fn service_address(&self, container: &Yaml, service: &Resource) -> Option<ServiceAddress> {
        let entries = service.spec()["ports"].items();
        if is_headless(service) || !(1..=MAX_SERVICE_PORTS).contains(&entries.len()) {
            return None;
        }
        let ports = entries
            .iter()
            .map(|entry| Some((number(&entry["port"])?, container_port(target_port(entry), container)?)))
            .collect::<Option<_>>()?;
        Some(ServiceAddress { names: dns_names(service.name.as_str(), self.workload).into(), ports })
    }

    pub(super) fn published_ports(&self, container: &Yaml, services: &[&Resource]) -> Vec<PublishedPort> {
        let mut ports: Vec<_> = container["ports"].items().iter().filter_map(host_port).collect();
        let budget = &self.manifests.budget;
        for service in services.iter().take_while(|service| budget.add_bytes(expanded_size(&service.yaml))) {
            let entries = service.spec()["ports"].items().iter();
            ports.extend(entries.filter_map(|port| service_port(port, service, container)));
        }
        ports
    }
}

/// The long and short forms of a name in the namespace of `owner`.
pub(super) fn dns_names(name: &str, owner: &Resource) -> [String; 4] {
    let qualified = format!("{name}.{}", owner.namespace_or_default());
    [format!("{qualified}.svc.cluster.local"), format!("{qualified}.svc"), qualified, name.to_owned()]
}

pub(super) fn is_headless(service: &Resource) -> bool {
    service.spec()["clusterIP"].as_str() == Some("None")
}

fn has_cluster_ip(service: &Resource) -> bool {
    let ip = &service.spec()["clusterIP"];
    ip.is_null() || ip.as_str().is_some_and(|ip| ip != "None")
}

/// The port of the pod that an entry in the `ports` of a Service forwards to.
pub(super) fn target_port(entry: &Yaml) -> &Yaml {
    if entry["targetPort"].is_null() { &entry["port"] } else { &entry["targetPort"] }
}

/// Resolves the number or name of a port.
pub(super) fn container_port(port: &Yaml, container: &Yaml) -> Option<u16> {
    let name = port.as_str()?;
    number(port).or_else(|| {
        let declared =
            container["ports"].items().iter().find(|declared| declared["name"].as_str() == Some(name))?;
        number(&declared["containerPort"])
    })
}

fn host_port(port: &Yaml) -> Option<PublishedPort> {
    let scope = match port["hostIP"].as_str().unwrap_or("0.0.0.0").parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() => PortScope::AllInterfaces,
        Ok(ip) if ip.is_loopback() => PortScope::Loopback,
        Ok(_) => PortScope::Restricted,
        Err(_) => PortScope::Unknown,
    };
    Some(PublishedPort {
        target: number(&port["containerPort"])?,
        published: Some(number(&port["hostPort"]).filter(|port| *port != 0)?),
        is_udp: port["protocol"].as_str() == Some("UDP"),
        scope,
        span: port["hostPort"].span,
    })
}

fn service_port(port: &Yaml, service: &Resource, container: &Yaml) -> Option<PublishedPort> {
    let spec = service.spec();
    let target = target_port(port);
    let scope = service_scope(&spec["type"], &service.yaml["metadata"]["annotations"], spec);
    let entry = PublishedPort {
        target: container_port(target, container)?,
        published: number(&port[if scope == PortScope::AllInterfaces { "nodePort" } else { "port" }]),
        is_udp: port["protocol"].as_str() == Some("UDP"),
        scope,
        span: if scope == PortScope::Cluster { target.span } else { spec["type"].span },
    };

    // `externalIPs` exposes a Service whatever its type is.
    if scope == PortScope::Cluster
        && let Some(ip) = spec["externalIPs"].items().iter().find(|ip| is_public_ip(ip))
    {
        return Some(PublishedPort { scope: PortScope::AllInterfaces, span: ip.span, ..entry });
    }
    Some(entry)
}

fn is_public_ip(ip: &Yaml) -> bool {
    number::<Ipv4Addr>(ip).is_some_and(|ip| !ip.is_private() && !ip.is_loopback())
}

/// Who can reach the ports of a Service.
pub(super) fn service_scope(service_type: &Yaml, annotations: &Yaml, spec: &Yaml) -> PortScope {
    let ranges = spec["loadBalancerSourceRanges"].items();
    let limits_sources =
        !ranges.is_empty() && !ranges.iter().filter_map(Yaml::as_str).any(|range| range.ends_with("/0"));
    let is_internal = annotations.entries().iter().any(|(key, value)| restricts_load_balancer(key, value));
    let has_private_ip = number::<Ipv4Addr>(&spec["loadBalancerIP"]).is_some_and(|ip| ip.is_private());
    let is_restricted = limits_sources || is_internal || has_private_ip;
    match service_type.as_str() {
        None | Some("" | "ClusterIP") => PortScope::Cluster,
        Some("NodePort") => PortScope::AllInterfaces,
        Some("LoadBalancer") if is_restricted => PortScope::Restricted,
        Some("LoadBalancer") => PortScope::LoadBalancer,
        Some(_) => PortScope::Unknown,
    }
}

/// Each cloud has its own annotation, such as `…/azure-load-balancer-internal: "true"` or
/// `…/load-balancer-type: Internal`.
fn restricts_load_balancer(key: &str, value: &Yaml) -> bool {
    let value = value.as_str().unwrap_or_default().to_ascii_lowercase();
    matches!(value.as_str(), "internal" | "intranet" | "private")
        || (key.contains("internal") && key.contains("balancer") && value != "false")
        || (key.ends_with("source-ranges") && !value.contains("/0"))
}
