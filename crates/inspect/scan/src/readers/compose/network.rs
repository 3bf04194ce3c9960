//! A service's addresses, network mode and published ports.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;

use cachewright_diagnostic::{MappedText, Span, Spanned};
use cachewright_model::peers::{is_generated_from, same_host};
use cachewright_model::runtime::{NetworkMode, PortScope, PublishedPort};
use cachewright_model::{Unknown, UnknownScope};

use super::project::{Project, Service};
use crate::process::Container;
use crate::readers::other_keys;
use crate::yaml::Yaml;

/// Bounds the work for a service that publishes large ranges of ports.
const MAX_PORTS: usize = 256;

/// How the services of a project reach each other. Each map is keyed by the name of a service.
#[derive(Default)]
pub(super) struct Links<'p> {
    /// The further names that the `links` of other services give to a service.
    aliases: BTreeMap<&'p str, Vec<&'p str>>,
    /// The services whose network another one joins with `network_mode: service:NAME`, with the span of that setting.
    joined: BTreeMap<&'p str, (&'p Service, Span)>,
    /// The networks that each service is on. Empty if they are unknown.
    networks: BTreeMap<&'p str, Vec<String>>,
    /// Every name and address in the project. `None` if its services may also see containers that we do not know.
    project_hosts: Option<Arc<BTreeSet<String>>>,
}

impl<'p> Links<'p> {
    pub(super) fn new(project: &'p Project) -> Self {
        let mut links = Links::default();
        for Service { definition, .. } in project.services.values() {
            for (name, alias) in
                definition["links"].items().iter().filter_map(|link| link.as_str()?.split_once(':'))
            {
                links.aliases.entry(name).or_default().push(alias);
            }
            if let Some(owner) = joined_service(definition).and_then(|name| project.services.get(name)) {
                links.joined.insert(owner.name.as_str(), (owner, definition["network_mode"].span));
            }
        }

        // How many services answer to each address.
        let mut service_counts: BTreeMap<String, usize> = BTreeMap::new();
        for address in project.services.values().flat_map(|service| addresses(service, &links)) {
            *service_counts.entry(address).or_default() += 1;
        }
        for service in project.services.values() {
            // A proxy can answer to a server's name on networks that the server is not on. So the networks of a service
            // stay unknown if another service has one of its addresses.
            if addresses(service, &links).iter().all(|address| service_counts[address] == 1) {
                links.networks.insert(service.name.as_str(), networks(&service.definition, project));
            }
        }
        if project.services.values().all(|service| is_self_contained(service, project)) {
            links.project_hosts = Some(Arc::new(service_counts.into_keys().collect()));
        }
        links
    }

    /// The networks of a service that has its loopback interface to itself. `None` if that or its networks are unknown.
    pub(super) fn own_networks(&self, service: &Service) -> Option<&[String]> {
        let networks = self.networks.get(service.name.as_str())?;
        (!networks.is_empty() && !self.joined.contains_key(service.name.as_str())).then_some(networks)
    }

    /// Whether it is certain that no container answers to this host name.
    pub(super) fn lacks_host(&self, host: &str) -> bool {
        let Some(names) = &self.project_hosts else { return false };
        !host.contains(['.', ':'])
            && !names.iter().any(|name| same_host(name, host) || is_generated_from(name, host))
    }
}

/// Whether we know all names of a service, and nothing gives it the names of containers outside the project.
fn is_self_contained(service: &Service, project: &Project) -> bool {
    let definition = &service.definition;
    let mut networks =
        definition["networks"].entries().iter().map(|(key, _)| key.as_str()).chain(["default"]);
    service.unknowns.is_empty()
        && own_names(service).all(|name| name.known().is_some() && !name.is_secret())
        && ["external_links", "dns", "dns_search"].into_iter().all(|key| definition[key].is_null())
        && networks.all(|key| is_private_network(key, project))
}

/// Whether only this project can join a network. Another project can join one that has a name of its own.
fn is_private_network(key: &str, project: &Project) -> bool {
    let network = project.resource("networks", key);
    network["external"].is_null() && network["name"].is_null()
}

/// The `NAME` in `network_mode: service:NAME`.
fn joined_service(definition: &Yaml) -> Option<&str> {
    definition["network_mode"].as_str()?.strip_prefix("service:")
}

/// Sets the addresses, networks and ports of a service's container.
pub(super) fn configure(service: &Service, links: &Links<'_>, container: &mut Container) {
    // A service that joins the network of another one has the addresses and ports of that owner. `shared` is set for
    // both of them.
    let shared = links.joined.get(joined_service(&service.definition).unwrap_or(&service.name));
    let owner = shared.map_or(service, |(owner, _)| owner);
    let mode = owner.definition["network_mode"].text().and_then(network_mode);
    container.runtime.network.mode =
        mode.or(shared.map(|(_, span)| Spanned::new(NetworkMode::Shared, *span)));
    container.addresses = addresses(owner, links);
    container.runtime.network.networks = links.networks.get(owner.name.as_str()).cloned().unwrap_or_default();
    container.runtime.network.extra_hosts = extra_hosts(&owner.definition["extra_hosts"]);
    container.runtime.network.project_hosts.clone_from(&links.project_hosts);
    // Docker ignores `ports` on the host's network.
    if mode.is_none_or(|mode| mode.value != NetworkMode::Host) {
        let unknowns = add_ports(&owner.definition["ports"], &mut container.runtime.network.ports);
        if !unknowns.is_empty() {
            // So that `diff` still sees an edit of the ports that were not read.
            other_keys::add_keys(&mut container.runtime.other_keys, &owner.definition, &["ports"]);
        }
        container.unknowns.extend(unknowns);
    }
}

fn network_mode(text: &MappedText) -> Option<Spanned<NetworkMode>> {
    let mode = match text.known() {
        Some("host") => NetworkMode::Host,
        Some("none") => NetworkMode::Disabled,
        // `service:NAME` or `container:NAME`.
        Some(name) if name.contains(':') => NetworkMode::Shared,
        Some(_) => return None,
        None => NetworkMode::Unknown,
    };
    Some(Spanned::new(mode, text.span()))
}

/// The names and addresses in a service's own definition, without the aliases that other services give it.
fn own_names(Service { name, definition, .. }: &Service) -> impl Iterator<Item = &MappedText> {
    let in_networks = definition["networks"].entries().iter().flat_map(|(_, network)| {
        [&network["ipv4_address"], &network["ipv6_address"]].into_iter().chain(network["aliases"].items())
    });
    let own = [&definition["container_name"], &definition["hostname"]].into_iter().chain(in_networks);
    std::iter::once(name).chain(own.filter_map(Yaml::text))
}

fn addresses(service: &Service, links: &Links<'_>) -> Vec<String> {
    let known = own_names(service).filter_map(MappedText::known);
    let aliases = links.aliases.get(service.name.as_str()).into_iter().flatten().copied();
    let mut seen = BTreeSet::new();
    known.chain(aliases).filter(|address| seen.insert(*address)).map(str::to_owned).collect()
}

/// The names of the networks that a service is on. Empty if they are unknown.
fn networks(definition: &Yaml, project: &Project) -> Vec<String> {
    if !definition["network_mode"].is_null() {
        return Vec::new();
    }
    if definition["networks"].is_null() {
        return network_name("default", project).into_iter().collect();
    }
    let names = definition["networks"].entries().iter().map(|(key, _)| network_name(key.known()?, project));
    names.collect::<Option<_>>().unwrap_or_default()
}

/// The real name of a network, since two keys can refer to the same one. `None` if it depends on a variable.
fn network_name(key: &str, project: &Project) -> Option<String> {
    let network = project.resource("networks", key);
    match network["name"].text().or(network["external"]["name"].text()) {
        Some(name) => name.known().map(str::to_owned),
        None => Some(key.to_owned()),
    }
}

/// Reads a mapping, or a list of `NAME:ADDRESS` or `NAME=ADDRESS`.
pub(super) fn extra_hosts(hosts: &Yaml) -> Vec<(String, String)> {
    let listed = hosts.items().iter().filter_map(|entry| entry.as_str()?.split_once([':', '=']));
    let mapped =
        hosts.entries().iter().filter_map(|(name, address)| Some((name.as_str(), address.as_str()?)));
    listed
        .chain(mapped)
        .map(|(name, address)| (name.to_owned(), address.trim_matches(['[', ']']).to_owned()))
        .collect()
}

/// Returns what could not be read.
fn add_ports(entries: &Yaml, ports: &mut Vec<PublishedPort>) -> Vec<Unknown> {
    let mut unknowns = Vec::new();
    let mut seen = BTreeSet::new();
    for entry in entries.one_or_many() {
        let Some(parsed) = parse_ports(entry) else {
            let reason = "cannot tell which port this publishes";
            unknowns.push(Unknown::new(UnknownScope::Runtime, entry.span, reason));
            continue;
        };
        let new = parsed.filter(|port| seen.insert((port.target, port.published, port.is_udp, port.scope)));
        // One more than the limit, to notice that it is exceeded.
        ports.extend(new.take(MAX_PORTS + 1));
        if ports.len() > MAX_PORTS {
            let reason = format!("it exceeds the limit of {MAX_PORTS} published ports");
            unknowns.push(Unknown::new(UnknownScope::Runtime, entry.span, reason));
            break;
        }
    }
    unknowns
}

/// Parses `[[ADDRESS:]PUBLISHED:]TARGET[/PROTOCOL]` or the long syntax. Ports may be ranges.
fn parse_ports(entry: &Yaml) -> Option<impl Iterator<Item = PublishedPort>> {
    let fields = match entry.as_str() {
        Some(text) => {
            let (mapping, protocol) = text.split_once('/').unwrap_or((text, ""));
            let mut parts = mapping.rsplitn(3, ':');
            [parts.next(), parts.next(), parts.next(), Some(protocol)]
        }
        None => ["target", "published", "host_ip", "protocol"].map(|key| entry[key].as_str()),
    };
    let [target, published, address, protocol] = fields.map(Option::unwrap_or_default);
    // In `${BIND}:6379`, the variable may have an address as well as a port, unless its name has `PORT` in it.
    let may_hide_address =
        published.split('$').skip(1).any(|name| !name.to_ascii_uppercase().contains("PORT"));
    let scope = if address.is_empty() && may_hide_address { PortScope::Unknown } else { scope(address) };
    let targets = parse_range(target)?;
    // Docker chooses the ports on the host, unless they are given, are not 0, and are as many as the targets.
    let mut published =
        parse_range(published).filter(|range| range.len() == targets.len() && *range.start() > 0);
    Some(targets.map(move |target| PublishedPort {
        target,
        published: published.as_mut().and_then(Iterator::next),
        is_udp: protocol.eq_ignore_ascii_case("udp"),
        scope,
        span: entry.span,
    }))
}

fn parse_range(text: &str) -> Option<RangeInclusive<u16>> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    Some(first.parse().ok()?..=last.parse().ok()?)
}

/// Who can reach a port that is published on this address of the host.
fn scope(address: &str) -> PortScope {
    /// 100.64.0.0/10, which VPNs such as Tailscale use.
    fn is_shared(octets: [u8; 4]) -> bool {
        matches!(octets, [100, 64..128, ..])
    }
    match address.trim_matches(['[', ']']).parse::<IpAddr>() {
        Ok(ip) if ip.is_loopback() => PortScope::Loopback,
        Ok(IpAddr::V4(ip)) if ip.is_private() || ip.is_link_local() || is_shared(ip.octets()) => {
            PortScope::Restricted
        }
        Ok(IpAddr::V6(ip)) if ip.is_unique_local() || ip.is_unicast_link_local() => PortScope::Restricted,
        Err(_) if !address.is_empty() => PortScope::Unknown,
        _ => PortScope::AllInterfaces,
    }
}
