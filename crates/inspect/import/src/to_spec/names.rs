//! Names for imported deployments and their nodes.

use cachewright_model::spec::Platform;
use cachewright_scan::ConfigKind;

use super::ImportedInstance;

/// `base`, or else the first of `base-2`, `base-3`, … that is free.
pub(super) fn unique_name(base: &str, is_taken: impl Fn(&str) -> bool) -> String {
    let numbered = (2..usize::MAX).map(|number| format!("{base}-{number}"));
    std::iter::once(base.to_owned()).chain(numbered).find(|name| !is_taken(name)).unwrap_or_default()
}

/// The name of each server in `ports`, and the port that the spec derives for it. They are on `hosts`, from the position
/// `first` on.
///
/// A spec assigns consecutive ports on each host, and names the nodes after them. A server whose port is among those gets
/// that name, so that no name has the port of another node.
pub(super) fn node_names(
    hosts: &[String],
    first: usize,
    ports: &[u16],
    base_port: u16,
) -> Vec<(String, u16)> {
    // The host and port of each node that the spec derives, until a server takes it.
    let mut free: Vec<(&String, u16)> = Vec::new();
    for (position, host) in hosts.iter().enumerate().skip(first) {
        let offset = occurrences(&hosts[..position], host).try_into().unwrap_or(u16::MAX);
        free.push((host, base_port.saturating_add(offset)));
    }

    // First, each server takes its real port if the spec derives that port.
    let mut matched = Vec::new();
    for (host, port) in hosts[first..].iter().zip(ports) {
        let position = free.iter().position(|entry| *entry == (host, *port));
        matched.push((host, position.map(|position| free.remove(position).1)));
    }

    // Then the other servers take the derived ports that are left on their hosts.
    let mut names = Vec::new();
    for (host, port) in matched {
        let port = port.unwrap_or_else(|| {
            let position = free.iter().position(|(other, _)| *other == host);
            free.remove(position.expect("a host is listed once for each of its servers")).1
        });
        let name = if occurrences(hosts, host) == 1 { host.clone() } else { format!("{host}-{port}") };
        names.push((name, port));
    }
    names
}

fn occurrences(hosts: &[String], host: &str) -> usize {
    hosts.iter().filter(|other| *other == host).count()
}

/// A name for a deployment that its platform accepts, and under which it can run beside the old containers.
pub(super) fn name_on(platform: Platform, name: &str, instances: &[ImportedInstance<'_>]) -> String {
    // Kubernetes only takes DNS labels as names.
    let name = if platform.has_pods() {
        name.to_ascii_lowercase().replace(['_', '.'], "-")
    } else {
        name.to_owned()
    };
    let mut old_names = instances.iter().flat_map(|instance| &instance.server.addresses);
    // The Service of a proxy must not replace the old one for the primary.
    let has_sentinels = instances.iter().any(|instance| instance.server.kind == ConfigKind::Sentinel);
    let runtimes = instances.iter().filter_map(|instance| instance.server.runtime.as_ref());
    let mut services = runtimes.flat_map(|runtime| &runtime.network.pod_addresses);
    let proxy = format!("{name}-primary.");
    let proxy_clashes = has_sentinels && services.any(|service| service.host.starts_with(&proxy));
    if platform.has_containers() && (proxy_clashes || old_names.any(|old| clashes(platform, &name, old))) {
        format!("{name}-server")
    } else {
        name
    }
}

/// Whether a deployment called `name` would create a container or Service that may be called `old_name`.
fn clashes(platform: Platform, name: &str, old_name: &str) -> bool {
    match old_name.strip_prefix(name) {
        // Only on Kubernetes does the deployment itself get a Service. That Service is headless, and an existing one
        // cannot be changed to that.
        Some("") => platform.has_pods(),
        // The nodes are called `NAME-0`, `NAME-1`, and so on.
        Some(suffix) => {
            suffix.strip_prefix('-').is_some_and(|number| number.starts_with(|c: char| c.is_ascii_digit()))
        }
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::node_names;

    #[test]
    fn no_node_is_named_after_the_port_of_another() {
        // Takes the host of each server, how many of those hosts to skip, and the real ports. The base port is 7001.
        let names = |hosts: &str, first, ports: &[u16]| {
            let hosts: Vec<String> = hosts.split(' ').map(str::to_owned).collect();
            let names = node_names(&hosts, first, ports, 7001).into_iter().map(|(name, _)| name);
            names.collect::<Vec<_>>().join(" ")
        };
        assert_eq!(names("a a a", 0, &[7001, 7003, 7002]), "a-7001 a-7003 a-7002");
        // The spec derives 7001 to 7003. A server on any other port gets the name that is left.
        assert_eq!(names("a a a", 0, &[7001, 7003, 7004]), "a-7001 a-7003 a-7002");
        assert_eq!(names("a a a", 0, &[7001, 7000, 7002]), "a-7001 a-7003 a-7002");
        assert_eq!(names("a b b c", 0, &[7001, 7002, 7001, 7005]), "a b-7002 b-7001 c");
        // The skipped server has 7001.
        assert_eq!(names("a a a", 1, &[7003, 7009]), "a-7003 a-7002");
    }
}
