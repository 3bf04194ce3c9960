//! Custom templates and the artifacts rendered from them.

use cachewright_diagnostic::Spanned;

use crate::spec::{ArtifactEngine, ArtifactScope, TemplateDir};

/// A spec's own templates, and the extra files that it renders from them.
#[derive(Debug, Clone, Default)]
pub struct CustomTemplates {
    pub dir: TemplateDir,
    /// Sorted by name.
    pub artifacts: Vec<CustomArtifact>,
    /// Some artifacts could not be read, so a template that looks unused may not be.
    pub incomplete: bool,
}

impl CustomTemplates {
    /// Whether there are only built-in templates.
    pub fn is_empty(&self) -> bool {
        self.dir.files.is_empty()
    }
}

/// An `[artifacts]` entry: a template rendered once, or once per node, deployment or user.
#[derive(Debug, Clone)]
pub struct CustomArtifact {
    pub name: Spanned<String>,
    /// A file name that exists in the template directory.
    pub template: Spanned<String>,
    pub scope: ArtifactScope,
    /// Relative to the output directory of the node, deployment or spec.
    pub path: Spanned<String>,
    /// Unix permission bits.
    pub mode: u32,
    /// Empty means all engines.
    pub engines: Vec<ArtifactEngine>,
    /// `None` means all deployments.
    pub deployments: Option<Vec<String>>,
}

impl CustomArtifact {
    /// Whether the filters select this deployment or sentinel set.
    pub fn applies_to(&self, engine: ArtifactEngine, deployment: &str) -> bool {
        let matches_deployment = match &self.deployments {
            None => true,
            Some(names) => engine != ArtifactEngine::Sentinel && names.iter().any(|name| name == deployment),
        };
        matches_deployment && (self.engines.is_empty() || self.engines.contains(&engine))
    }
}
