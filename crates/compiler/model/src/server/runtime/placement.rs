//! Where a server runs, how many times, and beside what.

use cachewright_diagnostic::{MappedText, Span, Spanned};

/// Where a server runs, how many times, and beside what.
#[derive(Debug, Clone, Default)]
pub struct Placement {
    pub workload: Option<Spanned<Workload>>,
    /// How many copies run from this declaration.
    pub replicas: Option<Spanned<u32>>,
    /// The number of shards in the cluster that an operator forms.
    pub shards: Option<u32>,
    /// The name that its workload has in the cluster, with the prefix and suffix of a kustomization.
    pub workload_name: Option<String>,
    /// The Kubernetes namespace.
    pub namespace: Option<String>,
    /// Whether the input names no namespace, so that it is chosen at installation.
    pub is_namespace_assumed: bool,
    /// Whether a Compose profile or a Swarm constraint decides where it runs, and if at all.
    pub may_run_apart: bool,
    /// Where the other containers of its pod are named, except those that are servers.
    pub sidecars: Vec<Span>,
    /// Set if one of its volumes is named after its Compose project.
    pub project: Option<ProjectName>,
    /// Whether the SQL database in the same stack also keeps no data.
    pub is_in_disposable_stack: bool,
}

/// The kind of Kubernetes resource that owns a pod.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::EnumString, strum::Display)]
pub enum Workload {
    Pod,
    Deployment,
    ReplicaSet,
    ReplicationController,
    StatefulSet,
    DaemonSet,
    Job,
    CronJob,
}

/// What a Compose project is named after.
#[derive(Debug, Clone, Default)]
pub struct ProjectName {
    /// The top-level `name` of the Compose file.
    pub declared: Option<MappedText>,
    /// The name of its directory, which applies without a `name`.
    pub directory: Option<String>,
}
