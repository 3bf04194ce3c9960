//! Custom templates and the artifacts rendered from them.

use crate::diagnostic::At;
use crate::spec::{ArtifactEngine, Per, TemplateFolder};

#[derive(Debug, Clone, Default)]
pub struct OwnTemplates {
    pub folder: TemplateFolder,
    /// Sorted by name.
    pub artifacts: Vec<OwnArtifact>,
    /// Some artifacts could not be read, so a template that looks unused may not be.
    pub incomplete: bool,
}

impl OwnTemplates {
    /// Whether there are only built-in templates.
    pub fn is_empty(&self) -> bool {
        self.folder.files.is_empty()
    }
}

/// An `[artifacts]` entry: a template rendered once, or once per node, deployment or user.
#[derive(Debug, Clone)]
pub struct OwnArtifact {
    pub name: At<String>,
    /// A file name that exists in the template directory.
    pub template: At<String>,
    pub per: Per,
    /// Relative to the output directory of the node, deployment or spec.
    pub path: At<String>,
    /// Unix permission bits.
    pub mode: u32,
    /// Empty means all engines.
    pub engines: Vec<ArtifactEngine>,
    /// `None` means all deployments.
    pub deployments: Option<Vec<String>>,
}

impl OwnArtifact {
    /// Whether the filters select this deployment or sentinel set.
    pub fn is_for(&self, engine: ArtifactEngine, deployment: &str) -> bool {
        let named = match &self.deployments {
            None => true,
            Some(names) => engine != ArtifactEngine::Sentinel && names.iter().any(|name| name == deployment),
        };
        named && (self.engines.is_empty() || self.engines.contains(&engine))
    }
}
