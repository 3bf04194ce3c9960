//! Opens and locks the hosts, and reads what it takes to connect to their servers: addresses, secrets and certificates.

use std::collections::BTreeSet;
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::Arc;

use cachewright_model::AnyNode;

use super::Fleet;
use crate::host::{Host, HostError};
use crate::node::DeclaredNode;
use crate::node::secrets::{self, NodeSecrets};
use crate::{Error, HostProblem};

impl Fleet<'_> {
    /// Reads what each node has on its host and no step changes: its binary, its certificates and its secrets.
    pub(crate) fn read_hosts(&mut self) -> Result<(), Error> {
        for index in 0..self.nodes.len() {
            let node = &mut self.nodes[index];
            let Some(host) = node.host.clone() else { continue };
            node.read_constants(&*host);
            match NodeSecrets::read(node, &*host) {
                Ok(secrets) => node.secrets = secrets,
                Err(error) => return Err(self.host_error(&self.nodes[index], &error)),
            }
        }
        Ok(())
    }

    /// Chooses the value of each secret, and registers all known values for masking.
    pub(crate) fn resolve_secrets(&mut self) {
        for (index, text) in secrets::resolve(&mut self.nodes, self.access.secrets) {
            let node = &self.nodes[index];
            if node.is_selected {
                let problem = self.problem(node, text);
                self.secret_problems.push(problem);
            }
        }
        for node in &self.nodes {
            for secret in node.secrets.all() {
                self.known_secrets.add(secret);
            }
        }
    }

    /// Opens and locks the hosts. Every run does so in the order of their addresses, so that one of two concurrent
    /// runs gets all locks.
    pub(crate) fn open_hosts(&mut self) -> Result<(), Error> {
        let Some(connect) = self.connector else { return Ok(()) };
        let model = self.model;
        // A host without nodes may still run some that were removed from the spec.
        let has_whole_group = self.nodes.iter().any(|node| self.is_group_selected(&node.node.group_dir()));
        let mut hosts: Vec<_> = model.hosts.iter().collect();
        hosts.sort_by_key(|host| &host.address.value);
        hosts.dedup_by_key(|host| &host.address.value);
        let mut problems = Vec::new();
        for host in hosts {
            let name = &host.name.value;
            let address = &host.address.value;
            let is_here = |node: &AnyNode<'_>| model.host(node.host()).address.value == *address;
            let nodes: Vec<&mut DeclaredNode<'_>> =
                self.nodes.iter_mut().filter(|node| is_here(&node.node)).collect();
            if nodes.is_empty() && !has_whole_group {
                continue;
            }
            let is_required = nodes.iter().any(|node| node.is_selected);
            // A host that is only searched for old units is not worth a prompt of ssh.
            let may_prompt = !nodes.is_empty();
            let opened: Option<Arc<dyn Host>> = match connect(name, address, may_prompt, &self.known_secrets)
            {
                Ok(opened) => Some(opened.into()),
                Err(HostError::Locked(holder)) => return Err(Error::Locked(holder)),
                Err(error) => {
                    // A host without selected nodes may be down. Its old units then stay where they are.
                    if is_required {
                        problems.push(HostProblem { host: name.clone(), text: error.to_string() });
                    }
                    None
                }
            };
            for node in nodes {
                node.host.clone_from(&opened);
            }
            self.hosts.insert(address.clone(), opened);
        }
        if problems.is_empty() {
            Ok(())
        } else if self.nodes.iter().any(|node| node.is_selected && node.host.is_some()) {
            Err(Error::HostsDown(problems))
        } else {
            Err(Error::Unreachable(problems))
        }
    }

    /// Fills [`Self::addresses`], for pods from Kubernetes and otherwise by looking up the host names.
    pub(crate) fn resolve_names(&mut self) {
        let mut names = BTreeSet::new();
        for DeclaredNode { node, .. } in &self.nodes {
            let name = &self.model.host(node.host()).address.value;
            match self.access.kubectl_for(node).and_then(|kubectl| kubectl.pod(&node.id().0)) {
                Some(pod) => _ = self.addresses.insert(name.clone(), pod.ip.iter().cloned().collect()),
                None if name.parse::<IpAddr>().is_err() => _ = names.insert(name),
                None => {}
            }
        }
        for name in names {
            let found = self.look_up(name);
            self.addresses.insert(name.clone(), found);
        }
    }

    /// The IP addresses of a host name: as a host resolves it, or else as this machine does, or else from `--via`.
    fn look_up(&self, name: &str) -> Vec<String> {
        // Prefer to ask another host, because on Debian a host resolves its own name to 127.0.1.1.
        let open_hosts = self.hosts.iter().filter_map(|(address, host)| Some((address, host.as_ref()?)));
        if let Some((_, host)) = open_hosts.min_by_key(|(address, _)| *address == name) {
            let found = host.resolve(name);
            if !found.is_empty() {
                return found;
            }
        }

        let resolved_here = (name, 0).to_socket_addrs().into_iter().flatten();
        let mut found: Vec<String> = resolved_here.map(|address| address.ip().to_string()).collect();
        if !found.is_empty() {
            return found;
        }

        // Only a container's own network knows its name. A loopback address would be a tunnel.
        for (declared, via) in &self.access.address_overrides {
            if declared.rsplit_once(':').is_some_and(|(host, _)| host == name)
                && let Ok(address) = via.host.parse::<IpAddr>()
                && !address.is_loopback()
            {
                found.push(address.to_string());
            }
        }
        found
    }
}
