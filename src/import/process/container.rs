//! A container as Compose, Kubernetes or a Dockerfile declares it, and the servers that it starts.

use std::path::PathBuf;

use super::{Environment, FileSystem, Process, shell};
use crate::diagnostic::{MappedText, Span};
use crate::import::{ExistingServer, Loader, Unknown};
use crate::model::runtime::{ProbeKind, Runtime};

#[derive(Debug, Clone, Default)]
pub(in crate::import) struct Container {
    /// The service, or the workload and container, where it is declared. All pods of a template have the same.
    pub name: MappedText,
    /// For a Dockerfile, the base image.
    pub image: MappedText,
    /// `None` keeps the image's. Setting it also discards the image's command.
    pub entrypoint: Option<Vec<MappedText>>,
    pub command: Option<Vec<MappedText>>,
    pub env: Environment,
    pub files: FileSystem,
    pub working_dir: Option<PathBuf>,
    /// Every DNS name and IP address of this container or pod, the most specific first.
    pub addresses: Vec<String>,
    pub exec_probes: Vec<ExecProbe>,
    pub runtime: Runtime,
    pub unknowns: Vec<Unknown>,
}

/// A health check that runs a command in the container.
#[derive(Debug, Clone)]
pub(in crate::import) struct ExecProbe {
    pub kind: ProbeKind,
    pub args: Vec<MappedText>,
    pub span: Span,
}

impl Container {
    /// Empty for applications, sidecars and clients.
    pub(in crate::import) fn servers(self, loader: &mut Loader<'_>) -> Vec<ExistingServer> {
        let trace = shell::trace(self.process(), &|program| program.ends_with("-server"), loader);
        let server = |invocation: shell::Invocation| ExistingServer {
            addresses: self.addresses.clone(),
            runtime: Some(self.runtime.clone()),
            ..ExistingServer::from_process(&self.name, &invocation.process, loader)
        };
        trace.invocations.into_iter().map(server).collect()
    }

    /// The state in which an init container or a `RUN` instruction exits.
    pub(in crate::import) fn run_to_completion(&self, loader: &mut Loader<'_>) -> Process {
        shell::trace(self.process(), &|_| false, loader).end
    }

    fn process(&self) -> Process {
        Process {
            args: self.entrypoint.iter().chain(&self.command).flatten().cloned().collect(),
            env: self.env.clone(),
            files: self.files.clone(),
            working_dir: self.working_dir.clone().unwrap_or_else(|| "/data".into()),
            unknowns: self.unknowns.clone(),
        }
    }
}
