//! The [`Backend`] trait, which each platform implements, and the list of all backends.

use std::collections::BTreeMap;
use std::path::Path;

use cachewright_diagnostic::Diagnostic;
use cachewright_model::spec::{Platform, command_line};
use cachewright_model::{AnyNode, Deployment, Model, Property};
use cachewright_render::{Artifact, Renderer, Template};
use cachewright_servers::catalog::managed::{ManagedService, Parameter, ServiceVersion};

use crate::reader::{CacheApi, CacheFiles};
use crate::{compose, elasticache, files, hosts, kubernetes, redis_cloud, redis_enterprise};

/// One for each row of `schemas/platforms.toml`.
const BACKENDS: [&dyn Backend; 7] = [
    &hosts::Hosts,
    &files::PlainFiles,
    &compose::Compose,
    &kubernetes::Kubernetes,
    &elasticache::Elasticache,
    &redis_cloud::RedisCloud,
    &redis_enterprise::RedisEnterprise,
];

/// The part of a platform that is not data. Every deployment and node that a method gets is on that platform.
pub trait Backend {
    fn platform(&self) -> Platform;

    /// The templates that [`Backend::render`] uses.
    fn templates(&self) -> &'static [Template] {
        &[]
    }

    /// Adds the platform's files, such as units or manifests. `deployments` is not empty, and the files of their nodes,
    /// such as redis.conf, are already in `renderer`.
    fn render(&self, renderer: &mut Renderer<'_>, deployments: &[&Deployment]);

    /// Reports the parts of a deployment that the platform does not support.
    fn check(&self, _model: &Model, _deployment: &Deployment) -> Vec<Diagnostic> {
        Vec::new()
    }

    /// Reports unsupported things that involve the whole spec, such as names that collide between deployments.
    fn check_spec(&self, _model: &Model) -> Vec<Diagnostic> {
        Vec::new()
    }

    /// The lines for a shell that apply `files`, once they are in `out`, to the `selected` nodes. Empty if `apply` does
    /// that itself.
    fn commands(&self, _model: &Model, _selected: &[AnyNode<'_>], _files: &[Artifact]) -> Vec<String> {
        Vec::new()
    }

    /// What to do after `render` has written the files of these deployments, in lines that end with a line break.
    fn next_step(&self, output: &RenderedDir<'_>, _deployments: &[&Deployment]) -> String {
        let plan = command_line("plan", output.spec, []);
        format!("next: `{plan}` prints the commands for {}\n", self.platform().title())
    }

    /// If this edit of a spec replaces all servers on the platform, the reason.
    fn replacement_reason(&self, _old: &Model, _new: &Model) -> Option<&'static str> {
        None
    }

    /// The changes to a deployment that applying the new files cannot make. The arguments are its first node before
    /// and after the edit.
    fn manual_changes(&self, _old: &AnyNode<'_>, _new: &AnyNode<'_>) -> Vec<ManualChange> {
        Vec::new()
    }

    /// The steps of a change to the login or TLS of a managed cache, if the service does not make it in one. Only the
    /// caller has the values of passwords, so it says whether one replaces another.
    fn access_change(
        &self,
        _old: &Deployment,
        _new: &Deployment,
        _has_new_password: bool,
    ) -> Option<ManualChange> {
        None
    }

    /// What it takes to change a property. Only managed services have properties.
    fn cost(&self, _property: Property, _old: &Deployment, _new: &Deployment) -> Cost {
        Cost::NewCache
    }

    /// How `check`, `diff`, `import` and `drift` read the files of a managed service.
    fn files(&self) -> Option<&'static dyn CacheFiles> {
        None
    }

    /// How `import` and `drift` read its API. `import` gets a flag with the platform's name for it.
    fn api(&self) -> Option<&'static dyn CacheApi> {
        None
    }

    /// Reads what a service reports about the parameters of a family, for `learn`. `family` is what the user says that
    /// it is. `None` if the text is not such a report of this service.
    fn parameter_defaults(
        &self,
        _text: &str,
        _family: Option<&str>,
    ) -> Option<Result<FamilyDefaults, FamilyError>> {
        None
    }
}

/// What `render` has written.
#[derive(Clone, Copy)]
pub struct RenderedDir<'a> {
    pub model: &'a Model,
    /// The path of the spec, as the user wrote it.
    pub spec: &'a Path,
    pub dir: &'a Path,
    pub files: &'a [Artifact],
}

/// The parameters that a service has for a family.
#[derive(Debug)]
pub struct FamilyDefaults {
    pub platform: Platform,
    /// The newest version in the family.
    pub version: &'static ServiceVersion,
    pub parameters: Vec<Parameter>,
}

/// Why the family of a list of parameters is not known.
#[derive(Debug, thiserror::Error)]
pub enum FamilyError {
    #[error("the file does not name its parameter group family: pass the family with `--family`")]
    Missing,
    #[error("the family `{}` is not supported", .0.escape_debug())]
    Unsupported(String),
}

/// What a managed service does to change a property of a cache.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cost {
    /// The cache keeps its data. `how` is a few words such as "in place", and `note` the steps, if there are several.
    /// The risks of a change are the same everywhere, so they are not part of its cost.
    InPlace { how: &'static str, note: Option<&'static str> },
    /// It replaces the cache with an empty one.
    NewCache,
}

/// A change that a platform refuses to make. The values are for display.
#[derive(Debug, Clone)]
pub struct ManualChange {
    pub name: &'static str,
    pub old: String,
    pub new: String,
    pub note: String,
    /// Who can connect while the change is under way, if that is more than before and after it.
    pub exposure: Option<&'static str>,
}

/// The backend that implements a platform.
///
/// # Panics
/// If a row of the built-in table has no backend, which a test rules out.
pub fn backend(platform: Platform) -> &'static dyn Backend {
    BACKENDS.into_iter().find(|backend| backend.platform() == platform).expect("every platform has a backend")
}

/// The templates of all platforms.
pub fn built_in_templates() -> Vec<Template> {
    BACKENDS.into_iter().flat_map(Backend::templates).copied().collect()
}

/// The platform with this name in `schemas/platforms.toml`.
pub(crate) fn row(name: &str) -> Platform {
    Platform::named(name).expect("every backend has a row")
}

/// The versions, parameters and limits of the managed service with this name, from its file in `schemas/`.
pub(crate) fn table(name: &str) -> &'static ManagedService {
    row(name).service().expect("every managed service has a table")
}

/// Groups deployments by the backend of their platform.
pub(crate) fn by_platform<'m>(
    deployments: impl IntoIterator<Item = &'m Deployment>,
) -> Vec<(&'static dyn Backend, Vec<&'m Deployment>)> {
    let mut groups: BTreeMap<Platform, Vec<&Deployment>> = BTreeMap::new();
    for deployment in deployments {
        groups.entry(deployment.platform).or_default().push(deployment);
    }
    groups.into_iter().map(|(platform, deployments)| (backend(platform), deployments)).collect()
}

/// All nodes of these deployments.
pub(crate) fn nodes<'m>(deployments: &[&'m Deployment]) -> Vec<AnyNode<'m>> {
    let mut nodes = Vec::new();
    for &deployment in deployments {
        nodes.extend(deployment.nodes.iter().map(|node| AnyNode::new(deployment, node)));
    }
    nodes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_row_of_the_table_has_a_backend() {
        assert_eq!(BACKENDS.map(Backend::platform).to_vec(), Platform::all().collect::<Vec<_>>());
    }

    #[test]
    fn an_api_has_a_reader_an_address_and_a_flag() {
        for backend in BACKENDS {
            let access = backend.platform().service().and_then(|service| service.api.as_ref());
            assert_eq!(backend.api().is_some(), access.is_some(), "{:?}", backend.platform());
            assert_eq!(backend.platform().capabilities().api_flag.is_some(), access.is_some());
        }
    }
}
