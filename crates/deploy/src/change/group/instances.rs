//! Matches the servers and sentinels that a sentinel knows with those in the spec.

use std::net::IpAddr;

use cachewright_live::InfoFields;
use cachewright_model::{Deployment, Model, Node, Setting};

use super::roles::same_host;

/// A server or sentinel that a sentinel knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct KnownInstance {
    pub(crate) host: String,
    pub(crate) port: u16,
    /// `slave`, `s_down`, `disconnected` and others, separated by commas.
    pub(crate) flags: String,
    /// The `run_id` of a server; the ID of a sentinel.
    run_id: String,
}

impl KnownInstance {
    pub(crate) fn from_fields(fields: &InfoFields) -> Option<Self> {
        let text = |name: &str| fields.get(name).cloned().unwrap_or_default();
        let port = fields.get("port")?.parse().ok()?;
        Some(KnownInstance {
            host: fields.get("ip")?.clone(),
            port,
            flags: text("flags"),
            run_id: text("runid"),
        })
    }

    pub(crate) fn from_address(host: &str, port: &str) -> Option<Self> {
        let (flags, run_id) = (String::new(), String::new());
        Some(KnownInstance { host: host.to_owned(), port: port.parse().ok()?, flags, run_id })
    }
}

/// The addresses of a node in the spec.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct NodeAddresses {
    pub(crate) hosts: Vec<String>,
    pub(crate) ports: Vec<u16>,
    /// Its `run_id`, if it was queried.
    pub(crate) run_id: Option<String>,
}

impl NodeAddresses {
    /// Where other sentinels find this one.
    pub(crate) fn for_sentinel(model: &Model, set: &Deployment, sentinel: &Node) -> Self {
        let globals = set.global_directives_for(sentinel);
        let global = |name: &str| {
            let setting = globals.iter().find(|setting| setting.name == name)?;
            setting.first_arg().filter(|text| !text.is_empty()).map(str::to_owned)
        };
        let port_setting = |name: &str| set.setting(sentinel, name).and_then(Setting::port);
        let announced = global("announce-port").and_then(|text| text.parse().ok()).filter(|port| *port != 0);
        let ports = [Some(sentinel.port), port_setting("port"), port_setting("tls-port"), announced];
        NodeAddresses {
            hosts: std::iter::once(model.host(sentinel.host).address.value.clone())
                .chain(global("announce-ip"))
                .collect(),
            ports: ports.into_iter().flatten().collect(),
            run_id: None,
        }
    }

    /// Whether a known instance is this node.
    pub(crate) fn matches(&self, instance: &KnownInstance) -> bool {
        let same_run = self.run_id.as_ref().is_some_and(|id| !id.is_empty() && *id == instance.run_id);
        let same_address = self.hosts.iter().any(|host| same_host(host, &instance.host));
        same_run || (same_address && self.ports.contains(&instance.port))
    }

    /// Whether a known instance may be this node: one has a host name and the other an address, and names are not
    /// resolved.
    pub(crate) fn may_match(&self, instance: &KnownInstance) -> bool {
        let is_ip = |text: &str| text.parse::<IpAddr>().is_ok();
        let mixed = self.hosts.iter().any(|host| is_ip(host) != is_ip(&instance.host));
        mixed && self.ports.contains(&instance.port)
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct InstanceMatches<'k> {
    /// The indexes of declared nodes that are not known.
    pub(crate) missing: Vec<usize>,
    /// Known instances that are not declared.
    pub(crate) extra: Vec<&'k KnownInstance>,
    /// Known instances that are declared, each with the index of its node.
    pub(crate) matched: Vec<(&'k KnownInstance, usize)>,
}

/// Matches known instances with declared nodes: exact matches first, then possible ones.
pub(crate) fn match_instances<'k>(
    known: &'k [KnownInstance],
    declared: &[NodeAddresses],
) -> InstanceMatches<'k> {
    let mut result = InstanceMatches {
        missing: (0..declared.len()).collect(),
        extra: known.iter().collect(),
        matched: Vec::new(),
    };
    for is_match in [NodeAddresses::matches, NodeAddresses::may_match] {
        let (missing, found) = (&mut result.missing, &mut result.matched);
        result.extra.retain(|instance| {
            let Some(index) = missing.iter().position(|index| is_match(&declared[*index], instance)) else {
                return true;
            };
            found.push((*instance, missing.remove(index)));
            false
        });
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    fn addresses(host: &str, port: u16) -> NodeAddresses {
        NodeAddresses { hosts: vec![host.to_owned()], ports: vec![port], run_id: None }
    }

    #[test]
    fn certain_matches_come_first() {
        let known = ["10.0.0.2", "10.0.0.1", "10.0.0.9"]
            .map(|host| KnownInstance::from_address(host, "6379").unwrap());
        let declared = [addresses("cache-b", 6379), addresses("10.0.0.1", 6379), addresses("10.0.0.3", 6379)];
        let result = match_instances(&known, &declared);
        assert_eq!(result.missing, [2]);
        assert_eq!(result.extra, [&known[2]]);
        assert_eq!(result.matched, [(&known[1], 1), (&known[0], 0)]);
    }

    #[test]
    fn a_server_with_the_same_run_id_matches_at_any_address() {
        let fields = [("ip", "172.17.0.2"), ("port", "6379"), ("runid", "ab")];
        let fields = fields.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let instance = KnownInstance::from_fields(&fields.into()).unwrap();
        let same = NodeAddresses { run_id: Some("ab".to_owned()), ..addresses("10.0.0.1", 7000) };
        assert!(same.matches(&instance) && !addresses("10.0.0.1", 7000).matches(&instance));
        assert!(!addresses("cache-a", 7000).may_match(&instance));
    }
}
