//! [`Model`]: a resolved spec.

use std::collections::{BTreeMap, BTreeSet};

use cachewright_diagnostic::{Span, Spanned};

use crate::spec::{Lint, McpSpec, NameMap, Shorthands};
use crate::{CustomTemplates, Deployment, Fleet, Host, HostId, Keyspace, Knowledge, Monitor, Topology};

/// A resolved spec. Lists are sorted by name.
#[derive(Debug, Clone)]
pub struct Model {
    /// Which facts the input provides. This decides which rules run.
    pub knowledge: Knowledge,
    pub name: String,
    /// The Kubernetes namespace.
    pub namespace: Option<Spanned<String>>,
    /// The declared hosts, plus one for each node in a container or on a managed service.
    pub hosts: Vec<Host>,
    /// Redis and Valkey deployments first, then sentinel sets, then memcached deployments.
    pub deployments: Vec<Deployment>,
    /// Only the keyspaces without errors.
    pub keyspaces: Vec<Keyspace>,
    pub templates: CustomTemplates,
    /// The contents of the spec's facts files as text, for `diff` to show. Each deployment's catalog has the typed
    /// values.
    pub learned_facts: BTreeMap<String, String>,
    /// Whether to render files for Prometheus and Grafana.
    pub monitoring: bool,
    /// The settings for `.mcp.json`; `None` if it is not rendered.
    pub mcp: Option<McpSpec>,
    /// Lint levels for the whole spec.
    pub lints: NameMap<Lint>,
    /// What the defaults have filled in, which tells a base layer from an environment.
    pub assumptions: BTreeSet<Assumption>,
    pub shorthands: Shorthands,
    /// The span of the whole spec, for diagnostics that have no more specific location.
    pub span: Span,
}

impl Model {
    /// A model without hosts or deployments, to be filled in by hand.
    pub fn new(name: String, span: Span) -> Self {
        Model {
            knowledge: Knowledge::default(),
            name,
            namespace: None,
            hosts: Vec::new(),
            deployments: Vec::new(),
            keyspaces: Vec::new(),
            templates: CustomTemplates::default(),
            learned_facts: BTreeMap::new(),
            monitoring: false,
            mcp: None,
            lints: NameMap::default(),
            assumptions: BTreeSet::new(),
            shorthands: Shorthands::default(),
            span,
        }
    }

    /// Its servers, as the rules about servers see them.
    pub fn fleet(&self) -> Fleet<'_> {
        Fleet::new(self.knowledge, &self.hosts, self.deployments.iter().map(|deployment| &deployment.set))
    }

    pub fn host(&self, id: HostId) -> &Host {
        &self.hosts[id.0]
    }

    /// See [`Host::machine_address`].
    pub fn machine_address(&self, host: HostId) -> &str {
        self.host(host).machine_address()
    }

    /// The deployments of Redis and Valkey.
    pub fn servers(&self) -> impl Iterator<Item = &Deployment> + Clone {
        self.deployments.iter().filter(|deployment| deployment.is_server())
    }

    pub fn sentinel_sets(&self) -> impl Iterator<Item = &Deployment> + Clone {
        self.deployments.iter().filter(|deployment| deployment.is_sentinel())
    }

    pub fn memcached(&self) -> impl Iterator<Item = &Deployment> + Clone {
        self.deployments.iter().filter(|deployment| deployment.is_memcached())
    }

    /// The deployments whose settings are those of redis.conf.
    pub fn servers_and_sentinels(&self) -> impl Iterator<Item = &Deployment> + Clone {
        self.deployments.iter().filter(|deployment| !deployment.is_memcached())
    }

    /// The deployments that store keys: all but the sentinel sets.
    pub fn stores(&self) -> impl Iterator<Item = &Deployment> + Clone {
        self.deployments.iter().filter(|deployment| !deployment.is_sentinel())
    }

    /// Looks up a deployment of Redis, Valkey or memcached. A sentinel set may have the same name as one of them.
    pub fn deployment(&self, name: &str) -> Option<&Deployment> {
        self.stores().find(|deployment| deployment.name.value == name)
    }

    pub fn sentinel_set(&self, name: &str) -> Option<&Deployment> {
        // The sets come after the servers' deployments, of which they may monitor hundreds.
        self.deployments.iter().rfind(|set| set.is_sentinel() && set.name.value == name)
    }

    pub fn clusters(&self) -> impl Iterator<Item = &Deployment> {
        self.deployments.iter().filter(|deployment| deployment.in_cluster())
    }

    pub fn sentinels_of(&self, deployment: &Deployment) -> Option<&Deployment> {
        let Topology::Sentinel { monitor, .. } = &deployment.topology else { return None };
        self.sentinel_set(&monitor.sentinel_set)
    }

    /// The deployments that a sentinel set monitors, each with the index of its initial primary. Empty for other kinds.
    pub fn monitored_deployments(
        &self,
        set: &Deployment,
    ) -> impl Iterator<Item = (&Deployment, usize, &Monitor)> {
        let candidates = if set.is_sentinel() { self.deployments.as_slice() } else { &[] };
        candidates.iter().filter_map(|deployment| match &deployment.topology {
            Topology::Sentinel { primary, monitor } if monitor.sentinel_set.value == set.name.value => {
                Some((deployment, *primary, monitor))
            }
            _ => None,
        })
    }
}

/// What a default assumes about where servers run. Each has the name of a deployment or host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Assumption {
    /// The deployment runs on this machine.
    Loopback(String),
    Standalone(String),
    /// The name of the host is its address.
    Address(String),
}
